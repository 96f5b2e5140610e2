/*
 * read_lease.c - read leases (PROTOCOL section Q): linearizable reads that need no message.
 *
 * Each node can have three parts.  As a holder, it asks the voters for grants, and tells the leader how far it has heard.  As a
 * grantor, it is bound to each holder for the length of the lease, and names those holders whenever it reports an acceptance.  As
 * the leader, it counts such an acceptance only as far as the named holders have heard.
 */
#include "paxos/internal.h"

/* A holder asks this many times per lease length. */
#define RENEWALS 4
/* Q2: the share of its lease that a holder uses.  The rest covers clocks that are 10% fast or slow, as while chrony slews them. */
#define USED_PERCENT 80
/* Q2: both clocks are read in whole milliseconds. */
#define ROUNDING_MS 2
/* Q5: the recorded length is lowered when no grant has needed it for this many election timeouts. */
#define RECORD_KEPT_TIMEOUTS 600
/* Q5: stands for every run of a holder, so that only its durable log counts. */
#define ANY_RUN UINT32_MAX

static bool position_below(struct log_position a, struct log_position b)
{
	int order = paxos_ballot_compare(a.ballot, b.ballot);

	return order < 0 || (order == 0 && a.slot < b.slot);
}

static struct log_position later_position(struct log_position a, struct log_position b)
{
	return position_below(a, b) ? b : a;
}

static struct log_position own_position(const struct paxos *p)
{
	return (struct log_position){p->accepted, p->end};
}

/* Q3, Q8: whether this node's log position covers all that it has accepted, and its epoch may continue from there. */
static bool has_usable_position(const struct paxos *p)
{
	if (p->role == PAXOS_SHUT_OUT || p->released || is_leaving(p) || snapshot_needed(p) != 0)
		return false;
	if (p->damage.damaged || p->durable.damage.damaged)
		return false;
	return p->stop.slot == 0 && !p->entering.active && !ballot_is_last(p->accepted);
}

/* ---------------------------------------------------------------- holder */

/* Floors are left out, or a holder that only reaches followers would seem to keep up (Q6). */
static struct log_position heard_position(const struct paxos *p)
{
	return later_position(own_position(p), p->holder.notice);
}

/* Q1 */
static void count_grants(struct paxos *p)
{
	uint64_t until[PAXOS_MAX_MEMBERS];
	uint32_t n = 0;

	for (uint32_t i = 0; i < p->n_peers; i++)
		if (!p->peers[i].member.learner)
			until[n++] = p->peers[i].lease.held_until_ms;
	p->holder.until_ms = quorum_lease_end(until, p->quorums);
}

static void take_grant(struct paxos *p, struct peer *grantor, uint64_t asked_ms, uint64_t length_ms)
{
	uint64_t until_ms = asked_ms + length_ms * USED_PERCENT / 100;

	grantor->lease.held_until_ms = max_u64(grantor->lease.held_until_ms, until_ms);
	count_grants(p);
}

static void ask_voters(struct paxos *p, uint64_t clock_ms)
{
	p->holder.asked_ms = clock_ms;
	for (uint32_t i = 0; i < p->n_peers; i++)
		p->peers[i].lease.owe_ask = i != p->self && !p->peers[i].member.learner;
}

/* The lease is void before the grantors are told, and no grant that is still on its way can revive it. */
static void return_lease(struct paxos *p, uint64_t clock_ms)
{
	for (uint32_t i = 0; i < p->n_peers; i++)
		p->peers[i].lease.held_until_ms = 0;
	p->holder.until_ms = 0;
	p->holder.returned_ms = clock_ms;
	p->holder.ask_due_ms = 0;
	ask_voters(p, clock_ms);
}

/*
 * Q6: a leader is at work, but this node gets no answers from it.  The node may have every entry, and so be renewed, although the
 * leader never learns that.  While there is no leader at all, the lease delays nothing and goes on serving reads.
 */
static bool is_unheard(struct paxos *p)
{
	const struct peer *leader = find_peer(p, p->followed.node_id);

	if (p->content || leader == NULL || leader == &p->peers[p->self])
		return false;
	for (uint32_t i = 0; i < p->n_peers; i++)
		if (i != p->self && p->peers[i].content && answers_heartbeats(p, i))
			return true;
	return p->now_ms - leader->heard_ms < 2 * p->options.election_timeout_ms / 5;
}

void paxos_want_read_lease(struct paxos *p, uint32_t length_ms, uint64_t clock_ms)
{
	struct holder *h = &p->holder;

	PAXOS_ASSERT(p, length_ms <= PAXOS_MAX_READ_LEASE_MS);
	if (length_ms == 0 && h->length_ms != 0)
		return_lease(p, clock_ms);
	h->length_ms = length_ms;
	if (length_ms == 0 || p->now_ms < h->ask_due_ms)
		return;
	h->ask_due_ms = p->now_ms + max_u64(length_ms / RENEWALS, 1);
	if (clock_ms <= h->returned_ms || !has_usable_position(p) || is_unheard(p))
		return;
	h->reports_until_ms = p->now_ms + 2 * (uint64_t) length_ms;
	ask_voters(p, clock_ms);
	take_grant(p, &p->peers[p->self], clock_ms, length_ms);
}

bool recv_lease_grant(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	const struct paxos_lease_grant *grant = &m->lease_grant;
	struct holder *h = &p->holder;

	if (grant->run != p->options.run || grant->asked_ms <= h->returned_ms) /* Q2 */
		return true;
	if (grant->asked_ms > h->asked_ms || grant->length_ms > PAXOS_MAX_READ_LEASE_MS)
		return false;
	h->floor = later_position(h->floor, (struct log_position){grant->accepted, grant->end});
	take_grant(p, peer, grant->asked_ms, grant->length_ms);
	return true;
}

/* Q5: the grantor has restarted and forgotten its grants.  It learns from the next heartbeat reply that they are void. */
void forget_grants_of(struct paxos *p, struct peer *grantor)
{
	grantor->lease.held_until_ms = 0;
	count_grants(p);
}

bool recv_notice(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	struct log_position position = {m->ballot, m->notice.end};
	struct holder *h = &p->holder;

	if (m->ballot.node_id != peer->member.node_id)
		return false;
	if (position_below(h->notice, position))
	{
		h->notice = position;
		h->notice_stops = m->notice.stops;
	}
	h->owe_heard = true;
	return true;
}

/* Q10: nothing can be chosen in this epoch without this node, so it needs no grant and no clock. */
static bool is_sole_leader(const struct paxos *p)
{
	return p->quorums.voters == 1 && p->role == PAXOS_LEADER && p->leader_chosen >= p->noop_slot;
}

/*
 * Q3.  A log at a higher ballot holds everything that was chosen at lower ones, so the latest position suffices.  The highest slot
 * would be safe too, but it could be the tail of a deposed leader, which is never applied.
 */
void paxos_read_lease(const struct paxos *p, struct paxos_read_lease *lease)
{
	const struct holder *h = &p->holder;
	struct log_position latest;

	*lease = (struct paxos_read_lease){0};
	if (is_sole_leader(p) && has_usable_position(p))
	{
		*lease = (struct paxos_read_lease){.until_ms = UINT64_MAX, .index = p->leader_chosen};
		return;
	}
	if (h->until_ms == 0 || !has_usable_position(p))
		return;
	latest = later_position(heard_position(p), h->floor);
	if (h->notice_stops && !position_below(h->notice, latest)) /* Q8 */
		return;
	lease->until_ms = h->until_ms;
	lease->index = latest.slot;
	lease->in_log = !position_below(own_position(p), latest);
}

/* Q4 */
static bool send_heard(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	struct holder *h = &p->holder;
	struct log_position heard;

	if (!h->owe_heard && p->now_ms >= h->reports_until_ms)
		return false;
	heard = heard_position(p);
	if (heard.ballot.node_id != peer->member.node_id ||
		(!h->owe_heard && !position_below(h->reported, heard)))
		return false;
	h->owe_heard = false;
	h->reported = heard;
	m->type = PAXOS_HEARD;
	m->ballot = heard.ballot;
	m->heard.through = heard.slot;
	return true;
}

static bool send_lease_ask(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	const struct holder *h = &p->holder;
	struct log_position heard;

	if (!peer->lease.owe_ask)
		return false;
	peer->lease.owe_ask = false;
	heard = heard_position(p);
	m->type = PAXOS_LEASE_ASK;
	m->lease_ask.asked_ms = h->asked_ms;
	m->lease_ask.length_ms = h->asked_ms > h->returned_ms ? h->length_ms : 0;
	m->lease_ask.heard_ballot = heard.ballot;
	m->lease_ask.heard_slot = heard.slot;
	return true;
}

/* ---------------------------------------------------------------- grantor */

static void list_holders(struct paxos *p)
{
	struct paxos_holders *holders = &p->grantor.holders;

	*holders = (struct paxos_holders){0};
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		if (i == p->self || p->peers[i].member.leaving)
			continue;
		holders->runs[i] = p->peers[i].lease.binding.run;
		if (p->grantor.unsure_until_ms != 0 && !p->peers[i].lease.has_met_run)
			holders->runs[i] = ANY_RUN;
		if (holders->runs[i] != 0)
			holders->n = i + 1;
	}
}

/* The leader gets the last Accepted again, with fewer holders. */
static void bindings_ended(struct paxos *p)
{
	list_holders(p);
	for (uint32_t i = 0; i < p->n_peers; i++)
		p->peers[i].accepted_told = 0;
	advance_chosen(p);
}

/* Q5: that member has answered a heartbeat of this run, so it no longer uses a grant of an earlier one. */
void note_run_is_met(struct paxos *p, struct peer *peer)
{
	if (p->grantor.unsure_until_ms == 0 || peer->lease.has_met_run)
		return;
	peer->lease.has_met_run = true;
	bindings_ended(p);
}

/* Q8: an older version would count an acceptance without looking at its holders. */
bool may_vouch_to(const struct paxos *p, const struct peer *peer)
{
	return p->grantor.holders.n == 0 || peer->lease.knowing_run == peer->run_met;
}

/* Q8: if that node became the leader, no bound voter could vouch to it. */
static bool knows_older_version(const struct paxos *p)
{
	for (uint32_t i = 0; i < p->n_peers; i++)
		if (p->peers[i].connected && p->peers[i].lease.is_older)
			return true;
	return false;
}

/* Q6.  A holder that has not asked lately must have heard all that this node has. */
static bool keeps_up(struct paxos *p, struct peer_lease *lease, const struct paxos_lease_ask *ask)
{
	struct log_position needed;

	if (p->now_ms >= lease->sampled_until_ms)
		lease->samples[0] = lease->samples[1] = own_position(p);
	needed = lease->samples[1];
	lease->samples[1] = lease->samples[0];
	lease->samples[0] = own_position(p);
	lease->sampled_until_ms = p->now_ms + ask->length_ms;
	return !position_below((struct log_position){ask->heard_ballot, ask->heard_slot}, needed);
}

/* Q5 */
static bool is_recorded(struct paxos *p, uint32_t length_ms)
{
	struct grantor *g = &p->grantor;

	if (length_ms >= g->recorded_ms)
		g->record_needed_ms = p->now_ms;
	if (length_ms <= g->recorded_ms)
		return true;
	g->owe_record = p->host_accepting; /* the host waits for that write, so not while the disk stalls */
	g->to_record_ms = length_ms;
	return false;
}

void paxos_grants_recorded(struct paxos *p, uint32_t length_ms)
{
	p->grantor.recorded_ms = length_ms;
}

/*
 * Q2: the time of the last tick may lie before the moment at which the holder asked, so the binding's time only begins to run at
 * the next tick.
 */
static void bind(struct paxos *p, struct peer *peer, const struct paxos_message *m, uint32_t length_ms)
{
	struct binding *b = &peer->lease.binding;
	uint32_t run = (uint32_t) min_u64(m->run, ANY_RUN);

	b->asked_ms = run > b->run ? m->lease_ask.asked_ms : max_u64(b->asked_ms, m->lease_ask.asked_ms);
	b->run = run;
	b->unstarted_ms = (uint32_t) max_u64(b->unstarted_ms, length_ms);
	b->longest_ms = (uint32_t) max_u64(b->longest_ms, length_ms);
	list_holders(p);
}

/* A return can be overtaken by a later request, whose grant it must not cancel. */
static void take_return(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	struct binding *b = &peer->lease.binding;

	if (b->run == 0 || (m->run <= b->run && m->lease_ask.asked_ms < b->asked_ms))
		return;
	*b = (struct binding){0};
	bindings_ended(p);
}

bool recv_lease_ask(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	struct paxos_lease_ask ask = m->lease_ask;

	ask.length_ms = min_u64(ask.length_ms, PAXOS_MAX_READ_LEASE_MS);
	if (ask.length_ms == 0)
		take_return(p, peer, m);
	if (ask.length_ms == 0 || m->run == 0 || p->peers[p->self].member.learner || peer->member.leaving)
		return true;
	if (!keeps_up(p, &peer->lease, &ask) || !has_usable_position(p) || knows_older_version(p) ||
		!is_recorded(p, (uint32_t) ask.length_ms))
		return true;
	bind(p, peer, m, (uint32_t) ask.length_ms);
	peer->lease.owe_grant = true;
	peer->lease.grant = (struct paxos_lease_grant){.run = m->run,
												   .asked_ms = ask.asked_ms,
												   .length_ms = ask.length_ms,
												   .accepted = p->accepted,
												   .end = p->end};
	return true;
}

/* Returns whether the binding has ended. */
static bool binding_tick(struct binding *b, uint64_t now_ms)
{
	if (b->unstarted_ms != 0)
		b->until_ms = max_u64(b->until_ms, now_ms + b->unstarted_ms + ROUNDING_MS);
	b->unstarted_ms = 0;
	if (b->run == 0 || now_ms < b->until_ms)
		return false;
	*b = (struct binding){0};
	return true;
}

/* Q5: otherwise every restart would keep paying for a lease that was used once. */
static void lower_record(struct paxos *p)
{
	struct grantor *g = &p->grantor;
	uint64_t needed_ms = 0;

	if (p->now_ms < g->record_needed_ms + g->recorded_ms +
						RECORD_KEPT_TIMEOUTS * (uint64_t) p->options.election_timeout_ms)
		return;
	g->record_needed_ms = p->now_ms;
	for (uint32_t i = 0; i < p->n_peers; i++)
		needed_ms = max_u64(needed_ms, p->peers[i].lease.binding.longest_ms);
	g->owe_record = needed_ms < g->recorded_ms;
	g->recorded_ms = g->to_record_ms = (uint32_t) needed_ms;
}

void grantor_tick(struct paxos *p)
{
	struct grantor *g = &p->grantor;
	bool ended = g->unsure_until_ms != 0 && p->now_ms >= g->unsure_until_ms;

	if (g->recorded_ms == 0)
		return;
	if (ended)
		g->unsure_until_ms = 0;
	for (uint32_t i = 0; i < p->n_peers; i++)
		ended |= binding_tick(&p->peers[i].lease.binding, p->now_ms);
	if (ended)
		bindings_ended(p);
	lower_record(p);
}

/* ---------------------------------------------------------------- leader */

/*
 * Q4: how far that run of a member has heard.  What an earlier run held only in memory does not count, because a grant to the
 * named run may have a lower floor.  The leader has published its own log's end before anybody else could accept it.
 */
static uint64_t heard_by(const struct paxos *p, uint32_t i, uint64_t run)
{
	const struct follower *f = &p->peers[i].follower;

	if (i == p->self)
		return UINT64_MAX;
	return max_u64(f->match, f->heard_run >= run ? f->heard : 0);
}

uint64_t count_acceptance(struct paxos *p, uint64_t through, const struct paxos_holders *holders)
{
	for (uint32_t i = 0; i < holders->n; i++)
	{
		if (holders->runs[i] == 0)
			continue;
		p->named_holders |= 1u << i;
		through = min_u64(through, heard_by(p, i, holders->runs[i]));
	}
	return through;
}

bool recv_heard(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	struct follower *f = &peer->follower;

	if (p->role != PAXOS_LEADER || !ballot_equal(m->ballot, p->own))
		return true;
	f->heard = m->run > f->heard_run ? m->heard.through : max_u64(f->heard, m->heard.through);
	f->heard_run = m->run;
	return true;
}

/* Q4: a holder that Accepts do not reach in time, because its disk is slow or it is catching up, is told where the log ends. */
bool send_notice(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	uint32_t i = (uint32_t) (peer - p->peers);
	struct follower *f = &peer->follower;
	bool has_accepts;

	if ((p->named_holders & (1u << i)) == 0 || p->role != PAXOS_LEADER)
		return false;
	if (heard_by(p, i, peer->run_met) >= p->end)
	{
		f->notice_due_ms = p->now_ms + p->options.heartbeat_interval_ms;
		return false;
	}
	has_accepts = f->progress == PROGRESS_ACCEPT && f->next > p->end && peer->accepting;
	if (p->now_ms < f->notice_due_ms && (has_accepts || f->noticed >= p->end))
		return false;
	f->notice_due_ms = p->now_ms + p->options.heartbeat_interval_ms;
	f->noticed = p->end;
	m->type = PAXOS_NOTICE;
	m->ballot = p->own;
	m->notice.end = p->end;
	m->notice.stops = p->stop.slot != 0;
	return true;
}

/* ---------------------------------------------------------------- all three */

/* Q5 */
void read_lease_create(struct paxos *p, uint32_t recorded_ms)
{
	p->grantor.recorded_ms = recorded_ms;
	p->grantor.record_needed_ms = p->now_ms;
	if (recorded_ms != 0)
		p->grantor.unsure_until_ms = p->now_ms + recorded_ms + ROUNDING_MS;
	list_holders(p);
}

/* Q8: the grants and bindings of the old epoch have gone with its peers. */
void read_lease_enter(struct paxos *p)
{
	const struct holder *h = &p->holder;

	p->holder =
		(struct holder){.length_ms = h->length_ms, .asked_ms = h->asked_ms, .returned_ms = h->returned_ms};
	list_holders(p);
}

uint64_t read_lease_deadline(const struct paxos *p)
{
	uint64_t deadline = UINT64_MAX;

	if (p->holder.length_ms != 0)
		deadline = p->holder.ask_due_ms;
	if (p->grantor.unsure_until_ms != 0)
		deadline = min_u64(deadline, p->grantor.unsure_until_ms);
	for (uint32_t i = 0; i < p->grantor.holders.n; i++)
	{
		const struct binding *b = &p->peers[i].lease.binding;

		if (b->run != 0)
			deadline = min_u64(deadline, b->unstarted_ms != 0 ? 0 : b->until_ms);
	}
	return max_u64(deadline, p->now_ms + 1);
}

bool send_read_lease(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	if (!peer->lease.owe_grant)
		return send_heard(p, peer, m) || send_lease_ask(p, peer, m);
	peer->lease.owe_grant = false;
	m->type = PAXOS_LEASE_GRANT;
	m->lease_grant = peer->lease.grant;
	return true;
}
