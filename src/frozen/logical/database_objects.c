/*
 * database_objects.c - lists, finds and replaces the objects that have no schema.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/pg_event_trigger.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "frozen/logical/database_objects.h"
#include "frozen/logical/roles.h"
#include "store/shared/settings.h"

static const char kinds[] = {
	LISTED_ACCESS_METHOD, LISTED_CAST, LISTED_EVENT_TRIGGER, LISTED_LANGUAGE, LISTED_SERVER,
	LISTED_WRAPPER,       '\0'};

bool is_database_object_kind(ListedKind kind)
{
	return strchr(kinds, (int) kind) != NULL;
}

ListedObject *database_object_if_local(Oid catalog, Oid object)
{
	ListedObject *listed = object_as_listed(catalog, object);

	if (listed == NULL || !is_database_object_kind(listed->kind) ||
		OidIsValid(getExtensionOfObject(catalog, object)))
		return NULL;
	return object_placement(catalog, object) == PLACED_LOCAL ? listed : NULL;
}

void warn_unless_local(const char *what, const char *detail)
{
	if (paxoskv_new_objects != NEW_OBJECTS_LOCAL)
		ereport(
			WARNING,
			(errmsg("%s exists only on this node", what), errdetail_internal("%s", detail),
			 errhint("If that is intended, set paxoskv.new_objects to \"local\" to avoid this warning.")));
}

bool database_object_is_replicable(Oid catalog, Oid object, bool is_primary)
{
	const char *obstacle = is_primary ? NULL : "This node is not the primary.";
	ListCell *cell;

	foreach (cell, dependencies_of(catalog, object))
	{
		const ObjectAddress *on = &((Dependency *) lfirst(cell))->object;

		if (object_placement(on->classId, on->objectId) == PLACED_LOCAL)
			obstacle = psprintf("It depends on %s, which is local.", getObjectDescription(on, false));
	}
	if (obstacle != NULL)
		warn_unless_local(getObjectDescription(object_address(catalog, object), false), obstacle);
	return obstacle == NULL && paxoskv_new_objects != NEW_OBJECTS_LOCAL;
}

#define DATABASE_OBJECTS                                                                                     \
	"SELECT class || ' ' || id FROM (SELECT tableoid, oid FROM pg_am UNION ALL "                             \
	"SELECT tableoid, oid FROM pg_cast UNION ALL SELECT tableoid, oid FROM pg_event_trigger UNION ALL "      \
	"SELECT tableoid, oid FROM pg_language UNION ALL SELECT tableoid, oid FROM pg_transform UNION ALL "      \
	"SELECT tableoid, oid FROM pg_foreign_data_wrapper UNION ALL "                                           \
	"SELECT tableoid, oid FROM pg_foreign_server) AS o (class, id) WHERE id >= $1::oid AND NOT EXISTS "      \
	"(SELECT FROM pg_depend WHERE (classid, objid) = (class, id) AND deptype IN ('i', 'e')) "                \
	"ORDER BY class IN ('pg_foreign_server'::regclass, 'pg_transform'::regclass), id"

List *database_objects_find(Placement placement)
{
	List *objects = NIL;
	ListCell *cell;

	foreach (cell, catalog_query(DATABASE_OBJECTS, CppAsString2(FirstNormalObjectId)))
	{
		char *field = lfirst(cell);
		Oid catalog = (Oid) strtoul(field, &field, 10);

		if (object_placement(catalog, atooid(field)) == placement)
			objects = lappend(objects, object_address(catalog, atooid(field)));
	}
	return objects;
}

void database_objects_adopt(void)
{
	ListCell *cell;

	foreach (cell, database_objects_find(PLACED_LOCAL))
	{
		const ObjectAddress *object = lfirst(cell);
		const ListedObject *listed = object_as_listed(object->classId, object->objectId);

		if (listed != NULL && database_object_is_replicable(object->classId, object->objectId, true))
			objects_change(LIST_ADD, listed->kind, NameStr(listed->name), NULL);
	}
}

void database_objects_send(StepSink sink, ListAction action)
{
	ListCell *cell;

	for (const char *kind = kinds; *kind != '\0'; kind++)
		foreach (cell, objects_names(*kind))
			step_send_object(sink, action, *kind, lfirst(cell), NULL);
}

void database_objects_unlist(void)
{
	for (const char *kind = kinds; *kind != '\0'; kind++)
		objects_unlist(*kind);
}

/* A server or wrapper is renamed, so that its foreign tables keep working.  A renamed event trigger would fire as well as the new one. */
void database_object_make_room(ListedKind kind, const char *name)
{
	ListCell *cell;

	foreach (cell, database_objects_find(PLACED_LOCAL))
	{
		const ObjectAddress *object = lfirst(cell);
		const ListedObject *listed = object_as_listed(object->classId, object->objectId);

		if (listed == NULL || listed->kind != (char) kind || strcmp(NameStr(listed->name), name) != 0)
			continue;
		if (kind == LISTED_SERVER || kind == LISTED_WRAPPER)
			run_sql(psprintf("ALTER %s %s RENAME TO paxoskv_replaced_%u",
							 kind == LISTED_SERVER ? "SERVER" : "FOREIGN DATA WRAPPER",
							 quote_identifier(name), object->objectId));
		else
			performDeletion(object, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
	}
}

bool event_trigger_needs_primary(Oid function)
{
	bool found = false;
	ListCell *cell;

	foreach (cell, get_func_rettype(function) == EVENT_TRIGGEROID ? objects_names(LISTED_EVENT_TRIGGER) : NIL)
	{
		HeapTuple tuple = SearchSysCacheCopy1(EVENTTRIGGERNAME, CStringGetDatum(lfirst(cell)));
		Form_pg_event_trigger trigger = tuple != NULL ? (Form_pg_event_trigger) GETSTRUCT(tuple) : NULL;

		if (trigger == NULL || trigger->evtfoid != function)
			continue;
		if (strcmp(NameStr(trigger->evtevent), "login") == 0 && !superuser_arg(GetSessionUserId()))
			return false;
		found = true;
	}
	return found;
}
