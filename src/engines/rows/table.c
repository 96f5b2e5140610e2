/*
 * table.c - finds and opens the tables of schema "replicated", and pins the settings that their values depend on.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/nbtree.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "pgtime.h"
#include "tcop/tcopprot.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "engines/rows/nested_names.h"
#include "engines/rows/table.h"
#include "store/shared/settings.h"

/* A prime, with which the common types have places of their own. */
#define BUILTIN_TYPES_CACHED 83
#define RELATIONS_CACHED 251

/* ---------------------------------------------------------------- which tables */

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

static Oid find_schema(void)
{
	Oid schema = is_store_database() ? get_namespace_oid(REPLICATED_SCHEMA, true) : InvalidOid;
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

/* ---------------------------------------------------------------- opening */

/* Returns whether settings can affect the text of the type's values.  That is assumed for unlisted types. */
static bool needs_settings(Oid type)
{
	switch (type)
	{
		case BOOLOID:
		case INT2OID:
		case INT4OID:
		case INT8OID:
		case NUMERICOID:
		case TEXTOID:
		case VARCHAROID:
		case BPCHAROID:
		case UUIDOID:
			return false;
		default:
			return true;
	}
}

Oid catalog_of_alias_type(Oid type)
{
	static const Oid catalogs[][2] = {
		{REGCLASSOID, RelationRelationId},      {REGTYPEOID, TypeRelationId},
		{REGPROCOID, ProcedureRelationId},      {REGPROCEDUREOID, ProcedureRelationId},
		{REGOPEROID, OperatorRelationId},       {REGOPERATOROID, OperatorRelationId},
		{REGCONFIGOID, TSConfigRelationId},     {REGDICTIONARYOID, TSDictionaryRelationId},
		{REGROLEOID, AuthIdRelationId},         {REGNAMESPACEOID, NamespaceRelationId},
		{REGCOLLATIONOID, CollationRelationId},
	};

	for (int i = 0; i < (int) lengthof(catalogs); i++)
		if (catalogs[i][0] == type)
			return catalogs[i][1];
	return InvalidOid;
}

static void fill_functions(ReplicatedColumn *column, Oid type)
{
	Oid output;
	Oid input;
	bool is_varlena;

	getTypeOutputInfo(type, &output, &is_varlena);
	getTypeInputInfo(type, &input, &column->input_type);
	fmgr_info(output, &column->output);
	fmgr_info(input, &column->input);
}

/* Every commit opens its tables, however many columns they have.  Built-in types never change, so their lookups are cached. */
static void fill_builtin_functions(ReplicatedColumn *column, Oid type)
{
	static struct
	{
		Oid type;
		ReplicatedColumn functions;
	} cache[BUILTIN_TYPES_CACHED];
	int i = (int) (type % BUILTIN_TYPES_CACHED);

	if (cache[i].type != type)
	{
		cache[i].type = InvalidOid;
		fill_functions(&cache[i].functions, type);
		cache[i].type = type;
	}
	column->input_type = cache[i].functions.input_type;
	fmgr_info_copy(&column->output, &cache[i].functions.output, CurrentMemoryContext);
	fmgr_info_copy(&column->input, &cache[i].functions.input, CurrentMemoryContext);
}

/*
 * A domain is read and written as its base type.  Its constraints held on the origin, and checking them again
 * at another time could fail on some nodes only (W12).
 */
static void fill_column(ReplicatedColumn *column, Form_pg_attribute attribute)
{
	Oid type = attribute->atttypid;

	column->number = attribute->attnum;
	column->modifier = attribute->atttypmod;
	if (type >= FirstGenbkiObjectId)
		type = getBaseTypeAndTypmod(type, &column->modifier);
	column->is_text = type == TEXTOID || type == VARCHAROID;
	column->is_plain = !needs_settings(type) && column->modifier < 0;
	column->exact_output = exact_output_of(type);
	if (type < FirstGenbkiObjectId)
		fill_builtin_functions(column, type);
	else
		fill_functions(column, type);
	column->has_names = needs_settings(type) && OidIsValid(catalog_of_alias_type(column->input_type));
	if (type >= FirstGenbkiObjectId)
	{
		column->contents = type_contents(type);
		column->nesting_type = (column->contents & CONTAINS_NAME) != 0 ? type : InvalidOid;
	}
	else if (needs_settings(type))
		column->contents = builtin_type_contents(column->input_type);
}

bool replicated_compares_by_parts(Oid family, Oid input_type)
{
	Oid function = get_opfamily_proc(family, input_type, input_type, BTORDER_PROC);

	return function == F_BTARRAYCMP || function == F_BTRECORDCMP;
}

List *replicated_incomparable_columns(Relation index)
{
	List *columns = NIL;

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		if ((index->rd_opcintype[i] == ANYARRAYOID || index->rd_opcintype[i] == RECORDOID) &&
			replicated_compares_by_parts(index->rd_opfamily[i], index->rd_opcintype[i]) &&
			!OidIsValid(lookup_type_cache(getBaseType(TupleDescAttr(RelationGetDescr(index), i)->atttypid),
										  TYPECACHE_CMP_PROC)
							->cmp_proc))
			columns = lappend_int(columns, index->rd_index->indkey.values[i]);
	return columns;
}

bool replicated_index_is_plain(Relation index)
{
	return index->rd_rel->relam == BTREE_AM_OID && index->rd_index->indisvalid &&
		   replicated_incomparable_columns(index) == NIL && RelationGetIndexExpressions(index) == NIL &&
		   RelationGetIndexPredicate(index) == NIL;
}

void replicated_use_key(ReplicatedTable *table, Relation index)
{
	table->n_keys = IndexRelationGetNumberOfKeyAttributes(index);
	table->keys = palloc((Size) table->n_keys * sizeof(int));
	for (int i = 0; i < table->n_keys; i++)
		for (int j = 0; j < table->n_columns; j++)
			if (table->columns[j].number == index->rd_index->indkey.values[i])
			{
				table->keys[i] = j;
				table->columns[j].is_key = true;
			}
}

ReplicatedTable *replicated_open_keyless(Oid relation, LOCKMODE lock)
{
	ReplicatedTable *table = palloc0(sizeof(*table));
	TupleDesc columns;

	table->relation = table_open(relation, lock);
	columns = RelationGetDescr(table->relation);
	table->columns = palloc0((Size) columns->natts * sizeof(ReplicatedColumn));
	for (int i = 0; i < columns->natts; i++)
		if (!TupleDescAttr(columns, i)->attisdropped)
		{
			fill_column(&table->columns[table->n_columns++], TupleDescAttr(columns, i));
			table->needs_settings |= needs_settings(TupleDescAttr(columns, i)->atttypid);
		}
	return table;
}

ReplicatedTable *replicated_open_id(Oid relation, LOCKMODE lock)
{
	ReplicatedTable *table = replicated_open_keyless(relation, lock);
	Relation index;

	table->primary_key = compat_primary_key(table->relation);
	if (!OidIsValid(table->primary_key))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot replicate table \"%s\" without a primary key",
						RelationGetRelationName(table->relation)),
				 errdetail("Nodes identify a row by its primary key."),
				 errhint("Add a primary key, such as id bigserial PRIMARY KEY. To change a primary key, drop "
						 "it and add the new one in a single ALTER TABLE.")));
	index = index_open(table->primary_key, AccessShareLock);
	replicated_use_key(table, index);
	index_close(index, AccessShareLock);
	return table;
}

ReplicatedTable *replicated_open(const char *name, uint32 length, LOCKMODE lock)
{
	char *copy = pnstrdup(name, length);
	Oid schema = replicated_schema();
	Oid relation = OidIsValid(schema) ? get_relname_relid(copy, schema) : InvalidOid;

	if (!OidIsValid(relation))
		ereport(ERROR, (errcode(ERRCODE_UNDEFINED_TABLE),
						errmsg("relation \"replicated.%s\" does not exist", copy)));
	pfree(copy);
	return replicated_open_id(relation, lock);
}

/* The lock stays until the transaction's end. */
void replicated_close(ReplicatedTable *table)
{
	table_close(table->relation, NoLock);
}

/* ---------------------------------------------------------------- settings */

#define PINNED_SEARCH_PATH "pg_catalog, pg_temp"

/*
 * All settings that affect the input and output functions of the types that a column may have.  Unless pg_temp comes last, a name that
 * a temporary table hides is written differently.
 */
static const char *const pinned_settings[][2] = {
	{"array_nulls", "on"},         {"bytea_output", "hex"},
	{"datestyle", "ISO, YMD"},     {"extra_float_digits", "1"},
	{"intervalstyle", "postgres"}, {"search_path", PINNED_SEARCH_PATH},
	{"timezone", "UTC"},           {"xmloption", "content"},
	{"lc_monetary", "C"},          {"quote_all_identifiers", "off"},
};

/* The stack that the origin may use to parse a row, and what workers get if the system allows it. */
#define ORIGIN_STACK_KB 2048
#define WORKER_STACK_KB 6144

void replicated_deepen_stack(void)
{
	int64 allowed = ((int64) get_stack_depth_rlimit() - STACK_DEPTH_SLOP) / 1024;
	int wanted = (int) Min(allowed, WORKER_STACK_KB);

	/* Override the setting even if it is high enough now, because a reload could lower it. */
	if (wanted > 0)
		SetConfigOption("max_stack_depth", psprintf("%d", Max(wanted, max_stack_depth)), PGC_SUSET,
						PGC_S_OVERRIDE);
}

void replicated_limit_stack(void)
{
	if (max_stack_depth > ORIGIN_STACK_KB)
		(void) set_config_option("max_stack_depth", CppAsString2(ORIGIN_STACK_KB), PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
}

void replicated_pin_settings_for_life(void)
{
	replicated_deepen_stack();
	for (int i = 0; i < (int) lengthof(pinned_settings); i++)
		SetConfigOption(pinned_settings[i][0], pinned_settings[i][1], PGC_SUSET, PGC_S_OVERRIDE);
}

int replicated_pin_settings(void)
{
	int level = NewGUCNestLevel();

	for (int i = 0; i < (int) lengthof(pinned_settings); i++)
		(void) set_config_option(pinned_settings[i][0], pinned_settings[i][1], PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	return level;
}

int replicated_repin_settings(void)
{
	return strcmp(namespace_search_path, PINNED_SEARCH_PATH) != 0 ? replicated_pin_settings() : 0;
}

/* Changing DateStyle and search_path is expensive, and most sessions write these types just as the pinned settings do. */
bool replicated_needs_pinning(const ReplicatedTable *table)
{
	long offset;

	for (int i = 0; table->needs_settings && i < table->n_columns; i++)
	{
		Oid type = TupleDescAttr(RelationGetDescr(table->relation), table->columns[i].number - 1)->atttypid;
		bool is_date = type == DATEOID || type == TIMESTAMPOID || type == TIMESTAMPTZOID;

		if (is_date ? DateStyle != USE_ISO_DATES : needs_settings(type))
			return true;
		if (type == TIMESTAMPTZOID && !(pg_get_timezone_offset(session_timezone, &offset) && offset == 0))
			return true;
	}
	return false;
}

void replicated_unpin_settings(int level)
{
	Assert(level > 0);

	AtEOXact_GUC(true, level);
}
