/*
 * serve.h - serves the calls of other shards.
 */
#ifndef PAXOSKV_SHARDS_SERVE_H
#define PAXOSKV_SHARDS_SERVE_H

#include "postgres.h"

#include "fmgr.h"

#include "store/shards/link.h"

/* Sets up the session if the client is another shard's link. */
extern void shard_client_authenticated(const char *application);
/* Serves METHOD_HEALTH.  Set by hooks.c, because health includes serving, which lies above the store. */
extern void (*shard_health_method)(struct shard_reader *arguments, ShardReply *reply);
/* Runs one method in this backend.  This is the shard_dispatch. */
extern void shard_serve_method(ShardMethod method, struct shard_reader *arguments, ShardReply *reply);
/* Runs an encoded request, and makes the reply the result of the set-returning function that was called. */
extern void shard_serve_request(FunctionCallInfo fcinfo, TextArgument bytes);

#endif /* PAXOSKV_SHARDS_SERVE_H */
