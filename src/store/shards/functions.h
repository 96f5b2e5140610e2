/*
 * functions.h - runs SQL functions in another shard.
 */
#ifndef PAXOSKV_SHARDS_FUNCTIONS_H
#define PAXOSKV_SHARDS_FUNCTIONS_H

#include "postgres.h"

#include "fmgr.h"

#include "store/shards/route.h"

/* Whether this node is in a shard other than the first, which has all leases. */
extern bool shard_leases_are_elsewhere(void);
/* As shard_call_first(), for a function that writes nothing and returns one value. */
extern Datum shard_ask_first(FunctionCallInfo fcinfo);
/* Runs the called function in the first shard.  A set-returning function must not have set up its result yet. */
extern Datum shard_call_first(FunctionCallInfo fcinfo, TextArgument request_id, bool may_block);

/* The same for paxos_lock() and paxos_try_lock() with a TTL, and for paxos_unlock(). */
extern Datum shard_lock_in_first(FunctionCallInfo fcinfo, TextArgument name, uint64 ttl_ms, bool waits);
extern bool shard_unlock_in_first(TextArgument name);

/*
 * Runs the called function, whose last argument is a consistency level, in the shard that owns the span.  "read_here" runs it on this
 * node, and returns false without any rows if this shard does not own the span.  A function that returns no set gets another shard's
 * answer in *result.  When the function runs for another shard, wanted->max_rows is set to the caller's before "read_here" is called.
 */
extern void shard_route_read(FunctionCallInfo fcinfo, ShardRead *wanted, bool (*read_here)(void *argument),
							 void *argument, NullableDatum *result);

/* Serves METHOD_FUNCTION.  shard_end_function() must follow, also after an error. */
extern void shard_serve_function(struct shard_reader *arguments, ShardReply *reply);
extern void shard_end_function(void);
extern void shard_serve_relock(struct shard_reader *arguments, ShardReply *reply);

#endif /* PAXOSKV_SHARDS_FUNCTIONS_H */
