/*
 * description.c - decides which objects are compared, and which catalog rows make up each of them.
 *
 * Whatever a dump and restore does not preserve has to be left out, or a node that has joined by a snapshot would seem to differ.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/pg_aggregate.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_amproc.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_description.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_partitioned_table.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_range.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_config_map.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/timestamp.h"

#include "base/state_hash.h"
#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/catalogs/description.h"
#include "frozen/logical/objects.h"
#include "frozen/rows/nested_names.h"

static const char ignored_columns[] =
	/* These describe a node's storage and statistics, or are maintained lazily. */
	" oid relfilenode reltablespace relpages reltuples relallvisible relallfrozen reltoastrelid relfrozenxid"
	" relminmxid relhasindex relhasrules relhastriggers relhassubclass attcacheoff atthasmissing"
	" attmissingval indcheckxmin"
	/* These depend on the order in which the DDL has run. */
	" relnatts attnum attndims attinhcount inhseqno enumsortorder typndims typdefault indisvalid conindid"
	" connoinherit conpfeqop conppeqop conffeqop tgconstraint tgconstrindid oprcom oprnegate grantor"
	" collencoding coninhcount"
	/* These depend on the installed packages. */
	" collversion extversion extrelocatable extconfig extcondition"
	/* These follow from other columns, or arrive with the rows. */
	" reltype relchecks relispopulated attrelid attlen attbyval attalign atthasdef typarray enumtypid"
	/* See describe_login(). */
	" rolpassword rolvaliduntil umoptions ";

/* The rows of other catalogs that belong to an object. */
typedef struct Part
{
	Oid whole;
	Oid catalog;
	Oid index;
	AttrNumber column;
} Part;

static const Part parts[] = {
	{RelationRelationId, AttributeRelationId, AttributeRelidNumIndexId, Anum_pg_attribute_attrelid},
	{RelationRelationId, AttrDefaultRelationId, AttrDefaultIndexId, Anum_pg_attrdef_adrelid},
	{RelationRelationId, IndexRelationId, IndexRelidIndexId, Anum_pg_index_indexrelid},
	{RelationRelationId, SequenceRelationId, SequenceRelidIndexId, Anum_pg_sequence_seqrelid},
	{RelationRelationId, InheritsRelationId, InheritsRelidSeqnoIndexId, Anum_pg_inherits_inhrelid},
	{RelationRelationId, PartitionedRelationId, PartitionedRelidIndexId, Anum_pg_partitioned_table_partrelid},
	{RelationRelationId, ForeignTableRelationId, ForeignTableRelidIndexId, Anum_pg_foreign_table_ftrelid},
	{TypeRelationId, EnumRelationId, EnumTypIdSortOrderIndexId, Anum_pg_enum_enumtypid},
	{TypeRelationId, RangeRelationId, RangeTypidIndexId, Anum_pg_range_rngtypid},
	{ProcedureRelationId, AggregateRelationId, AggregateFnoidIndexId, Anum_pg_aggregate_aggfnoid},
	{OperatorFamilyRelationId, AccessMethodOperatorRelationId, AccessMethodStrategyIndexId,
	 Anum_pg_amop_amopfamily},
	{OperatorFamilyRelationId, AccessMethodProcedureRelationId, AccessMethodProcedureIndexId,
	 Anum_pg_amproc_amprocfamily},
	{TSConfigRelationId, TSConfigMapRelationId, TSConfigMapIndexId, Anum_pg_ts_config_map_mapcfg},
	{NamespaceRelationId, DefaultAclRelationId, InvalidOid, Anum_pg_default_acl_defaclnamespace},
	{AuthIdRelationId, DefaultAclRelationId, DefaultAclRoleNspObjIndexId, Anum_pg_default_acl_defaclrole},
	{AuthIdRelationId, AuthMemRelationId, AuthMemMemRoleIndexId, Anum_pg_auth_members_member},
	{AuthIdRelationId, DbRoleSettingRelationId, InvalidOid, Anum_pg_db_role_setting_setrole},
};

static uint64 hash_of(const char *text)
{
	return state_hash_bytes(0, text, (uint32) strlen(text)).low;
}

static uint64 hash_without_wording(const char *text)
{
	StringInfo meaning = makeStringInfo();

	for (int depth = 0; *text != '\0'; text++)
	{
		depth += (*text == WORDING_BEGIN[0]) - (*text == WORDING_END[0]);
		if (depth <= 0)
			appendStringInfoChar(meaning, *text);
	}
	return hash_of(meaning->data);
}

/* Returns how many it has removed. */
static uint64 remove_marks(char *text)
{
	uint64 n = 0;

	for (; (text = strstr(text, ROW_OPERATOR_MARK)) != NULL; n++)
		memmove(text, text + strlen(ROW_OPERATOR_MARK), strlen(text) - strlen(ROW_OPERATOR_MARK) + 1);
	return n;
}

/* ---------------------------------------------------------------- which objects */

/* A package's script creates these, and another release of the package may do so differently. */
static bool belongs_to_extension(Oid catalog, Oid object)
{
	ListCell *cell;

	check_stack_depth();
	foreach (cell, dependencies_of(catalog, object))
	{
		const Dependency *on = lfirst(cell);
		bool is_part = on->type == DEPENDENCY_AUTO || on->type == DEPENDENCY_INTERNAL;

		/* A column of a partition key depends on its own table. */
		if (on->object.classId == catalog && on->object.objectId == object)
			continue;
		if (on->type == DEPENDENCY_EXTENSION ||
			(is_part && belongs_to_extension(on->object.classId, on->object.objectId)))
			return true;
	}
	return false;
}

/* PostgreSQL creates and names the other objects by itself, such as array types and the copies of a parent's constraints. */
static bool is_defined_by_user(const CatalogRow *row, Oid object)
{
	const void *form = GETSTRUCT(row->tuple);
	const FormData_pg_constraint *constraint = form;
	const FormData_pg_class *relation = form;

	switch (row->catalog)
	{
		case RelationRelationId:
			return !OidIsValid(relation->relrewrite) &&
				   (relation->relkind != RELKIND_INDEX || get_index_isvalid(object));
		case ConstraintRelationId:
			return strchr("cfpux", constraint->contype) != NULL && constraint->conislocal &&
				   (constraint->coninhcount == 0 || !get_rel_relispartition(constraint->conrelid)) &&
				   !OidIsValid(constraint->conparentid);
		case TriggerRelationId:
			return !((const FormData_pg_trigger *) form)->tgisinternal;
		case OperatorRelationId:
			return OidIsValid(((const FormData_pg_operator *) form)->oprcode);
		case RewriteRelationId:
			return true;
		default:
			return whole_of(row->catalog, object) == NULL;
	}
}

static CatalogRow *compared_row(Oid catalog, Oid object)
{
	CatalogRow *row;

	if (named_catalog(catalog) == NULL || object_placement(catalog, object) != PLACED_REPLICATED ||
		(row = catalog_row(catalog, object)) == NULL)
		return NULL;
	/* Users are meant to configure these, even those of an extension, and a dump forgets that. */
	if (catalog == TSDictionaryRelationId || catalog == TSConfigRelationId)
		return row;
	return is_defined_by_user(row, object) && !belongs_to_extension(catalog, object) ? row : NULL;
}

bool relation_is_compared(Oid relation)
{
	return compared_row(RelationRelationId, relation) != NULL;
}

/* ---------------------------------------------------------------- what belongs to them */

/* Returns false if the row is left out.  Otherwise clears what a dump does not preserve. */
static bool normalize_part(const Part *part, CatalogRow *row)
{
	Form_pg_attribute column = (Form_pg_attribute) GETSTRUCT(row->tuple);
	char kind;

	if (row->catalog == DefaultAclRelationId && part->whole == AuthIdRelationId)
		return !OidIsValid(((Form_pg_default_acl) GETSTRUCT(row->tuple))->defaclnamespace);
	/* ALTER COLUMN ... TYPE can leave a default of NULL, which means none. */
	if (row->catalog == AttrDefaultRelationId)
	{
		bool is_null;
		Datum tree = heap_getattr(row->tuple, Anum_pg_attrdef_adbin, row->columns, &is_null);
		const Node *value = strip_implicit_coercions(stringToNode(TextDatumGetCString(tree)));

		return !IsA(value, Const) || !((const Const *) value)->constisnull;
	}
	if (row->catalog != AttributeRelationId)
		return true;
	kind = get_rel_relkind(column->attrelid);
	if (kind == RELKIND_VIEW || kind == RELKIND_MATVIEW || kind == RELKIND_COMPOSITE_TYPE)
		column->attstorage = '\0';
	if (kind == RELKIND_FOREIGN_TABLE)
		column->attcompression = '\0';
	if (kind == RELKIND_VIEW)
		column->atttypmod = -1;
	return column->attnum > 0 && !column->attisdropped && kind != RELKIND_INDEX &&
		   kind != RELKIND_PARTITIONED_INDEX;
}

static char *describe_part(const Part *part, Oid object)
{
	List *texts = NIL;
	ListCell *cell;

	foreach (cell, catalog_rows(part->catalog, part->index, part->column, object))
	{
		const char *text =
			normalize_part(part, lfirst(cell)) ? catalog_row_text(lfirst(cell), ignored_columns) : NULL;

		if (text != NULL)
			texts = lappend(texts, psprintf("\n%s", text));
	}
	/* The indexes give columns and labels in their order, which matters. */
	return join_texts(texts, part->catalog != AttributeRelationId && part->catalog != EnumRelationId);
}

static char *describe_comments(Oid catalog, Oid object)
{
	List *texts = NIL;
	ListCell *cell;

	foreach (cell,
			 catalog_rows(DescriptionRelationId, DescriptionObjIndexId, Anum_pg_description_objoid, object))
	{
		const CatalogRow *row = lfirst(cell);
		Form_pg_description form = (Form_pg_description) GETSTRUCT(row->tuple);

		if (form->classoid == catalog)
			texts = lappend(
				texts,
				psprintf("\n%s %s",
						 form->objsubid != 0 ? get_attname(object, (AttrNumber) form->objsubid, false) : "",
						 catalog_row_text(row, " objoid classoid objsubid ")));
	}
	return join_texts(texts, true);
}

/* Hashes are published, so only a verifier with a random salt can be part of one.  Other passwords could be guessed from it. */
static char *describe_login(const CatalogRow *role)
{
	bool is_null;
	Datum value = heap_getattr(role->tuple, Anum_pg_authid_rolpassword, role->columns, &is_null);
	const char *verifier = is_null ? "" : TextDatumGetCString(value);

	value = heap_getattr(role->tuple, Anum_pg_authid_rolvaliduntil, role->columns, &is_null);
	return psprintf("password " UINT64_FORMAT " until " INT64_FORMAT,
					hash_of(strncmp(verifier, "md5", strlen("md5")) == 0 ? "md5" : verifier),
					is_null ? DT_NOEND : DatumGetTimestampTz(value));
}

static List *append_label_oids(List *texts, Oid type)
{
	ListCell *cell;

	check_stack_depth();
	if (type < FirstNormalObjectId)
		return texts;
	type = getBaseType(type);
	foreach (cell, catalog_rows(EnumRelationId, EnumTypIdSortOrderIndexId, Anum_pg_enum_enumtypid, type))
		texts = lappend(
			texts, psprintf("%u", ((Form_pg_enum) GETSTRUCT(((CatalogRow *) lfirst(cell))->tuple))->oid));
	foreach (cell, catalog_rows(AttributeRelationId, AttributeRelidNumIndexId, Anum_pg_attribute_attrelid,
								get_typ_typrelid(type)))
		texts = append_label_oids(
			texts, ((Form_pg_attribute) GETSTRUCT(((CatalogRow *) lfirst(cell))->tuple))->atttypid);
	texts = append_label_oids(texts, get_element_type(type));
	return append_label_oids(append_label_oids(texts, get_range_subtype(type)), get_multirange_range(type));
}

/* An enum is hashed by the OIDs of its labels, so these decide in which partition a row is looked for (M31). */
char *describe_hash_key(Oid table)
{
	const List *rows = catalog_rows(PartitionedRelationId, PartitionedRelidIndexId,
									Anum_pg_partitioned_table_partrelid, table);
	const CatalogRow *row = rows != NIL ? linitial(rows) : NULL;
	Form_pg_partitioned_table key = row != NULL ? (Form_pg_partitioned_table) GETSTRUCT(row->tuple) : NULL;
	bool is_null;
	Datum tree;
	List *texts = NIL;
	ListCell *cell;

	if (key == NULL || key->partstrat != PARTITION_STRATEGY_HASH)
		return "";
	tree = heap_getattr(row->tuple, Anum_pg_partitioned_table_partexprs, row->columns, &is_null);
	for (int i = 0; i < key->partnatts; i++)
		texts = append_label_oids(texts, get_atttype(table, key->partattrs.values[i]));
	foreach (cell, is_null ? NIL : (List *) stringToNode(TextDatumGetCString(tree)))
		texts = append_label_oids(texts, exprType(lfirst(cell)));
	return join_texts(texts, false);
}

/* ---------------------------------------------------------------- values that a statement has computed */

char *describe_added_value(Oid id, AttrNumber column)
{
	Relation table = table_open(id, AccessShareLock);
	Oid type = TupleDescAttr(RelationGetDescr(table), column - 1)->atttypid;
	bool is_null;
	Datum value = getmissingattr(RelationGetDescr(table), column, &is_null);
	char *text = NULL;

	if (!is_null)
	{
		bool is_varlena;
		Oid output;

		if (type_contains_names(type))
			(void) mask_dangling_oids(type, &value, PG_UINT32_MAX);
		getTypeOutputInfo(type, &output, &is_varlena);
		text = OidOutputFunctionCall(output, value);
	}
	table_close(table, AccessShareLock);
	return text;
}

char *describe_partition_bound(Oid table)
{
	const CatalogRow *row = catalog_row(RelationRelationId, table);
	bool is_null = true;
	Datum tree =
		row != NULL ? heap_getattr(row->tuple, Anum_pg_class_relpartbound, row->columns, &is_null) : 0;
	int settings;
	char *bound;

	if (is_null)
		return NULL;
	settings = NewGUCNestLevel();
	(void) set_config_option("standard_conforming_strings", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
							 true, 0, false);
	bound = deparse_expression(stringToNode(TextDatumGetCString(tree)), NIL, false, false);
	AtEOXact_GUC(true, settings);
	return bound;
}

/* ---------------------------------------------------------------- descriptions */

bool describe_object(Oid catalog, Oid object, Description *description)
{
	CatalogRow *row = compared_row(catalog, object);
	Form_pg_class relation;
	List *texts;

	if (row == NULL)
		return false;
	relation = catalog == RelationRelationId ? (Form_pg_class) GETSTRUCT(row->tuple) : NULL;
	/* This outlasts its index, whose own row says the same. */
	if (relation != NULL && relation->relreplident == REPLICA_IDENTITY_INDEX)
		relation->relreplident = REPLICA_IDENTITY_DEFAULT;
	texts = list_delete_ptr(list_make1(catalog_row_text(row, ignored_columns)), NULL);
	for (int i = 0; i < (int) lengthof(parts); i++)
		if (parts[i].whole == catalog)
			texts = lappend(texts, describe_part(&parts[i], object));
	/* A schema that was adopted empty keeps each node's comment, and an extension's comes from its package. */
	if (catalog != NamespaceRelationId && catalog != ExtensionRelationId)
		texts = lappend(texts, psprintf(WORDING_BEGIN "%s" WORDING_END, describe_comments(catalog, object)));
	if (catalog == AuthIdRelationId)
		texts = lappend(texts, describe_login(row));
	if (relation != NULL && relation->relkind == RELKIND_PARTITIONED_TABLE)
		texts = lappend(texts, describe_hash_key(object));
	description->name = psprintf("%s %s", named_catalog(catalog)->noun, catalog_object_name(catalog, object));
	description->text = join_texts(texts, false);
	description->n_row_operators = remove_marks(description->text);
	description->hash = hash_of(description->text);
	description->meaning = hash_without_wording(description->text);
	description->kind = catalog == AuthIdRelationId ? DESCRIBED_ROLE : DESCRIBED_OBJECT;
	if (relation != NULL && relation->relkind == RELKIND_INDEX)
		description->kind = DESCRIBED_INDEX;
	elog(DEBUG2, "paxoskv describes %s as: %s", description->name, description->text);
	return true;
}

void describe_all_objects(void (*visit)(const Description *description, void *argument), void *argument)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv description", ALLOCSET_DEFAULT_SIZES);

	for (const NamedCatalog *named = named_catalogs; OidIsValid(named->id); named++)
	{
		Relation catalog = table_open(named->id, AccessShareLock);
		SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
		HeapTuple tuple;

		while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		{
			MemoryContext caller = MemoryContextSwitchTo(memory);
			Description description;

			CHECK_FOR_INTERRUPTS();
			if (describe_object(named->id, *(Oid *) GETSTRUCT(tuple), &description))
				visit(&description, argument);
			MemoryContextSwitchTo(caller);
			MemoryContextReset(memory);
		}
		systable_endscan(scan);
		table_close(catalog, AccessShareLock);
	}
	MemoryContextDelete(memory);
}

/* Indexes are left out, because the digest has other rules for them. */
char *describe_dropped_object(Oid catalog, Oid object)
{
	bool is_index = catalog == RelationRelationId && get_rel_relkind(object) == RELKIND_INDEX;
	const CatalogRow *row = is_index ? NULL : compared_row(catalog, object);
	AttrNumber column;
	bool is_null;

	if (row == NULL)
		return NULL;
	/* DETACH PARTITION separates a foreign key's child from its parent, and then drops it.  Each node has chosen its name. */
	if (catalog == ConstraintRelationId &&
		get_rel_relispartition(((Form_pg_constraint) GETSTRUCT(row->tuple))->confrelid))
		return pstrdup("a foreign key to a partition");
	if ((column = get_object_attnum_name(catalog)) == InvalidAttrNumber)
		return pstrdup(named_catalog(catalog)->noun);
	return psprintf("%s %s", named_catalog(catalog)->noun,
					NameStr(*DatumGetName(heap_getattr(row->tuple, column, row->columns, &is_null))));
}
