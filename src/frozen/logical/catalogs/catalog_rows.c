/*
 * catalog_rows.c - reads catalog rows, names objects, and writes values in a form that survives a dump and restore.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/pg_am.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_conversion.h"
#include "catalog/pg_database.h"
#include "catalog/pg_event_trigger.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_transform.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_ts_parser.h"
#include "catalog/pg_ts_template.h"
#include "catalog/pg_type.h"
#include "catalog/pg_user_mapping.h"
#include "catalog/system_fk_info.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/objects.h"

const NamedCatalog named_catalogs[] = {
	{NamespaceRelationId, "schema", {"nspname"}},
	{AuthIdRelationId, "role", {"rolname"}},
	{ExtensionRelationId, "extension", {"extname"}},
	{RelationRelationId, "relation", {"relnamespace", "relname"}},
	{TypeRelationId, "type", {"typnamespace", "typname"}},
	{ProcedureRelationId, "function", {"pronamespace", "proname", "proargtypes"}},
	{ConstraintRelationId, "constraint", {"conrelid", "contypid", "conname"}},
	{TriggerRelationId, "trigger", {"tgrelid", "tgname"}},
	{RewriteRelationId, "rule", {"ev_class", "rulename"}},
	{PolicyRelationId, "policy", {"polrelid", "polname"}},
	{StatisticExtRelationId, "statistics object", {"stxnamespace", "stxname"}},
	{CastRelationId, "cast", {"castsource", "casttarget"}},
	{CollationRelationId, "collation", {"collnamespace", "collname"}},
	{ConversionRelationId, "conversion", {"connamespace", "conname"}},
	{OperatorRelationId, "operator", {"oprnamespace", "oprname", "oprleft", "oprright"}},
	{OperatorClassRelationId, "operator class", {"opcnamespace", "opcname", "opcmethod"}},
	{OperatorFamilyRelationId, "operator family", {"opfnamespace", "opfname", "opfmethod"}},
	{AccessMethodRelationId, "access method", {"amname"}},
	{LanguageRelationId, "language", {"lanname"}},
	{TransformRelationId, "transform", {"trftype", "trflang"}},
	{TSConfigRelationId, "text search configuration", {"cfgnamespace", "cfgname"}},
	{TSDictionaryRelationId, "text search dictionary", {"dictnamespace", "dictname"}},
	{TSParserRelationId, "text search parser", {"prsnamespace", "prsname"}},
	{TSTemplateRelationId, "text search template", {"tmplnamespace", "tmplname"}},
	{ForeignDataWrapperRelationId, "foreign-data wrapper", {"fdwname"}},
	{ForeignServerRelationId, "server", {"srvname"}},
	{UserMappingRelationId, "user mapping", {"umserver", "umuser"}},
	{EventTriggerRelationId, "event trigger", {"evtname"}},
	{.id = InvalidOid},
};

const NamedCatalog *named_catalog(Oid catalog)
{
	for (const NamedCatalog *named = named_catalogs; OidIsValid(named->id); named++)
		if (named->id == catalog)
			return named;
	return NULL;
}

/* ---------------------------------------------------------------- catalogs and their rows */

/* What a catalog's columns mean.  That never changes, so it is kept for the life of the process. */
typedef struct Layout
{
	Oid catalog;
	TupleDesc columns;
	AttrNumber own_table; /* the column with the table to which the row's expressions refer, or 0 */
	bool knows_ignored;
	struct
	{
		Oid referenced;
		AttrNumber table; /* for column numbers: the column that has their table */
		bool is_ignored;
		bool is_wording;
	} at[FLEXIBLE_ARRAY_MEMBER]; /* by column number */
} Layout;

static AttrNumber column_named(TupleDesc columns, const char *name)
{
	int column = SPI_fnumber(columns, name);

	if (column <= 0)
		elog(ERROR, "could not find catalog column \"%s\"", name);
	return (AttrNumber) column;
}

/* Its columns are written as "{object}" or "{table, column}". */
static void add_reference(Layout *layout, const SysFKRelationship *reference)
{
	char *first = pnstrdup(reference->fk_columns + 1, strcspn(reference->fk_columns + 1, ",}"));
	const char *second = strchr(reference->fk_columns, ' ');
	AttrNumber column = column_named(layout->columns, first);

	if (second == NULL)
	{
		layout->at[column].referenced = reference->pk_table;
		return;
	}
	layout->at[column_named(layout->columns, pnstrdup(second + 1, strlen(second) - 2))].table = column;
	if (layout->own_table == InvalidAttrNumber)
		layout->own_table = column;
}

static Layout *layout_of(Oid id)
{
	static List *layouts = NIL;
	MemoryContext context;
	Relation catalog;
	Layout *layout;
	ListCell *cell;

	foreach (cell, layouts)
		if (((Layout *) lfirst(cell))->catalog == id)
			return lfirst(cell);
	catalog = table_open(id, AccessShareLock);
	context = MemoryContextSwitchTo(TopMemoryContext);
	layout = palloc0(sizeof(Layout) + (RelationGetNumberOfAttributes(catalog) + 1) * sizeof(layout->at[0]));
	layout->catalog = id;
	layout->columns = CreateTupleDescCopy(RelationGetDescr(catalog));
	for (int i = 0; i < (int) lengthof(sys_fk_relationships); i++)
		if (sys_fk_relationships[i].fk_table == id)
			add_reference(layout, &sys_fk_relationships[i]);
	layouts = lappend(layouts, layout);
	MemoryContextSwitchTo(context);
	table_close(catalog, AccessShareLock);
	return layout;
}

Oid catalog_referenced_by(const CatalogRow *row, AttrNumber column)
{
	return layout_of(row->catalog)->at[column].referenced;
}

static CatalogRow *row_of(Oid catalog, HeapTuple tuple)
{
	CatalogRow *row = palloc(sizeof(*row));

	*row = (CatalogRow){catalog, layout_of(catalog)->columns, tuple};
	return row;
}

List *catalog_rows(Oid id, Oid index, AttrNumber column, Oid value)
{
	Relation catalog = table_open(id, AccessShareLock);
	List *rows = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&key, column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(value));
	scan = systable_beginscan(catalog, index, OidIsValid(index), NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		rows = lappend(rows, row_of(id, heap_copytuple(tuple)));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return rows;
}

CatalogRow *catalog_row(Oid catalog, Oid object)
{
	int cache = get_object_catcache_oid(catalog);
	HeapTuple tuple;

	if (cache < 0)
	{
		List *rows = catalog_rows(catalog, get_object_oid_index(catalog), 1, object);

		return rows != NIL ? linitial(rows) : NULL;
	}
	tuple = SearchSysCacheCopy1(cache, ObjectIdGetDatum(object));
	return HeapTupleIsValid(tuple) ? row_of(catalog, tuple) : NULL;
}

void update_catalog_tuple(Oid catalog_id, HeapTuple tuple)
{
	Relation catalog = table_open(catalog_id, RowExclusiveLock);

	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

static Oid oid_in(const CatalogRow *row, AttrNumber column)
{
	bool is_null;

	return column != InvalidAttrNumber
			   ? DatumGetObjectId(heap_getattr(row->tuple, column, row->columns, &is_null))
			   : InvalidOid;
}

/* ---------------------------------------------------------------- texts */

static int compare_texts(const ListCell *a, const ListCell *b)
{
	return strcmp(lfirst(a), lfirst(b));
}

char *join_texts(List *texts, bool as_set)
{
	const char *previous = NULL;
	Size length = 1;
	char *joined;
	char *end;
	ListCell *cell;

	if (as_set)
		list_sort(texts, compare_texts);
	foreach (cell, texts)
		length += strlen(lfirst(cell)) + 1;
	joined = end = palloc0(length);
	foreach (cell, texts)
	{
		if (!as_set || previous == NULL || strcmp(previous, lfirst(cell)) != 0)
			end = stpcpy(stpcpy(end, previous != NULL ? " " : ""), lfirst(cell));
		previous = lfirst(cell);
	}
	return joined;
}

static char *output_of(Oid type, Datum value)
{
	Oid function;
	bool is_varlena;

	if (type == BOOLOID)
		return DatumGetBool(value) ? "t" : "f";
	if (type == NAMEOID)
		return NameStr(*DatumGetName(value));
	getTypeOutputInfo(type, &function, &is_varlena);
	return OidOutputFunctionCall(function, value);
}

static char *column_name(Oid table, AttrNumber column)
{
	char *name = get_attname(table, column, true);

	return name != NULL ? name : "-";
}

/* ---------------------------------------------------------------- expressions */

/*
 * An expression or query is reduced to the set of the constants, functions, operators, tables and columns in it.  Its shape changes
 * when it is dumped and parsed again, and deparsing it would lock its tables.  Constants and built-in objects count as wording.
 */
typedef struct Leaves
{
	Oid table; /* to which variables refer; invalid within a query */
	List *texts;
	List *wording;
	int n_operators; /* that are not built in; one of them can be lost while another use keeps it in the set */
	StringInfo marks;
} Leaves;

/* Other types could have OIDs inside, need a lock on a row type, or change in a dump. */
static bool has_stable_text(Oid type)
{
	Oid element = get_element_type(type);

	if (OidIsValid(element))
		return !OidIsValid(catalog_of_alias_type(element)) && has_stable_text(element);
	return type_is_enum(type) || (type < FirstGenbkiObjectId && !type_is_rowtype(type) &&
								  type != ACLITEMOID && exact_output_of(type) == NULL);
}

static char *leaf_text(const Node *node, Oid table)
{
	const Const *constant = (const Const *) node;

	if (IsA(node, Const) && !constant->constisnull && has_stable_text(constant->consttype))
		return output_of(constant->consttype, constant->constvalue);
	/* A dump writes some calls in SQL syntax as ordinary ones, such as substring(x FROM 'pattern'). */
	if (IsA(node, FuncExpr) && (((const FuncExpr *) node)->funcformat == COERCE_EXPLICIT_CALL ||
								((const FuncExpr *) node)->funcformat == COERCE_SQL_SYNTAX))
		return catalog_object_name(ProcedureRelationId, ((const FuncExpr *) node)->funcid);
	if (IsA(node, Aggref))
		return catalog_object_name(ProcedureRelationId, ((const Aggref *) node)->aggfnoid);
	if (IsA(node, OpExpr) || IsA(node, DistinctExpr) || IsA(node, NullIfExpr))
		return catalog_object_name(OperatorRelationId, ((const OpExpr *) node)->opno);
	if (IsA(node, ScalarArrayOpExpr))
		return catalog_object_name(OperatorRelationId, ((const ScalarArrayOpExpr *) node)->opno);
	if (IsA(node, RangeTblEntry))
		return catalog_object_name(RelationRelationId, ((const RangeTblEntry *) node)->relid);
	if (IsA(node, PartitionBoundSpec))
		return psprintf("%d/%d", ((const PartitionBoundSpec *) node)->remainder,
						((const PartitionBoundSpec *) node)->modulus);
	return IsA(node, Var) && OidIsValid(table) ? column_name(table, ((const Var *) node)->varattno) : "";
}

static bool collect_leaves(Node *node, Leaves *leaves)
{
	const PartitionBoundSpec *bound = (const PartitionBoundSpec *) node;
	char *text = node != NULL ? leaf_text(node, leaves->table) : "";
	bool is_builtin = strncmp(text, "pg_catalog.", strlen("pg_catalog.")) == 0;
	ListCell *cell;

	if (text[0] != '\0' && (IsA(node, Const) || is_builtin))
		leaves->wording = lappend(leaves->wording, text);
	else if (text[0] != '\0')
	{
		leaves->texts = lappend(leaves->texts, text);
		leaves->n_operators += IsA(node, OpExpr) || IsA(node, DistinctExpr) || IsA(node, NullIfExpr);
	}
	if (node == NULL || IsA(node, RangeTblEntry))
		return false;
	foreach (cell, IsA(node, RowCompareExpr) ? ((RowCompareExpr *) node)->opnos : NIL)
		if (lfirst_oid(cell) >= FirstNormalObjectId)
			appendStringInfoString(leaves->marks, ROW_OPERATOR_MARK);
	if (IsA(node, PartitionBoundSpec))
		return collect_leaves((Node *) list_make3(bound->listdatums, bound->lowerdatums, bound->upperdatums),
							  leaves);
	if (IsA(node, PartitionRangeDatum))
		return collect_leaves(((PartitionRangeDatum *) node)->value, leaves);
	if (!IsA(node, Query))
		return expression_tree_walker(node, collect_leaves, leaves);
	leaves->table = InvalidOid;
	return query_tree_walker((Query *) node, collect_leaves, leaves,
							 QTW_EXAMINE_RTES_BEFORE | QTW_IGNORE_JOINALIASES);
}

static char *expression_text(const CatalogRow *row, Datum tree)
{
	Leaves leaves = {.table = oid_in(row, layout_of(row->catalog)->own_table), .marks = makeStringInfo()};

	(void) collect_leaves(stringToNode(TextDatumGetCString(tree)), &leaves);
	return psprintf("%s %d " WORDING_BEGIN "%s" WORDING_END "%s", join_texts(leaves.texts, true),
					leaves.n_operators, join_texts(leaves.wording, true), leaves.marks->data);
}

/* ---------------------------------------------------------------- privileges */

static Acl *default_privileges(const CatalogRow *row)
{
	ObjectType type;

	if (named_catalog(row->catalog) == NULL)
		return make_empty_acl();
	type = get_object_type(row->catalog, oid_in(row, 1));
	if (row->catalog == RelationRelationId && type != OBJECT_SEQUENCE)
		type = OBJECT_TABLE;
	return acldefault(type, oid_in(row, get_object_attnum_owner(row->catalog)));
}

/* Grantors are left out, because PostgreSQL chooses among a user's roles by their OIDs. */
static char *privileges_text(Acl *acl)
{
	ArrayIterator items = array_create_iterator(acl, 0, NULL);
	List *texts = NIL;
	bool is_null;
	Datum value;

	while (array_iterate(items, &value, &is_null))
	{
		const AclItem *item = DatumGetAclItemP(value);
		const char *grantee = catalog_object_name(AuthIdRelationId, item->ai_grantee);

		if (object_placement(AuthIdRelationId, item->ai_grantee) == PLACED_LOCAL)
			continue;
		for (int bit = 0; bit < (int) sizeof(AclMode) * BITS_PER_BYTE; bit++)
			if (((item->ai_privs >> bit) & 1) != 0)
				texts = lappend(texts, psprintf("%s:%d", grantee, bit));
	}
	return join_texts(texts, true);
}

/* ---------------------------------------------------------------- values, names and rows */

static char *scalar_text(const CatalogRow *row, AttrNumber column, Oid type, Datum value)
{
	const Layout *layout = layout_of(row->catalog);

	if (layout->at[column].table != InvalidAttrNumber)
		return column_name(oid_in(row, layout->at[column].table), DatumGetInt16(value));
	if (type == OIDOID || type == REGPROCOID)
		return catalog_object_name(layout->at[column].referenced, DatumGetObjectId(value));
	return type == PG_NODE_TREEOID ? expression_text(row, value) : output_of(type, value);
}

/* A dump changes the order of options and of a policy's roles. */
static char *value_text(const CatalogRow *row, AttrNumber column)
{
	Form_pg_attribute attribute = TupleDescAttr(row->columns, column - 1);
	Oid element = attribute->attlen == -1 ? get_element_type(attribute->atttypid) : InvalidOid;
	bool is_null;
	Datum value = heap_getattr(row->tuple, column, row->columns, &is_null);
	bool are_options = strstr(NameStr(attribute->attname), "options") != NULL;
	ArrayIterator elements;
	List *texts = NIL;

	if (element == ACLITEMOID)
		return privileges_text(is_null ? default_privileges(row) : DatumGetAclP(value));
	if (is_null)
		return "";
	if (!OidIsValid(element))
		return scalar_text(row, column, attribute->atttypid, value);
	elements = array_create_iterator(DatumGetArrayTypeP(value), 0, NULL);
	while (array_iterate(elements, &value, &is_null))
	{
		char *text = is_null ? "" : scalar_text(row, column, element, value);

		/* PostgreSQL keeps such options for itself, such as the version of a column. */
		if (!are_options || strncmp(text, "pg_", strlen("pg_")) != 0)
			texts = lappend(texts, text);
	}
	if (are_options || catalog_referenced_by(row, column) == AuthIdRelationId)
		return join_texts(texts, true);
	return psprintf("(%s)", join_texts(texts, false));
}

/* The bootstrap superuser, the database and array types can have other names on other nodes. */
char *catalog_object_name(Oid catalog, Oid object)
{
	const NamedCatalog *named = named_catalog(catalog);
	CatalogRow *row;
	char *name = "";

	if (catalog == AuthIdRelationId && object == BOOTSTRAP_SUPERUSERID)
		return "(bootstrap superuser)";
	if (catalog == DatabaseRelationId && object == MyDatabaseId)
		return "(this database)";
	if (!OidIsValid(object) || named == NULL || (row = catalog_row(catalog, object)) == NULL)
		return name;
	if (catalog == TypeRelationId && type_is_array(object) &&
		get_array_type(get_element_type(object)) == object)
		return psprintf("%s[]", catalog_object_name(catalog, get_element_type(object)));
	for (int i = 0; i < (int) lengthof(named->key) && named->key[i] != NULL; i++)
	{
		char *part = value_text(row, column_named(row->columns, named->key[i]));

		if (part[0] != '\0')
			name = name[0] == '\0' ? part : psprintf(part[0] == '(' ? "%s%s" : "%s.%s", name, part);
	}
	return name;
}

/* Names, references and privileges always belong to the meaning.  Of the other columns, which a dump is free to treat as tuning, only these do. */
static bool is_wording(const Layout *layout, Form_pg_attribute column)
{
	static const char essential[] =
		" relkind relrowsecurity relforcerowsecurity reloptions attnotnull atttypmod attgenerated attidentity"
		" typnotnull prosrc prosecdef proconfig proisstrict proleakproof polcmd polpermissive tgenabled "
		"tgtype"
		" tgargs ev_enabled evtenabled indisunique contype confupdtype confdeltype dictinitoption "
		"seqincrement"
		" seqmin seqmax seqcycle setconfig admin_option inherit_option set_option ";
	Oid element = get_element_type(column->atttypid);
	Oid type = OidIsValid(element) ? element : column->atttypid;

	return type != NAMEOID && type != OIDOID && type != REGPROCOID && type != ACLITEMOID &&
		   type != PG_NODE_TREEOID && layout->at[column->attnum].table == InvalidAttrNumber &&
		   layout->catalog != AuthIdRelationId &&
		   strstr(essential, psprintf(" %s ", NameStr(column->attname))) == NULL;
}

char *catalog_row_text(const CatalogRow *row, const char *ignored)
{
	Layout *layout = layout_of(row->catalog);
	List *texts = NIL;
	List *wording = NIL;

	for (int i = 0; !layout->knows_ignored && i < row->columns->natts; i++)
	{
		layout->at[i + 1].is_ignored =
			strstr(ignored, psprintf(" %s ", NameStr(TupleDescAttr(row->columns, i)->attname))) != NULL;
		layout->at[i + 1].is_wording = is_wording(layout, TupleDescAttr(row->columns, i));
	}
	layout->knows_ignored = true;
	for (int i = 0; i < row->columns->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(row->columns, i);
		Oid referenced = column->atttypid == OIDOID ? layout->at[i + 1].referenced : InvalidOid;
		List **list;

		if (layout->at[i + 1].is_ignored)
			continue;
		if ((referenced == AuthIdRelationId || referenced == DatabaseRelationId) &&
			OidIsValid(oid_in(row, column->attnum)) &&
			object_placement(referenced, oid_in(row, column->attnum)) == PLACED_LOCAL)
			return NULL;
		list = layout->at[i + 1].is_wording ? &wording : &texts;
		*list = lappend(lappend(*list, NameStr(column->attname)), value_text(row, column->attnum));
	}
	return psprintf("%s " WORDING_BEGIN "%s" WORDING_END, join_texts(texts, false),
					join_texts(wording, false));
}
