/*
 * thrift.h - which messages need not leave at once.  Pure.
 *
 * In a stream of commands the next Accept says what a Chosen would have said, and in a stream of reads the quickest quorum
 * answers a round before the others do.  Each such message would wake a node for nothing.  So a node that has had one in this
 * millisecond gets the newest one in the next.  To the protocol that is a network which delays and loses messages.
 */
#ifndef PAXOSKV_TRANSPORT_THRIFT_H
#define PAXOSKV_TRANSPORT_THRIFT_H

#include "paxos/paxos.h"

/* For so long after its last command or read a node is taken to have clients, who wait for what is chosen. */
#define THRIFT_CLIENTS_MS 1000

/* One kind of message to one node. */
struct thrift_held
{
	uint64_t next_ms; /* from then on the next one leaves at once */
	bool waits;
	struct paxos_message message; /* it has no entries */
};

struct thrift_peer
{
	uint32_t node_id;
	struct thrift_held chosen;
	struct thrift_held round;
	uint64_t chosen_told;
	uint64_t clients_until_ms;
	uint64_t round_answered;
	bool spare; /* a quorum has answered the last read round without it */
};

/* All zero: it holds nothing back. */
struct thrift
{
	uint64_t epoch;
	uint32_t n_peers;
	struct thrift_peer peers[PAXOS_MAX_MEMBERS];
	uint32_t answers_needed; /* for a read round, beside the leader's own */
	uint64_t round;          /* the last one that was sent */
};

/* Begins anew, and forgets what it held. */
void thrift_begin(struct thrift *t, const struct paxos_config *config);
/* Every message that comes in. */
void thrift_hear(struct thrift *t, const struct paxos_message *m, uint64_t now_ms);
/* Every message that is to leave.  True: not now, it has kept a copy. */
bool thrift_holds(struct thrift *t, const struct paxos_message *m, uint64_t now_ms);
/* One that is due at that time, valid until the next call; NULL: none is. */
const struct paxos_message *thrift_next(struct thrift *t, uint64_t now_ms);
/* UINT64_MAX: it holds nothing. */
uint64_t thrift_deadline(const struct thrift *t);

#endif /* PAXOSKV_TRANSPORT_THRIFT_H */
