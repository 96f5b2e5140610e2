/*
 * requests.c - a shard's history of request IDs, and how they arrive with a move and expire (N13).
 */
#include "model.h"

#define IMPORT_HEADROOM 3

const struct request *find_request(const struct shard *shard, int id)
{
	for (int i = 0; i < shard->n_requests && id != 0; i++)
		if (shard->requests[i].id == id)
			return &shard->requests[i];
	return NULL;
}

static void append_request(struct shard *shard, int id, struct remembered remembered)
{
	struct request *requests = shard_alloc((size_t) (shard->n_requests + 1) * sizeof(*requests));
	int n = 0;

	for (int i = 0; i < shard->n_requests; i++)
		if (shard->requests[i].id != id)
			requests[n++] = shard->requests[i];
	remembered.slot = shard->revision;
	requests[n++] = (struct request){id, remembered, shard->n_commands};
	shard->requests = requests;
	shard->n_requests = n;
}

/* After an import, the shard's own IDs are the oldest, however recent they are.  So the limit is higher for a while. */
static int limit_of(const struct shard *shard)
{
	bool has_headroom = shard->n_commands <= shard->headroom_until && planted != BUG_recent_ids_expire;

	return has_headroom ? IMPORT_HEADROOM * options.ids_kept : options.ids_kept;
}

static void expire_oldest(struct shard *shard)
{
	if (shard->n_requests <= limit_of(shard))
		return;
	if (shard->n_commands - shard->requests[0].commands_before < options.ids_kept / 2 &&
		shard->n_requests <= IMPORT_HEADROOM * options.ids_kept)
		fail("a move made its destination forget a recent request ID");
	oracle_note_expired(shard->requests[0].id);
	shard->has_expired_ids = true;
	shard->newest_dropped = shard->requests[0].remembered.slot;
	shard->requests++;
	shard->n_requests--;
}

/* A command expires two IDs, so that the limit holds again some time after an import. */
void remember_request(struct shard *shard, int id, struct remembered remembered)
{
	shard->n_commands++;
	append_request(shard, id, remembered);
	expire_oldest(shard);
	expire_oldest(shard);
}

static uint64_t last_takeover(const struct shard *shard)
{
	const struct row *takeover = find_row(shard, SHARD_TAKEOVER);
	uint64_t own = row_revision(shard, SHARD_OWN);
	uint64_t generation = row_revision(shard, SHARD_GENERATION);
	uint64_t bound = own < generation ? own : generation;

	if (takeover != NULL && (takeover->revision >= bound || planted == BUG_old_takeover_trusted))
		return (uint64_t) value_of(takeover->value.data, takeover->value.length);
	return planted == BUG_takeover_not_recorded ? 0 : bound;
}

/* O7 */
bool may_be_forgotten(const struct shard *shard, const struct transaction *transaction)
{
	int number = shard_number(shard->name);
	uint64_t made_at = transaction->made_at[number];

	if (strcmp(transaction->made_under[number], shard->cluster_id) != 0 &&
		planted != BUG_revision_of_other_cluster)
		return true;
	return (made_at < shard->newest_dropped && planted != BUG_forgotten_id_accepted) ||
		   made_at < last_takeover(shard);
}

/* A result replaces "given up", which only said that this shard had not seen the command. */
void import_request(struct shard *shard, int id, struct remembered remembered)
{
	const struct request *known = find_request(shard, id);

	if (known != NULL && (known->remembered.kind == REMEMBERED_COMMAND ||
						  remembered.kind != REMEMBERED_COMMAND || planted == BUG_fence_beats_result))
		return;
	shard->revision++;
	shard->headroom_until = shard->n_commands + options.ids_kept;
	append_request(shard, id, remembered);
}
