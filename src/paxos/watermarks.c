/*
 * watermarks.c - F6: remembers how far each peer's log has been, and refuses a peer that reports less.
 *
 * A log's watermark is (epoch, accepted ballot, end).  Unless the log is corrupt, it never decreases: a log ends earlier only at
 * a higher ballot, and the ballot is lower only in a later epoch.  A peer that reports less than before is running from an older
 * copy of its disk, and has forgotten what it accepted and promised since.
 */
#include "paxos/internal.h"

#include <string.h>

/* < 0, 0, > 0: as paxos_ballot_compare(). */
static int compare(const struct paxos_watermark *a, const struct paxos_watermark *b)
{
	int order = paxos_ballot_compare(a->accepted, b->accepted);

	if (a->epoch != b->epoch)
		return a->epoch < b->epoch ? -1 : 1;
	if (order != 0)
		return order;
	return a->end < b->end ? -1 : a->end > b->end;
}

/* What the message says of its sender's log.  False: nothing; or the log is damaged, and this is what is whole of it (D7). */
static bool get_claim(const struct paxos_message *m, struct paxos_watermark *claim)
{
	*claim = (struct paxos_watermark){.run = m->run, .epoch = m->epoch};
	switch (m->type)
	{
		case PAXOS_HEARTBEAT:
		case PAXOS_HEARTBEAT_REPLY:
			claim->accepted = m->heartbeat.accepted;
			claim->end = m->heartbeat.end;
			return !m->heartbeat.damage.damaged;
		case PAXOS_PROMISE:
			claim->accepted = m->promise.accepted;
			claim->end = m->promise.end;
			return !m->promise.damage.damaged;
		case PAXOS_ACCEPTED: /* it may go further than that */
			claim->accepted = m->ballot;
			claim->end = m->accepted.through;
			return true;
		default:
			return false;
	}
}

/*
 * Whether that was surely said after what is remembered: messages overtake each other.  It is by a later run, or by an answer
 * to what was asked later; a Promise answers the Prepare of this node's own ballot.
 */
static bool is_later(const struct paxos *p, const struct peer *peer, const struct paxos_message *m)
{
	if (m->type == PAXOS_ACCEPTED)
		return false;
	if (m->run > peer->watermark.run)
		return true;
	if (m->type == PAXOS_HEARTBEAT_REPLY)
		return m->heartbeat.round >= peer->watermark_round && m->heartbeat.round <= p->round;
	return m->type == PAXOS_PROMISE && is_proposing(p) && m->epoch == p->config.epoch &&
		   ballot_equal(m->ballot, p->own) && p->own_round >= peer->watermark_round;
}

/* From now on it is as if it were silent; what it had applied may be gone, too (T2). */
static void refuse(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	peer->forgot_run = m->run;
	peer->forgot_epoch = m->epoch;
	peer->answered_round = 0;
	peer->ready = false;
	peer->applied = 0;
	proposer_check_leader(p);
}

bool has_forgotten(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	struct paxos_watermark claim;
	bool claims = get_claim(m, &claim);
	int order = claims ? compare(&claim, &peer->watermark) : 0;

	if (m->run < peer->run_met) /* X1 */
		return false;
	if (order < 0 && is_later(p, peer, m))
		refuse(p, peer, m);
	else if (claims && order >= 0 && m->run > peer->forgot_run)
		peer->forgot_run = 0; /* the right log is there again */
	peer->owe_forgot |=
		peer->forgot_run != 0 && (m->type == PAXOS_HEARTBEAT || m->type == PAXOS_HEARTBEAT_REPLY);
	return peer->forgot_run != 0;
}

void remember_watermark(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	struct paxos_watermark claim;

	if (!get_claim(m, &claim) || compare(&claim, &peer->watermark) <= 0)
		return;
	claim.node_id = peer->member.node_id;
	claim.store_id = peer->member.store_id;
	peer->watermark = claim;
	peer->watermark_round = p->round + 1;
}

/* In the words of its epoch, for it hears no other. */
bool send_forgot(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	if (!peer->owe_forgot)
		return false;
	peer->owe_forgot = false;
	m->type = PAXOS_TWO_RUNS;
	m->epoch = peer->forgot_epoch;
	m->two_runs.run = peer->forgot_run;
	m->two_runs.forgot = true;
	m->two_runs.accepted = peer->watermark.accepted;
	m->two_runs.end = peer->watermark.end;
	return true;
}

/* ---------------------------------------------------------------- from life to life */

void paxos_recall(struct paxos *p, const struct paxos_watermark *vouched, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++)
	{
		struct peer *peer = find_peer(p, vouched[i].node_id);

		if (peer == NULL || peer == &p->peers[p->self] ||
			!paxos_id_equal(&peer->member.store_id, &vouched[i].store_id))
			continue;
		PAXOS_ASSERT(p, peer->run_met == 0); /* nothing was heard yet, nor asked */
		peer->watermark = vouched[i];
		peer->run_met = vouched[i].run;
		peer->watermark_round = peer->run_met_round = p->round;
	}
}

uint32_t paxos_watermarks(const struct paxos *p, struct paxos_watermark vouched[PAXOS_MAX_MEMBERS])
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < p->n_peers; i++)
		if (p->peers[i].watermark.run != 0)
			vouched[n++] = p->peers[i].watermark;
	return n;
}
