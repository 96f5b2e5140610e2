/*
 * shard_calls.h - runs SQL functions in another shard, and serves the calls of other shards.
 */
#ifndef PAXOSKV_API_SHARD_CALLS_H
#define PAXOSKV_API_SHARD_CALLS_H

#include "postgres.h"

#include "fmgr.h"

#include "shards/route.h"

/* The shard_dispatch. */
extern void sql_dispatch_shard_call(ShardMethod method, struct shard_reader *arguments, ShardReply *reply);

/* Whether this node is in a shard other than the first, which has all leases. */
extern bool sql_leases_are_elsewhere(void);
/* Runs the called function in the first shard.  A set-returning function must not have set up its result yet. */
extern Datum sql_call_first_shard(FunctionCallInfo fcinfo, TextArgument request_id, bool may_block);

/* The same for paxos_lock() and paxos_try_lock() with a TTL, and for paxos_unlock(). */
extern Datum sql_lock_in_first_shard(FunctionCallInfo fcinfo, TextArgument name, bool waits);
extern bool sql_unlock_in_first_shard(TextArgument name);

/*
 * Runs paxos_watch() in the shard that owns the span.  "watch_here" runs it on this node, and returns false without any rows if
 * this shard does not own the span.
 */
extern void sql_route_watch(FunctionCallInfo fcinfo, const struct shard_span *span,
							bool (*watch_here)(void *argument), void *argument);

#endif /* PAXOSKV_API_SHARD_CALLS_H */
