/*
 * part_keys.c - selects the keys of a partial restore, in the backup and in the target.  Either can be sharded.
 *
 * A shard's table also has rows that it does not own: the unfinished copy of a range that is moving to it, and the remains of one
 * that has left.  Only its row SHARD_OWN tells them apart (N1).
 */
#include <stdlib.h>
#include <string.h>

#include "store/shards/rules/rows.h"

#include "key_rows.h"
#include "part.h"
#include "request.h"
#include "say.h"

static const char *prefix_literal(struct part *part)
{
	return part_literal(part, option_or(part->arguments, OPTION_PREFIX, ""));
}

/* Returns a FROM clause with those keys of a relation that the options and the condition select, except for leased ones. */
static const char *selection(struct part *part, const char *relation, const char *condition)
{
	return part_format(
		part,
		"(SELECT * FROM %s AS k WHERE partition = %s AND starts_with(key, %s) AND (%s) AND NOT EXISTS ("
		"SELECT FROM paxoskv.kv AS l WHERE " ATTACHES_KEY "))",
		relation, part_literal(part, partition_of(part->arguments)), prefix_literal(part), condition);
}

/* ---------------------------------------------------------------- the backup */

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

static const char *decode_ownership(struct part *part, const char *self_row, const char *own_row)
{
	struct shard_self self = shard_self_decode(shard_text_of(self_row));
	struct shard_map own = shard_own_decode(shard_text_of(own_row));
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

/* Returns the condition for the keys of the selected partition that a scratch server owns, or NULL after reporting an error. */
static const char *owned_keys(struct part *part, struct connection *server, bool *is_shard)
{
	PGresult *row =
		part_execute(part, server,
					 "SELECT self.value, own.value FROM paxoskv.kv AS self LEFT JOIN paxoskv.kv AS own "
					 "ON own.partition = self.partition AND own.key = '" SHARD_OWN "' "
					 "WHERE self.partition = '" MEMBERS_PARTITION "' AND self.key = '" SHARD_SELF "'");
	const char *condition = NULL;

	*is_shard = PQntuples(row) > 0;
	if (row != NULL)
		condition = *is_shard ? decode_ownership(part, PQgetvalue(row, 0, 0), PQgetvalue(row, 0, 1)) : "true";
	PQclear(row);
	return condition;
}

/* The backup says nothing about the keys that other shards owned, so those must not be deleted from the target. */
static bool select_from_cluster(struct part *part, const struct restore_plan *plan, const char **covered)
{
	bool is_shard;

	if (!part_restore_scratch(part, &part->scratch, plan) ||
		(*covered = owned_keys(part, &part->scratch.server, &is_shard)) == NULL)
		return false;
	if (is_shard)
		remark("this covers only the keys that one shard owned at that point; all other keys are left alone");
	part->source = selection(part, "paxoskv.kv", *covered);
	return true;
}

/* Adds one shard's keys to those in the part's scratch server.  The first shard is restored into that server itself. */
static bool collect_shard(struct part *part, const struct restore_plan *plan, bool is_first)
{
	struct scratch other = {0};
	struct scratch *scratch = is_first ? &part->scratch : &other;
	const char *owned = NULL;
	bool is_shard;
	bool collected = part_restore_scratch(part, scratch, plan) &&
					 (owned = owned_keys(part, &scratch->server, &is_shard)) != NULL;

	if (collected && is_first)
		collected = part_run(part, &scratch->server,
							 format_text("CREATE TEMP TABLE collected AS SELECT * FROM %s AS t",
										 selection(part, "paxoskv.kv", owned)));
	else if (collected)
		collected = part_copy(
			part, &scratch->server,
			format_text("COPY (SELECT * FROM %s AS t) TO STDOUT", selection(part, "paxoskv.kv", owned)),
			&part->scratch.server, copy_text("COPY pg_temp.collected FROM STDIN"));
	scratch_remove(&other);
	return collected;
}

static bool select_from_all_shards(struct part *part, struct restore_plan *plan)
{
	for (int i = 0; i < plan->contents.n_shards; i++)
	{
		plan_select_shard(plan, &plan->contents.shards[i]);
		if (!collect_shard(part, plan, i == 0))
			return false;
	}
	part->source = "pg_temp.collected";
	return true;
}

bool part_select_keys(struct part *part, struct restore_plan *plan)
{
	const char *covered = "true";

	if (plan->contents.n_shards > 0 && plan->shard == NULL ? !select_from_all_shards(part, plan)
														   : !select_from_cluster(part, plan, &covered))
		return false;
	part->all_keys = part->first_shard.n_nodes > 0 ? "pg_temp.present" : "paxoskv.kv";
	part->current = selection(part, part->all_keys, covered);
	part->columns = "partition, key, value";
	if (!part->fills_table)
		return true;
	part->current = part_format(
		part, "(SELECT * FROM " KEYS_TABLE " WHERE partition = %s AND starts_with(key, %s) AND (%s))",
		part_literal(part, partition_of(part->arguments)), prefix_literal(part), covered);
	part->columns = "partition, key, value, revision, written_at";
	return true;
}

/* ---------------------------------------------------------------- the target */

bool part_copy_ttls(struct part *part)
{
	return part_run(part, part->target, copy_text("CREATE TEMP TABLE ttls (key text, seconds numeric)")) &&
		   part_copy(part, &part->scratch.server,
					 format_text("COPY (SELECT key, " TTL_SECONDS
								 " FROM %s AS k WHERE octet_length(hash) > 16) TO STDOUT",
								 part->source),
					 part->target, copy_text("COPY pg_temp.ttls FROM STDIN"));
}

bool part_read_current_keys(struct part *part)
{
	const char *schema = part->target->schema;

	if (!part_run(part, part->target, format_text("SELECT %s.paxos_sync()", schema)))
		return false;
	return part->first_shard.n_nodes == 0 ||
		   (part_run(part, part->target,
					 format_text("CREATE TEMP TABLE present AS SELECT * FROM "
								 "%s.paxos_prefix(%s::text, NULL::bigint, %s::text, 'linearizable'::text)",
								 schema, prefix_literal(part),
								 part_literal(part, partition_of(part->arguments)))) &&
			part_run(part, part->target, copy_text("ANALYZE pg_temp.present")));
}
