/*
 * ddl_effects.c - records what a DDL statement does, as the object access hook reports it.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/client/client.h"
#include "frozen/logical/capture/ddl_effects.h"
#include "frozen/logical/catalogs/description.h"
#include "frozen/logical/catalogs/type_oids.h"

static StatementEffects *observed = NULL;

/* Rebuilding a table's indexes marks them as valid, but other nodes do not have one that was invalid (M12). */
static void keep_invalid(const List *indexes)
{
	ListCell *cell;

	foreach (cell, indexes)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_INDEX && get_index_isvalid(lfirst_oid(cell)))
		{
			index_set_state_flags(lfirst_oid(cell), INDEX_DROP_CLEAR_VALID);
			CacheInvalidateRelcacheByRelid(IndexGetRelation(lfirst_oid(cell), false));
			CommandCounterIncrement();
		}
}

static int trigger_depth(void)
{
	return DatumGetInt32(OidFunctionCall0(F_PG_TRIGGER_DEPTH));
}

bool effects_in_trigger(void)
{
	return trigger_depth() > observed->trigger_depth;
}

void effects_observe(StatementEffects *effects, RunStatement run, void *argument)
{
	StatementEffects *outer = observed;

	observed = effects;
	effects->nesting = statement_nesting;
	effects->trigger_depth = trigger_depth();
	effects->author = GetUserId();
	PG_TRY();
	{
		run(argument);
	}
	PG_FINALLY();
	{
		observed = outer;
	}
	PG_END_TRY();
	CommandCounterIncrement();
	keep_invalid(effects->invalid_indexes);
}

StatementEffects *effects_observed(void)
{
	return observed;
}

/* ---------------------------------------------------------------- the hook */

static void add_touched(Oid catalog, Oid object, int column, bool is_new)
{
	TouchedObject *touched = palloc(sizeof(*touched));

	*touched = (TouchedObject){{catalog, object, column}, is_new};
	observed->touched = lappend(observed->touched, touched);
}

static void note_dropped_index(Oid id)
{
	DroppedIndex *index = palloc(sizeof(*index));

	*index = (DroppedIndex){get_namespace_name(get_rel_namespace(id)), get_rel_name(id),
							IndexGetRelation(id, false), get_index_isvalid(id)};
	observed->dropped_indexes = lappend(observed->dropped_indexes, index);
	if (!index->was_valid)
		observed->dropped_invalid_index = index->name;
}

static void note_drop(Oid catalog, Oid object, int column)
{
	Placement placement = object_placement(catalog, object);
	ListedObject *listed;
	char *name;

	observed->drops_local |= placement == PLACED_LOCAL || placement == PLACED_BUILTIN;
	if (placement != PLACED_REPLICATED)
		return;
	observed->drops_replicated = true;
	/* Whether CASCADE drops a column before its table depends on the node's OIDs, so only what is left of the table counts. */
	if (column != 0)
		observed->targets = lappend(observed->targets, object_address(catalog, object));
	else if ((name = describe_dropped_object(catalog, object)) != NULL)
		observed->dropped = lappend(observed->dropped, name);
	if ((listed = object_as_listed(catalog, object)) != NULL &&
		objects_contain(listed->kind, NameStr(listed->name)))
	{
		UnlistedObject *unlisted = palloc(sizeof(*unlisted));

		*unlisted = (UnlistedObject){catalog, object, *listed};
		observed->unlisted = lappend(observed->unlisted, unlisted);
	}
	if (catalog == RelationRelationId && get_rel_relkind(object) == RELKIND_INDEX)
		note_dropped_index(object);
}

static void note_invalid_indexes(Oid id)
{
	Relation table = RelationIdGetRelation(id);
	ListCell *cell;

	if (relation_is_replicated(id) && table->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
		foreach (cell, RelationGetIndexList(table))
			if (!get_index_isvalid(lfirst_oid(cell)))
				observed->invalid_indexes =
					list_append_unique_oid(observed->invalid_indexes, lfirst_oid(cell));
	RelationClose(table);
}

/* The heap into which a table is rewritten names that table.  Its catalog row is not visible yet, but its relcache entry is. */
static void note_new_relation(Oid id)
{
	Relation relation = RelationIdGetRelation(id);

	if (OidIsValid(relation->rd_rel->relrewrite))
	{
		observed->rewritten = list_append_unique_oid(observed->rewritten, relation->rd_rel->relrewrite);
		note_invalid_indexes(relation->rd_rel->relrewrite);
	}
	RelationClose(relation);
}

static void note_change(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	observed->changes_settings |= catalog == DbRoleSettingRelationId;
	/* These catalogs have no OIDs of their own, and report that of a role or relation. */
	if (catalog == DbRoleSettingRelationId || catalog == AuthMemRelationId)
		return;
	if (catalog == InheritsRelationId && access == OAT_POST_ALTER)
	{
		add_touched(RelationRelationId, ((ObjectAccessPostAlter *) argument)->auxiliary_id, 0, false);
		observed->reparented = lappend_oid(observed->reparented, object);
	}
	if (catalog == InheritsRelationId || catalog == IndexRelationId || catalog == AttrDefaultRelationId ||
		catalog == ForeignTableRelationId)
	{
		add_touched(RelationRelationId, object, 0, false);
		return;
	}
	if (catalog == RelationRelationId && access == OAT_POST_CREATE && column == 0)
		note_new_relation(object);
	add_touched(catalog, object, column, access == OAT_POST_CREATE);
}

void effects_note_access(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	MemoryContext context;

	if (observed == NULL)
		return;
	context = MemoryContextSwitchTo(observed->memory);
	if (access == OAT_DROP)
		note_drop(catalog, object, column);
	else if (access == OAT_TRUNCATE)
	{
		observed->truncated = list_append_unique_oid(observed->truncated, object);
		note_invalid_indexes(object);
	}
	else if (access == OAT_POST_CREATE || access == OAT_POST_ALTER)
		note_change(access, catalog, object, column, argument);
	MemoryContextSwitchTo(context);
}

void effects_note_script_write(Oid table)
{
	MemoryContext context;

	if (observed == NULL)
		return;
	context = MemoryContextSwitchTo(observed->memory);
	observed->written = list_append_unique_oid(observed->written, table);
	MemoryContextSwitchTo(context);
}

/* ---------------------------------------------------------------- the OIDs of types (M31) */

static void follow_types(StatementEffects *effects, const List *old, const List *new)
{
	ListCell *cell;

	foreach (cell, effects->touched)
	{
		ObjectAddress *address = &((TouchedObject *) lfirst(cell))->address;
		Oid before = address->objectId;

		for (int i = 0; address->classId == TypeRelationId && i < list_length(old); i++)
			if (before == list_nth_oid(old, i))
				address->objectId = list_nth_oid(new, i);
	}
}

void effects_number_types(StatementEffects *effects, const Node *statement)
{
	const AlterEnumStmt *alter = IsA(statement, AlterEnumStmt) ? (const AlterEnumStmt *) statement : NULL;
	/* A statement of a script is replayed even if it does nothing, and then its label may be in use. */
	bool adds_label =
		alter != NULL && alter->oldVal == NULL && !(creating_extension && alter->skipIfNewValExists);
	List *types = NIL;

	if (!effects->chooses_type_oids && effects->wanted_type_oids == NIL)
		return;
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	while (effects->n_numbered < list_length(effects->touched))
	{
		const TouchedObject *touched = list_nth(effects->touched, effects->n_numbered++);

		if (touched->address.classId == TypeRelationId && touched->is_new)
			types = list_append_unique_oid(types, touched->address.objectId);
		else if (touched->address.classId == TypeRelationId && adds_label)
			type_oids_adopt_labels(touched->address.objectId, alter->newVal, effects->wanted_type_oids);
	}
	if (types != NIL)
		follow_types(effects, types,
					 effects->chooses_type_oids ? type_oids_choose(types)
												: type_oids_adopt(types, effects->wanted_type_oids));
	PopActiveSnapshot();
}

/* ---------------------------------------------------------------- afterwards */

List *effects_objects(const StatementEffects *effects, Oid catalog, bool only_new)
{
	List *objects = NIL;
	ListCell *cell;

	foreach (cell, effects->touched)
	{
		const TouchedObject *touched = lfirst(cell);

		if (touched->address.classId == catalog &&
			(!only_new || (touched->is_new && touched->address.objectSubId == 0)))
			objects = list_append_unique_oid(objects, touched->address.objectId);
	}
	return objects;
}

bool effects_have_created(const StatementEffects *effects, ObjectAddress object)
{
	ListCell *cell;

	foreach (cell, effects->touched)
	{
		const TouchedObject *touched = lfirst(cell);

		if (touched->is_new && memcmp(&touched->address, &object, sizeof(object)) == 0)
			return true;
	}
	return false;
}

List *effects_new_columns(const StatementEffects *effects)
{
	List *columns = NIL;
	ListCell *cell;

	foreach (cell, effects->touched)
	{
		TouchedObject *touched = lfirst(cell);

		if (touched->is_new && touched->address.objectSubId != 0 &&
			get_rel_relkind(touched->address.objectId) == RELKIND_RELATION)
			columns = lappend(columns, &touched->address);
	}
	return columns;
}

Oid effects_function(const StatementEffects *effects)
{
	List *functions = effects_objects(effects, ProcedureRelationId, false);

	if (list_length(functions) != 1)
		elog(ERROR, "statement has changed %d functions instead of one", list_length(functions));
	return linitial_oid(functions);
}

void effects_ensure_triggers(const StatementEffects *effects, Oid table)
{
	List *tables = effects_objects(effects, RelationRelationId, true);
	ListCell *cell;

	if (get_rel_relkind(table) == RELKIND_RELATION || get_rel_relkind(table) == RELKIND_PARTITIONED_TABLE)
		tables = list_concat(tables, find_all_inheritors(table, NoLock, NULL));
	foreach (cell, tables)
		capture_trigger_ensure(lfirst_oid(cell));
}
