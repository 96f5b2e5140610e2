/*
 * lock.c - the command "lock", which runs a program under a lock.
 *
 * The lock lives with the connection, so nothing here reconnects or retries once it is granted.  This file finds out
 * whether the lock is still held; supervisor.c makes sure that the program does not outlive it.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "command.h"
#include "request.h"
#include "say.h"
#include "shard_list.h"
#include "supervisor.h"

#define CHECK_INTERVAL_MS 1000
/* The lock can pass on 10 s after its node has last heard from the others, so a check must time out before that. */
#define ANSWER_MS 5000

/* Returns the token, and whether the role may use check_by_view.  That check must not wait for a majority. */
static const char acquire[] =
	"SELECT @paxos_lock($1), EXISTS (SELECT FROM pg_catalog.pg_class"
	" WHERE relnamespace OPERATOR(pg_catalog.=) 'paxoskv'::pg_catalog.regnamespace"
	" AND relname OPERATOR(pg_catalog.=) 'leases' AND pg_catalog.has_schema_privilege(relnamespace, 'USAGE')"
	" AND pg_catalog.has_table_privilege(oid, 'SELECT')),"
	" pg_catalog.set_config('paxoskv.read_consistency', 'local', false)";

/*
 * Each of these returns true if the lock $1 was still held under the token $2.  The view costs only a local read.  A role
 * without access to it locks again, which costs a write, and returns the same token to the holder.
 */
static const char check_by_view[] =
	"SELECT EXISTS (SELECT FROM paxoskv.leases WHERE lease OPERATOR(pg_catalog.=) $2::bigint)";
static const char check_by_locking[] = "SELECT @paxos_lock($1) OPERATOR(pg_catalog.=) $2::bigint"
									   " FROM pg_catalog.set_config('lock_timeout', '100ms', true) AS a,"
									   " pg_catalog.set_config('paxoskv.commit_timeout', '3s', true) AS b";
static const char release[] = "SELECT @paxos_unlock($1)";

struct lock
{
	struct connection *connection;
	const char *name;
	const char *token;
	const char *check; /* check_by_view or check_by_locking */
};

enum lock_state
{
	LOCK_HELD,
	LOCK_UNCONFIRMED, /* the statement failed; a node without a majority disconnects before the lock can pass on */
	LOCK_ENDED,       /* by paxos_end_lease() or paxos_clear_all() */
	LOCK_DISCONNECTED /* the connection is closed, or silent */
};

static enum lock_state state_from_answer(const PGresult *answer)
{
	const char *sqlstate = PQresultErrorField(answer, PG_DIAG_SQLSTATE);

	if (PQresultStatus(answer) == PGRES_TUPLES_OK && PQntuples(answer) == 1)
		return PQgetvalue(answer, 0, 0)[0] == 't' ? LOCK_HELD : LOCK_ENDED;
	if (sqlstate == NULL)
		return LOCK_DISCONNECTED;
	/* paxos_lock() found another holder.  PostgreSQL's own lock timeout, as during VACUUM FULL, has no hint. */
	if (strcmp(sqlstate, "55P03") == 0 && PQresultErrorField(answer, PG_DIAG_MESSAGE_HINT) != NULL)
		return LOCK_ENDED;
	return LOCK_UNCONFIRMED;
}

/* Runs a check, or the release, on the connection that holds the lock. */
static enum lock_state query_lock(const struct lock *lock, const char *statement)
{
	PGconn *server = lock->connection->server;
	char *text = connection_qualify(lock->connection, statement);
	const struct query query = {.text = text, .values = {lock->name, lock->token}, .count = 2};
	int64_t until = now_ms() + ANSWER_MS;
	enum wake wake = query_send(server, &query, until);
	enum lock_state state = LOCK_DISCONNECTED;
	PGresult *answer = NULL;

	while (wake != WAKE_LATE && (wake = query_receive(server, &query, until, &answer)) == WAKE_INTERRUPTED)
		interrupt_forget(); /* Ctrl-C is for the program */
	if (wake == WAKE_READY && PQstatus(server) == CONNECTION_OK)
		state = state_from_answer(answer);
	PQclear(answer);
	free(text);
	return state;
}

/* Checks the lock until the program and its descendants are gone.  Returns the result of the last check. */
static enum lock_state watch_lock(const struct lock *lock, const struct supervisor *supervisor)
{
	while (!supervisor_wait(supervisor, now_ms() + CHECK_INTERVAL_MS))
	{
		enum lock_state state = query_lock(lock, lock->check);

		if (state == LOCK_ENDED || state == LOCK_DISCONNECTED)
		{
			supervisor_report_lost_lock(supervisor);
			return state;
		}
	}
	return LOCK_HELD;
}

/* Releases the lock, by closing the connection if need be; the prompt then opens a new one.  Returns the prior state. */
static enum lock_state release_lock(const struct lock *lock, enum lock_state state)
{
	if (state == LOCK_HELD)
		state = query_lock(lock, release);
	if (state != LOCK_HELD)
		connection_leave(lock->connection, NULL);
	return state;
}

static enum exit_status report_end(const struct lock *lock, const char *program, struct program_result result,
								   enum lock_state state)
{
	if (result.end == PROGRAM_UNSUPERVISED)
		complain("the process that supervised \"%s\" was killed, so the program was terminated", program);
	else if (state == LOCK_ENDED)
		complain("lock \"%s\" was ended while \"%s\" was running%s", lock->name, program,
				 result.end == PROGRAM_LOST_LOCK ? ", so the program was terminated" : "");
	else if (result.end == PROGRAM_LOST_LOCK)
		complain("the connection that held the lock was lost, so \"%s\" was terminated", program);
	else
	{
		if (result.end == PROGRAM_LEFT_PROCESSES)
			remark("terminated the background processes that \"%s\" left running\n"
				   "HINT:  To let them finish under the lock, make the program wait for them.",
				   program);
		return (enum exit_status) result.status;
	}
	return EXIT_UNKNOWN;
}

static enum exit_status run_under_lock(const struct lock *lock, char *const *program, const char *input)
{
	const struct variable variables[] = {{"PAXOS_TOKEN", lock->token}, {NULL, NULL}};
	struct supervisor supervisor;
	struct program_result result;
	enum lock_state state;

	if (!supervisor_start(&supervisor, PQsocket(lock->connection->server), program, variables, input))
	{
		(void) release_lock(lock, LOCK_HELD);
		return EXIT_NOT_DONE;
	}
	state = watch_lock(lock, &supervisor);
	result = supervisor_finish(&supervisor);
	/* The release also reveals a lock that was ended after the last check. */
	state = release_lock(lock, state);
	return report_end(lock, program[0], result, state);
}

/*
 * The store may list a transaction pooler as the first shard's address, whose clients would all hold the lock of a shared session.
 * A pooler announces a process ID of its own.  So does the relay, which is therefore turned off.
 */
static bool connect_directly(struct connection *first_shard, int64_t timeout_ms, enum exit_status *status)
{
	static const struct statement identify = {.query = {"SELECT pg_catalog.pg_backend_pid()"}};
	PGresult *row;
	bool is_direct;

	*first_shard = connection_duplicate(first_shard, "-c paxoskv.relay=off");
	row = ask(first_shard, &identify, timeout_ms, status);
	is_direct = row != NULL && strtol(PQgetvalue(row, 0, 0), NULL, 10) == PQbackendPID(first_shard->server);
	PQclear(row);
	if (is_direct)
		return true;
	complain("could not connect directly to the first shard\n"
			 "HINT:  A lock cannot be held through a pooler. Give the first shard's nodes in --host.");
	*status = EXIT_NOT_DONE;
	return false;
}

/*
 * A wait that is broken off leaves nothing, so any node may be asked again.  In a sharded store, only the first shard can tie a lock
 * to a connection, and the others refuse.
 */
static PGresult *acquire_lock(struct lock *lock, struct connection *first_shard, int64_t timeout_ms,
							  enum exit_status *status)
{
	struct statement statement = {
		.query = {acquire, {lock->name}, 1}, .no_limit = true, .handled_sqlstate = "0A000"};
	PGresult *granted = ask(lock->connection, &statement, timeout_ms, status);

	if (granted != NULL || strcmp(lock->connection->sqlstate, statement.handled_sqlstate) != 0 ||
		!connect_to_first_shard(first_shard, lock->connection, timeout_ms, NULL))
		return granted;
	if (first_shard->n_nodes > 0 && !connect_directly(first_shard, timeout_ms, status))
		return NULL;
	if (first_shard->n_nodes > 0)
		lock->connection = first_shard;
	statement.handled_sqlstate = NULL;
	return ask(lock->connection, &statement, timeout_ms, status);
}

enum exit_status run_lock(struct session *session, const struct arguments *arguments)
{
	/* The program must not read the remaining lines of a file of commands. */
	const char *input = session->at_prompt && !isatty(STDIN_FILENO) ? "" : NULL;
	struct lock lock = {.connection = &session->connection, .name = arguments->words[0]};
	struct connection first_shard = {0};
	enum exit_status status;
	PGresult *granted;

	if (arguments->count < 2 || arguments->behind != arguments->count - 1)
	{
		complain("usage: paxosctl lock NAME -- COMMAND\nHINT:  The lock is held while COMMAND runs.");
		return EXIT_NOT_DONE;
	}
	granted = acquire_lock(&lock, &first_shard, timeout_of(arguments), &status);
	if (granted != NULL)
	{
		lock.token = PQgetvalue(granted, 0, 0);
		lock.check = PQgetvalue(granted, 0, 1)[0] == 't' ? check_by_view : check_by_locking;
		status = run_under_lock(&lock, arguments->words + 1, input);
	}
	connection_free(&first_shard);
	PQclear(granted);
	return status;
}
