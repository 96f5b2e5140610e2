/*
 * nested_names.c - finds the OIDs of dropped objects by a value's type, because its text does not tell them from other numbers.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "frozen/rows/nested_names.h"
#include "frozen/rows/table.h"

/* This avoids the type cache, which would lock the relations of row types. */
int type_contents(Oid type)
{
	Oid relation = get_typ_typrelid(type);
	int contents = 0;

	/* Row types that share their parts make this walk exponential, and apply relies on its timer (M46). */
	CHECK_FOR_INTERRUPTS();
	check_stack_depth();
	if (get_typtype(type) == TYPTYPE_DOMAIN)
		return CONTAINS_DOMAIN | type_contents(getBaseType(type));
	if (type_is_array(type))
		return type_contents(get_element_type(type));
	if (type_is_multirange(type))
		return type_contents(get_multirange_range(type));
	if (OidIsValid(relation))
	{
		for (int16 i = 1; SearchSysCacheExists2(ATTNUM, ObjectIdGetDatum(relation), Int16GetDatum(i)); i++)
			contents |= type_contents(get_atttype(relation, i));
		return contents | CONTAINS_ROW;
	}
	if (type < FirstGenbkiObjectId)
		return builtin_type_contents(type);
	if (type_is_enum(type))
		return 0;
	if (type_is_range(type))
		contents = type_contents(get_range_subtype(type));
	/* mask_dangling_oids() does not look into ranges. */
	if ((contents & CONTAINS_NAME) != 0)
		contents = (contents & ~CONTAINS_NAME) | CONTAINS_UNSTABLE_NAME;
	return contents | CONTAINS_CODE;
}

int builtin_type_contents(Oid type)
{
	return (OidIsValid(catalog_of_alias_type(type)) ? CONTAINS_NAME : 0) |
		   (type == REGPROCOID || type == REGOPEROID || type == ACLITEMOID ? CONTAINS_UNSTABLE_NAME : 0);
}

bool type_contains_names(Oid type)
{
	return (type_contents(type) & CONTAINS_NAME) != 0;
}

static bool mask_in_fields(Oid type, Datum *value, Oid bits)
{
	TupleDesc fields = lookup_rowtype_tupdesc(type, -1);
	HeapTupleHeader header = DatumGetHeapTupleHeader(*value);
	HeapTupleData row = {.t_len = HeapTupleHeaderGetDatumLength(header), .t_data = header};
	Datum *values = palloc(fields->natts * sizeof(Datum));
	bool *nulls = palloc(fields->natts * sizeof(bool));
	bool found = false;

	heap_deform_tuple(&row, fields, values, nulls);
	for (int i = 0; i < fields->natts; i++)
	{
		Form_pg_attribute field = TupleDescAttr(fields, i);

		if (!nulls[i] && !field->attisdropped && type_contains_names(field->atttypid))
			found |= mask_dangling_oids(field->atttypid, &values[i], bits);
	}
	if (found)
		*value = HeapTupleGetDatum(heap_form_tuple(fields, values, nulls));
	ReleaseTupleDesc(fields);
	return found;
}

static bool mask_in_elements(Datum *value, Oid bits)
{
	ArrayType *array = DatumGetArrayTypeP(*value);
	Oid type = ARR_ELEMTYPE(array);
	bool found = false;
	int16 length;
	bool by_value;
	char alignment;
	Datum *values;
	bool *nulls;
	int n;

	get_typlenbyvalalign(type, &length, &by_value, &alignment);
	deconstruct_array(array, type, length, by_value, alignment, &values, &nulls, &n);
	for (int i = 0; i < n; i++)
		found |= !nulls[i] && mask_dangling_oids(type, &values[i], bits);
	if (found)
		*value = PointerGetDatum(construct_md_array(values, nulls, ARR_NDIM(array), ARR_DIMS(array),
													ARR_LBOUND(array), type, length, by_value, alignment));
	return found;
}

bool mask_dangling_oids(Oid type, Datum *value, Oid bits)
{
	Oid base = getBaseType(type);
	bool is_varlena;
	Oid output;

	Assert(type_contains_names(type));
	check_stack_depth();
	if (type_is_rowtype(base))
		return mask_in_fields(base, value, bits);
	if (type_is_array(base))
		return mask_in_elements(value, bits);
	getTypeOutputInfo(base, &output, &is_varlena);
	if (!OidIsValid(DatumGetObjectId(*value)) ||
		!isdigit((unsigned char) OidOutputFunctionCall(output, *value)[0]))
		return false;
	*value = ObjectIdGetDatum(DatumGetObjectId(*value) | bits);
	return true;
}
