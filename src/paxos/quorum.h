/*
 * quorum.h - quorum arithmetic: pure, table-tested.
 *
 * The write quorum can be smaller than a majority (G12), so every count has to say which quorum it means (G13).
 */
#ifndef PAXOSKV_PAXOS_QUORUM_H
#define PAXOSKV_PAXOS_QUORUM_H

#include "paxos/paxos.h"

/* Every write quorum intersects every election quorum.  Two write quorums need not intersect. */
struct quorums
{
	uint32_t voters;
	uint32_t write;    /* phase 2 */
	uint32_t election; /* phase 1 */
};

uint32_t quorum_majority(uint32_t n_voters);

/* Both quorums are a majority, unless write_quorum is smaller than that and not 0. */
struct quorums quorum_sizes(uint32_t n_voters, uint32_t write_quorum);
struct quorums quorums_of(const struct paxos_config *config);

/* These three take a value for each voter, and sort them. */

/* A4: the highest slot that a write quorum holds. */
uint64_t quorum_chosen(uint64_t *match, struct quorums quorums);
/* Q1: until when the voters' grants intersect every write quorum, from the end of each grant. */
uint64_t quorum_lease_end(uint64_t *until, struct quorums quorums);
/* T2: the highest slot that a majority has applied, whatever the write quorum. */
uint64_t quorum_applied(uint64_t *applied, struct quorums quorums);

/* C15: whether the cluster can go on without being forced, given how many undamaged voters answer. */
bool quorum_survives(struct quorums quorums, bool is_serving, uint32_t n_answers);

/* One voter's answer to a Prepare. */
struct quorum_vote
{
	bool answered;
	bool damaged;
	bool doubtful;
	struct paxos_ballot ballot; /* accepted ballot and end of its (intact) log */
	uint64_t slot;
	struct paxos_ballot named_ballot; /* D7 */
	uint64_t named_slot;
};

enum quorum_verdict
{
	QUORUM_NOT_YET,
	QUORUM_ADOPT,        /* P1: the best log of a quorum of undamaged voters (D7) */
	QUORUM_ADOPT_OF_ALL, /* D8: the best intact log of all voters */
	QUORUM_UNRECOVERABLE /* D8: all answered, and the log can't be had */
};

/*
 * P1, D7, D8: whether the votes suffice, and whose log to adopt (*source; the lowest index of equals,
 * "preferred" before all).
 */
enum quorum_verdict quorum_phase1(const struct quorum_vote *votes, struct quorums quorums, uint32_t preferred,
								  uint32_t *source);

/* D7: whether a damaged voter counts together with the undamaged ones among votes. */
bool quorum_vouched(const struct quorum_vote *votes, uint32_t n_voters, const struct quorum_vote *damaged);

#endif /* PAXOSKV_PAXOS_QUORUM_H */
