/*
 * rounds.c - reads the nodes' progress in a comparison, and decides which round comes next (M24).
 */
#include "postgres.h"

#include "frozen/logical/board.h"
#include "store/client/members.h"
#include "frozen/logical/keeper/rounds.h"
#include "serving/term/term.h"
#include "store/shared/settings.h"

/* After this many attempts at a round, the comparison continues without the secondaries that have not finished it. */
#define ATTEMPTS_MAX 6
#define ROUND_FIELDS 12

/* ---------------------------------------------------------------- a round as text */

char *round_text(const Round *round)
{
	const uint64 fields[ROUND_FIELDS] = {round->slot,          round->start,   round->base,
										 round->first,         round->last,    round->attempt,
										 round->state,         round->loads,   round->base_sum.low,
										 round->base_sum.high, round->sum.low, round->sum.high};
	char *text = psprintf(UINT64_FORMAT, fields[0]);

	for (int i = 1; i < ROUND_FIELDS; i++)
		text = psprintf("%s " UINT64_FORMAT, text, fields[i]);
	return text;
}

Round round_parse(const char *text)
{
	char *rest = unconstify(char *, text);
	uint64 fields[ROUND_FIELDS];

	if (text == NULL || text[0] == '\0')
		return (Round){.last = LAST_POSITION};
	for (int i = 0; i < ROUND_FIELDS; i++)
		fields[i] = strtou64(rest, &rest, 10);
	return (Round){.slot = fields[0],
				   .start = fields[1],
				   .base = fields[2],
				   .first = (uint32) fields[3],
				   .last = (uint32) fields[4],
				   .attempt = (uint32) fields[5],
				   .state = (RoundState) fields[6],
				   .loads = (uint32) fields[7],
				   .base_sum = {fields[8], fields[9]},
				   .sum = {fields[10], fields[11]}};
}

void round_set_slot(Round *round, uint64 slot)
{
	round->slot = slot;
	if (round->base == 0)
		round->start = slot;
}

void round_post(const Round *round)
{
	const char *text = round_text(round);

	StaticAssertStmt(sizeof(logical_board->check_round) >= ROUND_FIELDS * sizeof("18446744073709551615"),
					 "a round must fit");
	LWLockAcquire(&logical_board->lock, LW_EXCLUSIVE);
	strlcpy(logical_board->check_round, text, sizeof(logical_board->check_round));
	LWLockRelease(&logical_board->lock);
}

Round round_posted(void)
{
	Round round;

	LWLockAcquire(&logical_board->lock, LW_SHARED);
	round = round_parse(logical_board->check_round);
	LWLockRelease(&logical_board->lock);
	return round;
}

Round round_of_node(uint32 node_id)
{
	return round_parse(term_read_key(psprintf(PRIMARY_KEY_ROUND "%u", node_id)));
}

/* ---------------------------------------------------------------- continuing */

/* Returns a node's sum through the round of that slot, or NULL if its last round does not tell. */
static const struct state_hash *sum_through(const Round *last, uint64 slot)
{
	static const struct state_hash empty = {0, 0};

	if (slot == 0)
		return &empty;
	if (last->state == ROUND_DONE && last->slot == slot)
		return &last->sum;
	return last->state != ROUND_ABSENT && last->base == slot ? &last->base_sum : NULL;
}

/* Sums from before a snapshot was loaded do not describe this node's tables. */
static Round own_round(void)
{
	Round own = round_of_node((uint32) paxoskv_node_id);

	if (pg_atomic_read_u32(&logical_board->loads) > own.loads)
		own.state = ROUND_ABSENT;
	return own;
}

void round_join(Round *round)
{
	uint32 loads = pg_atomic_read_u32(&logical_board->loads);
	Round own = own_round();
	const struct state_hash *sum = sum_through(&own, round->base);

	round->loads = loads;
	round->state = sum != NULL ? ROUND_UNFINISHED : ROUND_ABSENT;
	round->sum = round->base_sum = sum != NULL ? *sum : (struct state_hash){0, 0};
}

/* Returns the IDs of the other members that are reachable and replaying. */
static List *working_peers(void)
{
	MembersView *view = palloc(sizeof(MembersView));
	List *peers = NIL;

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		int node_id = (int) view->config.members[i].node_id;
		const char *replay = term_node_fact((uint32) node_id, NODE_REPLAY);

		if (node_id != paxoskv_node_id && view->servers[i].live && replay != NULL &&
			strcmp(replay, "ok") == 0)
			peers = lappend_int(peers, node_id);
	}
	pfree(view);
	return peers;
}

/* Returns false if some peer has yet to report on the round. */
static bool have_peers_reported(const Round *own, bool *has_failed)
{
	ListCell *cell;

	*has_failed = false;
	foreach (cell, working_peers())
	{
		Round peer = round_of_node((uint32) lfirst_int(cell));

		if (sum_through(&peer, own->slot) != NULL || sum_through(&peer, own->base) == NULL)
			continue;
		if (peer.slot < own->slot)
			return false;
		*has_failed = true;
	}
	return true;
}

bool round_is_due(Round *next, bool is_requested)
{
	Round own = own_round();
	bool is_complete = own.state == ROUND_DONE && own.last == LAST_POSITION;
	bool has_peer_failed;

	*next = (Round){.last = LAST_POSITION, .attempt = own.state == ROUND_UNFINISHED ? own.attempt + 1 : 0};
	if (own.state == ROUND_ABSENT || (is_complete && is_requested))
		return is_requested;
	if (!have_peers_reported(&own, &has_peer_failed))
		return false;
	next->start = own.start;
	if (own.state == ROUND_UNFINISHED || (has_peer_failed && own.attempt + 1 < ATTEMPTS_MAX))
	{
		next->base = own.base;
		next->first = own.first;
		next->attempt = own.attempt + 1;
		return true;
	}
	next->base = own.slot;
	next->first = own.last + 1;
	return !is_complete;
}
