/*
 * shards.h - what commands have to do with shards (docs/internals/shards.md).  Pure.
 *
 * These operations need ENTRY_FEATURE_SHARDS.  "Row"
 * means a key of MEMBERS_PARTITION (shards/rules/rows.h), and "range" a partition, a start key, and an end key as the value or none.
 *
 *	 REQUIRE    row, precondition.  If that fails, the command is refused, whatever its branches.
 *	 PREPARE    the intent's row; value: an entry with the shard's part of a transaction; operand: the home's name.  Comes last.
 *	 FINISH     the intent's row; operand: 1 the branch to run, or SHARD_ABORTED
 *	 ANSWER     key: the digest of the whole transaction; value: the other shards' results, which go into the details
 *	 IMPORT     partition, key, and the value or none; operand: 8 revision, 8 create revision, 8 written at, and the
 *	            key's expiry if it has one (expiry_encode()).  It also carries the rows of HISTORY_PARTITION.
 *	 PURGE      range.  Deletes up to SHARD_PURGE_KEYS keys, without events.  At that limit, its detail has the last of them.
 *	 RELEASE    range.  Has no effect, but is refused if an intent or a lease names one of its keys.
 *	 REMEMBER   key: a request ID; value: what is remembered of it (remembered_encode())
 *	 RAISE      operand: 8 the least revision of this command, 1 whether request IDs have expired elsewhere
 *	 FAIL       partition and key; operand: 1 an operation_failure.  It fails as an operation of its branch would in another shard.
 */
#ifndef PAXOSKV_COMMAND_SHARDS_H
#define PAXOSKV_COMMAND_SHARDS_H

#include "libs/command/evaluate.h"
#include "libs/command/policy.h"

#define SHARD_PREFIX "shard/"
#define SHARD_INTENT SHARD_PREFIX "intent/"

#define SHARD_ABORTED 0
#define SHARD_IMPORT_BYTES 24
#define SHARD_POSITION_BYTES 4 /* before each result in an OPERATION_ANSWER */
#define SHARD_RAISE_BYTES 9
#define SHARD_REVISION_MAX (1ull << 62)
#define SHARD_PURGE_KEYS 5000

/* All but the first mean that the command had no effect, or that nothing was read. */
enum shard_verdict
{
	SHARD_DONE,
	SHARD_NOT_HERE, /* the shard does not own one of the keys */
	SHARD_BUSY,     /* an intent holds one of them, or the room in a quota */
	SHARD_REQUIRED, /* an OPERATION_REQUIRE has failed */
	SHARD_LEASED,   /* N15 */
	SHARD_GAP       /* of an export: the watch ring no longer has all changes (N9) */
};

/* Whether only the shard that owns its keys may execute the operation.  The rows of leases belong to the first shard. */
bool operation_has_owner(const struct operation *operation);

/* N4: whether the operation only reads or checks a key, which other transactions may then read too. */
static inline bool operation_shares_key(const struct operation *operation)
{
	return operation_has_owner(operation) && !operation_type(operation)->writes;
}

/* N12: whether the row's revision is a plain slot. */
bool row_counts_in_slots(const char *partition, uint32_t partition_length, const char *key,
						 uint32_t key_length);

/* N5, N13: keeps the operation with the smallest key that has an owner.  *smallest starts out zeroed. */
void shard_note_smallest(struct operation *smallest, const struct operation *operation);

/* If the operation's key and value are a row that attaches a key to a lease, returns a get of that key. */
bool shard_attached_key(const struct operation *row, struct operation *attached);

/* Returns the failure that an OPERATION_FAIL stands for, and FAILURE_NONE for any other operation. */
enum operation_failure shard_reported_failure(const struct operation *operation);

/* Opens the command inside an OPERATION_PREPARE.  Returns false for any other operation. */
bool shard_open_part(struct command_reader *part, const struct operation *prepare);

/*
 * N13: a decision has larger details than the same transaction in one shard, so they can be lost although those would be remembered.
 * If the branch that was taken has only puts, they follow from the retry itself.  Returns their length, or 0 in any other case, and
 * writes them unless "details" is NULL.
 */
uint32_t shard_rebuild_details(const struct operation *operations, uint32_t n, bool succeeded,
							   uint8_t *details);

/* For command.c: checks the fields of one of the operations above. */
enum decode_result shard_operation_check(const struct operation *operation, const char **what);

#endif /* PAXOSKV_COMMAND_SHARDS_H */
