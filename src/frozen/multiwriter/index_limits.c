/*
 * index_limits.c - bounds the index entries that are built from the values of several rows.
 */
#include "postgres.h"

#include "access/brin_internal.h"
#include "access/detoast.h"
#include "access/genam.h"
#include "access/htup_details.h"
#include "catalog/index.h"
#include "catalog/pg_am.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/multirangetypes.h"
#include "utils/rel.h"
#include "utils/typcache.h"

#include "pg_compat.h"
#include "frozen/multiwriter/index_limits.h"

typedef struct IndexLimit
{
	char *name;
	IndexInfo *info;
	Oid types[INDEX_MAX_KEYS]; /* InvalidOid for columns that need no check */
	EState *executor;
	ExprState *predicate;
} IndexLimit;

/* ---------------------------------------------------------------- index definitions */

static bool has_opclass_options(Relation index)
{
	for (int i = 1; i <= IndexRelationGetNumberOfKeyAttributes(index); i++)
		if (get_attoptions(RelationGetRelid(index), (int16) i) != (Datum) 0)
			return true;
	return false;
}

/* A summary of bloom or minmax-multi takes up to half a page, and only grows to that size once its block range is full. */
static const char *brin_objection(Relation index)
{
	int n_keys = IndexRelationGetNumberOfKeyAttributes(index);

	for (int i = 0; i < n_keys; i++)
	{
		RegProcedure kind = index_getprocid(index, (AttrNumber) (i + 1), BRIN_PROCNUM_OPCINFO);

		if (get_typlen(index->rd_opcintype[i]) < 0)
			return "a BRIN index on values that can have any length";
		if ((kind == F_BRIN_BLOOM_OPCINFO || kind == F_BRIN_MINMAX_MULTI_OPCINFO) && n_keys > 1)
			return "a multicolumn BRIN index with a bloom or minmax-multi operator class";
		if (kind == F_BRIN_BLOOM_OPCINFO && (has_opclass_options(index) || index->rd_options != NULL))
			return "a BRIN bloom index with parameters";
	}
	return NULL;
}

const char *index_limits_objection(Relation index)
{
	if (index->rd_rel->relam == BRIN_AM_OID)
		return brin_objection(index);
	if (index->rd_rel->relam == GIST_AM_OID && IndexRelationGetNumberOfKeyAttributes(index) > 1 &&
		has_opclass_options(index))
		return "a multicolumn GiST index with a signature length";
	return NULL;
}

/* ---------------------------------------------------------------- rows */

static bool is_unbounded_range(Oid type)
{
	Oid range = type_is_multirange(type) ? get_multirange_range(type) : type;

	return type_is_range(range) && get_typlen(get_range_subtype(range)) < 0;
}

/* The other built-in operator classes have keys of a bounded size.  SP-GiST makes room for INCLUDE columns by splitting keys. */
static bool find_types(Relation index, IndexLimit *limit)
{
	const ListCell *expression = list_head(limit->info->ii_Expressions);
	bool found = false;

	for (int i = 0; i < limit->info->ii_NumIndexAttrs; i++)
	{
		AttrNumber column = limit->info->ii_IndexAttrNumbers[i];
		Oid type = getBaseType(column != 0 ? get_atttype(index->rd_index->indrelid, column)
										   : exprType(lfirst(expression)));

		if (column == 0)
			expression = lnext(limit->info->ii_Expressions, expression);
		if (i < limit->info->ii_NumIndexKeyAttrs
				? is_unbounded_range(type)
				: index->rd_rel->relam == SPGIST_AM_OID && get_typlen(type) == -1)
		{
			limit->types[i] = type;
			found = true;
		}
	}
	return found;
}

/* Returns NULL if the index needs no check. */
static IndexLimit *prepare_limit(Oid id)
{
	Relation index = index_open(id, AccessShareLock);
	IndexLimit *limit = NULL;

	if (index->rd_rel->relam == GIST_AM_OID || index->rd_rel->relam == SPGIST_AM_OID)
	{
		limit = palloc0(sizeof(*limit));
		limit->name = pstrdup(RelationGetRelationName(index));
		limit->info = BuildIndexInfo(index);
		if (!find_types(index, limit))
			limit = NULL;
	}
	index_close(index, AccessShareLock);
	if (limit != NULL)
	{
		limit->executor = CreateExecutorState();
		limit->predicate = ExecPrepareQual(limit->info->ii_Predicate, limit->executor);
	}
	return limit;
}

List *index_limits_prepare(const List *indexes)
{
	List *limits = NIL;
	ListCell *cell;

	foreach (cell, indexes)
	{
		IndexLimit *limit = prepare_limit(lfirst_oid(cell));

		if (limit != NULL)
			limits = lappend(limits, limit);
	}
	return limits;
}

/*
 * Returns the uncompressed size, because nodes may compress differently.  For a multirange, the index stores
 * only the outer bounds.
 */
static Size indexed_bytes(Datum value, Oid type)
{
	Assert(OidIsValid(type));

	if (type_is_multirange(type))
		return VARSIZE(multirange_get_union_range(lookup_type_cache(type, TYPECACHE_MULTIRANGE_INFO)->rngtype,
												  DatumGetMultirangeTypeP(value)));
	return toast_raw_datum_size(value);
}

static void check_limit(const IndexLimit *limit, TupleTableSlot *row)
{
	ExprContext *context = GetPerTupleExprContext(limit->executor);
	Datum values[INDEX_MAX_KEYS];
	bool nulls[INDEX_MAX_KEYS];
	Size bytes = 0;

	ResetExprContext(context);
	context->ecxt_scantuple = row;
	if (!ExecQual(limit->predicate, context))
		return;
	FormIndexDatum(limit->info, row, limit->executor, values, nulls);
	for (int i = 0; i < limit->info->ii_NumIndexAttrs; i++)
		if (OidIsValid(limit->types[i]) && !nulls[i])
			bytes += indexed_bytes(values[i], limit->types[i]);
	if (bytes > INDEX_COMBINED_BYTES_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("index row size %zu exceeds maximum %d for index \"%s\" of a multi-writer table",
						bytes, INDEX_COMBINED_BYTES_MAX, limit->name),
				 errdetail("Whether a larger value fits depends on the other index entries, which "
						   "differ between nodes."),
				 errhint("Use shorter values, or a partial index that leaves out the long ones.")));
}

void index_limits_check(const List *limits, TupleTableSlot *row)
{
	ListCell *cell;

	foreach (cell, limits)
		check_limit(lfirst(cell), row);
}

void index_limits_free(const List *limits)
{
	ListCell *cell;

	foreach (cell, limits)
		FreeExecutorState(((IndexLimit *) lfirst(cell))->executor);
}
