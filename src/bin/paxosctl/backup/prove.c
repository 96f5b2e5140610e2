/*
 * prove.c - "paxosctl backup --verify --restore": restores a backup into a scratch server, and compares the result with it.
 *
 * The server itself checks keys and multi-writer tables against the state hash.  For primary mode, a backup of the scratch server is
 * compared with the original.  Queued transactions and the archived log change the rows, so they are left to a second restore.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup.h"
#include "frozen/inventory.h"
#include "progress.h"
#include "query.h"
#include "say.h"
#include "scratch.h"

struct proof
{
	const struct restore_plan *plan;
	struct inventory backup;
	struct inventory restored;
	struct differences differences;
	uint64_t bytes;      /* read back from the scratch server */
	const char *problem; /* with a chunk from there, or NULL */
	bool has_same_major;
};

static bool read_backup(struct proof *proof, uint32_t stream)
{
	struct file_reader *reader = reader_open(proof->plan->base_path, FILE_BACKUP);
	enum read_result result = READ_FAILED;

	if (reader == NULL)
		return false;
	while (!interrupt_came() && (result = reader_next(reader)) == READ_CHUNK)
	{
		if (reader->stream == stream)
			inventory_add(&proof->backup, &reader->chunk, reader->payload);
		progress_show("reading", reader->position, reader->size);
	}
	progress_end();
	reader_close(reader);
	return result == READ_END;
}

static void on_chunk(void *context, const PGresult *row)
{
	struct proof *proof = context;
	const uint8_t *payload;
	SnapshotChunk chunk;

	if (proof->problem != NULL || (proof->problem = backup_parse_chunk(row, &chunk, &payload)) != NULL)
		return;
	inventory_add(&proof->restored, &chunk, payload);
	proof->bytes += chunk.kind == CHUNK_STEPS ? chunk.length : 0;
	progress_show("comparing", proof->bytes, plan_base(proof->plan)->steps_bytes);
}

static bool read_restored(struct proof *proof, const struct scratch *scratch)
{
	char *sql = format_text("SELECT %s.paxos_backup('local'::pg_catalog.text, true)", scratch->schema);
	const struct query query = {.text = sql, .on_row = on_chunk, .context = proof, .binary_result = true};
	PGresult *result = NULL;
	bool is_read = query_send(scratch->server, &query, NEVER) == WAKE_READY &&
				   query_receive(scratch->server, &query, NEVER, &result) == WAKE_READY &&
				   PQresultStatus(result) == PGRES_TUPLES_OK && proof->problem == NULL;

	progress_end();
	if (!is_read && !interrupt_came())
	{
		char *trouble =
			proof->problem != NULL ? copy_text(proof->problem) : trouble_text(result, scratch->server);

		complain("could not read the restored data: %s", trouble);
		free(trouble);
	}
	PQclear(result);
	free(sql);
	return is_read;
}

static enum exit_status compare(struct proof *proof, const struct scratch *scratch)
{
	if (!read_restored(proof, scratch))
		return EXIT_NOT_DONE;
	proof->has_same_major =
		atoi(contents_field(plan_base(proof->plan), "postgres")) == PQserverVersion(scratch->server) / 10000;
	inventory_compare(&proof->backup, &proof->restored, ITEM_TABLE, &proof->differences);
	inventory_compare(&proof->backup, &proof->restored, ITEM_SEQUENCE, &proof->differences);
	if (proof->backup.has_dump && proof->has_same_major)
		inventory_compare(&proof->backup, &proof->restored, ITEM_STATEMENT, &proof->differences);
	/* The server has named the objects in a warning. */
	if (!inventory_has_same_meaning(&proof->backup, &proof->restored))
	{
		complain("some restored definitions have another meaning than in the backup");
		proof->differences.errors++;
	}
	if (proof->differences.errors == 0)
		return EXIT_DONE;
	complain("the restored database differs from the backup (differences: %zu)", proof->differences.errors);
	return EXIT_NOT_SO;
}

/* A server that cannot be started says nothing about the backup. */
static enum exit_status restore(struct proof *proof, const struct restore_plan *plan)
{
	struct scratch scratch = {0};
	enum exit_status status = EXIT_DONE;

	if (!scratch_restore(&scratch, plan, proof->backup.superuser))
		status = scratch.is_set_up ? EXIT_NOT_SO : EXIT_NOT_DONE;
	else if (plan->omits_queue && proof->backup.has_steps)
		status = compare(proof, &scratch);
	scratch_remove(&scratch);
	return status;
}

static void print_comparison(const struct proof *proof)
{
	const struct contents *base = plan_base(proof->plan);
	const struct items *items = proof->backup.items;

	printf("restored into a temporary server\n");
	printf("compared by state hash: keys (%" PRIu64 "), multi-writer tables (%d)\n", base->users_keys,
		   base->tables.count);
	if (!proof->backup.has_steps)
		return;
	printf("compared in primary mode: tables (%zu), rows (%" PRIu64 "), sequences (%zu)\n",
		   items[ITEM_TABLE].count, proof->backup.rows, items[ITEM_SEQUENCE].count);
	if (!proof->backup.has_dump)
		printf("not compared: the schema, because the backup has only its DDL history\n");
	else if (!proof->has_same_major)
		printf("not compared: the schema, because the backup is of another major version of PostgreSQL\n");
	else
		printf("compared the schema: statements (%zu)\n", items[ITEM_STATEMENT].count);
	if (proof->differences.reworded > 0)
		printf(
			"not compared: expressions and versions that are now written differently, in statements (%zu)\n",
			proof->differences.reworded);
}

static enum exit_status prove_cluster(const struct restore_plan *plan, uint32_t stream)
{
	struct proof proof = {.plan = plan};
	struct restore_plan base = *plan;
	enum exit_status status;

	base.revision = base.base_revision;
	base.omits_queue = true;
	status = read_backup(&proof, stream) ? restore(&proof, &base) : EXIT_NOT_SO;
	if (status == EXIT_DONE && (proof.backup.has_queue || plan->revision > plan->base_revision))
		status = restore(&proof, plan);
	if (status == EXIT_DONE)
	{
		backup_print_verified(plan_base(plan));
		print_comparison(&proof);
		if (proof.backup.has_queue)
			printf("replayed, but not compared: the transactions in the backup's replay queue\n");
		if (plan->revision > plan->base_revision)
			printf("replayed, but not compared: the archived log through revision %" PRIu64 "\n",
				   plan->revision);
		if (plan->archive.bases.count > 1)
			printf("not checked: older base backups (%d), and the log before revision %" PRIu64 "\n",
				   plan->archive.bases.count - 1, plan->base_revision);
	}
	else if (plan->shard != NULL)
		complain("could not verify shard \"%s\"", plan->shard);
	inventory_free(&proof.backup);
	inventory_free(&proof.restored);
	return status;
}

enum exit_status backup_prove(const struct arguments *arguments)
{
	struct restore_plan plan = {0};
	enum exit_status status;

	if (!is_directory(arguments->words[0]) && !is_regular_file(arguments->words[0]))
	{
		complain("\"%s\" is not a file or directory", arguments->words[0]);
		return EXIT_NOT_DONE;
	}
	interrupt_on_termination(true);
	status = plan_restore(&plan, arguments) ? EXIT_DONE : EXIT_NOT_SO;
	if (status == EXIT_DONE && plan.contents.n_shards == 0)
		status = prove_cluster(&plan, 0);
	for (int i = 0; status == EXIT_DONE && i < plan.contents.n_shards; i++)
	{
		plan_select_shard(&plan, &plan.contents.shards[i]);
		status = prove_cluster(&plan, (uint32_t) i + 1);
	}
	plan_free(&plan);
	interrupt_on_termination(false);
	return interrupt_came() ? EXIT_NOT_DONE : status;
}
