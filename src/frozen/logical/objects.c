/*
 * objects.c - the list of replicated schemas, roles and extensions, and the capture triggers of their tables.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_amproc.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_database.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_event_trigger.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_transform.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_user_mapping.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg_compat.h"
#include "store/catalog/predefined_roles.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/engine/engine.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/frozen_catalog.h"
#include "serving/guard/guard_setting.h"
#include "frozen/logical/objects.h"
#include "frozen/rows/table.h"

/* ---------------------------------------------------------------- the list */

typedef struct PlacedColumns
{
	Oid table;
	List *names; /* of its LISTED_COLUMN entries */
} PlacedColumns;

/* Reloaded after any change to pg_namespace or to the list.  Nothing in it is used across a catalog access. */
static struct
{
	bool is_valid;
	uint64 invalidations;
	MemoryContext memory;
	Oid table;
	List *objects;
	List *sorted;  /* the same, by kind and name */
	List *schemas; /* OIDs, sorted */
	bool is_incomplete;
	HTAB *columns; /* of PlacedColumns, or NULL if there are none */
} cache;

static void invalidate(Datum argument, int id, uint32 hash)
{
	cache.is_valid = false;
	cache.invalidations++;
	engines_wake();
}

static void invalidate_relation(Datum argument, Oid relation)
{
	if (!OidIsValid(relation) || !OidIsValid(cache.table) || relation == cache.table)
		invalidate(argument, 0, 0);
}

static ListedObject *object_of_tuple(HeapTuple tuple, TupleDesc columns)
{
	ListedObject *object = palloc(sizeof(*object));
	bool is_null;

	object->kind = DatumGetChar(heap_getattr(tuple, 1, columns, &is_null));
	namestrcpy(&object->name, NameStr(*DatumGetName(heap_getattr(tuple, 2, columns, &is_null))));
	return object;
}

static int compare_objects(const void *a, const void *b)
{
	const ListedObject *left = lfirst((const ListCell *) a);
	const ListedObject *right = lfirst((const ListCell *) b);

	return left->kind != right->kind ? left->kind - right->kind
									 : strcmp(NameStr(left->name), NameStr(right->name));
}

static void cache_column(char *name)
{
	HASHCTL sizes = {.keysize = sizeof(Oid), .entrysize = sizeof(PlacedColumns), .hcxt = cache.memory};
	Oid table = atooid(name);
	PlacedColumns *placed;
	bool is_found;

	if (cache.columns == NULL)
		cache.columns =
			hash_create("paxoskv placed columns", 16, &sizes, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	placed = hash_search(cache.columns, &table, HASH_ENTER, &is_found);
	placed->names = lappend(is_found ? placed->names : NIL, name);
}

static void read_list(void)
{
	Relation table = table_open(cache.table, AccessShareLock);
	SysScanDesc scan =
		systable_beginscan(table, InvalidOid, false, frozen_snapshot_or(SnapshotSelf), 0, NULL);
	HeapTuple tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		MemoryContext context = MemoryContextSwitchTo(cache.memory);
		ListedObject *object = object_of_tuple(tuple, RelationGetDescr(table));

		cache.objects = lappend(cache.objects, object);
		cache.sorted = lappend(cache.sorted, object);
		cache.is_incomplete |= object->kind == LISTED_INCOMPLETE;
		if (object->kind == LISTED_COLUMN)
			cache_column(NameStr(object->name));
		if (object->kind == LISTED_SCHEMA)
			cache.schemas = lappend_oid(cache.schemas, get_namespace_oid(NameStr(object->name), true));
		MemoryContextSwitchTo(context);
	}
	systable_endscan(scan);
	table_close(table, AccessShareLock);
	list_sort(cache.schemas, list_oid_cmp);
	if (cache.sorted != NIL)
		qsort(list_head(cache.sorted), list_length(cache.sorted), sizeof(ListCell), compare_objects);
}

static void load_cache(void)
{
	if (cache.memory == NULL)
	{
		cache.memory =
			AllocSetContextCreate(TopMemoryContext, "paxoskv replicated objects", ALLOCSET_SMALL_SIZES);
		CacheRegisterSyscacheCallback(NAMESPACEOID, invalidate, (Datum) 0);
		CacheRegisterSyscacheCallback(AUTHMEMROLEMEM, invalidate, (Datum) 0);
		CacheRegisterRelcacheCallback(invalidate_relation, (Datum) 0);
	}
	while (!cache.is_valid)
	{
		uint64 invalidations = cache.invalidations;

		MemoryContextReset(cache.memory);
		cache.objects = cache.sorted = cache.schemas = NIL;
		cache.columns = NULL;
		cache.is_incomplete = false;
		/* In a copy of the database, the tables are ordinary ones. */
		cache.table = client_in_store_database() ? store_find_relation(LIST_TABLE) : InvalidOid;
		if (OidIsValid(cache.table))
			read_list();
		cache.is_valid = cache.invalidations == invalidations;
	}
}

uint64 objects_invalidations(void)
{
	load_cache();
	return cache.invalidations;
}

bool objects_are_replicated(void)
{
	load_cache();
	return cache.schemas != NIL || cache.is_incomplete;
}

bool objects_are_incomplete(void)
{
	load_cache();
	return cache.is_incomplete;
}

static bool is_in_sorted(const List *list, ListCell key, int (*compare)(const void *, const void *))
{
	return list != NIL &&
		   bsearch(&key, list_head(list), list_length(list), sizeof(ListCell), compare) != NULL;
}

static bool schema_is_replicated(Oid schema)
{
	load_cache();
	return OidIsValid(schema) && is_in_sorted(cache.schemas, list_make_oid_cell(schema), oid_cmp);
}

bool relation_is_replicated(Oid relation)
{
	return objects_are_replicated() && schema_is_replicated(relation_class(relation).schema);
}

bool relation_has_replicated_rows(Oid relation)
{
	char kind = relation_class(relation).kind;

	return (kind == RELKIND_RELATION || kind == RELKIND_MATVIEW) && relation_is_replicated(relation) &&
		   relation_class(relation).persistence == RELPERSISTENCE_PERMANENT;
}

List *objects_names(ListedKind kind)
{
	List *names = NIL;
	ListCell *cell;

	load_cache();
	foreach (cell, cache.objects)
		if (((ListedObject *) lfirst(cell))->kind == (char) kind)
			names = lappend(names, pstrdup(NameStr(((ListedObject *) lfirst(cell))->name)));
	return names;
}

ListCell *find_name(List *names, const char *name)
{
	ListCell *cell;

	foreach (cell, names)
		if (strcmp(lfirst(cell), name) == 0)
			return cell;
	return NULL;
}

bool objects_contain(ListedKind kind, const char *name)
{
	ListedObject wanted = {.kind = (char) kind};

	load_cache();
	return strlcpy(NameStr(wanted.name), name, NAMEDATALEN) < NAMEDATALEN &&
		   is_in_sorted(cache.sorted, list_make_ptr_cell(&wanted), compare_objects);
}

static void delete_from_list(Relation table, ListedKind kind, const char *name)
{
	SysScanDesc scan = systable_beginscan(table, InvalidOid, false, SnapshotSelf, 0, NULL);
	HeapTuple tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		const ListedObject *object = object_of_tuple(tuple, RelationGetDescr(table));

		if (object->kind == (char) kind && strcmp(NameStr(object->name), name) == 0)
			CatalogTupleDelete(table, &tuple->t_self);
	}
	systable_endscan(scan);
}

static void insert_into_list(Relation table, ListedKind kind, const char *text)
{
	NameData name;
	Datum values[] = {CharGetDatum((char) kind), NameGetDatum(&name)};
	bool nulls[] = {false, false};

	namestrcpy(&name, text);
	CatalogTupleInsert(table, heap_form_tuple(RelationGetDescr(table), values, nulls));
}

void objects_change(ListAction action, ListedKind kind, const char *name, const char *new_name)
{
	Relation table = table_open(store_relation_id(LIST_TABLE), RowExclusiveLock);

	CommandCounterIncrement();
	delete_from_list(table, kind, name);
	if (action == LIST_RENAME)
		delete_from_list(table, kind, new_name);
	if (action != LIST_REMOVE && action != LIST_STOP)
		insert_into_list(table, kind, action == LIST_RENAME ? new_name : name);
	CacheInvalidateRelcache(table);
	table_close(table, NoLock);
	(void) GetCurrentCommandId(true);
	CommandCounterIncrement();
	if (kind == LISTED_SCHEMA || kind == LISTED_INCOMPLETE)
		guard_setting_update(objects_are_replicated());
}

void objects_unlist(ListedKind kind)
{
	ListCell *cell;

	foreach (cell, objects_names(kind))
		objects_change(LIST_REMOVE, kind, lfirst(cell), NULL);
}

/* pg_class has no index by schema, and there may be thousands of those. */
List *objects_relations_of(const char *kinds)
{
	List *relations = NIL;
	List *schemas;
	Relation classes;
	SysScanDesc scan;
	HeapTuple tuple;

	load_cache();
	if ((schemas = list_copy(cache.schemas)) == NIL)
		return NIL;
	classes = table_open(RelationRelationId, AccessShareLock);
	scan = systable_beginscan(classes, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_class row = (Form_pg_class) GETSTRUCT(tuple);

		if (strchr(kinds, row->relkind) != NULL &&
			is_in_sorted(schemas, list_make_oid_cell(row->relnamespace), oid_cmp))
			relations = lappend_oid(relations, row->oid);
	}
	systable_endscan(scan);
	table_close(classes, AccessShareLock);
	return relations;
}

List *objects_relations(void)
{
	return objects_relations_of((const char[]){RELKIND_RELATION, RELKIND_MATVIEW, RELKIND_SEQUENCE, '\0'});
}

/* ---------------------------------------------------------------- the order of columns */

/* pg_upgrade preserves the OIDs of tables and the numbers of columns. */
void objects_place_column(Oid table, AttrNumber column, int position)
{
	objects_change(LIST_ADD, LISTED_COLUMN, psprintf("%u %d %d", table, column, position), NULL);
}

static int compare_positions(const void *a, const void *b, void *positions)
{
	return ((int *) positions)[((const ReplicatedColumn *) a)->number] -
		   ((int *) positions)[((const ReplicatedColumn *) b)->number];
}

/* Columns that were added later come last, as they do on the other nodes. */
ReplicatedTable *objects_open_table(Oid id, LOCKMODE lock)
{
	ReplicatedTable *table = replicated_open_keyless(id, lock);
	int n = RelationGetNumberOfAttributes(table->relation);
	const PlacedColumns *placed;
	int *positions;
	ListCell *cell;

	load_cache();
	if (cache.columns == NULL || (placed = hash_search(cache.columns, &id, HASH_FIND, NULL)) == NULL)
		return table;
	positions = palloc((n + 1) * sizeof(int));
	for (int i = 0; i <= n; i++)
		positions[i] = MaxHeapAttributeNumber + i;
	foreach (cell, placed->names)
	{
		char *field = strchr(lfirst(cell), ' ');
		unsigned long column;

		if (field != NULL && (column = strtoul(field, &field, 10)) <= (unsigned long) n)
			positions[column] = atoi(field);
	}
	qsort_arg(table->columns, table->n_columns, sizeof(ReplicatedColumn), compare_positions, positions);
	pfree(positions);
	return table;
}

/* ---------------------------------------------------------------- dependencies */

ObjectAddress *object_address(Oid catalog, Oid object)
{
	ObjectAddress *address = palloc(sizeof(*address));

	ObjectAddressSet(*address, catalog, object);
	return address;
}

Oid relation_owner(Oid relation)
{
	HeapTuple tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relation));
	Oid owner;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for relation %u", relation);
	owner = ((Form_pg_class) GETSTRUCT(tuple))->relowner;
	ReleaseSysCache(tuple);
	return owner;
}

const ObjectAddress *whole_of(Oid catalog, Oid object)
{
	ListCell *cell;

	foreach (cell, dependencies_of(catalog, object))
		if (((Dependency *) lfirst(cell))->type == DEPENDENCY_INTERNAL)
			return &((Dependency *) lfirst(cell))->object;
	return NULL;
}

List *objects_in_schema(Oid schema)
{
	List *objects = NIL;
	ListCell *cell;

	foreach (cell, dependents_of(NamespaceRelationId, schema))
	{
		Dependency *dependent = lfirst(cell);

		/* Default privileges and publications have an automatic dependency, and are not contents. */
		if (dependent->type == DEPENDENCY_NORMAL &&
			object_placement(dependent->object.classId, dependent->object.objectId) != PLACED_BUILTIN)
			objects = lappend(objects, &dependent->object);
	}
	return objects;
}

/* ---------------------------------------------------------------- placement */

static Placement place_schema(Oid schema)
{
	const char *name = get_namespace_name(schema);

	if (name == NULL || strncmp(name, "pg_toast", strlen("pg_toast")) == 0)
		return PLACED_NOWHERE;
	if (schema_is_replicated(schema))
		return PLACED_REPLICATED;
	if (strcmp(name, PAXOSKV_SCHEMA) == 0 || (schema < FirstNormalObjectId && schema != PG_PUBLIC_NAMESPACE))
		return PLACED_BUILTIN;
	return PLACED_LOCAL;
}

static Placement place_by_name(ListedKind kind, const char *name)
{
	if (name == NULL)
		return PLACED_NOWHERE;
	if (kind == LISTED_EXTENSION && strcmp(name, PAXOSKV_EXTENSION) == 0)
		return PLACED_BUILTIN;
	if (kind == LISTED_ROLE && is_predefined_role(name))
		return PLACED_BUILTIN;
	return objects_contain(kind, name) ? PLACED_REPLICATED : PLACED_LOCAL;
}

static Placement place_by_schema(Oid catalog, Oid object)
{
	const ObjectAddress address = {catalog, object, 0};
	Oid schema;

	if (!SearchSysCacheExists1(get_object_catcache_oid(catalog), ObjectIdGetDatum(object)))
		return PLACED_NOWHERE;
	schema = get_object_namespace(&address);
	/* Somebody has added it to pg_catalog on this node. */
	if (schema < FirstNormalObjectId && place_schema(schema) == PLACED_BUILTIN)
		return PLACED_LOCAL;
	return place_schema(schema);
}

/* A trigger, rule, policy or default belongs to the object with which it is dropped. */
static Placement place_by_owner(Oid catalog, Oid object)
{
	ListCell *cell;

	foreach (cell, dependencies_of(catalog, object))
	{
		const Dependency *dependency = lfirst(cell);

		if (dependency->type == DEPENDENCY_AUTO || dependency->type == DEPENDENCY_INTERNAL)
			return object_placement(dependency->object.classId, dependency->object.objectId);
	}
	return PLACED_NOWHERE;
}

static ListedKind kind_of(Oid catalog)
{
	static const Oid kinds[][2] = {{NamespaceRelationId, LISTED_SCHEMA},
								   {AuthIdRelationId, LISTED_ROLE},
								   {ExtensionRelationId, LISTED_EXTENSION},
								   {AccessMethodRelationId, LISTED_ACCESS_METHOD},
								   {CastRelationId, LISTED_CAST},
								   {EventTriggerRelationId, LISTED_EVENT_TRIGGER},
								   {LanguageRelationId, LISTED_LANGUAGE},
								   {ForeignServerRelationId, LISTED_SERVER},
								   {ForeignDataWrapperRelationId, LISTED_WRAPPER}};

	for (int i = 0; i < (int) lengthof(kinds); i++)
		if (kinds[i][0] == catalog)
			return (ListedKind) kinds[i][1];
	return 0;
}

/* In each of these catalogs, the name follows the OID. */
ListedObject *object_as_listed(Oid catalog, Oid object)
{
	ListedObject *listed;
	Relation table;
	HeapTuple tuple;
	Form_pg_cast cast;

	if (kind_of(catalog) == 0)
		return NULL;
	table = table_open(catalog, AccessShareLock);
	tuple = get_catalog_object_by_oid(table, 1, object);
	table_close(table, AccessShareLock);
	cast = tuple != NULL && catalog == CastRelationId ? (Form_pg_cast) GETSTRUCT(tuple) : NULL;
	if (tuple == NULL || (cast != NULL && Max(cast->castsource, cast->casttarget) >= FirstGenbkiObjectId))
		return NULL;
	listed = palloc(sizeof(*listed));
	listed->kind = (char) kind_of(catalog);
	namestrcpy(&listed->name, cast != NULL ? psprintf("%u %u", cast->castsource, cast->casttarget)
										   : (char *) GETSTRUCT(tuple) + sizeof(Oid));
	return listed;
}

static bool depends_on_replicated(Oid catalog, Oid object)
{
	ListCell *cell;

	foreach (cell, dependencies_of(catalog, object))
	{
		const Dependency *dependency = lfirst(cell);

		if (object_placement(dependency->object.classId, dependency->object.objectId) == PLACED_REPLICATED)
			return true;
	}
	return false;
}

static Placement place_without_schema(Oid catalog, Oid object)
{
	const ListedObject *listed;

	if ((catalog == CastRelationId || catalog == TransformRelationId || catalog == UserMappingRelationId) &&
		depends_on_replicated(catalog, object))
		return PLACED_REPLICATED;
	listed = object_as_listed(catalog, object);
	return listed != NULL ? place_by_name(listed->kind, NameStr(listed->name)) : PLACED_LOCAL;
}

Placement object_placement(Oid catalog, Oid object)
{
	Oid extension;

	if (catalog == NamespaceRelationId)
		return place_schema(object);
	if (catalog == DatabaseRelationId)
		return object == MyDatabaseId && objects_are_replicated() ? PLACED_REPLICATED : PLACED_LOCAL;
	if (object < FirstNormalObjectId)
		return OidIsValid(object) ? PLACED_BUILTIN : PLACED_NOWHERE;
	if (catalog == AuthIdRelationId)
		return place_by_name(LISTED_ROLE, GetUserNameFromId(object, true));
	if (catalog == ExtensionRelationId)
		return place_by_name(LISTED_EXTENSION, get_extension_name(object));
	if (OidIsValid(extension = getExtensionOfObject(catalog, object)))
		return object_placement(ExtensionRelationId, extension);
	if (catalog == TriggerRelationId || catalog == RewriteRelationId || catalog == PolicyRelationId ||
		catalog == AttrDefaultRelationId || catalog == AccessMethodOperatorRelationId ||
		catalog == AccessMethodProcedureRelationId || catalog == DefaultAclRelationId)
		return place_by_owner(catalog, object);
	if (is_objectclass_supported(catalog) && get_object_attnum_namespace(catalog) != InvalidAttrNumber)
		return place_by_schema(catalog, object);
	return place_without_schema(catalog, object);
}

/* ---------------------------------------------------------------- capture triggers */

static Oid capture_function(void)
{
	return GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum("capture"),
						   PointerGetDatum(buildoidvector(NULL, 0)),
						   ObjectIdGetDatum(get_namespace_oid(PAXOSKV_SCHEMA, false)));
}

/* Returns a copy of the trigger's catalog row, or NULL. */
static HeapTuple find_capture_trigger(Relation catalog, Oid relation)
{
	Oid function = capture_function();
	HeapTuple found = NULL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&key, Anum_pg_trigger_tgrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relation));
	scan = systable_beginscan(catalog, TriggerRelidNameIndexId, true, NULL, 1, &key);
	while (found == NULL && HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (((Form_pg_trigger) GETSTRUCT(tuple))->tgfoid == function &&
			((Form_pg_trigger) GETSTRUCT(tuple))->tgisinternal)
			found = heap_copytuple(tuple);
	systable_endscan(scan);
	return found;
}

/* The trigger is internal, so that pg_dump, psql and schema migration tools do not see it (M9). */
void capture_trigger_ensure(Oid relation)
{
	CreateTrigStmt statement = {.type = T_CreateTrigStmt,
								.trigname = PRIMARY_TRIGGER,
								.row = true,
								.timing = TRIGGER_TYPE_AFTER,
								.events = TRIGGER_TYPE_INSERT | TRIGGER_TYPE_UPDATE | TRIGGER_TYPE_DELETE};
	Relation catalog;
	HeapTuple tuple;

	if (get_rel_relkind(relation) != RELKIND_RELATION || !relation_is_replicated(relation))
		return;
	catalog = table_open(TriggerRelationId, RowExclusiveLock);
	tuple = find_capture_trigger(catalog, relation);
	if (tuple == NULL)
		(void) CreateTriggerFiringOn(&statement, NULL, relation, InvalidOid, InvalidOid, InvalidOid,
									 capture_function(), InvalidOid, NULL, true, false, TRIGGER_FIRES_ALWAYS);
	else if (((Form_pg_trigger) GETSTRUCT(tuple))->tgenabled != TRIGGER_FIRES_ALWAYS)
	{
		((Form_pg_trigger) GETSTRUCT(tuple))->tgenabled = TRIGGER_FIRES_ALWAYS;
		CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
		CacheInvalidateRelcacheByRelid(relation);
	}
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

void capture_trigger_drop(Oid relation)
{
	Relation catalog = table_open(TriggerRelationId, AccessShareLock);
	HeapTuple tuple = find_capture_trigger(catalog, relation);
	ObjectAddress trigger;

	table_close(catalog, AccessShareLock);
	if (tuple == NULL)
		return;
	ObjectAddressSet(trigger, TriggerRelationId, ((Form_pg_trigger) GETSTRUCT(tuple))->oid);
	performDeletion(&trigger, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
}

List *internal_triggers_of(Oid relation)
{
	return catalog_query("SELECT tgname FROM pg_trigger WHERE tgrelid = $1::oid AND tgisinternal",
						 psprintf("%u", relation));
}

/* ---------------------------------------------------------------- the DDL lock, and catalog queries */

static bool acquire(PrivateLock lock, LOCKMODE mode, bool wait)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, lock);
	if (LockAcquire(&tag, mode, false, !wait) == LOCKACQUIRE_NOT_AVAIL)
		return false;
	AcceptInvalidationMessages();
	return true;
}

static void release(PrivateLock lock, LOCKMODE mode)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, lock);
	(void) LockRelease(&tag, mode, false);
}

bool ddl_lock(LOCKMODE mode, bool wait)
{
	return acquire(LOCK_SCHEMA_DDL, mode, wait);
}

void ddl_unlock(LOCKMODE mode)
{
	release(LOCK_SCHEMA_DDL, mode);
}

bool storage_lock(LOCKMODE mode, bool wait)
{
	return acquire(LOCK_SCHEMA_STORAGE, mode, wait);
}

void storage_unlock(LOCKMODE mode)
{
	release(LOCK_SCHEMA_STORAGE, mode);
}

/* A statement that is missing here makes the copy fail in frozen_catalog_open_storage(), but cannot make it wrong. */
void storage_lock_for_ddl(const Node *statement)
{
	const DropStmt *drop = IsA(statement, DropStmt) ? (const DropStmt *) statement : NULL;

	if (drop != NULL
			? drop->behavior == DROP_CASCADE || drop->removeType == OBJECT_TABLE ||
				  drop->removeType == OBJECT_MATVIEW || drop->removeType == OBJECT_EXTENSION
			: IsA(statement, DropOwnedStmt) || IsA(statement, AlterExtensionStmt) ||
				  (IsA(statement, AlterTableStmt) &&
				   ((const AlterTableStmt *) statement)->objtype == OBJECT_TABLE &&
				   AlterTableGetLockLevel(((const AlterTableStmt *) statement)->cmds) == AccessExclusiveLock))
		(void) storage_lock(RowExclusiveLock, true);
}
