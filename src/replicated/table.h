/*
 * table.h - tables in schema "replicated", whose rows are the same on all nodes: their columns, and rows as bytes
 * (command/row.h) and back.
 *
 * A value is written as its type's text, under settings that are the same everywhere (W12): who makes such text, or reads it,
 * does so between replicated_pin_settings() and replicated_unpin_settings(), or has them for life.
 */
#ifndef PAXOSKV_REPLICATED_TABLE_H
#define PAXOSKV_REPLICATED_TABLE_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

#include "base/state_hash.h"

/* ---------------------------------------------------------------- lossless output functions */

/*
 * Text that reads back as the same value, for the types whose output function loses something (W12).
 *
 * xml_out() drops the XML declaration and a line break, and tsqueryout() drops the grouping of a & (b & c).  The input functions
 * read the text made here on every version, so it needs no format change.
 */

/* Returns a palloc'd string. */
typedef char *(*ExactOutput)(Datum value);

/* For a base type.  NULL: the type's own output function is exact. */
extern ExactOutput exact_output_of(Oid type);

#define REPLICATED_SCHEMA "replicated"

typedef struct ReplicatedColumn
{
	AttrNumber number;
	bool is_key;   /* of the primary key */
	bool is_text;  /* its bytes are the text */
	bool is_plain; /* every value reads back as it was written, so the origin need not check that */
	ExactOutput exact_output; /* NULL: "output" is exact */
	FmgrInfo output;
	FmgrInfo input;
	Oid input_type;
	int32 modifier;
} ReplicatedColumn;

/* A table that is open; palloc'd with all that it points to. */
typedef struct ReplicatedTable
{
	Relation relation;
	Oid primary_key; /* its index */
	int n_columns;   /* those that there are, in their order */
	ReplicatedColumn *columns;
	int n_keys;
	int *keys;           /* the primary key's columns, in its order, by place in "columns" */
	bool needs_settings; /* to write its values: replicated_pin_settings() */
} ReplicatedTable;

/* InvalidOid: there is none that is paxoskv's, or this is not the store's database. */
extern Oid replicated_schema(void);
extern bool replicated_is_table(Oid relation);
/* What pg_class has of the schema: of that relkind; 0: all. */
extern List *replicated_relations(char kind);
/* The tables of this database, in the order of their names. */
extern List *replicated_tables(void);

/* 42P01 where there is none of that name. */
extern ReplicatedTable *replicated_open(const char *name, uint32 length, LOCKMODE lock);
extern ReplicatedTable *replicated_open_id(Oid relation, LOCKMODE lock);
extern void replicated_close(ReplicatedTable *table);

extern int replicated_pin_settings(void);
extern void replicated_unpin_settings(int level);
extern void replicated_pin_settings_for_life(void);

/*
 * Nested values, such as JSON, take stack to be read.  Workers get more of it for life than the origin has between pinning and
 * unpinning the settings, so that they can read all that it could.
 */
extern void replicated_deepen_stack(void);
extern void replicated_limit_stack(void);

/* Appends the slot's row; unchanged_from: an older version, whose large values need not be written again.  NULL: none. */
extern void replicated_append_row(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot,
								  TupleTableSlot *unchanged_from);
extern void replicated_append_key(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot);

/* Puts a row's bytes into a virtual slot; what is unchanged comes from the old row.  In the current context. */
extern void replicated_read_row(const ReplicatedTable *table, const char *bytes, TupleTableSlot *old,
								TupleTableSlot *slot);
/*
 * Reads a row's bytes as apply and the snapshot loader will, and raises an error unless each value comes back the same.  A value
 * can exceed the length or precision of its column, its type may not read its own text, and casts can produce invalid UTF8.
 */
extern void replicated_check_row(const ReplicatedTable *table, const char *bytes);
/* Raises 54000 if a row of that many bytes cannot be sent to a joining node. */
extern void replicated_check_size(const ReplicatedTable *table, int bytes);
/* The values of a key's columns, by place in the primary key. */
extern void replicated_read_key(const ReplicatedTable *table, const char *bytes, Datum *values);

typedef struct RowHashes
{
	struct state_hash whole;   /* what a command knows an old row by (W4) */
	struct state_hash counted; /* its part of the state hash */
	int bytes;                 /* the row's length as text */
} RowHashes;

/* added: as in the table's TableState, or NULL; only "counted" depends on it (W23). */
extern RowHashes replicated_row_hashes(const ReplicatedTable *table, TupleTableSlot *slot,
									   const bytea *added);
/* The value of "added" after columns were appended to the table, beginning with the one at that place in "columns". */
extern bytea *replicated_extend_added(const ReplicatedTable *table, const bytea *added, int first);

/* Calls "visit" for each row that the active snapshot sees, in a memory context that is reset after each. */
typedef void (*RowVisitor)(ReplicatedTable *table, TupleTableSlot *row, void *argument);
extern void replicated_scan(ReplicatedTable *table, RowVisitor visit, void *argument);
/* Appends a row with its length in front, as DDL and snapshots carry it. */
extern void replicated_append_listed_row(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot);
/* The text of a value that is not null, palloc'd, and checked as by replicated_check_row(). */
extern char *replicated_checked_text(const ReplicatedTable *table, ReplicatedColumn *column, Datum value);

#endif /* PAXOSKV_REPLICATED_TABLE_H */
