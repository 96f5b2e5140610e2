/*
 * keys.c - commands that read and write keys.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "command.h"
#include "memory.h"
#include "output.h"
#include "request.h"
#include "say.h"
#include "terminal.h"

/* Members of t, the result of paxos_txn(). */
#define TXN_SUCCEEDED "(t OPERATOR(pg_catalog.->>) 'succeeded')::boolean"
#define TXN_REVISION "(t OPERATOR(pg_catalog.->>) 'revision')::bigint AS revision"

/* ---------------------------------------------------------------- get */

/* Whether --as-of is a time.  The server checks its syntax. */
static bool is_as_of_time(const struct arguments *arguments)
{
	const char *as_of = arguments->option[OPTION_AS_OF];

	return as_of != NULL && as_of[0] != '-' && strpbrk(as_of, "-:") != NULL;
}

static enum exit_status get_one(struct session *session, const struct arguments *arguments)
{
	const char *columns = arguments->option[OPTION_LONG] ? "*"
						  : wants_row(arguments)         ? "key, value, revision"
														 : "value";
	const char *as_of = arguments->option[OPTION_AS_OF];
	char *text =
		format_text("SELECT %s FROM @%s, consistency => $3)", columns,
					is_as_of_time(arguments) ? "paxos_as_of_time($4::timestamptz, $1, partition => $2"
					: as_of != NULL          ? "paxos_as_of($4::bigint, $1, partition => $2"
											 : "paxos_get_row($1, $2");
	struct statement get = {.query = {text,
									  {arguments->words[0], partition_of(arguments),
									   arguments->option[OPTION_CONSISTENCY], as_of},
									  4}};
	enum exit_status status;
	PGresult *row = request(session, arguments, &get, &status);

	if (row != NULL && PQntuples(row) == 0)
	{
		remark("key \"%s\" does not exist", arguments->words[0]);
		status = EXIT_NOT_SO;
	}
	else if (row != NULL)
		print_value(arguments, &session->connection, row);
	PQclear(row);
	free(text);
	return status;
}

static enum exit_status get_binary(struct session *session, const struct arguments *arguments)
{
	const struct statement get = {.query = {.text = "SELECT @paxos_get_bytea($1, $2, $3)",
											.values = {arguments->words[0], partition_of(arguments),
													   arguments->option[OPTION_CONSISTENCY]},
											.count = 3,
											.binary_result = !stdout_is_terminal()}};
	enum exit_status status;
	PGresult *row;

	if (arguments->count == 0 || wants_row(arguments) || arguments->option[OPTION_AS_OF] != NULL)
	{
		complain("--binary requires a single key, and cannot be used with --as-of or an output format\n"
				 "HINT:  Without --binary, binary values are shown in hexadecimal.");
		return EXIT_NOT_DONE;
	}
	row = request(session, arguments, &get, &status);
	if (row != NULL && PQgetisnull(row, 0, 0))
	{
		remark("key \"%s\" does not exist", arguments->words[0]);
		status = EXIT_NOT_SO;
	}
	else if (row != NULL && get.query.binary_result)
		(void) fwrite(PQgetvalue(row, 0, 0), 1, (size_t) PQgetlength(row, 0, 0), stdout);
	else if (row != NULL)
		print_value(arguments, &session->connection, row);
	PQclear(row);
	return status;
}

static const char *range_columns(const struct arguments *arguments)
{
	if (arguments->option[OPTION_COUNT_ONLY])
		return "pg_catalog.count(*)";
	if (arguments->option[OPTION_KEYS_ONLY])
		return "key";
	return arguments->option[OPTION_LONG] ? "*" : "key, value, revision";
}

/* The parameters are $1 prefix or first key, $2 limit, $3 partition, $4 consistency, $5 end and $6 revision or time. */
static const char *range_call(const struct arguments *arguments)
{
	bool is_prefix = arguments->option[OPTION_PREFIX] != NULL;

	if (arguments->option[OPTION_AS_OF] == NULL)
		return is_prefix ? "paxos_prefix($1, $2::bigint, $3, $4)" : "paxos_range($1, $5, $2::bigint, $3, $4)";
	if (is_as_of_time(arguments))
		return is_prefix ? "paxos_as_of_time($6::timestamptz, NULL, $1, NULL, NULL, $3, $4) LIMIT $2::bigint"
						 : "paxos_as_of_time($6::timestamptz, NULL, NULL, $1, $5, $3, $4) LIMIT $2::bigint";
	return is_prefix ? "paxos_as_of($6::bigint, NULL, $1, NULL, NULL, $3, $4) LIMIT $2::bigint"
					 : "paxos_as_of($6::bigint, NULL, NULL, $1, $5, $3, $4) LIMIT $2::bigint";
}

static enum exit_status get_range(struct session *session, const struct arguments *arguments)
{
	char *text = format_text("SELECT %s FROM (SELECT * FROM @%s) AS k", range_columns(arguments),
							 range_call(arguments));
	struct statement get = {.query = {text,
									  {option_or(arguments, OPTION_PREFIX, arguments->option[OPTION_FROM]),
									   arguments->option[OPTION_LIMIT], partition_of(arguments),
									   arguments->option[OPTION_CONSISTENCY], arguments->option[OPTION_TO],
									   arguments->option[OPTION_AS_OF]},
									  6}};
	struct table *table;
	enum exit_status status;
	PGresult *rows;

	if (arguments->option[OPTION_COUNT_ONLY])
		status = request_value(session, arguments, &get);
	else
	{
		table = table_begin(arguments, &session->connection);
		if (table_streams(table))
		{
			get.query.on_row = table_add;
			get.query.context = table;
		}
		rows = request(session, arguments, &get, &status);
		table_end(table, rows);
		PQclear(rows);
	}
	free(text);
	return status;
}

/* Whether there is exactly one of: a key, a prefix, and the bounds of a range. */
static bool selects_keys(const struct arguments *arguments)
{
	bool prefix = arguments->option[OPTION_PREFIX] != NULL;
	bool bounds = arguments->option[OPTION_FROM] != NULL || arguments->option[OPTION_TO] != NULL;

	return (arguments->count > 0) + prefix + bounds == 1;
}

enum exit_status run_get(struct session *session, const struct arguments *arguments)
{
	if (!selects_keys(arguments))
	{
		complain("get requires exactly one of: a key, --prefix, or --from and --to\n"
				 "HINT:  --prefix flags/ lists the keys that begin with \"flags/\", and --prefix '' lists "
				 "all keys.");
		return EXIT_NOT_DONE;
	}
	if (arguments->option[OPTION_LIMIT] != NULL && !check_number(arguments->option[OPTION_LIMIT], "--limit"))
		return EXIT_NOT_DONE;
	if (arguments->option[OPTION_AS_OF] != NULL && !is_as_of_time(arguments) &&
		!check_number(arguments->option[OPTION_AS_OF], "--as-of"))
		return EXIT_NOT_DONE;
	if (arguments->option[OPTION_BINARY] != NULL)
		return get_binary(session, arguments);
	return arguments->count > 0 ? get_one(session, arguments) : get_range(session, arguments);
}

enum exit_status run_history(struct session *session, const struct arguments *arguments)
{
	const struct statement history = {
		.query = {"SELECT * FROM @paxos_history($1, $2, $3, $4, $5, $6)",
				  {arguments->count > 0 ? arguments->words[0] : NULL, arguments->option[OPTION_PREFIX],
				   arguments->option[OPTION_FROM], arguments->option[OPTION_TO], partition_of(arguments),
				   arguments->option[OPTION_CONSISTENCY]},
				  6}};

	if (selects_keys(arguments))
		return request_table(session, arguments, &history);
	complain("history requires exactly one of: a key, --prefix, or --from and --to");
	return EXIT_NOT_DONE;
}

enum exit_status run_ttl(struct session *session, const struct arguments *arguments)
{
	const struct statement ttl = {
		.query = {"SELECT ttl FROM @paxos_ttl($1, $2, $3) AS ttl WHERE ttl IS NOT NULL",
				  {arguments->words[0], partition_of(arguments), arguments->option[OPTION_CONSISTENCY]},
				  3}};
	enum exit_status status;
	PGresult *row = request(session, arguments, &ttl, &status);

	if (row != NULL && PQntuples(row) == 0)
	{
		remark("key \"%s\" does not exist or has no TTL", arguments->words[0]);
		status = EXIT_NOT_SO;
	}
	else if (row != NULL)
		print_value(arguments, &session->connection, row);
	PQclear(row);
	return status;
}

/* ---------------------------------------------------------------- values from standard input */

/* A command has at most 8 MB, so more than this is a mistake. */
#define VALUE_MAX ((size_t) 64 << 20)

/* Returns all of standard input as the text to store, or NULL after reporting why it cannot be a value. */
static char *read_value(bool is_binary)
{
	size_t length = 0, room = 0;
	char *value = NULL;
	char *encoded = NULL;
	ssize_t got;

	if (isatty(STDIN_FILENO))
		remark("reading the value from the terminal; end it with Ctrl-D");
	do
	{
		if (length + 1 >= room)
			value = resize(value, room = room * 2 + 65536);
		got = read(STDIN_FILENO, value + length, room - length - 1);
		length += got > 0 ? (size_t) got : 0;
	} while (got > 0 && length <= VALUE_MAX);
	value[length] = '\0';
	if (got < 0 && errno == EINTR)
		complain("canceled");
	else if (got < 0)
		complain("could not read the value from standard input: %s", strerror(errno));
	else if (length > VALUE_MAX)
		complain("the value on standard input is too long\nDETAIL:  A command is limited to 8 MB.");
	else if (is_binary)
		encoded = bytea_text(value, length);
	else if (strlen(value) != length)
		complain("the value on standard input contains a zero byte\n"
				 "HINT:  Use --binary to store binary data.");
	else
		return value;
	free(value);
	return encoded;
}

/* ---------------------------------------------------------------- put and delete */

/* Conditions as paxos_txn() has them; $5 is the option's argument. */
static const struct
{
	enum option_id option;
	const char *check;
} conditions[] = {
	{OPTION_IF_ABSENT, "'exists', false"},
	{OPTION_IF_PRESENT, "'exists', true"},
	{OPTION_IF_VALUE, "'value', $5"},
	{OPTION_IF_REVISION, "'revision', $5::bigint"},
};

#define N_CONDITIONS ((int) (sizeof conditions / sizeof conditions[0]))

/* Its place in the table; N_CONDITIONS: there is none; -1: it is wrong, and it has said so. */
static int condition_of(const struct arguments *arguments)
{
	const char *revision = arguments->option[OPTION_IF_REVISION];
	int found = N_CONDITIONS;

	for (int i = 0; i < N_CONDITIONS; i++)
	{
		if (arguments->option[conditions[i].option] == NULL)
			continue;
		if (found < N_CONDITIONS)
		{
			complain("--%s and --%s cannot be used together\n"
					 "HINT:  Use \"paxosctl txn\" for several conditions.",
					 options[conditions[found].option].name, options[conditions[i].option].name);
			return -1;
		}
		found = i;
	}
	return revision != NULL && !check_number(revision, "--if-revision") ? -1 : found;
}

/* A write of one key: with a condition it is a transaction, which says in one step whether it held and what came of it. */
struct write
{
	const char *
		plain; /* what it selects without one: $1 key, $2 partition, $3 request id, $4 value, $6 lease or TTL */
	const char *operation; /* members of its operation */
	const char *result;    /* what it selects of the transaction's answer t */
};

/* The answer has no row where the condition did not hold. */
static enum exit_status write_key(struct session *session, const struct arguments *arguments,
								  const struct write *write, const char *value, PGresult **row)
{
	struct statement statement = {.effect = EFFECT_WRITE};
	const char *id = request_name(&statement, arguments);
	int condition = condition_of(arguments);
	char *text;
	enum exit_status status;

	if (condition < 0)
		return EXIT_NOT_DONE;
	statement.query =
		(struct query){.values = {arguments->words[0], partition_of(arguments), id, value, NULL,
								  option_or(arguments, OPTION_LEASE, arguments->option[OPTION_TTL])},
					   .count = 6};
	if (condition == N_CONDITIONS)
		text = format_text("SELECT %s", write->plain);
	else
	{
		text = format_text("SELECT %s FROM @paxos_txn("
						   "pg_catalog.jsonb_build_array("
						   "pg_catalog.jsonb_build_object('key', $1, 'partition', $2, %s)), "
						   "pg_catalog.jsonb_build_array("
						   "pg_catalog.jsonb_build_object('key', $1, 'partition', $2, %s)), "
						   "'[]'::pg_catalog.jsonb, $3) AS t WHERE " TXN_SUCCEEDED,
						   write->result, conditions[condition].check, write->operation);
		statement.query.values[4] = arguments->option[conditions[condition].option];
	}
	statement.query.text = text;
	*row = request(session, arguments, &statement, &status);
	free(text);
	if (*row != NULL && PQntuples(*row) == 0)
	{
		remark("the condition is false%s, so nothing was changed",
			   arguments->option[OPTION_LEASE] != NULL ? ", or the lease has ended" : "");
		status = EXIT_NOT_SO;
	}
	return status;
}

enum exit_status run_put(struct session *session, const struct arguments *arguments)
{
	static const struct write put = {"@paxos_put($1, $4, $2, $3) AS revision", "'op', 'put', 'value', $4",
									 TXN_REVISION};
	static const struct write leased = {"@paxos_lease_put($6::bigint, $1, $4, $2, $3) AS revision",
										"'op', 'put', 'value', $4, 'lease', $6::bigint", TXN_REVISION};
	static const struct write expiring = {"@paxos_put($1, $4, $6::interval, $2, $3) AS revision",
										  "'op', 'put', 'value', $4, 'ttl', $6::interval", TXN_REVISION};
	const char *lease = arguments->option[OPTION_LEASE];
	const char *ttl = arguments->option[OPTION_TTL];
	bool is_binary = arguments->option[OPTION_BINARY] != NULL;
	char *read = NULL;
	const char *value;
	PGresult *row = NULL;
	enum exit_status status;

	if (arguments->count < 2 && session->at_prompt)
	{
		complain("put requires a key and a value at the prompt or in a script");
		return EXIT_NOT_DONE;
	}
	if (lease != NULL && ttl != NULL)
	{
		complain("--lease and --ttl cannot be used together");
		return EXIT_NOT_DONE;
	}
	if (lease != NULL && !check_number(lease, "--lease"))
		return EXIT_NOT_DONE;
	if (arguments->count < 2 && (read = read_value(is_binary)) == NULL)
		return EXIT_NOT_DONE;
	if (arguments->count == 2 && is_binary)
		read = bytea_text(arguments->words[1], strlen(arguments->words[1]));
	value = read != NULL ? read : arguments->words[1];
	status = write_key(session, arguments,
					   lease != NULL ? &leased
					   : ttl != NULL ? &expiring
									 : &put,
					   value, &row);
	if (status == EXIT_DONE)
		print_value(arguments, &session->connection, row);
	PQclear(row);
	free(read);
	return status;
}

static enum exit_status delete_one(struct session *session, const struct arguments *arguments)
{
	static const struct write delete = {
		"@paxos_delete($1, $2, $3)::integer AS deleted", "'op', 'delete'",
		"(t OPERATOR(pg_catalog.#>>) '{results,0,deleted}')::boolean::integer AS deleted"};
	PGresult *row = NULL;
	enum exit_status status = write_key(session, arguments, &delete, NULL, &row);

	if (status == EXIT_DONE)
	{
		print_value(arguments, &session->connection, row);
		status = strcmp(PQgetvalue(row, 0, 0), "0") == 0 ? EXIT_NOT_SO : EXIT_DONE;
	}
	PQclear(row);
	return status;
}

static enum exit_status delete_range(struct session *session, const struct arguments *arguments)
{
	const char *prefix = arguments->option[OPTION_PREFIX];
	struct statement delete = {.effect = EFFECT_WRITE};
	const char *id = request_name(&delete, arguments);
	int condition = condition_of(arguments);

	if (condition >= 0 && condition < N_CONDITIONS)
		complain(
			"--%s requires a single key\nHINT:  Use \"paxosctl txn\" to delete a range under a condition.",
			options[conditions[condition].option].name);
	if (condition != N_CONDITIONS)
		return EXIT_NOT_DONE;
	delete.query =
		(struct query){.text = prefix != NULL ? "SELECT @paxos_delete_prefix($1, $2, $3) AS deleted"
											  : "SELECT @paxos_delete_range($1, $4, $2, $3) AS deleted",
					   .values = {prefix != NULL ? prefix : arguments->option[OPTION_FROM],
								  partition_of(arguments), id, arguments->option[OPTION_TO]},
					   .count = 4};
	return request_value(session, arguments, &delete);
}

enum exit_status run_delete(struct session *session, const struct arguments *arguments)
{
	if (selects_keys(arguments))
		return arguments->count > 0 ? delete_one(session, arguments) : delete_range(session, arguments);
	complain("delete requires exactly one of: a key, --prefix, or --from and --to");
	return EXIT_NOT_DONE;
}

/* ---------------------------------------------------------------- and the rest */

enum exit_status run_increment(struct session *session, const struct arguments *arguments)
{
	struct statement increment = {.effect = EFFECT_WRITE};
	const char *id = request_name(&increment, arguments);
	const char *ttl = arguments->option[OPTION_TTL];

	increment.query = (struct query){
		.text = ttl != NULL ? "SELECT @paxos_increment($1, $2::bigint, $3, $4, $5::interval) AS value"
							: "SELECT @paxos_increment($1, $2::bigint, $3, $4) AS value",
		.values = {arguments->words[0], arguments->count > 1 ? arguments->words[1] : "1",
				   partition_of(arguments), id, ttl},
		.count = 5};
	return request_value(session, arguments, &increment);
}

enum exit_status run_clear(struct session *session, const struct arguments *arguments)
{
	struct statement clear = {.effect = EFFECT_WRITE};
	const char *id = request_name(&clear, arguments);

	clear.query = (struct query){
		.text = "SELECT @paxos_clear($1, $2) AS deleted", .values = {arguments->words[0], id}, .count = 2};
	return request_value(session, arguments, &clear);
}

enum exit_status run_txn(struct session *session, const struct arguments *arguments)
{
	struct statement txn = {.effect = EFFECT_WRITE};
	const char *id = request_name(&txn, arguments);
	const char *otherwise = arguments->count > 2 ? arguments->words[2] : "[]";
	enum exit_status status;
	PGresult *row;

	txn.query =
		(struct query){.text = "SELECT t AS answer, " TXN_SUCCEEDED " AS succeeded FROM @paxos_txn("
							   "$1::pg_catalog.jsonb, $2::pg_catalog.jsonb, $3::pg_catalog.jsonb, $4) AS t",
					   .values = {arguments->words[0], arguments->words[1], otherwise, id},
					   .count = 4};
	row = request(session, arguments, &txn, &status);
	if (row != NULL)
	{
		print_value(arguments, &session->connection, row);
		status = PQgetvalue(row, 0, 1)[0] == 't' ? EXIT_DONE : EXIT_NOT_SO;
	}
	PQclear(row);
	return status;
}

enum exit_status run_outcome(struct session *session, const struct arguments *arguments)
{
	const char *give_up = arguments->option[OPTION_GIVE_UP] != NULL ? "true" : "false";
	const struct statement question = {
		.query = {"SELECT outcome, revision FROM @paxos_outcome($1, $2::boolean)",
				  {arguments->words[0], give_up},
				  2}};
	enum exit_status status;
	PGresult *row = request(session, arguments, &question, &status);

	if (row != NULL)
	{
		const char *outcome = PQgetvalue(row, 0, 0);

		print_value(arguments, &session->connection, row);
		status = strcmp(outcome, "applied") == 0       ? EXIT_DONE
				 : strcmp(outcome, "not applied") == 0 ? EXIT_NOT_SO
													   : EXIT_UNKNOWN;
	}
	PQclear(row);
	return status;
}
