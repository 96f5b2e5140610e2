/*
 * election.c - who should lead (PROTOCOL section E): heartbeat rounds, content, takeover.
 *
 * As in Omni-Paxos' ballot leader election: one node that reaches a majority is enough.
 */
#include "paxos/internal.h"

/* E9: a voter may have to finish a flush, and then write both copies of a rival's promise and of ours. */
#define FLUSHES_PER_PROMISE 6
/* E9: the most flushes in a row during which a host answers nothing, as when it begins a segment. */
#define SILENT_FLUSHES 4
/* E9: enough for the leader to hear this node again, end a round, and be heard to be content. */
#define SLOW_GRACE_ROUNDS 4

/* E1 */
static uint64_t round_ms(const struct paxos *p)
{
	uint64_t ms = p->options.election_timeout_ms / 5;

	return ms > 0 ? ms : 1;
}

/* splitmix64; jitter only. */
static uint64_t next_random(struct paxos *p)
{
	uint64_t z = (p->random += 0x9e3779b97f4a7c15u);

	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
	return z ^ (z >> 31);
}

/* E5: every ballot seen anywhere counts for the next one taken. */
void meet_ballot(struct paxos *p, struct paxos_ballot ballot)
{
	if (ballot_above(ballot, p->highest_met))
		p->highest_met = ballot;
}

/* E3, E4: follows a higher ballot; content until the next full round ends. */
void follow(struct paxos *p, struct paxos_ballot ballot)
{
	meet_ballot(p, ballot);
	if (!ballot_above(ballot, p->followed))
		return;
	p->followed = ballot;
	p->content = true;
	p->grace_rounds = 2; /* the one under way, and the next */
	p->owe_role_event = true;
	proposer_check_leader(p);
}

/* B5, E3: somebody leads or prepares at this ballot. */
void hear_own_ballot(struct paxos *p, struct paxos_ballot ballot)
{
	if (ballot_none(ballot))
		return;
	meet_ballot(p, ballot);
	if (is_proposing(p) && ballot_above(ballot, p->own))
		step_down(p);
	follow(p, ballot);
}

/* E2, damage left aside.  C7: the last ballot leaves nothing to accept in this epoch. */
bool self_accepting(const struct paxos *p)
{
	return p->host_accepting && !over_unapplied_limit(p) && !ballot_is_last(p->promise);
}

/* E9: a slow disk is routed around if the other voters can do without it, and is otherwise waited for. */
void paxos_flushed(struct paxos *p, uint64_t took_ms)
{
	bool was_missed =
		took_ms > paxos_overdue_ms(p) && p->needed_ms != 0 && p->needed_ms + took_ms >= p->now_ms;
	bool was_silent = took_ms > round_ms(p) && !ballot_equal(p->promise, p->durable.promise);

	p->slow_flush_ms = max_u64(took_ms, p->slow_flush_ms / 2);
	if (p->slow_flush_ms <= round_ms(p))
		p->slow_flush_ms = 0;
	p->tolerates_slow_disks = p->slow_flush_ms != 0 && (p->tolerates_slow_disks || was_missed);
	if ((was_missed || was_silent) && p->host_accepting)
	{
		p->content = true;
		p->grace_rounds = SLOW_GRACE_ROUNDS;
	}
}

static uint64_t tolerated_flush_ms(const struct paxos *p)
{
	return p->tolerates_slow_disks ? p->slow_flush_ms : 0;
}

uint64_t paxos_overdue_ms(const struct paxos *p)
{
	return p->options.election_timeout_ms / 2 + 2 * tolerated_flush_ms(p);
}

/* E6, E7, E9: how long a proposer waits for the others, whose disks may be as slow as its own. */
static uint64_t patience_ms(const struct paxos *p)
{
	/* A slow flush rarely breaks a connection, so a source that disconnects before sending its whole log has probably died. */
	if (phase1_is_pulling(p) && !p->peers[p->adoption.source].connected)
		return p->options.election_timeout_ms;
	return p->options.election_timeout_ms + FLUSHES_PER_PROMISE * p->slow_flush_ms;
}

/* E1: asks every voter. */
void begin_round(struct paxos *p)
{
	p->round++;
	p->rounds_begun_ms[p->round % ROUNDS_HEARD] = p->now_ms;
	p->round_end_ms = p->now_ms + round_ms(p) + next_random(p) % (round_ms(p) / 8 + 1);
	p->round_trip_max_ms /= 2; /* it is to say how things are of late */
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		struct peer *peer = &p->peers[i];

		if (i != p->self)
		{
			peer->owe_heartbeat = true;
			/* a candidate asks again whoever has not promised (P2) */
			if (is_proposing(p) && !peer->follower.promise.valid)
				peer->follower.owe_prepare = true;
		}
	}
}

/*
 * E7: the leader's process has died, or only the connection with it.  The round gives a leader that lives time to be
 * connected again and to answer.  A connection that is reset again and again shortens few rounds.
 */
void leader_reset(struct paxos *p, uint64_t round_trip_ms)
{
	if (ballot_equal(p->reset_ballot, p->followed) &&
		p->now_ms - p->reset_ms < p->options.election_timeout_ms)
		return;
	p->reset_ballot = p->followed;
	p->reset_ms = p->now_ms;
	p->hurried_rounds = 2; /* this one, and the next, in which it hears what the others found out */
	begin_round(p);
	p->round_end_ms = p->now_ms + min_u64(round_ms(p), round_ms(p) / 4 + 4 * round_trip_ms);
}

/* What a round's answers say, this node's own included. */
struct tally
{
	uint32_t n_answers;   /* voters, self included */
	uint32_t n_undamaged; /* of these */
	uint32_t n_accepting; /* self counted always */
	uint32_t n_agreeing;  /* follow a ballot <= ours; self counted always */
	bool all_discontent;  /* every answer but our own */
	bool vouches[PAXOS_MAX_MEMBERS];
};

/*
 * E1: whether that node answers, as of now.  It must have answered the last heartbeat that it has had time for, going by
 * what its answers took lately: this round's, unless it is far away.
 */
static bool answered(const struct paxos *p, uint32_t i)
{
	const struct peer *peer = &p->peers[i];
	uint64_t needs_ms = peer->round_trip_ms + peer->round_trip_ms / 4;
	uint64_t round = p->round;

	while (p->round - round < ROUNDS_HEARD - 1 &&
		   p->now_ms - p->rounds_begun_ms[round % ROUNDS_HEARD] < needs_ms)
		round--;
	return i == p->self || peer->answered_round >= round;
}

bool answers_heartbeats(const struct paxos *p, uint32_t i)
{
	return answered(p, i);
}

/* The same of a node in a later epoch, whose heartbeats are none of this one's (C7). */
static bool answers_later(const struct paxos *p, uint32_t i)
{
	return p->peers[i].epoch > p->config.epoch &&
		   p->now_ms - p->peers[i].heard_ms < p->options.election_timeout_ms;
}

/* E9: a silent node may be waiting for its disk, and an election would take longer than that. */
static bool may_be_flushing(const struct paxos *p, const struct peer *peer)
{
	return peer->connected &&
		   p->round - peer->answered_round < SILENT_FLUSHES * tolerated_flush_ms(p) / round_ms(p);
}

/* D7's votes from heartbeats, for E2. */
static void fill_votes(const struct paxos *p, struct quorum_vote *votes)
{
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		const struct peer *peer = &p->peers[i];
		bool self = i == p->self;
		const struct paxos_damage *damage = self ? &p->durable.damage : &peer->damage;

		votes[i] = (struct quorum_vote){.answered = (answered(p, i) || may_be_flushing(p, peer)) &&
													!peer->member.learner,
										.damaged = damage->damaged,
										.doubtful = damage->doubtful,
										.ballot = self ? p->durable.accepted : peer->log.ballot,
										.slot = self ? p->durable.end : peer->log.slot,
										.named_ballot = damage->named_ballot,
										.named_slot = damage->named_slot};
	}
}

/* E2's exception: every voter answers and fewer than an election quorum are undamaged. */
static bool damage_excused(const struct paxos *p, const struct tally *t)
{
	return t->n_answers == p->quorums.voters && t->n_undamaged < p->quorums.election;
}

static void tally_round(const struct paxos *p, struct tally *t)
{
	struct quorum_vote votes[PAXOS_MAX_MEMBERS];

	*t = (struct tally){.all_discontent = true};
	fill_votes(p, votes);
	for (uint32_t i = 0; i < p->n_peers; i++)
		if (votes[i].answered)
		{
			t->n_answers++;
			t->n_undamaged += !votes[i].damaged;
		}
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		const struct peer *peer = &p->peers[i];
		bool accepting;

		if (!votes[i].answered)
			continue;
		if (i == p->self)
		{
			t->n_accepting++;
			t->n_agreeing++;
			continue;
		}
		if (peer->content)
			t->all_discontent = false;
		accepting = peer->accepting && (!votes[i].damaged || damage_excused(p, t) ||
										quorum_vouched(votes, p->n_peers, &votes[i]));
		t->n_accepting += accepting;
		t->n_agreeing += accepting && paxos_ballot_compare(peer->followed, p->followed) <= 0;
	}
}

/* E1, E2: whether this node may take over, as far as its vote and its disk go. */
static bool may_lead(const struct paxos *p, const struct tally *t)
{
	if (p->peers[p->self].member.learner || !self_accepting(p) || p->behind != 0) /* P1: the table first */
		return false;
	if (p->history.active) /* C7 */
		return false;
	return !p->durable.damage.damaged || (damage_excused(p, t) && t->n_undamaged == 0);
}

/*
 * E6: a candidate to which nothing came for an election timeout.  A leader has nothing to fear that E2 and E4 don't see, and
 * what it has sent may be large.
 */
static bool stalled(const struct paxos *p)
{
	bool work = p->role == PAXOS_CANDIDATE;

	return work && p->now_ms - p->progress_ms >= patience_ms(p);
}

/* E4, as a follower */
static bool hears_leader(const struct paxos *p)
{
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		const struct peer *peer = &p->peers[i];

		if (i != p->self && peer->member.node_id == p->followed.node_id)
			return (answered(p, i) || may_be_flushing(p, peer)) && ballot_equal(peer->own, p->followed) &&
				   peer->content;
	}
	return false;
}

/* E4: a candidate that cannot win must not be content, or it would keep a better connected node from taking over (E5). */
static bool is_content(const struct paxos *p, const struct tally *t)
{
	if (p->role == PAXOS_CANDIDATE && t->n_agreeing < p->quorums.election)
		return false;
	if (is_proposing(p))
		return self_accepting(p) && p->quorum_connected && t->n_agreeing >= p->quorums.write;
	return hears_leader(p);
}

/* E4 to E7 at the end of a round. */
static void end_round(struct paxos *p)
{
	struct tally t;
	bool grace = p->grace_rounds > 1;

	tally_round(p, &t);
	behind_tick(p, answered(p, p->behind_source) || answers_later(p, p->behind_source));
	p->round_seen = true;
	p->quorum_connected = t.n_accepting >= p->quorums.write;
	p->can_elect = t.n_accepting >= p->quorums.election;
	/* A round in which this node itself has stalled says nothing about the others. */
	if (!p->host_accepting && t.n_accepting <= p->quorums.election &&
		p->woke_ms <= p->rounds_begun_ms[p->round % ROUNDS_HEARD])
		p->needed_ms = p->now_ms;
	/* E9: until its own flush ends, a leader cannot tell how long those of the others may take. */
	if (p->quorum_connected || (!p->host_accepting && t.n_answers >= p->quorums.write))
		p->connected_ms = p->now_ms;
	if (p->grace_rounds > 0)
		p->grace_rounds--;
	if (p->hurried_rounds > 0)
		p->hurried_rounds--;
	p->content = grace || is_content(p, &t);
	if (is_proposing(p) && (stalled(p) || p->now_ms - p->connected_ms >= patience_ms(p)))
		step_down(p);
	if (!p->content && p->can_elect && t.all_discontent && may_lead(p, &t))
		take_over(p);
}

/*
 * E7: whether the round after the one that a reset began has nothing left to wait for.  Either the leader lives, or all who
 * are connected miss it, too; then the highest node id goes first, so that no two take over at once.
 */
static bool has_heard_all(const struct paxos *p)
{
	if (p->hurried_rounds != 1 || p->content)
		return false;
	if (hears_leader(p))
		return true;
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		const struct peer *peer = &p->peers[i];

		if (i == p->self || !peer->connected || peer->member.learner)
			continue;
		if (peer->answered_round != p->round || peer->content || peer->member.node_id > p->options.node_id)
			return false;
	}
	return true;
}

/* Ends rounds and begins the next. */
void election_tick(struct paxos *p)
{
	if ((p->now_ms < p->round_end_ms && !has_heard_all(p)) || !writes_have_room(p, 1))
		return;
	end_round(p);
	begin_round(p);
}

/* What an answer and a question alike tell of the sender. */
static void note_state(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	const struct paxos_heartbeat *h = &m->heartbeat;

	peer->own = m->ballot;
	peer->followed = h->followed;
	peer->content = h->content;
	peer->accepting = h->accepting;
	peer->ready = h->ready;
	peer->damage = h->damage;
	peer->log = (struct log_position){h->accepted, h->end};
	peer->applied = h->applied;
	peer->lease.is_older = !h->knows_read_leases;
	peer->lease.knowing_run = h->knows_read_leases ? m->run : 0;
	meet_ballot(p, h->followed);
	hear_own_ballot(p, m->ballot);
	if (h->ready && !ballot_none(m->ballot))
	{
		hear_chosen(p, m->ballot, h->chosen);
		hear_leader_chosen(p, h->chosen);
	}
	proposer_check_leader(p);
}

void recv_heartbeat(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	note_state(p, peer, m);
	peer->owe_heartbeat_reply = true;
	peer->reply_round = m->heartbeat.round;
	election_tick(p);
}

/* E1: what the answer took is noted; its question left when the round began, or the connection. */
static void note_round_trip(struct paxos *p, struct peer *peer, uint64_t round)
{
	uint64_t asked_ms = max_u64(p->rounds_begun_ms[round % ROUNDS_HEARD], peer->connected_ms);
	uint64_t took_ms = p->now_ms - asked_ms;

	if (asked_ms >= p->woke_ms) /* else this node was slow, and the other is not far */
		peer->round_trip_ms = max_u64(took_ms, peer->round_trip_ms / 2);
	p->round_trip_max_ms = max_u64(p->round_trip_max_ms, took_ms);
}

void recv_heartbeat_reply(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	const struct paxos_heartbeat *h = &m->heartbeat;

	if (h->round > p->round || p->round - h->round >= ROUNDS_HEARD || h->round < peer->answered_round)
		return; /* E1: older than an election timeout, or overtaken */
	if (h->round > peer->answered_round)
		note_round_trip(p, peer, h->round);
	peer->answered_round = h->round;
	note_run_is_met(p, peer);
	note_state(p, peer, m);
	election_tick(p);
}

/* Fills in a heartbeat or its answer.  The content told is that of the last round that ended. */
void send_heartbeat(struct paxos *p, struct peer *peer, bool reply, struct paxos_message *m)
{
	struct paxos_heartbeat *h = &m->heartbeat;

	m->type = reply ? PAXOS_HEARTBEAT_REPLY : PAXOS_HEARTBEAT;
	h->round = reply ? peer->reply_round : p->round;
	/* B1: a ballot is announced only when its promise is durable */
	if (is_proposing(p) && ballot_equal(p->durable.promise, p->own))
		m->ballot = p->own;
	h->followed = p->followed;
	h->accepted = p->durable.accepted;
	h->content = p->content;
	h->accepting = self_accepting(p);
	h->ready = p->role == PAXOS_LEADER;
	h->knows_read_leases = true;
	h->end = p->durable.end;
	h->chosen = p->role == PAXOS_LEADER ? p->leader_chosen : p->chosen;
	h->applied = p->applied;
	h->damage = p->durable.damage;
}
