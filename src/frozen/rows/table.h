/*
 * table.h - opens replicated tables (table.c), and converts their rows to and from the bytes of command/row.h
 * (row_format.c).
 *
 * A value is written as its type's text, under settings that are the same on all nodes (W12).  Code that
 * writes or parses such text must run between replicated_pin_settings() and replicated_unpin_settings(), or
 * in a worker that has pinned them permanently.
 */
#ifndef PAXOSKV_ROWS_TABLE_H
#define PAXOSKV_ROWS_TABLE_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

#include "base/state_hash.h"
#include "store/catalog/pinned_settings.h"
#include "store/engine/applied_tables.h"

/*
 * Text that reads back as the same value, for the types whose output function loses something (W12).
 *
 * xml_out() drops the XML declaration and a line break, and tsqueryout() drops the grouping of a & (b & c).  The input functions
 * read the text made here on every version, so it needs no format change.
 */

/* Returns a palloc'd string. */
typedef char *(*ExactOutput)(Datum value);

/* Returns the lossless output function for a base type, or NULL if the type's own is exact. */
extern ExactOutput exact_output_of(Oid type);

/* Returns the catalog of the objects that regclass or a similar type names, or InvalidOid for other types. */
extern Oid catalog_of_alias_type(Oid type);

#define REPLICATED_SCHEMA "replicated"

/* This ends the hint of an error that refuses what a plain server accepts. */
#define PHYSICAL_MODE_HINT " Physical mode does not have this restriction."

/* Returns the quoted, qualified name of a relation in that schema. */
extern char *replicated_qualified_name(Oid relation);

typedef struct ReplicatedColumn
{
	AttrNumber number;
	bool is_key;      /* part of the primary key */
	bool is_text;     /* stored as its text, so it needs no output function */
	bool is_plain;    /* every value reads back as it was written, so the origin need not check that */
	bool has_names;   /* it has regclass or a similar type, or an array of one */
	Oid nesting_type; /* its type if that has such names further inside, or InvalidOid */
	int contents;     /* type_contents() of its base type */
	ExactOutput exact_output; /* NULL if "output" is exact */
	FmgrInfo output;
	FmgrInfo input;
	Oid input_type;
	int32 modifier;
} ReplicatedColumn;

/* An open replicated table.  The struct and its arrays are palloc'd. */
typedef struct ReplicatedTable
{
	Relation relation;
	Oid primary_key; /* OID of its index */
	int n_columns;   /* not counting dropped ones */
	ReplicatedColumn *columns;
	int n_keys;
	int *keys;           /* the primary key, as indexes into "columns" */
	bool needs_settings; /* its text depends on replicated_pin_settings() */
} ReplicatedTable;

/* Raises 42P01 if there is no such table.  Both functions raise 0A000 if it has no primary key. */
extern ReplicatedTable *replicated_open(const char *name, uint32 length, LOCKMODE lock);
extern ReplicatedTable *replicated_open_id(Oid relation, LOCKMODE lock);
/* Opens any table or materialized view, and leaves the choice of its key to replicated_use_key(). */
extern ReplicatedTable *replicated_open_keyless(Oid relation, LOCKMODE lock);
/* Whether the key names a dropped object, so that other nodes could not find the row by it. */
extern bool replicated_key_has_oids(const ReplicatedTable *table, TupleTableSlot *slot);
/* Whether rows can be looked up in the index: it is a valid B-tree without expressions, a predicate or an incomparable key. */
extern bool replicated_index_is_plain(Relation index);
/* Whether the operator family sorts arrays or rows by their parts.  PostgreSQL accepts that in an index even if those have no order. */
extern bool replicated_compares_by_parts(Oid family, Oid input_type);
/* Returns the table's column numbers for the keys on which a comparison can fail for that reason, with 0 for an expression. */
extern List *replicated_incomparable_columns(Relation index);
extern void replicated_use_key(ReplicatedTable *table, Relation index);
extern void replicated_close(ReplicatedTable *table);

/* Whether the session's current settings could give the table's rows another text than the pinned ones. */
extern bool replicated_needs_pinning(const ReplicatedTable *table);

/*
 * Appends the slot's row.  Out-of-line values that it shares with unchanged_from, an older version or NULL,
 * are only marked as unchanged.
 */
extern void replicated_append_row(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot,
								  TupleTableSlot *unchanged_from);
/* The same, but marks every value as unchanged that is the same in "old", unless that is NULL. */
extern void replicated_append_changes(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot,
									  TupleTableSlot *old);
extern bool replicated_value_is_same(const ReplicatedColumn *column, TupleTableSlot *slot,
									 TupleTableSlot *old);
extern void replicated_append_key(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot);

/* Parses a row into a virtual slot, allocating in the current context.  Unchanged values come from "old". */
extern void replicated_read_row(const ReplicatedTable *table, const char *bytes, TupleTableSlot *old,
								TupleTableSlot *slot);
/*
 * Reads a row's bytes as apply and the snapshot loader will, and raises an error unless each value comes back the same.  A value
 * can exceed the length or precision of its column, its type may not read its own text, and casts can produce invalid UTF8.
 */
extern void replicated_check_row(const ReplicatedTable *table, const char *bytes);
/* Raises 54000 if a row of that many bytes cannot be sent to a joining node. */
extern void replicated_check_size(const ReplicatedTable *table, int bytes);
/* Parses a key into "values", in the order of the key's columns.  Nulls are an error if "nulls" is NULL. */
extern void replicated_read_key(const ReplicatedTable *table, const char *bytes, Datum *values, bool *nulls);

typedef struct RowHashes
{
	struct state_hash whole;   /* identifies the old row in a command (W4) */
	struct state_hash counted; /* its part of the state hash */
	int bytes;                 /* the row's length as text */
} RowHashes;

/* "added" is that of the table's TableState, or NULL.  Only "counted" depends on it (W23). */
extern RowHashes replicated_row_hashes(const ReplicatedTable *table, TupleTableSlot *slot,
									   const bytea *added);
/* Returns the new value of "added" after the columns from index "first" on were added to the table. */
extern bytea *replicated_extend_added(const ReplicatedTable *table, const bytea *added, int first);

/* Calls "visit" for each row that the active snapshot sees, in a memory context that is reset after each. */
typedef void (*RowVisitor)(ReplicatedTable *table, TupleTableSlot *row, void *argument);
extern void replicated_scan(ReplicatedTable *table, RowVisitor visit, void *argument);
/* Appends a row with its length in front, as DDL and snapshots carry it. */
extern void replicated_append_listed_row(StringInfo to, const ReplicatedTable *table, TupleTableSlot *slot);
/* The text of a value that is not null, palloc'd, and checked as by replicated_check_row(). */
extern char *replicated_checked_text(const ReplicatedTable *table, ReplicatedColumn *column, Datum value);

#endif /* PAXOSKV_ROWS_TABLE_H */
