/*
 * part_keys.c - selects the keys of a partial restore, in the backup and in the target.  Either can be sharded.
 *
 * The keys are taken from the backup while it is verified, and wait in a temporary file until it has proved correct.  If the log
 * has to be replayed, a scratch server does that, and the keys are taken from a backup of that server instead.
 *
 * A shard's table also has rows that it does not own: the unfinished copy of a range that is moving to it, and the remains of one
 * that has left.  Only its row SHARD_OWN tells them apart (N1).  That row and those of the leases can follow the selected keys, so
 * the target leaves out unowned and leased keys afterwards.
 */
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "libs/command/evaluate.h"
#include "libs/command/leases.h"
#include "store/shards/rules/rows.h"

#include "key_rows.h"
#include "part.h"
#include "request.h"
#include "say.h"
#include "scratch.h"

static const char *prefix_of(const struct part *part)
{
	return option_or(part->arguments, OPTION_PREFIX, "");
}

const char *part_selection(struct part *part, const char *relation, const char *condition)
{
	return part_format(part, "(SELECT * FROM %s AS k WHERE partition = %s AND starts_with(key, %s) AND (%s))",
					   relation, part_literal(part, partition_of(part->arguments)),
					   part_literal(part, prefix_of(part)), condition);
}

/* ---------------------------------------------------------------- the rows of the backup */

#define BACKUP_COLUMNS                                                                                       \
	"partition text, key text, value text, revision bigint, written_at timestamptz, ttl_ms bigint, shard "   \
	"bigint"
#define BACKUP_COLUMN_COUNT 7

/* The selected rows, in the binary format of COPY. */
struct spool
{
	FILE *file;
	struct shard_text partition;
	struct shard_text prefix;
	struct shard_text attachment; /* how the value begins in a row that attaches a selected key to a lease */
};

static void spool_field(FILE *file, const void *bytes, uint32_t length)
{
	uint32_t head = htobe32(bytes != NULL ? length : UINT32_MAX);

	fwrite(&head, sizeof head, 1, file);
	if (bytes != NULL)
		fwrite(bytes, 1, length, file);
}

static void spool_number(FILE *file, uint64_t number)
{
	number = htobe64(number);
	spool_field(file, &number, sizeof number);
}

static bool begins_with(const char *bytes, uint32_t length, struct shard_text start)
{
	return bytes != NULL && length >= start.length && memcmp(bytes, start.data, start.length) == 0;
}

static bool is_selected(const struct spool *spool, const struct hashed_row *row)
{
	struct shard_text partition = {row->partition, row->partition_length};

	if (shard_text_compare(partition, shard_text_of(LEASES_PARTITION)) == 0)
		return begins_with(row->value, row->value_length, spool->attachment);
	return shard_text_compare(partition, spool->partition) == 0 &&
		   begins_with(row->key, row->key_length, spool->prefix);
}

static void spool_row(void *context, int shard, const struct hashed_row *row)
{
	const struct spool *spool = context;
	uint16_t columns = htobe16(BACKUP_COLUMN_COUNT);

	if (!is_selected(spool, row))
		return;
	fwrite(&columns, sizeof columns, 1, spool->file);
	spool_field(spool->file, row->partition, row->partition_length);
	spool_field(spool->file, row->key, row->key_length);
	spool_field(spool->file, row->value, row->value_length);
	spool_number(spool->file, row->revision);
	spool_number(spool->file, (uint64_t) row->written_at_us - POSTGRES_EPOCH_US);
	spool_number(spool->file, expiry_decode((const uint8_t *) row->expiry, row->expiry_length).ttl_ms);
	spool_number(spool->file, (uint64_t) shard);
}

/* Discards any earlier rows, and directs those of the given backup to the spool. */
static bool spool_begin(struct spool *spool, struct contents *contents)
{
	/* The signature, no flags, and no extension of the header. */
	static const char header[19] = "PGCOPY\n\377\r\n";

	if (spool->file != NULL)
		fclose(spool->file);
	if ((spool->file = temporary_file_open()) == NULL)
		return false;
	fwrite(header, sizeof header, 1, spool->file);
	contents->visitor = (struct key_visitor){.visit = spool_row, .context = spool};
	return true;
}

static bool spool_send(struct part *part, struct spool *spool)
{
	static const int16_t trailer = -1;

	fwrite(&trailer, sizeof trailer, 1, spool->file);
	return part_run(part, copy_text("CREATE TEMP TABLE backup (" BACKUP_COLUMNS ")")) &&
		   part_copy(part, copy_text("COPY pg_temp.backup FROM STDIN (FORMAT binary)"), spool->file);
}

/* ---------------------------------------------------------------- the keys that a shard owned */

/* What the decoders of src/store/shards/rules have allocated, which they leave to their host to free. */
static struct texts decoded;

void *shard_alloc(size_t size)
{
	char *block = require_memory(calloc(1, size + 1));

	texts_add(&decoded, block);
	return block;
}

static const char *bound_literal(struct part *part, struct shard_text key)
{
	return part_literal(part, shard_text_copy(key));
}

/* Returns the condition for the keys of the selected partition that the map gives to the named shard. */
static const char *ranges_condition(struct part *part, const struct shard_map *map, const char *name)
{
	struct shard_span next = shard_span_of_partition(shard_text_of(partition_of(part->arguments)));
	const char *condition = "false";

	while (next.start.data != NULL)
	{
		struct shard_range range = shard_map_find(map, &next);
		const struct shard_span *span = &range.span;

		if (strcmp(range.owner, name) == 0)
			condition = part_format(part, "%s OR key COLLATE \"C\" >= %s", condition,
									bound_literal(part, span->start));
		if (strcmp(range.owner, name) == 0 && span->end.data != NULL)
			condition =
				part_format(part, "%s AND key COLLATE \"C\" < %s", condition, bound_literal(part, span->end));
		next.start = span->end;
	}
	return condition;
}

static const char *decode_ownership(struct part *part, const struct contents *shard)
{
	struct shard_self self = shard_self_decode(shard_text_of(shard->self_row != NULL ? shard->self_row : ""));
	struct shard_map own = shard_own_decode(shard_text_of(shard->own_row != NULL ? shard->own_row : ""));
	const char *condition = NULL;

	/* A row that cannot be decoded reads as owning nothing, which would delete the shard's keys from the target. */
	if (self.cluster_id[0] == '\0' || own.first_shard[0] == '\0')
		complain("could not determine which keys a shard of the backup owned\nHINT:  Use a newer version of "
				 "paxosctl.");
	else
		condition = ranges_condition(part, &own, self.name);
	texts_free(&decoded);
	return condition;
}

/* Returns the condition for the keys of the selected partition that a cluster owned, or NULL after reporting an error. */
static const char *owned_keys(struct part *part, const struct contents *cluster)
{
	return cluster->is_shard ? decode_ownership(part, cluster) : "true";
}

/* Sets "wanted" and "covered" from the backups of some clusters, which are either one alone or all shards of a store. */
static bool select_owned_keys(struct part *part, const struct contents *clusters, int count)
{
	const char *condition = "false";

	for (int i = 0; i < count; i++)
	{
		const char *owned = owned_keys(part, &clusters[i]);

		if (owned == NULL)
			return false;
		condition =
			part_format(part, "%s OR shard = %d AND (%s)", condition, clusters[i].visitor.shard, owned);
		/* The backup of one shard says nothing about the keys of the others, so those must not be deleted from the target. */
		part->covered = count == 1 ? owned : "true";
	}
	part->wanted =
		part_selection(part, "pg_temp.backup",
					   part_format(part,
								   "(%s) AND NOT EXISTS (SELECT FROM pg_temp.backup AS l WHERE " ATTACHES_KEY
								   " AND l.shard = k.shard)",
								   condition));
	return true;
}

static bool select_keys(struct part *part, struct restore_plan *plan, const struct contents *backup)
{
	const char *name = part->arguments->option[OPTION_SHARD];

	if (name != NULL)
	{
		if ((backup = plan_find_shard(&plan->contents, name)) == NULL)
			return false;
		plan_select_shard(plan, backup);
	}
	if (backup->n_shards > 0)
		return select_owned_keys(part, backup->shards, backup->n_shards);
	if (backup->is_shard)
		remark("this covers only the keys that one shard owned at that point; all other keys are left alone");
	return select_owned_keys(part, backup, 1);
}

bool part_read_backup(struct part *part, struct restore_plan *plan)
{
	const char *partition = partition_of(part->arguments);
	struct spool spool = {.partition = shard_text_of(partition),
						  .prefix = shard_text_of(prefix_of(part)),
						  .attachment = shard_text_of(
							  part_format(part, "%zu:%s%s", strlen(partition), partition, prefix_of(part)))};
	struct contents replayed = {0};
	bool done = spool_begin(&spool, &plan->contents) && plan_restore(plan, part->arguments);
	bool has_log = plan->revision > plan->base_revision;

	if (done && has_log)
		done = spool_begin(&spool, &replayed) && scratch_restore(plan, &replayed) == EXIT_DONE;
	done = done && select_keys(part, plan, has_log ? &replayed : &plan->contents) && spool_send(part, &spool);
	if (spool.file != NULL)
		fclose(spool.file);
	contents_free(&replayed);
	return done;
}

/* ---------------------------------------------------------------- the target */

const char *part_current_keys(struct part *part)
{
	const char *schema = part->target->schema;
	const char *relation = "paxoskv.kv";

	if (part->fills_table)
		return part_selection(part, KEYS_TABLE, part->covered);
	if (!part_run(part, format_text("SELECT %s.paxos_sync()", schema)))
		return NULL;
	if (part->first_shard.n_nodes > 0)
		relation = part_format(
			part, "%s.paxos_prefix(%s::text, NULL::bigint, %s::text, 'linearizable'::text)", schema,
			part_literal(part, prefix_of(part)), part_literal(part, partition_of(part->arguments)));
	return part_selection(part, relation, part->covered);
}
