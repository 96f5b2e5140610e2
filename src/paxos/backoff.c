/*
 * backoff.c - retransmission timers with exponential backoff.
 *
 * A late reply is usually still in transit, on a slow link or behind a large message.  So a retransmitted request keeps its
 * identity, and a reply to any copy counts.  Each wait is twice as long as the last, so that copies do not fill the link.
 */
#include "paxos/internal.h"

/* The longest wait for a large reply, in election timeouts. */
#define LARGE_TIMEOUTS 8

/*
 * Starts the timer as the request is sent.  The reply may take "ms" plus two round trips, since the peer may have to ask others.
 * Messages do get lost, so the wait stays below an election timeout, after which a proposer gives up (E6).
 */
void backoff_start(const struct paxos *p, struct backoff *backoff, const struct peer *peer, uint64_t ms)
{
	backoff->since_ms = p->now_ms;
	backoff->ms = ms + 2 * peer->round_trip_ms;
	backoff->longest_ms = max_u64(backoff->ms, p->options.election_timeout_ms / 5 * 4);
}

/* The same for a reply that may be large, and that only this node is waiting for. */
void backoff_start_large(const struct paxos *p, struct backoff *backoff, const struct peer *peer)
{
	backoff_start(p, backoff, peer, p->options.election_timeout_ms);
	backoff->longest_ms = LARGE_TIMEOUTS * backoff->ms;
}

/* Returns true if the request is due to be sent again, and then restarts the timer. */
bool backoff_expired(const struct paxos *p, struct backoff *backoff)
{
	if (p->now_ms - backoff->since_ms < backoff->ms)
		return false;
	backoff->since_ms = p->now_ms;
	backoff->ms = min_u64(2 * backoff->ms, backoff->longest_ms);
	return true;
}
