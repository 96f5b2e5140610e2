/*
 * request_id.h - request IDs that prove their own age (O6).
 *
 * Such an ID is "<origin>.<revision>[.<revision> ...]:<random>", all in hexadecimal.  It has one revision for each shard, in the order of
 * the directory, which that shard had reached before the ID existed.  The origin is a hash that identifies the cluster, or the directory.
 *
 * An ID that expires (O7) must outlast changes of the directory, so it names each cluster: "<origin>.<revision>[.<origin>.<revision> ...]!<random>".
 * The first pair is that of the cluster that made it.  With shards, the directory's origin and a 1 follow, and then as many other shards as
 * fit.  Only the low 32 bits of these origins count.
 */
#ifndef PAXOSKV_SHARDS_REQUEST_ID_H
#define PAXOSKV_SHARDS_REQUEST_ID_H

#include "postgres.h"

#include "store/client/client.h"
#include "store/shards/rules/directory.h"

#define ERRCODE_REQUEST_ID_EXPIRED MAKE_SQLSTATE('7', '2', 'K', 'V', '1')

/* A separator and 128 random bits. */
#define REQUEST_ID_RANDOM_BYTES 33
/* A dot and 64 bits. */
#define REQUEST_ID_FIELD_BYTES 17

/* The last shard to refuse one of this session's IDs as expired. */
typedef struct RequestIdRefusal
{
	char shard[SHARD_NAME_MAX + 1];
	bool is_new; /* the next ID must wait for that shard's current revision */
} RequestIdRefusal;

extern RequestIdRefusal request_id_refusal;

extern uint64 request_id_hash(const char *text);
/* Without a directory, this is the origin of this cluster. */
extern uint64 request_id_origin(const struct shard_directory *directory);

extern void request_id_note_refusal(const char *shard);
/*
 * Refuses an expiring ID that has no revision of the shard to which its write is about to be sent.  The shard would refuse it too, but
 * is probably unreachable.  A write that was sent there would have an unknown outcome, after which the client could not replace the ID.
 */
extern void request_id_check_destination(const char *id, const struct shard_member *shard);
/* For command_check_id_age. */
extern void request_id_check_age(TextArgument id);

/*
 * Whether the ID proves that it was made when the directory's member had reached that revision.  Without shards, the directory is NULL and
 * the member is 0.
 */
extern bool request_id_is_made_after(TextArgument id, const struct shard_directory *directory, uint32 member,
									 uint64 revision);

#endif /* PAXOSKV_SHARDS_REQUEST_ID_H */
