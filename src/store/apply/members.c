/*
 * members.c - PROTOCOL C14, G1: the cluster's nodes as the tables have them.
 *
 * A stop sign's configuration is kept in a row, for people; what administrators declare lies in rows of the same partition,
 * put there by commands like any other.  Where any of that has changed, the consensus worker is told.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/builtins.h"

#include "store/apply/worker.h"
#include "store/catalog/policy_rows.h"
#include "store/catalog/store_tables.h"
#include "paxos/control.h"

static StorePlan find_declared = {
	"SELECT key, value FROM paxoskv.kv WHERE partition OPERATOR(pg_catalog.=) $1 AND value IS NOT NULL",
	{TEXTOID},
	NULL};

void members_prepare(void)
{
	store_plan_prepare(&find_declared);
}

/* ---------------------------------------------------------------- stop signs */

static void set_row(struct operation *operation, uint8 kind, uint64 epoch)
{
	char *key = palloc(MEMBERS_KEY_MAX);

	configuration_key(epoch, key);
	*operation = policy_operation(kind, key, NULL);
}

uint32 members_operations(const struct paxos_entry *entry, struct paxos_config *next,
						  struct operation operations[MEMBERS_OPERATIONS])
{
	uint32 length = entry->length - ENTRY_HEADER_BYTES;
	char *value;

	if (stop_sign_decode(entry, next) != DECODE_OK)
		elog(ERROR, "could not decode a stop sign");
	if (next->same_members)
		return 0;
	value = palloc(2 * (Size) length);
	hex_encode((const char *) entry->bytes + ENTRY_HEADER_BYTES, length, value);
	set_row(&operations[0], OPERATION_PUT, next->epoch);
	operations[0].value = value;
	operations[0].value_length = 2 * length;
	operations[0].value_kind = VALUE_TEXT;
	if (next->epoch <= CONFIGURATIONS_KEPT)
		return 1;
	set_row(&operations[1], OPERATION_DELETE, next->epoch - CONFIGURATIONS_KEPT);
	return 2;
}

/* ---------------------------------------------------------------- what is declared */

static void take_row(struct declared_set *declared, const struct paxos_id *cluster_id, HeapTuple row)
{
	TupleDesc descriptor = SPI_tuptable->tupdesc;
	bool is_null;
	text *key = DatumGetTextPP(SPI_getbinval(row, descriptor, 1, &is_null));
	text *value = DatumGetTextPP(SPI_getbinval(row, descriptor, 2, &is_null));

	declared_take(declared, cluster_id, VARDATA_ANY(key), (uint32) VARSIZE_ANY_EXHDR(key), VARDATA_ANY(value),
				  (uint32) VARSIZE_ANY_EXHDR(value));
}

void members_read(const struct paxos_id *cluster_id, struct declared_set *declared)
{
	Datum values[1] = {CStringGetTextDatum(MEMBERS_PARTITION)};
	uint64 n;

	memset(declared, 0, sizeof(*declared));
	SPI_connect();
	n = store_plan_run(&find_declared, values, NULL, SPI_OK_SELECT);
	for (uint64 i = 0; i < n; i++)
		take_row(declared, cluster_id, SPI_tuptable->vals[i]);
	declared->is_complete = true;
	SPI_finish();
}

uint64 recoveries_read_end(void)
{
	uint64 revision;
	const char *value = policy_read(RECOVERIES_KEY, &revision);
	const char *chosen = value != NULL ? strchr(value, ' ') : NULL;

	return chosen != NULL ? strtou64(chosen, NULL, 10) + 1 : revision;
}

uint32 recoveries_read(void)
{
	uint32 count = 0;

	SPI_connect();
	if (SPI_execute("SELECT value FROM paxoskv.kv WHERE partition OPERATOR(pg_catalog.=) '" MEMBERS_PARTITION
					"' AND key OPERATOR(pg_catalog.=) '" RECOVERIES_KEY "' AND value IS NOT NULL",
					false, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not read the number of recoveries");
	if (SPI_processed > 0)
		count = (uint32) strtoul(SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1), NULL, 10);
	SPI_finish();
	return count;
}

void apply_publish_members(ApplyWorker *apply)
{
	MembersBoard *board = &paxos_shared->members;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->declared = apply->declared;
	board->declared_slot = apply->state.applied;
	board->table_config = apply->state.config;
	paxos_shared->state.recoveries = apply->recoveries;
	LWLockRelease(paxos_shared->status_lock);
	pg_atomic_fetch_add_u64(&board->changes, 1);
	shmem_wake_consensus();
}
