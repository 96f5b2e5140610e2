/*
 * key_batches.c - checks keys against the store's limits, groups them, and sends each group to paxos_txn() with a request ID.
 */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "libs/command/command.h"
#include "libs/command/policy.h"

#include "backup_contents.h"
#include "key_batches.h"
#include "progress.h"
#include "request.h"
#include "say.h"
#include "scratch.h"
#include "terminal.h"

#define BATCH_KEYS_MAX 1000
/* Upper bounds for what a command takes in addition to its partitions, keys and values (command/command.h). */
#define COMMAND_OVERHEAD 512
#define OPERATION_OVERHEAD 32

#define TXN "@paxos_txn('[]'::pg_catalog.jsonb, $1::pg_catalog.jsonb, '[]'::pg_catalog.jsonb, $2)"

bool reject_key(const char *key, const char *problem)
{
	char *escaped = escape_controls(key, "");

	progress_end();
	complain("key \"%s\": %s", escaped, problem);
	free(escaped);
	return false;
}

bool batches_begin(struct key_batches *batches, struct connection *connection, int64_t timeout_ms)
{
	static const struct statement limit = {
		.query = {"SELECT pg_catalog.pg_size_bytes(pg_catalog.current_setting('paxoskv.max_command_size'))"},
		.keeps_interrupt = true};
	PGresult *row = ask(connection, &limit, timeout_ms, NULL);

	if (row == NULL)
		return false;
	*batches = (struct key_batches){.connection = connection,
									.timeout_ms = timeout_ms,
									.max_bytes = strtoul(PQgetvalue(row, 0, 0), NULL, 10) - COMMAND_OVERHEAD};
	PQclear(row);
	return (batches->file = temporary_file_open()) != NULL;
}

static void end_batch(struct key_batches *batches)
{
	if (batches->batch_keys > 0)
		fprintf(batches->file, "]%d\n", batches->batch_keys);
	batches->batch_keys = 0;
	batches->batch_bytes = 0;
}

/* The estimate for a batch has a margin, and would refuse the largest values that the cluster stores. */
static bool fits_alone(const struct key_batches *batches, const struct key_write *write)
{
	struct operation put = {.kind = OPERATION_PUT,
							.partition_length = (uint16_t) strlen(write->partition),
							.key_length = (uint32_t) strlen(write->key),
							.value_length = write->value != NULL ? (uint32_t) strlen(write->value) : 0};
	size_t size = command_size(0, &put, 1);

	return size != 0 && size <= batches->max_bytes + COMMAND_OVERHEAD;
}

bool batches_add(struct key_batches *batches, const struct key_write *write)
{
	size_t partition_bytes = strlen(write->partition);
	size_t key_bytes = partition_bytes + strlen(write->key);
	size_t bytes = OPERATION_OVERHEAD + key_bytes + (write->value != NULL ? strlen(write->value) : 0);
	json_t *operation;

	if (partition_bytes == 0 || write->key[0] == '\0')
		return reject_key(write->key, "neither a key nor its partition can be empty");
	if (is_reserved_partition(write->partition, partition_bytes) ||
		is_locks_partition(write->partition, partition_bytes))
		return reject_key(write->key, "its partition is reserved for paxoskv");
	if (key_bytes > COMMAND_KEY_BYTES_MAX)
		return reject_key(write->key, "the key and its partition are longer than 1024 bytes together");
	if (!fits_alone(batches, write))
		return reject_key(write->key,
						  "its value is too large\n"
						  "HINT:  Raise paxoskv.max_command_size (up to 8 MB) and restart the servers.");
	if (batches->batch_keys == BATCH_KEYS_MAX || batches->batch_bytes + bytes > batches->max_bytes)
		end_batch(batches);
	operation =
		require_memory(json_pack("{ss ss ss ss* so*}", "op", write->value != NULL ? "put" : "delete",
								 "partition", write->partition, "key", write->key, "value", write->value,
								 "ttl", write->ttl_seconds > 0 ? json_real(write->ttl_seconds) : NULL));
	putc(batches->batch_keys++ == 0 ? '[' : ',', batches->file);
	(void) json_dumpf(operation, batches->file, JSON_COMPACT);
	json_decref(operation);
	batches->batch_bytes += bytes;
	batches->keys++;
	return !ferror(batches->file) || temporary_file_failed();
}

static enum exit_status write_batch(struct key_batches *batches, const char *operations)
{
	struct statement txn = {
		.query = {"SELECT FROM " TXN, {operations}, 2},
		/* A request ID cannot remember this many results, so repeating a batch that was applied would fail with 40003. */
		.retry_text =
			"SELECT " TXN " IS NULL FROM @paxos_outcome($2, false) WHERE NOT outcome" IS "'applied'",
		.effect = EFFECT_WRITE,
		.is_part = true,
		.keeps_interrupt = true};

	if (interrupt_came())
		return EXIT_NOT_DONE;
	txn.query.values[1] = request_name(&txn, &(struct arguments){0});
	return ask_status(batches->connection, &txn, batches->timeout_ms);
}

static void report_stop(const struct key_batches *batches, const char *operations, long long written,
						enum exit_status status)
{
	json_t *first = require_memory(json_loads(operations + 1, JSON_DISABLE_EOF_CHECK, NULL));
	char *key = escape_controls(json_string_value(json_object_get(first, "key")), "");

	complain("stopped after %lld of %lld keys, at the batch that begins with key \"%s\"\n"
			 "DETAIL:  %s\nHINT:  To write the remaining keys, run the same command again.",
			 written, batches->keys, key,
			 status == EXIT_UNKNOWN ? "It is not known whether that batch was written."
									: "That batch was not written.");
	free(key);
	json_decref(first);
}

enum exit_status batches_write(struct key_batches *batches)
{
	enum exit_status status = EXIT_DONE;
	long long written = 0;
	char *line = NULL;
	size_t room = 0;
	off_t size;

	end_batch(batches);
	size = ftello(batches->file);
	if (fseeko(batches->file, 0, SEEK_SET) == 0 && !ferror(batches->file))
	{
		while (status == EXIT_DONE && getline(&line, &room, batches->file) > 0 && !ferror(batches->file))
		{
			char *end = strrchr(line, ']') + 1;
			int keys = atoi(end);

			*end = '\0';
			progress_show("writing", (uint64_t) ftello(batches->file), (uint64_t) size);
			if ((status = write_batch(batches, line)) == EXIT_DONE)
				written += keys;
		}
	}
	progress_end();
	if (status != EXIT_DONE)
		report_stop(batches, line, written, status);
	else if (written < batches->keys && !temporary_file_failed())
		status = EXIT_NOT_DONE;
	free(line);
	return status == EXIT_NOT_DONE && written > 0 ? EXIT_UNKNOWN : status;
}

void batches_free(struct key_batches *batches)
{
	if (batches->file != NULL)
		fclose(batches->file);
}
