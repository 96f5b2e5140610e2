/*
 * compare_logs.c - T3: where the nodes' states differ, whether their logs do, too.
 *
 * What is chosen never changes.  So where two nodes know other entries to be chosen in one slot, acknowledged writes were
 * lost: somebody's log has forgotten what it accepted, and nobody could notice (F6).  This node may be the last one that
 * has them, and its rows must not go before somebody has looked at them.
 *
 * The other nodes are asked one after the other for hashes of what is chosen, from where both logs begin, a few hundred at
 * a time and with rests between, so that their clients notice nothing.  The messages are those of compare_state.c.
 */
#include "postgres.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

#define REST_MS 10
#define ASK_AGAIN_MS 1000
/* Entries of so many bytes, or one, are read at a time. */
#define READ_BYTES (256u << 10)

struct LogComparison
{
	bool wanted;
	uint32 node_id;               /* whose log is compared now; 0: nobody's */
	int place;                    /* on the board, of the one that was compared last */
	uint64 from;                  /* ... from this slot on; 0: it has not answered */
	uint64 through;               /* ... through this one */
	uint64 next_slot;             /* what it is asked for */
	uint64 ask_ms;                /* when */
	struct paxos_slots differing; /* so far */
	uint64 same_from;             /* the latest "from" of those that have nothing else; 0: there are none */
};

/* ---------------------------------------------------------------- this node's log */

bool compare_logs_can(ConsensusWorker *consensus)
{
	return consensus->core != NULL && !consensus->status.damage.damaged;
}

void compare_logs_read(ConsensusWorker *consensus, uint64 slot, struct log_hashes *hashes)
{
	struct paxos_entry entry;
	struct paxos_status status;
	struct plog_error error;
	uint64 bytes = 0;

	paxos_status(consensus->core, &status);
	slot = Max(slot, Max(status.first_slot, plog_first_slot(consensus->log)));
	hashes->first_slot = slot;
	hashes->n = 0;
	for (; slot <= Min(status.chosen, status.durable_end) && hashes->n < LOG_HASHES_MAX && bytes < READ_BYTES;
		 slot++)
	{
		if (plog_read(consensus->log, slot, &entry, &error) != PLOG_OK)
			consensus_log_failed(consensus, &error);
		log_hashes_add(hashes, &entry);
		bytes += entry.length;
	}
}

/* ---------------------------------------------------------------- what came of it */

/* The apply worker, if it has stopped, stores it. */
static void report_lost(ConsensusWorker *consensus)
{
	struct LogComparison *c = consensus->comparison;
	StateBoard *board = &paxos_shared->state;
	char why[DIVERGENCE_MAX];

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->logs = (LogVerdict){.lost = c->differing, .node_id = c->node_id};
	state_board_explain(why);
	LWLockRelease(paxos_shared->status_lock);
	consensus->status_due = true;
	shmem_wake_apply();
	ereport(WARNING, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("paxoskv: acknowledged writes were lost"),
					  errdetail("%s", why), errhint("%s", state_board_advice())));
}

/* Only a node that has stopped has to be told what to do. */
static void report_same(ConsensusWorker *consensus)
{
	struct LogComparison *c = consensus->comparison;
	StateBoard *board = &paxos_shared->state;
	bool older_unknown = c->same_from > consensus->config.base.slot + 1;

	if (c->same_from == 0 || board->logs.same_from != 0 || pg_atomic_read_u32(&board->diverged) == 0)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->logs.same_from = c->same_from;
	board->logs.older_unknown = older_unknown;
	LWLockRelease(paxos_shared->status_lock);
	ereport(LOG, (errmsg("paxoskv: this node's log matches the other nodes' logs from slot %llu on",
						 (unsigned long long) c->same_from),
				  older_unknown
					  ? errdetail("Earlier entries have been trimmed on some nodes and cannot be compared.")
					  : 0,
				  errhint("%s", state_board_advice())));
}

/* ---------------------------------------------------------------- node after node */

NodeState *state_find_node(uint32 node_id)
{
	StateBoard *board = &paxos_shared->state;

	for (int i = 0; i < board->n_nodes; i++)
		if (board->nodes[i].node_id == node_id)
			return &board->nodes[i];
	return NULL;
}

static bool answers(const NodeState *node)
{
	return node != NULL && node->connected && node->compares_logs &&
		   node->node_id != (uint32) paxoskv_node_id;
}

static void begin_next(ConsensusWorker *consensus)
{
	struct LogComparison *c = consensus->comparison;
	const StateBoard *board = &paxos_shared->state;

	c->node_id = 0;
	for (int i = 0; i < board->n_nodes && c->node_id == 0; i++)
	{
		c->place = (c->place + 1) % board->n_nodes;
		if (answers(&board->nodes[c->place]) && !board->nodes[c->place].logs_compared)
			c->node_id = board->nodes[c->place].node_id;
	}
	c->from = 0;
	c->next_slot = 1;
	c->through = consensus->chosen;
	c->differing = (struct paxos_slots){0};
	if (c->node_id == 0)
		report_same(consensus);
}

static void finish(ConsensusWorker *consensus)
{
	struct LogComparison *c = consensus->comparison;

	if (c->differing.first != 0)
		report_lost(consensus);
	else
	{
		state_find_node(c->node_id)->logs_compared = true;
		c->same_from = Max(c->same_from, c->from);
	}
	c->node_id = 0;
}

void compare_logs_answered(ConsensusWorker *consensus, const struct state_message *message)
{
	static struct log_hashes own;
	struct LogComparison *c = consensus->comparison;

	if (c->node_id != message->from || message->log.first_slot < c->next_slot || !compare_logs_can(consensus))
		return;
	if (message->log.n == 0 && message->log.first_slot <= c->through)
	{
		/* It may not have heard yet that more is chosen: another one's turn.  But where it has something else, it lacks that. */
		c->differing.last = c->through;
		if (c->differing.first != 0)
			report_lost(consensus);
		c->node_id = 0;
		return;
	}
	compare_logs_read(consensus, message->log.first_slot, &own);
	c->next_slot = own.first_slot;
	if (own.first_slot == message->log.first_slot)
		c->next_slot += log_compare(&own, &message->log, &c->differing);
	if (c->from == 0 || own.first_slot != message->log.first_slot)
		c->from = own.first_slot;
	c->ask_ms = consensus->now_ms + REST_MS;
	if (c->next_slot > c->through)
		finish(consensus);
}

/* ---------------------------------------------------------------- step */

void compare_logs_if(ConsensusWorker *consensus, bool differs)
{
	StateBoard *board = &paxos_shared->state;

	if (differs == consensus->comparison->wanted && (differs || board->logs.lost.first == 0))
		return;
	*consensus->comparison = (struct LogComparison){.wanted = differs};
	if (differs)
		return;
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < board->n_nodes; i++)
		board->nodes[i].logs_compared = false;
	/* Else the apply worker has just said what it had stored. */
	if (pg_atomic_read_u32(&board->diverged) == 0)
		memset(&board->logs, 0, sizeof(board->logs));
	LWLockRelease(paxos_shared->status_lock);
	consensus->status_due = true;
}

static bool is_under_way(ConsensusWorker *consensus)
{
	return consensus->comparison->wanted && paxos_shared->state.logs.lost.first == 0 &&
		   compare_logs_can(consensus);
}

uint32 compare_logs_ask(ConsensusWorker *consensus)
{
	struct LogComparison *c = consensus->comparison;

	if (!is_under_way(consensus) || consensus->now_ms < c->ask_ms)
		return 0;
	c->ask_ms = consensus->now_ms + ASK_AGAIN_MS;
	if (c->node_id == 0 || !answers(state_find_node(c->node_id)))
		begin_next(consensus);
	return c->node_id;
}

uint64 compare_logs_question(ConsensusWorker *consensus, uint32 node_id)
{
	return is_under_way(consensus) && consensus->comparison->node_id == node_id
			   ? consensus->comparison->next_slot
			   : 0;
}

uint64 compare_logs_next_deadline(ConsensusWorker *consensus)
{
	return is_under_way(consensus) ? consensus->comparison->ask_ms : UINT64_MAX;
}

void compare_logs_start(ConsensusWorker *consensus)
{
	consensus->comparison = consensus_part(consensus->comparison, sizeof(*consensus->comparison));
}
