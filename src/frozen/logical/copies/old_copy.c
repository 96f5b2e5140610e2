/*
 * old_copy.c - removes this node's replicated objects to make way for those of a snapshot.
 *
 * Whatever remains of them stays listed as replicated, so that a load that is interrupted leaves nothing for the next one to overlook.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/memutils.h"

#include "store/catalog/disk_space.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/copies/old_copy.h"
#include "frozen/logical/database_objects.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/roles.h"

/* Names, in TopMemoryContext. */
static List *schemas;
static List *extensions;
static List *roles;

static bool has_objects(const char *schema)
{
	Oid id = get_namespace_oid(schema, true);

	return OidIsValid(id) && objects_in_schema(id) != NIL;
}

bool old_copy_survey(void)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	ListCell *cell;

	schemas = objects_names(LISTED_SCHEMA);
	extensions = objects_names(LISTED_EXTENSION);
	roles = objects_names(LISTED_ROLE);
	MemoryContextSwitchTo(context);
	foreach (cell, schemas)
		if (has_objects(lfirst(cell)))
			return true;
	return false;
}

/* DROP locks every object, down to defaults and array types.  Local ones are counted too. */
static long count_locks(void)
{
	const char *query = "SELECT count(DISTINCT objid) FROM pg_depend WHERE objid >= $1::oid";

	return schemas == NIL ? 0 : atol(linitial(catalog_query(query, CppAsString2(FirstNormalObjectId))));
}

bool old_copy_fits_locks(void)
{
	return count_locks() <= locks_capacity() / 2;
}

/* What tables outside the replicated schemas depend on, as "<catalog> <OID> <table>".  An array stands for its elements' type. */
#define NEEDED_BY_LOCAL_TABLES                                                                               \
	"SELECT concat_ws(' ', refclassid, coalesce(nullif(typelem, 0), refobjid), c.oid::regclass) FROM "       \
	"pg_class AS c "                                                                                         \
	"JOIN pg_namespace AS n ON n.oid = relnamespace JOIN pg_depend ON (classid, objid) = (c.tableoid, "      \
	"c.oid) "                                                                                                \
	"LEFT JOIN pg_type AS t ON (t.tableoid, t.oid) = (refclassid, refobjid) WHERE relkind = 'r' AND "        \
	"relpersistence <> 't' "                                                                                 \
	"AND deptype = 'n' AND ('s', nspname) NOT IN (TABLE paxoskv.replicated_objects)"

void old_copy_check_drop(bool is_staged)
{
	ListCell *cell;

	if (!is_staged && count_locks() > 2L * locks_capacity())
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
						errmsg("too few other nodes are up for this one to drop its copy"),
						errdetail("The lock table is too small to replace it in one transaction. Start or "
								  "remove the other nodes, or increase max_locks_per_transaction.")));
	foreach (cell, is_staged ? catalog_query(NEEDED_BY_LOCAL_TABLES, NULL) : NIL)
	{
		char *field = lfirst(cell);
		Oid catalog = (Oid) strtoul(field, &field, 10);
		const ObjectAddress object = {catalog, (Oid) strtoul(field, &field, 10), 0};

		if (object_placement(catalog, object.objectId) == PLACED_REPLICATED &&
			!OidIsValid(getExtensionOfObject(catalog, object.objectId)))
			ereport(ERROR, (errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
							errmsg("local table %s depends on replicated %s", field + 1,
								   getObjectDescription(&object, false)),
							errhint("Remove the dependency, or drop the table.")));
	}
}

uint64 old_copy_bytes(void)
{
	uint64 bytes = 0;
	ListCell *cell;

	foreach (cell, objects_relations())
		bytes += disk_occupied_by(lfirst_oid(cell));
	return bytes;
}

/* ---------------------------------------------------------------- dropping */

static void drop_object(ObjectAddress object)
{
	if (OidIsValid(object.objectId))
		performDeletion(&object, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
	CommandCounterIncrement();
}

/*
 * The objects that can be dropped on their own, as "<catalog> <OID> <schema>".  The order keeps CASCADE from locking many at once: foreign
 * keys, views, children, other tables, and the rest, each from the newest.
 */
#define OBJECTS_TO_DROP                                                                                      \
	"SELECT concat_ws(' ', class, id, nspname) FROM ("                                                       \
	"SELECT 0, tableoid, oid, connamespace, 'pg_class'::regclass::oid, conrelid FROM pg_constraint WHERE "   \
	"contype = 'f' AND conparentid = 0 UNION ALL "                                                           \
	"SELECT CASE WHEN relkind IN ('v', 'm') THEN 1 WHEN relkind IN ('r', 'p') THEN 2 + relhassubclass::int " \
	"ELSE 4 END, "                                                                                           \
	"classid, objid, refobjid, classid, objid FROM pg_depend LEFT JOIN pg_class AS c ON (c.tableoid, "       \
	"c.oid) = (classid, objid) "                                                                             \
	"WHERE refclassid = 'pg_namespace'::regclass AND deptype = 'n' AND classid <> 'pg_extension'::regclass"  \
	") AS o (rank, class, id, schema, whole_class, whole) JOIN pg_namespace AS n ON n.oid = schema "         \
	"WHERE ('s', nspname) IN (TABLE paxoskv.replicated_objects) AND NOT EXISTS (SELECT FROM pg_depend "      \
	"WHERE (classid, objid, objsubid) = (whole_class, whole, 0) AND deptype IN ('i', 'e')) ORDER BY rank, "  \
	"id DESC"

static void drop_contents(void (*pause)(void))
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	List *objects = catalog_query(OBJECTS_TO_DROP, NULL);
	ListCell *cell;

	MemoryContextSwitchTo(context);
	foreach (cell, objects)
	{
		char *field = lfirst(cell);
		Oid catalog = (Oid) strtoul(field, &field, 10);
		Oid object = (Oid) strtoul(field, &field, 10);

		CHECK_FOR_INTERRUPTS();
		/* Apply may have listed schema "replicated" since the survey (M25), and CASCADE may have dropped the object. */
		if (find_name(schemas, field + 1) == NULL || dependencies_of(catalog, object) == NIL)
			continue;
		drop_object((ObjectAddress){catalog, object, 0});
		pause();
	}
	list_free_deep(objects);
}

#define DEPENDENTS                                                                                           \
	"WITH RECURSIVE o (class, id) AS (SELECT tableoid, oid FROM pg_extension WHERE extname = $1 UNION "      \
	"SELECT classid, objid FROM o JOIN pg_depend ON (refclassid, refobjid) = (class, id)) SELECT class || "  \
	"' ' || id FROM o"

static bool is_used_locally(const char *extension)
{
	ListCell *cell;

	foreach (cell, catalog_query(DEPENDENTS, extension))
	{
		char *field = lfirst(cell);
		Oid catalog = (Oid) strtoul(field, &field, 10);

		if (object_placement(catalog, (Oid) strtoul(field, NULL, 10)) == PLACED_LOCAL)
			return true;
	}
	return false;
}

static void drop_extension(const char *name)
{
	drop_object((ObjectAddress){ExtensionRelationId, get_extension_oid(name, true), 0});
}

static void drop_database_objects(void (*pause)(void))
{
	List *objects;

	while ((objects = database_objects_find(PLACED_REPLICATED)) != NIL)
	{
		drop_object(*(ObjectAddress *) llast(objects));
		pause();
	}
	database_objects_unlist();
}

/* The names are unlisted last, because they tell the objects from local ones, which must not be dropped. */
static void remove_all(ListedKind kind, List **names, void (*drop)(const char *name), void (*pause)(void))
{
	ListCell *cell;

	foreach (cell, *names)
	{
		drop(lfirst(cell));
		pause();
	}
	foreach (cell, *names)
		objects_change(LIST_REMOVE, kind, lfirst(cell), NULL);
	*names = NIL;
}

/* Roles stay, because sessions and local objects refer to them. */
void old_copy_drop(bool is_for_current_schema, void (*pause)(void))
{
	ListCell *cell;

	privileges_reset_defaults();
	objects_unlist(LISTED_COLUMN);
	drop_contents(pause);
	drop_database_objects(pause);
	if (!is_for_current_schema)
	{
		remove_all(LISTED_EXTENSION, &extensions, drop_extension, pause);
		remove_all(LISTED_SCHEMA, &schemas, replay_drop_schema, pause);
		return;
	}
	foreach (cell, extensions)
	{
		if (!is_used_locally(lfirst(cell)))
			drop_extension(lfirst(cell));
		pause();
	}
	foreach (cell, schemas)
	{
		Oid id = get_namespace_oid(lfirst(cell), true);

		if (!has_objects(lfirst(cell)) && !OidIsValid(getExtensionOfObject(NamespaceRelationId, id)))
			replay_drop_schema(lfirst(cell));
		pause();
	}
}

void old_copy_confirm(ListedKind kind, const char *name)
{
	List **names = kind == LISTED_SCHEMA ? &schemas : kind == LISTED_EXTENSION ? &extensions : &roles;
	ListCell *cell = find_name(*names, name);

	if (cell != NULL && !is_database_object_kind(kind))
		*names = list_delete_cell(*names, cell);
}

void old_copy_drop_unconfirmed(void (*pause)(void))
{
	remove_all(LISTED_EXTENSION, &extensions, drop_extension, pause);
	remove_all(LISTED_SCHEMA, &schemas, replay_drop_schema, pause);
	remove_all(LISTED_ROLE, &roles, role_replay_drop, pause);
}

void old_copy_keep_as_local(void)
{
	ListCell *cell;

	foreach (cell, schemas)
		replay_stop_replicating(lfirst(cell));
	database_objects_unlist();
	objects_unlist(LISTED_EXTENSION);
	objects_unlist(LISTED_SCHEMA);
	objects_unlist(LISTED_ROLE);
}
