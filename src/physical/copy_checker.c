/*
 * copy_checker.c - the background worker that compares this node's data with that of the others, and copies the shared slots.
 *
 * A standby compares itself with the primary, and the primary with each standby.  This is a process of its own, because a server with many
 * files needs seconds for that.  comparison.c finds the differences, and the steward draws the consequences.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "storage/proc.h"

#include "pg_compat.h"
#include "physical/apply_delay.h"
#include "physical/board.h"
#include "physical/comparison.h"
#include "physical/copy_verdict.h"
#include "physical/initial_sizes.h"
#include "physical/slots.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

#define TURN_MS 100
#define BUSY_TURN_MS 10
#define INTERVAL_MS 30000
#define UNDECIDED_INTERVAL_MS 1000
/* Regular comparisons take at most one part in this many of the time. */
#define PAUSE_FACTOR 100
/* A node that cannot be asked, as for lack of connections, must not keep this one from serving. */
#define ATTEMPTS_MAX 3
#define RETRY_MS 500

typedef struct CopyChecker
{
	uint64 term; /* of the last comparison */
	uint64 due_ms;
	int n_failures;
	uint64 stored_ms; /* when a node first stored this one's WAL, or 0 */
} CopyChecker;

/* A comparison waits for the other node's replay, which a replica may delay (U57). */
static bool can_catch_up(const struct control *control, uint32 node_id)
{
	int place = control_place(control, node_id);

	return place >= 0 && (((control->voters.places | control->next_voters.places) >> place & 1) != 0 ||
						  control_has_flag(control, place, REPORT_IS_READY));
}

/* Returns the IDs of the nodes whose WAL is certain to be of this node's history. */
static List *find_peers(const struct control *control)
{
	List *peers = NIL;
	SendersBoard senders;
	TimeLineID timeline;
	bool is_streaming;

	if (!control->is_established || !physical_is_current(control))
		return NIL;
	SpinLockAcquire(&physical_board->receiver.mutex);
	is_streaming = physical_board->receiver.is_streaming && !physical_board->receiver.is_storing;
	SpinLockRelease(&physical_board->receiver.mutex);
	if (RecoveryInProgress() && is_streaming && GetXLogReplayRecPtr(&timeline) != 0 &&
		timeline == control->term)
		return list_make1_oid(control->primary_id);
	SpinLockAcquire(&physical_board->senders.mutex);
	senders = physical_board->senders;
	SpinLockRelease(&physical_board->senders.mutex);
	for (int i = 0; i < PAXOS_MAX_MEMBERS && senders.term == control->term; i++)
		if (!senders.senders[i].is_stored && can_catch_up(control, senders.senders[i].node_id))
			peers = lappend_oid(peers, senders.senders[i].node_id);
	return peers;
}

/* U48: a primary that only voters without data follow has nobody to compare with, but a standby may be about to connect. */
static bool has_waited_for_standby(CopyChecker *checker)
{
	bool is_stored = false;

	SpinLockAcquire(&physical_board->senders.mutex);
	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		is_stored |= physical_board->senders.senders[i].is_stored;
	SpinLockRelease(&physical_board->senders.mutex);
	if (is_stored && checker->stored_ms == 0)
		checker->stored_ms = clock_ms();
	return is_stored && clock_ms() > checker->stored_ms + (ATTEMPTS_MAX - 1) * RETRY_MS;
}

/* Returns the first result that has a finding, or else one that has a failure. */
static Comparison compare_with(const struct control *control, List *peers, uint32 *node_id)
{
	Comparison worst = {0};
	ListCell *cell;

	foreach (cell, peers)
	{
		Comparison result = comparison_run(control, lfirst_oid(cell));

		if (result.finding != NULL)
			return result;
		worst.undecided = list_concat(worst.undecided, result.undecided);
		if (result.failure == NULL)
			continue;
		worst.failure = result.failure;
		worst.must_wait = result.must_wait;
		*node_id = lfirst_oid(cell);
	}
	return worst;
}

static void check(CopyChecker *checker, const struct control *control, List *peers)
{
	uint64 begun_ms = clock_ms();
	uint32 node_id = 0;
	Comparison result = compare_with(control, peers, &node_id);
	uint64 duration_ms = result.failure == NULL ? clock_ms() - begun_ms : 0;
	uint64 interval_ms = INTERVAL_MS;

	checker->term = control->term;
	checker->due_ms = clock_ms() + RETRY_MS;
	if (result.finding != NULL)
		copy_note_finding(result.finding);
	else if (result.must_wait || (result.failure != NULL && ++checker->n_failures < ATTEMPTS_MAX))
		return;
	else if (result.failure != NULL)
		ereport(LOG, (errmsg("paxoskv could not compare its data with that of node %u", node_id),
					  errdetail_internal("%s", result.failure)));
	else if (initial_sizes_keep(result.undecided))
		interval_ms = UNDECIDED_INTERVAL_MS;
	checker->n_failures = 0;
	checker->due_ms = clock_ms() + Max(interval_ms, PAUSE_FACTOR * duration_ms);
	copy_note_checked();
	copy_end_wait(duration_ms);
}

static long take_turn(void *state, bool has_new_settings)
{
	CopyChecker *checker = state;
	const struct control *control = physical_read_control();
	bool is_wanted = copy_check_is_wanted();
	List *peers;

	copy_reread_verdict();
	if ((peers = copy_is_incomplete() ? NIL : find_peers(control)) == NIL || apply_delay_is_in_effect())
	{
		if (paxoskv_witness || apply_delay_is_in_effect() || has_waited_for_standby(checker))
			copy_note_checked();
		if (is_wanted)
			copy_end_wait(0);
	}
	else if (clock_ms() >= checker->due_ms || control->term != checker->term ||
			 (is_wanted && checker->n_failures == 0))
		check(checker, control, peers);
	slot_copies_maintain(control, list_member_oid(peers, control->primary_id));
	if (copy_is_unchecked() && control->voters.size > 1)
		return BUSY_TURN_MS;
	/* Once the data has been compared in this term, anything more urgent than the slots sets the latch. */
	return peers != NIL && checker->term == control->term && !copy_check_is_wanted() ? SLOT_COPIES_INTERVAL_MS
																					 : TURN_MS;
}

void paxoskv_copy_checker_main(Datum argument)
{
	static CopyChecker checker;

	worker_start(NULL);
	/* See paxoskv_wal_keeper_main(). */
	InitProcessPhase2();
	pg_atomic_write_u32(&physical_board->copy.checker_procno, (uint32) compat_my_procno());
	worker_loop(take_turn, &checker);
}
