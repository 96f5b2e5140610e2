/*
 * replay.c - watches a standby's replay, on which the time of a failover depends.
 *
 * A node votes only after it has replayed all of its WAL (U3), and acknowledges the next primary's commits only after it has replayed the
 * fork.  So a failover lasts until the slowest voter of a majority has worked off its backlog.  Each standby estimates how long it would
 * need, and tells the others with its vitals.  If that approaches paxoskv.max_replay_backlog, the standby first cancels the queries that
 * are in the way, and the primary then delays commits.
 */
#include "postgres.h"

#include <signal.h>
#include <time.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "executor/instrument.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "physical/apply_delay.h"
#include "physical/board.h"
#include "physical/node_file.h"
#include "physical/postmaster.h"
#include "physical/replay.h"
#include "physical/term/term.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* How long replay may be blocked before the readers are terminated, before all clients are, and before the server restarts. */
#define CANCEL_GRACE_MS 300
#define CLIENT_GRACE_MS 1000
#define RESTART_GRACE_MS 10000

/* The cost of replay is averaged over about this much WAL, and begins as if that little had been replayed at 100 MB/s. */
#define COST_WINDOW_BYTES (128.0 * 1024 * 1024)
#define FIRST_COST_BYTES (1024.0 * 1024)
#define FIRST_COST_MS 10.0
/* With less WAL in a turn, the time goes into waking up instead of replaying. */
#define SAMPLE_BYTES_MIN (128 * 1024)
/* Delaying commits cannot help a replay that has stood still for this long. */
#define STALL_MS 2000
/* See replay_is_delayed(). */
#define DELAY_MEMORY_MS 10000
/* At the limit, a transaction with that much WAL is delayed by the maximum. */
#define COMMIT_DELAY_MAX_MS 1000
#define FULL_DELAY_BYTES UINT64CONST(65536)

/* ---------------------------------------------------------------- the startup process */

static void (*next_startup)(void);

static void note_startup_process(void)
{
	pg_atomic_write_u32(&physical_board->replay_procno, (uint32) compat_my_procno());
	if (next_startup != NULL)
		next_startup();
}

void replay_install(void)
{
	next_startup = RmgrTable[RM_XACT_ID].rm_startup;
	RmgrTable[RM_XACT_ID].rm_startup = note_startup_process;
}

static uint32 wait_event(void)
{
	int procno = (int) pg_atomic_read_u32(&physical_board->replay_procno);

	return procno != NO_PROC && RecoveryInProgress() ? shmem_wait_event_of(procno) : 0;
}

static bool is_conflict(uint32 event)
{
	return event == WAIT_EVENT_RECOVERY_CONFLICT_SNAPSHOT ||
		   event == WAIT_EVENT_RECOVERY_CONFLICT_TABLESPACE || wait_is_of_class(event, PG_WAIT_LOCK) ||
		   wait_is_of_class(event, PG_WAIT_BUFFERPIN);
}

/* Any wait may be for a client, unless it is known to be for a disk or for another process's I/O, for WAL, for the checkpointer or for the operator. */
static bool may_wait_for_client(uint32 event)
{
	return event != 0 && !wait_is_of_class(event, PG_WAIT_IO) && !wait_is_of_class(event, PG_WAIT_ACTIVITY) &&
		   !wait_is_of_class(event, PG_WAIT_TIMEOUT) && !wait_is_of_class(event, PG_WAIT_EXTENSION) &&
		   !wait_is_of_class(event, PG_WAIT_LWLOCK) && event != WAIT_EVENT_BUFFER_IO &&
		   event != WAIT_EVENT_CHECKPOINT_START && event != WAIT_EVENT_CHECKPOINT_DONE &&
		   event != WAIT_EVENT_RECOVERY_PAUSE;
}

bool replay_awaits_snapshot(void)
{
	return wait_event() == WAIT_EVENT_RECOVERY_CONFLICT_SNAPSHOT;
}

bool replay_is_held(void)
{
	return is_conflict(wait_event()) || GetRecoveryPauseState() != RECOVERY_NOT_PAUSED;
}

/* Replay also works between two delays, and is paused for a rescue. */
bool replay_is_delayed(void)
{
	static uint64 waited_ms = 0;

	if (wait_event() == WAIT_EVENT_RECOVERY_APPLY_DELAY || GetRecoveryPauseState() != RECOVERY_NOT_PAUSED)
		waited_ms = clock_ms();
	return apply_delay_is_in_effect() && waited_ms != 0 && clock_ms() < waited_ms + DELAY_MEMORY_MS;
}

bool replay_awaits_stream(void)
{
	return wait_event() == WAIT_EVENT_RECOVERY_WAL_STREAM;
}

/* ---------------------------------------------------------------- clearing the way */

/* Relays are in no transaction, so they are spared.  A reader that is waiting for its client ignores a cancel request. */
static void cancel_readers(bool terminates)
{
	for (VirtualTransactionId *reader = GetConflictingVirtualXIDs(InvalidTransactionId, InvalidOid);
		 VirtualTransactionIdIsValid(*reader); reader++)
	{
		pid_t pid = CancelVirtualTransaction(*reader, PROCSIG_RECOVERY_CONFLICT_SNAPSHOT);

		if (pid != 0 && terminates)
			(void) kill(pid, SIGTERM);
	}
}

/* The sessions have the first PGPROCs, and the WAL senders the last.  A backup whose client has stalled is in no transaction either. */
static void terminate_clients(void)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		/* Before PostgreSQL 17, a free PGPROC keeps its last process ID, but not the owner of its latch. */
		pid_t pid = GetPGProcByNumber(i)->procLatch.owner_pid;

		if (pid != 0 && (i < MaxConnections || i >= MaxBackends - max_wal_senders) &&
			pg_atomic_read_u32(&primary_board->backends[i].follows_term) == 0)
			(void) kill(pid, SIGTERM);
	}
}

bool replay_clear_way(bool is_awaited)
{
	static XLogRecPtr blocked_lsn = InvalidXLogRecPtr;
	static uint64 since_ms = 0;
	static uint64 seen_ms = 0;
	XLogRecPtr lsn = GetXLogReplayRecPtr(NULL);
	uint32 event = wait_event();
	uint64 now_ms = clock_ms();

	/* Replay would fail at once.  The WAL keeper restarts the server instead. */
	if (GetRecoveryPauseState() != RECOVERY_NOT_PAUSED && !postmaster_lacks_resources())
		SetRecoveryPause(false);
	if (!may_wait_for_client(event))
		return true;
	/* Replay polls during a conflict, so a single call that finds it running does not end the wait. */
	if (lsn != blocked_lsn || now_ms > seen_ms + CLIENT_GRACE_MS)
		since_ms = now_ms;
	blocked_lsn = lsn;
	seen_ms = now_ms;
	if (is_conflict(event))
		cancel_readers(now_ms > since_ms + CANCEL_GRACE_MS);
	if (is_awaited && now_ms > since_ms + CLIENT_GRACE_MS)
		terminate_clients();
	return now_ms <= since_ms + RESTART_GRACE_MS;
}

/* ---------------------------------------------------------------- this node's backlog */

typedef struct Sample
{
	uint64 ms;
	double cpu_ms; /* of the startup process */
	XLogRecPtr replayed;
	XLogRecPtr stored; /* the end of a record that this node has, or "replayed" */
	bool is_held;      /* by a pause or a conflict, which a failover would end */
} Sample;

static double read_cpu_ms(void)
{
	int procno = (int) pg_atomic_read_u32(&physical_board->replay_procno);
	pid_t pid = procno != NO_PROC ? GetPGProcByNumber(procno)->pid : 0;
	struct timespec time;
	clockid_t clock;

	if (pid == 0 || clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &time) != 0)
		return 0;
	return (double) time.tv_sec * 1000 + (double) time.tv_nsec / 1000000;
}

/* A node that has nothing more to replay may still have noted a later position, as one does that has lost WAL. */
static Sample take_sample(void)
{
	Sample sample = {.ms = clock_ms(), .cpu_ms = read_cpu_ms(), .is_held = replay_is_held()};
	struct wal_position acknowledged = node_file->acknowledged;
	TimeLineID timeline;
	bool is_parked;

	SpinLockAcquire(&physical_board->receiver.mutex);
	is_parked = physical_board->receiver.is_parked;
	SpinLockRelease(&physical_board->receiver.mutex);
	sample.stored = sample.replayed = GetXLogReplayRecPtr(&timeline);
	if (!is_parked && sample.replayed != InvalidXLogRecPtr && acknowledged.timeline >= timeline)
		sample.stored = Max(sample.replayed, acknowledged.lsn);
	return sample;
}

/*
 * Returns the time that a byte of WAL takes.  While replay is busy, the clock shows that, including its waits for the disk and the CPU.  While
 * it keeps up, only its CPU time does.
 */
static double update_cost(const Sample *last, const Sample *now)
{
	static double bytes = FIRST_COST_BYTES;
	static double ms = FIRST_COST_MS;
	bool was_busy = now->replayed < last->stored && !last->is_held && !now->is_held;

	if (last->replayed != InvalidXLogRecPtr &&
		now->replayed > last->replayed + (was_busy ? 0 : SAMPLE_BYTES_MIN))
	{
		double kept = Min(1, COST_WINDOW_BYTES / bytes);

		bytes = bytes * kept + (double) (now->replayed - last->replayed);
		ms = ms * kept + (was_busy ? (double) (now->ms - last->ms) : Max(0, now->cpu_ms - last->cpu_ms));
	}
	return ms / bytes;
}

/* The primary's WAL that has yet to arrive counts too, because another voter may have it. */
static void measure_backlog(const struct control *control)
{
	static Sample last;
	static uint64 moved_ms = 0;
	VitalsBoard *board = &paxos_shared->state.vitals;
	int own = control_place(control, (uint32) paxoskv_node_id);
	Sample now = take_sample();
	XLogRecPtr end = Max(now.stored, control_primary_lsn(control));
	uint64 backlog_ms = (uint64) (update_cost(&last, &now) * (double) (end - now.replayed));
	bool is_late = own >= 0 && (control->next_voters.places >> own & 1) != 0 &&
				   paxoskv_max_replay_backlog > 0 && backlog_ms >= (uint64) paxoskv_max_replay_backlog / 2;

	if (now.replayed != last.replayed || now.replayed == now.stored || now.is_held)
		moved_ms = now.ms;
	last = now;
	pg_atomic_write_u64(&board->backlog_ms, now.replayed != InvalidXLogRecPtr ? backlog_ms : 0);
	pg_atomic_write_u64(&board->stall_ms, now.ms >= moved_ms + STALL_MS ? now.ms - moved_ms : 0);
	if (is_late && now.is_held)
		(void) replay_clear_way(false);
}

/* ---------------------------------------------------------------- the voters' backlogs */

typedef struct Backlog
{
	uint32 node_id;
	uint64 ms;
} Backlog;

static int compare_backlogs(const void *a, const void *b)
{
	return (((const Backlog *) a)->ms > ((const Backlog *) b)->ms) -
		   (((const Backlog *) a)->ms < ((const Backlog *) b)->ms);
}

/*
 * A node that is catching up has its backlog from an absence, and slowing the primary for that would turn a restart into an outage.  Nor would
 * it help a node whose replay has stalled, or is still being held because the limit is higher there.
 */
static bool keeps_pace(const NodeState *node)
{
	return (node->vitals & (VITAL_STREAMS | VITAL_CATCHES_UP | VITAL_REPLAY_BLOCKED)) == VITAL_STREAMS &&
		   node->details.stall_ms == 0;
}

/* Returns the slowest of the fastest voters that a failover needs, or a node ID of 0 if there are too few. */
static Backlog find_slowest(const struct control *control, bool only_paced)
{
	const StateBoard *board = &paxos_shared->state;
	uint32 voters = control->next_voters.places & physical_live_places(control);
	/* The winner of an election counts for the majority that establishes its term. */
	uint32 needed =
		control->next_voters.size / 2 + (control->primary_id != 0 && !control->is_established ? 0 : 1);
	Backlog backlogs[PAXOS_MAX_MEMBERS];
	uint32 n = 0;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (const NodeState *node = board->nodes; node < board->nodes + board->n_nodes; node++)
	{
		int place = control_place(control, node->node_id);

		if (place >= 0 && (voters >> place & 1) != 0 && node->node_id != control->primary_id &&
			(node->vitals & VITAL_CLONES) == 0 && !control_has_flag(control, place, REPORT_IS_DAMAGED) &&
			(!only_paced || keeps_pace(node)))
			backlogs[n++] = (Backlog){node->node_id, node->details.backlog_ms + node->details.stall_ms};
	}
	LWLockRelease(paxos_shared->status_lock);
	qsort(backlogs, n, sizeof(Backlog), compare_backlogs);
	return needed > 0 && n >= needed ? backlogs[needed - 1] : (Backlog){0};
}

uint32 replay_find_awaited(uint64 *replay_ms)
{
	Backlog slowest = find_slowest(physical_read_control(), false);

	*replay_ms = slowest.ms;
	return slowest.node_id;
}

/*
 * The delay begins at three quarters of the limit, and reaches its maximum at the limit.  It grows with the square, so that there is a wide
 * range of the short delays that a load of small transactions needs.
 */
static uint32 choose_commit_delay_ms(const struct control *control)
{
	double excess;

	if (paxoskv_max_replay_backlog <= 0 || !control->is_established)
		return 0;
	excess = 4 * (double) find_slowest(control, true).ms / paxoskv_max_replay_backlog - 3;
	return excess <= 0 ? 0 : (uint32) (Min(1, excess * excess) * COMMIT_DELAY_MAX_MS);
}

void replay_watch(void)
{
	const struct control *control = physical_read_control();

	if (paxoskv_witness)
		return;
	if (RecoveryInProgress())
		measure_backlog(control);
	else
	{
		pg_atomic_write_u64(&paxos_shared->state.vitals.backlog_ms, 0);
		pg_atomic_write_u64(&paxos_shared->state.vitals.stall_ms, 0);
		pg_atomic_write_u32(&physical_board->commit_delay_ms, choose_commit_delay_ms(control));
	}
}

/*
 * The delay is in proportion to the session's WAL since its last commit.  A small transaction adds little to the backlog, and would keep
 * others waiting for its row locks.  It can still be canceled meanwhile.
 */
void replay_pace_commit(void)
{
	static uint64 paced_bytes = 0;
	uint64 bytes = Min(pgWalUsage.wal_bytes - paced_bytes, FULL_DELAY_BYTES);
	uint64 delay_ms = pg_atomic_read_u32(&physical_board->commit_delay_ms) * bytes / FULL_DELAY_BYTES;

	paced_bytes = pgWalUsage.wal_bytes;
	if (delay_ms == 0)
		return;
	for (uint64 until_ms = clock_ms() + delay_ms; request_time_left(until_ms) > 0;)
		term_sleep(request_time_left(until_ms));
}
