/*
 * system_catalogs.h - lookups in PostgreSQL's own catalogs.
 */
#ifndef PAXOSKV_STORE_CATALOG_SYSTEM_CATALOGS_H
#define PAXOSKV_STORE_CATALOG_SYSTEM_CATALOGS_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"

typedef struct Dependency
{
	ObjectAddress object;
	char type; /* a DependencyType */
} Dependency;

/* Returns a list of Dependency: what the object or any of its columns depends on. */
extern List *dependencies_of(Oid catalog, Oid object);

extern Oid extension_schema(Oid extension);

/*
 * Runs a query on the system catalogs as the bootstrap superuser, with a safe search_path and a current snapshot.  $1 is the
 * argument, as text.  Returns the non-null values of the first column as C strings.
 */
extern List *catalog_query(const char *sql, const char *argument);

#endif /* PAXOSKV_STORE_CATALOG_SYSTEM_CATALOGS_H */
