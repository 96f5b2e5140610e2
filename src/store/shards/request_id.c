/*
 * request_id.c - makes and reads request IDs that prove their own age (O6).
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "pg_compat.h"
#include "base/state_hash.h"
#include "store/client/request_history.h"
#include "store/shards/request_id.h"
#include "store/shards/route.h"
#include "store/shared/clock.h"

/* A colon and 128 random bits. */
#define RANDOM_PART_BYTES 33
/* A dot and 64 bits. */
#define REVISION_BYTES_MAX 17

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

/* A restore changes the cluster ID, since revisions may repeat.  The version rules out a shard that has come and gone. */
static uint64 origin_of(const struct shard_directory *directory)
{
	StringInfo text = makeStringInfo();

	if (directory == NULL)
		appendStringInfoString(text, shard_live_cluster_id());
	else
	{
		appendStringInfo(text, UINT64_FORMAT, directory->version);
		for (uint32 i = 0; i < directory->n_members; i++)
			appendStringInfo(text, " %s", directory->members[i].cluster_id);
	}
	return state_hash_bytes(0, text->data, (uint32) text->len).low;
}

static void update_revisions(const struct shard_directory *directory)
{
	for (uint32 i = 0; i < directory->n_members; i++)
	{
		uint64 revision;

		if (strcmp(directory->members[i].cluster_id, shard_live_cluster_id()) == 0)
			known.revisions[i] = client_applied_revision();
		else if (clock_ms() >= known.ask_at_ms[i])
		{
			revision = shard_ask_revision(&directory->members[i], ASK_TIMEOUT_MS);
			known.revisions[i] = Max(known.revisions[i], revision);
			known.ask_at_ms[i] = clock_ms() + (revision != 0 ? ASK_EVERY_MS : ASK_AFTER_FAILURE_MS);
		}
	}
}

char *request_id_make(bool expires)
{
	const ShardState *state = shard_state();
	const struct shard_directory *directory = state != NULL ? state->directory : NULL;
	uint64 origin = origin_of(directory);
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
	else
		known.revisions[0] = client_applied_revision();
	if (!pg_strong_random(random, sizeof(random)))
		ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random values")));
	appendStringInfo(id, "%016llx", (unsigned long long) origin);
	for (uint32 i = 0; i < (directory != NULL ? directory->n_members : 1) &&
					   id->len + REVISION_BYTES_MAX + RANDOM_PART_BYTES <= COMMAND_REQUEST_ID_MAX;
		 i++)
		appendStringInfo(id, ".%llx", (unsigned long long) known.revisions[i]);
	appendStringInfo(id, "%c%016llx%016llx", expires && directory == NULL ? '!' : ':', random[0], random[1]);
	return id->data;
}

/* Returns 0 unless the text begins with a number and a separator, which it skips. */
static uint64 read_field(const char **text)
{
	const char *start = *text;
	size_t length = strspn(start, "0123456789abcdef");

	if (length == 0 || length >= REVISION_BYTES_MAX || start[length] == '\0' ||
		strchr(".:!", start[length]) == NULL)
		return 0;
	*text = start[length] == '.' ? start + length + 1 : "";
	return strtou64(start, NULL, 16);
}

bool request_id_is_made_after(TextArgument id, const struct shard_directory *directory, uint32 member,
							  uint64 revision)
{
	const char *rest = pnstrdup(id.data, id.length);
	uint64 reached = 0;

	if (read_field(&rest) != origin_of(directory))
		return false;
	for (uint32 i = 0; i <= member; i++)
		reached = read_field(&rest);
	return reached != 0 && reached <= PG_INT64_MAX && reached >= revision;
}

/* The whole form is checked, so that no ID that a client has made up is taken for one of these. */
static bool is_expiring(TextArgument id)
{
	const char *text;

	if (id.length <= 16 + RANDOM_PART_BYTES || id.data[16] != '.' ||
		id.data[id.length - RANDOM_PART_BYTES] != '!')
		return false;
	text = pnstrdup(id.data, id.length);
	return strspn(text, "0123456789abcdef.!") == id.length;
}

static bool may_be_forgotten(TextArgument id)
{
	uint64 newest_dropped = client_newest_dropped_request();
	const char *rest = pnstrdup(id.data, id.length);

	if (newest_dropped != 0)
		return !request_id_is_made_after(id, NULL, 0, newest_dropped);
	/* A restore can lose IDs too.  Revision 0 is from before this cluster had its ID. */
	return read_field(&rest) != origin_of(NULL) && read_field(&rest) != 0;
}

/* This follows the lookup, so an ID that is dropped in between is refused too.  From the lookup on, O3 covers the command. */
void request_id_check_age(TextArgument id)
{
	if (is_expiring(id) && shard_state() == NULL && may_be_forgotten(id))
		ereport(
			ERROR,
			(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN), errmsg("the request ID has expired"),
			 errdetail("This attempt was not applied, but an earlier one may have been: the cluster may have "
					   "forgotten the ID."),
			 errhint("Read the data to see whether it took effect. To run it again, use a new request ID.")));
}
