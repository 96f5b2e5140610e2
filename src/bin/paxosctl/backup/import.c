/*
 * import.c - "paxosctl import": takes the keys out of an export of paxoskv, etcd or Consul.
 *
 * Our own format (docs/reference/paxosctl.md) has a JSON value for each key, and is streamed.  The other two are a single value.
 */
#include "postgres_fe.h"

#include <limits.h>

#include "common/base64.h"
#include "mb/pg_wchar.h"
#include "pqexpbuffer.h"

#include "command.h"
#include "json_file.h"
#include "key_batches.h"
#include "request.h"
#include "say.h"

#define TTL_MAX_SECONDS (100 * 365.25 * 86400)
#define TRUNCATED "the export is truncated\n"

struct import
{
	const struct arguments *arguments;
	struct json_file file;
	struct key_batches batches;
	bool is_binary;
	char *source_partition; /* the one that --partition replaces */
	long long leased, flagged;
};

static bool is_text(const char *bytes, size_t length)
{
	return length <= INT_MAX && pg_encoding_verifymbstr(PG_UTF8, bytes, (int) length) == (int) length;
}

/* Returns NULL unless the member is a string that PostgreSQL can store. */
static const char *text_of(const json_t *object, const char *name)
{
	const json_t *member = json_object_get(object, name);
	const char *text = json_string_value(member);

	return text != NULL && strlen(text) == json_string_length(member) ? text : NULL;
}

/* etcd omits a member that is 0, and its HTTP gateway writes numbers as strings. */
static double number_of(const json_t *object, const char *name)
{
	const char *text = text_of(object, name);

	return text != NULL ? strtod(text, NULL) : json_number_value(json_object_get(object, name));
}

static bool has_member(const json_t *object, const char *name)
{
	const json_t *member = json_object_get(object, name);

	return member != NULL && !json_is_null(member);
}

/* ---------------------------------------------------------------- etcd and Consul */

/* Returns the member's bytes, which the caller frees, or NULL if it is not in base64.  A missing member is empty. */
static char *decode(const json_t *item, const char *name, int *length)
{
	const char *text = has_member(item, name) ? text_of(item, name) : "";
	int room = text != NULL ? (int) strlen(text) : 0;
	char *bytes = require_memory(calloc(1, (size_t) room + 1));

	if (text != NULL && (*length = pg_b64_decode(text, room, (void *) bytes, room)) >= 0)
		return bytes;
	free(bytes);
	return NULL;
}

static bool add_encoded_value(struct import *import, const char *key, const json_t *item)
{
	int length;
	char *bytes = decode(item, "value", &length);
	char *hex = bytes != NULL && import->is_binary ? bytea_text(bytes, (size_t) length) : NULL;
	bool added;

	if (bytes == NULL)
		added = reject_key(key, "its value is not valid base64");
	else if (hex == NULL && !is_text(bytes, (size_t) length))
		added = reject_key(
			key, "its value is not UTF-8 text\nHINT:  Use --binary to store all values as binary values.");
	else
		added = batches_add(&import->batches, &(struct key_write){partition_of(import->arguments), key,
																  hex != NULL ? hex : bytes, 0});
	free(hex);
	free(bytes);
	return added;
}

static bool reject_binary_key(const char *key, int length)
{
	PQExpBufferData shown;

	initPQExpBuffer(&shown);
	for (int i = 0; i < length; i++)
		appendPQExpBuffer(&shown, key[i] == '\0' || IS_HIGHBIT_SET(key[i]) ? "\\x%02X" : "%c",
						  (unsigned char) key[i]);
	reject_key(shown.data, "the key is not UTF-8 text");
	termPQExpBuffer(&shown);
	return false;
}

static bool add_etcd_key(struct import *import, const json_t *item)
{
	int length;
	char *key = decode(item, "key", &length);
	const char *encoded = text_of(item, "key");
	bool added = key == NULL ? reject_key(encoded != NULL ? encoded : "", "the key is not valid base64")
				 : !is_text(key, (size_t) length) ? reject_binary_key(key, length)
												  : add_encoded_value(import, key, item);

	free(key);
	return added;
}

static bool read_etcd(struct import *import, const json_t *export)
{
	const json_t *items = json_object_get(export, "kvs");
	bool has_values = false;
	json_t *item;
	size_t i;

	if (json_object_size(export) !=
		1U + (items != NULL) + has_member(export, "count") + has_member(export, "more"))
		return json_file_reject(&import->file, "this is not the output of \"etcdctl get\"" FORMATS_HINT);
	if (json_is_true(json_object_get(export, "more")) ||
		number_of(export, "count") != (double) json_array_size(items))
		return json_file_reject(
			&import->file,
			TRUNCATED "DETAIL:  Its \"count\" differs from the number of its keys, or it has \"more\".\n"
					  "HINT:  Run \"etcdctl get\" again, without --limit and --count-only.");
	json_array_foreach(items, i, item)
	{
		has_values |= has_member(item, "value");
		if (number_of(item, "lease") != 0)
			import->leased++;
		else if (!add_etcd_key(import, item))
			return false;
	}
	/* etcd omits an empty value, so only the absence of all values gives --keys-only away. */
	return has_values || json_array_size(items) == 0 ||
		   json_file_reject(
			   &import->file,
			   "the export has no values\n"
			   "HINT:  Run \"etcdctl get\" again, without --keys-only. If all values are indeed empty, "
			   "pass the file through: jq '.kvs[0].value = \"\"'");
}

static bool is_like_first(const json_t *items, const json_t *item, const char *member)
{
	const json_t *first = json_object_get(json_array_get(items, 0), member);

	return first != NULL ? json_equal(first, json_object_get(item, member)) : !has_member(item, member);
}

static bool read_consul(struct import *import, const json_t *items)
{
	json_t *item;
	size_t i;

	json_array_foreach(items, i, item)
	{
		const char *key = text_of(item, "key");

		/* The flags tell it from an array of etcd's keys, which are encoded. */
		if (key == NULL || json_object_get(item, "flags") == NULL)
			return json_file_reject(
				&import->file, "an element of the array lacks Consul's \"key\" or \"flags\"" FORMATS_HINT);
		if (!is_like_first(items, item, "namespace") || !is_like_first(items, item, "partition"))
			return reject_key(key, "the export has keys of several Consul namespaces or partitions\n"
								   "HINT:  Export each on its own, and import it with --partition.");
		import->flagged += number_of(item, "flags") != 0;
		if (!add_encoded_value(import, key, item))
			return false;
	}
	return true;
}

/* ---------------------------------------------------------------- paxoskv */

static bool add_own_key(struct import *import, const json_t *item)
{
	struct key_write write = {text_of(item, "partition"), text_of(item, "key"), text_of(item, "value"),
							  json_number_value(json_object_get(item, "ttl"))};

	if (write.key == NULL)
		return json_file_reject(&import->file, has_member(item, "format")
												   ? TRUNCATED
												   "DETAIL:  Another export begins before its end."
												   : "\"key\" must be a string without \\u0000");
	if (write.partition == NULL || write.value == NULL)
		return reject_key(write.key, "\"partition\" and \"value\" must be strings without \\u0000");
	if (has_member(item, "ttl") && (write.ttl_seconds < 1 || write.ttl_seconds > TTL_MAX_SECONDS))
		return reject_key(write.key, "\"ttl\" must be a number of seconds, between 1 second and 100 years");
	if (import->arguments->option[OPTION_PARTITION] != NULL)
	{
		if (import->source_partition == NULL)
			import->source_partition = copy_text(write.partition);
		if (strcmp(write.partition, import->source_partition) != 0)
			return reject_key(write.key, "--partition cannot merge the keys of several partitions\n"
										 "HINT:  Omit --partition, or export only one partition.");
		write.partition = partition_of(import->arguments);
	}
	return batches_add(&import->batches, &write);
}

static bool read_own(struct import *import, const json_t *header)
{
	json_t *item;

	if (number_of(header, "version") != 1)
		return json_file_reject(
			&import->file,
			"this version of the export format is not supported\nHINT:  Use a newer version of paxosctl.");
	if (import->is_binary)
		return json_file_reject(&import->file, "--binary applies only to exports of etcd and Consul\nHINT:  "
											   "Omit it. This export preserves binary values.");
	while ((item = json_file_next(&import->file)) != NULL)
	{
		bool is_end = json_is_true(json_object_get(item, "end"));
		bool added = !is_end && add_own_key(import, item);

		json_decref(item);
		if (!added)
			return is_end;
	}
	return json_file_reject(&import->file, TRUNCATED "DETAIL:  Its last line, {\"end\":true}, is missing.");
}

/* ---------------------------------------------------------------- the command */

static bool read_export(struct import *import, const json_t *first)
{
	const char *format = text_of(first, "format");

	if (format != NULL && strcmp(format, "paxoskv") == 0)
		return read_own(import, first);
	if (json_is_object(json_object_get(first, "header")))
		return read_etcd(import, first);
	if (json_is_array(first))
		return read_consul(import, first);
	return json_file_reject(&import->file, "this is not the beginning of an export" FORMATS_HINT);
}

/* A file can hold several exports, as after ">>". */
static bool read_file(struct import *import)
{
	json_t *first = json_file_next(&import->file);
	bool is_valid = first != NULL || json_file_reject(&import->file, "the file is empty");

	while (first != NULL)
	{
		is_valid = read_export(import, first);
		json_decref(first);
		first = is_valid ? json_file_next(&import->file) : NULL;
	}
	return is_valid && !import->file.has_failed;
}

static enum exit_status import_file(struct import *import, struct connection *connection)
{
	enum exit_status status;

	if (!batches_begin(&import->batches, connection, timeout_of(import->arguments)) || !read_file(import))
	{
		complain("nothing was imported");
		return EXIT_NOT_DONE;
	}
	if ((status = batches_write(&import->batches)) != EXIT_DONE)
		return status;
	if (import->leased > 0)
		remark("keys skipped because they belong to a lease: %lld", import->leased);
	if (import->flagged > 0)
		remark("keys imported without their Consul flags: %lld", import->flagged);
	remark("keys imported: %lld", import->batches.keys);
	return EXIT_DONE;
}

enum exit_status run_import(struct session *session, const struct arguments *arguments)
{
	struct import import = {.arguments = arguments, .is_binary = arguments->option[OPTION_BINARY] != NULL};
	struct connection connection = connection_duplicate(&session->connection, "");
	enum exit_status status = EXIT_NOT_DONE;

	connection_set(&connection, "client_encoding", "UTF8");
	interrupt_on_termination(true);
	if (session->at_prompt && strcmp(arguments->words[0], "-") == 0)
		complain("import cannot read standard input at the prompt or in a script");
	else if (!is_text(partition_of(arguments), strlen(partition_of(arguments))))
		complain("--partition must be UTF-8 text");
	else if (json_file_open(&import.file, arguments->words[0]))
	{
		status = import_file(&import, &connection);
		json_file_close(&import.file);
	}
	interrupt_on_termination(false);
	connection_leave(&connection, NULL);
	batches_free(&import.batches);
	free(import.source_partition);
	return status;
}
