/*
 * new_request_id.c - makes request IDs, from the revisions that this session has learned.  request_id.h describes their formats.
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "store/shards/request_id.h"
#include "store/shards/route.h"
#include "store/shared/clock.h"

/* A dot and 32 bits. */
#define SHORT_ORIGIN_BYTES 9

/* An older revision of another shard is just as safe, so a session asks seldom, and does not wait long for the answer. */
#define ASK_EVERY_MS 1000
#define ASK_AFTER_FAILURE_MS 10000
#define ASK_TIMEOUT_MS 500

/* What this session knows of the members of one directory. */
static struct
{
	uint64 origin;
	uint64 revisions[SHARDS_MAX];
	uint64 ask_at_ms[SHARDS_MAX];
} known;

static bool is_here(const struct shard_member *shard)
{
	return strcmp(shard->cluster_id, shard_live_cluster_id()) == 0;
}

/* Even this node's own shard can have refused, if the write went to another of its nodes by way of the first shard. */
static void await_refuser(const struct shard_directory *directory)
{
	int member = shard_directory_index(directory, request_id_refusal.shard);

	request_id_refusal.is_new = false;
	if (member < 0)
		return;
	if (is_here(&directory->members[member]))
		(void) client_wait_for_read(READ_LINEARIZABLE);
	else
		known.revisions[member] = shard_require_revision(&directory->members[member]);
	known.ask_at_ms[member] = clock_ms() + ASK_EVERY_MS;
}

static void update_revisions(const struct shard_directory *directory)
{
	if (request_id_refusal.is_new)
		await_refuser(directory);
	for (uint32 i = 0; i < directory->n_members; i++)
	{
		uint64 revision;

		if (is_here(&directory->members[i]))
			known.revisions[i] = client_applied_revision();
		else if (clock_ms() >= known.ask_at_ms[i])
		{
			revision = shard_ask_revision(&directory->members[i], ASK_TIMEOUT_MS);
			known.revisions[i] = Max(known.revisions[i], revision);
			known.ask_at_ms[i] = clock_ms() + (revision != 0 ? ASK_EVERY_MS : ASK_AFTER_FAILURE_MS);
		}
	}
}

static bool has_room(const StringInfoData *id, int bytes)
{
	return id->len + bytes + REQUEST_ID_RANDOM_BYTES <= COMMAND_REQUEST_ID_MAX;
}

static void append_own_cluster(StringInfo id)
{
	appendStringInfo(id, "%016llx.%llx", (unsigned long long) request_id_origin(NULL),
					 (unsigned long long) client_applied_revision());
}

static void append_directory(StringInfo id, const struct shard_directory *directory)
{
	appendStringInfo(id, "%016llx", (unsigned long long) known.origin);
	for (uint32 i = 0; i < directory->n_members && has_room(id, REQUEST_ID_FIELD_BYTES); i++)
		appendStringInfo(id, ".%llx", (unsigned long long) known.revisions[i]);
}

static void append_shard(StringInfo id, const struct shard_directory *directory, uint32 member)
{
	if (!is_here(&directory->members[member]) && has_room(id, SHORT_ORIGIN_BYTES + REQUEST_ID_FIELD_BYTES))
		appendStringInfo(id, ".%x.%llx", (uint32) request_id_hash(directory->members[member].cluster_id),
						 (unsigned long long) known.revisions[member]);
}

/*
 * There may be no room for all shards.  The first one is always named, because a transaction that checks a lease passes through it on the
 * way to its home.  The last one to refuse an ID comes next.
 */
static void append_other_shards(StringInfo id, const struct shard_directory *directory)
{
	int refuser = shard_directory_index(directory, request_id_refusal.shard);

	appendStringInfo(id, ".%x.1", (uint32) known.origin);
	append_shard(id, directory, 0);
	for (uint32 n = 0; n < directory->n_members; n++)
	{
		uint32 member = ((uint32) Max(refuser, 0) + n) % directory->n_members;

		if (member != 0)
			append_shard(id, directory, member);
	}
}

char *request_id_make(bool expires)
{
	const ShardState *state = shard_state();
	const struct shard_directory *directory = state != NULL ? state->directory : NULL;
	uint64 origin = request_id_origin(directory);
	StringInfo id = makeStringInfo();
	unsigned long long random[2];

	if (origin != known.origin)
	{
		/* A node that has just changed its cluster may still have the revision of the old one. */
		(void) client_wait_for_read(READ_LINEARIZABLE);
		memset(&known, 0, sizeof(known));
		known.origin = origin;
	}
	if (directory != NULL)
		update_revisions(directory);
	if (!pg_strong_random(random, sizeof(random)))
		ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random values")));

	if (directory == NULL)
		append_own_cluster(id);
	else if (expires)
	{
		append_own_cluster(id);
		append_other_shards(id, directory);
	}
	else
		append_directory(id, directory);
	appendStringInfo(id, "%c%016llx%016llx", expires ? '!' : ':', random[0], random[1]);
	return id->data;
}
