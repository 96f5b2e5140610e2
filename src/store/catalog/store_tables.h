/*
 * store_tables.h - the extension's own tables in schema paxoskv: finding and opening them, their columns, and their errors.
 */
#ifndef PAXOSKV_CATALOG_STORE_TABLES_H
#define PAXOSKV_CATALOG_STORE_TABLES_H

#include "postgres.h"

#include "access/genam.h"
#include "access/skey.h"
#include "access/stratnum.h"
#include "executor/spi.h"
#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

#include "base/state_hash.h"
#include "libs/command/session.h"

#define PAXOSKV_EXTENSION "paxoskv"
#define PAXOSKV_SCHEMA "paxoskv"

/* Of a table or an index, paxoskv.<name>; 42P01 where it is not there. */
extern Oid store_relation_id(const char *name);

/* What pg_class has of a schema: of that relkind; 0: all. */
extern List *relations_of_schema(Oid schema, char kind);

/* A condition of a text column, bytewise whatever its collation: the indexes' operator classes compare so too. */
extern void store_text_condition(ScanKey key, AttrNumber column, StrategyNumber strategy,
								 RegProcedure compare, const char *text, uint32 length);

/* Opens paxoskv.<name> for reading; 55000 where the extension is not created as it should be. */
extern Relation store_open_table(const char *name);
/* The same, but returns NULL instead of waiting for the lock. */
extern Relation store_try_open_table(const char *name);
/* InvalidOid: the extension has no such relation in this database. */
extern Oid store_find_relation(const char *name);
/* Until a node has updated its extension it can be downgraded, so it must store nothing that the older version cannot use. */
extern bool store_has_extension_version(const char *since);

/* Deletes all rows of paxoskv.<name>. */
extern void store_table_empty(const char *name);

/*
 * Begins a scan for the row of paxoskv.state.  An old snapshot can make that table grow by gigabytes, which it keeps, so this uses the
 * index unless it would have to wait for it.
 */
extern SysScanDesc store_scan_state(Relation table, Snapshot snapshot);
/* The slot that all of the tables are as of, with the active snapshot. */
extern uint64 store_applied_slot(void);

/* ---------------------------------------------------------------- columns and values */

/*
 * The store's tables as the install script declares them: their columns, and values as they hold them.
 */

/* Columns of paxoskv.kv. */
enum
{
	KV_PARTITION = 1,
	KV_KEY,
	KV_VALUE,
	KV_VALUE_KIND,
	KV_REVISION,
	KV_CREATE_REVISION,
	KV_WRITTEN_AT,
	KV_HASH,
	KV_COLUMNS = KV_HASH
};

/* Columns of paxoskv.state. */
enum
{
	STATE_ONLY_ROW = 1,
	STATE_STORE_ID,
	STATE_APPLIED_SLOT,
	STATE_HASH,
	STATE_ROW_COUNT,
	STATE_CONFIG,
	STATE_SESSIONS,
	STATE_REQUEST_COUNT,
	STATE_NEWEST_DROPPED,
	STATE_DIVERGED,
	STATE_COLUMNS = STATE_DIVERGED
};

/* Columns of paxoskv.requests. */
enum
{
	REQUEST_ID = 1,
	REQUEST_KIND,
	REQUEST_SLOT,
	REQUEST_DIGEST,
	REQUEST_SUCCEEDED,
	REQUEST_ROWS_REMOVED,
	REQUEST_DETAILS,
	REQUEST_DETAILS_LOST,
	REQUEST_HASH,
	REQUEST_COLUMNS = REQUEST_HASH
};

/* Columns of paxoskv.void_numbers. */
enum
{
	VOID_SESSION = 1,
	VOID_NUMBER,
	VOID_COLUMNS = VOID_NUMBER
};

/* Columns of paxoskv.closed_sessions. */
enum
{
	CLOSED_SESSION = 1,
	CLOSED_NODE_ID,
	CLOSED_LAST_NUMBER,
	CLOSED_COLUMNS = CLOSED_LAST_NUMBER
};

/* Bytes as a bytea, palloc'd. */
extern Datum store_bytes_datum(const void *bytes, Size length);

/* A hash as a bytea, palloc'd; and back: XX001 unless it is one. */
extern Datum store_hash_datum(struct state_hash hash);
extern struct state_hash store_hash_of(Datum datum);

/* Column "sessions" of paxoskv.state, likewise. */
extern Datum store_sessions_datum(const struct session_table *table);
extern void store_sessions_of(struct session_table *table, Datum datum);

/* ---------------------------------------------------------------- prepared statements */

/*
 * A statement of the apply worker: prepared once, kept, run through SPI.
 */

#define STORE_PLAN_ARGUMENTS_MAX 9

typedef struct StorePlan
{
	const char *text; /* search_path is empty */
	Oid types[STORE_PLAN_ARGUMENTS_MAX];
	SPIPlanPtr plan; /* NULL until it is prepared */
} StorePlan;

/* With SPI connected. */
extern void store_plan_prepare(StorePlan *plan);

/* Likewise.  nulls: as SPI takes them, or NULL.  Returns the rows processed; anything but "expected" is an error. */
extern uint64 store_plan_run(const StorePlan *plan, Datum *values, const char *nulls, int expected);

/* ---------------------------------------------------------------- errors */

/*
 * What an error that the tables gave says of another try.
 */

typedef enum TableErrorKind
{
	TABLE_ERROR_PASSES,   /* trouble of the surroundings, which another try may not meet */
	TABLE_ERROR_DOUBTFUL, /* it may pass or stay: to be tried again, but not for ever */
	TABLE_ERROR_STAYS     /* every other try would meet it */
} TableErrorKind;

extern TableErrorKind table_error_judge(int sqlstate);

/* This table is local, and is created when it is first needed. */
#define CREATE_DISPLACED_ROWS                                                                                \
	"CREATE TABLE paxoskv.displaced_rows (displaced_at timestamptz, slot bigint, relation text, data json)"

#endif /* PAXOSKV_CATALOG_STORE_TABLES_H */
