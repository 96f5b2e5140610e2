/*
 * logins.c - publishes this node's test logins, and looks up those of any member.
 */
#include "postgres.h"

#include "store/shared/clock.h"
#include "store/shared/logins.h"
#include "store/shared/shmem.h"

/* The prober's only wait without progress is that for a name server. */
#define STUCK_MS 30000

void logins_publish(const struct login_result results[STATE_LOGINS_MAX])
{
	StateBoard *board = &paxos_shared->state;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	memcpy(board->vitals.logins, results, sizeof(board->vitals.logins));
	LWLockRelease(paxos_shared->status_lock);
	pg_atomic_fetch_add_u64(&board->changes, 1);
	shmem_wake_consensus();
}

void logins_note_progress(void)
{
	pg_atomic_write_u64(&paxos_shared->state.vitals.login_prober_ms, clock_ms());
}

void logins_add_own(struct state_details *details)
{
	VitalsBoard *board = &paxos_shared->state.vitals;

	if (clock_ms() > pg_atomic_read_u64(&board->login_prober_ms) + STUCK_MS)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	memcpy(details->logins, board->logins, sizeof(details->logins));
	LWLockRelease(paxos_shared->status_lock);
}

/* Returns NULL unless the node has reported that vital.  A node that is shutting down neither makes nor accepts logins. */
static const struct state_details *find_details(uint32 node_id, Vital vital)
{
	const StateBoard *board = &paxos_shared->state;

	Assert(LWLockHeldByMe(paxos_shared->status_lock));
	for (const NodeState *node = board->nodes; node < board->nodes + board->n_nodes; node++)
		if (node->node_id == node_id && (node->vitals & (vital | VITAL_STOPPING)) == vital)
			return &node->details;
	return NULL;
}

uint64 logins_mark_of(uint32 node_id)
{
	const struct state_details *details;
	uint64 mark;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	details = find_details(node_id, VITAL_ACCEPTS_PROBES);
	mark = details != NULL ? details->reload_mark : 0;
	LWLockRelease(paxos_shared->status_lock);
	return mark;
}

struct login_result logins_between(uint32 from, uint32 to)
{
	struct login_result result = {.node_id = to, .outcome = LOGIN_EXEMPT};
	const struct state_details *prober;
	const struct state_details *target;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	prober = find_details(from, VITAL_PROBES_LOGINS);
	target = find_details(to, VITAL_ACCEPTS_PROBES);
	if (from != to && prober != NULL && target != NULL)
	{
		result.outcome = LOGIN_PENDING;
		for (int i = 0; i < STATE_LOGINS_MAX; i++)
			if (prober->logins[i].node_id == to && prober->logins[i].reload_mark == target->reload_mark)
				result = prober->logins[i];
	}
	LWLockRelease(paxos_shared->status_lock);
	return result;
}

char *logins_printable(const char *text)
{
	char *copy = pstrdup(text);

	for (char *next = copy; *next != '\0'; next++)
		if (IS_HIGHBIT_SET(*next))
			*next = '?';
	return copy;
}
