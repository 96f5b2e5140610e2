/*
 * format_support.h - W22: which commands on replicated tables this node's database can apply, and what the other nodes say of theirs.
 *
 * The library's version is not enough to tell: the tables need the extension's SQL objects, which change with ALTER EXTENSION
 * paxoskv UPDATE on each node, and a schema that a user may have taken.
 */
#ifndef PAXOSKV_REPLICATED_FORMAT_SUPPORT_H
#define PAXOSKV_REPLICATED_FORMAT_SUPPORT_H

#include "postgres.h"

#include "pg_compat.h"
#include "shared/state_board.h"

/* Looks into the catalogs, and has the result told to the other nodes. */
extern enum table_support table_support_publish(void);
/* Raises 55000, with the remedy, unless this database can apply commands of that format. */
extern void table_support_require(bool format_2);
/* Raises the same for a node that has reported less. */
pg_noreturn extern void table_support_refuse(uint32 node_id, enum table_support support);

/* The least that a member supports, and which one that is.  TABLES_UNKNOWN: a connected one is about to say. */
extern enum table_support table_support_of_cluster(uint32 *node_id);

/* Creates the extension's schema if a user's schema of that name has been renamed since. */
extern void table_support_create_schema(void);

#endif /* PAXOSKV_REPLICATED_FORMAT_SUPPORT_H */
