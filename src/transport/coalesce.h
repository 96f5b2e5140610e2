/*
 * coalesce.h - delays messages that a later one is likely to make redundant.  Pure.
 *
 * In a stream of commands, the next Accept carries what a Chosen would have said.  In a stream of reads, the fastest quorum
 * answers a round before the other nodes do.  Each such message would wake a node for nothing.  So a node that has received one
 * in this millisecond gets only the newest, in the next.  To the protocol this is a network that delays and drops messages.
 */
#ifndef PAXOSKV_TRANSPORT_COALESCE_H
#define PAXOSKV_TRANSPORT_COALESCE_H

#include "paxos/paxos.h"

/* For so long after its last command or read a node is taken to have clients, who wait for what is chosen. */
#define COALESCE_CLIENTS_MS 1000

/* One kind of message to one node. */
struct coalesce_held
{
	uint64_t next_ms; /* from then on the next one leaves at once */
	bool waits;
	struct paxos_message message; /* it has no entries */
};

struct coalesce_peer
{
	uint32_t node_id;
	struct coalesce_held chosen;
	struct coalesce_held round;
	uint64_t chosen_told;
	uint64_t clients_until_ms;
	uint64_t round_answered;
	bool spare; /* a quorum has answered the last read round without it */
};

/* All zero: it holds nothing back. */
struct coalescer
{
	uint64_t epoch;
	uint32_t n_peers;
	struct coalesce_peer peers[PAXOS_MAX_MEMBERS];
	uint32_t answers_needed; /* for a read round, beside the leader's own */
	uint64_t round;          /* the last one that was sent */
};

/* Begins anew, and forgets what it held. */
void coalesce_reset(struct coalescer *t, const struct paxos_config *config);
/* Every message that comes in. */
void coalesce_incoming(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms);
/* Every message that is to leave.  True: not now, it has kept a copy. */
bool coalesce_outgoing(struct coalescer *t, const struct paxos_message *m, uint64_t now_ms);
/* One that is due at that time, valid until the next call; NULL: none is. */
const struct paxos_message *coalesce_next(struct coalescer *t, uint64_t now_ms);
/* UINT64_MAX: it holds nothing. */
uint64_t coalesce_deadline(const struct coalescer *t);

#endif /* PAXOSKV_TRANSPORT_COALESCE_H */
