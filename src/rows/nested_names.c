/*
 * nested_names.c - finds the OIDs of dropped objects by a value's type, because its text does not tell them from other numbers.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/htup_details.h"
#include "access/transam.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "rows/nested_names.h"
#include "rows/table.h"

/* This avoids the type cache, which would lock the relations of row types. */
bool type_contains_names(Oid type)
{
	Oid base = getBaseType(type);
	Oid relation = get_typ_typrelid(base);

	check_stack_depth();
	if (type_is_array(base))
		return type_contains_names(get_element_type(base));
	if (!OidIsValid(relation))
		return OidIsValid(catalog_of_alias_type(base));
	for (AttrNumber i = 1; SearchSysCacheExists2(ATTNUM, ObjectIdGetDatum(relation), Int16GetDatum(i)); i++)
		if (OidIsValid(get_atttype(relation, i)) && type_contains_names(get_atttype(relation, i)))
			return true;
	return false;
}

bool type_input_is_safe(Oid type)
{
	Oid relation = get_typ_typrelid(type);

	check_stack_depth();
	if (type_is_array(type))
		return type_input_is_safe(get_element_type(type));
	if (!OidIsValid(relation))
		return type < FirstGenbkiObjectId || type_is_enum(type);
	for (AttrNumber i = 1; SearchSysCacheExists2(ATTNUM, ObjectIdGetDatum(relation), Int16GetDatum(i)); i++)
		if (!type_input_is_safe(get_atttype(relation, i)))
			return false;
	return true;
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
