/*
 * store_tables.c - finds, opens and reads the extension's own tables.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "fmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/bytes.h"
#include "store/catalog/store_tables.h"

Oid store_find_relation(const char *name)
{
	Oid schema = get_namespace_oid(PAXOSKV_SCHEMA, true);

	return OidIsValid(schema) ? get_relname_relid(name, schema) : InvalidOid;
}

Oid store_relation_id(const char *name)
{
	Oid relation = store_find_relation(name);

	if (!OidIsValid(relation))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE), errmsg("relation \"paxoskv.%s\" does not exist", name)));
	return relation;
}

List *relations_of_schema(Oid schema, char kind)
{
	List *relations = NIL;
	Relation classes;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;

	if (!OidIsValid(schema))
		return NIL;
	classes = table_open(RelationRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_class_relnamespace, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(schema));
	scan = systable_beginscan(classes, InvalidOid, false, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (kind == 0 || ((Form_pg_class) GETSTRUCT(tuple))->relkind == kind)
			relations = lappend_oid(relations, ((Form_pg_class) GETSTRUCT(tuple))->oid);
	systable_endscan(scan);
	table_close(classes, AccessShareLock);
	return relations;
}

void store_text_condition(ScanKey key, AttrNumber column, StrategyNumber strategy, RegProcedure compare,
						  const char *text, uint32 length)
{
	ScanKeyEntryInitialize(key, 0, column, strategy, InvalidOid, C_COLLATION_OID, compare,
						   PointerGetDatum(cstring_to_text_with_len(text, (int) length)));
}

static Oid require_table(const char *name)
{
	Oid table = store_find_relation(name);

	if (!OidIsValid(table) || get_rel_relkind(table) != RELKIND_RELATION)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("table \"%s.%s\" does not exist in this database", PAXOSKV_SCHEMA, name),
						errhint("Create it with CREATE EXTENSION %s.", PAXOSKV_EXTENSION)));
	return table;
}

Relation store_open_table(const char *name)
{
	return table_open(require_table(name), AccessShareLock);
}

Relation store_try_open_table(const char *name)
{
	Oid table = require_table(name);

	return ConditionalLockRelationOid(table, AccessShareLock) ? table_open(table, NoLock) : NULL;
}

void store_table_empty(const char *name)
{
	Relation relation = table_open(store_relation_id(name), RowExclusiveLock);
	SysScanDesc scan = systable_beginscan(relation, InvalidOid, false, GetActiveSnapshot(), 0, NULL);
	HeapTuple tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		CatalogTupleDelete(relation, &tuple->t_self);
	systable_endscan(scan);
	table_close(relation, NoLock);
}

SysScanDesc store_scan_state(Relation table, Snapshot snapshot)
{
	Oid index = RelationGetReplicaIndex(table);
	bool uses_index = OidIsValid(index) && ConditionalLockRelationOid(index, AccessShareLock);
	SysScanDesc scan = systable_beginscan(table, index, uses_index, snapshot, 0, NULL);

	if (uses_index)
		UnlockRelationOid(index, AccessShareLock); /* The scan has its own lock. */
	return scan;
}

uint64 store_applied_slot(void)
{
	Relation relation = store_open_table("state");
	SysScanDesc scan = store_scan_state(relation, GetActiveSnapshot());
	HeapTuple tuple = systable_getnext(scan);
	uint64 slot = 0;
	bool is_null;

	if (HeapTupleIsValid(tuple))
		slot = (uint64) DatumGetInt64(
			heap_getattr(tuple, STATE_APPLIED_SLOT, RelationGetDescr(relation), &is_null));
	systable_endscan(scan);
	table_close(relation, AccessShareLock);
	return slot;
}

/* ---------------------------------------------------------------- values */

Datum store_bytes_datum(const void *bytes, Size length)
{
	bytea *result = palloc(VARHDRSZ + length);

	SET_VARSIZE(result, VARHDRSZ + length);
	memcpy(VARDATA(result), bytes, length);
	return PointerGetDatum(result);
}

Datum store_hash_datum(struct state_hash hash)
{
	uint8_t bytes[16];

	state_hash_to_bytes(hash, bytes);
	return store_bytes_datum(bytes, sizeof(bytes));
}

struct state_hash store_hash_of(Datum datum)
{
	bytea *bytes = DatumGetByteaPP(datum);

	if (VARSIZE_ANY_EXHDR(bytes) != 16)
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED),
						errmsg("a hash in the store's tables is not 16 bytes long")));
	return state_hash_from_bytes((uint8_t *) VARDATA_ANY(bytes));
}

/* ---------------------------------------------------------------- sessions as bytes */

#define SESSION_BYTES 54
#define SESSIONS_VERSION 2

/* 1 version, 4 number of sessions, each: 4 node id, 16 store id, 8 run, 8 nonce, 8 session, 8 last number, 1 open,
 * 1 has void numbers */
Datum store_sessions_datum(const struct session_table *table)
{
	uint8 bytes[5 + SESSION_TABLE_MAX * SESSION_BYTES];
	uint8 *p = bytes + 5;

	bytes[0] = SESSIONS_VERSION;
	put_u32(bytes + 1, table->n);
	for (uint32 i = 0; i < table->n; i++, p += SESSION_BYTES)
	{
		const struct session *session = &table->sessions[i];

		put_u32(p, session->node_id);
		memcpy(p + 4, session->store_id.bytes, 16);
		put_u64(p + 20, session->run);
		put_u64(p + 28, session->nonce);
		put_u64(p + 36, session->session);
		put_u64(p + 44, session->last_number);
		p[52] = session->open ? 1 : 0;
		p[53] = session->has_void ? 1 : 0;
	}
	return store_bytes_datum(bytes, (Size) (p - bytes));
}

void store_sessions_of(struct session_table *table, Datum datum)
{
	bytea *value = DatumGetByteaPP(datum);
	const uint8 *p = (uint8 *) VARDATA_ANY(value);
	Size length = VARSIZE_ANY_EXHDR(value);

	memset(table, 0, sizeof(*table));
	if (length < 5 || p[0] != SESSIONS_VERSION || get_u32(p + 1) > SESSION_TABLE_MAX ||
		length != 5 + (Size) get_u32(p + 1) * SESSION_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED), errmsg("paxoskv.state contains invalid session data")));
	table->n = get_u32(p + 1);
	p += 5;
	for (uint32 i = 0; i < table->n; i++, p += SESSION_BYTES)
	{
		struct session *session = &table->sessions[i];

		session->node_id = get_u32(p);
		memcpy(session->store_id.bytes, p + 4, 16);
		session->run = get_u64(p + 20);
		session->nonce = get_u64(p + 28);
		session->session = get_u64(p + 36);
		session->last_number = get_u64(p + 44);
		session->open = p[52] != 0;
		session->has_void = p[53] != 0;
	}
}

/* ---------------------------------------------------------------- prepared statements */

void store_plan_prepare(StorePlan *plan)
{
	int n = 0;

	while (n < STORE_PLAN_ARGUMENTS_MAX && OidIsValid(plan->types[n]))
		n++;
	if (plan->plan != NULL)
		return;
	plan->plan = SPI_prepare(plan->text, n, plan->types);
	if (plan->plan == NULL || SPI_keepplan(plan->plan) != 0)
		elog(ERROR, "could not prepare \"%s\": %s", plan->text, SPI_result_code_string(SPI_result));
}

uint64 store_plan_run(const StorePlan *plan, Datum *values, const char *nulls, int expected)
{
	int result = SPI_execute_plan(plan->plan, values, nulls, false, 0);

	if (result != expected)
		elog(ERROR, "could not run \"%s\": %s", plan->text, SPI_result_code_string(result));
	return SPI_processed;
}

/* ---------------------------------------------------------------- errors */

/*
 * What an error that was met in apply says of another try (T4).
 *
 * Waiting for what never passes looks like patience and is a node that hangs; stopping for what would have passed
 * takes an admin to go on.  So what can be either is tried for a while.
 */

static bool is_of_class(int sqlstate, const char *class)
{
	return ERRCODE_TO_CATEGORY(sqlstate) == MAKE_SQLSTATE(class[0], class[1], '0', '0', '0');
}

/* Locks, memory, disk, a cancel: somebody or something gives way. */
static bool is_of_surroundings(int sqlstate)
{
	return is_of_class(sqlstate, "53") || is_of_class(sqlstate, "57") || is_of_class(sqlstate, "40") ||
		   sqlstate == ERRCODE_LOCK_NOT_AVAILABLE || sqlstate == ERRCODE_IO_ERROR;
}

/*
 * Files and catalogs that are not as they should be, and whatever PostgreSQL calls internal or corrupt: a definition
 * that changes just now, a device that comes back; or damage.
 */
static bool is_of_either(int sqlstate)
{
	return is_of_class(sqlstate, "XX") || is_of_class(sqlstate, "58") ||
		   sqlstate == ERRCODE_INSUFFICIENT_PRIVILEGE || sqlstate == ERRCODE_UNDEFINED_TABLE ||
		   sqlstate == ERRCODE_UNDEFINED_SCHEMA || sqlstate == ERRCODE_UNDEFINED_COLUMN;
}

TableErrorKind table_error_judge(int sqlstate)
{
	if (is_of_surroundings(sqlstate))
		return TABLE_ERROR_PASSES;
	return is_of_either(sqlstate) ? TABLE_ERROR_DOUBTFUL : TABLE_ERROR_STAYS;
}

bool store_has_extension_version(const char *since)
{
	Relation catalog = table_open(ExtensionRelationId, AccessShareLock);
	HeapTuple row = get_catalog_object_by_oid(catalog, Anum_pg_extension_oid,
											  get_extension_oid(PAXOSKV_EXTENSION, false));
	const char *version = "";
	bool is_null;

	if (row != NULL)
		version = TextDatumGetCString(
			heap_getattr(row, Anum_pg_extension_extversion, RelationGetDescr(catalog), &is_null));
	table_close(catalog, AccessShareLock);
	return strverscmp(version, since) >= 0;
}
