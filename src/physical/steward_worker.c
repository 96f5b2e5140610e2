/*
 * steward_worker.c - the background worker that makes this server do what the control state says.
 *
 * rules/steward.c makes the decisions; this worker gathers the facts, performs the actions, and tells the sessions about the term.  It opens
 * no database, so it also runs during recovery.  While it holds the lease, it must not wait for a disk, which would delay renewals.
 */
#include "postgres.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/walreceiver.h"
#include "storage/ipc.h"

#include "libs/command/version.h"
#include "physical/access.h"
#include "physical/apply_delay.h"
#include "physical/archiving.h"
#include "physical/board.h"
#include "physical/copy_verdict.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/local_wal.h"
#include "physical/member_guard.h"
#include "physical/node_file.h"
#include "physical/postmaster.h"
#include "physical/receiver.h"
#include "physical/rejoin.h"
#include "physical/replay.h"
#include "physical/senders.h"
#include "physical/slots.h"
#include "physical/switchover.h"
#include "physical/timelines.h"
#include "physical/tunnel.h"
#include "physical/term/drain.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/restart.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"
#include "store/shared/vitals.h"
#include "store/shared/workers.h"

#define TURN_MS 50
/* While the server is between two steady states. */
#define BUSY_TURN_MS 5
#define REMINDER_MS 1000
/* U12: how long commits without a quorum may hold up a shutdown. */
#define STOP_MS 3000
/* U26: how long the archiver then gets for the last segment, which has the acknowledged commits too. */
#define LAST_SEGMENT_MS 20000
/* U23: how long a slow archiver or standby may hold up a former primary's restart, if the others can do without its vote. */
#define HAND_OVER_S 60

typedef struct StewardWorker
{
	struct steward steward;
	struct steward_facts facts;
	struct wal_stock stock;
	uint64 reminded_ms;
	uint64 stuck_ms;     /* see help_past_fork() */
	uint64 stopping_ms;  /* since when the server has been shutting down, or 0 */
	char explained[256]; /* the last obstacle that was logged */

	bool has_parked;
	bool keeps_data; /* U45: until the clone is complete, if there is room */
	pid_t clone_job; /* positive while one is running */
	enum job_state clone;

	/* As the primary */
	bool is_promoted;
	enum job_state drain;
	struct wal_position position;
	uint64 flushed_slot;
	uint64 sampled_slot; /* becomes flushed_slot once the WAL is flushed through sampled_lsn */
	uint64 sampled_lsn;
} StewardWorker;

/* ---------------------------------------------------------------- facts */

static bool is_replaceable(void)
{
	return paxoskv_witness || node_file->is_disowned || access(REPLACE_SIGNAL_FILE, F_OK) == 0;
}

/* Nothing moves while the receiver is parked. */
static void take_stock(StewardWorker *worker)
{
	struct wal_stock *stock = &worker->stock;
	const ControlFileData *file;
	bool is_intact;

	LWLockAcquire(ControlFileLock, LW_SHARED);
	file = get_controlfile(DataDir, &is_intact);
	LWLockRelease(ControlFileLock);
	if (!is_intact)
		ereport(FATAL, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("incorrect checksum in control file")));
	*stock = (struct wal_stock){.system_id = node_file->is_disowned ? 0 : file->system_identifier,
								.replayed = worker->facts.position,
								.acknowledged = node_file->acknowledged,
								.excused = node_file->excused,
								.is_replaceable = is_replaceable()};
	stock->needed = position_max(stock->replayed,
								 (struct wal_position){file->minRecoveryPointTLI, file->minRecoveryPoint});
	stock->needed = position_max(
		stock->needed, (struct wal_position){file->checkPointCopy.ThisTimeLineID, file->checkPoint});
	stock->is_consistent =
		position_equals(stock->replayed, stock->needed) && file->backupStartPoint == InvalidXLogRecPtr;
	/* U6: somebody has promoted this data while the extension was not loaded.  Its timeline would win the next election. */
	if (node_file->term != 0 && stock->needed.timeline > node_file->term)
		stock->system_id = 0;
	/* U39: this is the same as an order to replace the data, so it must not apply to another system's. */
	if (postmaster_hold() == HOLD_FOR_CLONE)
	{
		stock->is_replaceable |=
			!steward_is_foreign(stock, worker->facts.control) && worker->facts.control->system_id != 0;
		stock->is_consistent = false;
	}
	stock->newest_timeline = findNewestTimeLine(stock->needed.timeline);
	worker->facts.stock = stock;
}

/* This worker adopts the orphans of a job, because the postmaster would take their death for a crash if it were process 1. */
static void watch_clone(StewardWorker *worker)
{
	int status;

	/* An ordinary injection point would suspend this node's reports too. */
	if (strstr(paxoskv_suspend_at, "clone_staged") != NULL)
		return;
	for (pid_t child; (child = waitpid(-1, &status, WNOHANG)) > 0;)
		if (child == worker->clone_job)
		{
			worker->clone = status == 0 ? JOB_DONE : JOB_FAILED;
			worker->clone_job = 0;
		}
}

/* U51: the postmaster has made the end of a former primary's WAL its minimum recovery point. */
static struct wal_position find_unreplayed(const struct control *control)
{
	const ControlFileData *file = local_wal_control_file();
	struct wal_position end;

	LWLockAcquire(ControlFileLock, LW_SHARED);
	end = (struct wal_position){file->minRecoveryPointTLI, file->minRecoveryPoint};
	LWLockRelease(ControlFileLock);
	return node_file_role() == ROLE_PRIMARY && end.timeline == node_file->term &&
				   GetSystemIdentifier() == control->system_id && !is_replaceable()
			   ? end
			   : (struct wal_position){0};
}

static void describe_standby(StewardWorker *worker)
{
	struct steward_facts *facts = &worker->facts;
	bool is_parked = receiver_describe(facts);

	facts->position.lsn = GetXLogReplayRecPtr(&facts->position.timeline);
	/* U19: its restartpoints lag far behind.  If all nodes waited for those, they would free their segments in batches too large to recycle. */
	facts->keep_lsn = facts->position.lsn;
	facts->received = paxoskv_witness ? facts->stored : position_max(facts->received, facts->position);
	/* PostgreSQL launches no receiver while replay has a backlog, which is no reason to blame the primary. */
	if (!position_equals(facts->position, worker->position))
		facts->received_ms = facts->now_ms;
	worker->position = facts->position;
	if (is_parked)
		postmaster_note_replayed();
	if (!(worker->has_parked |= is_parked) && postmaster_hold() == HOLD_NONE)
		facts->unreplayed = find_unreplayed(facts->control);
	if ((is_parked || postmaster_hold() == HOLD_FOR_CLONE) && worker->steward.state != STEWARD_PROMOTING)
		take_stock(worker);
	/* The operator's order takes effect now, and not at the next election, which may need this node's vote. */
	if (worker->steward.state == STEWARD_FOLLOWING && access(REPLACE_SIGNAL_FILE, F_OK) == 0)
		receiver_fence();
	watch_clone(worker);
	facts->clone = worker->clone;
	/* U26: the primary may have to fetch segments for the archive from this node. */
	facts->needs_room = pg_atomic_read_u32(&physical_board->clone_needs_room) != 0 &&
						!(archiving_has_earlier_wal(facts->control) &&
						  node_file->acknowledged.lsn > facts->control->archived_lsn);
	/* U20: the operator can withdraw the order until the clone is installed. */
	if (worker->steward.stock.is_replaceable && postmaster_hold() == HOLD_NONE && !is_replaceable())
		facts->clone = JOB_FAILED;
}

/* U11: the flushed position is read last, so that it covers whatever a sender that is gone has had acknowledged. */
static void describe_primary(StewardWorker *worker)
{
	struct steward_facts *facts = &worker->facts;
	TimeLineID timeline;

	senders_tend(facts);
	facts->quorum_lsn = term_quorum_lsn();
	facts->flushed_lsn = GetFlushRecPtr(&timeline);
	CONTROL_ASSERT(!term_is_ours() || timeline == worker->steward.term);
	/* A flush ends with a record, or else with a page. */
	if (facts->flushed_lsn % XLOG_BLCKSZ != 0 && term_is_ours())
	{
		worker->position = (struct wal_position){timeline, facts->flushed_lsn};
		node_file_note(worker->position);
	}
	facts->position = worker->position;
	/* Apply commits asynchronously. */
	if (facts->flushed_lsn >= worker->sampled_lsn)
	{
		worker->flushed_slot = worker->sampled_slot;
		worker->sampled_slot = pg_atomic_read_u64(&paxos_shared->applied_slot);
		pg_read_barrier();
		worker->sampled_lsn = worker_wal_end();
	}
	facts->applied_slot = worker->flushed_slot;
	facts->archived_lsn = pg_atomic_read_u64(&physical_board->archived_lsn);
	facts->has_commits = primary_has_writers();
	facts->has_sessions = worker->steward.state == STEWARD_DEPOSED && switchover_has_sessions();
	facts->drain = worker->drain;
	facts->relief = switchover_find_relief(facts);
}

static void gather_facts(StewardWorker *worker, const struct control *control)
{
	struct steward_facts *facts = &worker->facts;

	*facts = (struct steward_facts){
		.control = control,
		.now_ms = boot_clock_ms(),
		.node_id = (uint32) paxoskv_node_id,
		.life = physical_board->life,
		.timeout_ms = (uint32) paxoskv_primary_timeout,
		.address = term_own_sql_address(),
		.live = physical_live_places(control),
		.is_unfit = pg_atomic_read_u32(&physical_board->is_disk_full) != 0 ||
					(RecoveryInProgress() ? storage_is_failing() : storage_demands_handover()),
		.is_incomplete = copy_is_incomplete(),
		.is_unchecked = copy_is_unchecked() && control->voters.size > 1,
		.flags = DataChecksumsEnabled() ? REPORT_HAS_CHECKSUMS : REPORT_LACKS_CHECKSUMS,
		.is_witness = paxoskv_witness,
		.can_store = shmem_cluster_version() >= VERSION_WITH_WITNESSES && postmaster_hold() == HOLD_NONE,
		.is_stopping = worker->stopping_ms != 0,
		.is_in_recovery = RecoveryInProgress(),
		.keep_lsn = pg_atomic_read_u64(&physical_board->keep_lsn)};
	facts->is_unfit |= facts->is_incomplete;
	/* U54: in an election, this only lets the others go first. */
	if (control->primary_id == 0 && facts->is_in_recovery && control->transfer.successor != facts->node_id)
		facts->is_unfit |= slots_are_fewer(control, facts->live & control->next_voters.places);
	if (pg_atomic_read_u32(&physical_board->is_out_of_room) != 0)
		facts->flags |= REPORT_IS_OUT_OF_ROOM;
	facts->inaccessible = access_inaccessible_places(control, facts->live);
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	facts->has_quorum = paxos_shared->status.quorum;
	LWLockRelease(paxos_shared->status_lock);
	LWLockAcquire(primary_board->lock, LW_SHARED);
	facts->has_log = physical_board->first_slot <= control->durable_slot + 1;
	if (physical_board->wanted_epoch == control->config.epoch)
		facts->wanted_voters = physical_board->wanted_voters;
	LWLockRelease(primary_board->lock);
	if (facts->is_in_recovery)
		describe_standby(worker);
	else
		describe_primary(worker);
}

/* Positions that an earlier cluster has left in the file would mean nothing in this one. */
static void adopt_node_file(const struct control *control)
{
	if (paxos_id_equal(&node_file->cluster_id, &control->config.cluster_id))
		return;
	file_remove_tree(STORED_WAL);
	node_file->acknowledged = node_file->excused = (struct wal_position){0};
	node_file->term = 0;
	node_file->has_earlier_keys = false;
	node_file->cluster_id = control->config.cluster_id;
}

/* ---------------------------------------------------------------- actions */

pg_noreturn static void restart(int signal_number, const char *reason)
{
	ereport(LOG, (errmsg("paxoskv is restarting the server %s", reason)));
	postmaster_restart(signal_number);
}

/* U57: nobody waits for a delayed replica, whose replay may have been paused in order to rescue data. */
static void clear_way(void)
{
	if (pg_atomic_read_u32(&physical_board->apply_delay_ms) == 0 && !replay_clear_way(true))
		restart(SIGQUIT, "because a process that cannot be terminated is blocking its replay");
}

static const char *explain_clone(const StewardWorker *worker)
{
	if (postmaster_hold() != HOLD_NONE)
		return "This node cannot recover.";
	if (steward_is_foreign(&worker->steward.stock, worker->facts.control))
		return "This node does not have the cluster's data.";
	if (steward_has_lost_wal(&worker->steward, &worker->facts))
		return "This node has lost WAL that it once had.";
	if (worker->facts.is_incomplete)
		return "This node lacks data that another node has.";
	if (worker->facts.verdict == VERDICT_NONE)
		return "This node's data lacks WAL that the node has acknowledged.";
	return worker->facts.verdict == VERDICT_TOO_OLD
			   ? "The primary no longer has the WAL that this node needs."
			   : "This node has WAL that the primary lacks.";
}

static void start_clone(StewardWorker *worker)
{
	const struct control *control = worker->facts.control;
	const char *reason = explain_clone(worker);

	ereport(LOG, (errmsg("paxoskv is cloning the primary, node %u", control->primary_id),
				  errdetail_internal("%s", reason)));
	/* An attempt without enough space ends at once, and should not hide that cause meanwhile. */
	if (pg_atomic_exchange_u64(&physical_board->clone_lacks_bytes, 0) == 0)
		primary_set_trouble(psprintf("%s It is cloning node %u.", reason, control->primary_id));
	pg_atomic_write_u32(&physical_board->clone_needs_room, 0);
	/* U45: data that is only too old for the primary could still take over, with the WAL of a witness. */
	worker->keeps_data |= worker->facts.verdict == VERDICT_TOO_OLD && control_witnesses(control) != 0;
	worker->clone_job =
		tunnel_start_job(worker->keeps_data ? rejoin_stage_clone : rejoin_stage_first_clone, control);
	worker->keeps_data = true;
	worker->clone = worker->clone_job > 0 ? JOB_PENDING : JOB_FAILED;
}

static void stop_clone(StewardWorker *worker)
{
	uint64 lacking = pg_atomic_read_u64(&physical_board->clone_lacks_bytes);

	if (worker->clone_job > 0 && kill(-worker->clone_job, SIGKILL) == 0)
		while (waitpid(-worker->clone_job, NULL, 0) > 0)
			continue;
	worker->clone_job = 0;
	if (lacking != 0)
	{
		const char *trouble = psprintf("This node needs at least another " UINT64_FORMAT
									   " MB of free disk space to clone the primary.%s",
									   (lacking >> 20) + 1,
									   pg_atomic_read_u32(&physical_board->clone_needs_room) != 0
										   ? " It will delete its old data first, once a majority of the "
											 "others has all of its WAL, and the archive too."
										   : "");

		ereport(LOG,
				(errcode(ERRCODE_DISK_FULL), errmsg("paxoskv cannot clone the primary for lack of space"),
				 errdetail_internal("%s", trouble)));
		primary_set_trouble(trouble);
	}
	else
		primary_set_trouble("This node could not clone the primary, and will retry. See its server log.");
}

static void promote(const struct steward *steward, const struct control *control)
{
	ereport(LOG, (errmsg("paxoskv is promoting this server for term " UINT64_FORMAT, steward->term)));
	injection_point("promotion");
	primary_set_trouble("");
	pg_atomic_write_u64(&primary_board->claimed_term, steward->term);
	timelines_skip_to(steward->stock.replayed.timeline, (TimeLineID) steward->term);
	slots_prepare_promotion();
	archiving_take_over(control);
	timelines_promote();
}

/* U6: PostgreSQL chooses the timeline, and where it begins.  Commits on any other than the election's could be lost. */
static void finish_promotion(const struct steward *steward)
{
	TimeLineID timeline = GetWALInsertionTimeLine();

	if (timeline != steward->term ||
		tliSwitchPoint(steward->stock.replayed.timeline, readTimeLineHistory(timeline), NULL) !=
			steward->stock.replayed.lsn)
		ereport(FATAL, (errcode(ERRCODE_INTERNAL_ERROR),
						errmsg("the promotion for term " UINT64_FORMAT " has not followed the election",
							   steward->term),
						errdetail("Timeline %u should be the term's, and should begin at %X/%X.", timeline,
								  LSN_FORMAT_ARGS(steward->stock.replayed.lsn))));
	member_guard_create_signal();
}

/* Sessions that are connected directly see the flag when they wake up, and end instead of moving (U23). */
static void end_term(const StewardWorker *worker)
{
	if (pg_atomic_exchange_u32(&primary_board->is_retiring, 1) != 0)
		return;
	ereport(LOG, (errmsg("paxoskv is ending this node's term as primary: %s",
						 worker->steward.transfer_slot != 0         ? "a transfer was requested"
						 : worker->steward.state == STEWARD_DEPOSED ? "another node has taken over"
						 : worker->facts.is_stopping                ? "the server is shutting down"
						 : worker->facts.is_incomplete              ? "it lacks data that another node has"
						 : worker->facts.is_unfit                   ? "its disk is full or failing"
												  : "its standbys do not receive its WAL")));
	primary_end_term();
	drain_end();
}

/* U14: the waiting commits of a primary that was deposed would hold up any shutdown but an immediate one. */
static void act_by_restarting(StewardWorker *worker, enum steward_action action)
{
	const struct control *control = worker->facts.control;
	const struct wal_stock *stock = &worker->steward.stock;
	int place = control_place(control, worker->facts.node_id);
	struct wal_position floor = place >= 0 ? control->nodes[place].floor : (struct wal_position){0};

	switch (action)
	{
		case ACTION_FORGET:
			/* WAL that this life has acknowledged or fetched may only need a restart to be replayed; see help_past_fork(). */
			if ((stock->acknowledged.timeline == worker->steward.followed_term &&
				 position_is_before(stock->replayed, stock->acknowledged)) ||
				worker->steward.offered.timeline > stock->needed.timeline)
				restart(SIGINT, "to replay the WAL that it has received");
			timelines_forget_after(stock->needed.timeline);
			restart(SIGINT, "to leave a timeline of which it has no WAL");
		case ACTION_INSTALL:
			if (!steward_is_foreign(stock, control))
				archiving_keep_segments(control, stock->replayed);
			node_file->excused = steward_excuse(&worker->steward, &worker->facts);
			node_file_note(node_file->excused);
			rejoin_order_install();
			restart(SIGQUIT, "to install the clone");
		case ACTION_DISCARD:
			/* U16: the node has reported the end of its WAL, so it can go on voting. */
			if (!steward_has_lost_wal(&worker->steward, &worker->facts))
				node_file->excused = floor;
			rejoin_order_discard();
			restart(SIGQUIT, "to make room for a clone");
		case ACTION_DISOWN:
			node_file_note(worker->position);
			node_file->is_disowned = true;
			node_file_sync();
			restart(SIGQUIT, "because it was promoted without an election");
		case ACTION_HAND_OVER:
			ereport(LOG, (errmsg("paxoskv is restarting the server as a standby")));
			restart_request(SIGINT, steward_is_dispensable(control, worker->facts.live, worker->facts.node_id)
										? HAND_OVER_S
										: worker->facts.timeout_ms / 1000 + 1);
			break;
		default:
			/* A server that is being stopped anyway gets its chance to do that cleanly. */
			if (worker->stopping_ms == 0)
				restart(SIGQUIT, "as a standby");
	}
}

/* U6, U32: before the node gets or writes any WAL of the term. */
static void enter_term(const StewardWorker *worker, NodeRole role)
{
	member_guard_install();
	node_file_enter_term(worker->steward.term,
						 paxoskv_witness || GetSystemIdentifier() != worker->facts.control->system_id
							 ? ROLE_WITHOUT_DATA
							 : role);
}

static void release_receiver(StewardWorker *worker, enum steward_action action)
{
	const struct steward *steward = &worker->steward;

	enter_term(worker, ROLE_STANDBY);
	slots_drop_unprotected();
	worker->stuck_ms = 0;
	receiver_permit((Permit){.term = steward->term,
							 .action = action,
							 .reach = steward->stock.needed,
							 .donor_id = steward->donor_id,
							 .offered = steward->offered,
							 .is_offer_stored = steward->is_offer_stored,
							 .has_lost_wal = steward_has_lost_wal(steward, &worker->facts)});
}

static void act(StewardWorker *worker, enum steward_action action)
{
	const struct steward_facts *facts = &worker->facts;

	switch (action)
	{
		case ACTION_NONE:
			break;
		case ACTION_FENCE:
			receiver_fence();
			clear_way();
			break;
		case ACTION_FOLLOW:
		case ACTION_STORE:
		case ACTION_FETCH:
			release_receiver(worker, action);
			break;
		case ACTION_CLONE:
			enter_term(worker, ROLE_STANDBY);
			start_clone(worker);
			break;
		case ACTION_STOP_CLONE:
			stop_clone(worker);
			break;
		case ACTION_PROMOTE:
			enter_term(worker, ROLE_PROMOTING);
			promote(&worker->steward, facts->control);
			break;
		case ACTION_RECOUNT:
			if (!worker->is_promoted)
				finish_promotion(&worker->steward);
			worker->is_promoted = true;
			senders_close();
			drain_end();
			break;
		case ACTION_COUNT:
			senders_open(facts->control);
			senders_repair_role();
			break;
		case ACTION_BEGIN_DRAIN:
			worker->drain = JOB_PENDING;
			switchover_begin_drain(facts);
			break;
		case ACTION_DRAIN:
			worker->drain = worker->drain == JOB_PENDING ? switchover_drain(facts) : worker->drain;
			break;
		case ACTION_END_DRAIN:
			drain_end();
			break;
		case ACTION_ISOLATE:
			senders_isolate(facts->control->transfer.successor);
			/* A rollback flushes no WAL, and the successor must not repeat its sequence values. */
			worker_flush_wal();
			break;
		case ACTION_END_TERM:
			end_term(worker);
			break;
		default:
			act_by_restarting(worker, action);
	}
}

/* ---------------------------------------------------------------- telling others */

/* U22: a relay learns of a term only when this node knows the fate of all commits of earlier ones. */
static void publish_term(const StewardWorker *worker, uint64 heard_ms)
{
	const struct control *control = worker->facts.control;
	bool has_joined = steward_has_joined_term(&worker->steward, &worker->facts);
	int primary = control_place(control, control->primary_id);
	TermView view = {.term = control->term,
					 .primary_id = control->primary_id,
					 .alive = control->renewal_slot,
					 .timeout_ms = control->renewal.timeout_ms};

	/* U57: a delayed replica can follow a primary only once it has replayed all that it has. */
	if (apply_delay_is_in_effect() && control->is_established &&
		GetSystemIdentifier() == control->system_id &&
		(worker->facts.position.timeline == control->term || worker->facts.position.lsn <= control->fork.lsn))
		pg_atomic_write_u32(&physical_board->may_read, 1);
	if (primary < 0 || !has_joined)
		return;
	pg_atomic_write_u64(&primary_board->primary_seen_ms, Max(worker->steward.renewal_ms, heard_ms));
	/* U46: a standby can relay sessions before it has compared its data. */
	if (worker->facts.is_in_recovery && !copy_is_unchecked())
		pg_atomic_write_u32(&physical_board->may_read, 1);
	else if (!worker->facts.is_in_recovery && pg_atomic_read_u64(&primary_board->active_term) == 0)
	{
		if (worker->facts.is_unchecked)
			return;
		(void) term_activate(control->term);
	}
	strlcpy(view.address, control->nodes[primary].report.address, sizeof(view.address));
	if (primary_read_view().alive != view.alive)
		primary_publish_view(&view);
}

/* Returns why a fenced node cannot go on without a person or another node, or NULL. */
static const char *find_obstacle(const StewardWorker *worker)
{
	const struct control *control = worker->facts.control;
	const struct wal_stock *stock = &worker->steward.stock;

	if (postmaster_hold() != HOLD_NONE && control->primary_id == 0)
		return postmaster_explain_hold();
	if (control->system_id == 0 && worker->facts.has_quorum &&
		worker->facts.now_ms > worker->steward.entered_ms + worker->facts.timeout_ms)
		return "The cluster waits until all voters but one have the file \"" REPLACE_SIGNAL_FILE
			   "\" in their data directories. It then replaces their data with that of the one.";
	if (steward_is_foreign(stock, control) && !stock->is_replaceable)
		return "This node has data that is not the cluster's. To have that replaced, create the file "
			   "\"" REPLACE_SIGNAL_FILE "\" in its data directory.";
	if (control->primary_id == 0 && steward_has_lost_wal(&worker->steward, &worker->facts))
		return "This node has lost WAL that it once had, so it cannot vote until it has cloned a primary.";
	return NULL;
}

static void explain_wait(StewardWorker *worker)
{
	const char *obstacle = worker->steward.state == STEWARD_FENCED ? find_obstacle(worker) : NULL;

	if (obstacle == NULL || strncmp(obstacle, worker->explained, sizeof(worker->explained) - 1) == 0)
		return;
	ereport(LOG, (errmsg("paxoskv cannot use this node's data yet"), errdetail_internal("%s", obstacle)));
	primary_set_trouble(obstacle);
	strlcpy(worker->explained, obstacle, sizeof(worker->explained));
}

/* ---------------------------------------------------------------- main loop */

/*
 * A smart shutdown refuses new sessions, but waits for the old ones, which include relays.  So it becomes a fast one.  Any shutdown
 * waits for commits, which only a quorum can end, and becomes an immediate one if there is none.
 */
static bool may_exit(StewardWorker *worker)
{
	enum steward_state state = worker->steward.state;
	uint64 now_ms = boot_clock_ms();

	if (ShutdownRequestPending && worker->stopping_ms == 0 && !server_is_stopping())
		ShutdownRequestPending = false;
	if (!ShutdownRequestPending && pg_atomic_read_u32(&physical_board->is_stopping) == 0)
		return false;
	if (worker->stopping_ms == 0)
	{
		worker->stopping_ms = now_ms;
		if (!ShutdownRequestPending && term_is_ours())
			(void) kill(PostmasterPid, SIGINT);
	}
	if (primary_has_writers() && now_ms > worker->stopping_ms + STOP_MS &&
		(archiving_finish() || now_ms > worker->stopping_ms + STOP_MS + LAST_SEGMENT_MS))
		(void) kill(PostmasterPid, SIGQUIT);
	if (!ShutdownRequestPending || term_is_ours() || primary_has_writers())
		return false;
	if (state == STEWARD_RESIGNED &&
		now_ms <= worker->steward.entered_ms + term_lease_ms(worker->facts.timeout_ms) / 2)
		return false;
	return RecoveryInProgress() || senders_prepare_shutdown();
}

/*
 * Relays cannot go on until their node has replayed the fork.  Replay may be waiting for the rest of a long record that the new timeline has
 * overwritten, and would notice only when the new WAL has come that far.  After a restart, it reads the new timeline's segment.
 */
static void help_past_fork(StewardWorker *worker)
{
	const struct steward_facts *facts = &worker->facts;

	clear_way();
	if (node_file->acknowledged.timeline != facts->control->term ||
		!position_equals(facts->position, facts->control->fork) || !replay_awaits_stream())
		worker->stuck_ms = 0;
	else if (worker->stuck_ms == 0)
		worker->stuck_ms = facts->now_ms;
	else if (facts->now_ms > worker->stuck_ms + facts->timeout_ms)
		restart(SIGINT, "because its replay waits for the rest of a record that has been overwritten");
}

static void end_hold_in_time(const StewardWorker *worker)
{
	Hold hold = postmaster_hold();

	if (hold == HOLD_NONE || worker->steward.state == STEWARD_CLONING)
		return;
	/* A little space is enough for recovery, even if a clone would need more. */
	if (hold != HOLD_FOR_CLONE || (disk_is_full(2) && !worker->facts.needs_room))
		primary_set_trouble(postmaster_explain_hold());
	if (postmaster_should_end_hold())
		restart(SIGQUIT, "to retry its recovery");
}

/* Returns whether the state has changed. */
static bool take_step(StewardWorker *worker, const struct control *control, bool may_submit)
{
	enum steward_state before = worker->steward.state;
	struct control_command command;
	enum steward_action action;
	struct term_lease *lease;
	bool has_command;
	uint64 heard_ms;

	gather_facts(worker, control);
	lease = primary_lock_lease();
	action = steward_step(&worker->steward, lease, &worker->facts);
	has_command = may_submit && worker->steward.state == before &&
				  steward_command(&worker->steward, lease, &worker->facts, &command);
	heard_ms = lease->heard_ms;
	primary_unlock_lease();
	act(worker, action);
	pg_atomic_write_u32(&physical_board->is_cloning, worker->steward.state == STEWARD_CLONING);
	if (has_command)
		(void) physical_post(MAILBOX_STEWARD, &command);
	publish_term(worker, heard_ms);
	if (worker->steward.state != before)
		copy_wake_checker();
	return worker->steward.state != before;
}

static long take_turn(void *state, bool has_new_settings)
{
	StewardWorker *worker = state;
	const struct steward *steward = &worker->steward;
	/* This is read first, so that the control state includes the last command. */
	bool may_submit = !physical_is_posted(MAILBOX_STEWARD);
	const struct control *control = physical_read_control();
	bool is_settling;

	if (may_exit(worker) || (control->term == 0 && ShutdownRequestPending))
		return WORKER_DONE;
	if (boot_clock_ms() > worker->reminded_ms + REMINDER_MS &&
		pg_atomic_read_u32(&paxos_shared->consensus_procno) == (uint32) NO_PROC)
	{
		workers_remind_postmaster();
		worker->reminded_ms = boot_clock_ms();
	}
	if (control->term == 0)
		return TURN_MS;
	adopt_node_file(control);
	if (take_step(worker, control, may_submit))
		return 0;
	explain_wait(worker);
	end_hold_in_time(worker);
	is_settling = boot_clock_ms() < Max(steward->entered_ms, steward->term_ms) + worker->facts.timeout_ms;
	if (steward->state == STEWARD_FOLLOWING && worker->facts.position.timeline != steward->term)
		help_past_fork(worker);
	/* A sender ignores acknowledgments until it has caught up, and may then have nothing more to send. */
	if (steward->state == STEWARD_FOLLOWING && worker->facts.is_streaming && is_settling)
		WalRcvForceReply();
	return is_settling || steward->state == STEWARD_DRAINING ? BUSY_TURN_MS : TURN_MS;
}

void paxoskv_steward_main(Datum argument)
{
	static StewardWorker worker;

	worker_start(NULL);
	pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
	/* An action may have been left half done. */
	if (pg_atomic_exchange_u32(&physical_board->has_steward_run, 1) != 0)
		restart(SIGQUIT, "because its steward has failed");
	primary_attach_steward();
	(void) prctl(PR_SET_CHILD_SUBREAPER, 1);
	/* The postmaster has removed the link that it had at first. */
	timelines_block_promotion();
	worker_loop(take_turn, &worker);
	stop_clone(&worker);
}
