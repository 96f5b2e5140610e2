/*
 * term_lease.h - the lease of the primary's term, and the pulses that extend it (M2).  Pure.
 *
 * The term is a lease, and there are two ways to extend it.  A *renewal* goes through the log, and needs a majority of disks.  A
 * *pulse* needs no disk, but an echo from every other member.  Both restart the timer that a member has to sit out before it
 * claims the term, and the lease ends well before that timer does.
 *
 * Neither extends a lease that has lapsed.  A member whose claim can succeed has sat out its timer, so the lease had lapsed by
 * then, and whatever that member echoes or accepts while its claim is on its way does no harm.
 *
 * All times are by a clock that also runs while the machine is suspended.  A function's "now_ms" must have been read after the
 * event that it reports.
 */
#ifndef PAXOSKV_COMMAND_TERM_LEASE_H
#define PAXOSKV_COMMAND_TERM_LEASE_H

#include "paxos/paxos.h"

/* A primary that has applied no renewal for this many timeouts gives up. */
#define TERM_STALL_TIMEOUTS 10

/* ---------------------------------------------------------------- the lease */

/* What the steward and the sender of pulses share.  All zero at server start. */
struct term_lease
{
	uint64_t term;         /* the term that this node holds, or 0 */
	uint64_t until_ms;     /* it may serve before this time */
	uint32_t timeout_ms;   /* no successful claim can be based on a shorter timeout */
	uint64_t progress_ms;  /* when the steward last saw the term or its renewal change */
	uint64_t reprieved_ms; /* when a shorter timeout last counted as progress */
	uint64_t heard_ms;     /* when another node's last new pulse arrived */
};

/* How long a claim, a renewal or a pulse lets the primary serve.  The rest of the timeout allows for clock drift. */
uint64_t term_lease_ms(uint32_t timeout_ms);

bool term_lease_is_valid(const struct term_lease *lease, uint64_t now_ms);
void term_lease_end(struct term_lease *lease);

/* Must be called before a renewal is submitted. */
void term_begin_renewal(struct term_lease *lease, uint64_t now_ms, uint32_t timeout_ms);

/* ---------------------------------------------------------------- pulses */

struct term_pulse
{
	uint32_t from;
	uint32_t to;
	uint64_t epoch;
	uint64_t term;
	uint64_t reading_ms; /* the primary's clock when the round began */
	bool is_echo;
};

/* All zero at the start. */
struct term_pulses
{
	/* As the primary.  A round is repeated until every other member has echoed it. */
	struct term_pulse round; /* reading_ms is 0 if none is under way */
	uint32_t awaited;        /* a bit for each place in the round's configuration */
	uint64_t repeat_ms;

	struct term_pulse last_heard; /* as another member */
};

/* When term_send_pulses() has something to do, unless the lease changes; UINT64_MAX if never. */
uint64_t term_pulses_due_ms(const struct term_pulses *pulses, const struct term_lease *lease,
							uint64_t now_ms);

/* Returns how many pulses in "out" are to be sent. */
uint32_t term_send_pulses(struct term_pulses *pulses, struct term_lease *lease,
						  const struct paxos_config *config, uint32_t node_id, uint64_t now_ms,
						  struct term_pulse out[PAXOS_MAX_MEMBERS]);

/*
 * Whether a member should ignore pulses, because the log works and only the primary fails to use it.  "troubled_ms" is when this
 * member last had a slow disk, no quorum or no leader.
 */
bool term_ignores_pulses(const struct term_lease *lease, uint32_t timeout_ms, uint64_t troubled_ms,
						 uint64_t now_ms);

/* Takes a pulse or an echo.  Returns whether *echo is to be sent, which must wait until the steward can see the lease. */
bool term_recv_pulse(struct term_pulses *pulses, struct term_lease *lease, const struct paxos_config *config,
					 const struct term_pulse *pulse, uint64_t now_ms, struct term_pulse *echo);

#endif /* PAXOSKV_COMMAND_TERM_LEASE_H */
