/*
 * term_lease.c - the lease of the primary's term, and the pulses that extend it (M2).
 */
#include "libs/command/term_lease.h"

#define PULSE_REPEATS_PER_TIMEOUT 20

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
