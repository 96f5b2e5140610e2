/*
 * archive_search.c - lists the changes in an archived log, so that one can find the revision of a mistake.
 *
 * The log holds commands, not their outcomes, so a conditional write is listed whether or not its condition held.
 */
#include <inttypes.h>
#include <lz4.h>
#include <stdlib.h>
#include <string.h>

#include "libs/command/command.h"
#include "libs/command/row.h"
#include "libs/command/steps.h"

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

/* A transaction of the primary of which some parts have been read.  A step can span parts. */
struct transaction
{
	struct transaction *next;
	uint64_t last_slot;
	char *unparsed;
	size_t length;
	char *table; /* of the row steps that follow, with its schema */
	bool is_hashed;
	struct change *matches; /* listed at its last part, where they take effect */
	size_t n_matches;
};

/* A part that precedes its transaction's last one.  It may have been rolled back. */
struct leading_part
{
	uint64_t revision;
	uint64_t previous;
	bool is_committed; /* a last part leads back to it */
};

struct search
{
	const struct arguments *arguments;
	uint64_t from;
	int limit;
	bool is_cut_short;
	PGresult *roles;      /* of the cluster, or NULL */
	PGresult *partitions; /* of the table that is searched for, or NULL */
	PGresult *found;
	struct transaction *transactions;
	struct archive *archive;
	struct leading_part *leading_parts; /* in order; listed when the first one is met */
	size_t n_leading_parts;

	/* The command being read. */
	uint64_t revision;
	struct entry_header header;
	bool is_conditional;
};

/* The texts are owned. */
struct change
{
	const char *operation;
	bool is_of_key;
	char *target; /* a partition or table; "" for DDL, which can concern any table */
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

static bool is_table(const char *qualified, const char *wanted)
{
	const char *dot = strchr(qualified, '.');

	return strcmp(qualified, wanted) == 0 || (dot != NULL && strcmp(dot + 1, wanted) == 0);
}

/* Rows are logged under the name of their partition. */
static bool is_partition(const struct search *search, const char *qualified)
{
	for (int i = 0; i < PQntuples(search->partitions); i++)
	{
		if (strcmp(PQgetvalue(search->partitions, i, 0), qualified) == 0)
			return true;
	}
	return false;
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

/* Whether the first columns of a row's text, such as "(17,pear)", are those given. */
static bool begins_with_columns(const char *row, const char *columns)
{
	size_t length = strlen(columns);

	return row[0] == '(' && strncmp(row + 1, columns, length) == 0 &&
		   (row[1 + length] == ',' || row[1 + length] == ')');
}

static bool is_wanted(const struct search *search, const struct change *change)
{
	const char *partition = search->arguments->option[OPTION_PARTITION];
	const char *prefix = search->arguments->option[OPTION_PREFIX];
	const char *table = search->arguments->option[OPTION_TABLE];
	const char *row = search->arguments->option[OPTION_ROW];
	/* A row is matched without its opening parenthesis.  An inserted row has no separate key. */
	const char *key = change->is_of_key || change->key[0] != '\0' ? change->key : change->value;
	bool has_key = strcmp(change->operation, "clear") != 0 && strcmp(change->operation, "truncate") != 0 &&
				   change->target[0] != '\0';

	if (row != NULL && (change->is_of_key || (has_key && !begins_with_columns(key, row))))
		return false;
	if (prefix != NULL && has_key && !reaches_prefix(change, prefix) &&
		strncmp(key + (!change->is_of_key && key[0] == '('), prefix, strlen(prefix)) != 0)
		return false;
	if (change->is_of_key)
		return table == NULL &&
			   (partition != NULL ? change->target[0] == '\0' || strcmp(change->target, partition) == 0
								  : !is_reserved_partition(change->target, strlen(change->target)));
	if (table == NULL)
		return partition == NULL && prefix == NULL;
	if (change->target[0] != '\0')
		return is_table(change->target, table) || is_partition(search, change->target);
	return strcasestr(change->value, strchr(table, '.') != NULL ? strchr(table, '.') + 1 : table) != NULL;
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

static char *row_text(const char *bytes, size_t length)
{
	char *text;

	if (!row_is_whole(bytes, (uint32_t) length))
		return copy_text("");
	text = resize(NULL, ROW_TEXT_MAX(length) + 1);
	text[row_write_text(bytes, text)] = '\0';
	return text;
}

/* ---------------------------------------------------------------- which parts were committed */

static int compare_revisions(const void *wanted, const void *part)
{
	uint64_t left = *(const uint64_t *) wanted;
	uint64_t right = ((const struct leading_part *) part)->revision;

	return left < right ? -1 : left > right;
}

static struct leading_part *find_leading_part(const struct search *search, uint64_t revision)
{
	if (search->n_leading_parts == 0)
		return NULL;
	return bsearch(&revision, search->leading_parts, search->n_leading_parts, sizeof(struct leading_part),
				   compare_revisions);
}

static void link_part(struct search *search, uint64_t revision, struct steps_key key)
{
	if ((key.flags & STEPS_LAST) == 0)
	{
		search->leading_parts =
			resize(search->leading_parts, (search->n_leading_parts + 1) * sizeof(struct leading_part));
		search->leading_parts[search->n_leading_parts++] =
			(struct leading_part){.revision = revision, .previous = key.previous};
		return;
	}
	for (struct leading_part *part = find_leading_part(search, key.previous);
		 part != NULL && !part->is_committed; part = find_leading_part(search, part->previous))
		part->is_committed = true;
}

static enum visit link_entry(void *search, uint64_t revision, const struct paxos_entry *entry)
{
	struct command_reader reader;
	struct operation operation;
	const char *what;

	if (entry_check(entry, &what) == DECODE_OK && command_open(&reader, entry) == DECODE_OK)
		while (command_next(&reader, &operation) == DECODE_OK)
			if (operation.kind == OPERATION_STEPS)
				link_part(search, revision, steps_key_decode(operation.key));
	return interrupt_came() ? VISIT_STOP : VISIT_CONTINUE;
}

/* Whether the archive has a COMMIT that includes the current leading part.  The search itself reports any damage. */
static bool is_part_committed(struct search *search)
{
	const struct leading_part *part;

	if (search->leading_parts == NULL)
	{
		set_silent(true);
		(void) archive_walk(search->archive, NULL, 0, link_entry, search);
		set_silent(false);
	}
	part = find_leading_part(search, search->revision);
	return part != NULL && part->is_committed;
}

/* ---------------------------------------------------------------- transactions of the primary */

/* Saves a matching change until its transaction commits.  We keep one more than --limit, to detect that the output is truncated. */
static void hold(const struct search *search, struct transaction *transaction, struct change change)
{
	if (transaction->n_matches > (size_t) search->limit || !is_wanted(search, &change))
	{
		free_change(&change);
		return;
	}
	transaction->matches = resize(transaction->matches, (transaction->n_matches + 1) * sizeof change);
	transaction->matches[transaction->n_matches++] = change;
}

static void note_step(struct search *search, struct transaction *transaction, char kind, const char *payload,
					  uint32_t length)
{
	uint32_t skip = transaction->is_hashed ? STEP_HASH_BYTES : 0;
	uint32_t key_length = length >= 4 ? get_u32((const uint8_t *) payload) : 0;

	if (kind == STEP_TABLE)
	{
		char *identity = step_field(payload, length, 3);

		free(transaction->table);
		transaction->table = step_relation(payload, length);
		transaction->is_hashed = strcmp(identity, "hashed") == 0;
		free(identity);
	}
	else if (kind == STEP_INSERT)
		hold(search, transaction,
			 (struct change){"insert", false, copy_text(transaction->table), copy_text(""),
							 row_text(payload, length)});
	else if (kind == STEP_DELETE && length >= skip)
		hold(search, transaction,
			 (struct change){"delete", false, copy_text(transaction->table),
							 row_text(payload + skip, length - skip), copy_text("")});
	else if (kind == STEP_UPDATE && length >= 4 && key_length <= length - 4)
		hold(search, transaction,
			 (struct change){"update", false, copy_text(transaction->table),
							 row_text(payload + 4, key_length),
							 row_text(payload + 4 + key_length, length - 4 - key_length)});
	else if (kind == STEP_EMPTY)
		hold(
			search, transaction,
			(struct change){"truncate", false, step_relation(payload, length), copy_text(""), copy_text("")});
	else if (kind == STEP_DDL)
		hold(search, transaction,
			 (struct change){"ddl", false, copy_text(""), copy_text(""),
							 step_field(payload, length, DDL_SQL)});
}

static bool append_part(struct transaction *transaction, const struct operation *part, bool is_compressed)
{
	size_t length = part->value_length;
	char *to;

	if (is_compressed && (length < STEPS_LENGTH_BYTES ||
						  (length = get_u32((const uint8_t *) part->value)) > STEPS_PART_BYTES_MAX))
		return false;
	transaction->unparsed = resize(transaction->unparsed, transaction->length + length + 1);
	to = transaction->unparsed + transaction->length;
	transaction->length += length;
	if (is_compressed)
		return LZ4_decompress_safe(part->value + STEPS_LENGTH_BYTES, to,
								   (int) (part->value_length - STEPS_LENGTH_BYTES),
								   (int) length) == (int) length;
	memcpy(to, part->value, length);
	return true;
}

static void forget_transaction(struct transaction **link)
{
	struct transaction *transaction = *link;

	*link = transaction->next;
	for (size_t i = 0; i < transaction->n_matches; i++)
		free_change(&transaction->matches[i]);
	free(transaction->matches);
	free(transaction->unparsed);
	free(transaction->table);
	free(transaction);
}

static void note_steps(struct search *search, struct transaction *transaction)
{
	const char *next = transaction->unparsed;
	size_t left = transaction->length;

	while (left >= STEP_HEADER_BYTES && get_u32((const uint8_t *) next + 1) <= left - STEP_HEADER_BYTES)
	{
		uint32_t length = get_u32((const uint8_t *) next + 1);

		note_step(search, transaction, next[0], next + STEP_HEADER_BYTES, length);
		next += STEP_HEADER_BYTES + length;
		left -= STEP_HEADER_BYTES + length;
	}
	memmove(transaction->unparsed, next, left);
	transaction->length = left;
}

static void note_part(struct search *search, const struct operation *part)
{
	struct steps_key key = steps_key_decode(part->key);
	struct transaction **link = &search->transactions;
	bool is_intact;

	if ((key.flags & STEPS_LAST) == 0 && !is_part_committed(search))
		return;
	while (*link != NULL && (*link)->last_slot != key.previous)
		link = &(*link)->next;
	if (*link == NULL && key.previous != 0)
		return; /* it began before the archive, or in a gap */
	if (*link == NULL)
	{
		*link = require_memory(calloc(1, sizeof **link));
		(*link)->table = copy_text("");
	}
	(*link)->last_slot = search->revision;
	if ((is_intact = append_part(*link, part, (key.flags & STEPS_COMPRESSED) != 0)))
		note_steps(search, *link);
	if ((key.flags & STEPS_LAST) != 0)
	{
		for (size_t i = 0; i < (*link)->n_matches; i++)
			note(search, (*link)->matches[i]);
		(*link)->n_matches = 0;
	}
	if (!is_intact || (key.flags & STEPS_LAST) != 0)
		forget_transaction(link);
}

/* ---------------------------------------------------------------- commands */

static void note_operation(struct search *search, const struct operation *operation)
{
	static const char *const own_names[UINT8_MAX + 1] = {[OPERATION_CLEAR_ALL] = "clear",
														 [OPERATION_ROW_INSERT] = "insert",
														 [OPERATION_ROW_UPDATE] = "update",
														 [OPERATION_ROW_DELETE] = "delete",
														 [OPERATION_DEFINE] = "ddl"};
	const struct operation_type *type = operation_type(operation);
	const char *name = own_names[operation->kind];

	if (name == NULL && type->family == FAMILY_KEYS && type->writes)
		name = type->name;
	if (type->family == FAMILY_STEPS)
		note_part(search, operation);
	else if (name != NULL && type->family == FAMILY_TABLES && operation->value_kind != VALUE_SQL)
		note(search, (struct change){
						 name, false,
						 format_text("replicated.%.*s", operation->partition_length, operation->partition),
						 row_text(operation->key, operation->key_length),
						 row_text(operation->value, operation->value_length)});
	else if (name != NULL)
		note(search, (struct change){name, type->family == FAMILY_KEYS,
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
	if (entry_check(entry, &what) != DECODE_OK)
		complain("skipping revision %" PRIu64 ": %s", revision, what);
	else if (command_open(&reader, entry) == DECODE_OK)
	{
		search->revision = revision;
		search->header = reader.header;
		search->is_conditional = false;
		/* Every commit of rows has conditions, and they nearly always hold, so only those of keys are pointed out. */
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
		remark(
			"no server is reachable, so roles are shown as hashes, and --table does not include partitions");
	return roles;
}

static PGresult *read_partitions(struct session *session, const struct arguments *arguments)
{
	const struct statement statement = {
		.query = {
			"SELECT pg_catalog.concat(p.schema, '.', l.relname) FROM pg_catalog.pg_class AS c "
			"JOIN pg_catalog.pg_namespace AS n ON n.oid OPERATOR(pg_catalog.=) c.relnamespace, "
			"pg_catalog.pg_partition_tree(c.oid::pg_catalog.regclass) AS t "
			"JOIN pg_catalog.pg_class AS l ON l.oid OPERATOR(pg_catalog.=) t.relid "
			"JOIN pg_catalog.pg_namespace AS p (oid, schema) ON p.oid OPERATOR(pg_catalog.=) l.relnamespace "
			"WHERE c.relkind OPERATOR(pg_catalog.=) 'p' AND "
			"$1 OPERATOR(pg_catalog.=) ANY (ARRAY[c.relname::pg_catalog.text, pg_catalog.concat(n.nspname, "
			"'.', c.relname)])",
			{arguments->option[OPTION_TABLE]},
			1}};

	return request(session, arguments, &statement, NULL);
}

enum exit_status search_archive(struct session *session, const struct arguments *arguments)
{
	static const char *const columns[] = {"revision",  "time",   "node_id", "role",
										  "operation", "target", "key",     "value"};
	const char *limit = option_or(arguments, OPTION_LIMIT, DEFAULT_LIMIT);
	const char *from = arguments->count > 0 ? arguments->words[0] : "0";
	struct archive archive = {0};
	struct search search = {.arguments = arguments, .archive = &archive, .from = strtoull(from, NULL, 10)};
	enum visit visit = VISIT_FAILED;

	if (!check_number(limit, "--limit") || !check_number(from, "a revision"))
		return EXIT_NOT_DONE;
	search.limit = strtoll(limit, NULL, 10) > INT32_MAX ? INT32_MAX : (int) strtoll(limit, NULL, 10);
	search.found = make_text_result(columns, sizeof columns / sizeof columns[0]);
	if (archive_scan_existing(&archive, arguments->option[OPTION_ARCHIVE]))
	{
		search.roles = read_roles(session, arguments);
		if (search.roles != NULL && arguments->option[OPTION_TABLE] != NULL)
			search.partitions = read_partitions(session, arguments);
		visit = archive_walk(&archive, NULL, 0, note_entry, &search);
	}
	if (visit != VISIT_FAILED)
		print_table(arguments, &session->connection, search.found);
	if (visit == VISIT_STOP)
		remark("more changes match, from revision %" PRIu64 " on; start there, or increase --limit",
			   search.revision);
	while (search.transactions != NULL)
		forget_transaction(&search.transactions);
	free(search.leading_parts);
	PQclear(search.roles);
	PQclear(search.partitions);
	PQclear(search.found);
	archive_free(&archive);
	return visit == VISIT_FAILED ? EXIT_NOT_DONE : EXIT_DONE;
}
