/*
 * checks.c - the health checks.  docs/reference/health.md lists them by name.
 *
 * What cannot be confirmed counts as a problem.
 */
#include "postgres.h"

#include "common/string.h"
#include "datatype/timestamp.h"
#include "libpq/crypt.h"
#include "storage/fd.h"
#include "utils/guc.h"

#include "base/role_names.h"
#include "base/shared_files.h"
#include "physical/replay.h"
#include "physical/slots.h"
#include "health/checker.h"
#include "health/evidence.h"
#include "health/health.h"
#include "health/logins.h"
#include "health/physical_checks.h"
#include "store/shared/configuration_board.h"
#include "store/shared/settings.h"

#define CERTIFICATE_WARNING_DAYS 30
#define CLEANUP_BEHIND_MS 2000
#define ROLLING_RESTART_S SECS_PER_HOUR
#define CANNOT_VOTE (VITAL_LOG_FULL | VITAL_LOG_HANGS)
#define CANNOT_SERVE                                                                                         \
	(VITAL_REFUSES_CALLS | VITAL_LOG_FULL | VITAL_LOG_HANGS | VITAL_STOPPING | VITAL_CONNECTIONS_FULL)

#define REPAIR_STANDBY                                                                                       \
	"See its server log, and repair the disk. If a standby's data is damaged, " REPLACE_DATA
#define FREE_SPACE "Free some space on that file system, or enlarge it."
#define FREE_CONNECTIONS "Close idle sessions, use a pooler, or increase max_connections."

void health_add(Health *health, HealthProblem problem)
{
	HealthProblem *copy = palloc(sizeof(HealthProblem));

	Assert(problem.verdict != HEALTHY);
	*copy = problem;
	health->problems = lappend(health->problems, copy);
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
				 "another. If their data is gone, see \"A majority is lost\" in the manual.";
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

/* In physical mode, a commit needs the WAL of its voters. */
static bool stores_writes(const Evidence *evidence, const NodeEvidence *node)
{
	if (!node->answers || (node->vitals & CANNOT_VOTE) != 0)
		return false;
	return !paxoskv_physical || is_failing_over(evidence) || node->id == evidence->view.primary_id ||
		   node->wal.acknowledges;
}

/* G13: the node that is lost may be the leader, so the rest must be an election quorum, which is never the smaller one. */
static void check_quorum(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	struct quorums quorums = evidence->quorums;
	const char *repair = "Repair or replace the other voters, and stop no node until then.";
	uint32 working = 0;

	for (int i = 0; i < evidence->n_nodes; i++)
		working += evidence->nodes[i].status->voter && stores_writes(evidence, &evidence->nodes[i]);
	if (working < quorums.write)
		report(checker, UNAVAILABLE,
			   psprintf("Only %u of %u voters can store writes, and a commit needs %u.", working,
						quorums.voters, quorums.write),
			   repair);
	else if (quorums.voters < 3)
		report(checker, DEGRADED,
			   "With fewer than three voters, the cluster would not survive the loss of one.",
			   "Run \"paxosctl join\" on another server, with a copy of the join file. If you configure the "
			   "servers manually, call paxos_add_node() instead.");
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

/* K17: all nodes that apply the log know of a backlog, so it is reported only once. */
static void check_cleanup(Checker *checker, enum backlog_kind kind, const char *work, const char *remedy)
{
	const struct backlog_report *longest = NULL;

	for (int i = 0; i < checker->evidence->n_nodes; i++)
	{
		const NodeEvidence *node = &checker->evidence->nodes[i];

		if (node->answers && node->details.cleanup[kind].lasted_ms >=
								 (longest != NULL ? longest->lasted_ms : CLEANUP_BEHIND_MS))
			longest = &node->details.cleanup[kind];
	}
	if (longest != NULL)
		report(checker, DEGRADED,
			   psprintf("%s in %s has been behind for " UINT64_FORMAT
						" s, and the writes that add to it are slowed down.",
						work,
						longest->partition[0] != '\0' ? psprintf("partition \"%s\"", longest->partition)
													  : "many partitions",
						longest->lasted_ms / 1000),
			   remedy);
}

static void check_expired_keys(Checker *checker)
{
	check_cleanup(checker, BACKLOG_EXPIRY, "The expiry of keys",
				  "Wait for it. If this recurs, write fewer keys with a TTL, or spread their TTLs.");
}

static void check_histories(Checker *checker)
{
	check_cleanup(checker, BACKLOG_HISTORY, "The trimming of a history",
				  "Wait for it. If this recurs, write less, or keep the history for fewer keys.");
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
			   checker->health.is_current ? "Start it, or repair the network. " REPLACE_NODE
										  : "Start it, or repair the network.");
	else if (trouble[0] != '\0')
		report(checker, DEGRADED, psprintf("Node %u has a problem: %s.", node->id, trouble), SEE_STATUS);
	else if (strcmp(node->status->state, "copying") == 0 && node->wal.state == MEMBER_DELAYED)
		report(checker, DEGRADED,
			   psprintf("Node %u cannot get its vote while it delays its replay.", node->id),
			   "Reset recovery_min_apply_delay on that node, and reload its configuration.");
	else if (strcmp(node->status->state, "copying") == 0 && !paxoskv_physical)
		report(checker, DEGRADED, psprintf("Node %u is still copying the data.", node->id),
			   "Wait for it; see paxoskv.snapshot_progress on that node.");
	else if (strcmp(node->status->state, "copying") == 0 &&
			 (node->wal.state == MEMBER_STREAMING || node->wal.state == MEMBER_WITNESS))
		report(checker, DEGRADED, psprintf("Node %u does not vote yet.", node->id),
			   "Wait for it; see paxoskv.changes on the primary.");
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
	{VITAL_HAS_UNREADABLE_FILE, "data_disk",
	 "cannot read a file in its data directory, so no node could clone it",
	 "Remove the file that its server log names, such as lost+found, or let the server's user read it."},
	{VITAL_WORKER_MISSING, "workers", "has a paxoskv worker that is stuck or not running",
	 "See pg_stat_activity and the server log on that node."},
	{VITAL_WORKER_SLOTS_LOW, "workers", "has too few free background worker slots",
	 "Increase max_worker_processes, and restart that node."},
	{VITAL_CONNECTIONS_LOW, "connections", "uses over 90% of its connection slots", FREE_CONNECTIONS},
	{VITAL_CONNECTIONS_FULL, "connections", "has no free connection slot", FREE_CONNECTIONS},
	{VITAL_RELOAD_FAILED, "configuration", "has rejected its configuration files, and may not start again",
	 "Correct the error that its server log names, and reload."},
	{VITAL_LISTENS_LOCALLY, "configuration", "cannot be reached by the other nodes while it is the primary",
	 "Add its network address to listen_addresses, and restart it."},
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
									   paxoskv_physical && vital_checks[i].vital == VITAL_STORAGE_FAILS
										   ? REPAIR_STANDBY
										   : vital_checks[i].remedy});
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

/* ---------------------------------------------------------------- what nodes keep in files */

static void check_expiry(Checker *checker, int64 ends_at, const char *what)
{
	int64 now = (int64) time(NULL);

	if (ends_at == 0 || ends_at >= now + (int64) CERTIFICATE_WARNING_DAYS * SECS_PER_DAY)
		return;
	report(checker, DEGRADED,
		   psprintf("On node %u, %s %s.", checker->node->id, what,
					ends_at <= now ? "has expired"
					: ends_at < now + 2 * SECS_PER_DAY
						? "expires in less than two days"
						: psprintf("expires in %d days", (int) ((ends_at - now) / SECS_PER_DAY))),
		   "Run \"sudo paxosctl renew\" on that node. If you have provided the certificate, replace it, and "
		   "reload "
		   "the configuration.");
}

/* Open connections outlast their certificates, so nothing else shows this until a node restarts. */
static void check_certificates(Checker *checker)
{
	const struct state_details *details = &checker->node->details;

	check_expiry(checker, details->certificate_ends_at, "the node's certificate or that of its CA");
	if (details->ssl_ends_at != details->certificate_ends_at)
		check_expiry(checker, details->ssl_ends_at, "a certificate in ssl_cert_file");
}

/* A replica or a witness never becomes the primary, and may differ on purpose. */
static bool has_configuration(const NodeEvidence *node)
{
	return node != NULL && node->configuration != NULL && node->status->voter && !node->wal.is_witness;
}

/*
 * Appends the names of the entries in "own" that "other" lacks, or has with another value.  Major versions differ in their defaults
 * and in the settings that they have, so only a custom setting can be missing.
 */
static void list_differences(StringInfo names, const char *own, const char *other, bool only_missing)
{
	for (const char *equals; (own = strchr(own, '\n')) != NULL && (equals = strchr(own, '=')) != NULL;
		 own = equals)
	{
		const char *key = pnstrdup(own, equals + 1 - own);
		const char *match = strstr(other, key);
		const char *theirs = match != NULL ? match + strlen(key) : "";
		bool differs = strchr(key, '.') != NULL;

		if (equals[1] != '\0' && theirs[0] != '\0')
			differs = !only_missing && strncmp(equals + 2, theirs + 1, CONFIGURATION_HASH_DIGITS) != 0 &&
					  (equals[1] != CONFIGURATION_IS_DEFAULT || theirs[0] != CONFIGURATION_IS_DEFAULT);
		if (differs)
			appendStringInfo(names, "%s%.*s", names->len > 0 ? ", " : "", (int) (equals - own - 1), own + 1);
	}
}

/* Each voter is compared with the primary, or else with the first one. */
static void check_configuration(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	const NodeEvidence *model = find_node(evidence, evidence->view.primary_id);
	const NodeEvidence *node = checker->node;
	StringInfo names = makeStringInfo();

	if (!has_configuration(node))
		return;
	for (int i = 0; !has_configuration(model); i++)
		model = &evidence->nodes[i];
	list_differences(names, node->configuration, model->configuration, false);
	list_differences(names, model->configuration, node->configuration, true);
	if (names->len > 0)
		report(
			checker, DEGRADED,
			psprintf("Node %u differs from node %u in %s.", node->id, model->id, names->data),
			"Make the change with \"paxosctl settings\" or \"paxosctl rules\", or else on all nodes. Neither "
			"the files nor ALTER SYSTEM are replicated.");
}

static void check_shared_configuration(Checker *checker)
{
	const NodeEvidence *node = checker->node;

	if (node->details.configuration.problem[0] != '\0')
		report(checker, DEGRADED,
			   psprintf("Node %u has not applied the shared configuration: %s.", node->id,
						node->details.configuration.problem),
			   "Remove the cause on that node, and reload its configuration. Or change the shared "
			   "configuration.");
	if (node->details.configuration.start_problem[0] != '\0')
		report(
			checker, DEGRADED,
			psprintf("Node %u may not start again: %s.", node->id, node->details.configuration.start_problem),
			"Correct that node's files or the shared configuration, and reload.");
}

/* On a standby, paxosctl reaches the primary with the password in this node's file.  A role without a password has been closed on purpose. */
static void check_password(Checker *checker)
{
	const char *reason;
	const char *verifier = get_role_password(DBA_ROLE, &reason);
	char *directory = pstrdup(ConfigFileName);
	char *password;
	FILE *file;

	get_parent_directory(directory);
	if (verifier == NULL ||
		((file =
			  AllocateFile(psprintf("%s/" CREDENTIALS_DIRECTORY "/" PRIVATE_DIRECTORY "/password", directory),
						   "r")) == NULL &&
		 (file = AllocateFile(psprintf("%s/" CREDENTIALS_DIRECTORY "/password", directory), "r")) == NULL))
		return;
	if ((password = pg_get_line(file, NULL)) != NULL)
		(void) pg_strip_crlf(password);
	(void) FreeFile(file);
	if (password == NULL || plain_crypt_verify(DBA_ROLE, verifier, password, &reason) != STATUS_OK)
		health_add(
			&checker->health,
			(HealthProblem){
				DEGRADED, (uint32) paxoskv_node_id, checker->check,
				psprintf("Node %d does not have the current password of " DBA_ROLE ".", paxoskv_node_id),
				"Write it into the file \"password\" in each node's directory " CREDENTIALS_DIRECTORY
				", or in its subdirectory."});
}

/* Only a new data directory needs that setting, so it need not be in effect yet. */
static bool files_set_join(void)
{
	bool is_set = false;

	for (const ConfigVariable *line = paxoskv_settings_read_files(); line != NULL; line = line->next)
		if (line->name != NULL && pg_strcasecmp(line->name, "paxoskv.join") == 0)
			is_set = line->value[0] != '\0';
	return is_set;
}

/* F1: this is only advice, because whatever starts the server may give an empty one other settings, as the container image does. */
static void check_rejoining(Checker *checker)
{
	if (paxoskv_physical || checker->evidence->n_nodes < 2 || paxoskv_peers[0] == '\0' ||
		strchr(paxoskv_peers, ',') != NULL || paxoskv_join[0] != '\0' || files_set_join())
		return;
	checker->health.advice = (HealthProblem){
		HEALTHY, (uint32) paxoskv_node_id, checker->check,
		psprintf("Node %d could form a second cluster if it lost its data, because its paxoskv.peers lists "
				 "only itself.",
				 paxoskv_node_id),
		"Set paxoskv.join on that node to the addresses of the other members. It needs no restart now."};
}

static const char *advise_restart(const Evidence *evidence)
{
	for (const NodeEvidence *node = evidence->nodes; node < evidence->nodes + evidence->n_nodes; node++)
		if (node->status->voter && !node->answers)
			return psprintf("First start node %u, and then run \"paxosctl restart\".", node->id);
	return "Run \"paxosctl restart\". paxoskv.stat_configuration shows which settings will change.";
}

/* The comparison above goes by the files, because the values in effect also differ during a rolling restart. */
static void check_restart(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	const NodeEvidence *node = checker->node;

	if (configuration_awaits_promotion(&node->details.configuration))
	{
		report(checker, DEGRADED,
			   psprintf("Node %u accepts no connections, because it has restarted to lower a setting, and "
						"has not been promoted.",
						node->id),
			   "If \"paxosctl restart\" was interrupted, run it again.");
		return;
	}
	for (const NodeEvidence *other = evidence->nodes; other < evidence->nodes + evidence->n_nodes; other++)
	{
		if (!has_configuration(node) || !has_configuration(other) ||
			other->details.uptime_s < ROLLING_RESTART_S ||
			other->details.pending_restarts >= node->details.pending_restarts)
			continue;
		report(checker, DEGRADED,
			   psprintf("Node %u needs a restart, and until then runs with other settings than node %u.",
						node->id, other->id),
			   advise_restart(evidence));
		return;
	}
}

/* ---------------------------------------------------------------- with a primary */

static const char *why_primary_fails(const Evidence *evidence)
{
	const NodeEvidence *primary = find_node(evidence, evidence->view.primary_id);

	if (primary == NULL)
		return "It does not answer.";
	if ((primary->vitals & CANNOT_SERVE) != 0)
		return "It does not accept logins or writes.";
	if ((primary->vitals & VITAL_SERVES_AS_PRIMARY) == 0)
		return "Its term has expired, is being transferred, or is waiting for replay.";
	return NULL;
}

static void check_primary(Checker *checker)
{
	uint32 id = checker->evidence->view.primary_id;
	const char *remedy =
		"A failover takes a few seconds. If this persists, fix the other problems, and see the server logs.";
	uint64 replay_ms = 0;
	uint32 awaited = replay_find_awaited(&replay_ms);
	const char *why;

	if (id == 0 && replay_ms > 0)
		report(checker, UNAVAILABLE,
			   psprintf("The cluster has no primary. The election waits for replay on node %u, %s.", awaited,
						health_describe_backlog(awaited)),
			   "Wait for it. If its replay does not advance, see its server log, and check its disk.");
	else if (id == 0)
		report(checker, UNAVAILABLE, "The cluster has no primary.", remedy);
	else if ((why = why_primary_fails(checker->evidence)) != NULL)
		health_add(&checker->health,
				   (HealthProblem){UNAVAILABLE, id, checker->check,
								   psprintf("The primary, node %u, is not serving. %s", id, why), remedy});
}

static const char *physical_obstacle(const NodeEvidence *node)
{
	bool awaits_election = node->wal.state == MEMBER_WAITING &&
						   evidence_recall(primary_read_latest_view().primary_id).wal.state != MEMBER_PRIMARY;

	if (node->wal.is_witness)
		return "It is a witness, which has no data.";
	if (!node->wal.votes)
		return "It is not a voting member, or is about to lose its vote.";
	if (node->wal.state == MEMBER_DOWN)
		return "It is not reachable.";
	if (node->wal.state == MEMBER_CATCHING_UP)
		return "It has not caught up with the primary.";
	if (node->wal.state != MEMBER_STREAMING && node->wal.state != MEMBER_PRIMARY && !awaits_election)
		return "It does not stream from a primary.";
	if ((node->vitals & VITAL_STORAGE_FAILS) != 0)
		return "Its storage is failing.";
	return (node->vitals & VITAL_LISTENS_LOCALLY) != 0 ? "The other nodes could not connect to it."
													   : node->wal.login_obstacle;
}

const char *health_obstacle(uint32 node_id)
{
	NodeEvidence node = evidence_recall(node_id);
	uint32 primary_id = primary_read_latest_view().primary_id;
	const char *obstacle = physical_obstacle(&node);

	if (obstacle != NULL)
		return obstacle;
	if ((node.vitals & CANNOT_SERVE) != 0)
		return "It does not accept logins or writes.";
	if (slots_differ(node_id, primary_id))
		return LACKS_SLOTS;
	/* A cluster that is read-only on purpose loses nothing by a switchover. */
	return (node.vitals & ~evidence_recall(primary_id).vitals & VITAL_READ_ONLY) != 0
			   ? "Its sessions are read-only by default."
			   : NULL;
}

static void check_successor(Checker *checker)
{
	const Evidence *evidence = checker->evidence;

	for (int i = 0; i < evidence->n_nodes; i++)
		if (evidence->nodes[i].id != evidence->view.primary_id && evidence->nodes[i].answers &&
			health_obstacle(evidence->nodes[i].id) == NULL)
			return;
	if (evidence->quorums.voters > 1 && !is_failing_over(evidence))
		report(checker, DEGRADED, "No other node could take over as the primary.",
			   "Fix the problems of the secondaries, and keep the primary running until then.");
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

static void check_logins(Checker *checker)
{
	health_check_logins(&checker->health, checker->evidence, checker->check);
}

/* ---------------------------------------------------------------- the table */

/* From the second on, each is narrower than the one before it. */
typedef enum Scope
{
	ONCE,
	EACH_MEMBER,
	EACH_LIVE_MEMBER,
	EACH_LIVE_DATA_NODE
} Scope;

/* Each includes those before it. */
typedef enum Requirement
{
	ALWAYS,
	IF_CURRENT, /* as check_service() has found */
	WITH_TERM   /* only physical mode has one */
} Requirement;

static const struct
{
	const char *name;
	void (*run)(Checker *checker);
	Scope scope;
	Requirement requirement;
} checks[] = {
	{"service", check_service, ONCE, ALWAYS},
	{"primary", check_primary, ONCE, WITH_TERM},
	{"pause", check_pause, ONCE, WITH_TERM},
	{"node", check_member, EACH_MEMBER, ALWAYS},
	{"node", check_vitals, EACH_LIVE_MEMBER, IF_CURRENT},
	{"standby", check_standby, EACH_LIVE_MEMBER, WITH_TERM},
	{"copy", check_copy, EACH_LIVE_DATA_NODE, WITH_TERM},
	{"login", check_logins, ONCE, ALWAYS},
	{"failover", check_failover_time, ONCE, WITH_TERM},
	{"archiving", check_archiving, EACH_LIVE_DATA_NODE, WITH_TERM},
	{"witness", check_witness_disk, EACH_LIVE_MEMBER, WITH_TERM},
	{"witness", check_layout, ONCE, WITH_TERM},
	{"retained_wal", check_retained_wal, EACH_MEMBER, WITH_TERM},
	{"slots", check_shared_slots, EACH_LIVE_DATA_NODE, WITH_TERM},
	{"slots", check_idle_slots, EACH_LIVE_MEMBER, WITH_TERM},
	{"release", check_release, EACH_LIVE_DATA_NODE, WITH_TERM},
	{"quorum", check_quorum, ONCE, IF_CURRENT},
	{"commits", check_commits, ONCE, IF_CURRENT},
	{"expiry", check_expired_keys, ONCE, IF_CURRENT},
	{"history", check_histories, ONCE, IF_CURRENT},
	{"successor", check_successor, ONCE, WITH_TERM},
	{"relay_roles", check_relay_roles, EACH_LIVE_DATA_NODE, WITH_TERM},
	{"connections", check_room_for_sessions, EACH_LIVE_DATA_NODE, WITH_TERM},
	{"configuration", check_configuration, EACH_LIVE_MEMBER, IF_CURRENT},
	{"configuration", check_shared_configuration, EACH_LIVE_MEMBER, IF_CURRENT},
	{"configuration", check_password, ONCE, WITH_TERM},
	{"configuration", check_restart, EACH_LIVE_MEMBER, IF_CURRENT},
	{"configuration", check_rejoining, ONCE, ALWAYS},
	{"certificate", check_certificates, EACH_LIVE_MEMBER, ALWAYS},
};

Health health_of_cluster(void)
{
	const Evidence *evidence = evidence_gather();
	Checker checker = {.evidence = evidence, .health.advice = {HEALTHY, 0, "", "", ""}};

	for (int i = 0; i < (int) lengthof(checks); i++)
	{
		if ((checks[i].requirement >= IF_CURRENT && !checker.health.is_current) ||
			(checks[i].requirement >= WITH_TERM && evidence->view.term == 0))
			continue;
		checker.check = checks[i].name;
		for (int k = 0; k < (checks[i].scope == ONCE ? 1 : evidence->n_nodes); k++)
		{
			checker.node = checks[i].scope == ONCE ? NULL : &evidence->nodes[k];
			if ((checks[i].scope < EACH_LIVE_MEMBER || evidence->nodes[k].answers) &&
				(checks[i].scope < EACH_LIVE_DATA_NODE || !evidence->nodes[k].wal.is_witness))
				checks[i].run(&checker);
		}
	}
	Assert(checker.health.is_current || checker.health.problems != NIL);
	return checker.health;
}
