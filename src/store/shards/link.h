/*
 * link.h - calls to other shards, over libpq connections that each process keeps.
 *
 * A call is one execution of paxoskv.shard_call(), and needs no state in its session, so a pooler can stand between shards.  The
 * request has these fields (rules/codec.h): the format's version, the cluster ID that it means or "" for any, the method, the
 * milliseconds that it may take, lock_timeout, the caller's identity (catalog/caller.h), and the method's arguments.  Each row of
 * the reply is REPLY_PART followed by some of the results, except for the last, which begins with REPLY_END.
 */
#ifndef PAXOSKV_SHARDS_LINK_H
#define PAXOSKV_SHARDS_LINK_H

#include "postgres.h"

#include "store/client/errors.h"
#include "store/shards/state/state.h"

#define LINK_APPLICATION_NAME "paxoskv shard"
#define REPLY_PART 'p'
#define REPLY_END 'e'

/* The numbers are part of the format.  The file that is named has both sides of the method. */
typedef enum ShardMethod
{
	METHOD_SUBMIT = 1,     /* submit.c */
	METHOD_ROWS = 2,       /* submit.c */
	METHOD_READ = 3,       /* read.c */
	METHOD_OUTCOME = 4,    /* outcome.c */
	METHOD_EXPORT = 5,     /* export.c */
	METHOD_MEASURE = 6,    /* balance.c */
	METHOD_PARTITIONS = 7, /* balance.c */
	METHOD_FUNCTION = 8,   /* functions.c */
	METHOD_CHECK_JOIN = 9, /* candidate.c */
	METHOD_RELOCK = 10,    /* functions.c */
	METHOD_IS_HELD = 11,   /* route.c */
	METHOD_HEALTH = 12     /* health/shards.c */
} ShardMethod;

/* ---------------------------------------------------------------- serving */

typedef struct ShardReply
{
	struct shard_writer fields; /* of the last row */
	/* These take the rows before it. */
	void (*on_part)(struct shard_text part, void *argument);
	void *argument;
	uint64 heartbeat_ms; /* when to tell a remote caller that the call is still running; 0 if it is local */
} ShardReply;

/* Runs a method in this process.  hooks.c sets it, because some of the methods are in higher layers. */
extern void (*shard_dispatch)(ShardMethod method, struct shard_reader *arguments, ShardReply *reply);

/* Sends the part, unless it is empty, and empties it. */
extern void shard_reply_part(ShardReply *reply, struct shard_writer *part);
/* A method that can run for long must call this regularly, or the caller takes the node for dead. */
extern void shard_reply_heartbeat(ShardReply *reply);
/* Raises 08P01 if the reader has failed. */
extern void shard_check_message(const struct shard_reader *reader);

/* ---------------------------------------------------------------- calling */

typedef enum ShardEffect
{
	EFFECT_NONE,     /* it can be sent again if its answer is lost */
	EFFECT_INTERNAL, /* it is sent once (N6), but has no effect that the client must be told about */
	EFFECT_WRITE     /* it is sent once, and any error while its answer is awaited is 40003 */
} ShardEffect;

typedef enum ShardCallStatus
{
	CALL_ANSWERED,
	CALL_UNREACHED, /* no node could serve it, and it had no effect */
	CALL_REJECTED,  /* the shard raised an error, and it had no effect */
	CALL_LOST       /* it may or may not take effect */
} ShardCallStatus;

typedef struct ShardCall
{
	/* set by the caller */
	const struct shard_member *shard;
	ShardMethod method;
	struct shard_writer arguments;
	ShardEffect effect;
	bool needs_link;        /* even if the shard is this cluster */
	bool may_block;         /* it waits without a deadline once it has been sent */
	uint64 deadline;        /* 0: paxoskv.commit_timeout from now */
	uint64 probe_ms;        /* if not 0, each node gets only this long, and a failure is not counted */
	const char *request_id; /* of the write, or NULL */
	void (*on_part)(struct shard_text part, void *argument);
	void *argument;
	/* the outcome */
	ShardCallStatus status;
	struct shard_reader reply;
	const char *address; /* that was tried last, or NULL if the call was local */
	int sqlstate;        /* 0 if there was no error from a server */
	const char *message;
	const char *detail;
	const char *hint;
	const char *refuser;      /* the shard that has found the request ID expired, or NULL */
	bool is_result_too_large; /* meaningful if shard_result_is_lost() */
	/* private */
	struct Link *link;
	int n_tried;
	bool has_parts;
} ShardCall;

/* Returns whether the call was answered.  Only a local call, an interrupt or an expired request ID raises an error. */
extern bool shard_try_call(ShardCall *call);
/* Whether a call that counts as lost was applied, and only its result could not be returned. */
extern bool shard_result_is_lost(const ShardCall *call);
pg_noreturn extern void shard_raise_failure(const ShardCall *call);
/* Raises an error unless the call is answered. */
extern struct shard_reader *shard_call(ShardCall *call);
/* Makes calls to different shards in parallel, always over links. */
extern void shard_try_calls(ShardCall *calls, int n);

/* Sends a call if there is an idle connection, and does not wait.  It is safe in PG_CATCH(). */
extern void shard_post_call(ShardCall *call);
/* Waits briefly for the calls that were posted, so that this session's next call does not run into its own intents. */
extern void shard_await_posted(void);
extern void shard_disconnect(const struct shard_member *shard);

/* Returns the list of addresses without spaces, as strings.  Raises 22023 if one is malformed. */
extern List *shard_parse_addresses(const char *addresses);

#endif /* PAXOSKV_SHARDS_LINK_H */
