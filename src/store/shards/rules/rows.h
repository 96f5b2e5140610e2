/*
 * rows.h - the rows in which a shard keeps its state (docs/internals/shards.md).  Pure.
 *
 * They are in MEMBERS_PARTITION, so the state hash, snapshots and backups cover them, and their revisions are plain slots.  This is
 * version 1 of their format.  Fields are encoded as in codec.h, and the first three rows and "move" begin with that version.
 *
 *	 shard/self            struct shard_self.  A cluster is a shard if it has this row.
 *	 shard/own             a map (map.h), whose ranges with this shard's name are what it owns
 *	 shard/directory       the directory (directory.h); a copy, except in the first shard
 *	 shard/move            struct shard_move: the last move in which this shard took part
 *	 shard/incomplete      empty; if it has the revision of "move", that copy has never been complete (N10)
 *	 shard/reattached      the number of the move that was open when this shard was last reattached, in decimal (N10)
 *	 shard/offset          what is added to a slot to get its revision (N12); only apply writes it
 *	 shard/floor           the revision at which the last reattached shard of the store has continued, in decimal (N14)
 *	 shard/intent/<name>   the home's name, a space, and the shard's part of the command in hexadecimal; only apply writes it
 *	 shard/record/<name>   the branch that was decided, and the names of the other shards
 *	 shard/takeover        the revision, in decimal, from which this shard has had all its ranges; a move or a reattachment sets it (O7)
 *	 shard/generation      empty; decisions require its revision (N7)
 *	 shard/pause           empty; prepares require it to be absent (N3)
 *	 shard/hold/moves      a backup's token; releases require it to be absent (N18)
 *	 shard/hold/prepares   likewise for prepares
 *	 shard/policy          the revision at which the first shard had the grants and quotas that were copied here (N17)
 *	 shard/trouble         the error that the worker keeps getting, as plain text
 */
#ifndef PAXOSKV_SHARDS_RULES_ROWS_H
#define PAXOSKV_SHARDS_RULES_ROWS_H

#include "libs/command/shards.h"
#include "store/shards/rules/map.h"

#define SHARD_FORMAT 1

#define SHARD_SELF SHARD_PREFIX "self"
#define SHARD_OWN SHARD_PREFIX "own"
#define SHARD_DIRECTORY SHARD_PREFIX "directory"
#define SHARD_MOVE SHARD_PREFIX "move"
#define SHARD_INCOMPLETE SHARD_PREFIX "incomplete"
#define SHARD_REATTACHED SHARD_PREFIX "reattached"
#define SHARD_OFFSET SHARD_PREFIX "offset"
#define SHARD_FLOOR SHARD_PREFIX "floor"
#define SHARD_TAKEOVER SHARD_PREFIX "takeover"
#define SHARD_RECORD SHARD_PREFIX "record/"
#define SHARD_GENERATION SHARD_PREFIX "generation"
#define SHARD_PAUSE SHARD_PREFIX "pause"
#define SHARD_HOLD SHARD_PREFIX "hold/"
#define SHARD_HOLD_MOVES SHARD_HOLD "moves"
#define SHARD_HOLD_PREPARES SHARD_HOLD "prepares"
#define SHARD_POLICY SHARD_PREFIX "policy"
#define SHARD_TROUBLE SHARD_PREFIX "trouble"

struct shard_self
{
	const char *name;
	const char *cluster_id; /* under which it was added; with any other, it is detached (N14) */
	const char *store_id;   /* the first shard's original cluster ID */
};

enum shard_move_state
{
	MOVE_NONE,
	/* at the destination */
	MOVE_CLEARING, /* deleting what an earlier copy has left */
	MOVE_COPYING,
	MOVE_TAKEN_OVER,
	MOVE_DROPPING, /* deleting the copy of a move that will not happen */
	MOVE_DROPPED,
	/* at the source */
	MOVE_RELEASED,
	MOVE_KEPT
};

struct shard_move
{
	uint64_t number;
	enum shard_move_state state;
	struct shard_span span;
	bool has_failed; /* the source refused the release for good (N15) */
	/* The progress of the copy; "through" and "ids_through" are revisions of the source. */
	uint64_t through;       /* the copied rows are as of this revision */
	uint64_t ids_through;   /* the request IDs up to here are copied */
	struct shard_text next; /* the first key that is not copied yet */
	bool is_complete;       /* all pages are copied; at the source, the purge has begun */
	uint64_t copied_keys;
};

/* Returns an operation on one of these rows, or on a row of the policy.  It points to the key and the value. */
struct operation shard_row_operation(enum operation_kind kind, const char *key);
struct operation shard_row_put(const char *key, struct shard_text value);
/* Makes apply refuse the command unless the row has that revision; 0 means that it is absent. */
struct operation shard_row_require(const char *key, uint64_t revision);

/* Returns a reader that is past the format's version, and has failed if that is unknown. */
struct shard_reader shard_row_open(struct shard_text value);

/* The decoders never fail.  A malformed row reads as that of a shard that owns nothing and has never moved anything. */
struct shard_text shard_self_encode(const struct shard_self *self);
struct shard_self shard_self_decode(struct shard_text value);
struct shard_text shard_own_encode(const struct shard_map *own);
struct shard_map shard_own_decode(struct shard_text value);
struct shard_text shard_move_encode(const struct shard_move *move);
struct shard_move shard_move_decode(struct shard_text value);

#endif /* PAXOSKV_SHARDS_RULES_ROWS_H */
