/*
 * candidate.h - a cluster that is to become a shard, or to take the place of one (N14).
 */
#ifndef PAXOSKV_SHARDS_CANDIDATE_H
#define PAXOSKV_SHARDS_CANDIDATE_H

#include "store/shards/admin.h"

#define STATE_ROWS                                                                                           \
	SHARD_SELF " " SHARD_OWN " " SHARD_MOVE " " SHARD_DIRECTORY " " SHARD_FLOOR " " SHARD_POLICY             \
			   " " POLICY_VERSION_KEY

/* A cluster that an administrator has named. */
typedef struct Candidate
{
	struct shard_member member;
	ShardRows found;
	bool is_shard;
	struct shard_self self;
} Candidate;

/* ---- candidate.c */

extern Candidate candidate_probe(const char *name, const char *addresses);
extern void candidate_take_rows(Candidate *candidate, ShardRows found);
extern const char *candidate_check_join(const Candidate *candidate, const struct shard_member *first);
extern void candidate_refuse_contents(const Candidate *candidate, const char *contents);

/* ---- reattach.c */

/* Gives these known shards their addresses, and the detached ones among them their ranges. */
extern void candidates_reattach(const ShardState *state, Candidate *candidates, int n, bool is_forced);

#endif /* PAXOSKV_SHARDS_CANDIDATE_H */
