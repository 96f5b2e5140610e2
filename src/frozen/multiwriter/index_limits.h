/*
 * index_limits.h - keeps an index from accepting a row on one node and refusing it on another (W11).
 *
 * B-tree, hash and GIN limit each entry by itself.  GiST, SP-GiST and BRIN also build entries from the values of several rows,
 * dead ones included, and which rows these are differs between nodes.  Such entries must fit a page whatever is combined.
 */
#ifndef PAXOSKV_MULTIWRITER_INDEX_LIMITS_H
#define PAXOSKV_MULTIWRITER_INDEX_LIMITS_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

/* The most that a row may contribute in values of unbounded length, such as the bounds of a numrange. */
#define INDEX_COMBINED_BYTES_MAX 1024

/* Returns why the entries of an index cannot be bounded, as a noun phrase that describes the index; NULL if they can. */
extern const char *index_limits_objection(Relation index);

/* Prepares the checks for the given indexes of a table.  NIL, as for most tables: there is nothing to check. */
extern List *index_limits_prepare(const List *indexes);
/* Raises 54000 if the row exceeds INDEX_COMBINED_BYTES_MAX in one of them. */
extern void index_limits_check(const List *limits, TupleTableSlot *row);
extern void index_limits_free(const List *limits);

#endif /* PAXOSKV_MULTIWRITER_INDEX_LIMITS_H */
