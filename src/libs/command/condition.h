/*
 * condition.h - which operations of a conditional command take effect.
 *
 * Decided by apply, in log order, from the rows as they are then: every node comes to the same verdict, and that
 * verdict is what the client gets.  Pure.
 *
 * A command succeeds if every precondition in it holds for the rows as they were before its first operation.  If it
 * does, the operations of BRANCH_ALWAYS and BRANCH_THEN are done, in order; if not, those of BRANCH_ELSE.
 */
#ifndef PAXOSKV_COMMAND_CONDITION_H
#define PAXOSKV_COMMAND_CONDITION_H

#include "libs/command/command.h"

/* K12: all zero if the key does not expire.  A TTL that is not committed yet has no revision or time. */
struct key_expiry
{
	uint64_t ttl_ms;
	uint64_t since; /* the revision from which it is counted */
	int64_t at_us;  /* when it ends by the writer's clock, since 1970; this is only shown to clients */
};

/* A key at one moment.  A missing key's revisions count as 0, and a write that is not committed yet has no revision or time. */
struct key_state
{
	bool exists;
	uint64_t revision;
	uint64_t create_revision;
	const char *value;
	uint32_t value_length;
	int64_t written_at_us; /* since 1970 */
	struct key_expiry expiry;
};

/* A value of this length or more is not a number. */
#define NUMBER_BYTES_LIMIT 65

/* Removes the white space around a number. */
void trim_number(const char **text, uint32_t *length);

/*
 * Whether the operation's precondition holds for its row; one without a precondition always does.  Values are
 * compared bytewise or as decimal numbers.  No comparison holds for an absent key, not even "not equal", and no numeric one for a
 * value that is not a number.
 */
bool condition_holds(const struct operation *operation, const struct key_state *row);

/* The precondition has the same result if the key's value is cut off after this many bytes. */
static inline uint32_t condition_value_bytes(const struct operation *operation)
{
	if (operation->precondition == PRECONDITION_DECIMAL)
		return NUMBER_BYTES_LIMIT;
	/* The operand is one byte longer than the text in it, which is enough to tell a longer value from an equal one. */
	return operation->precondition == PRECONDITION_VALUE ? operation->operand_length : 0;
}

/* Whether an operation is to be done, given whether its command succeeds.  Never for a check. */
bool operation_is_done(const struct operation *operation, bool succeeds);

/*
 * Writes an operand into bytes (PRECONDITION_NUMBER_BYTES of them) for a precondition on a revision, and sets the
 * operation to it.
 */
void condition_set_number(struct operation *operation, enum operation_precondition precondition,
						  enum operation_comparison comparison, uint64_t number, char *bytes);

/* Likewise for one on the value: bytes has room for length + 1. */
void condition_set_value(struct operation *operation, enum operation_comparison comparison, const char *value,
						 uint32_t length, char *bytes);

#endif /* PAXOSKV_COMMAND_CONDITION_H */
