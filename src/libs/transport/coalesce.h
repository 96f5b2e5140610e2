/*
 * coalesce.h - delays messages that a later one is likely to make redundant.  It does no I/O.
 *
 * Under a stream of commands, the next Accept carries the same information as a Chosen.  Under a stream of reads, the fastest
 * quorum completes a round without the other nodes.  Such messages would wake a node needlessly, so once a node has been sent
 * one, further ones are held for a moment and only the newest is sent.  Likewise, a voter outside the fastest write quorum
 * receives its Accepts in batches, and flushes its log once per batch.  To the protocol, all this looks like a network that
 * delays and drops messages.
 */
#ifndef PAXOSKV_TRANSPORT_COALESCE_H
#define PAXOSKV_TRANSPORT_COALESCE_H

#include "paxos/paxos.h"

/* For this long after its last command or read, a node is assumed to have clients waiting, so no Chosen or Accept for it is delayed. */
#define COALESCE_CLIENTS_MS 1000
/* The longest delay of a Chosen, and of an Accept.  If a member of the fastest quorum stalls, a write can take this much longer. */
#define COALESCE_WRITES_MS 5
/* The longest delay of a read round. */
#define COALESCE_ROUNDS_MS 1

/* The state of one message type for one peer. */
struct coalesce_held
{
	uint64_t next_ms; /* from this time on, the next message is sent immediately */
	bool waits;
	struct paxos_message message; /* never carries entries */
};

struct coalesce_peer
{
	uint32_t node_id;
	struct coalesce_held chosen;
	struct coalesce_held round;
	uint64_t chosen_told;
	uint64_t clients_until_ms;
	uint64_t round_answered;
	bool spare; /* the last read round reached a quorum without this peer */
	bool is_learner;
	struct paxos_ballot accepted_ballot; /* of its latest Accepted */
	uint64_t accepted_through;
	bool trails;             /* a quorum had accepted that slot before this peer did */
	uint64_t next_accept_ms; /* from this time on, the next Accept is sent immediately */
};

/* A zero-initialized coalescer delays nothing. */
struct coalescer
{
	uint64_t epoch;
	uint32_t n_peers;
	struct coalesce_peer peers[PAXOS_MAX_MEMBERS];
	uint32_t answers_needed; /* replies that a read round or a write needs, not counting the leader */
	uint64_t round;          /* the last read round sent */
	uint64_t durable_end;    /* of this node's own log */
};

/* Reinitializes the coalescer for a configuration, discarding any held messages. */
void coalesce_reset(struct coalescer *t, const struct paxos_config *config);
/* Must be called for every incoming message. */
void coalesce_incoming(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms);
/* Must be called after every flush of this node's log, with the last slot that is durable. */
void coalesce_durable(struct coalescer *t, uint64_t slot);
/* Must be called for every outgoing message.  Returns true if it has kept a copy, in which case the caller must not send it. */
bool coalesce_outgoing(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms);
/* For an outgoing message that was not kept, returns the time by which it must leave. */
uint64_t coalesce_due(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms);
/* Returns a held message that is now due, or NULL.  The result is valid until the next call. */
const struct paxos_message *coalesce_next(struct coalescer *t, uint64_t now_ms);
/* Returns the time at which the next held message is due, or UINT64_MAX if there is none. */
uint64_t coalesce_deadline(const struct coalescer *t);

#endif /* PAXOSKV_TRANSPORT_COALESCE_H */
