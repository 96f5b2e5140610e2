/*
 * page_mask.c - a module for the test servers that applies PostgreSQL's own page masks, those of wal_consistency_checking.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xlog_internal.h"
#include "commands/sequence.h"
#include "fmgr.h"
#include "storage/bufpage.h"
#include "utils/builtins.h"

PG_MODULE_MAGIC;

/*
 * nextval() logs a value ahead of the one that it returns, and then counts log_cnt down without WAL.  So only the sum is equal on all nodes,
 * given an increment of 1.
 */
static void advance_to_logged_value(Page page)
{
	HeapTupleHeader tuple = (HeapTupleHeader) PageGetItem(page, PageGetItemId(page, FirstOffsetNumber));
	Form_pg_sequence_data sequence = (Form_pg_sequence_data) ((char *) tuple + tuple->t_hoff);

	sequence->last_value += sequence->log_cnt;
	sequence->log_cnt = 0;
}

/* mask_page(resource_manager text, block integer, page bytea) returns bytea */
PG_FUNCTION_INFO_V1(mask_page);
Datum mask_page(PG_FUNCTION_ARGS)
{
	const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	bytea *image = PG_GETARG_BYTEA_P_COPY(2);
	PGAlignedBlock page;
	RmgrId id = 0;

	while (id < RM_N_BUILTIN_IDS && pg_strcasecmp(GetRmgr(id).rm_name, name) != 0)
		id++;
	if (id == RM_N_BUILTIN_IDS || GetRmgr(id).rm_mask == NULL || VARSIZE(image) != VARHDRSZ + BLCKSZ)
		elog(ERROR, "cannot mask %d bytes for resource manager \"%s\"", (int) (VARSIZE(image) - VARHDRSZ),
			 name);
	memcpy(page.data, VARDATA(image), BLCKSZ);
	if (id == RM_SEQ_ID)
		advance_to_logged_value(page.data);
	GetRmgr(id).rm_mask(page.data, PG_GETARG_INT32(1));
	memcpy(VARDATA(image), page.data, BLCKSZ);
	PG_RETURN_BYTEA_P(image);
}
