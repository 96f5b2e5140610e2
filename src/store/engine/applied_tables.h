/*
 * applied_tables.h - the tables that the apply worker writes for an engine.
 *
 * Like the store's own tables, they are part of the state hash, and whoever locks one can stop apply.  At most one engine has any.
 */
#ifndef PAXOSKV_STORE_ENGINE_APPLIED_TABLES_H
#define PAXOSKV_STORE_ENGINE_APPLIED_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef struct RelationClass
{
	Oid schema;
	char kind;
	char persistence;
} RelationClass;

/* Returns these fields of pg_class as the system cache would, but faster.  They are 0 if there is no such relation. */
extern RelationClass relation_class(Oid relation);

/* Returns the "schema" of that engine, or an empty string. */
extern const char *replicated_schema_name(void);
/* Returns the schema's OID, or InvalidOid if it does not belong to the extension or this is another database. */
extern Oid replicated_schema(void);
extern bool replicated_is_table(Oid relation);
/* Returns the OIDs of the schema's relations of that relkind, or of all if it is 0. */
extern List *replicated_relations(char kind);
/* Returns the OIDs of the replicated tables, ordered by name. */
extern List *replicated_tables(void);

#endif /* PAXOSKV_STORE_ENGINE_APPLIED_TABLES_H */
