/*
 * format_support.h - which table format this node's database can apply, and what the other nodes report
 * (W22).
 *
 * The library's version does not tell.  Replicated tables also need the extension's SQL objects, which change
 * with ALTER EXTENSION paxoskv UPDATE on each node, and a schema whose name a user may have taken.
 */
#ifndef PAXOSKV_MULTIWRITER_FORMAT_SUPPORT_H
#define PAXOSKV_MULTIWRITER_FORMAT_SUPPORT_H

#include "postgres.h"

#include "pg_compat.h"
#include "store/shared/state_board.h"

/* Determines this node's support from the catalogs, and has it reported to the other nodes. */
extern enum table_support table_support_publish(void);
/* Raises 55000, with the remedy, unless this database can apply commands of that format. */
extern void table_support_require(bool format_2);
/* Raises the same for a node that has reported less. */
pg_noreturn extern void table_support_refuse(uint32 node_id, enum table_support support);

/*
 * Returns the lowest support among the members, and that member's ID.  TABLES_UNKNOWN means that a connected
 * member has not reported yet.
 */
extern enum table_support table_support_of_cluster(uint32 *node_id);

/* Creates the extension's schema if a user's schema of that name has been renamed since. */
extern void table_support_create_schema(void);

#endif /* PAXOSKV_MULTIWRITER_FORMAT_SUPPORT_H */
