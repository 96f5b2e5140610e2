/*
 * scrub.c - the old part of the log is read again, a little at a time, once in paxoskv.verify_interval: rot is
 * found while other nodes still have a copy (D7).  A start reads all of it, too.
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/timestamp.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

/* 1.3 MB a second. */
#define PIECE_BYTES (64 * 1024)
#define PIECE_MS 50

struct Scrubbing
{
	uint64 slot; /* the next to be read; 0: nothing is under way */
	uint64 due_ms;
	uint64 finished_ms;
	TimestampTz finished_at;
};

static void finish(ConsensusWorker *consensus)
{
	consensus->scrub->slot = 0;
	consensus->scrub->finished_ms = consensus->now_ms;
	consensus->scrub->finished_at = GetCurrentTimestamp();
	consensus->status_due = true;
}

void scrub_start(ConsensusWorker *consensus)
{
	consensus->scrub = consensus_part(consensus->scrub, sizeof(*consensus->scrub));
	finish(consensus);
}

/* Nothing is read again from a log that is being mended or replaced. */
static bool is_possible(ConsensusWorker *consensus)
{
	return consensus->core != NULL && paxoskv_verify_interval > 0 && !consensus->status.damage.damaged &&
		   plog_restoring(consensus->log) == 0;
}

static uint64 interval_ms(void)
{
	return (uint64) paxoskv_verify_interval * 1000;
}

void scrub_step(ConsensusWorker *consensus)
{
	struct plog_error error;
	enum plog_code code;

	if (!is_possible(consensus))
	{
		consensus->scrub->slot = 0;
		return;
	}
	if (consensus->scrub->slot == 0)
	{
		if (consensus->now_ms < consensus->scrub->finished_ms + interval_ms())
			return;
		consensus->scrub->slot = consensus->status.first_slot;
	}
	if (consensus->now_ms < consensus->scrub->due_ms)
		return;
	consensus->scrub->due_ms = consensus->now_ms + PIECE_MS;
	code = plog_scrub(consensus->log, &consensus->scrub->slot, PIECE_BYTES, &error);
	if (code == PLOG_CORRUPT)
		consensus_log_rotted(&error);
	if (code != PLOG_OK)
		consensus_log_failed(consensus, &error);
	if (consensus->scrub->slot == 0)
		finish(consensus);
}

uint64 scrub_next_deadline(ConsensusWorker *consensus)
{
	if (!is_possible(consensus))
		return UINT64_MAX;
	return consensus->scrub->slot != 0 ? consensus->scrub->due_ms
									   : consensus->scrub->finished_ms + interval_ms();
}

void scrub_describe(ConsensusWorker *consensus, NodeStatus *status)
{
	status->scrub_slot = consensus->scrub->slot;
	status->scrubbed_at = consensus->scrub->finished_at;
}
