/*
 * ddl_rehash.h - brings the row counts and hashes of replicated tables up to date after a DDL statement.
 */
#ifndef PAXOSKV_MULTIWRITER_DDL_REHASH_H
#define PAXOSKV_MULTIWRITER_DDL_REHASH_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/snapshot.h"

#include "frozen/multiwriter/table_state.h"
#include "frozen/rows/table.h"

typedef struct ShapeChange
{
	Snapshot before;       /* sees the catalogs as they were before the statement */
	const List *relations; /* OIDs of at least all relations that it has created, changed or dropped */
	Oid rewritten;         /* the table that it has rewritten, if any */
	uint64 slot;
	bool is_format_2;
	/* Whether to raise an error for rows that a joining node could not store.  In format 1, only the origin does. */
	bool checks_rows;
} ShapeChange;

/* Adds the change of the tables' hashes to *hash.  Needs an active snapshot that sees the statement's result. */
extern void table_shapes_update(const ShapeChange *change, struct state_hash *hash);

/* Whether a relation did not exist yet for that snapshot. */
extern bool relation_is_new(Oid relation, Snapshot before);

/* Computes state->rows and state->hash from the rows that the active snapshot sees, and from state->added. */
extern void table_count_rows(ReplicatedTable *table, TableState *state);

#endif /* PAXOSKV_MULTIWRITER_DDL_REHASH_H */
