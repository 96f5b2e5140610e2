/*
 * evaluate.h - what an operation does to one key, and the record of its result.  Pure.
 *
 * This is the only definition.  Apply, its dry run, the finish of an intent, a coordinator's vote and deferred writes each have
 * their own storage for keys, and all call it.
 */
#ifndef PAXOSKV_COMMAND_EVALUATE_H
#define PAXOSKV_COMMAND_EVALUATE_H

#include "libs/command/condition.h"

/* A failed operation keeps its whole command from having any effect.  The numbers are the operand of an OPERATION_FAIL. */
enum operation_failure
{
	FAILURE_NONE = 0,
	FAILURE_UNKNOWN_KIND = 1,
	FAILURE_NOT_INTEGER = 2,
	FAILURE_OVERFLOW = 3
};

/* An operation that computes a value rejects any old value of this length or more, so it needs only that many bytes of it. */
#define COMPUTED_INPUT_BYTES NUMBER_BYTES_LIMIT
/* The longest value that it can store. */
#define COMPUTED_VALUE_BYTES 20

/* What a write gets from its caller. */
struct write_context
{
	uint64_t revision;     /* 0 if the write is not being committed now */
	int64_t written_at_us; /* likewise */
	char *buffer;          /* COMPUTED_VALUE_BYTES for the new value, if the operation computes one */
};

struct operation_result
{
	uint8_t kind;
	uint64_t count;       /* of the keys that it has deleted, or has returned */
	struct key_state row; /* the key that it has returned, or all zero */
};

/*
 * Runs an operation on one key, without looking at its precondition or branch.  After a failure, the state is unchanged.  The
 * state's value is only read by an operation that computes, and may otherwise be NULL.
 */
enum operation_failure evaluate(const struct operation *operation, struct write_context write,
								struct key_state *state, struct operation_result *result);

/* An expiry is stored as, little-endian: 8 TTL in milliseconds, 8 the revision from which it counts, 8 the time shown to clients. */
#define EXPIRY_BYTES 24

/* Returns the length, which is 0 if the key does not expire. */
uint32_t expiry_encode(uint8_t bytes[EXPIRY_BYTES], struct key_expiry expiry);
struct key_expiry expiry_decode(const uint8_t *bytes, uint32_t length);

/* The most that the operation's key and its value can take up afterwards, or 0 if the operation stores nothing. */
uint64_t evaluate_stored_bytes(const struct operation *operation);

/*
 * A command that has branches or returns keys has "details": the result of each executed operation.  A result is, little-endian:
 * 1 kind, 8 count, 8 revision, 8 create revision, 8 written at, 4 length of the value, and then the value.
 */
#define RESULT_DETAIL_BYTES 37

/* Encodes all but the value, which the caller appends. */
void result_encode(uint8_t head[RESULT_DETAIL_BYTES], const struct operation_result *result);
/* Decodes the result at offset *at, and advances that.  Returns false if no whole result is left. */
bool result_decode(const char *details, uint32_t length, uint32_t *at, struct operation_result *result);

#endif /* PAXOSKV_COMMAND_EVALUATE_H */
