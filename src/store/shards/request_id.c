/*
 * request_id.c - reads the age of a request ID (O6), and refuses one that has expired (O7).
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/state_hash.h"
#include "store/client/request_history.h"
#include "store/shards/request_id.h"
#include "store/shards/state/state.h"

RequestIdRefusal request_id_refusal;

uint64 request_id_hash(const char *text)
{
	return state_hash_bytes(0, text, (uint32) strlen(text)).low;
}

/* A restore changes the cluster ID, since revisions may repeat.  The version rules out a shard that has come and gone. */
uint64 request_id_origin(const struct shard_directory *directory)
{
	StringInfo text;

	if (directory == NULL)
		return request_id_hash(shard_live_cluster_id());
	text = makeStringInfo();
	appendStringInfo(text, UINT64_FORMAT, directory->version);
	for (uint32 i = 0; i < directory->n_members; i++)
		appendStringInfo(text, " %s", directory->members[i].cluster_id);
	return request_id_hash(text->data);
}

/* Returns 0 unless the text begins with a number and a separator, which it skips. */
static uint64 read_field(const char **text)
{
	const char *start = *text;
	size_t length = strspn(start, "0123456789abcdef");

	if (length == 0 || length >= REQUEST_ID_FIELD_BYTES || start[length] == '\0' ||
		strchr(".:!", start[length]) == NULL)
		return 0;
	*text = start[length] == '.' ? start + length + 1 : "";
	return strtou64(start, NULL, 16);
}

/* The whole form is checked, so that no ID that a client has made up is taken for one of these. */
static bool is_expiring(TextArgument id)
{
	const char *text;

	if (id.length <= 16 + REQUEST_ID_RANDOM_BYTES || id.data[16] != '.' ||
		id.data[id.length - REQUEST_ID_RANDOM_BYTES] != '!')
		return false;
	text = pnstrdup(id.data, id.length);
	return strspn(text, "0123456789abcdef.!") == id.length;
}

/* Returns the revision that an expiring ID has for that origin, or 0. */
static uint64 revision_under(TextArgument id, uint64 origin)
{
	for (const char *rest = pnstrdup(id.data, id.length); *rest != '\0';)
	{
		const char *start = rest;
		uint64 named = read_field(&rest);
		uint64 revision = read_field(&rest);

		if ((uint32) named == (uint32) origin)
			return revision;
		if (rest == start)
			break;
	}
	return 0;
}

/* Returns the revision that the ID has for the directory's member, or 0 if it was not made under that directory. */
static uint64 revision_of(TextArgument id, const struct shard_directory *directory, uint32 member)
{
	const char *rest = pnstrdup(id.data, id.length);
	uint64 revision = 0;

	if (is_expiring(id))
	{
		revision = revision_under(id, request_id_origin(directory));
		return directory != NULL && revision != 0
				   ? revision_under(id, request_id_hash(directory->members[member].cluster_id))
				   : revision;
	}
	if (read_field(&rest) != request_id_origin(directory))
		return 0;
	for (uint32 i = 0; i <= member; i++)
		revision = read_field(&rest);
	return revision;
}

bool request_id_is_made_after(TextArgument id, const struct shard_directory *directory, uint32 member,
							  uint64 revision)
{
	uint64 reached = revision_of(id, directory, member);

	return reached != 0 && reached <= PG_INT64_MAX && reached >= revision;
}

/*
 * Returns the revision of this shard's last takeover or reattachment, or a later one.  Version 0.6.0 does not record it, but every version rewrites
 * the rows "own" and "generation" then.  If both are newer than the record, the older of them stands in for it.  That is less exact, because they
 * also change for other reasons, and the offset may have grown since.
 */
static uint64 last_takeover(void)
{
	Relation table = shard_begin_snapshot();
	Snapshot snapshot = GetActiveSnapshot();
	ShardRow record = shard_row_read(SHARD_TAKEOVER, snapshot);
	uint64 own = shard_row_read(SHARD_OWN, snapshot).revision;
	uint64 generation = shard_row_read(SHARD_GENERATION, snapshot).revision;
	uint64 slot = Min(own, generation);
	uint64 revision =
		record.revision >= slot ? strtou64(record.value.data, NULL, 10) : slot + shard_offset_read(snapshot);

	shard_end_snapshot(table);
	return revision;
}

/* O7: the former owner of a range may have forgotten any ID that is older than the takeover. */
static bool may_be_forgotten(TextArgument id)
{
	uint64 horizon = client_newest_dropped_request();
	const char *rest = pnstrdup(id.data, id.length);
	uint64 takeover = shard_state() != NULL ? last_takeover() : 0;

	horizon = Max(horizon, takeover);
	if (request_id_is_made_after(id, NULL, 0, horizon))
		return false;
	/* A restore can lose IDs too.  But revision 0 is from before the ID's cluster had an identity. */
	(void) read_field(&rest);
	return horizon != 0 || read_field(&rest) != 0;
}

void request_id_note_refusal(const char *shard)
{
	strlcpy(request_id_refusal.shard, shard, sizeof(request_id_refusal.shard));
	request_id_refusal.is_new = true;
}

/* The error names the shard in a field, because it may reach the client's session through another shard. */
pg_noreturn static void refuse_expired(const char *shard, const char *cause)
{
	ereport(
		ERROR,
		(errcode(ERRCODE_REQUEST_ID_EXPIRED), errmsg("the request ID has expired"),
		 errdetail("This attempt was not applied, but an earlier one may have been, or may be later. %s",
				   cause),
		 errhint(
			 "If an earlier attempt has an unknown outcome, first call paxos_outcome() with give_up => true, "
			 "and read the data if that cannot tell. To run the write again, get a new request ID."),
		 shard != NULL ? err_generic_string(PG_DIAG_CONSTRAINT_NAME, shard) : 0));
}

/* This follows the lookup, so an ID that is dropped in between is refused too.  From the lookup on, O3 covers the command. */
void request_id_check_age(TextArgument id)
{
	if (is_expiring(id) && may_be_forgotten(id))
		refuse_expired(shard_state() != NULL ? shard_state()->self.name : NULL,
					   "The cluster may have forgotten the ID.");
}

void request_id_check_destination(const char *text, const struct shard_member *shard)
{
	TextArgument id = {text, (uint32) strlen(text)};
	const struct shard_directory *directory;

	if (!is_expiring(id) || revision_under(id, request_id_hash(shard->cluster_id)) != 0)
		return;
	/* If a range has moved to that shard since the ID was made, or is moving there, the shard may have an earlier attempt's result. */
	directory = shard_state() != NULL ? shard_state()->directory : NULL;
	if (directory == NULL || revision_under(id, request_id_origin(directory)) == 0 ||
		(directory->plan.number != 0 && strcmp(directory->plan.destination, shard->name) == 0))
		return;
	request_id_note_refusal(shard->name);
	refuse_expired(shard->name, psprintf("The ID has no revision of shard \"%s\", which may be unavailable.",
										 shard->name));
}
