/*
 * split.h - divides a command among the shards that own its keys, and puts its result together again.  Pure.
 */
#ifndef PAXOSKV_SHARDS_RULES_SPLIT_H
#define PAXOSKV_SHARDS_RULES_SPLIT_H

#include "libs/command/outcome.h"
#include "store/shards/rules/directory.h"

/* How many operations a prepare adds to its gets, and a decision at most to the home's part. */
#define PREPARE_OWN_OPERATIONS 3
#define DECISION_OWN_OPERATIONS 8

/* One shard's operations, in their order.  The home has a second part if they do not all fit in the decision. */
struct shard_part
{
	const char *shard;
	struct operation *operations;
	uint32_t *positions; /* of each in the whole command */
	uint32_t n;
};

struct shard_split
{
	struct shard_part parts[SHARDS_MAX]; /* the home's comes first, and has all operations without an owner */
	uint32_t n_parts;
};

enum shard_split_result
{
	SPLIT_DONE,
	SPLIT_RANGE_ACROSS, /* the command deletes a range, and does not lie in one shard */
	SPLIT_LEASED_KEY    /* it attaches a key outside of the first shard to a lease (N15) */
};

/* At least one operation must have an owner, and the map must name no more than SHARDS_MAX shards.  The home is set in any case. */
enum shard_split_result shard_split_command(const struct shard_map *map, const struct operation *operations,
											uint32_t n, struct shard_split *split);

/* Returns the command that prepares a part: it reads the rows that the part's outcome depends on, and stores the intent. */
struct operation *shard_prepare_command(const struct shard_part *part, const char *attempt, const char *home,
										uint32_t *n);
/* The branch is BRANCH_THEN, BRANCH_ELSE or SHARD_ABORTED. */
struct operation shard_finish_operation(const char *attempt, uint8_t branch);

/* What the prepared parts have contributed to an attempt.  It starts out zeroed. */
struct shard_votes
{
	bool has_failed_check;
	/* For BRANCH_THEN and BRANCH_ELSE, what their operations would return: each 4 position, and a result (evaluate.h). */
	struct shard_writer answers[BRANCH_ELSE + 1];
	/* For each of them, an OPERATION_FAIL if one of its operations would fail, or else NULL. */
	const struct operation *failures[BRANCH_ELSE + 1];
};

/* Evaluates a part on the details that its prepare has returned.  Returns false if these do not fit the part. */
bool shard_add_vote(struct shard_votes *votes, const struct shard_part *part, struct shard_text details);

struct shard_decision
{
	const char *attempt;
	uint64_t generation;
	const char *digest; /* STATEMENT_DIGEST_BYTES of the whole command if it has a request ID, or else NULL */
};

/* Returns the command that decides the attempt at its home.  It begins with the home's part. */
struct operation *shard_decide_command(const struct shard_split *split, const struct shard_votes *votes,
									   const struct shard_decision *decision, uint32_t *n);

/* Finds the other shards' answers in the remembered details of a decision.  Returns false for any other details. */
bool shard_find_answers(struct shard_text details, struct shard_text *answers);
/* Returns the details that the command would have had in a single shard. */
struct shard_text shard_merge_details(const struct operation *operations, uint32_t n, bool succeeded,
									  struct shard_text home_details, struct shard_text answers);

#endif /* PAXOSKV_SHARDS_RULES_SPLIT_H */
