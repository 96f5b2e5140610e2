/*
 * physical_checks.c - the health checks of streaming, of the time of a failover, of the WAL that nodes archive and retain, of
 * witnesses, and of PostgreSQL's minor release.
 */
#include "postgres.h"

#include "access/twophase.h"
#include "utils/builtins.h"

#include "physical/board.h"
#include "physical/replay.h"
#include "physical/slots.h"
#include "health/physical_checks.h"

#define RELIEVE_WITNESS                                                                                      \
	"Start or replace the data node that is away, enlarge the witness's disk, or set up WAL archiving."

static const struct
{
	const char *problem; /* follows "Node N" */
	const char *remedy;
} standby_checks[] = {
	[MEMBER_CATCHING_UP] = {"is catching up with the primary", "Wait for it; see paxoskv.stat_physical."},
	[MEMBER_WAITING] =
		{"does not stream from the primary",
		 "If this persists, see its server log, and check that it can log in at the primary's SQL port."},
	[MEMBER_CLONING] =
		{"is cloning the primary",
		 "Wait for it; paxoskv.stat_physical on the primary shows the progress. If it shows none, the "
		 "node may be restoring a backup; see its server log."},
	[MEMBER_FOREIGN_DATA] = {"has data that is not the cluster's",
							 "To have that data replaced, " REPLACE_DATA},
	[MEMBER_LOST_WAL] = {"has lost WAL, and cannot vote until it has cloned a primary",
						 "Check its disk. If there is no primary, start the other nodes."}};

void check_standby(Checker *checker)
{
	const NodeEvidence *node = checker->node;
	MemberState state = node->wal.state == MEMBER_DOWN ? MEMBER_WAITING : node->wal.state;
	const char *error =
		state != MEMBER_CLONING && state != MEMBER_FOREIGN_DATA ? node->details.replay_error : "";

	if (node->id == checker->evidence->view.primary_id || state == MEMBER_PRIMARY ||
		state == MEMBER_WITNESS || state == MEMBER_DELAYED || node->wal.is_out_of_room ||
		(state == MEMBER_WAITING && is_failing_over(checker->evidence)))
		return;
	if (state != MEMBER_STREAMING)
		report(checker, DEGRADED,
			   psprintf("Node %u %s.%s%s", node->id, standby_checks[state].problem,
						error[0] != '\0' ? " It reports: " : "", error),
			   standby_checks[state].remedy);
	else if (node->details.replay_lag_ms >= REPLAY_LAG_MS)
		report(checker, DEGRADED,
			   psprintf("Replay on node %u is %u s behind.%s%s", node->id,
						(unsigned int) (node->details.replay_lag_ms / 1000),
						error[0] != '\0' ? " It reports: " : "", error),
			   "Check its disk, its network and pg_is_wal_replay_paused(), and end long queries on it.");
}

/* U47 */
void check_copy(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	const NodeEvidence *node = checker->node;
	const NodeEvidence *other = evidence->nodes;

	if (node->wal.is_incomplete)
		report(
			checker, node->wal.state == MEMBER_PRIMARY ? UNAVAILABLE : DEGRADED,
			psprintf("Node %u lacks a file, a page or a prepared transaction that another node has.",
					 node->id),
			"Its server log names what is missing; check its disks. It serves no reads until it has cloned "
			"a primary, which it does automatically.");
	while (other < evidence->nodes + evidence->n_nodes && !(other->answers && other->wal.has_checksums))
		other++;
	if (node->wal.lacks_checksums && other < evidence->nodes + evidence->n_nodes)
		report(
			checker, DEGRADED,
			psprintf("Node %u has no data checksums, unlike node %u.", node->id, other->id),
			"Stop that node, and run pg_checksums --enable on it. A clone gets the setting of the primary.");
}

const char *health_describe_backlog(uint32 node_id)
{
	struct state_details details = evidence_recall(node_id).details;

	return details.stall_ms > 0
			   ? psprintf("which has not advanced for %u s", (unsigned int) (details.stall_ms / 1000))
			   : psprintf("which needs about %.1f s", (double) details.backlog_ms / 1000);
}

/* U55 */
void check_pause(Checker *checker)
{
	if (physical_read_control()->is_paused)
		report(checker, DEGRADED, "Automatic failover is paused.",
			   "Run \"paxosctl resume\" when the maintenance is over. Until then, only \"paxosctl "
			   "transfer-primary --force\" replaces a primary that is down.");
}

/* U37 */
void check_failover_time(Checker *checker)
{
	uint64 replay_ms;
	uint32 awaited = replay_find_awaited(&replay_ms);

	if (replay_ms >= REPLAY_LAG_MS && !is_failing_over(checker->evidence))
		health_add(
			&checker->health,
			(HealthProblem){
				DEGRADED, awaited, checker->check,
				psprintf("A failover would take at least %u s. It would wait for replay on node %u, %s.",
						 (unsigned int) ((paxoskv_primary_timeout + replay_ms) / 1000), awaited,
						 health_describe_backlog(awaited)),
				"Check that node's disk and load. To limit the backlog, lower paxoskv.max_replay_backlog."});
}

static const char *pretty_duration(uint64 seconds)
{
	if (seconds < (uint64) 2 * SECS_PER_MINUTE)
		return psprintf("%u s", (unsigned int) seconds);
	if (seconds < (uint64) 2 * SECS_PER_HOUR)
		return psprintf("%u minutes", (unsigned int) (seconds / SECS_PER_MINUTE));
	return seconds < (uint64) 2 * SECS_PER_DAY
			   ? psprintf("%u hours", (unsigned int) (seconds / SECS_PER_HOUR))
			   : psprintf(UINT64_FORMAT " days", seconds / SECS_PER_DAY);
}

static bool is_any_out_of_room(const Evidence *evidence)
{
	for (int i = 0; i < evidence->n_nodes; i++)
		if (evidence->nodes[i].answers && evidence->nodes[i].wal.is_out_of_room)
			return true;
	return false;
}

static bool is_data_node_away(const Evidence *evidence)
{
	for (const NodeEvidence *node = evidence->nodes; node < evidence->nodes + evidence->n_nodes; node++)
		if (node->status->voter && !node->wal.is_witness && node->wal.state != MEMBER_PRIMARY &&
			node->wal.state != MEMBER_STREAMING)
			return true;
	return false;
}

/* U49: any burst of writes gives an estimate, which means little while all data nodes follow. */
void check_witness_disk(Checker *checker)
{
	const NodeEvidence *node = checker->node;

	if (node->wal.is_out_of_room)
		report(checker, DEGRADED,
			   psprintf("Node %u has almost no room left for the WAL that it stores.", node->id),
			   RELIEVE_WITNESS);
	else if (node->wal.is_witness && node->details.archive_left_s != 0 &&
			 (is_data_node_away(checker->evidence) || (node->vitals & VITAL_DATA_DISK_LOW) != 0))
		report(checker, DEGRADED,
			   psprintf("Node %u, a witness, is keeping WAL that a data node lacks. At the current rate, its "
						"disk is full in about %s.",
						node->id, pretty_duration(node->details.archive_left_s)),
			   RELIEVE_WITNESS);
}

/* G14 holds for membership changes, but a cluster can be formed with any servers. */
void check_layout(Checker *checker)
{
	const Evidence *evidence = checker->evidence;
	uint32 n = 0;

	for (int i = 0; i < evidence->n_nodes; i++)
		n += evidence->nodes[i].status->voter && evidence->nodes[i].wal.is_witness;
	if (n > 0 && 2 * n >= evidence->quorums.voters)
		report(checker, DEGRADED,
			   psprintf("Only %u of %u voters have data, but they must outnumber the witnesses.",
						evidence->quorums.voters - n, evidence->quorums.voters),
			   "Unless a data node is still joining, turn a witness into one with \"paxosctl join\".");
}

/* U38 */
void check_archiving(Checker *checker)
{
	const NodeEvidence *node = checker->node;
	uint64 left_s = node->details.archive_left_s;

	if ((node->vitals & VITAL_REFUSES_WRITES) != 0 && is_any_out_of_room(checker->evidence))
		health_add(
			&checker->health,
			(HealthProblem){
				UNAVAILABLE, node->id, "witness",
				psprintf("Node %u refuses writes, because the disk of a witness is nearly full.", node->id),
				RELIEVE_WITNESS " Writes then resume automatically."});
	else if ((node->vitals & VITAL_REFUSES_WRITES) != 0)
		report(
			checker, UNAVAILABLE,
			psprintf("Node %u refuses writes, because unarchived WAL has nearly filled its disk.", node->id),
			"Repair archiving, or enlarge the disk; see pg_stat_archiver and the server log on that node. "
			"Writes then resume automatically.");
	else if ((node->vitals & VITAL_ARCHIVING_FAILS) != 0)
		report(checker, DEGRADED,
			   psprintf("Node %u fails to archive its WAL.%s", node->id,
						left_s == 0 ? ""
									: psprintf(" At the current rate, it has to refuse writes in about %s.",
											   pretty_duration(left_s))),
			   "See pg_stat_archiver and the server log on that node. Until this is fixed, the archive lacks "
			   "the latest commits, and pg_wal grows.");
	else if (node->wal.state == MEMBER_PRIMARY && node->details.replay_error[0] != '\0')
		report(checker, DEGRADED,
			   psprintf("Node %u lacks WAL that the previous primary had not archived. %s", node->id,
						node->details.replay_error),
			   "Start the nodes that are down. If they are lost, remove them, and take a new backup.");
}

static const char *pretty_size(uint64 bytes)
{
	return TextDatumGetCString(DirectFunctionCall1(pg_size_pretty, Int64GetDatum((int64) bytes)));
}

/* U19: any node may be the primary when the member returns, but the present one is the most likely. */
void check_retained_wal(Checker *checker)
{
	const NodeEvidence *primary = find_node(checker->evidence, checker->evidence->view.primary_id);
	const NodeEvidence *node = checker->node;
	uint64 limit = primary != NULL ? primary->details.wal_limit : 0;

	if (node->answers || node->wal.is_witness || limit == 0 || !node->wal.has_position ||
		node->wal.retained_bytes < limit / 4 * 3)
		return;
	report(checker, DEGRADED,
		   psprintf("Node %u needs %s of WAL, and the primary retains at most %s.", node->id,
					pretty_size(node->wal.retained_bytes), pretty_size(limit)),
		   node->wal.retained_bytes > limit
			   ? "Start it, and it will clone the primary if that WAL is gone. " REPLACE_NODE
			   : "Start it soon, or it will have to clone the primary. To retain more, free some disk space, "
				 "or raise "
				 "max_slot_wal_keep_size.");
}

/* U54: a node that does not stream has a finding of its own. */
void check_shared_slots(Checker *checker)
{
	const NodeEvidence *node = checker->node;
	const char *slot = node->details.missing_slot;

	if (node->wal.state == MEMBER_PRIMARY && slot[0] != '\0')
		report(checker, DEGRADED,
			   psprintf("Node %u could not create the replication slot \"%s\".", node->id, slot),
			   "Remove the cause that its server log names.");
	else if (node->wal.state == MEMBER_STREAMING && node->wal.votes &&
			 slots_may_exist_on(checker->evidence->view.primary_id) &&
			 slots_differ(node->id, checker->evidence->view.primary_id))
		report(checker, DEGRADED,
			   psprintf("Node %u has no usable copy of %s, which a failover to that node would lose.",
						node->id,
						slot[0] != '\0' ? psprintf("the replication slot \"%s\"", slot)
										: "one of the primary's replication slots"),
			   "A new slot is copied within seconds. If this persists, see that node's server log. A slot "
			   "that was "
			   "far behind when it became shared needs its consumer to catch up, or that node to restart.");
}

/* A former primary keeps its other slots although their consumers have moved on, and so does one whose standbys have become members. */
void check_idle_slots(Checker *checker)
{
	const char *slot = checker->node->details.idle_slot;

	if (slot[0] != '\0')
		report(
			checker, DEGRADED,
			psprintf("On node %u, the inactive replication slot \"%s\" retains more WAL than max_wal_size.",
					 checker->node->id, slot),
			psprintf(
				"Unless its consumer will return to that node, run SELECT pg_drop_replication_slot('%s') "
				"there, as a superuser with the option paxoskv.relay=off.",
				slot));
}

/* The bugs that failovers, switchovers and clones make likely, and that we do not guard against.  The most harmful come first. */
static const struct
{
	int fixed_in[4]; /* the minor release of PostgreSQL 15 to 18, or 0 if that major never had the bug */
	bool needs_prepared_transactions;
	const char *effect;
} known_bugs[] = {
	{{0, 0, 0, 6}, false, "after a backend's crash, it can serve inconsistent data"},
	{{9, 5, 1, 0},
	 false,
	 "a session that outlasts its promotion can undo a change of the catalogs, and so corrupt an index"},
	{{8, 4, 0, 0}, true, "after a switchover, it can take a part of a prepared transaction for aborted"},
	{{20, 16, 12, 7},
	 true,
	 "a crash can undo ROLLBACK PREPARED, or leave a file in pg_twophase that keeps it from starting"}};

/* The cluster works as well as that release allows, so the verdict stays as it is. */
void check_release(Checker *checker)
{
	const NodeEvidence *node = checker->node;
	int major = (int) node->details.server_version / 10000;
	int minor = (int) node->details.server_version % 10000;

	if (major < 15 || major >= 15 + (int) lengthof(known_bugs[0].fixed_in))
		return;
	for (size_t i = 0; i < lengthof(known_bugs) && checker->health.advice.node_id == 0; i++)
		if (minor < known_bugs[i].fixed_in[major - 15] &&
			(max_prepared_xacts > 0 || !known_bugs[i].needs_prepared_transactions))
			checker->health.advice = (HealthProblem){
				HEALTHY, node->id, checker->check,
				psprintf("Node %u runs PostgreSQL %d.%d, which has a bug that %d.%d fixes: %s.", node->id,
						 major, minor, major, known_bugs[i].fixed_in[major - 15], known_bugs[i].effect),
				"Install the latest minor release on all nodes, and run \"paxosctl restart\"."};
}
