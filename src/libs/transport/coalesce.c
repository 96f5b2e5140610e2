/*
 * coalesce.c - briefly holds back a Chosen, an Accept or a read round that nobody waits for.
 */
#include "libs/transport/coalesce.h"

#include "paxos/quorum.h"

void coalesce_reset(struct coalescer *t, const struct paxos_config *config)
{
	*t = (struct coalescer){.epoch = config->epoch, .n_peers = config->n_members};
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		t->peers[i].node_id = config->members[i].node_id;
		t->peers[i].is_learner = config->members[i].learner;
	}
	t->answers_needed = quorums_of(config).write - 1;
}

static struct coalesce_peer *find_peer(struct coalescer *t, uint64_t epoch, uint32_t node_id)
{
	for (uint32_t i = 0; i < t->n_peers && epoch == t->epoch; i++)
		if (t->peers[i].node_id == node_id)
			return &t->peers[i];
	return NULL;
}

/* ---------------------------------------------------------------- who waits, and who is quick */

static void find_spare(struct coalescer *t)
{
	uint32_t answers = 0;

	for (uint32_t i = 0; i < t->n_peers; i++)
		answers += t->peers[i].round_answered == t->round;
	for (uint32_t i = 0; i < t->n_peers && answers == t->answers_needed; i++)
		t->peers[i].spare = t->peers[i].round_answered != t->round;
}

/*
 * The voters that are furthest ahead never trail, so a quorum always gets its Accepts at once.  If one of them stalls, a trailing
 * voter overtakes it with its next batch, and takes its place.  That includes the leader, whose own disk may be the slowest.
 */
static void note_accepted(struct coalescer *t, struct coalesce_peer *peer, const struct paxos_message *m)
{
	uint32_t n_ahead = t->durable_end >= m->accepted.through;

	if (paxos_ballot_compare(m->ballot, peer->accepted_ballot) == 0 &&
		m->accepted.through <= peer->accepted_through)
		return;
	for (uint32_t i = 0; i < t->n_peers; i++)
		n_ahead += paxos_ballot_compare(t->peers[i].accepted_ballot, m->ballot) == 0 &&
				   t->peers[i].accepted_through >= m->accepted.through;
	peer->trails = n_ahead > t->answers_needed;
	peer->accepted_ballot = m->ballot;
	peer->accepted_through = m->accepted.through;
}

void coalesce_durable(struct coalescer *t, uint64_t slot)
{
	t->durable_end = slot;
}

void coalesce_incoming(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms)
{
	struct coalesce_peer *peer = find_peer(t, m->epoch, m->from);

	if (peer == NULL)
		return;
	/* Q4: writes wait for a lease holder, however seldom it renews its lease. */
	if (m->type == PAXOS_FORWARD || m->type == PAXOS_READ_REQUEST || m->type == PAXOS_LEASE_ASK ||
		m->type == PAXOS_HEARD)
	{
		peer->clients_until_ms = now_ms + COALESCE_CLIENTS_MS;
		peer->chosen.next_ms = now_ms;
	}
	else if (m->type == PAXOS_READ_ROUND_REPLY)
	{
		peer->round_answered = m->read_round_reply.round;
		find_spare(t);
	}
	else if (m->type == PAXOS_ACCEPTED && !peer->is_learner)
		note_accepted(t, peer, m);
}

/* ---------------------------------------------------------------- holding back */

/* Whether it waits or not, it takes the place of the one before. */
static bool hold(struct coalesce_held *held, const struct paxos_message *m, bool can_wait, uint64_t now_ms)
{
	held->waits = can_wait && now_ms < held->next_ms;
	if (held->waits)
		held->message = *m;
	else
		held->next_ms = now_ms + (m->type == PAXOS_READ_ROUND ? COALESCE_ROUNDS_MS : COALESCE_WRITES_MS);
	return held->waits;
}

/* An Accept that tells of nothing newly chosen does not count: the Chosen of a single command leaves at once. */
static bool hold_chosen(struct coalesce_peer *peer, const struct paxos_message *m, uint64_t now_ms)
{
	if (m->accept.chosen == peer->chosen_told)
		return false;
	if (hold(&peer->chosen, m, m->type == PAXOS_CHOSEN && now_ms >= peer->clients_until_ms, now_ms))
		return true;
	peer->chosen_told = m->accept.chosen;
	return false;
}

bool coalesce_outgoing(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms)
{
	struct coalesce_peer *peer = find_peer(t, m->epoch, m->to);

	if (peer == NULL)
		return false;
	if (m->type == PAXOS_ACCEPT || m->type == PAXOS_CHOSEN)
		return hold_chosen(peer, m, now_ms);
	if (m->type != PAXOS_READ_ROUND)
		return false;
	t->round = m->read_round.round;
	return hold(&peer->round, m, peer->spare, now_ms);
}

uint64_t coalesce_due(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms)
{
	struct coalesce_peer *peer = m->type == PAXOS_ACCEPT ? find_peer(t, m->epoch, m->to) : NULL;

	if (peer == NULL || !peer->trails || now_ms < peer->clients_until_ms)
		return now_ms;
	if (now_ms < peer->next_accept_ms)
		return peer->next_accept_ms;
	/* An Accept that closely follows a batch starts the next one.  After a quiet interval, it leaves at once. */
	if (now_ms < peer->next_accept_ms + COALESCE_WRITES_MS)
		return peer->next_accept_ms += COALESCE_WRITES_MS;
	return peer->next_accept_ms = now_ms;
}

static bool is_released(struct coalesce_held *held, uint64_t now_ms)
{
	return held->waits && !hold(held, &held->message, true, now_ms);
}

const struct paxos_message *coalesce_next(struct coalescer *t, uint64_t now_ms)
{
	for (uint32_t i = 0; i < t->n_peers; i++)
	{
		struct coalesce_peer *peer = &t->peers[i];

		if (is_released(&peer->chosen, now_ms))
		{
			peer->chosen_told = peer->chosen.message.accept.chosen;
			return &peer->chosen.message;
		}
		if (is_released(&peer->round, now_ms))
			return &peer->round.message;
	}
	return NULL;
}

static uint64_t earlier(uint64_t deadline, const struct coalesce_held *held)
{
	return held->waits && held->next_ms < deadline ? held->next_ms : deadline;
}

uint64_t coalesce_deadline(const struct coalescer *t)
{
	uint64_t deadline = UINT64_MAX;

	for (uint32_t i = 0; i < t->n_peers; i++)
		deadline = earlier(earlier(deadline, &t->peers[i].chosen), &t->peers[i].round);
	return deadline;
}
