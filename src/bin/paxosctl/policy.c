/*
 * policy.c - commands about privileges on keys, quotas and the retention of history.
 */
#include <string.h>

#include "command.h"
#include "request.h"
#include "say.h"

/*
 * Runs a change whose request ID is $1.  If "not_found" is given, the function returns whether there was something to remove, and
 * that is the message if there was not.
 */
static enum exit_status change(struct session *session, const struct arguments *arguments, struct query query,
							   const char *not_found)
{
	struct statement statement = {.query = query, .effect = EFFECT_WRITE};
	enum exit_status status;
	PGresult *row;

	statement.query.values[0] = request_name(&statement, arguments);
	row = request(session, arguments, &statement, &status);
	if (row != NULL && not_found != NULL && strcmp(PQgetvalue(row, 0, 0), "f") == 0)
	{
		remark("%s", not_found);
		status = EXIT_NOT_SO;
	}
	PQclear(row);
	return status;
}

/* The views show what the node has applied, so this first waits for the changes that were made through other nodes. */
static enum exit_status list(struct session *session, const struct arguments *arguments, const char *text)
{
	static const struct statement sync = {.query = {.text = "SELECT @paxos_sync()"}};
	const struct statement select = {.query = {.text = text}};
	enum exit_status status = ask_status(&session->connection, &sync, timeout_of(arguments));

	return status == EXIT_DONE ? request_table(session, arguments, &select) : status;
}

/* ---------------------------------------------------------------- privileges */

static struct query grant_query(const struct arguments *arguments, const char *text)
{
	return (struct query){.text = text,
						  .values = {NULL, arguments->words[0], arguments->words[1], partition_of(arguments),
									 option_or(arguments, OPTION_PREFIX, "")},
						  .count = 5};
}

enum exit_status run_grant(struct session *session, const struct arguments *arguments)
{
	return change(session, arguments, grant_query(arguments, "SELECT @paxos_grant($2, $3, $4, $5, $1)"),
				  NULL);
}

enum exit_status run_revoke(struct session *session, const struct arguments *arguments)
{
	return change(session, arguments, grant_query(arguments, "SELECT @paxos_revoke($2, $3, $4, $5, $1)"),
				  "there is no such grant");
}

enum exit_status run_grants(struct session *session, const struct arguments *arguments)
{
	return list(
		session, arguments,
		"SELECT coalesce(r.partition, '(all)') AS partition, g.prefix, g.role, g.privilege"
		" FROM paxoskv.restrictions AS r LEFT JOIN paxoskv.grants AS g"
		" ON g.partition OPERATOR(pg_catalog.=) r.partition ORDER BY r.partition NULLS FIRST, 2, 3, 4");
}

static enum exit_status change_restriction(struct session *session, const struct arguments *arguments,
										   const char *text, const char *not_found)
{
	const char *partition = arguments->count > 0 ? arguments->words[0] : NULL;

	if ((partition != NULL) == (arguments->option[OPTION_ALL] != NULL))
	{
		complain("specify either a partition or --all");
		return EXIT_NOT_DONE;
	}
	return change(session, arguments, (struct query){.text = text, .values = {NULL, partition}, .count = 2},
				  not_found);
}

enum exit_status run_restrict(struct session *session, const struct arguments *arguments)
{
	return change_restriction(session, arguments, "SELECT @paxos_restrict($2, $1)", NULL);
}

enum exit_status run_unrestrict(struct session *session, const struct arguments *arguments)
{
	return change_restriction(session, arguments, "SELECT @paxos_unrestrict($2, $1)",
							  "there is no such restriction");
}

/* ---------------------------------------------------------------- quotas */

enum exit_status run_set_quota(struct session *session, const struct arguments *arguments)
{
	const char *max_keys = arguments->option[OPTION_MAX_KEYS];
	const struct query query = {
		.text = "SELECT @paxos_set_quota($2, pg_catalog.pg_size_bytes($3), $4::bigint, $1)",
		.values = {NULL, arguments->words[0], arguments->option[OPTION_MAX_BYTES], max_keys},
		.count = 4};

	if (max_keys != NULL && !check_number(max_keys, "--max-keys"))
		return EXIT_NOT_DONE;
	return change(session, arguments, query, NULL);
}

enum exit_status run_drop_quota(struct session *session, const struct arguments *arguments)
{
	const struct query query = {
		.text = "SELECT @paxos_drop_quota($2, $1)", .values = {NULL, arguments->words[0]}, .count = 2};

	return change(session, arguments, query, "the partition has no quota");
}

enum exit_status run_usage(struct session *session, const struct arguments *arguments)
{
	return list(session, arguments,
				"SELECT partition, keys, bytes, max_keys, max_bytes FROM paxoskv.usage ORDER BY 1");
}

/* ---------------------------------------------------------------- histories */

static enum exit_status change_history(struct session *session, const struct arguments *arguments,
									   const char *retention)
{
	const struct query query = {
		.text = "SELECT @paxos_keep_history($2, $3::interval, $4, pg_catalog.pg_size_bytes($5), $1)",
		.values = {NULL, arguments->words[0], retention, partition_of(arguments),
				   arguments->option[OPTION_MAX_BYTES]},
		.count = 5};

	return change(session, arguments, query, NULL);
}

enum exit_status run_keep_history(struct session *session, const struct arguments *arguments)
{
	return change_history(session, arguments, arguments->words[1]);
}

enum exit_status run_drop_history(struct session *session, const struct arguments *arguments)
{
	return change_history(session, arguments, NULL);
}

enum exit_status run_histories(struct session *session, const struct arguments *arguments)
{
	return list(session, arguments, "SELECT * FROM paxoskv.histories ORDER BY 1, 2");
}
