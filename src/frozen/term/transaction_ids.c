/*
 * transaction_ids.c - skips a secondary's transaction IDs up to the ceiling that the primary's commits have set (M49).
 *
 * PostgreSQL has no function for that, so this does for a range of IDs what GetNewTransactionId() does for one.
 */
#include "postgres.h"

#include "access/clog.h"
#include "access/commit_ts.h"
#include "access/subtrans.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "storage/pmsignal.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "frozen/term/transaction_ids.h"
#include "store/catalog/system_catalogs.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"

#define IDS_PER_CLOG_PAGE ((uint64) BLCKSZ * 4)
/* A hot standby takes the IDs of a step for running transactions until it has read the step's record, and has room for only so many. */
#define STEP_IDS 1024
#define LEAP_IDS (8 * IDS_PER_CLOG_PAGE)
#define STEPS_PER_TURN 256
/* Only a node that is new, or was away for long, is further behind than this. */
#define FAR_IDS (16 * 1024 * 1024)
#define AUTOVACUUM_REQUEST_MS 1000

typedef struct Gap
{
	uint64 length;     /* how many IDs remain to be skipped */
	bool needs_vacuum; /* PostgreSQL wants old rows frozen */
	bool awaits_vacuum;
} Gap;

/*
 * A node that is far behind goes on until halfway between forced autovacuums and PostgreSQL's warnings.  One that keeps pace goes on until
 * the warnings, because the primary's rows may be just as old.
 */
static Gap measure_gap(void)
{
	/* The primary's own ceiling is meant for the others.  It is read first, because the node may become the primary at any moment. */
	uint64 ceiling = primary_read_view().xid_ceiling;
	bool is_primary = pg_atomic_read_u64(&primary_board->active_term) != 0;
	Gap gap = {0};
	TransactionId limit;
	uint64 next;

	LWLockAcquire(XidGenLock, LW_SHARED);
	next = U64FromFullTransactionId(TransamVariables->nextXid);
	gap.length = !is_primary && next < ceiling ? ceiling - next : 0;
	limit = TransamVariables->xidWarnLimit;
	if (gap.length > FAR_IDS)
		limit -= (limit - TransamVariables->xidVacLimit) / 2;
	gap.needs_vacuum = gap.length > 0 && (int32) (TransamVariables->xidVacLimit - (uint32) next) <= 0;
	gap.awaits_vacuum = gap.length > 0 && (int32) (limit - (uint32) next) < (int32) LEAP_IDS;
	LWLockRelease(XidGenLock);
	return gap;
}

const char *xids_obstacle(void)
{
	Gap gap = measure_gap();

	if (gap.awaits_vacuum)
		return "This node's transaction IDs cannot catch up with the primary's until VACUUM has frozen the "
			   "old rows of all "
			   "databases. Old transactions, prepared transactions and replication slots can prevent that.";
	return gap.length > STEP_IDS * STEPS_PER_TURN
			   ? "This node's transaction IDs are catching up with the primary's."
			   : NULL;
}

/* A leap saves four bytes of WAL per ID, but would stop a hot standby, and leave holes in pg_commit_ts. */
static bool may_leap(void)
{
	return !XLogArchivingActive() && !track_commit_timestamp &&
		   catalog_query("SELECT 1 FROM pg_replication_slots WHERE slot_type = 'physical' UNION ALL "
						 "SELECT 1 FROM pg_stat_activity WHERE backend_type = 'walsender' AND datid IS NULL",
						 NULL) == NIL;
}

/* Returns how many IDs it has listed.  A leap lists none, and ends at a page boundary, where the next ID initializes its own pages. */
static int advance_counter(bool leaps, TransactionId skipped[STEP_IDS])
{
	uint64 id;
	uint64 end;
	int n = 0;

	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	id = U64FromFullTransactionId(TransamVariables->nextXid);
	end = leaps ? id - id % IDS_PER_CLOG_PAGE + LEAP_IDS : id + STEP_IDS;
	for (; id < end; id += leaps ? IDS_PER_CLOG_PAGE - id % IDS_PER_CLOG_PAGE : 1)
	{
		ExtendCLOG((TransactionId) id);
		if (leaps || !TransactionIdIsNormal((TransactionId) id))
			continue;
		ExtendCommitTs((TransactionId) id);
		ExtendSUBTRANS((TransactionId) id);
		skipped[n++] = (TransactionId) id;
	}
	/* This passes over the special IDs at the start of an epoch. */
	TransamVariables->nextXid = FullTransactionIdFromU64(end - 1);
	FullTransactionIdAdvance(&TransamVariables->nextXid);
	LWLockRelease(XidGenLock);
	return n;
}

/*
 * The skipped IDs are logged as the subtransactions of an aborted transaction.  Its own ID comes after them, so that its end also advances
 * the bounds of new snapshots, and crash recovery the counter.
 */
static void skip_ids(bool leaps)
{
	TransactionId skipped[STEP_IDS];
	int n;

	StartTransactionCommand();
	n = advance_counter(leaps, skipped);
	(void) GetTopTransactionId();
	START_CRIT_SECTION();
	(void) XactLogAbortRecord(GetCurrentTimestamp(), n, skipped, 0, NULL, 0, NULL, 0, InvalidTransactionId,
							  NULL);
	END_CRIT_SECTION();
	AbortCurrentTransaction();
}

void xids_keep_pace(void)
{
	static uint64 requested_ms = 0;
	MemoryContext context = CurrentMemoryContext;
	Gap gap = measure_gap();
	bool leaps = false;

	/* PostgreSQL itself only asks when it assigns a multiple of 65,536. */
	if (gap.needs_vacuum && clock_ms() >= requested_ms + AUTOVACUUM_REQUEST_MS)
	{
		requested_ms = clock_ms();
		SendPostmasterSignal(PMSIGNAL_START_AUTOVAC_LAUNCHER);
	}
	if (gap.length > FAR_IDS && !gap.awaits_vacuum)
	{
		worker_begin_transaction("advancing the transaction IDs");
		leaps = may_leap();
		worker_end_transaction();
	}
	for (int i = 0; i < STEPS_PER_TURN && gap.length > 0 && !gap.awaits_vacuum; i++, gap = measure_gap())
		skip_ids(leaps && gap.length > FAR_IDS);
	MemoryContextSwitchTo(context);
}
