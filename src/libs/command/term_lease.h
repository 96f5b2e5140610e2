/*
 * term_lease.h - when a node claims, renews, extends and ends the primary's term (M2).  Pure.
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
/* M44: a node that is too new claims the term anyway if the others have not for this many timeouts. */
#define TERM_TOO_NEW_TIMEOUTS 10

/* ---------------------------------------------------------------- the lease */

/* What the term keeper and the sender of pulses share.  All zero at server start. */
struct term_lease
{
	uint64_t term;         /* the term that this node holds, or 0 */
	uint64_t until_ms;     /* it may serve before this time */
	uint32_t timeout_ms;   /* no successful claim can be based on a shorter timeout */
	uint64_t progress_ms;  /* when the keeper last saw the term or its renewal change */
	uint64_t reprieved_ms; /* when a shorter timeout last counted as progress */
	uint64_t heard_ms;     /* when another node's last new pulse arrived */
};

/* How long a claim, a renewal or a pulse lets the primary serve.  The rest of the timeout allows for clock drift. */
uint64_t term_lease_ms(uint32_t timeout_ms);

bool term_lease_is_valid(const struct term_lease *lease, uint64_t now_ms);
void term_lease_end(struct term_lease *lease);

/* ---------------------------------------------------------------- the keeper */

/* The keys of the term, as this node has applied them. */
struct term_keys
{
	uint64_t term;       /* 0: primary mode is not in use */
	uint32_t primary_id; /* 0: the term is vacant */
	uint32_t successor;  /* the node that is asked to take over, or 0 */
	uint64_t alive;      /* revision of the last renewal */
	uint32_t timeout_ms; /* the primary's timeout */
};

/* How the voters' major versions of PostgreSQL compare with a node's (M44). */
struct term_majors
{
	uint32_t n_voters;
	uint32_t n_older;
	bool has_older_rival; /* an older voter other than the primary is connected */
};

/* Whether the node could write values that no majority can read.  That is assumed until the voters have been counted. */
bool term_is_too_new(struct term_majors majors);

/* The state of the keeper's node at the start of a turn. */
struct term_facts
{
	struct term_keys keys;
	uint64_t now_ms; /* read after the keys, and before the lease */
	uint32_t node_id;
	struct term_majors majors;
	bool has_quorum;
	bool is_voter;
	bool leads;
	bool is_outranked;   /* a connected voter other than the primary has a higher preference (G8) */
	bool is_leaving;     /* it is to be removed, or to become a replica */
	bool needs_copy;     /* its data is wrong, or is being replaced by a snapshot */
	bool is_unfit;       /* it accepts no logins, or cannot write */
	bool is_full;        /* it has too few connection slots for the primary's sessions */
	bool is_serving;     /* it holds the term, and its replay has caught up */
	bool is_overtaken;   /* another voter has applied more of the log */
	bool successor_lags; /* the node that is asked to take over is not about to catch up */
	bool has_backlog;
	bool replay_runs;
	bool wants_first_term;
};

/* All zero when the keeper starts. */
struct term_keeper
{
	struct term_keys keys;
	uint64_t changed_ms;      /* when the term or its last renewal was seen to change */
	uint64_t no_quorum_ms;    /* when this node last lacked a quorum */
	uint64_t renewed_ms;      /* when the last renewal that was chosen had been submitted */
	uint64_t drain_until_ms;  /* 0 unless a transfer is waiting for open transactions; if 0, admit writers */
	uint64_t calm_ms;         /* until then, the log counts as slow */
	uint64_t latencies_ms[2]; /* of the last two renewals, or else of the claim */
	int unapplied_renewals;   /* chosen on time, while other nodes applied the log and this one did not */
	bool has_just_renewed;
	bool is_starting; /* the last claim or renewal says that this node does not serve yet */
	int lead_attempts;
};

enum term_action
{
	TERM_WAIT,
	TERM_CLAIM,    /* by compare-and-swap on the term and the renewal in keeper->keys */
	TERM_RENEW,    /* if the term is still ours */
	TERM_TRANSFER, /* admit no new writers, and release the term when term_is_drained() says so */
	/* These end the term and mark it vacant. */
	TERM_RELEASE_LEAVING,
	TERM_RELEASE_NEEDS_COPY,
	TERM_RELEASE_STUCK,
	/* These only end it. */
	TERM_END_DEPOSED,
	TERM_END_LAPSED,
	TERM_END_STALLED
};

enum term_action term_decide(struct term_keeper *keeper, struct term_lease *lease,
							 const struct term_facts *facts);

/* When the primary last gave a sign of life. */
uint64_t term_last_heard_ms(const struct term_keeper *keeper, const struct term_lease *lease);

/* The timeout for the next claim or renewal: the configured one, or more while the log is too slow for that. */
uint32_t term_timeout_ms(const struct term_keeper *keeper, uint32_t configured_ms);

/* The claim that was submitted at that time, with that timeout, has been applied and has begun "term". */
void term_claimed(struct term_keeper *keeper, struct term_lease *lease, uint64_t term, uint64_t submitted_ms,
				  uint32_t timeout_ms, uint64_t now_ms);

/* Must be called before a renewal is submitted, and term_renewed() once it is known to be chosen. */
void term_begin_renewal(struct term_lease *lease, uint64_t now_ms, uint32_t timeout_ms);
void term_renewed(struct term_keeper *keeper, struct term_lease *lease, uint64_t submitted_ms,
				  uint32_t timeout_ms, uint64_t now_ms);

/* Whether a transfer has waited enough for open transactions. */
bool term_is_drained(struct term_keeper *keeper, uint64_t now_ms, uint64_t limit_ms, bool has_writers);

/* Whether a primary that does not lead the log should now ask to.  Counts the attempt. */
bool term_should_ask_to_lead(struct term_keeper *keeper, uint64_t now_ms);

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

/* Takes a pulse or an echo.  Returns whether *echo is to be sent, which must wait until the keeper can see the lease. */
bool term_recv_pulse(struct term_pulses *pulses, struct term_lease *lease, const struct paxos_config *config,
					 const struct term_pulse *pulse, uint64_t now_ms, struct term_pulse *echo);

#endif /* PAXOSKV_COMMAND_TERM_LEASE_H */
