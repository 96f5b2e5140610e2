/*
 * verdict.c - waits for the cluster to settle after a setup command, and prints its health.
 */
#include <stdlib.h>
#include <string.h>

#include "say.h"
#include "setup.h"

/* New nodes need a few seconds to test the relay, and a node pauses between its requests for a snapshot. */
#define SETTLE_MS 60000
#define PROGRESS_MS 10000

enum
{
	COLUMN_VERDICT,
	COLUMN_PROBLEM,
	COLUMN_REMEDY,
	COLUMN_IS_EXPECTED
};

static const char problems[] =
	"SELECT verdict, problem, remedy, verdict = 'healthy' OR verdict = 'degraded' AND \"check\" = 'quorum'"
	" AND (SELECT count(*) < 3 FROM paxoskv.nodes WHERE voter) FROM @paxos_health() ORDER BY 4";

static bool is_expected(const PGresult *rows, int row)
{
	return PQgetvalue(rows, row, COLUMN_IS_EXPECTED)[0] == 't';
}

/* Right after an adoption, the other nodes have not yet reported that they lack the rows, so the verdict alone proves nothing. */
static bool copies_agree(struct connection *connection)
{
	const char *agrees;

	sql_execute(connection, "SET paxoskv.commit_timeout = '1h'");
	agrees =
		first_value(sql_try(connection, "SELECT bool_and(agrees IS TRUE) FROM @paxos_verify(NULL::bigint)"));
	sql_execute(connection, "RESET paxoskv.commit_timeout");
	return agrees[0] == 't';
}

static void print_verdict(const PGresult *rows)
{
	setup_print("The cluster is %s.", first_value(rows));
	for (int i = 0; i < PQntuples(rows); i++)
		if (PQgetlength(rows, i, COLUMN_PROBLEM) > 0)
			setup_print("  %s\n    %s", PQgetvalue(rows, i, COLUMN_PROBLEM),
						PQgetvalue(rows, i, COLUMN_REMEDY));
}

enum exit_status verdict_await(struct connection *connection, enum verdict_wait wait)
{
	bool compares_copies = wait == VERDICT_COMPARED;
	int64_t until = wait == VERDICT_AT_ONCE ? 0 : now_ms() + SETTLE_MS;
	int64_t show_ms = now_ms() + PROGRESS_MS;
	const PGresult *rows;

	for (;; setup_pause())
	{
		rows = sql_rows(connection, problems);
		if (is_expected(rows, 0) && !compares_copies)
			break;
		/* A snapshot that keeps failing never gets old, so it does not prolong the wait. */
		if (wait != VERDICT_AT_ONCE &&
			sql_is_true(
				connection,
				"SELECT true FROM paxoskv.snapshot_progress WHERE started_at < now() - interval '30 s'"))
			until = now_ms() + SETTLE_MS;
		if (is_expected(rows, 0) && copies_agree(connection))
			compares_copies = false;
		else if (now_ms() >= until)
			break;
		else if (now_ms() >= show_ms && !is_expected(rows, 0))
		{
			remark("waiting: %s", sql_is_true(connection, "SELECT true FROM paxoskv.snapshot_progress")
									  ? "The data is being copied."
									  : PQgetvalue(rows, 0, COLUMN_PROBLEM));
			show_ms = now_ms() + PROGRESS_MS;
		}
	}
	print_verdict(rows);
	if (compares_copies)
		complain("could not confirm that all nodes have the rows\nHINT:  They keep trying to copy them. "
				 "Check later with \"paxosctl verify\".");
	return is_expected(rows, 0) && !compares_copies ? EXIT_DONE : EXIT_NOT_SO;
}
