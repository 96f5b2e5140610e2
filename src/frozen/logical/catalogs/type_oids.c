/*
 * type_oids.c - changes the OIDs of types and enum labels right after their creation.
 *
 * Nothing refers to a new type yet, except for a few catalog rows of the same statement.  pg_upgrade's way of choosing OIDs in advance would
 * need IsBinaryUpgrade, which also unlocks its functions for any user's code that the statement runs.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_range.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/procarray.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "frozen/logical/board.h"
#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/catalogs/type_oids.h"
#include "frozen/logical/objects.h"
#include "store/shared/settings.h"

/* Far from the OIDs that other nodes have used for tables, and still positive for drivers that keep OIDs in signed integers. */
#define FIRST_CHOSEN_OID 0x70000000u
#define COUNTER_BITS 24
#define NODE_RANGES 16

bool type_oid_is_chosen(Oid type)
{
	return type - FIRST_CHOSEN_OID < NODE_RANGES << COUNTER_BITS;
}

static bool is_taken(Oid type)
{
	return SearchSysCacheExists1(TYPEOID, ObjectIdGetDatum(type));
}

/* Row types and their arrays keep each node's own OIDs, like their relations. */
static bool has_common_oid(Oid type)
{
	return is_taken(type) && get_typtype(type) != TYPTYPE_COMPOSITE &&
		   get_typtype(get_element_type(type)) != TYPTYPE_COMPOSITE;
}

static List *labels_of(Oid type)
{
	return catalog_rows(EnumRelationId, EnumTypIdSortOrderIndexId, Anum_pg_enum_enumtypid, type);
}

static Form_pg_enum label_in(const CatalogRow *row)
{
	return (Form_pg_enum) GETSTRUCT(row->tuple);
}

List *type_oids_append(List *wanted, Oid catalog, Oid object)
{
	ListCell *cell;

	if (catalog == TypeRelationId && has_common_oid(object))
	{
		List *oids = list_make1(psprintf("%u", object));

		foreach (cell, labels_of(object))
			oids = lappend(oids, psprintf("%u", label_in(lfirst(cell))->oid));
		wanted = lappend(lappend(wanted, catalog_object_name(catalog, object)), join_texts(oids, false));
	}
	else if (catalog != ExtensionRelationId)
		return wanted;
	foreach (cell, dependents_of(catalog, object))
	{
		const Dependency *part = lfirst(cell);

		if (part->type == DEPENDENCY_INTERNAL || part->type == DEPENDENCY_EXTENSION)
			wanted = type_oids_append(wanted, part->object.classId, part->object.objectId);
	}
	return wanted;
}

/* Returns the type's OID and those of its labels, or NIL. */
static List *wanted_for(Oid type, const List *wanted)
{
	const char *name = catalog_object_name(TypeRelationId, type);
	List *oids = NIL;
	Oid oid;

	for (int i = 0; oids == NIL && i + 1 < list_length(wanted); i += 2)
		if (strcmp(list_nth(wanted, i), name) == 0)
			for (char *rest = list_nth(wanted, i + 1); (oid = (Oid) strtoul(rest, &rest, 10)) != InvalidOid;)
				oids = lappend_oid(oids, oid);
	return oids;
}

static bool is_wanted(Oid type, const List *wanted)
{
	for (int i = 1; i < list_length(wanted); i += 2)
		if (atooid(list_nth(wanted, i)) == type)
			return true;
	return false;
}

static void warn_of_other_oids(Oid type)
{
	ereport(WARNING, (errmsg("paxoskv could not give type %s the same OIDs as on the primary",
							 catalog_object_name(TypeRelationId, type)),
					  errhint("If clients cache the OIDs of types, or this is an enum in a hash partition "
							  "key, run paxosctl clone on this node.")));
}

/* ---------------------------------------------------------------- types */

static Datum replace_in_array(Datum value, Oid from, Oid to)
{
	ArrayType *array = DatumGetArrayTypePCopy(value);
	Oid *elements = (Oid *) ((char *) array + ARR_OVERHEAD_NONULLS(ARR_NDIM(array)));

	Assert(!ARR_HASNULL(array));
	for (int i = 0; i < ArrayGetNItems(ARR_NDIM(array), ARR_DIMS(array)); i++)
		if (elements[i] == from)
			elements[i] = to;
	return PointerGetDatum(array);
}

static void replace_in_row(CatalogRow *row, Oid from, Oid to)
{
	for (int column = 1; column <= row->columns->natts; column++)
	{
		bool is_null;
		Datum value = heap_getattr(row->tuple, column, row->columns, &is_null);
		bool is_own_oid = row->catalog == TypeRelationId && column == Anum_pg_type_oid;

		if (is_null || (!is_own_oid && catalog_referenced_by(row, (AttrNumber) column) != TypeRelationId))
			continue;
		if (TupleDescAttr(row->columns, column - 1)->atttypid != OIDOID)
			value = replace_in_array(value, from, to);
		else if (DatumGetObjectId(value) == from)
			value = ObjectIdGetDatum(to);
		row->tuple = heap_modify_tuple_by_cols(row->tuple, row->columns, 1, &column, &value, &is_null);
	}
	update_catalog_tuple(row->catalog, row->tuple);
}

static void replace_in_owners(Oid from, Oid to)
{
	Relation catalog = table_open(SharedDependRelationId, RowExclusiveLock);
	ScanKeyData keys[3];
	SysScanDesc scan;
	HeapTuple tuple;

	ScanKeyInit(&keys[0], Anum_pg_shdepend_dbid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(MyDatabaseId));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_classid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(TypeRelationId));
	ScanKeyInit(&keys[2], Anum_pg_shdepend_objid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(from));
	scan = systable_beginscan(catalog, SharedDependDependerIndexId, true, NULL, lengthof(keys), keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		tuple = heap_copytuple(tuple);
		((Form_pg_shdepend) GETSTRUCT(tuple))->objid = to;
		CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	}
	systable_endscan(scan);
	table_close(catalog, RowExclusiveLock);
}

/* Adds the objects that depend on this one, directly or not.  Returns false if one could have the OID in a value or an expression. */
static bool collect_users(ObjectAddress *object, ObjectAddresses *seen, List **users)
{
	ListCell *cell;

	if (object_address_present(object, seen))
		return true;
	add_exact_object_address(object, seen);
	*users = lappend(*users, object);
	foreach (cell, dependents_of(object->classId, object->objectId))
		if (!collect_users(&((Dependency *) lfirst(cell))->object, seen, users))
			return false;
	if (object->classId == ConstraintRelationId)
		return OidIsValid(
			((Form_pg_constraint) GETSTRUCT(catalog_row(object->classId, object->objectId)->tuple))
				->contypid);
	return object->classId == TypeRelationId || object->classId == ProcedureRelationId ||
		   object->classId == CastRelationId;
}

/* Returns the OID that the type has afterwards. */
static Oid renumber(Oid from, Oid to)
{
	Oid element = get_element_type(from);
	List *users = NIL;
	List *rows = labels_of(from);
	ListCell *cell;

	if (is_taken(to) || !collect_users(object_address(TypeRelationId, from), new_object_addresses(), &users))
		return from;
	if (OidIsValid(element) && get_array_type(element) == from)
		users = lappend(users, object_address(TypeRelationId, element));
	foreach (cell, users)
		rows = lappend(rows, catalog_row(((ObjectAddress *) lfirst(cell))->classId,
										 ((ObjectAddress *) lfirst(cell))->objectId));
	rows = list_concat(rows, catalog_rows(RangeRelationId, RangeTypidIndexId, Anum_pg_range_rngtypid, from));
	rows = list_concat(
		rows, catalog_rows(RangeRelationId, RangeMultirangeTypidIndexId, Anum_pg_range_rngmultitypid, from));
	foreach (cell, rows)
		replace_in_row(lfirst(cell), from, to);
	replace_in_owners(from, to);
	(void) changeDependenciesOf(TypeRelationId, from, to);
	CommandCounterIncrement();
	(void) changeDependenciesOn(TypeRelationId, from, to);
	CommandCounterIncrement();
	/* Since PostgreSQL 17, this notes that the enum is new, so that the transaction can use the labels that it adds. */
	if (type_is_enum(to))
		EnumValuesCreate(to, NIL);
	return to;
}

/* The counter keeps a dropped type's OID from being used again soon, and each node has a range so that a failover does not either. */
static Oid unused_oid(const List *wanted)
{
	Oid first = FIRST_CHOSEN_OID + ((Oid) paxoskv_node_id % NODE_RANGES << COUNTER_BITS);
	Oid oid;

	do
		oid = first + GetNewObjectId() % (1u << COUNTER_BITS);
	while (is_taken(oid) || is_wanted(oid, wanted));
	return oid;
}

/* A shell type has got its OID before the statement that completes it. */
static List *move_to_own_range(const List *types, const List *wanted)
{
	List *oids = list_copy(types);
	ListCell *cell;

	foreach (cell, oids)
		if (has_common_oid(lfirst_oid(cell)) &&
			(lfirst_oid(cell) - FIRST_CHOSEN_OID) >> COUNTER_BITS >= NODE_RANGES)
			lfirst_oid(cell) = renumber(lfirst_oid(cell), unused_oid(wanted));
	return oids;
}

List *type_oids_choose(const List *types)
{
	return move_to_own_range(types, NIL);
}

/*
 * The types of an adopted database have ordinary OIDs, so the new ones are first moved out of each other's way.  The wanted OIDs can also
 * be in this node's own range, as when it restores a backup that another server with its node ID has made.
 */
List *type_oids_adopt(const List *types, const List *wanted)
{
	List *oids = move_to_own_range(types, wanted);
	ListCell *cell;

	foreach (cell, oids)
	{
		List *numbers = has_common_oid(lfirst_oid(cell)) ? wanted_for(lfirst_oid(cell), wanted) : NIL;

		if (numbers == NIL)
			continue;
		lfirst_oid(cell) = renumber(lfirst_oid(cell), linitial_oid(numbers));
		if (lfirst_oid(cell) != linitial_oid(numbers))
			warn_of_other_oids(lfirst_oid(cell));
		type_oids_adopt_labels(lfirst_oid(cell), NULL, wanted);
	}
	return oids;
}

/* ---------------------------------------------------------------- labels */

static bool is_of_other_enum(Oid label, Oid type)
{
	Oid holder = GetSysCacheOid1(ENUMOID, Anum_pg_enum_enumtypid, ObjectIdGetDatum(label));

	return OidIsValid(holder) && holder != type;
}

/* PostgreSQL compares labels with even OIDs by their OIDs, so an enum must have either all of the primary's or only its own. */
void type_oids_adopt_labels(Oid type, const char *label, const List *wanted)
{
	List *oids = list_delete_first(wanted_for(type, wanted));
	List *rows = labels_of(type);
	List *changed = NIL;
	Relation catalog;
	ListCell *row;
	ListCell *oid;

	if (list_length(oids) != list_length(rows))
		return;
	forboth(row, rows, oid, oids)
	{
		if (label_in(lfirst(row))->oid == lfirst_oid(oid))
			continue;
		if (label != NULL && strcmp(NameStr(label_in(lfirst(row))->enumlabel), label) != 0)
			return;
		if (is_of_other_enum(lfirst_oid(oid), type))
		{
			warn_of_other_oids(type);
			return;
		}
		label_in(lfirst(row))->oid = lfirst_oid(oid);
		changed = lappend(changed, ((CatalogRow *) lfirst(row))->tuple);
	}
	catalog = table_open(EnumRelationId, RowExclusiveLock);
	foreach (row, changed)
		CatalogTupleDelete(catalog, &((HeapTuple) lfirst(row))->t_self);
	foreach (row, changed)
		CatalogTupleInsert(catalog, lfirst(row));
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

/* ---------------------------------------------------------------- the type cache */

/*
 * PostgreSQL assumes that an OID is never used for a second type, and keeps these fields forever.  After a snapshot, they can describe
 * the old copy of the type, or another type.
 */
static void refresh_entry(Oid type)
{
	TypeCacheEntry *entry = lookup_type_cache(type, 0);

	entry->enumData = NULL;
	entry->rngelemtype = entry->rngtype = NULL;
	entry->rng_canonical_finfo.fn_oid = entry->rng_subdiff_finfo.fn_oid = InvalidOid;
	entry->domainBaseType = InvalidOid;
	/* Functions keep pointers to the entry, and expect the fields to stay set. */
	(void) lookup_type_cache(type,
							 TYPECACHE_RANGE_INFO | TYPECACHE_MULTIRANGE_INFO | TYPECACHE_DOMAIN_BASE_INFO);
}

static void refresh_entries(void)
{
	Relation catalog = table_open(TypeRelationId, AccessShareLock);
	SysScanDesc scan;
	HeapTuple tuple;

	/* This makes all entries forget their operators. */
	InvalidateSystemCaches();
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_type type = (Form_pg_type) GETSTRUCT(tuple);

		if (type->typtype == TYPTYPE_DOMAIN || type->typtype == TYPTYPE_ENUM ||
			type->typtype == TYPTYPE_RANGE || type->typtype == TYPTYPE_MULTIRANGE)
			refresh_entry(type->oid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

void type_oids_refresh_cache(void)
{
	static uint64 seen = PG_UINT64_MAX;
	uint64 xid = pg_atomic_read_u64(&logical_board->copy_xid);
	bool is_first_call = seen == PG_UINT64_MAX;

	if (xid == seen)
		return;
	seen = 0;
	if (IsInParallelMode() || !IsTransactionState() || HistoricSnapshotActive() ||
		(U64FromFullTransactionId(ReadNextFullTransactionId()) - xid < PG_INT32_MAX / 2 &&
		 TransactionIdIsInProgress((TransactionId) xid)))
		return;
	if (!is_first_call)
		refresh_entries();
	seen = xid;
}
