/*
 * term_lease.c - when a node claims, renews, extends and ends the primary's term (M2).
 */
#include "libs/command/term_lease.h"

#define RENEWALS_PER_TIMEOUT 5
#define PULSE_REPEATS_PER_TIMEOUT 20
/* How long a vacant term is left to the node that was asked to take it. */
#define SUCCESSOR_GRACE_MS 1000
/* After a timeout, the leader gets a head start: as the primary it saves a network hop. */
#define FOLLOWER_DELAY_MS 100
/* Nodes of higher preference get a longer one, which saves a second change of the primary.  So do older ones (M44). */
#define OUTRANKED_DELAY_MS 400
/* M34: a node with too few connection slots comes after all of those.  The delay is short, because every node may be full. */
#define FULL_DELAY_MS 700
#define LEAD_ATTEMPTS 3
/* The log counts as slow for this many timeouts after a renewal was late. */
#define CALM_TIMEOUTS 5
/* A lease has to last for two renewals, and each takes twice as long if it finds a flush under way. */
#define LATENCIES_PER_TIMEOUT 6

_Static_assert(PAXOS_MAX_MEMBERS <= 32, "every member has a bit in term_pulses.awaited");

/* ---------------------------------------------------------------- the lease */

uint64_t term_lease_ms(uint32_t timeout_ms)
{
	return (uint64_t) timeout_ms * 4 / 5;
}

bool term_lease_is_valid(const struct term_lease *lease, uint64_t now_ms)
{
	return lease->term != 0 && now_ms < lease->until_ms;
}

void term_lease_end(struct term_lease *lease)
{
	lease->term = 0;
	lease->until_ms = 0;
}

/* No other member's timer has been restarted for the last time before "since_ms". */
static void extend(struct term_lease *lease, uint64_t since_ms, uint64_t now_ms)
{
	uint64_t until_ms = since_ms + term_lease_ms(lease->timeout_ms);

	if (term_lease_is_valid(lease, now_ms) && until_ms > lease->until_ms)
		lease->until_ms = until_ms;
}

static bool is_stalled(const struct term_lease *lease, uint64_t now_ms)
{
	return now_ms > lease->progress_ms + TERM_STALL_TIMEOUTS * (uint64_t) lease->timeout_ms;
}

/* ---------------------------------------------------------------- the keeper */

uint64_t term_last_heard_ms(const struct term_keeper *keeper, const struct term_lease *lease)
{
	return lease->heard_ms > keeper->changed_ms ? lease->heard_ms : keeper->changed_ms;
}

bool term_is_too_new(struct term_majors majors)
{
	return 2 * majors.n_older >= majors.n_voters;
}

/* M44: time without a quorum does not count, because the older nodes could not have claimed the term then. */
static bool must_wait_for_older_nodes(const struct term_keeper *keeper, const struct term_lease *lease,
									  const struct term_facts *facts)
{
	uint64_t wait_ms = TERM_TOO_NEW_TIMEOUTS * (uint64_t) facts->keys.timeout_ms;

	return term_is_too_new(facts->majors) && (facts->now_ms < term_last_heard_ms(keeper, lease) + wait_ms ||
											  facts->now_ms < keeper->no_quorum_ms + wait_ms);
}

static bool should_claim(const struct term_keeper *keeper, const struct term_lease *lease,
						 const struct term_facts *facts)
{
	const struct term_keys *keys = &facts->keys;
	uint64_t rank_delay_ms = facts->is_outranked || facts->majors.has_older_rival ? OUTRANKED_DELAY_MS : 0;
	uint64_t grace_ms = keys->timeout_ms / 2 > SUCCESSOR_GRACE_MS ? keys->timeout_ms / 2 : SUCCESSOR_GRACE_MS;

	if (facts->needs_copy || facts->is_leaving || facts->has_backlog || !facts->replay_runs ||
		!facts->is_voter)
		return false;
	if (keys->term == 0)
		return facts->wants_first_term;
	if (must_wait_for_older_nodes(keeper, lease, facts))
		return false;
	if (facts->is_full)
		rank_delay_ms += FULL_DELAY_MS;
	/* An unfit node is still better than no primary: it can serve reads, or delete rows to make room. */
	if (facts->is_unfit)
		rank_delay_ms += keys->timeout_ms;
	if (keys->primary_id == 0)
		return keys->successor == facts->node_id ||
			   facts->now_ms >= keeper->changed_ms + rank_delay_ms + (keys->successor == 0 ? 0 : grace_ms);
	/* Our own term has ended, and its sessions with it. */
	if (keys->primary_id == facts->node_id)
		return true;
	return facts->now_ms >= term_last_heard_ms(keeper, lease) + keys->timeout_ms + rank_delay_ms +
								(facts->leads ? 0 : FOLLOWER_DELAY_MS);
}

static bool wants_transfer(const struct term_facts *facts)
{
	return facts->keys.successor != 0 && facts->keys.successor != facts->node_id && !facts->successor_lags;
}

static enum term_action hold(const struct term_keeper *keeper, const struct term_lease *lease,
							 const struct term_facts *facts)
{
	if (facts->keys.term != lease->term)
		return TERM_END_DEPOSED;
	if (is_stalled(lease, facts->now_ms))
		return TERM_END_STALLED;
	if (!term_lease_is_valid(lease, facts->now_ms))
		return TERM_END_LAPSED;
	if (facts->is_leaving)
		return TERM_RELEASE_LEAVING;
	if (facts->needs_copy)
		return TERM_RELEASE_NEEDS_COPY;
	if (keeper->unapplied_renewals > RENEWALS_PER_TIMEOUT)
		return TERM_RELEASE_STUCK;
	/* On a slow log the next renewal is always due, so the two take turns. */
	if (keeper->has_just_renewed && wants_transfer(facts))
		return TERM_TRANSFER;
	if (facts->now_ms >= keeper->renewed_ms + lease->timeout_ms / RENEWALS_PER_TIMEOUT)
		return TERM_RENEW;
	if (wants_transfer(facts))
		return TERM_TRANSFER;
	/* M37: the caller of a transfer is waiting to hear that this node serves. */
	return keeper->is_starting && facts->is_serving ? TERM_RENEW : TERM_WAIT;
}

enum term_action term_decide(struct term_keeper *keeper, struct term_lease *lease,
							 const struct term_facts *facts)
{
	enum term_action action;

	if (facts->keys.alive != keeper->keys.alive || !facts->is_overtaken)
		keeper->unapplied_renewals = 0;
	if (facts->keys.term != keeper->keys.term || facts->keys.alive != keeper->keys.alive ||
		keeper->changed_ms == 0)
		keeper->changed_ms = lease->progress_ms = facts->now_ms;
	if (!facts->has_quorum)
		keeper->no_quorum_ms = facts->now_ms;
	keeper->keys = facts->keys;
	if (lease->term == 0)
	{
		keeper->is_starting = true;
		return should_claim(keeper, lease, facts) ? TERM_CLAIM : TERM_WAIT;
	}
	if (facts->now_ms > keeper->renewed_ms + 2 * (uint64_t) lease->timeout_ms / RENEWALS_PER_TIMEOUT)
		keeper->calm_ms = facts->now_ms + CALM_TIMEOUTS * (uint64_t) lease->timeout_ms;
	/* A later request can name the primary itself, and so withdraw a transfer. */
	if (!wants_transfer(facts))
		keeper->drain_until_ms = 0;
	action = hold(keeper, lease, facts);
	keeper->has_just_renewed = action == TERM_RENEW;
	if (action == TERM_RENEW)
		keeper->is_starting = !facts->is_serving;
	return action;
}

/* One late renewal changes nothing, because a longer timeout would delay a failover. */
uint32_t term_timeout_ms(const struct term_keeper *keeper, uint32_t configured_ms)
{
	const uint64_t *latencies_ms = keeper->latencies_ms;
	uint64_t needed_ms =
		LATENCIES_PER_TIMEOUT * (latencies_ms[0] < latencies_ms[1] ? latencies_ms[0] : latencies_ms[1]);
	uint64_t limit_ms = TERM_STALL_TIMEOUTS * (uint64_t) configured_ms;

	if (needed_ms <= configured_ms)
		return configured_ms;
	return (uint32_t) (needed_ms < limit_ms ? needed_ms : limit_ms);
}

void term_claimed(struct term_keeper *keeper, struct term_lease *lease, uint64_t term, uint64_t submitted_ms,
				  uint32_t timeout_ms, uint64_t now_ms)
{
	keeper->latencies_ms[0] = keeper->latencies_ms[1] = now_ms - submitted_ms;
	keeper->renewed_ms = submitted_ms;
	keeper->drain_until_ms = 0;
	keeper->lead_attempts = 0;
	lease->term = term;
	lease->timeout_ms = timeout_ms;
	lease->until_ms = submitted_ms + term_lease_ms(timeout_ms);
	lease->progress_ms = submitted_ms;
}

/* The others go by a shorter timeout as soon as they have applied it, whether or not we learn that it was chosen. */
void term_begin_renewal(struct term_lease *lease, uint64_t now_ms, uint32_t timeout_ms)
{
	if (timeout_ms >= lease->timeout_ms)
		return;
	lease->timeout_ms = timeout_ms;
	/* The timeout follows the log's latency up and down, which must not keep a stalled primary in office. */
	if (lease->progress_ms != lease->reprieved_ms)
		lease->progress_ms = lease->reprieved_ms = now_ms;
	if (lease->until_ms > now_ms + term_lease_ms(timeout_ms))
		lease->until_ms = now_ms + term_lease_ms(timeout_ms);
}

/*
 * A renewal counts as soon as it is chosen, if that is within the lease: no other node can have claimed the term yet, so its
 * check will succeed.  Thus a slow apply worker does not cause a failover.
 */
void term_renewed(struct term_keeper *keeper, struct term_lease *lease, uint64_t submitted_ms,
				  uint32_t timeout_ms, uint64_t now_ms)
{
	bool is_late = now_ms > submitted_ms + timeout_ms / RENEWALS_PER_TIMEOUT;

	keeper->latencies_ms[1] = keeper->latencies_ms[0];
	keeper->latencies_ms[0] = now_ms - submitted_ms;
	keeper->unapplied_renewals = is_late ? 0 : keeper->unapplied_renewals + 1;
	if (is_late)
		keeper->calm_ms = now_ms + CALM_TIMEOUTS * (uint64_t) timeout_ms;
	keeper->renewed_ms = submitted_ms;
	lease->timeout_ms = timeout_ms;
	extend(lease, submitted_ms, now_ms);
}

bool term_is_drained(struct term_keeper *keeper, uint64_t now_ms, uint64_t limit_ms, bool has_writers)
{
	if (keeper->drain_until_ms == 0)
		keeper->drain_until_ms = now_ms + limit_ms;
	return !has_writers || now_ms >= keeper->drain_until_ms;
}

/*
 * A transfer of leadership is a reconfiguration, which holds up renewals and commits for several flushes on every node.  On a
 * slow log, that could cause the failover that it is meant to prevent.
 */
bool term_should_ask_to_lead(struct term_keeper *keeper, uint64_t now_ms)
{
	if (keeper->lead_attempts >= LEAD_ATTEMPTS || now_ms < keeper->calm_ms)
		return false;
	keeper->lead_attempts++;
	return true;
}

/* ---------------------------------------------------------------- pulses */

/* Pulses begin when half a timeout of the lease is left, so none is sent while renewals are on time. */
uint64_t term_pulses_due_ms(const struct term_pulses *pulses, const struct term_lease *lease, uint64_t now_ms)
{
	uint64_t due_ms;

	if (!term_lease_is_valid(lease, now_ms) || is_stalled(lease, now_ms))
		return UINT64_MAX;
	due_ms = lease->until_ms - lease->timeout_ms / 2;
	return pulses->repeat_ms > due_ms ? pulses->repeat_ms : due_ms;
}

/* Once a renewal has overtaken a round, its echoes would add nothing. */
static bool is_round_useful(const struct term_pulses *pulses, const struct term_lease *lease,
							const struct paxos_config *config)
{
	return pulses->round.reading_ms != 0 && pulses->round.term == lease->term &&
		   pulses->round.epoch == config->epoch &&
		   pulses->round.reading_ms + term_lease_ms(lease->timeout_ms) > lease->until_ms;
}

/*
 * Learners take part, because one may be a voter already in an epoch that we have not entered.  A node that we do not know at
 * all starts its timer only when a member has entered such an epoch, and that member then stops echoing.
 */
static void begin_round(struct term_pulses *pulses, const struct term_lease *lease,
						const struct paxos_config *config, uint32_t node_id, uint64_t now_ms)
{
	pulses->round = (struct term_pulse){
		.from = node_id, .epoch = config->epoch, .term = lease->term, .reading_ms = now_ms};
	pulses->awaited = 0;
	for (uint32_t i = 0; i < config->n_members; i++)
		if (config->members[i].node_id != node_id && !config->members[i].leaving)
			pulses->awaited |= 1u << i;
}

static void end_round_if_echoed(struct term_pulses *pulses, struct term_lease *lease, uint64_t now_ms)
{
	if (pulses->awaited != 0)
		return;
	extend(lease, pulses->round.reading_ms, now_ms);
	pulses->round.reading_ms = 0;
}

uint32_t term_send_pulses(struct term_pulses *pulses, struct term_lease *lease,
						  const struct paxos_config *config, uint32_t node_id, uint64_t now_ms,
						  struct term_pulse out[PAXOS_MAX_MEMBERS])
{
	uint32_t n = 0;

	if (now_ms < term_pulses_due_ms(pulses, lease, now_ms))
		return 0;
	if (!is_round_useful(pulses, lease, config))
		begin_round(pulses, lease, config, node_id, now_ms);
	pulses->repeat_ms = now_ms + lease->timeout_ms / PULSE_REPEATS_PER_TIMEOUT;
	for (uint32_t i = 0; i < config->n_members; i++)
	{
		if ((pulses->awaited & 1u << i) == 0)
			continue;
		out[n] = pulses->round;
		out[n++].to = config->members[i].node_id;
	}
	end_round_if_echoed(pulses, lease, now_ms);
	return n;
}

static bool is_same_round(const struct term_pulse *a, const struct term_pulse *b)
{
	return a->term == b->term && a->reading_ms == b->reading_ms && a->epoch == b->epoch;
}

static void recv_echo(struct term_pulses *pulses, struct term_lease *lease, const struct paxos_config *config,
					  const struct term_pulse *echo, uint64_t now_ms)
{
	if (!is_round_useful(pulses, lease, config) || !is_same_round(echo, &pulses->round))
		return;
	for (uint32_t i = 0; i < config->n_members; i++)
		if (config->members[i].node_id == echo->from)
			pulses->awaited &= ~(1u << i);
	end_round_if_echoed(pulses, lease, now_ms);
}

bool term_ignores_pulses(const struct term_lease *lease, uint32_t timeout_ms, uint64_t troubled_ms,
						 uint64_t now_ms)
{
	return lease->progress_ms != 0 && now_ms >= lease->progress_ms + (uint64_t) timeout_ms * 3 / 4 &&
		   now_ms >= troubled_ms + timeout_ms / 4;
}

bool term_recv_pulse(struct term_pulses *pulses, struct term_lease *lease, const struct paxos_config *config,
					 const struct term_pulse *pulse, uint64_t now_ms, struct term_pulse *echo)
{
	if (pulse->epoch != config->epoch)
		return false;
	if (pulse->is_echo)
	{
		recv_echo(pulses, lease, config, pulse, now_ms);
		return false;
	}
	/* A repeated pulse does not restart the timer, or a primary that hears no echo would delay its own replacement. */
	if (!is_same_round(pulse, &pulses->last_heard))
		lease->heard_ms = now_ms;
	pulses->last_heard = *pulse;
	*echo = *pulse;
	echo->from = pulse->to;
	echo->to = pulse->from;
	echo->is_echo = true;
	return true;
}
