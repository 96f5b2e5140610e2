/*
 * coalesce.h - delays messages that a later one is likely to make redundant.  It does no I/O.
 *
 * Under a stream of commands, the next Accept carries the same information as a Chosen.  Under a stream of reads, the fastest
 * quorum completes a round without the other nodes.  Such messages would wake a node needlessly, so once a node has been sent
 * one, further ones are held until the next millisecond and only the newest is sent.  To the protocol, this looks like a
 * network that delays and drops messages.
 */
#ifndef PAXOSKV_TRANSPORT_COALESCE_H
#define PAXOSKV_TRANSPORT_COALESCE_H

#include "paxos/paxos.h"

/* For this long after its last command or read, a node is assumed to have clients waiting, so no Chosen for it is delayed. */
#define COALESCE_CLIENTS_MS 1000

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
};

/* A zero-initialized coalescer delays nothing. */
struct coalescer
{
	uint64_t epoch;
	uint32_t n_peers;
	struct coalesce_peer peers[PAXOS_MAX_MEMBERS];
	uint32_t answers_needed; /* replies that a read round needs, not counting the leader */
	uint64_t round;          /* the last read round sent */
};

/* Reinitializes the coalescer for a configuration, discarding any held messages. */
void coalesce_reset(struct coalescer *t, const struct paxos_config *config);
/* Must be called for every incoming message. */
void coalesce_incoming(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms);
/* Must be called for every outgoing message.  Returns true if it has kept a copy, in which case the caller must not send it. */
bool coalesce_outgoing(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms);
/* Returns a held message that is now due, or NULL.  The result is valid until the next call. */
const struct paxos_message *coalesce_next(struct coalescer *t, uint64_t now_ms);
/* Returns the time at which the next held message is due, or UINT64_MAX if there is none. */
uint64_t coalesce_deadline(const struct coalescer *t);

#endif /* PAXOSKV_TRANSPORT_COALESCE_H */
