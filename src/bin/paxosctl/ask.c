/*
 * ask.c - see ask.h.
 *
 * What an SQLSTATE says of a write is the extension's promise: after 40003 and a lost connection it may have been
 * applied, after any other error it was not.  An earlier attempt under the same request id may have been all the same.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ask.h"
#include "memory.h"
#include "say.h"

#define PAUSE_MS 100          /* when all nodes were asked, before they are asked again */
#define SETTLE_MS 5000        /* for the question what became of a write */
#define CANCEL_MS 3000        /* for a server to answer a cancelled statement */
#define RENEWALS_MAX 10       /* of a request ID that has expired */
#define LEAST_ATTEMPT_MS 1000 /* a node that says nothing is left, where there are others */

enum verdict
{
	ANSWERED,
	REFUSED,  /* everywhere and always */
	NOT_HERE, /* another node may do it */
	NOT_NOW,  /* any node may do it later */
	LOST,     /* it may have been done */
	STOPPED   /* by Ctrl-C */
};

/* What is asked, and what came of it until now. */
struct attempts
{
	struct connection *connection;
	const struct statement *statement;
	int64_t timeout_ms;
	int64_t until;    /* when no further one begins */
	int64_t each_ms;  /* NEVER: as long as there is time */
	bool uncertain;   /* one of them may have been applied */
	bool was_sent;    /* so its request ID must not change any more */
	bool has_expired; /* the last attempt was refused because that ID has expired */
	PGresult *result;
};

static bool is_from_restore_worker(const PGresult *result)
{
	const char *context = PQresultErrorField(result, PG_DIAG_CONTEXT);
	const char *newline = context != NULL ? strrchr(context, '\n') : NULL;

	return context != NULL && strcmp(newline != NULL ? newline + 1 : context, "paxoskv restore worker") == 0;
}

static enum verdict judge(const PGresult *result, const PGconn *server)
{
	static const struct
	{
		const char *state; /* or the beginning of it */
		enum verdict verdict;
	} verdicts[] = {
		{"40003", LOST},     {"57P01", LOST},     {"57P02", LOST},     {"57P05", LOST},
		{"08", LOST},        {"53", NOT_NOW},     {"57P03", NOT_NOW},  {"25006", NOT_HERE},
		{"55000", NOT_HERE}, {"42883", NOT_HERE}, {"42P01", NOT_HERE}, {"42703", NOT_HERE},
		{"57014", STOPPED},
	};
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	if (PQresultStatus(result) == PGRES_TUPLES_OK || PQresultStatus(result) == PGRES_COMMAND_OK ||
		PQresultStatus(result) == PGRES_COPY_IN || PQresultStatus(result) == PGRES_COPY_OUT)
		return ANSWERED;
	if (state == NULL || PQstatus(server) == CONNECTION_BAD)
		return LOST;
	for (size_t i = 0; i < sizeof verdicts / sizeof verdicts[0]; i++)
	{
		if (strncmp(state, verdicts[i].state, strlen(verdicts[i].state)) == 0)
			return verdicts[i].verdict;
	}
	return REFUSED;
}

/* What an older release doesn't have is no mistake of the user's. */
static char *explain_old_release(const struct connection *connection, const char *detail)
{
	return format_text("paxoskv %s on this server does not support this command\n"
					   "DETAIL:  %s\n"
					   "HINT:  Install a newer paxoskv there, then run ALTER EXTENSION paxoskv UPDATE.",
					   connection->version, detail);
}

static char *explain(const struct connection *connection, const PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	bool has_position = PQresultErrorField(result, PG_DIAG_STATEMENT_POSITION) != NULL;

	/* With a context, the error is about some other statement, such as DDL in a backup.  So is a missing function without a position. */
	if (state != NULL && PQresultErrorField(result, PG_DIAG_CONTEXT) == NULL &&
		((strcmp(state, "42883") == 0 && has_position) || strcmp(state, "42P01") == 0 ||
		 strcmp(state, "42703") == 0))
		return explain_old_release(connection, PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY));
	return trouble_text(result, connection->server);
}

/*
 * Leaves a server whose extension lacks a function of the statement.  The statement must not be sent there: any role
 * with CREATE on the extension's schema could have created a function of that name.
 */
static bool leave_if_too_old(struct connection *connection, const char *text)
{
	char *name = connection_missing_function(connection, text);
	char *detail;

	if (name == NULL)
		return false;
	detail = format_text("The extension has no function %s().", name);
	connection_leave(connection, explain_old_release(connection, detail));
	free(detail);
	free(name);
	return true;
}

/* ---------------------------------------------------------------- one attempt */

/* Counts the rows that the user has seen: they can't be taken back, so a broken answer is not begun anew. */
struct seen
{
	const struct query *query;
	uint64_t rows;
};

static void on_row(void *context, const PGresult *row)
{
	struct seen *seen = context;

	seen->rows++;
	seen->query->on_row(seen->query->context, row);
}

/* After Ctrl-C the server is told, and may still say what it has done.  A second Ctrl-C ends that. */
static enum wake cancel(struct connection *connection, const struct query *query, PGresult **result)
{
	interrupt_forget();
	connection_cancel(connection);
	return query_receive(connection->server, query, now_ms() + CANCEL_MS, result);
}

static enum verdict leave_late(struct attempts *attempts, bool interrupted)
{
	if (!interrupted)
		connection_cancel(attempts->connection);
	connection_leave_late(attempts->connection,
						  interrupted ? "the statement was canceled" : "timed out waiting for a response");
	return LOST;
}

/* The connection is open.  An answer is in attempts->result. */
static enum verdict exchange(struct attempts *attempts, int64_t until, bool *interrupted)
{
	struct connection *connection = attempts->connection;
	struct query query = attempts->statement->query;
	struct seen seen = {&attempts->statement->query, 0};
	const char *given = attempts->uncertain && attempts->statement->retry_text != NULL
							? attempts->statement->retry_text
							: query.text;
	char *text = attempts->statement->is_verbatim ? copy_text(given) : connection_qualify(connection, given);
	PGresult *result = NULL;
	enum verdict verdict;
	enum wake wake;
	bool resumes;

	query.text = text;
	if (query.on_row != NULL)
	{
		query.on_row = on_row;
		query.context = &seen;
	}
	if (attempts->statement->repeats)
		query.row_ms = until - now_ms() + LEAST_ATTEMPT_MS;
	wake = query_send(connection->server, &query, until);
	if (wake == WAKE_READY)
		wake = query_receive(connection->server, &query, until, &result);
	*interrupted = wake == WAKE_INTERRUPTED;
	/* A stream that has worked gets the whole timeout to resume.  Closing its connection is enough to end it. */
	if ((resumes = attempts->statement->repeats && seen.rows > 0))
		attempts->until = now_ms() + attempts->timeout_ms;
	if (*interrupted && !attempts->statement->repeats)
		wake = cancel(connection, &query, &result);
	free(text);
	if (wake != WAKE_READY)
	{
		PQclear(result);
		return leave_late(attempts, *interrupted);
	}
	connection->has_restore_failed = is_from_restore_worker(result);
	verdict = connection->has_restore_failed ? REFUSED : judge(result, connection->server);
	if (PQresultErrorField(result, PG_DIAG_SQLSTATE) != NULL)
		snprintf(connection->sqlstate, sizeof connection->sqlstate, "%s",
				 PQresultErrorField(result, PG_DIAG_SQLSTATE));
	if (verdict == ANSWERED)
	{
		attempts->result = result;
		return verdict;
	}
	/* A slow reader can keep a stream from ending before statement_timeout. */
	if (verdict == STOPPED && resumes)
		verdict = NOT_NOW;
	/* A write gets 53400 if it exceeds a quota, which is the same on all nodes. */
	if ((seen.rows > 0 && !resumes) || (verdict == NOT_NOW && attempts->statement->effect == EFFECT_WRITE &&
										strcmp(connection->sqlstate, "53400") == 0))
		verdict = REFUSED;
	if (verdict == REFUSED)
		connection_forgive(connection); /* what other nodes said before does not matter any more */
	/* a server that is well is left only for another one that may do it */
	if ((verdict == REFUSED || connection_choices(connection) == 1) &&
		PQstatus(connection->server) == CONNECTION_OK)
		connection_blame(connection, explain(connection, result));
	else
		connection_leave(connection, explain(connection, result));
	PQclear(result);
	return verdict;
}

static bool makes_own_id(const struct statement *statement)
{
	return statement->effect == EFFECT_WRITE && statement->random_id != NULL;
}

/*
 * Only an ID from paxos_request_id() can be settled as "not applied" on a cluster that has forgotten others (O6).  The random one stays
 * if the server refuses the call.  Any verdict but ANSWERED means that the write should not be sent there.
 */
static enum verdict fetch_request_id(struct attempts *attempts, int64_t until, bool *interrupted)
{
	/* O7.  Version 0.7.0 has another default. */
	const struct statement question = {.query.text = "SELECT @paxos_request_id(true)"};
	const struct statement *write = attempts->statement;
	struct attempts asked = {.connection = attempts->connection, .statement = &question};
	enum verdict verdict;

	if (!makes_own_id(write) || attempts->was_sent)
		return ANSWERED;
	verdict = exchange(&asked, until, interrupted);
	if (verdict == ANSWERED)
		snprintf(write->random_id, REQUEST_ID_SIZE, "%s", PQgetvalue(asked.result, 0, 0));
	PQclear(asked.result);
	if (verdict == REFUSED)
		connection_forgive(attempts->connection);
	return *interrupted ? STOPPED : verdict == REFUSED ? ANSWERED : verdict;
}

/* O7: with shards, even a new ID can have expired.  The same session then makes one that the shard accepts. */
static enum verdict send_with_id(struct attempts *attempts, int64_t until, bool *interrupted)
{
	for (int renewals = 0;; renewals++)
	{
		enum verdict verdict = fetch_request_id(attempts, until, interrupted);

		if (verdict != ANSWERED)
			return verdict;
		attempts->was_sent = true;
		verdict = exchange(attempts, until, interrupted);
		if (verdict == LOST && attempts->statement->effect != EFFECT_NONE)
			attempts->uncertain = true;
		attempts->has_expired = verdict == REFUSED && strcmp(attempts->connection->sqlstate, "72KV1") == 0;
		if (!attempts->has_expired || !makes_own_id(attempts->statement) || attempts->uncertain ||
			*interrupted || renewals == RENEWALS_MAX)
			return verdict;
		connection_forgive(attempts->connection);
		attempts->was_sent = false;
	}
}

/* Ctrl-C is told by STOPPED; what the server made of it, by attempts->uncertain. */
static enum verdict attempt(struct attempts *attempts)
{
	const struct statement *statement = attempts->statement;
	int64_t until = attempts->until;
	int64_t least_ms = attempts->timeout_ms < LEAST_ATTEMPT_MS ? attempts->timeout_ms : LEAST_ATTEMPT_MS;
	bool interrupted = false;
	enum verdict verdict;

	switch (connection_open(attempts->connection, attempts->until))
	{
		case REACH_INTERRUPTED:
			return STOPPED;
		case REACH_NO:
			return NOT_HERE;
		case REACH_YES:
			break;
	}
	if (!statement->is_verbatim && leave_if_too_old(attempts->connection, statement->query.text))
		return NOT_HERE;
	/* One that leaves at the last moment would make "unknown" of a write that all others were refused. */
	if (until < now_ms() + least_ms)
		until = now_ms() + least_ms;
	if (statement->no_limit)
		until = NEVER;
	else if (attempts->each_ms != NEVER && now_ms() + attempts->each_ms < until)
		until = now_ms() + attempts->each_ms;
	verdict = send_with_id(attempts, until, &interrupted);
	if (!attempts->was_sent)
		return verdict;
	if (interrupted && statement->keeps_interrupt)
		raise(SIGINT);
	if (verdict == LOST && statement->no_limit)
		attempts->until = now_ms() + attempts->timeout_ms;
	if (!interrupted || (verdict == ANSWERED && !statement->repeats))
		return verdict;
	PQclear(attempts->result);
	attempts->result = NULL;
	return STOPPED;
}

/* ---------------------------------------------------------------- until one answers */

static enum verdict try_all(struct attempts *attempts)
{
	int n_nodes = connection_choices(attempts->connection);
	int in_vain = 0; /* attempts in a row that more time would not help */

	for (int tries = 1;; tries++)
	{
		enum verdict verdict = attempt(attempts);

		if (verdict == ANSWERED || verdict == REFUSED || verdict == STOPPED)
			return verdict;
		if ((attempts->uncertain && attempts->statement->effect == EFFECT_ONCE) ||
			attempts->statement->in_transaction)
			return verdict;
		in_vain = verdict == NOT_HERE ? in_vain + 1 : 0;
		if ((in_vain >= n_nodes && !attempts->uncertain) || now_ms() >= attempts->until)
			return verdict;
		if (tries % n_nodes == 0 && wait_until(-1, 0, now_ms() + PAUSE_MS) == WAKE_INTERRUPTED)
			return STOPPED;
	}
}

/* ---------------------------------------------------------------- the truth */

/*
 * Asks what became of a write, and sees to it that it is not applied later, unless the user may still repeat it.
 * Returns EXIT_DONE with the result, if there is one to be had.
 */
static enum exit_status settle(struct attempts *attempts)
{
	const struct statement *write = attempts->statement;
	bool may_be_repeated = write->own_id && !attempts->has_expired;
	struct statement question = {.query = {"SELECT outcome FROM @paxos_outcome($1, give_up => $2::boolean)",
										   {write->request_id, may_be_repeated ? "false" : "true"},
										   2}};
	struct attempts asked = {.connection = attempts->connection,
							 .statement = &question,
							 .until = now_ms() + SETTLE_MS,
							 .each_ms = attempts->each_ms};
	enum exit_status status = EXIT_UNKNOWN;

	interrupt_forget();
	if (try_all(&asked) != ANSWERED)
		return EXIT_UNKNOWN;
	if (strcmp(PQgetvalue(asked.result, 0, 0), "not applied") == 0)
		status = EXIT_NOT_DONE;
	else if (strcmp(PQgetvalue(asked.result, 0, 0), "applied") == 0)
	{
		/* the same id again gives the answer that was lost */
		attempts->until = now_ms() + SETTLE_MS;
		status = try_all(attempts) == ANSWERED ? EXIT_DONE : EXIT_UNKNOWN;
	}
	PQclear(asked.result);
	return status;
}

static void say_what_is_known(const struct attempts *attempts, enum verdict verdict, enum exit_status status)
{
	const struct statement *statement = attempts->statement;

	if (statement->effect == EFFECT_MEMBERS && status == EXIT_UNKNOWN)
		complain(
			"stopped waiting for the membership change, which continues if it had started\n"
			"HINT:  \"paxosctl members\" shows pending changes. To cancel one, request the inverse change.");
	else if (statement->effect == EFFECT_SHARDS && status == EXIT_UNKNOWN)
		complain("stopped waiting for the change, which continues if it had started\n"
				 "HINT:  \"paxosctl shards\" and \"paxosctl ranges\" show its progress. Repeat the command "
				 "to wait again.");
	else if (status == EXIT_UNKNOWN && attempts->has_expired)
		complain("it is not known whether an earlier attempt applied the write");
	else if (status == EXIT_UNKNOWN && statement->own_id)
		complain("it is not known whether the write was applied, now or by an earlier call with the same "
				 "request ID\n"
				 "HINT:  Repeat the call, unless its ID was given up. The request ID makes it idempotent.");
	else if (status == EXIT_UNKNOWN && statement->effect == EFFECT_WRITE)
		complain("it is not known whether the write was applied\n"
				 "HINT:  Once a majority of the nodes is reachable, run: paxosctl outcome %s",
				 statement->request_id);
	else if (status == EXIT_UNKNOWN)
		complain("it is not known whether the command took effect");
	else if (statement->effect != EFFECT_NONE && (attempts->uncertain || verdict == STOPPED))
		complain("nothing was changed, and will not be");
	else if (verdict == STOPPED)
		complain("canceled");
}

/* No node has answered, or one has refused.  Returns what that means; EXIT_DONE with the result if it was done after all. */
static enum exit_status conclude(struct attempts *attempts, enum verdict verdict)
{
	const struct statement *statement = attempts->statement;
	struct texts troubles = connection_troubles(attempts->connection);
	enum exit_status status = EXIT_NOT_DONE;

	/* of an id of the user's own there may have been other calls */
	if (attempts->uncertain || (statement->own_id && (verdict != REFUSED || attempts->has_expired)) ||
		((statement->effect == EFFECT_MEMBERS || statement->effect == EFFECT_SHARDS) && verdict == STOPPED))
		status = statement->effect == EFFECT_WRITE ? settle(attempts) : EXIT_UNKNOWN;
	for (int i = 0; i < troubles.count && status != EXIT_DONE; i++)
		complain("%s", troubles.item[i]);
	texts_free(&troubles);
	if (status != EXIT_DONE && !statement->is_part)
		say_what_is_known(attempts, verdict, status);
	/* settle() has consumed the interrupt. */
	if (status == EXIT_DONE && verdict == STOPPED && statement->keeps_interrupt)
		raise(SIGINT);
	return status;
}

PGresult *ask(struct connection *connection, const struct statement *statement, int64_t timeout_ms,
			  enum exit_status *status)
{
	int choices = connection_choices(connection);
	int64_t each_ms = choices > 1 ? timeout_ms / choices : NEVER;
	struct attempts attempts = {.connection = connection, .statement = statement};
	enum exit_status outcome;
	enum verdict verdict;

	attempts.timeout_ms = timeout_ms;
	attempts.until = now_ms() + timeout_ms;
	attempts.each_ms = each_ms < LEAST_ATTEMPT_MS ? LEAST_ATTEMPT_MS : each_ms;
	connection_forgive(connection);
	connection->sqlstate[0] = '\0';
	connection->has_restore_failed = false;
	verdict = try_all(&attempts);
	if ((verdict == REFUSED || verdict == NOT_HERE) && statement->handled_sqlstate != NULL &&
		strcmp(connection->sqlstate, statement->handled_sqlstate) == 0)
		outcome = EXIT_NOT_DONE;
	else
		outcome = verdict == ANSWERED ? EXIT_DONE : conclude(&attempts, verdict);
	if (status != NULL)
		*status = outcome;
	return outcome == EXIT_DONE ? attempts.result : NULL;
}

enum exit_status ask_status(struct connection *connection, const struct statement *statement,
							int64_t timeout_ms)
{
	enum exit_status status;

	PQclear(ask(connection, statement, timeout_ms, &status));
	return status;
}

PGresult *ask_silently(struct connection *connection, const struct statement *statement, int64_t timeout_ms)
{
	PGresult *result;

	set_silent(true);
	result = ask(connection, statement, timeout_ms, NULL);
	set_silent(false);
	return result;
}
