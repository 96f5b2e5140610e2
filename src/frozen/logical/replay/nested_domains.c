/*
 * nested_domains.c - reads arrays, rows and ranges without checking the domains inside them (M10).
 *
 * A constraint that held for the writer can fail in replay, which runs later, as another role and with other settings.  PostgreSQL's
 * input functions always check, so these take their place.  They only have to read what the output functions write.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/multirangetypes.h"
#include "utils/rangetypes.h"
#include "utils/rel.h"
#include "utils/typcache.h"

#include "pg_compat.h"
#include "frozen/logical/replay/nested_domains.h"
#include "frozen/logical/spool.h"
#include "frozen/rows/nested_names.h"

typedef struct Reader
{
	FmgrInfo input;
	Oid parameter;
	int32 modifier;
	TupleDesc fields;      /* of a row */
	TypeCacheEntry *range; /* of a range or multirange */
	struct Reader *parts;  /* one for each field, or one for both bounds */
} Reader;

/* ---------------------------------------------------------------- reading */

static char expect_one_of(const char **at, const char *characters)
{
	if (**at == '\0' || strchr(characters, **at) == NULL)
		step_refuse_malformed();
	return *(*at)++;
}

/* Fields and bounds are quoted alike: quotes and backslashes are doubled, and no text at all means null or infinite. */
static Datum read_part(Reader *reader, const char **at, const char *terminators, bool *is_absent)
{
	const char *from = *at;
	bool is_quoted = false;
	StringInfoData text;
	Datum value = 0;

	check_stack_depth();
	initStringInfo(&text);
	for (; *from != '\0' && (is_quoted || strchr(terminators, *from) == NULL); from++)
		if (is_quoted && (*from == '"' || *from == '\\') && from[1] == *from)
			appendStringInfoChar(&text, *from++);
		else if (*from == '"')
			is_quoted = !is_quoted;
		else
			appendStringInfoChar(&text, *from);
	*is_absent = from == *at;
	*at = from;
	if (!*is_absent)
		value = InputFunctionCall(&reader->input, text.data, reader->parameter, reader->modifier);
	pfree(text.data);
	return value;
}

static Datum read_element(PG_FUNCTION_ARGS)
{
	Reader *reader = fcinfo->flinfo->fn_extra;

	check_stack_depth();
	return InputFunctionCall(&reader->input, PG_GETARG_CSTRING(0), reader->parameter, reader->modifier);
}

static Datum read_row(PG_FUNCTION_ARGS)
{
	Reader *reader = fcinfo->flinfo->fn_extra;
	const char *at = PG_GETARG_CSTRING(0);
	Datum *values = palloc0(reader->fields->natts * sizeof(Datum));
	bool *nulls = palloc(reader->fields->natts * sizeof(bool));
	const char *separator = "(";

	for (int i = 0; i < reader->fields->natts; i++)
	{
		nulls[i] = true;
		if (TupleDescAttr(reader->fields, i)->attisdropped)
			continue;
		(void) expect_one_of(&at, separator);
		values[i] = read_part(&reader->parts[i], &at, ",)", &nulls[i]);
		separator = ",";
	}
	(void) expect_one_of(&at, ")");
	/* array_in() frees each element, so the result must be an allocation of its own. */
	return heap_copy_tuple_as_datum(heap_form_tuple(reader->fields, values, nulls), reader->fields);
}

static RangeType *read_bounds(Reader *reader, const char **at)
{
	RangeBound lower = {.lower = true, .inclusive = expect_one_of(at, "[(") == '['};
	RangeBound upper = {.lower = false};

	lower.val = read_part(reader->parts, at, ",", &lower.infinite);
	(void) expect_one_of(at, ",");
	upper.val = read_part(reader->parts, at, "])", &upper.infinite);
	upper.inclusive = expect_one_of(at, "])") == ']';
	return compat_make_range(reader->range, &lower, &upper);
}

static Datum read_range(PG_FUNCTION_ARGS)
{
	Reader *reader = fcinfo->flinfo->fn_extra;
	const char *at = PG_GETARG_CSTRING(0);

	PG_RETURN_RANGE_P(strcmp(at, RANGE_EMPTY_LITERAL) == 0 ? make_empty_range(reader->range)
														   : read_bounds(reader, &at));
}

static Datum read_multirange(PG_FUNCTION_ARGS)
{
	Reader *reader = fcinfo->flinfo->fn_extra;
	const char *at = PG_GETARG_CSTRING(0);
	RangeType **ranges = palloc_extended(strlen(at) / strlen("(,)") * sizeof(RangeType *), MCXT_ALLOC_HUGE);
	int n = 0;

	while (expect_one_of(&at, n == 0 ? "{" : ",}") != '}' && *at != '}')
		ranges[n++] = read_bounds(reader, &at);
	PG_RETURN_MULTIRANGE_P(make_multirange(reader->parameter, reader->range, n, ranges));
}

/* ---------------------------------------------------------------- preparing */

static void prepare_reader(Reader *reader, Oid type, int32 modifier);

static Reader *new_reader(Oid type, int32 modifier)
{
	Reader *reader = palloc0(sizeof(Reader));

	prepare_reader(reader, type, modifier);
	return reader;
}

static FmgrInfo own_input(PGFunction function, Reader *reader)
{
	return (FmgrInfo){.fn_addr = function, .fn_nargs = 3, .fn_strict = true, .fn_extra = reader};
}

/* array_in() caches the input function of its elements in a public struct, so it does the parsing itself. */
static void prepare_array(Reader *reader)
{
	ArrayMetaState *cache = palloc0(sizeof(ArrayMetaState));

	cache->element_type = reader->parameter;
	get_type_io_data(cache->element_type, IOFunc_input, &cache->typlen, &cache->typbyval, &cache->typalign,
					 &cache->typdelim, &cache->typioparam, &cache->typiofunc);
	cache->proc = own_input(read_element, new_reader(cache->element_type, reader->modifier));
	reader->input.fn_extra = cache;
}

static void prepare_row(Reader *reader)
{
	reader->input = own_input(read_row, reader);
	reader->fields = lookup_rowtype_tupdesc_copy(reader->parameter, -1);
	reader->parts = palloc0(reader->fields->natts * sizeof(Reader));
	for (int i = 0; i < reader->fields->natts; i++)
	{
		Form_pg_attribute field = TupleDescAttr(reader->fields, i);

		if (!field->attisdropped)
			prepare_reader(&reader->parts[i], field->atttypid, field->atttypmod);
	}
}

static void prepare_range(Reader *reader, PGFunction function, Oid range)
{
	reader->input = own_input(function, reader);
	reader->range = lookup_type_cache(range, TYPECACHE_RANGE_INFO);
	reader->parts = new_reader(get_range_subtype(range), -1);
}

static void prepare_reader(Reader *reader, Oid type, int32 modifier)
{
	Oid base = getBaseTypeAndTypmod(type, &modifier);
	Oid function;

	check_stack_depth();
	reader->modifier = modifier;
	getTypeInputInfo(base, &function, &reader->parameter);
	fmgr_info(function, &reader->input);
	if ((type_contents(base) & CONTAINS_DOMAIN) == 0)
		return;
	if (function == F_ARRAY_IN)
		prepare_array(reader);
	else if (function == F_RECORD_IN)
		prepare_row(reader);
	else if (function == F_RANGE_IN)
		prepare_range(reader, read_range, base);
	else if (function == F_MULTIRANGE_IN)
		prepare_range(reader, read_multirange, get_multirange_range(base));
	else
		elog(ERROR, "unexpected input function %u of a type that contains a domain", function);
}

void skip_nested_domains(ReplicatedTable *table)
{
	for (int i = 0; i < table->n_columns; i++)
	{
		ReplicatedColumn *column = &table->columns[i];
		Form_pg_attribute attribute = TupleDescAttr(RelationGetDescr(table->relation), column->number - 1);

		if ((column->contents & CONTAINS_DOMAIN) == 0)
			continue;
		column->input = new_reader(attribute->atttypid, attribute->atttypmod)->input;
		/* No constraint runs any more, so names may be looked up with a superuser's privileges. */
		column->contents &= ~CONTAINS_DOMAIN;
	}
}
