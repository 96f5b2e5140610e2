/*
 * route.h - takes a client's writes and reads to the shards that own their keys.
 *
 *	 route.c	 single commands, retries, and what a backend learns from refusals
 *	 commit.c	 transactions across shards
 *	 read.c		 reads, here and elsewhere
 *	 outcome.c	 paxos_outcome() of a request ID
 */
#ifndef PAXOSKV_SHARDS_ROUTE_H
#define PAXOSKV_SHARDS_ROUTE_H

#include "store/catalog/kv_lookup.h"
#include "store/shards/rules/split.h"
#include "store/shards/submit.h"

/* ---- route.c */

/* As shard_state(), but raises 55000 if this cluster is detached or has been removed from its store. */
extern ShardState *shard_active_state(void);
/* The same, but also raises 55000 if there are no shards. */
extern ShardState *shard_require_state(void);

/* The tries of one call.  What a try allocates is freed before the next one. */
typedef struct ShardRetry
{
	Refused refused;
	uint64 begun_ms;
	uint64 deadline;
	uint32 n_tries;
	uint64 paused_ms;                  /* when it has paused prepares, or 0 */
	const struct shard_member *paused; /* where, until it has lifted the pause */
	MemoryContext caller;
	MemoryContext memory;
} ShardRetry;

extern ShardRetry shard_retry_begin(Refused refused);
/* Waits before the next try, or raises 53000 at the deadline. */
extern void shard_retry_wait(ShardRetry *retry, enum shard_verdict verdict);
/* N3: a call may pause the prepares of a shard once, after it has waited for a while.  The pause is lifted automatically. */
extern bool shard_retry_may_pause(const ShardRetry *retry);
extern void shard_retry_pause(ShardRetry *retry, const struct shard_member *shard);
/* What the last try has allocated stays. */
extern void shard_retry_end(ShardRetry *retry);
/* N3: whether a pause is likely to free the keys of these operations. */
extern bool shard_can_drain(const struct shard_member *shard, const struct operation *operations, uint32 n);
extern void shard_serve_is_held(struct shard_reader *arguments, ShardReply *reply);
extern void shard_set_pause(const struct shard_member *shard, bool is_paused);

/* Corrects the routes of the span by the own map of the shard that has refused it. */
extern void shard_learn(const char *shard, const struct shard_map *own, const struct shard_span *span);
extern void shard_learn_command(const char *shard, struct shard_reader *reply,
								const struct operation *operations, uint32 n);

/* The command_router. */
extern ClientResult shard_route_command(const Command *command);
/* Raises 0A000 unless this shard owns the keys of a write that is to wait for its transaction's COMMIT. */
extern void shard_check_deferred(const Command *command);

/* ---- commit.c */

/* Makes one attempt.  A read has no effect that the client must hear of, and needs no transaction that may write. */
extern ClientResult shard_commit_across(ShardState *state, const Command *command,
										const struct shard_split *split, uint64 deadline, bool is_read);

/* ---- read.c */

typedef struct ShardRead
{
	struct shard_span span;   /* with a list of keys, only its partition counts */
	const TextArgument *keys; /* NULL if there is no list */
	int n_keys;
	ReadLevel level;
	uint64 max_rows;
	bool is_backward;  /* max_rows counts from the end of the span */
	ArrayType *filter; /* of text, or NULL: the span's other keys may be left out */
} ShardRead;

typedef struct ShardKeyValue
{
	struct shard_text key;
	struct shard_text value;
	uint64 revision;
	uint64 create_revision;
	TimestampTz written_at;
	struct key_expiry expiry; /* only of a row that was read in this shard */
} ShardKeyValue;

typedef void (*ShardRowReceiver)(const ShardKeyValue *row, void *argument);

/* Returns false if the keys seem to be in other shards, so that the read need not wait for this one. */
extern bool shard_read_seems_local(const ShardRead *read);
/* Waits until this node has applied what the read must see of its keys. */
extern void shard_wait_for_read(const ShardRead *read);
/*
 * N2: after the read's wait, pushes a snapshot that has its rows, and no intent that may write them.  Returns false, and pushes
 * nothing, if this shard does not own them all.  Without shards, it just pushes the latest snapshot.
 */
extern bool shard_push_snapshot(const ShardRead *read);
/* Reads from whichever shards own the keys, and passes on the rows in key order.  A backward read can get more than max_rows, in any order. */
extern void shard_read(const ShardRead *read, ShardRowReceiver receiver, void *argument);

extern ShardKeyValue shard_row_of_scan(KvScan *scan);
/* Returns false if the active snapshot does not have the key. */
extern bool shard_look_up(Lookup *lookup, struct shard_text partition, struct shard_text key,
						  ShardKeyValue *row);
extern void shard_serve_read(struct shard_reader *arguments, ShardReply *reply);

/* ---- outcome.c */

/* N13: as client_outcome() of a request ID, but for all shards. */
extern ClientOutcome shard_outcome(TextArgument request_id, bool gives_up, uint64 *revision);
/* O6: returns a revision that the shard has reached, or 0 if it does not answer in time. */
extern uint64 shard_ask_revision(const struct shard_member *shard, uint64 timeout_ms);
/* The same, but waits as long as any other call, and raises an error if that fails. */
extern uint64 shard_require_revision(const struct shard_member *shard);
extern void shard_serve_outcome(struct shard_reader *arguments, ShardReply *reply);

/* ---- new_request_id.c */

extern char *request_id_make(bool expires);

#endif /* PAXOSKV_SHARDS_ROUTE_H */
