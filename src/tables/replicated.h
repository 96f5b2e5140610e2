/*
 * replicated.h - tables in schema "replicated", whose rows are the same on all nodes: their columns, and rows as bytes
 * (store/row.h) and back.
 *
 * A value is written as its type's text, under settings that are the same everywhere (W12): who makes such text, or reads it,
 * does so between replicated_pin_settings() and replicated_unpin_settings(), or has them for life.
 */
#ifndef PAXOSKV_TABLES_REPLICATED_H
#define PAXOSKV_TABLES_REPLICATED_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

#include "base/state_hash.h"

#define REPLICATED_SCHEMA "replicated"

typedef struct ReplicatedColumn
{
	AttrNumber number;
	bool is_key;  /* of the primary key */
	bool is_text; /* its bytes are the text */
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
 * Fails as apply would: some types have values whose text they do not read, such as the least interval; and casts can make a text
 * of bytes that are no UTF8.
 */
extern void replicated_check_row(const ReplicatedTable *table, const char *bytes);
/* The values of a key's columns, by place in the primary key. */
extern void replicated_read_key(const ReplicatedTable *table, const char *bytes, Datum *values);

/* 54000 where the row is larger than what a transfer to another node can carry. */
extern struct state_hash replicated_row_hash(const ReplicatedTable *table, TupleTableSlot *slot);

#endif /* PAXOSKV_TABLES_REPLICATED_H */
