/*
 * ddl_capture.c - runs DDL in a database with replicated schemas, and records what other nodes have to replay.
 *
 * A statement runs as on any server.  What it named and what it touched then decide whether it was local, is replicated, or is
 * refused.  A replicated statement is sent as its own text, with the role, settings and clock that gave it its meaning.  Whatever it
 * computed comes from the primary: a table that it rewrote is emptied before it, and filled after it.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/xml.h"

#include "frozen/logical/keeper/members.h"
#include "store/catalog/store_tables.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/ddl_capture.h"
#include "frozen/logical/capture/ddl_digest.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/fragile_rows.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/local_roles.h"
#include "frozen/logical/capture/row_sizes.h"
#include "frozen/logical/capture/script_checks.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/capture/write_counts.h"
#include "frozen/logical/catalogs/description.h"
#include "frozen/logical/catalogs/index_choices.h"
#include "frozen/logical/catalogs/type_oids.h"
#include "frozen/logical/database_objects.h"
#include "frozen/logical/local_objects.h"
#include "frozen/logical/login_changes.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/roles.h"
#include "frozen/logical/keeper/blockers.h"
#include "serving/term/term.h"
#include "frozen/rows/nested_names.h"
#include "frozen/rows/table.h"

#define WHAT_IS_REFUSED "change replicated objects"

typedef struct FormerName
{
	Oid schema;
	const char *name;
} FormerName;

/* In memory of its own, because a CONCURRENTLY statement commits on its way. */
typedef struct Ddl
{
	Node *statement; /* a copy, as running it may change the original */
	char *sql;
	List *settings;        /* names and values, from before the statement */
	Placement named;       /* according to its text */
	Oid table;             /* the relation that it names as its target, if any */
	List *key_indexes;     /* ATTACHED_KEY_INDEXES */
	List *named_roles;     /* OIDs */
	List *former_names;    /* FormerName: from before an extension's script */
	List *renamed_schemas; /* OIDs */
	bool is_concurrent;
	bool holds_lock;
	bool reassigns_locally; /* the objects of our extension's owner */
	bool is_recorded;       /* by ddl_capture_xact_event() */
	StatementEffects effects;
} Ddl;

/* ---------------------------------------------------------------- the statement's environment (M12) */

/* The path has no "$user", which may resolve differently elsewhere, and no schema that other nodes may lack. */
static char *resolved_search_path(void)
{
	Oid home = extension_schema(get_extension_oid(PAXOSKV_EXTENSION, false));
	StringInfoData path;
	ListCell *cell;

	initStringInfo(&path);
	foreach (cell, fetch_search_path(false))
		if (lfirst_oid(cell) == home ||
			object_placement(NamespaceRelationId, lfirst_oid(cell)) != PLACED_LOCAL)
			appendStringInfo(&path, "%s%s", path.len > 0 ? "," : "",
							 quote_identifier(get_namespace_name(lfirst_oid(cell))));
	return path.data;
}

List *ddl_current_settings(void)
{
	static const char *const names[] = {"array_nulls",
										"backslash_quote",
										"bytea_output",
										"datestyle",
										"default_table_access_method",
										"default_text_search_config",
										"extra_float_digits",
										"intervalstyle",
										"lc_monetary",
										"standard_conforming_strings",
										"timezone",
										"timezone_abbreviations",
										"transform_null_equals",
										"xmloption"};
	List *settings = list_make2("search_path", resolved_search_path());

	for (int i = 0; i < (int) lengthof(names); i++)
		settings = list_concat(settings, list_make2(unconstify(char *, names[i]),
													pstrdup(GetConfigOption(names[i], false, false))));
	return settings;
}

static bool parses_as(const Ddl *ddl, const char *conforming_strings)
{
	int settings = NewGUCNestLevel();
	List *parsed;

	(void) set_config_option("standard_conforming_strings", conforming_strings, PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	(void) set_config_option("escape_string_warning", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	parsed = raw_parser(ddl->sql, RAW_PARSE_DEFAULT);
	AtEOXact_GUC(true, settings);
	return list_length(parsed) == 1 && equal(linitial_node(RawStmt, parsed)->stmt, ddl->statement);
}

/* A string of several statements is parsed before any of them runs, so an earlier one may have changed the setting since. */
static void correct_string_syntax(Ddl *ddl)
{
	char *current = standard_conforming_strings ? "on" : "off";
	char *other = standard_conforming_strings ? "off" : "on";

	if (strchr(ddl->sql, '\\') != NULL && !IsA(ddl->statement, CreateTableAsStmt) &&
		!parses_as(ddl, current) && parses_as(ddl, other))
		ddl->settings = list_concat(ddl->settings, list_make2("standard_conforming_strings", other));
}

/* Only this node has its invalid indexes, so on the others such a name could mean an index in a later schema of the path. */
static void qualify_dropped_indexes(Ddl *ddl)
{
	const DropStmt *drop = (const DropStmt *) ddl->statement;
	StringInfoData sql;
	ListCell *cell;

	if (!IsA(drop, DropStmt) || drop->removeType != OBJECT_INDEX)
		return;
	initStringInfo(&sql);
	appendStringInfo(&sql, "DROP INDEX %s%s", drop->concurrent ? "CONCURRENTLY " : "",
					 drop->missing_ok ? "IF EXISTS " : "");
	foreach (cell, drop->objects)
	{
		const RangeVar *name = makeRangeVarFromNameList(lfirst(cell));
		const char *schema = get_namespace_name(get_rel_namespace(RangeVarGetRelid(name, NoLock, true)));

		appendStringInfo(
			&sql, "%s%s", foreach_current_index(cell) > 0 ? ", " : "",
			quote_qualified_identifier(schema != NULL ? schema : name->schemaname, name->relname));
	}
	if (drop->behavior == DROP_CASCADE)
		appendStringInfoString(&sql, " CASCADE");
	ddl->sql = sql.data;
}

/* ---------------------------------------------------------------- what cannot be replicated (M15, M18) */

void ddl_check_dependencies(Oid catalog, Oid object)
{
	const ObjectAddress address = {catalog, object, 0};
	ListCell *cell;

	foreach (cell, dependencies_of(catalog, object))
	{
		const Dependency *dependency = lfirst(cell);

		if (object_placement(dependency->object.classId, dependency->object.objectId) == PLACED_LOCAL)
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
							errmsg("cannot replicate %s", getObjectDescription(&address, false)),
							errdetail("It depends on %s, which exists only on this node.",
									  getObjectDescription(&dependency->object, false)),
							errhint("Use a local schema, remove the dependency, or first replicate that "
									"object's schema if it has one." PHYSICAL_MODE_HINT)));
	}
}

static void check_relation(Oid id)
{
	Relation relation = relation_open(id, AccessShareLock);
	ListCell *cell;

	if (OidIsValid(relation->rd_rel->reltablespace))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot replicate relation \"%s\" in a tablespace",
							   RelationGetRelationName(relation)),
						errdetail("Tablespaces are not replicated."),
						errhint("Use the database's default tablespace." PHYSICAL_MODE_HINT)));
	relation_close(relation, AccessShareLock);
	foreach (cell, dependents_of(RelationRelationId, id))
	{
		const Dependency *dependent = lfirst(cell);

		if (dependent->object.classId == AttrDefaultRelationId && dependent->type != DEPENDENCY_NORMAL)
			ddl_check_dependencies(AttrDefaultRelationId, dependent->object.objectId);
	}
}

void ddl_check_replicable(Oid catalog, Oid object)
{
	ddl_check_dependencies(catalog, object);
	if (catalog == RelationRelationId)
		check_relation(object);
}

/*
 * On a secondary, such an object could make the replay of DDL fail.  Writing also binds the session to the term, so that its temporary
 * objects are gone by the time that this node replays.
 */
static void check_local_object(const ObjectAddress *address)
{
	ListCell *cell;

	foreach (cell, dependencies_of(address->classId, address->objectId))
	{
		const Dependency *dependency = lfirst(cell);

		if (object_placement(dependency->object.classId, dependency->object.objectId) != PLACED_REPLICATED)
			continue;
		blockers_note_dependency();
		if (!superuser())
			(void) term_begin_write("create an object that depends on a replicated one");
	}
}

#define INVALID_PARTITIONS                                                                                   \
	"SELECT oid FROM pg_class JOIN pg_index ON indexrelid = oid WHERE relkind = 'i' AND relispartition AND " \
	"NOT indisvalid"

/* A new partitioned index takes over matching indexes of the partitions, valid or not, and the hook does not report that. */
static void check_attached_indexes(const Ddl *ddl)
{
	List *parents = lappend_oid(effects_objects(&ddl->effects, RelationRelationId, true), ddl->table);
	char kind = get_rel_relkind(ddl->table);
	ListCell *ancestor;
	ListCell *cell;

	if (kind != RELKIND_PARTITIONED_TABLE && kind != RELKIND_PARTITIONED_INDEX)
		return;
	foreach (cell, catalog_query(INVALID_PARTITIONS, NULL))
	{
		Oid index = (Oid) strtoul(lfirst(cell), NULL, 10);

		foreach (ancestor, get_partition_ancestors(index))
			if (list_member_oid(parents, lfirst_oid(ancestor)))
				refuse_invalid_index(get_rel_name(index));
	}
}

/* ---------------------------------------------------------------- local or replicated */

static bool is_extension_statement(const Node *statement)
{
	return IsA(statement, CreateExtensionStmt) || IsA(statement, AlterExtensionStmt);
}

static void take_lock(Ddl *ddl)
{
	(void) term_begin_write(WHAT_IS_REFUSED);
	if (!ddl->holds_lock)
		(void) ddl_lock(ExclusiveLock, true);
	ddl->holds_lock = true;
}

static bool is_new_extension_replicated(Oid extension, const List *new_schemas)
{
	Oid schema = extension_schema(extension);
	Placement placement = object_placement(NamespaceRelationId, schema);

	if (paxoskv_new_objects != NEW_OBJECTS_LOCAL)
		return placement != PLACED_LOCAL || list_member_oid(new_schemas, schema);
	if (placement == PLACED_REPLICATED)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot create a local extension in replicated schema \"%s\"",
							   get_namespace_name(schema)),
						errhint("Specify a local schema, or set paxoskv.new_objects to \"replicated\".")));
	return false;
}

static void list_database_object(Ddl *ddl, const ObjectAddress *object)
{
	const ListedObject *listed = database_object_if_local(object->classId, object->objectId);

	if (listed == NULL || !database_object_is_replicable(object->classId, object->objectId, term_is_ours()))
		return;
	take_lock(ddl);
	history_record_object(LIST_ADD, listed->kind, NameStr(listed->name), NULL);
}

/* New objects without a schema are listed before anything is classified, and before the statement is recorded. */
static void list_new_objects(Ddl *ddl)
{
	List *schemas = effects_objects(&ddl->effects, NamespaceRelationId, true);
	bool replicates_schemas =
		IsA(ddl->statement, CreateSchemaStmt) || IsA(ddl->statement, AlterExtensionStmt);
	ListCell *cell;

	foreach (cell, effects_objects(&ddl->effects, ExtensionRelationId, true))
		if (is_new_extension_replicated(lfirst_oid(cell), schemas))
		{
			take_lock(ddl);
			term_check_members(get_extension_name(lfirst_oid(cell)));
			history_record_object(LIST_ADD, LISTED_EXTENSION, get_extension_name(lfirst_oid(cell)), NULL);
			replicates_schemas = true;
		}
	foreach (cell, schemas)
		if (replicates_schemas && object_placement(NamespaceRelationId, lfirst_oid(cell)) == PLACED_LOCAL &&
			!isAnyTempNamespace(lfirst_oid(cell)))
		{
			take_lock(ddl);
			history_record_object(LIST_ADD, LISTED_SCHEMA, get_namespace_name(lfirst_oid(cell)), NULL);
		}
	foreach (cell, ddl->effects.touched)
		if (((TouchedObject *) lfirst(cell))->is_new)
			list_database_object(ddl, &((TouchedObject *) lfirst(cell))->address);
}

static bool is_temporary_schema(const ObjectAddress *address)
{
	return address->classId == NamespaceRelationId && isAnyTempNamespace(address->objectId);
}

/* No other node runs the script of a local extension.  Our own is the exception, since it is updated on each node. */
static bool runs_local_script(const Ddl *ddl)
{
	const char *name;

	if (!is_extension_statement(ddl->statement))
		return false;
	name = IsA(ddl->statement, AlterExtensionStmt) ? ((AlterExtensionStmt *) ddl->statement)->extname
												   : ((CreateExtensionStmt *) ddl->statement)->extname;
	/* The text of CREATE EXTENSION need not name the schema that makes it local. */
	return strcmp(name, PAXOSKV_EXTENSION) != 0 && !objects_contain(LISTED_EXTENSION, name);
}

static bool is_replicated(const Ddl *ddl)
{
	bool replicated = ddl->effects.drops_replicated;
	bool local = false;
	ListCell *cell;

	foreach (cell, ddl->effects.touched)
	{
		const ObjectAddress *address = &((TouchedObject *) lfirst(cell))->address;
		Placement placement = object_placement(address->classId, address->objectId);

		replicated |= placement == PLACED_REPLICATED;
		local |= (placement == PLACED_LOCAL || placement == PLACED_BUILTIN) && !is_temporary_schema(address);
		if (placement == PLACED_LOCAL)
			check_local_object(address);
	}
	if (replicated && (runs_local_script(ddl) || ddl->reassigns_locally))
		refuse_mixed_statement();
	/* These name only roles.  Each node applies them to whatever it has, within the limits of M27. */
	if (IsA(ddl->statement, ReassignOwnedStmt) || IsA(ddl->statement, DropOwnedStmt) ||
		is_extension_statement(ddl->statement) || statement_is_about_roles(ddl->statement))
		return ddl->named == PLACED_REPLICATED || (ddl->named == PLACED_NOWHERE && replicated);
	replicated |= ddl->named == PLACED_REPLICATED;
	local |= ddl->named == PLACED_LOCAL;
	/* A local object may be dropped by CASCADE, which other nodes do to theirs as well. */
	if (replicated && local)
		refuse_mixed_statement();
	if (!replicated && !local && !ddl->effects.drops_local)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("could not determine whether the statement changes replicated objects")));
	return replicated;
}

/* ---------------------------------------------------------------- names and labels in rows (M11) */

/* Locks the tables that store values of the type, in whatever array, domain or row. */
static void lock_tables_of_type(Oid type)
{
	ListCell *cell;

	check_stack_depth();
	foreach (cell, dependents_of(TypeRelationId, type))
	{
		const ObjectAddress *object = &((Dependency *) lfirst(cell))->object;

		if (object->classId == TypeRelationId)
			lock_tables_of_type(object->objectId);
		if (object->classId != RelationRelationId || object->objectSubId == 0)
			continue;
		if (relation_has_replicated_rows(object->objectId))
			LockRelationOid(object->objectId, ShareLock);
		if (OidIsValid(get_rel_type_id(object->objectId)))
			lock_tables_of_type(get_rel_type_id(object->objectId));
	}
}

static void lock_tables_of_row_type(const ObjectAddress *object)
{
	if (object->classId == RelationRelationId && OidIsValid(get_rel_type_id(object->objectId)))
		lock_tables_of_type(get_rel_type_id(object->objectId));
}

/* Inheritance, CASCADE and CREATE OR REPLACE VIEW add or drop columns without an ALTER TABLE that names their relation. */
static void lock_tables_of_changed_row_types(const StatementEffects *effects)
{
	ListCell *cell;

	foreach (cell, effects->touched)
	{
		const TouchedObject *touched = lfirst(cell);

		if (touched->is_new && touched->address.objectSubId != 0)
			lock_tables_of_row_type(&touched->address);
	}
	foreach (cell, effects->drops_replicated ? effects->targets : NIL)
		lock_tables_of_row_type(lfirst(cell));
}

/*
 * Some DDL changes the text of other transactions' steps without locking their tables.  Those transactions must be in the log
 * before this one, or begin after it.
 */
static void wait_for_affected_writers(const Ddl *ddl)
{
	const Node *statement = ddl->statement;
	ListCell *cell;
	ListCell *schema;

	foreach (schema, ddl->renamed_schemas)
		foreach (cell, relations_of_schema(lfirst_oid(schema), 0))
			if (get_rel_relkind(lfirst_oid(cell)) != RELKIND_INDEX)
				LockRelationOid(lfirst_oid(cell), ShareLock);
	/* The hook does not report how a script has altered an enum. */
	if (is_extension_statement(statement) ||
		(IsA(statement, AlterEnumStmt) && ((const AlterEnumStmt *) statement)->oldVal != NULL))
		foreach (cell, effects_objects(&ddl->effects, TypeRelationId, false))
			if (type_is_enum(lfirst_oid(cell)))
				lock_tables_of_type(lfirst_oid(cell));
	if (IsA(statement, AlterTableStmt) && OidIsValid(get_rel_type_id(ddl->table)))
		lock_tables_of_type(get_rel_type_id(ddl->table));
	lock_tables_of_changed_row_types(&ddl->effects);
	if (fragile_rows_conflict_with(statement) || ddl->effects.drops_replicated)
		primary_commit_await_fragile_rows();
}

/* ---------------------------------------------------------------- what the primary has computed (M13) */

#define TABLE_DEFINITION                                                                                     \
	"SELECT format('CREATE %sTABLE %s (%s) USING %I%s', CASE relpersistence WHEN 'u' THEN 'UNLOGGED ' END, " \
	"c.oid::regclass, (SELECT string_agg(format('%I %s%s', attname, format_type(atttypid, atttypmod), "      \
	"' COLLATE ' || nullif(attcollation, typcollation)::regcollation::text), ', ' ORDER BY attnum) "         \
	"FROM pg_attribute JOIN pg_type AS t ON t.oid = atttypid WHERE attrelid = c.oid AND attnum > 0), "       \
	"(SELECT amname FROM pg_am WHERE oid = relam), "                                                         \
	"' WITH (' || nullif(array_to_string(reloptions || ARRAY(SELECT 'toast.' || unnest(reloptions) "         \
	"FROM pg_class WHERE oid = c.reltoastrelid), ', '), '') || ')') FROM pg_class AS c WHERE c.oid = "       \
	"$1::oid"
#define CONCURRENT_INDEX "SELECT regexp_replace(pg_get_indexdef($1::oid), 'INDEX', 'INDEX CONCURRENTLY')"
#define FUNCTION_SETTINGS "SELECT coalesce(proconfig, '{}')::text FROM pg_proc WHERE oid = $1::oid"

static char *query_about(const char *query, Oid object)
{
	List *values = catalog_query(query, psprintf("%u", object));

	return values != NIL ? linitial(values) : NULL;
}

static Oid first_new_relation(const Ddl *ddl, const char *kinds)
{
	ListCell *cell;

	foreach (cell, effects_objects(&ddl->effects, RelationRelationId, true))
		if (get_rel_relkind(lfirst_oid(cell)) != '\0' &&
			strchr(kinds, get_rel_relkind(lfirst_oid(cell))) != NULL)
			return lfirst_oid(cell);
	return InvalidOid;
}

static bool has_no_storage(Oid table)
{
	ListCell *cell;

	if (get_rel_relkind(table) != RELKIND_PARTITIONED_TABLE)
		return false;
	foreach (cell, find_all_inheritors(table, NoLock, NULL))
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_RELATION)
			return false;
	return true;
}

/* Replay reads literals with the statement's settings, and money has no format that all locales read alike. */
static int pin_settings_for_literals(void)
{
	const char *currency = pstrdup(GetConfigOption("lc_monetary", false, false));
	int settings = replicated_pin_settings();

	(void) set_config_option("lc_monetary", currency, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
	return settings;
}

static char *partition_bound(Oid table)
{
	int settings = pin_settings_for_literals();
	char *bound = describe_partition_bound(table);

	replicated_unpin_settings(settings);
	return bound;
}

/* Returns the value of DDL_RESULT. */
static char *computed_result(const Ddl *ddl)
{
	const Node *statement = ddl->statement;
	const AlterTableCmd *command =
		IsA(statement, AlterTableStmt) ? linitial(((const AlterTableStmt *) statement)->cmds) : NULL;

	if (IsA(statement, IndexStmt))
		return get_rel_name(first_new_relation(ddl, "iI"));
	if (IsA(statement, CreateFunctionStmt) || IsA(statement, AlterFunctionStmt))
		return query_about(FUNCTION_SETTINGS, effects_function(&ddl->effects));
	if ((IsA(statement, CreateStmt) || IsA(statement, CreateForeignTableStmt)) &&
		((const CreateStmt *) statement)->partbound != NULL)
		return partition_bound(first_new_relation(ddl, "rpf"));
	if (command != NULL && command->subtype == AT_AttachPartition)
		return partition_bound(RangeVarGetRelid(((PartitionCmd *) command->def)->name, NoLock, false));
	if (IsA(statement, CreateForeignTableStmt))
		return get_namespace_name(get_rel_namespace(first_new_relation(ddl, "f")));
	return command != NULL && (ddl->effects.rewritten != NIL || has_no_storage(ddl->table)) ? "rewritten"
																							: NULL;
}

static bool alters_composite_type(const Ddl *ddl)
{
	return get_rel_relkind(ddl->table) == RELKIND_COMPOSITE_TYPE;
}

/*
 * Without array_nulls no literal has a null element, and xmloption may reject a fragment.  Reading an object's name depends on the
 * search_path and on privileges, and a default cannot contain a role's at all.  Only regconfig is too common to send a table for.
 */
static bool has_reliable_literals(Oid type)
{
	Oid base = getBaseType(type);

	check_stack_depth();
	if (type_contains_names(base))
		return base == REGCONFIGOID;
	if (type_is_array(base))
		return Array_nulls && has_reliable_literals(get_element_type(base));
	if (type_is_multirange(base))
		return has_reliable_literals(get_multirange_range(base));
	if (type_is_range(base))
		return has_reliable_literals(get_range_subtype(base));
	if (type_is_rowtype(base))
		return Array_nulls && xmloption == XMLOPTION_CONTENT;
	return base != XMLOID || xmloption == XMLOPTION_CONTENT;
}

static char *pinned_added_value(Oid table, AttrNumber column)
{
	int settings = replicated_pin_settings();
	char *text = describe_added_value(table, column);

	replicated_unpin_settings(settings);
	return text;
}

/* PostgreSQL evaluates a default for each table, but only the values of the table with the first new column are sent. */
static bool value_can_travel(const Ddl *ddl, const ObjectAddress *column, const ObjectAddress *first)
{
	AttrNumber number = (AttrNumber) column->objectSubId;
	AttrNumber source = get_attnum(first->objectId, get_attname(column->objectId, number, false));
	Oid type = get_atttype(column->objectId, number);
	const char *own;
	const char *sent;

	/* ADD ATTRIBUTE has no clause that could carry a domain's default. */
	if (alters_composite_type(ddl))
		return get_typdefault(type) == NULL;
	if (source < first->objectSubId)
		return false;
	own = pinned_added_value(column->objectId, number);
	sent = pinned_added_value(first->objectId, source);
	if (own == NULL || sent == NULL)
		return own == sent;
	return strcmp(own, sent) == 0 && has_reliable_literals(type);
}

/* Replay replaces defaults and USING clauses for all tables of a statement at once, so if one table's rows are sent, all are. */
static void extend_rewrite(Ddl *ddl)
{
	List **tables = &ddl->effects.rewritten;
	const List *columns = effects_new_columns(&ddl->effects);
	bool sends_rows = *tables != NIL;
	ListCell *member;
	ListCell *cell;

	if (!IsA(ddl->statement, AlterTableStmt))
		return;
	foreach (cell, columns)
		sends_rows = sends_rows || !value_can_travel(ddl, lfirst(cell), linitial(columns));
	if (!sends_rows)
		return;
	foreach (cell, columns)
		*tables = list_append_unique_oid(*tables, ((ObjectAddress *) lfirst(cell))->objectId);
	foreach (cell, ((AlterTableStmt *) ddl->statement)->cmds)
		if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AlterColumnType)
			foreach (member, find_all_inheritors(ddl->table, NoLock, NULL))
				if (get_rel_relkind(lfirst_oid(member)) == RELKIND_RELATION)
					*tables = list_append_unique_oid(*tables, lfirst_oid(member));
}

/* A rewritten table needs no values, but gets nulls, because ADD COLUMN evaluates a default even for an empty table. */
static char *added_values(const Ddl *ddl)
{
	const List *columns = effects_new_columns(&ddl->effects);
	const ObjectAddress *column = columns != NIL ? linitial(columns) : NULL;
	StringInfoData values;
	int settings;
	bool replaces;

	if (column == NULL || alters_composite_type(ddl))
		return NULL;
	initStringInfo(&values);
	settings = pin_settings_for_literals();
	replaces =
		added_columns_append(&values, ddl->statement, column->objectId, (AttrNumber) column->objectSubId,
							 ddl->effects.rewritten == NIL ? ADDED_STORED : ADDED_NULL);
	replicated_unpin_settings(settings);
	return replaces ? step_hex(values.data, (Size) values.len) : NULL;
}

/* Returns the tables whose rows the statement has computed. */
static List *filled_tables(const Ddl *ddl)
{
	List *tables = list_union_oid(ddl->effects.rewritten, ddl->effects.written);
	ListCell *extension;
	ListCell *cell;

	if (IsA(ddl->statement, CreateTableAsStmt))
		tables = list_append_unique_oid(tables, first_new_relation(ddl, "rm"));
	if (is_extension_statement(ddl->statement))
		foreach (extension, effects_objects(&ddl->effects, ExtensionRelationId, false))
			foreach (cell, dependents_of(ExtensionRelationId, lfirst_oid(extension)))
				if (((Dependency *) lfirst(cell))->object.classId == RelationRelationId)
					tables = list_append_unique_oid(tables, ((Dependency *) lfirst(cell))->object.objectId);
	return tables;
}

/* ---------------------------------------------------------------- recording */

static List *add_attachments(List *fields, Ddl *ddl)
{
	List *type_oids = NIL;
	ListCell *cell;

	foreach (cell, effects_objects(&ddl->effects, TypeRelationId, false))
		type_oids = type_oids_append(type_oids, TypeRelationId, lfirst_oid(cell));
	fields = step_attach(fields, ATTACHED_TYPE_OIDS, type_oids);
	fields = step_attach(fields, ATTACHED_WRITTEN, script_name_tables(ddl->effects.written));
	fields = step_attach(fields, ATTACHED_KEY_INDEXES, ddl->key_indexes);
	fields =
		step_attach(fields, ATTACHED_INDEX_NAMES,
					index_names_describe(ddl->statement, digest_note_indexes(&ddl->effects, ddl->statement)));
	return step_attach(fields, ATTACHED_DIGEST, digest_make(&ddl->effects, filled_tables(ddl)));
}

static void record_text(Ddl *ddl)
{
	const Node *statement = ddl->statement;
	Oid created = IsA(statement, CreateTableAsStmt) ? first_new_relation(ddl, "r") : InvalidOid;
	/* The query of CREATE TABLE AS may read anything, and its rows follow anyway. */
	char *sql = OidIsValid(created) ? query_about(TABLE_DEFINITION, created) : ddl->sql;
	List *fields;

	/* The table was unlocked for a moment, and may have been renamed. */
	if (ddl->is_concurrent && IsA(statement, IndexStmt))
		sql = query_about(CONCURRENT_INDEX, first_new_relation(ddl, "i"));
	if (sql == NULL)
		return;
	fields =
		list_make4(sql, GetUserNameFromId(GetUserId(), false), GetUserNameFromId(GetSessionUserId(), false),
				   GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false));
	fields = list_concat(fields, list_make4(psprintf(INT64_FORMAT, GetCurrentTransactionStartTimestamp()),
											psprintf(INT64_FORMAT, GetCurrentStatementStartTimestamp()),
											computed_result(ddl), added_values(ddl)));
	fields = list_concat(fields, ddl->settings);
	if (sql != ddl->sql)
		fields = list_concat(fields, list_make2("standard_conforming_strings", "on"));
	history_record(STEP_DDL, add_attachments(fields, ddl));
}

static bool changes_members(const AlterRoleStmt *alter)
{
	return alter->options != NIL &&
		   strcmp(linitial_node(DefElem, alter->options)->defname, "rolemembers") == 0;
}

/* Returns false if the statement has to be sent as text. */
static bool record_role_state(const Ddl *ddl)
{
	const Node *statement = ddl->statement;
	Oid role = ddl->named_roles != NIL ? linitial_oid(ddl->named_roles) : InvalidOid;

	if (IsA(statement, CreateRoleStmt))
		roles_replicate(effects_objects(&ddl->effects, AuthIdRelationId, true));
	else if (IsA(statement, AlterRoleStmt) && !changes_members((const AlterRoleStmt *) statement))
		role_record_attributes(role);
	else if (IsA(statement, AlterRoleSetStmt))
		role_record_settings(role, ((const AlterRoleSetStmt *) statement)->database != NULL);
	else if (IsA(statement, AlterDatabaseSetStmt))
		role_record_settings(InvalidOid, true);
	else
		return IsA(statement, DropRoleStmt) ||
			   (IsA(statement, RenameStmt) && ((const RenameStmt *) statement)->renameType == OBJECT_ROLE);
	return true;
}

static bool has_members(Oid role)
{
	return catalog_query("SELECT member FROM pg_auth_members WHERE roleid = $1::oid LIMIT 1",
						 psprintf("%u", role)) != NIL;
}

static void note_new_members(const List *members)
{
	ListCell *cell;

	foreach (cell, members)
		login_changes_note(
			has_members(get_rolespec_oid(lfirst(cell), false)) ? NULL : get_rolespec_name(lfirst(cell)));
}

/* Losing a group or a privilege on the database can concern any role.  A new membership can make a role and its members relayed ones. */
static void note_login_changes(const Ddl *ddl)
{
	const Node *statement = ddl->statement;
	const GrantStmt *grant = (const GrantStmt *) statement;

	if (IsA(statement, AlterRoleStmt) && !changes_members((const AlterRoleStmt *) statement))
		login_changes_note(get_rolespec_name(((const AlterRoleStmt *) statement)->role));
	else if (IsA(statement, GrantRoleStmt) && ((const GrantRoleStmt *) statement)->is_grant)
		note_new_members(((const GrantRoleStmt *) statement)->grantee_roles);
	else if (IsA(statement, CreateRoleStmt))
		note_new_members(members_in_options(((const CreateRoleStmt *) statement)->options));
	else if ((statement_is_about_roles(statement) && !IsA(statement, AlterRoleSetStmt)) ||
			 IsA(statement, DropOwnedStmt) || IsA(statement, ReassignOwnedStmt) ||
			 IsA(statement, AlterDatabaseStmt) ||
			 (IsA(statement, AlterOwnerStmt) &&
			  ((const AlterOwnerStmt *) statement)->objectType == OBJECT_DATABASE) ||
			 (IsA(grant, GrantStmt) && grant->objtype == OBJECT_DATABASE && !grant->is_grant))
		login_changes_note(NULL);
}

static bool is_not_null(Oid table, const char *column)
{
	HeapTuple tuple = SearchSysCacheCopyAttName(table, column);

	return HeapTupleIsValid(tuple) && ((Form_pg_attribute) GETSTRUCT(tuple))->attnotnull;
}

/*
 * If one statement drops a column's NOT NULL and sets it again, PostgreSQL before 18 sets it on the partitioned table alone.  No dump could
 * attach the partitions then, so snapshots and backups would fail to load.
 */
static void check_partitions_not_null(const Ddl *ddl)
{
	ListCell *partition;
	ListCell *cell;

	if (!IsA(ddl->statement, AlterTableStmt) || get_rel_relkind(ddl->table) != RELKIND_PARTITIONED_TABLE)
		return;
	foreach (cell, ((const AlterTableStmt *) ddl->statement)->cmds)
	{
		const AlterTableCmd *command = lfirst(cell);

		if (command->subtype != AT_DropNotNull || !is_not_null(ddl->table, command->name))
			continue;
		foreach (partition, find_inheritance_children(ddl->table, NoLock))
			if (!is_not_null(lfirst_oid(partition), command->name))
				ereport(ERROR,
						(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						 errmsg("column \"%s\" would be NOT NULL in table \"%s\" but not in its partitions",
								command->name, get_rel_name(ddl->table)),
						 errdetail("A snapshot or backup of such a table could not be loaded."),
						 errhint("Run DROP NOT NULL in a separate statement." PHYSICAL_MODE_HINT)));
	}
}

static void check_replicable(const Ddl *ddl)
{
	ListCell *cell;

	if (effects_observed() != NULL)
		refuse_nested_ddl();
	term_check_members(NULL);
	statement_check_sources(ddl->statement);
	check_attached_indexes(ddl);
	check_partitions_not_null(ddl);
	/* ALTER COLUMN ... TYPE has dropped it, and created a valid one in its place. */
	if (ddl->effects.dropped_invalid_index != NULL && IsA(ddl->statement, AlterTableStmt) &&
		OidIsValid(first_new_relation(ddl, "i")))
		refuse_invalid_index(ddl->effects.dropped_invalid_index);
	foreach (cell, ddl->effects.touched)
	{
		const TouchedObject *touched = lfirst(cell);

		if (object_placement(touched->address.classId, touched->address.objectId) != PLACED_REPLICATED)
			continue;
		ddl_check_replicable(touched->address.classId, touched->address.objectId);
		if (touched->address.classId == RelationRelationId && !IsA(ddl->statement, DropStmt) &&
			!IsA(ddl->statement, ReassignOwnedStmt))
			check_not_invalid_index(touched->address.objectId);
	}
	foreach (cell, effects_objects(&ddl->effects, RelationRelationId, true))
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_INDEX && relation_is_replicated(lfirst_oid(cell)))
			index_check_sample(IndexGetRelation(lfirst_oid(cell), false));
	row_sizes_check_ddl(ddl->statement, ddl->table, &ddl->effects);
}

/* A script may have caught the failure of the DROP, or have created the schema again. */
static void unlist_if_gone(const UnlistedObject *object)
{
	const char *name = NameStr(object->entry.name);
	bool exists = object->entry.kind == LISTED_SCHEMA ? OidIsValid(get_namespace_oid(name, true))
													  : object_as_listed(object->catalog, object->id) != NULL;

	if (!exists && objects_contain(object->entry.kind, name))
		history_record_object(LIST_REMOVE, object->entry.kind, name, NULL);
}

static void record(Ddl *ddl)
{
	List *filled;
	List *created = effects_objects(&ddl->effects, RelationRelationId, true);
	ListCell *cell;

	extend_rewrite(ddl);
	filled = filled_tables(ddl);
	take_lock(ddl);
	check_replicable(ddl);
	effects_number_types(&ddl->effects, ddl->statement);
	correct_string_syntax(ddl);
	wait_for_affected_writers(ddl);
	roles_require_replicated(lappend_oid(list_copy(ddl->named_roles), GetUserId()));
	effects_ensure_triggers(&ddl->effects, IsA(ddl->statement, AlterTableStmt) ? ddl->table : InvalidOid);
	moved_sequences_expect();
	if (!is_extension_statement(ddl->statement))
		foreach (cell, list_difference_oid(ddl->effects.rewritten, created))
			if (relation_is_replicated(lfirst_oid(cell)))
				send_empty(spool_write, lfirst_oid(cell));
	note_login_changes(ddl);
	if (!record_role_state(ddl))
		record_text(ddl);
	if (ddl->effects.changes_settings && is_extension_statement(ddl->statement))
		role_record_settings(InvalidOid, true);
	foreach (cell, ddl->effects.unlisted)
		unlist_if_gone(lfirst(cell));
	if (is_extension_statement(ddl->statement))
		roles_adopt(effects_objects(&ddl->effects, AuthIdRelationId, true));
	foreach (cell, filled)
		if (relation_has_replicated_rows(lfirst_oid(cell)))
		{
			/* A script need not have locked the table, and these steps would erase a concurrent write. */
			LockRelationOid(lfirst_oid(cell), ShareRowExclusiveLock);
			send_empty(spool_write, lfirst_oid(cell));
			send_contents(lfirst_oid(cell));
		}
}

/* ---------------------------------------------------------------- running */

static bool is_concurrent(const Node *statement)
{
	const AlterTableCmd *command =
		IsA(statement, AlterTableStmt) ? linitial(((const AlterTableStmt *) statement)->cmds) : NULL;

	if (command != NULL && command->subtype == AT_DetachPartition)
		return ((PartitionCmd *) command->def)->concurrent;
	return (IsA(statement, IndexStmt) && ((const IndexStmt *) statement)->concurrent) ||
		   (IsA(statement, DropStmt) && ((const DropStmt *) statement)->concurrent);
}

static List *listed_schemas(void)
{
	List *names = NIL;
	ListCell *cell;

	foreach (cell, objects_names(LISTED_SCHEMA))
	{
		FormerName *former = palloc(sizeof(*former));

		*former = (FormerName){get_namespace_oid(lfirst(cell), true), lfirst(cell)};
		names = lappend(names, former);
	}
	return names;
}

/* Another transaction's DDL may have changed what the names mean while we waited for the lock. */
static void prepare(Ddl *ddl)
{
	ddl->is_concurrent = is_concurrent(ddl->statement);
	ddl->named = statement_placement(ddl->statement);
	if (ddl->named != PLACED_LOCAL && fragile_rows_conflict_with(ddl->statement))
		fragile_rows_await_current();
	if (ddl->named == PLACED_REPLICATED)
	{
		(void) term_begin_write(WHAT_IS_REFUSED);
		storage_lock_for_ddl(ddl->statement);
	}
	if (ddl->named != PLACED_LOCAL && term_await_claim())
		pending_index_check_ddl();
	if (ddl->named != PLACED_LOCAL && term_is_ours() && !ddl->is_concurrent)
	{
		ddl->holds_lock = ddl_lock(ExclusiveLock, true);
		ddl->named = statement_placement(ddl->statement);
	}
	if (ddl->named == PLACED_REPLICATED && ddl->is_concurrent)
		term_check_members(NULL);
	if (ddl->named == PLACED_REPLICATED && ddl->is_concurrent && IsA(ddl->statement, AlterTableStmt))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot detach a partition of a replicated table concurrently"),
						errhint("Omit CONCURRENTLY." PHYSICAL_MODE_HINT)));
	ddl->table = statement_relation(ddl->statement);
	ddl->effects.is_local = ddl->named == PLACED_LOCAL;
	if (is_extension_statement(ddl->statement))
		ddl->former_names = listed_schemas();
	if (ddl->named == PLACED_LOCAL)
	{
		local_roles_check_statement(ddl->statement);
		return;
	}
	statement_check_triggers(ddl->statement);
	ddl->named_roles = ddl_named_roles(ddl->statement);
	ddl->settings = ddl_current_settings();
	qualify_dropped_indexes(ddl);
	ddl->key_indexes = key_indexes_describe(ddl->statement);
	ddl->effects.chooses_type_oids = ddl->holds_lock;
	if (ddl->named == PLACED_REPLICATED || IsA(ddl->statement, AlterEnumStmt))
		digest_note_targets(&ddl->effects, ddl->statement);
	send_changes(statement_nesting <= 1);
}

/* The list has names, so it has to follow a renamed object before anything can be classified. */
static void follow_rename(Ddl *ddl)
{
	const RenameStmt *rename = (const RenameStmt *) ddl->statement;
	ListedKind kind = IsA(rename, RenameStmt) ? rename_listed_kind(rename) : 0;
	const char *name;

	if (kind == 0 || ddl->named != PLACED_REPLICATED)
		return;
	name = rename->subname != NULL ? rename->subname : strVal(rename->object);
	if (objects_contain(kind, name))
		history_record_object(LIST_RENAME, kind, name, rename->newname);
	if (kind == LISTED_SCHEMA)
		ddl->renamed_schemas = list_make1_oid(get_namespace_oid(rename->newname, false));
}

/*
 * Other nodes change their lists before they run the script.  At that step they need the new name to be free.
 * They would also disagree with us on whether an object that the script drops is replicated.
 */
static void follow_script_rename(Ddl *ddl, const FormerName *former)
{
	const char *name = get_namespace_name(former->schema);

	/* A local statement holds no lock that would keep other transactions from renaming the object. */
	if (name == NULL || strcmp(name, former->name) == 0 ||
		!list_member_oid(effects_objects(&ddl->effects, NamespaceRelationId, false), former->schema))
		return;
	if (ddl->named != PLACED_REPLICATED || ddl->effects.drops_local || ddl->effects.drops_replicated ||
		objects_contain(LISTED_SCHEMA, name) || OidIsValid(get_namespace_oid(former->name, true)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot rename replicated schema \"%s\" in this extension script", former->name),
				 errhint("Rename it in a separate statement instead." PHYSICAL_MODE_HINT)));
	history_record_object(LIST_RENAME, LISTED_SCHEMA, former->name, name);
	ddl->renamed_schemas = lappend_oid(ddl->renamed_schemas, former->schema);
}

/* Anything else is local because it is in a local schema, or belongs to a local object. */
static void note_local_change(const Ddl *ddl)
{
	ListCell *cell;

	primary_commit_note_local_change();
	if (IsA(ddl->statement, SecLabelStmt))
		warn_unless_local("the security label", "Label providers are loaded on each server.");
	foreach (cell, ddl->named == PLACED_NOWHERE && !is_extension_statement(ddl->statement)
					   ? ddl->effects.touched
					   : NIL)
	{
		const ObjectAddress *object = &((TouchedObject *) lfirst(cell))->address;

		if (is_objectclass_supported(object->classId) &&
			object_placement(object->classId, object->objectId) != PLACED_NOWHERE &&
			get_object_namespace(object) == PG_CATALOG_NAMESPACE)
		{
			warn_unless_local("the change", "Schema pg_catalog is not replicated.");
			return;
		}
	}
}

/* A concurrent DROP INDEX or DETACH PARTITION that has yet to commit its first transaction, or NULL. */
static Ddl *uncommitted = NULL;

/*
 * M12: that transaction makes a dropped index invalid, and a later one stops enforcing it.  The statement can be canceled at any point, and
 * other nodes would then trust a unique index whose table gets duplicates.
 */
void ddl_capture_xact_event(XactEvent event)
{
	Ddl *ddl = uncommitted;

	uncommitted = NULL;
	if (ddl == NULL || event != XACT_EVENT_PRE_COMMIT)
		return;
	if (ddl->named != PLACED_REPLICATED &&
		(ddl->effects.drops_replicated || relation_is_replicated(ddl->table)))
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("the table became replicated while the statement was waiting for it"),
						errhint("Retry the statement.")));
	if (!ddl->effects.drops_replicated)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	(void) term_begin_write(WHAT_IS_REFUSED);
	(void) ddl_lock(ExclusiveLock, true);
	roles_require_replicated(list_make1_oid(GetUserId()));
	record_text(ddl);
	primary_commit_await_fragile_rows();
	PopActiveSnapshot();
	ddl->is_recorded = true;
}

/* M27: the COMMIT would wait for the apply worker, and that for our locks on its tables.  Returns the roles to reveal afterwards. */
static List *spare_own_objects(Ddl *ddl)
{
	if (!statement_reassigns_paxoskv(ddl->statement))
		return NIL;
	ddl->reassigns_locally = ddl->named != PLACED_REPLICATED;
	if (ddl->reassigns_locally)
	{
		/* Other commits wait for apply too, and the deadlock detector would not see that.  Open DDL must be able to commit first. */
		if (term_is_ours())
		{
			(void) ddl_lock(ExclusiveLock, true);
			primary_commit_enter(true);
		}
		return NIL;
	}
	ereport(WARNING,
			(errmsg("extension paxoskv keeps its owner"),
			 errhint("On each node, set paxoskv.new_objects to \"local\" and repeat the statement.")));
	local_objects_hide(ddl->named_roles, SPARE_PAXOSKV);
	return ddl->named_roles;
}

static void run_and_record(Ddl *ddl, RunStatement run, void *argument, MemoryContext caller)
{
	int64 before;
	List *spared;
	bool replicated = false;

	prepare(ddl);
	CommandCounterIncrement();
	before = counts_of_catalogs();
	spared = spare_own_objects(ddl);
	if (ddl->is_concurrent && !IsA(ddl->statement, IndexStmt))
		uncommitted = ddl;
	MemoryContextSwitchTo(caller);
	effects_observe(&ddl->effects, run, argument);
	MemoryContextSwitchTo(ddl->effects.memory);
	local_objects_reveal(spared);
	/* A statement that has changed no catalog, as with IF NOT EXISTS, need not be replayed. */
	if (ddl->is_concurrent ? !ddl->is_recorded : counts_of_catalogs() != before)
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		follow_rename(ddl);
		for (int i = 0; i < list_length(ddl->former_names); i++)
			follow_script_rename(ddl, list_nth(ddl->former_names, i));
		if (ddl->named != PLACED_LOCAL)
			list_new_objects(ddl);
		replicated = (ddl->named != PLACED_NOWHERE || !ddl->is_concurrent) && is_replicated(ddl);
		if (replicated)
			record(ddl);
		else
			note_local_change(ddl);
		PopActiveSnapshot();
	}
	if (IsA(ddl->statement, DropOwnedStmt))
		counts_settle(LargeObjectRelationId);
	if (ddl->holds_lock && !replicated)
		ddl_unlock(ExclusiveLock);
}

void ddl_capture(const PlannedStmt *plan, const char *text, RunStatement run, void *argument)
{
	MemoryContext memory = AllocSetContextCreate(TopMemoryContext, "paxoskv DDL", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);
	/* The caller's context may not survive a statement that commits on its way. */
	bool commits = is_concurrent(plan->utilityStmt);

	PG_TRY();
	{
		const char *begin = text + Max(plan->stmt_location, 0);
		Ddl ddl = {.statement = copyObjectImpl(plan->utilityStmt),
				   .sql = plan->stmt_len > 0 ? pnstrdup(begin, plan->stmt_len) : pstrdup(begin),
				   .effects.memory = memory};

		run_and_record(&ddl, run, argument, caller);
	}
	PG_FINALLY();
	{
		if (commits)
			uncommitted = NULL;
		MemoryContextSwitchTo(commits ? CurTransactionContext : caller);
		MemoryContextDelete(memory);
	}
	PG_END_TRY();
}

void ddl_capture_refill(const Node *statement, RunStatement run, void *argument)
{
	StatementEffects effects = {.memory = CurrentMemoryContext};
	List *names = IsA(statement, TruncateStmt)
					  ? ((const TruncateStmt *) statement)->relations
					  : list_make1(((const RefreshMatViewStmt *) statement)->relation);
	RangeVar *view = IsA(statement, TruncateStmt) ? NULL : copyObjectImpl(linitial(names));
	bool keeps_rows =
		view != NULL && ((const RefreshMatViewStmt *) statement)->concurrent && effects_observed() == NULL;
	CommandId first_command;
	uint64 spooled;
	ListCell *cell;

	foreach (cell, names)
		if (relation_is_replicated(RangeVarGetRelid(lfirst(cell), NoLock, true)))
			(void) term_begin_write("change a replicated table");
	send_changes(statement_nesting <= 1);
	CommandCounterIncrement();
	first_command = GetCurrentCommandId(false);
	spooled = spool_length();
	effects_observe(&effects, run, argument);
	/* An event trigger may have refreshed the view too, and sent a part of the difference. */
	keeps_rows &= spool_length() == spooled;
	moved_sequences_expect();
	foreach (cell, view != NULL ? list_make1_oid(RangeVarGetRelid(view, NoLock, false)) : effects.truncated)
	{
		if (!relation_is_replicated(lfirst_oid(cell)))
			primary_commit_note_local_change();
		if (!relation_has_replicated_rows(lfirst_oid(cell)))
			continue;
		(void) term_begin_write("change a replicated table");
		/* Emptying the view would lock out its readers on the secondaries. */
		if (keeps_rows && send_difference(lfirst_oid(cell), first_command))
			continue;
		send_empty(spool_write, lfirst_oid(cell));
		send_contents(lfirst_oid(cell));
	}
}

#define CLUSTER_ON                                                                                           \
	"SELECT format('ALTER TABLE %s CLUSTER ON %I', indrelid::regclass, relname) FROM pg_index "              \
	"JOIN pg_class ON oid = indexrelid WHERE oid = $1::oid"

void ddl_capture_cluster(const ClusterStmt *cluster, RunStatement run, void *argument)
{
	Oid table = cluster->indexname != NULL ? RangeVarGetRelid(cluster->relation, NoLock, true) : InvalidOid;
	Oid index = relation_is_replicated(table)
					? get_relname_relid(cluster->indexname, get_rel_namespace(table))
					: InvalidOid;
	bool marks_index = get_rel_relkind(index) == RELKIND_INDEX && !get_index_isclustered(index);
	const char *sql;

	if (marks_index)
	{
		(void) term_begin_write(WHAT_IS_REFUSED);
		(void) ddl_lock(ExclusiveLock, true);
	}
	send_changes(statement_nesting <= 1); /* it moves rows */
	run(argument);
	if (marks_index && (sql = query_about(CLUSTER_ON, index)) != NULL)
		history_record(STEP_DDL, ddl_fields_of_sql(sql, NULL));
}
