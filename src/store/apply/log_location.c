/*
 * log_location.c - where this server has its log, kept in the database.
 *
 * pg_upgrade takes the tables along into a new server, and not the log, which by default lies in the old server's data
 * directory: by this the new one finds it (consensus/find_log.c).
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"

#include "store/apply/worker.h"
#include "store/catalog/store_tables.h"
#include "store/shared/settings.h"

static StorePlan read_place = {
	"SELECT directory, system_identifier FROM paxoskv.log_place WHERE store_id OPERATOR(pg_catalog.=) $1",
	{BYTEAOID},
	NULL};

static StorePlan write_place = {
	"INSERT INTO paxoskv.log_place (store_id, directory, system_identifier) VALUES ($1, $2, $3) "
	"ON CONFLICT (only_row) DO UPDATE SET store_id = excluded.store_id, directory = excluded.directory, "
	"system_identifier = excluded.system_identifier",
	{BYTEAOID, TEXTOID, INT8OID},
	NULL};

/* The objects of 0.2.0 have no such table. */
static bool has_table(void)
{
	return OidIsValid(store_find_relation("log_place"));
}

void log_place_read(const struct paxos_id *store_id, LogPlace *place)
{
	Datum values[1] = {store_bytes_datum(store_id, sizeof(*store_id))};
	bool is_null;

	memset(place, 0, sizeof(*place));
	if (!has_table())
		return;
	SPI_connect();
	store_plan_prepare(&read_place);
	if (store_plan_run(&read_place, values, NULL, SPI_OK_SELECT) > 0)
	{
		HeapTuple row = SPI_tuptable->vals[0];
		Datum identifier = SPI_getbinval(row, SPI_tuptable->tupdesc, 2, &is_null);

		strlcpy(place->directory, SPI_getvalue(row, SPI_tuptable->tupdesc, 1), sizeof(place->directory));
		place->upgraded = (uint64) DatumGetInt64(identifier) != GetSystemIdentifier();
	}
	SPI_finish();
}

bool log_place_write(const struct paxos_id *store_id)
{
	char directory[MAXPGPATH];
	Datum values[3];

	paxoskv_settings_log_directory(directory);
	if (!has_table())
		return false;
	/* A path may be any bytes; apply must not fail for that. */
	if (!pg_verify_mbstr(PG_UTF8, directory, (int) strlen(directory), true))
		return true;
	values[0] = store_bytes_datum(store_id, sizeof(*store_id));
	values[1] = CStringGetTextDatum(directory);
	values[2] = Int64GetDatum((int64) GetSystemIdentifier());
	SPI_connect();
	store_plan_prepare(&write_place);
	store_plan_run(&write_place, values, NULL, SPI_OK_INSERT);
	SPI_finish();
	return true;
}
