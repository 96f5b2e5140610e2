/*
 * applied_tables.c - finds the schema in which the apply worker writes an engine's tables.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "store/catalog/store_tables.h"
#include "store/engine/applied_tables.h"
#include "store/engine/engine.h"
#include "store/shared/settings.h"

#define RELATIONS_CACHED 251

static uint64 class_version = 0; /* 0 until the callback is registered */

static void forget_classes(Datum argument, int cache, uint32 hash)
{
	class_version++;
}

/* Every statement asks this several times for each of its tables, and so does its commit. */
RelationClass relation_class(Oid relation)
{
	static struct
	{
		uint64 version;
		Oid relation;
		RelationClass fields;
	} cache[RELATIONS_CACHED];
	int i = (int) (relation % RELATIONS_CACHED);

	if (class_version == 0)
	{
		CacheRegisterSyscacheCallback(RELOID, forget_classes, (Datum) 0);
		class_version++;
	}
	if (cache[i].relation != relation || cache[i].version != class_version)
	{
		/* The lookup may process an invalidation, so the version is read first. */
		uint64 version = class_version;
		HeapTuple tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relation));
		Form_pg_class row;

		if (!HeapTupleIsValid(tuple))
			return (RelationClass){0};
		row = (Form_pg_class) GETSTRUCT(tuple);
		cache[i].version = version;
		cache[i].relation = relation;
		cache[i].fields = (RelationClass){row->relnamespace, row->relkind, row->relpersistence};
		ReleaseSysCache(tuple);
	}
	return cache[i].fields;
}

/* The schema's OID is cached, because every data-modifying statement in the server needs it. */
static struct
{
	bool known;
	bool watched;
	uint64 changes; /* invalidations of pg_namespace seen */
	Oid schema;
} schema_cache;

static void forget_schema(Datum argument, int cache, uint32 hash)
{
	schema_cache.known = false;
	schema_cache.changes++;
}

static bool is_store_database(void)
{
	const char *current = get_database_name(MyDatabaseId);

	return current != NULL && strcmp(current, paxoskv_database) == 0;
}

const char *replicated_schema_name(void)
{
	foreach_engine (engine, schema)
		return engine->schema;
	return "";
}

static Oid find_schema(void)
{
	const char *name = replicated_schema_name();
	Oid schema = name[0] != '\0' && is_store_database() ? get_namespace_oid(name, true) : InvalidOid;
	Oid extension = OidIsValid(schema) ? getExtensionOfObject(NamespaceRelationId, schema) : InvalidOid;

	return OidIsValid(extension) && extension == get_extension_oid(PAXOSKV_EXTENSION, true) ? schema
																							: InvalidOid;
}

Oid replicated_schema(void)
{
	if (!schema_cache.watched)
		CacheRegisterSyscacheCallback(NAMESPACEOID, forget_schema, (Datum) 0);
	schema_cache.watched = true;
	if (!schema_cache.known)
	{
		uint64 changes = schema_cache.changes;

		schema_cache.schema = find_schema();
		/* The lookup itself may have processed an invalidation, in which case its result is not cached. */
		schema_cache.known = schema_cache.changes == changes;
	}
	return schema_cache.schema;
}

bool replicated_is_table(Oid relation)
{
	Oid schema = replicated_schema();

	return OidIsValid(schema) && relation_class(relation).schema == schema &&
		   relation_class(relation).kind == RELKIND_RELATION;
}

static int compare_names(const ListCell *a, const ListCell *b)
{
	const char *first = get_rel_name(lfirst_oid(a));
	const char *second = get_rel_name(lfirst_oid(b));

	/* The tables are not locked, so one may just have been dropped. */
	return strcmp(first != NULL ? first : "", second != NULL ? second : "");
}

List *replicated_relations(char kind)
{
	return relations_of_schema(replicated_schema(), kind);
}

List *replicated_tables(void)
{
	List *tables = replicated_relations(RELKIND_RELATION);

	list_sort(tables, compare_names);
	return tables;
}
