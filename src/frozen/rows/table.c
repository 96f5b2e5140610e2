/*
 * table.c - opens replicated tables, and describes their columns and keys.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/table.h"
#include "access/transam.h"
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
#include "miscadmin.h"
#include "pgtime.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/typcache.h"

#include "pg_compat.h"
#include "frozen/rows/nested_names.h"
#include "frozen/rows/table.h"

/* A prime, with which the common types have places of their own. */
#define BUILTIN_TYPES_CACHED 83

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
						 "it and add the new one in a single ALTER TABLE." PHYSICAL_MODE_HINT)));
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

char *replicated_qualified_name(Oid relation)
{
	return quote_qualified_identifier(REPLICATED_SCHEMA, get_rel_name(relation));
}

/* The lock stays until the transaction's end. */
void replicated_close(ReplicatedTable *table)
{
	table_close(table->relation, NoLock);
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
