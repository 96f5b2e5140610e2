/*
 * table_support.h - which of the extension's tables this node's database has, and what the other nodes report (W22).
 *
 * The library's version does not tell, because the SQL objects change with ALTER EXTENSION paxoskv UPDATE on each node.
 */
#ifndef PAXOSKV_STORE_ENGINE_TABLE_SUPPORT_H
#define PAXOSKV_STORE_ENGINE_TABLE_SUPPORT_H

#include "postgres.h"

#include "store/shared/state_board.h"

/* Determines this node's support from the catalogs. */
extern enum table_support table_support_find(void);
/* The same, and has it reported to the other nodes. */
extern enum table_support table_support_publish(void);
/*
 * Returns the lowest support among the members, and that member's ID.  TABLES_UNKNOWN means that a connected
 * member has not reported yet.
 */
extern enum table_support table_support_of_cluster(uint32 *node_id);

#endif /* PAXOSKV_STORE_ENGINE_TABLE_SUPPORT_H */
