/*
 * checks.c - the health checks.  docs/operating/monitoring.md lists them by name.
 *
 * What cannot be confirmed counts as a problem.
 */
#include "postgres.h"

#include "serving/health/evidence.h"
#include "serving/health/health.h"
#include "serving/term/majors.h"
#include "serving/term/replicator.h"
#include "serving/term/succession.h"
#include "serving/term/term.h"

#define REPLAY_BLOCKED_MS 1000
#define REPLAY_LAG_MS 5000
#define CANNOT_VOTE (VITAL_LOG_FULL | VITAL_LOG_HANGS)
#define CANNOT_SERVE                                                                                         \
	(VITAL_REFUSES_CALLS | VITAL_LOG_FULL | VITAL_LOG_HANGS | VITAL_STOPPING | VITAL_CONNECTIONS_FULL)

#define SEE_STATUS "See paxos_status() and the server log on that node."
#define FREE_SPACE "Free some space on that file system, or enlarge it."
#define FREE_CONNECTIONS "Close idle sessions, use a pooler, or increase max_connections."

typedef struct Checker
{
	const Evidence *evidence;
	const char *check;
	const NodeEvidence *node; /* NULL in a check of the whole cluster */
	Health health;
} Checker;

void health_add(Health *health, HealthProblem problem)
{
	HealthProblem *copy = palloc(sizeof(HealthProblem));

	Assert(problem.verdict != HEALTHY);
	*copy = problem;
	health->problems = lappend(health->problems, copy);
}

static void report(Checker *checker, HealthVerdict verdict, const char *problem, const char *remedy)
{
	health_add(&checker->health, (HealthProblem){verdict, checker->node != NULL ? checker->node->id : 0,
												 checker->check, problem, remedy});
}

/* Returns NULL unless the node answers. */
static const NodeEvidence *find_node(const Evidence *evidence, uint32 id)
{
	for (int i = 0; i < evidence->n_nodes; i++)
		if (evidence->nodes[i].id == id && evidence->nodes[i].answers)
			return &evidence->nodes[i];
	return NULL;
}

/* ---------------------------------------------------------------- every cluster */

static void check_service(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	const NodeStatus *status = &evidence->status;
	const char *remedy =
		"Ask another node. If this persists, see paxos_status() and the server log on this one.";
	const char *problem;

	if (evidence->admission == ADMIT_NO_QUORUM)
	{
		problem = "cannot reach a quorum";
		remedy = "Start the nodes that are down, or repair the network. If only this node is cut off, use "
				 "another.";
	}
	else if (evidence->admission != ADMIT)
		problem = psprintf("refuses calls, and its role is \"%s\"", status->role);
	else if (!evidence->can_read_keys)
	{
		problem = "cannot read paxoskv.kv, which is locked";
		remedy = "Find the holder of the lock in pg_locks, and end it or wait for it.";
	}
	else if (!evidence->has_synced)
		problem = psprintf("could not complete a linearizable read within " UINT64_FORMAT " ms",
						   health_patience_ms());
	else
	{
		checker->health.is_current = true;
		return;
	}
	problem = psprintf("Node %u %s.%s%s", status->node_id, problem, status->detail[0] != '\0' ? " " : "",
					   status->detail);
	health_add(&checker->health,
			   (HealthProblem){UNAVAILABLE, status->node_id, checker->check, problem, remedy});
}

/* G13: the node that is lost may be the leader, so the rest must be an election quorum, which is never the smaller one. */
static void check_quorum(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	struct quorums quorums = evidence->quorums;
	const char *repair = "Repair or replace the other voters, and stop no node until then.";
	uint32 working = 0;

	for (int i = 0; i < evidence->n_nodes; i++)
		working += evidence->nodes[i].status->voter && evidence->nodes[i].answers &&
				   (evidence->nodes[i].vitals & CANNOT_VOTE) == 0;
	if (working < quorums.write)
		report(checker, UNAVAILABLE,
			   psprintf("Only %u of %u voters can store writes, and a commit needs %u.", working,
						quorums.voters, quorums.write),
			   repair);
	else if (quorums.voters < 3)
		report(checker, DEGRADED,
			   "With fewer than three voters, the cluster would not survive the loss of one.",
			   "Add nodes with paxos_add_node().");
	else if (working <= quorums.election)
		report(checker, DEGRADED,
			   psprintf("The cluster would not survive the loss of its leader: %u of %u voters work, and an "
						"election needs %u.",
						working, quorums.voters, quorums.election),
			   repair);
}

static void check_commits(Checker *checker)
{
	if (!checker->evidence->has_committed)
		report(checker, DEGRADED,
			   psprintf("A write has been waiting for a quorum for over " UINT64_FORMAT " ms.",
						health_patience_ms()),
			   "Check the network, and the latency of each node's disk in paxoskv.stat_syncs.");
}

static void check_member(Checker *checker)
{
	const NodeEvidence *node = checker->node;
	const char *trouble = node->status->trouble;

	/* If this node's own consensus worker is stuck, the others have not been asked. */
	if (!checker->health.is_current &&
		find_node(checker->evidence, checker->evidence->status.node_id) == NULL)
		return;
	if (!node->answers)
		report(checker, DEGRADED,
			   psprintf("Node %u does not answer%s%s.", node->id, trouble[0] != '\0' ? ": " : "", trouble),
			   "Start it, or repair the network. If it is lost, call paxos_replace_node().");
	else if (trouble[0] != '\0')
		report(checker, DEGRADED, psprintf("Node %u has a problem: %s.", node->id, trouble), SEE_STATUS);
	else if (strcmp(node->status->state, "copying") == 0)
		report(checker, DEGRADED, psprintf("Node %u is still copying the data.", node->id),
			   "Wait for it; see paxoskv.snapshot_progress on that node.");
}

static const struct
{
	Vital vital;
	const char *check;
	const char *problem; /* follows "Node N" */
	const char *remedy;
} vital_checks[] = {
	{VITAL_REFUSES_CALLS, "node", "refuses calls", SEE_STATUS},
	{VITAL_STOPPING, "node", "is shutting down", "Complete the shutdown in fast mode, and start it again."},
	{VITAL_PEER_TROUBLE, "node", "reports a problem with a peer", "See paxoskv.nodes on that node."},
	{VITAL_SNAPSHOTS_FAIL, "node", "cannot load a snapshot",
	 "Fix the cause that its server log names, or run paxosctl clone on that node."},
	{VITAL_APPLY_LAGS, "apply", "is behind in applying the log",
	 "See what its apply worker waits for in pg_stat_activity."},
	{VITAL_LOG_FULL, "log_disk", "cannot write its log, because the disk is full", FREE_SPACE},
	{VITAL_LOG_HANGS, "log_disk", "is waiting for an overdue flush of its log",
	 "Check that disk, or replace the node."},
	{VITAL_LOG_DISK_LOW, "log_disk", "has little or no writable space for its log", FREE_SPACE},
	{VITAL_DATA_DISK_LOW, "data_disk", "has little or no writable space for its database or WAL", FREE_SPACE},
	{VITAL_STORAGE_FAILS, "data_disk", "has I/O errors, overdue I/O or corrupt pages in its database",
	 "See its server log, and repair the disk. If data is damaged, call paxos_resync() there, or replace the "
	 "node."},
	{VITAL_WORKER_MISSING, "workers", "has a paxoskv worker that is stuck or not running",
	 "See pg_stat_activity and the server log on that node."},
	{VITAL_WORKER_SLOTS_LOW, "workers", "has too few free background worker slots",
	 "Increase max_worker_processes, and restart that node."},
	{VITAL_CONNECTIONS_LOW, "connections", "uses over 90% of its connection slots", FREE_CONNECTIONS},
	{VITAL_CONNECTIONS_FULL, "connections", "has no free connection slot", FREE_CONNECTIONS},
};

/* The detail of paxos_status() covers the problems that have no check of their own. */
static void check_vitals(Checker *checker)
{
	const NodeEvidence *node = checker->node;
	const char *detail = node->status->self ? checker->evidence->status.detail : "";

	for (int i = 0; i < (int) lengthof(vital_checks); i++)
		if ((node->vitals & vital_checks[i].vital) != 0)
			health_add(&checker->health,
					   (HealthProblem){DEGRADED, node->id, vital_checks[i].check,
									   psprintf("Node %u %s.", node->id, vital_checks[i].problem),
									   vital_checks[i].remedy});
	if ((node->vitals & VITAL_READ_ONLY) != 0 && node->status->voter)
		report(checker, node->id == checker->evidence->view.primary_id ? UNAVAILABLE : DEGRADED,
			   psprintf("Sessions on node %u are read-only by default.", node->id),
			   "Turn off default_transaction_read_only in its configuration, or set it only for some roles.");
	if ((node->vitals & VITAL_HAS_DETAIL) != 0 &&
		(node->vitals & (VITAL_REFUSES_CALLS | VITAL_LOG_FULL)) == 0)
		report(checker, DEGRADED,
			   psprintf("Node %u reports a problem.%s%s", node->id, detail[0] != '\0' ? " " : "", detail),
			   SEE_STATUS);
}

/* ---------------------------------------------------------------- primary mode */

static const char *why_primary_fails(const Evidence *evidence)
{
	const NodeEvidence *primary = find_node(evidence, evidence->view.primary_id);

	if (primary == NULL)
		return "It does not answer.";
	if ((primary->vitals & CANNOT_SERVE) != 0)
		return "It does not accept logins or writes.";
	if ((primary->vitals & VITAL_SERVES_AS_PRIMARY) == 0)
		return "Its term has expired, is being transferred, or is waiting for replay.";
	return succession_obstacle(primary->id);
}

static void check_primary(Checker *checker)
{
	uint32 id = checker->evidence->view.primary_id;
	const char *remedy =
		"A failover takes a few seconds. If this persists, fix the other problems, and see the server logs.";
	const char *why;

	if (id == 0)
		report(checker, UNAVAILABLE, "The cluster has no primary.", remedy);
	else if ((why = why_primary_fails(checker->evidence)) != NULL)
		health_add(&checker->health,
				   (HealthProblem){UNAVAILABLE, id, checker->check,
								   psprintf("The primary, node %u, is not serving. %s", id, why), remedy});
}

/* The database's settings are replicated, so this node's stand for the primary's. */
static void check_database(Checker *checker)
{
	if (evidence_database_is_read_only())
		report(checker, UNAVAILABLE, "Sessions in this database are read-only by default.",
			   "On the primary, run ALTER DATABASE ... RESET default_transaction_read_only in a READ WRITE "
			   "transaction, or turn that setting off for the roles that write.");
}

const char *health_obstacle(uint32 node_id)
{
	const char *obstacle = succession_failover_obstacle(node_id);
	uint32 vitals = evidence_last_vitals(node_id);

	if (obstacle != NULL)
		return obstacle;
	if ((vitals & CANNOT_SERVE) != 0)
		return "It does not accept logins or writes.";
	if ((obstacle = succession_slots_obstacle(node_id)) != NULL)
		return obstacle;
	if ((vitals & VITAL_READ_ONLY) != 0)
		return "Its sessions are read-only by default.";
	if ((vitals & VITAL_BUILDS_UNIQUE_INDEX) != 0)
		return "It is building a unique index.";
	return succession_lacks_relay(node_id) ? "No other secondary can relay sessions to it." : NULL;
}

static void check_successor(Checker *checker)
{
	const Evidence *evidence = checker->evidence;

	for (int i = 0; i < evidence->n_nodes; i++)
		if (evidence->nodes[i].id != evidence->view.primary_id && evidence->nodes[i].answers &&
			health_obstacle(evidence->nodes[i].id) == NULL)
			return;
	if (evidence->quorums.voters > 1)
		report(checker, DEGRADED, "No other node could take over as the primary.",
			   "Fix the problems of the secondaries, and keep the primary running until then.");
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

static void check_relay_roles(Checker *checker)
{
	const NodeEvidence *primary = find_node(checker->evidence, checker->evidence->view.primary_id);
	const NodeEvidence *node = checker->node;

	if (primary != NULL && primary->relay_roles != node->relay_roles)
		report(checker, DEGRADED,
			   psprintf("paxoskv.relay_roles differs between node %u and the primary, node %u.", node->id,
						primary->id),
			   "Set the same roles on all nodes, and reload their configuration.");
}

/* Such a role works for as long as its node is the primary. */
static void check_local_roles(Checker *checker)
{
	ListCell *cell;

	foreach (cell, checker->node->status->self && replicator != NULL ? replicator->find_local_roles() : NIL)
		report(checker, DEGRADED,
			   psprintf("Role \"%s\" is local to node %u, so its sessions cannot be relayed.",
						(char *) lfirst(cell), checker->node->id),
			   "On the primary, create the role if it is missing, and grant it USAGE on a replicated schema. "
			   "Otherwise remove it from paxoskv.relay_roles.");
}

/* After a failover, all of the primary's sessions reconnect to its successor. */
static void check_room_for_sessions(Checker *checker)
{
	const NodeEvidence *primary = find_node(checker->evidence, checker->evidence->view.primary_id);
	const NodeEvidence *node = checker->node;

	if (primary != NULL && node->status->voter && node->connection_limit != 0 &&
		node->connection_limit < Min(primary->connections, primary->connection_limit))
		report(checker, DEGRADED,
			   psprintf("Node %u has only %u connection slots, and the primary has %u sessions.", node->id,
						node->connection_limit, primary->connections),
			   "Increase max_connections, and restart that node.");
}

/* M24: nothing repairs this automatically, and the secondaries that differ are not promoted. */
static void check_copies(Checker *checker)
{
	if (replicator->is_outvoted(checker->evidence->view.primary_id))
		report(
			checker, DEGRADED, "The primary's replicated tables differ from those of the majority.",
			"Dump both copies, and compare them. If the primary's is wrong, call paxos_resync() there first. "
			"Then call it on each secondary whose replay has stopped, and run paxos_verify().");
}

/* ---------------------------------------------------------------- the table */

typedef enum Scope
{
	ONCE,
	EACH_MEMBER,
	EACH_LIVE_MEMBER
} Scope;

/* Each includes the one before it. */
typedef enum Requirement
{
	ALWAYS,
	IF_CURRENT, /* as check_service() has found */
	IN_PRIMARY_MODE
} Requirement;

static const struct
{
	const char *name;
	void (*run)(Checker *checker);
	Scope scope;
	Requirement requirement;
} checks[] = {
	{"service", check_service, ONCE, ALWAYS},
	{"primary", check_primary, ONCE, IN_PRIMARY_MODE},
	{"database", check_database, ONCE, IN_PRIMARY_MODE},
	{"node", check_member, EACH_MEMBER, ALWAYS},
	{"node", check_vitals, EACH_LIVE_MEMBER, IF_CURRENT},
	{"quorum", check_quorum, ONCE, IF_CURRENT},
	{"commits", check_commits, ONCE, IF_CURRENT},
	{"successor", check_successor, ONCE, IN_PRIMARY_MODE},
	{"version", check_version, EACH_LIVE_MEMBER, IN_PRIMARY_MODE},
	{"replay", check_replay, EACH_LIVE_MEMBER, IN_PRIMARY_MODE},
	{"relay", check_relay, EACH_LIVE_MEMBER, IN_PRIMARY_MODE},
	{"relay_roles", check_relay_roles, EACH_LIVE_MEMBER, IN_PRIMARY_MODE},
	{"relay_roles", check_local_roles, EACH_LIVE_MEMBER, IN_PRIMARY_MODE},
	{"connections", check_room_for_sessions, EACH_LIVE_MEMBER, IN_PRIMARY_MODE},
	{"copies", check_copies, ONCE, IN_PRIMARY_MODE},
};

Health health_of_cluster(void)
{
	const Evidence *evidence = evidence_gather();
	Checker checker = {.evidence = evidence};

	for (int i = 0; i < (int) lengthof(checks); i++)
	{
		if ((checks[i].requirement >= IF_CURRENT && !checker.health.is_current) ||
			(checks[i].requirement >= IN_PRIMARY_MODE && evidence->view.term == 0))
			continue;
		checker.check = checks[i].name;
		for (int k = 0; k < (checks[i].scope == ONCE ? 1 : evidence->n_nodes); k++)
		{
			checker.node = checks[i].scope == ONCE ? NULL : &evidence->nodes[k];
			if (checks[i].scope != EACH_LIVE_MEMBER || evidence->nodes[k].answers)
				checks[i].run(&checker);
		}
	}
	Assert(checker.health.is_current || checker.health.problems != NIL);
	return checker.health;
}
