/*
 * format_support.h - refuses multi-writer tables on a node that lacks their SQL objects, or where a user has taken their schema's name (W22).
 */
#ifndef PAXOSKV_MULTIWRITER_FORMAT_SUPPORT_H
#define PAXOSKV_MULTIWRITER_FORMAT_SUPPORT_H

#include "postgres.h"

#include "pg_compat.h"
#include "store/engine/table_support.h"

/* Raises 55000, with the remedy, unless this database can apply commands of that format. */
extern void table_support_require(bool format_2);
/* Raises the same for a node that has reported less. */
pg_noreturn extern void table_support_refuse(uint32 node_id, enum table_support support);

/* Whether a schema of a user has kept the extension from creating its own. */
extern bool table_support_lacks_schema(void);
/* Creates the extension's schema if a user's schema of that name has been renamed since. */
extern void table_support_create_schema(void);

#endif /* PAXOSKV_MULTIWRITER_FORMAT_SUPPORT_H */
