/*
 * log_flush.c - flushes the log to disk.
 *
 * A thread waits for the disk, and the worker goes on: it answers reads, and a slot is chosen by whichever quorum is durable
 * first, this node in it or not (A4, B3).  Only this node's new commands wait, for a moment, so that the next sync has them all.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

/* How long after a sync its completion is said by itself (D5). */
#define COMPLETION_DELAY_MS 40
/* How long to wait with a full disk before the next try. */
#define FULL_DISK_RETRY_MS 500
/* How long new commands wait for a sync.  Sound disks take a fraction of it. */
#define GATHER_MS 5

static void tell_accepting(ConsensusWorker *consensus)
{
	bool accepting = !consensus->log_full && !consensus->sync_overdue;

	host_note_input(consensus, accepting ? "accepting on" : "accepting off");
	paxos_set_accepting(consensus->core, accepting);
	host_pump_writes(consensus);
}

static void note_space(ConsensusWorker *consensus, enum plog_code code, const struct plog_error *error)
{
	bool full = code == PLOG_NO_SPACE;

	if (full)
		consensus->retry_sync_ms = consensus->now_ms + FULL_DISK_RETRY_MS;
	if (full == consensus->log_full)
		return;
	if (full)
		ereport(LOG,
				(errcode(ERRCODE_DISK_FULL), errmsg("paxoskv log is out of disk space: %s", error->message),
				 errdetail("This node accepts no new entries until space is available.")));
	else
		ereport(LOG, (errmsg("paxoskv log has disk space again")));
	consensus->log_full = full;
	tell_accepting(consensus);
}

static void warn_of_slow_sync(ConsensusWorker *consensus, uint64 took_ms)
{
	if (took_ms <= (uint64) paxoskv_election_timeout / 5)
		return;
	consensus->slow_until_ms = consensus->now_ms + 2 * took_ms + (uint64) paxoskv_election_timeout;
	if (!log_limit_pass(&consensus->slow_syncs, consensus->now_ms, NULL))
		return;
	ereport(
		WARNING,
		(errmsg("paxoskv: a write to the log's disk took %llu ms", (unsigned long long) took_ms),
		 errdetail("This node's clients were delayed as long. Above %llu ms (half of "
				   "paxoskv.election_timeout), the node gives up leadership if the other nodes are faster.",
				   (unsigned long long) paxoskv_election_timeout / 2),
		 errhint("Check the disk that holds paxoskv.log_directory.")));
}

static void begin_sync(ConsensusWorker *consensus)
{
	struct plog_error error;
	enum plog_code code;

	/* With a full disk whatever waits: a record of the log's own may find its place by another way. */
	if (consensus->log_full ? consensus->now_ms < consensus->retry_sync_ms : !plog_dirty(consensus->log))
		return;
	consensus->sync_begun_ms = clock_ms();
	metrics_sync_begins();
	code = plog_begin_sync(consensus->log, &error);
	if (code != PLOG_OK && code != PLOG_NO_SPACE)
		consensus_log_failed(consensus, &error);
	note_space(consensus, code, &error);
	/* The log has waited for the flush of a promise or a new segment. */
	if (clock_ms() > consensus->sync_begun_ms + (uint64) paxoskv_election_timeout / 5)
	{
		warn_of_slow_sync(consensus, clock_ms() - consensus->sync_begun_ms);
		paxos_flushed(consensus->core, clock_ms() - consensus->sync_begun_ms);
	}
}

/* False: it is still under way. */
static bool take_end(ConsensusWorker *consensus, bool wait)
{
	struct plog_error error;
	uint64_t durable;
	uint64 took_ms;
	bool ended;

	if (plog_end_sync(consensus->log, wait, &ended, &durable, &error) != PLOG_OK)
		consensus_log_failed(consensus, &error);
	if (!ended)
		return false;
	took_ms = clock_ms() - consensus->sync_begun_ms;
	warn_of_slow_sync(consensus, took_ms);
	consensus->sync_begun_ms = 0;
	pg_atomic_fetch_add_u64(&paxos_shared->syncs, 1);
	metrics_sync_ended();
	consensus->completion_ms =
		plog_wants_completion(consensus->log) ? consensus->now_ms + COMPLETION_DELAY_MS : 0;
	if (consensus->sync_overdue)
	{
		consensus->sync_overdue = false;
		tell_accepting(consensus);
	}
	paxos_flushed(consensus->core, took_ms);
	if (durable > 0)
	{
		struct paxos_status status;

		host_note_input(consensus, "durable");
		paxos_durable(consensus->core, durable);
		host_pump_writes(consensus);
		paxos_status(consensus->core, &status);
		coalesce_durable(&consensus->coalescer, status.durable_end);
	}
	return true;
}

bool sync_begin(ConsensusWorker *consensus)
{
	if (consensus->sync_begun_ms != 0)
		return false;
	begin_sync(consensus);
	return consensus->sync_begun_ms != 0 && take_end(consensus, false);
}

void sync_poll(ConsensusWorker *consensus)
{
	if (consensus->sync_begun_ms == 0 || take_end(consensus, false))
		return;
	if (!consensus->sync_overdue &&
		consensus->now_ms >= consensus->sync_begun_ms + paxos_overdue_ms(consensus->core))
	{
		consensus->sync_overdue = true;
		tell_accepting(consensus);
	}
}

bool sync_gathers(const ConsensusWorker *consensus)
{
	return consensus->sync_begun_ms != 0 && consensus->now_ms < consensus->sync_begun_ms + GATHER_MS;
}

bool sync_is_slow(const ConsensusWorker *consensus)
{
	return consensus->now_ms < consensus->slow_until_ms ||
		   (consensus->sync_begun_ms != 0 && !sync_gathers(consensus));
}

void sync_all(ConsensusWorker *consensus)
{
	if (consensus->sync_begun_ms != 0)
		take_end(consensus, true);
	begin_sync(consensus);
	if (consensus->sync_begun_ms != 0)
		take_end(consensus, true);
}

void sync_complete_when_idle(ConsensusWorker *consensus)
{
	struct plog_error error;

	if (consensus->completion_ms == 0 || consensus->now_ms < consensus->completion_ms ||
		consensus->sync_begun_ms != 0 || plog_dirty(consensus->log))
		return;
	consensus->completion_ms = 0;
	if (plog_begin_completion(consensus->log, &error) == PLOG_IO)
		consensus_log_failed(consensus, &error);
	metrics_sync_begins();
	if (plog_syncing(consensus->log))
		consensus->sync_begun_ms = clock_ms();
}

uint64 sync_next_deadline(ConsensusWorker *consensus)
{
	/* Nothing will tell of its end: there is no thread, or the log has waited for it by itself. */
	if (consensus->sync_begun_ms != 0 && (consensus->sync_fd < 0 || !plog_syncing(consensus->log)))
		return 0;
	if (sync_gathers(consensus))
		return consensus->sync_begun_ms + GATHER_MS;
	if (consensus->sync_begun_ms != 0)
		return consensus->sync_overdue ? UINT64_MAX
									   : consensus->sync_begun_ms + paxos_overdue_ms(consensus->core);
	if (consensus->log_full)
		return consensus->retry_sync_ms;
	if (plog_dirty(consensus->log))
		return 0;
	/* The next sync says what completed before, too. */
	return consensus->completion_ms != 0 ? consensus->completion_ms : UINT64_MAX;
}
