/*
 * release.c - ends the multi-writer mode of schema "replicated".
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_trigger.h"
#include "commands/comment.h"
#include "commands/trigger.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "store/catalog/store_tables.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/release.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/multiwriter/table_state.h"
#include "frozen/rows/table.h"

static void release_table(Oid table, struct state_hash *hash)
{
	ObjectAddress trigger = {.classId = TriggerRelationId};
	TableState state;

	LockRelationOid(table, AccessExclusiveLock);
	if (table_state_read(get_rel_name(table), &state))
		*hash = state_hash_subtract(*hash, state.hash);
	trigger.objectId = get_trigger_oid(table, CAPTURE_TRIGGER, false);
	performDeletion(&trigger, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
}

void release_schema(struct state_hash *hash)
{
	Oid schema = replicated_schema();
	ListCell *cell;

	PushActiveSnapshot(GetLatestSnapshot());
	foreach (cell, replicated_tables())
		release_table(lfirst_oid(cell), hash);
	foreach (cell, replicated_relations(RELKIND_SEQUENCE))
		sequence_unite(lfirst_oid(cell));
	*hash = state_hash_subtract(*hash, definitions_hash());
	store_table_empty("table_state");
	store_table_empty("ddl_history");
	PopActiveSnapshot();
	DeleteComments(schema, NamespaceRelationId, 0);
	(void) deleteDependencyRecordsForClass(NamespaceRelationId, schema, ExtensionRelationId,
										   DEPENDENCY_EXTENSION);
	/* Sessions cache replicated_schema() until something in this catalog is invalidated. */
	CacheInvalidateCatalog(NamespaceRelationId);
	CommandCounterIncrement();
}

uint64 release_slot(void)
{
	List *definitions;

	if (OidIsValid(replicated_schema()))
		return 0;
	PushActiveSnapshot(GetLatestSnapshot());
	definitions = definitions_read("ddl_history");
	PopActiveSnapshot();
	if (definitions == NIL || strcmp(((Definition *) linitial(definitions))->sql, RELEASE_SQL) != 0)
		return 0;
	return ((Definition *) linitial(definitions))->slot;
}

void release_refuse(const char *function, const char *instead)
{
	if (release_slot() != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot use %s after schema \"%s\" has been moved to primary mode", function,
							   REPLICATED_SCHEMA),
						errhint("%s", instead)));
}
