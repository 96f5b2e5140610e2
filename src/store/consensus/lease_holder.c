/*
 * lease_holder.c - asks for a read lease while this node has readers, and publishes it (section Q of the protocol).
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

/* A lease slows down the whole cluster's writes, so it is returned when nobody has read for this long. */
#define IDLE_MS 5000
/* Each check makes one reader write to shared memory again. */
#define READERS_CHECK_MS 500
/* A shorter lease would only keep the workers busy with renewals. */
#define SHORTEST_MS 20

static uint64 check_due_ms = 0;
static uint64 wanted_until_ms = 0;
static uint32 length_ms = 0; /* as last told to the core */

static bool has_readers(const ConsensusWorker *consensus)
{
	if (consensus->now_ms >= check_due_ms && read_lease_take_readers())
	{
		check_due_ms = consensus->now_ms + READERS_CHECK_MS;
		wanted_until_ms = consensus->now_ms + IDLE_MS;
	}
	return consensus->now_ms < wanted_until_ms;
}

void lease_holder_step(ConsensusWorker *consensus)
{
	/* U28: in physical mode only the primary has current keys, and it leads the log. */
	bool is_wanted =
		paxoskv_read_lease != 0 && !paxoskv_physical && !ending_is_asked() && has_readers(consensus);

	if (consensus->core == NULL || (!is_wanted && length_ms == 0))
		return;
	length_ms = is_wanted ? (uint32) Max(paxoskv_read_lease, SHORTEST_MS) : 0;
	paxos_want_read_lease(consensus->core, length_ms, boot_clock_ms());
	lease_holder_publish(consensus);
}

void lease_holder_note_write(const struct paxos_write *write)
{
	if (length_ms != 0 || write->type != PAXOS_WRITE_APPEND)
		read_lease_note_write(write);
}

void lease_holder_publish(ConsensusWorker *consensus)
{
	struct paxos_read_lease lease;

	paxos_read_lease(consensus->core, &lease);
	read_lease_set(&lease);
}

bool lease_holder_wants_lease(void)
{
	return length_ms != 0;
}
