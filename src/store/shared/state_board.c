/*
 * state_board.c - why this node's state is not the cluster's, and what to do about it, in words.
 *
 * Usually its rows are wrong, and another node's are to take their place.  Not so where acknowledged writes were lost: this
 * node may be the only one that still has them.
 */
#include "postgres.h"

#include "store/shared/shmem.h"

/* It is read again after a restart, when the other logs may no longer have what it rests on. */
#define LOST_WRITES                                                                                          \
	"Acknowledged writes were lost: what was chosen in slots %llu to %llu is in this node's log and not in " \
	"that of node %u."

void state_board_explain(char text[DIVERGENCE_MAX])
{
	const StateBoard *board = &paxos_shared->state;
	const LogVerdict *logs = &board->logs;
	int n = 0;

	if (logs->lost.first != 0)
		n = snprintf(text, DIVERGENCE_MAX, LOST_WRITES "%s", (unsigned long long) logs->lost.first,
					 (unsigned long long) logs->lost.last, logs->node_id,
					 board->divergence[0] != '\0' ? " " : "");
	strlcpy(text + n, board->divergence, DIVERGENCE_MAX - n);
}

void state_board_recall(const char *text)
{
	StateBoard *board = &paxos_shared->state;
	unsigned long long first;
	unsigned long long last;
	unsigned int node_id;
	int n = 0;

	memset(&board->logs, 0, sizeof(board->logs));
	if (sscanf(text, LOST_WRITES "%n", &first, &last, &node_id, &n) == 3 && n > 0)
		board->logs = (LogVerdict){.lost = {first, last}, .node_id = node_id};
	text += n;
	text += *text == ' ';
	strlcpy(board->divergence, text, sizeof(board->divergence));
}

char *state_board_advice(void)
{
	LogVerdict logs;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	logs = paxos_shared->state.logs;
	LWLockRelease(paxos_shared->status_lock);
	if (logs.lost.first != 0)
		return psprintf("Keep this node's data and log, and do not call paxos_resync() here: it would "
						"discard the writes that the other nodes lost. First compare the output of "
						"paxos_log(%llu) here and on node %u, and repeat the missing writes on that node.",
						(unsigned long long) logs.lost.first, logs.node_id);
	if (logs.same_from != 0 && logs.older_unknown)
		return psprintf(RESYNC_ADVICE " The logs match from slot %llu on; older writes cannot be compared.",
						(unsigned long long) logs.same_from);
	if (logs.same_from != 0)
		return pstrdup(RESYNC_ADVICE);
	return pstrdup(
		"Do not call paxos_resync() on this node until it has compared its log with the other nodes' logs; "
		"the server log will show the result. If all nodes have stopped, see paxos_recover().");
}
