/*
 * key_indexes.h - makes a foreign key depend on the same index as on the primary, before a statement that can drop indexes (M13).
 *
 * Of several unique indexes on its columns, a key gets the one with the lowest OID.  A snapshot or REINDEX CONCURRENTLY changes that on one node.
 */
#ifndef PAXOSKV_PRIMARY_CATALOGS_KEY_INDEXES_H
#define PAXOSKV_PRIMARY_CATALOGS_KEY_INDEXES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* These return and take the texts of ATTACHED_KEY_INDEXES. */
extern List *key_indexes_describe(const Node *statement);
extern void key_indexes_adopt(const List *texts);

#endif /* PAXOSKV_PRIMARY_CATALOGS_KEY_INDEXES_H */
