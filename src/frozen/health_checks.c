/*
 * health_checks.c - the health checks that only primary mode has.  The table in serving/health/checks.c says when they run.
 */
#include "postgres.h"

#include "frozen/health_checks.h"
#include "frozen/logical/keeper/comparison.h"
#include "frozen/logical/role_list.h"
#include "frozen/term/majors.h"
#include "frozen/term/succession.h"
#include "serving/health/checker.h"
#include "serving/term/term.h"

#define REPLAY_BLOCKED_MS 1000

/* The database's settings are replicated, so this node's stand for the primary's. */
static void check_database(Checker *checker)
{
	if (evidence_database_is_read_only())
		report(checker, UNAVAILABLE, "Sessions in this database are read-only by default.",
			   "On the primary, run ALTER DATABASE ... RESET default_transaction_read_only in a READ WRITE "
			   "transaction, or turn that setting off for the roles that write.");
}

static void check_version(Checker *checker)
{
	uint32 id = checker->node->id;

	if (id == checker->evidence->view.primary_id && term_is_too_new(majors_compare(id)))
		report(
			checker, DEGRADED,
			psprintf("The primary, node %u, runs a newer PostgreSQL than at least half of the voters.", id),
			"Call paxos_transfer_primary() for an older node, or upgrade the other nodes.");
}

static void check_replay(Checker *checker)
{
	const NodeEvidence *node = checker->node;
	const char *see_error = "See replay_error in paxos_status(), and the server log, on that node.";
	NodeReport progress;
	bool has_report = node_report_read(node->id, &progress);
	unsigned int seconds = (unsigned int) (progress.lag_ms / 1000);

	if (term_node_has_fact(node->id, NODE_REPLAY, "stopped"))
		report(checker, DEGRADED,
			   psprintf("Replay on node %u has stopped, or is waiting for a copy.", node->id),
			   psprintf(
				   "%s If no snapshot repairs it and the primary's copy is right, run paxosctl clone there.",
				   see_error));
	else if ((node->vitals & VITAL_REPLAY_BLOCKED) != 0 && progress.lag_ms >= REPLAY_BLOCKED_MS)
		report(checker, DEGRADED,
			   psprintf("Replay on node %u is blocked by a lock, and is %u s behind.", node->id, seconds),
			   "End the session that blocks its replay worker (see pg_blocking_pids()), or lower "
			   "paxoskv.max_apply_delay.");
	else if (progress.fitness == UNFIT_XIDS)
		report(checker, DEGRADED, psprintf("Node %u is still advancing its transaction IDs.", node->id),
			   see_error);
	else if (term_node_has_fact(node->id, NODE_PROGRESS, "failing"))
		report(checker, DEGRADED, psprintf("Replay on node %u is retrying after an error.", node->id),
			   see_error);
	/* The lag starts at zero after a restart, however long the backlog is. */
	else if (progress.catch_up_ms > Max(REPLAY_LAG_MS, progress.lag_ms))
		report(checker, DEGRADED,
			   psprintf("Replay on node %u needs about %u s to catch up.", node->id,
						(unsigned int) (progress.catch_up_ms / 1000)),
			   "Wait for it, or reduce the load on that node.");
	else if (progress.lag_ms >= REPLAY_LAG_MS)
		report(checker, DEGRADED, psprintf("Replay on node %u is %u s behind.", node->id, seconds),
			   "Reduce the load on that node, or wait for a large transaction to be replayed.");
	else if (!has_report)
		report(checker, DEGRADED, psprintf("Node %u has not reported on its replay yet.", node->id),
			   SEE_STATUS);
}

/* Returns the node's failed probes of nodes that are up. */
static List *failed_probes(const Evidence *evidence, const NodeEvidence *node, uint64 *revision)
{
	List *problems = relay_problems_read(node->id, revision);
	ListCell *cell;

	foreach (cell, problems)
		if (node->relay_roles == 0 || find_node(evidence, ((RelayProblem *) lfirst(cell))->target) == NULL)
			problems = foreach_delete_current(problems, cell);
	return problems;
}

static bool can_any_node_relay(const Evidence *evidence)
{
	int n = 0;

	for (int i = 0; i < evidence->n_nodes; i++)
	{
		uint64 revision;
		ListCell *cell;

		n += evidence->nodes[i].answers && evidence->nodes[i].id != evidence->view.primary_id;
		foreach (cell, failed_probes(evidence, &evidence->nodes[i], &revision))
			n -= ((RelayProblem *) lfirst(cell))->target == evidence->view.primary_id;
	}
	return n > 0;
}

static void check_relay(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	const NodeEvidence *node = checker->node;
	uint64 revision;
	ListCell *cell;

	foreach (cell, failed_probes(evidence, node, &revision))
	{
		const RelayProblem *problem = lfirst(cell);

		report(checker,
			   problem->target == evidence->view.primary_id && !can_any_node_relay(evidence) ? UNAVAILABLE
																							 : DEGRADED,
			   psprintf("Node %u cannot relay sessions to node %u. %s", node->id, problem->target,
						problem->reason),
			   problem->hint);
	}
	if (revision == 0 && node->relay_roles != 0)
		report(checker, DEGRADED, psprintf("Node %u has not tested the relay yet.", node->id),
			   "If this persists, check that the node has a free background worker slot.");
}

/* Such a role works for as long as its node is the primary. */
static void check_local_roles(Checker *checker)
{
	ListCell *cell;

	foreach (cell, checker->node->status->self ? relay_roles_find_local() : NIL)
		report(checker, DEGRADED,
			   psprintf("Role \"%s\" is local to node %u, so its sessions cannot be relayed.",
						(char *) lfirst(cell), checker->node->id),
			   "On the primary, create the role if it is missing, and grant it USAGE on a replicated schema. "
			   "Otherwise remove it from paxoskv.relay_roles.");
}

/* M24: nothing repairs this automatically, and the secondaries that differ are not promoted. */
static void check_copies(Checker *checker)
{
	if (checker_is_outvoted(checker->evidence->view.primary_id))
		report(
			checker, DEGRADED, "The primary's replicated tables differ from those of the majority.",
			"Dump both copies, and compare them. If the primary's is wrong, call paxos_resync() there first. "
			"Then call it on each secondary whose replay has stopped, and run paxos_verify().");
}

void primary_check_health(Checker *checker)
{
	static const struct
	{
		const char *name;
		void (*run)(Checker *checker);
	} checks[] = {{"database", check_database}, {"version", check_version},         {"replay", check_replay},
				  {"relay", check_relay},       {"relay_roles", check_local_roles}, {"copies", check_copies}};

	for (size_t i = 0; i < lengthof(checks); i++)
		if (strcmp(checks[i].name, checker->check) == 0)
			checks[i].run(checker);
}

Successor primary_describe_successor(uint32 node_id)
{
	NodeReport progress;
	bool has_report = node_report_read(node_id, &progress);

	return (Successor){succession_obstacle(node_id),
					   succession_failover_obstacle(node_id),
					   succession_slots_obstacle(node_id),
					   succession_lacks_relay(node_id),
					   has_report,
					   progress.lag_ms};
}
