/*
 * request_id.h - makes and reads request IDs that prove their own age (O6).
 *
 * Such an ID is "<origin>.<revision>[.<revision> ...]:<random>", all in hexadecimal.  It has one revision for each shard, in the order of
 * the directory, which that shard had reached before the ID existed.  The origin is a hash that identifies the cluster, or the directory.
 * An ID that expires (O7) has an exclamation mark instead of the colon.
 */
#ifndef PAXOSKV_SHARDS_REQUEST_ID_H
#define PAXOSKV_SHARDS_REQUEST_ID_H

#include "postgres.h"

#include "store/client/client.h"
#include "store/shards/rules/directory.h"

extern char *request_id_make(bool expires);
/* For command_check_id_age. */
extern void request_id_check_age(TextArgument id);

/*
 * Whether the ID proves that it was made when the directory's member had reached that revision.  Without shards, the directory is NULL and
 * the member is 0.
 */
extern bool request_id_is_made_after(TextArgument id, const struct shard_directory *directory, uint32 member,
									 uint64 revision);

#endif /* PAXOSKV_SHARDS_REQUEST_ID_H */
