/*
 * statistics.c - the numbers for monitoring: what the views paxoskv.stat_... are made of, and paxos_stat_reset().
 *
 * They are read without a lock on the store's tables, so that monitoring goes on while those are loaded or rewritten.  Where
 * the library was not preloaded there are no rows.
 */
#include "postgres.h"

#include <sys/statvfs.h>

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"

#include "pg_compat.h"
#include "store/api/result.h"
#include "store/client/call_stats.h"
#include "store/client/client.h"
#include "store/client/errors.h"
#include "store/shared/metrics.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

PG_FUNCTION_INFO_V1(paxoskv_read_stat_calls);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_refusals);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_syncs);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_transfers);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_node);
PG_FUNCTION_INFO_V1(paxos_stat_reset);

#define MAX_COLUMNS 9

/* ---------------------------------------------------------------- rows */

typedef struct Rows
{
	ReturnSetInfo *result;
	Datum values[MAX_COLUMNS];
	bool nulls[MAX_COLUMNS];
	RowBuilder row;
} Rows;

static void begin_rows(Rows *rows, FunctionCallInfo fcinfo)
{
	InitMaterializedSRF(fcinfo, 0);
	rows->result = (ReturnSetInfo *) fcinfo->resultinfo;
	rows->row = (RowBuilder){rows->values, rows->nulls, 0};
}

static void end_row(Rows *rows)
{
	Assert(rows->row.n == rows->result->setDesc->natts && rows->row.n <= MAX_COLUMNS);
	tuplestore_putvalues(rows->result->setResult, rows->result->setDesc, rows->values, rows->nulls);
	rows->row.n = 0;
}

/* calls, seconds, bounds and buckets, which count as Prometheus does: each has what the ones before it have, too. */
static void add_histogram(RowBuilder *row, const HistogramSum *sum)
{
	Datum bounds[METRICS_BOUNDS];
	Datum buckets[METRICS_BOUNDS];
	uint64 count = 0;

	for (int i = 0; i < METRICS_BOUNDS; i++)
	{
		count += sum->buckets[i];
		bounds[i] = Float8GetDatum(metrics_bounds[i]);
		buckets[i] = Int64GetDatum((int64) count);
	}
	row_add_int64(row, count + sum->buckets[METRICS_BOUNDS]);
	row_add(row, Float8GetDatum((double) sum->total_us / 1000000));
	row_add(row, PointerGetDatum(construct_array(bounds, METRICS_BOUNDS, FLOAT8OID, sizeof(float8),
												 FLOAT8PASSBYVAL, TYPALIGN_DOUBLE)));
	row_add(row, PointerGetDatum(construct_array(buckets, METRICS_BOUNDS, INT8OID, sizeof(int64),
												 FLOAT8PASSBYVAL, TYPALIGN_DOUBLE)));
}

/* ---------------------------------------------------------------- calls */

Datum paxoskv_read_stat_calls(PG_FUNCTION_ARGS)
{
	Rows rows;
	HistogramSum sum;

	begin_rows(&rows, fcinfo);
	for (int i = 0; client_preloaded() && i < CALL_KINDS * CALL_OUTCOMES; i++)
	{
		CallKind kind = (CallKind) (i / CALL_OUTCOMES);
		CallOutcome outcome = (CallOutcome) (i % CALL_OUTCOMES);

		metrics_sum_calls(kind, outcome, &sum);
		row_add_text_or_null(&rows.row, metrics_kind_names[kind]);
		row_add_text_or_null(&rows.row, metrics_outcome_names[outcome]);
		add_histogram(&rows.row, &sum);
		end_row(&rows);
	}
	PG_RETURN_NULL();
}

/* With each reason whether this node refuses writes for it now. */
Datum paxoskv_read_stat_refusals(PG_FUNCTION_ARGS)
{
	Rows rows;

	begin_rows(&rows, fcinfo);
	for (int reason = 0; client_preloaded() && reason < REFUSALS; reason++)
	{
		Admission admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);

		row_add_text_or_null(&rows.row, metrics_refusal_names[reason]);
		row_add_int64(&rows.row, metrics_sum_refusals((Refusal) reason));
		row_add_bool(&rows.row, admission != ADMIT && (Refusal) reason == call_refusal_of(admission));
		end_row(&rows);
	}
	PG_RETURN_NULL();
}

/* ---------------------------------------------------------------- the node */

Datum paxoskv_read_stat_syncs(PG_FUNCTION_ARGS)
{
	Rows rows;
	HistogramSum sum;

	begin_rows(&rows, fcinfo);
	if (client_preloaded())
	{
		metrics_sum_syncs(&sum);
		add_histogram(&rows.row, &sum);
		end_row(&rows);
	}
	PG_RETURN_NULL();
}

Datum paxoskv_read_stat_transfers(PG_FUNCTION_ARGS)
{
	Rows rows;

	begin_rows(&rows, fcinfo);
	for (int role = 0; client_preloaded() && role < SNAPSHOT_ROLES; role++)
	{
		uint64 done;
		uint64 failed;
		uint64 bytes;

		metrics_read_transfers((SnapshotRole) role, &done, &failed, &bytes);
		row_add_text_or_null(&rows.row, role == SNAPSHOT_SENDING ? "sending" : "receiving");
		row_add_int64(&rows.row, done);
		row_add_int64(&rows.row, failed);
		row_add_int64(&rows.row, bytes);
		end_row(&rows);
	}
	PG_RETURN_NULL();
}

/* Requests that are under way, or whose bytes the core still needs. */
static uint32 count_requests(void)
{
	uint32 n = 0;

	for (uint32 i = 0; i < paxos_shared->n_requests; i++)
		n += pg_atomic_read_u32(&shmem_request(i)->holds) != 0;
	return n;
}

/* Size of the disk that has the path, and what is free on it for the server's user. */
static void add_disk(RowBuilder *row, const char *path)
{
	struct statvfs disk;

	if (statvfs(path, &disk) == 0)
	{
		row_add_int64(row, (uint64) disk.f_blocks * disk.f_frsize);
		row_add_int64(row, (uint64) disk.f_bavail * disk.f_frsize);
		return;
	}
	row_add_null(row);
	row_add_null(row);
}

Datum paxoskv_read_stat_node(PG_FUNCTION_ARGS)
{
	Rows rows;
	char log_directory[MAXPGPATH];

	begin_rows(&rows, fcinfo);
	if (client_preloaded())
	{
		row_add_int32(&rows.row, count_requests());
		row_add_int32(&rows.row, paxos_shared->n_requests);
		paxoskv_settings_log_directory(log_directory);
		add_disk(&rows.row, log_directory);
		add_disk(&rows.row, DataDir);
		row_add(&rows.row, TimestampTzGetDatum(metrics_reset_at()));
		/* Column is_primary is missing until the extension is updated to 0.4.0. */
		if (rows.row.n < rows.result->setDesc->natts)
			row_add_bool(&rows.row, primary_active_term() != 0);
		/* And this one until 0.8.0.  In physical mode, pg_stat_activity does not list the consensus worker. */
		if (rows.row.n < rows.result->setDesc->natts)
			row_add_int64(&rows.row,
						  (pg_atomic_read_u32(&paxos_shared->consensus_procno) != (uint32) NO_PROC) +
							  (pg_atomic_read_u32(&paxos_shared->apply_procno) != (uint32) NO_PROC));
		end_row(&rows);
	}
	PG_RETURN_NULL();
}

Datum paxos_stat_reset(PG_FUNCTION_ARGS)
{
	client_require_preloaded();
	client_check_session_may_write("paxos_stat_reset()");
	metrics_reset();
	PG_RETURN_VOID();
}

/* ---------------------------------------------------------------- paxoskv.stat_log */

PG_FUNCTION_INFO_V1(paxoskv_read_stat_log);

#define STAT_LOG_COLUMNS 5

Datum paxoskv_read_stat_log(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	RowBuilder row = row_begin(STAT_LOG_COLUMNS);

	client_status(status);
	row_add_int64(&row, status->first_slot);
	row_add_int64(&row, status->last_slot);
	row_add_int64(&row, status->log_bytes);
	row_add_int64_or_null(&row, status->scrub_slot);
	row_add_int64_or_null(&row, (uint64) status->scrubbed_at); /* a timestamptz is an int64 */
	return row_as_result(&row, fcinfo);
}
