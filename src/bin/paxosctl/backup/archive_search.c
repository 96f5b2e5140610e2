/*
 * archive_search.c - lists the changes in an archived log, so that one can find the revision of a mistake.
 *
 * The log holds commands, not their outcomes, so a conditional write is listed whether or not its condition held.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "libs/command/command.h"

#include "archive_directory.h"
#include "backup_contents.h"
#include "command.h"
#include "memory.h"
#include "output.h"
#include "request.h"
#include "say.h"
#include "times.h"

#define DEFAULT_LIMIT "100"
/* Unless --long is given. */
#define VALUE_BYTES_MAX 80

struct search
{
	const struct arguments *arguments;
	uint64_t from;
	int limit;
	bool is_cut_short;
	bool has_tables;
	PGresult *roles; /* of the cluster, or NULL */
	PGresult *found;

	/* The command being read. */
	uint64_t revision;
	struct entry_header header;
	bool is_conditional;
};

/* The texts are owned. */
struct change
{
	const char *operation;
	char *target; /* a partition, or "" for all */
	char *key;
	char *value;
};

/* ---------------------------------------------------------------- results */

static char *role_text(const struct search *search)
{
	for (int row = 0; row < PQntuples(search->roles); row++)
	{
		if (entry_role_tag(PQgetvalue(search->roles, row, 0)) == search->header.role_tag)
			return copy_text(PQgetvalue(search->roles, row, 0));
	}
	return search->header.role_tag != 0 ? format_text("#%08x", search->header.role_tag) : copy_text("");
}

/* Whether a range or prefix delete can have removed keys that begin with the prefix.  The value of a range is its end. */
static bool reaches_prefix(const struct change *change, const char *prefix)
{
	size_t length = strlen(change->key);

	if (strcmp(change->operation, "delete_prefix") == 0)
		return strncmp(change->key, prefix, length) == 0;
	return strcmp(change->operation, "delete_range") == 0 && strcmp(change->key, prefix) < 0 &&
		   (change->value[0] == '\0' || strcmp(prefix, change->value) < 0);
}

static bool is_wanted(const struct search *search, const struct change *change)
{
	const char *partition = search->arguments->option[OPTION_PARTITION];
	const char *prefix = search->arguments->option[OPTION_PREFIX];
	bool has_key = strcmp(change->operation, "clear") != 0 && change->target[0] != '\0';

	if (prefix != NULL && has_key && !reaches_prefix(change, prefix) &&
		strncmp(change->key, prefix, strlen(prefix)) != 0)
		return false;
	return partition != NULL ? change->target[0] == '\0' || strcmp(change->target, partition) == 0
							 : !is_reserved_partition(change->target, strlen(change->target));
}

static char *shortened(const struct search *search, const char *value)
{
	int length = VALUE_BYTES_MAX;

	if (search->arguments->option[OPTION_LONG] != NULL || strlen(value) <= VALUE_BYTES_MAX)
		return copy_text(value);
	while (length > 0 && (value[length] & 0xC0) == 0x80)
		length--;
	return format_text("%.*s...", length, value);
}

static void add_row(struct search *search, const struct change *change)
{
	char *fields[] = {format_text("%" PRIu64, search->revision),
					  time_text(search->header.origin_time_us),
					  format_text("%u", search->header.node_id),
					  role_text(search),
					  format_text("%s%s", search->is_conditional ? "conditional " : "", change->operation),
					  copy_text(change->target),
					  copy_text(change->key),
					  shortened(search, change->value)};
	int row = PQntuples(search->found);

	for (int i = 0; i < (int) (sizeof fields / sizeof fields[0]); i++)
	{
		PQsetvalue(search->found, row, i, fields[i], (int) strlen(fields[i]));
		free(fields[i]);
	}
}

static void free_change(struct change *change)
{
	free(change->target);
	free(change->key);
	free(change->value);
}

static void note(struct search *search, struct change change)
{
	if (search->revision >= search->from && is_wanted(search, &change))
	{
		search->is_cut_short = PQntuples(search->found) >= search->limit;
		if (!search->is_cut_short)
			add_row(search, &change);
	}
	free_change(&change);
}

/* ---------------------------------------------------------------- commands */

static void note_operation(struct search *search, const struct operation *operation)
{
	const struct operation_type *type = operation_type(operation);

	if (type->family == FAMILY_KEYS && type->writes)
		note(search, (struct change){operation->kind == OPERATION_CLEAR_ALL ? "clear" : type->name,
									 copy_bytes(operation->partition, operation->partition_length),
									 copy_bytes(operation->key, operation->key_length),
									 copy_bytes(operation->value, operation->value_length)});
}

static enum visit note_entry(void *context, uint64_t revision, const struct paxos_entry *entry)
{
	struct search *search = context;
	struct command_reader reader;
	struct command_reader conditions;
	struct operation operation;
	const char *what;

	if (interrupt_came())
	{
		complain("canceled");
		return VISIT_FAILED;
	}
	if (!search->has_tables && (search->has_tables = entry_needs_engine(entry)))
		remark("changes of tables, from revision %" PRIu64 " on, are not listed; paxosctl 0.7.0 shows them",
			   revision);
	if (entry_check(entry, &what) != DECODE_OK)
		complain("skipping revision %" PRIu64 ": %s", revision, what);
	else if (command_open(&reader, entry) == DECODE_OK)
	{
		search->revision = revision;
		search->header = reader.header;
		search->is_conditional = false;
		/* Commands of leases and shards have conditions that are not the user's, so those are not pointed out. */
		for (conditions = reader; (reader.header.features & ~ENTRY_FEATURE_SHARING) == 0 &&
								  command_next(&conditions, &operation) == DECODE_OK;)
			search->is_conditional |= operation.precondition != PRECONDITION_NONE;
		while (!search->is_cut_short && command_next(&reader, &operation) == DECODE_OK)
			note_operation(search, &operation);
	}
	return search->is_cut_short ? VISIT_STOP : VISIT_CONTINUE;
}

/* An entry has only a hash of its role's name, which is looked up on a server if one is reachable. */
static PGresult *read_roles(struct session *session, const struct arguments *arguments)
{
	const struct statement statement = {.query = {"SELECT rolname FROM pg_catalog.pg_roles"}};
	PGresult *roles = ask_silently(&session->connection, &statement, timeout_of(arguments));

	if (roles == NULL)
		remark("no server is reachable, so roles are shown as hashes");
	return roles;
}

enum exit_status search_archive(struct session *session, const struct arguments *arguments)
{
	static const char *const columns[] = {"revision",  "time",   "node_id", "role",
										  "operation", "target", "key",     "value"};
	const char *limit = option_or(arguments, OPTION_LIMIT, DEFAULT_LIMIT);
	const char *from = arguments->count > 0 ? arguments->words[0] : "0";
	struct archive archive = {0};
	struct search search = {.arguments = arguments, .from = strtoull(from, NULL, 10)};
	enum visit visit = VISIT_FAILED;

	if (!check_number(limit, "--limit") || !check_number(from, "a revision"))
		return EXIT_NOT_DONE;
	search.limit = strtoll(limit, NULL, 10) > INT32_MAX ? INT32_MAX : (int) strtoll(limit, NULL, 10);
	search.found = make_text_result(columns, sizeof columns / sizeof columns[0]);
	if (archive_scan_existing(&archive, arguments->option[OPTION_ARCHIVE]))
	{
		search.roles = read_roles(session, arguments);
		visit = archive_walk(&archive, NULL, 0, note_entry, &search);
	}
	if (visit != VISIT_FAILED)
		print_table(arguments, &session->connection, search.found);
	if (visit == VISIT_STOP)
		remark("more changes match, from revision %" PRIu64 " on; start there, or increase --limit",
			   search.revision);
	PQclear(search.roles);
	PQclear(search.found);
	archive_free(&archive);
	return visit == VISIT_FAILED ? EXIT_NOT_DONE : EXIT_DONE;
}
