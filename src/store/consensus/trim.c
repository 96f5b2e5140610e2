/*
 * trim.c - T2: the log's old segments go, once the table holds durably what is in them.
 *
 * By itself the worker keeps the newest paxoskv.log_retention for nodes that were away, and whatever the table does not
 * hold durably, as the apply worker says (apply/flush.h), or no majority of the nodes has applied.  paxos_trim() keeps
 * only the latter and what connected nodes have not applied yet.  Files go a few at a time, so that heartbeats are
 * never late because of them.  More is kept for members, clones and archives that are behind (T8).
 */
#include "postgres.h"

#include <sys/statvfs.h>
#include <time.h>

#include "miscadmin.h"

#include "libs/command/retention.h"
#include "paxos/quorum.h"
#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

/* How often to look whether the log is too long; and while files are going. */
#define LOOK_MS 100
#define DROP_MS 20
/* How long paxos_trim() waits for apply and for connected nodes. */
#define ASKED_WAIT_MIN_MS 1000
#define ASKED_WAIT_MAX_MS 3000
/* After a restart, a member has this long to tell this node what it needs. */
#define STARTUP_WAIT_MS 10000
/* A member is reported once it holds this many times paxoskv.log_retention. */
#define FAR_BEHIND_FACTOR 4
/* The limit for an archiver that has stopped, unless paxoskv.max_archive_retention is set. */
#define STOPPED_ARCHIVE_BYTES (UINT64CONST(4) << 30)
/* How long a damaged log waits for the others' help before it begins behind what the table holds. */
#define DAMAGE_WAIT_MS 5000

struct Trimming
{
	uint64 due_ms;
	/* paxos_trim(): the first "answering" of those that wait; 0: none is under way */
	uint32 answering;
	uint64 asked_slot; /* it would have the log begin behind this one */
	uint64 until_ms;
	bool was_damaged;        /* what that left beside the log goes when it is healed */
	uint64 damaged_until_ms; /* is waited for help; 0: not damaged */
	uint64 started_ms;
	/* These are indexed like the peers.  After a change of members, a stale claim lasts for the grace period at most. */
	struct retention_member members[PAXOS_MAX_MEMBERS];
	struct log_limit out_of_room;
	struct log_limit far_behind;
};

/* ---------------------------------------------------------------- what may go */

/* Evidence, or what another node's table is to replace, stays. */
static bool is_held(ConsensusWorker *consensus)
{
	return consensus->status.damage.damaged || pg_atomic_read_u32(&paxos_shared->state.diverged) != 0 ||
		   paxos_shared->state.logs.lost.first != 0 || plog_restoring(consensus->log) != 0;
}

/* The table holds durably everything through this slot. */
static uint64 durably_applied(ConsensusWorker *consensus)
{
	return Min(state_machine->position(consensus).flushed, Min(consensus->applied, consensus->chosen));
}

/* What nodes that are connected have applied, as far as their heartbeats told. */
static uint64 applied_by_connected(ConsensusWorker *consensus)
{
	uint64 slot = UINT64_MAX;

	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];

		if (peer->connected && peer->node_id != (uint32) paxoskv_node_id && !state_diverged(peer->node_id))
			slot = Min(slot, peer->applied);
	}
	return slot;
}

/*
 * What a majority of the voters has applied, as far as this node knows.  A log that drops more leaves the rest to one
 * table: with that lost, another node may have the entries and can't know any more that they are the chosen ones (T2).
 */
static uint64 applied_by_majority(ConsensusWorker *consensus)
{
	uint64 applied[PAXOS_MAX_MEMBERS];
	uint32 n = 0;

	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];

		if (consensus->config.members[i].learner)
			continue;
		if (peer->node_id == (uint32) paxoskv_node_id)
			applied[n++] = durably_applied(consensus);
		else
			applied[n++] = state_diverged(peer->node_id) ? 0 : peer->applied;
	}
	return n > 0 ? quorum_applied(applied, quorums_of(&consensus->config)) : 0;
}

/* What the log may let go of, whatever is to be retained. */
static uint64 dispensable(ConsensusWorker *consensus)
{
	/* The apply worker can raise both at any time, and Min() evaluates its arguments twice. */
	uint64 own = durably_applied(consensus);
	uint64 by_majority = applied_by_majority(consensus);

	return Min(own, by_majority);
}

/*
 * The segment that is written to is hardly begun at times, so it does not count.  The setting's least value is several
 * times what is under way to followers that are up to date.
 */
static uint64 bytes_to_keep(ConsensusWorker *consensus)
{
	return ((uint64) paxoskv_log_retention << 20) + consensus->log_options.segment_bytes;
}

/* ---------------------------------------------------------------- trimming */

/* Lets the log begin there, and some of the files before it go.  False: there are more. */
static bool begin_with(ConsensusWorker *consensus, uint64 first_slot)
{
	struct plog_error error;
	enum plog_code code;

	if (first_slot <= consensus->status.first_slot && !plog_has_dead_segments(consensus->log))
		return true;
	first_slot = Max(first_slot, consensus->status.first_slot);
	code = plog_trim(consensus->log, first_slot, &error);
	if (code != PLOG_OK && code != PLOG_NO_SPACE)
		consensus_log_failed(consensus, &error);
	/* Without space for saying so the log begins there all the same, until this life's end. */
	if (first_slot > consensus->status.first_slot)
	{
		host_note_input(consensus, "trimmed");
		paxos_trimmed(consensus->core, first_slot);
		host_pump_writes(consensus);
		consensus->status.first_slot = first_slot;
	}
	consensus->status_due = true;
	return code != PLOG_OK || !plog_has_dead_segments(consensus->log);
}

static void report_fsync(ConsensusWorker *consensus)
{
	if (consensus->trim_prevented)
		return;
	consensus->trim_prevented = true;
	ereport(
		LOG,
		(errmsg("paxoskv log is not trimmed, because fsync is or was off"),
		 errdetail("A crash could lose applied writes from the database, leaving the log as the only copy."),
		 errhint("Turn fsync on and restart the server.")));
}

/* T8: returns the size to which the log may grow for readers that are behind. */
static uint64 room_bytes(ConsensusWorker *consensus)
{
	struct statvfs disk;

	if (statvfs(consensus->log_directory, &disk) != 0)
		return bytes_to_keep(consensus);
	return retention_room(plog_bytes(consensus->log), (uint64) disk.f_bavail * disk.f_frsize);
}

/* Returns the first slot to keep for a member or a clone. */
static uint64 first_within_room(ConsensusWorker *consensus, uint64 wanted, uint64 needed, const char *reader)
{
	uint64 first_slot;

	if (needed >= wanted)
		return wanted;
	first_slot =
		retention_first_slot(wanted, needed, plog_retained_from(consensus->log, room_bytes(consensus)));
	if (first_slot > Max(needed, consensus->status.first_slot) &&
		log_limit_pass(&consensus->trim->out_of_room, consensus->now_ms, NULL))
		ereport(
			WARNING,
			(errmsg("paxoskv is trimming log entries that %s may still need", reader),
			 errdetail("The log takes more space than is left free on its disk."),
			 errhint("Enlarge the disk, or reduce the write load until the node has caught up. If the node "
					 "is stuck, repair or stop it.")));
	return first_slot;
}

/* The heartbeats of a member that is still in an earlier epoch are not recorded. */
static bool is_live(ConsensusWorker *consensus, const struct paxos_peer_status *peer)
{
	return peer->connected &&
		   ((peer->epoch != 0 && peer->epoch < consensus->status.epoch) ||
			consensus->now_ms < peer->last_heard_ms + 2 * (uint64) paxoskv_election_timeout);
}

static void warn_if_far_behind(ConsensusWorker *consensus, uint64 needed, const char *reader)
{
	uint64 megabytes = plog_bytes_from(consensus->log, Max(needed, consensus->status.first_slot)) >> 20;

	if (megabytes > FAR_BEHIND_FACTOR * (uint64) paxoskv_log_retention &&
		consensus->now_ms >= consensus->trim->started_ms + STARTUP_WAIT_MS &&
		log_limit_pass(&consensus->trim->far_behind, consensus->now_ms, NULL))
		ereport(WARNING,
				(errmsg("paxoskv is keeping %llu MB of log for %s", (unsigned long long) megabytes, reader),
				 errdetail("The log grows until that node catches up, or until it takes more space than is "
						   "left free on its disk."),
				 errhint("Check paxos_status() on that node. If it is stuck, repair or stop it.")));
}

static uint64 first_for_members(ConsensusWorker *consensus, uint64 wanted)
{
	uint64 lowest = RETENTION_NOTHING;
	char reader[32] = "";

	for (uint32 i = 0; i < consensus->status.n_peers; i++)
	{
		const struct paxos_peer_status *peer = &consensus->status.peers[i];
		uint64 needed;

		if (peer->node_id == (uint32) paxoskv_node_id || consensus->config.members[i].leaving)
			continue;
		needed = retention_member_needs(&consensus->trim->members[i], is_live(consensus, peer), peer->applied,
										wanted, consensus->now_ms);
		if (peer->last_heard_ms == 0 && consensus->now_ms < consensus->trim->started_ms + STARTUP_WAIT_MS)
			needed = 1;
		if (needed >= lowest)
			continue;
		lowest = needed;
		snprintf(reader, sizeof(reader), "node %u", peer->node_id);
	}
	if (lowest <= wanted)
		warn_if_far_behind(consensus, lowest, reader);
	return first_within_room(consensus, wanted, lowest, reader);
}

static uint64 needed_if_active(pg_atomic_uint64 *position)
{
	uint64 needed = pg_atomic_read_u64(position);
	bool is_active = (uint64) time(NULL) < pg_atomic_read_u64(&paxos_shared->backup.active_until);

	return needed != 0 && is_active ? needed : RETENTION_NOTHING;
}

/* Z4: returns the first slot to keep for archives, and for clones, which report like them. */
static uint64 first_for_archives(ConsensusWorker *consensus, uint64 wanted)
{
	BackupBoard *board = &paxos_shared->backup;
	uint64 needed = pg_atomic_read_u64(&board->first_unarchived);
	uint64 first_slot =
		first_within_room(consensus, wanted, needed_if_active(&board->first_for_clones), "a clone");
	uint64 limit;

	if (needed == 0 || needed >= first_slot)
		return first_slot;
	if (paxoskv_max_archive_retention >= 0)
		limit = (uint64) paxoskv_max_archive_retention << 20;
	else
	{
		limit = STOPPED_ARCHIVE_BYTES;
		first_slot = retention_first_slot(first_slot, needed_if_active(&board->first_for_archivers),
										  plog_retained_from(consensus->log, room_bytes(consensus)));
	}
	first_slot = retention_first_slot(first_slot, needed, plog_retained_from(consensus->log, limit));
	if (first_slot > needed && consensus->status.first_slot <= needed)
		ereport(WARNING,
				(errmsg("paxoskv is trimming log entries that have not been archived, from slot %llu on",
						(unsigned long long) needed),
				 errdetail("The log has outgrown paxoskv.max_archive_retention."),
				 errhint("Start the archiver, or remove the archive with paxos_archive_drop(). View "
						 "paxoskv.archives shows "
						 "which one is behind.")));
	return first_slot;
}

/* By itself.  False: more is to go. */
static bool trim_to_retention(ConsensusWorker *consensus)
{
	uint64 keep = bytes_to_keep(consensus);
	uint64 first_slot;

	if (consensus->trim->was_damaged)
	{
		consensus->trim->was_damaged = false;
		(void) begin_with(consensus, consensus->status.first_slot);
	}
	if (plog_bytes(consensus->log) <= keep)
		return true;
	if (pg_atomic_read_u32(&paxos_shared->fsync_was_off) != 0)
	{
		report_fsync(consensus);
		return true;
	}
	first_slot = Min(plog_retained_from(consensus->log, keep), dispensable(consensus) + 1);
	first_slot = first_for_members(consensus, first_slot);
	return begin_with(consensus, first_for_archives(consensus, first_slot));
}

/* D7: entries that rotted, of which no other node has a copy. */
static bool misses_for_good(ConsensusWorker *consensus)
{
	return consensus->status.missing_through != 0 && consensus->status.missing_everywhere;
}

/* ... are not needed where the table holds durably what was in them: the log begins behind them then. */
static void trim_past_missing(ConsensusWorker *consensus)
{
	uint64 through = consensus->status.missing_through;

	if (pg_atomic_read_u32(&paxos_shared->fsync_was_off) != 0 && formation_alone(&consensus->formation))
		consensus_stay_dormant(consensus, "damaged", ADMIT_DORMANT, ERRCODE_DATA_CORRUPTED,
							   "the log is corrupt",
							   "The unreadable entries have been applied, but might not be durable, because "
							   "fsync is or was off.",
							   "Turn fsync on, restart the server, and check its disk.");
	if (durably_applied(consensus) < through)
	{
		shmem_ask_for_flush();
		return;
	}
	ereport(
		LOG,
		(errmsg(
			 "paxoskv log was trimmed through slot %llu, because no node has a copy of the corrupt entries",
			 (unsigned long long) through),
		 errdetail("The trimmed entries have already been applied to the database.")));
	(void) begin_with(consensus, through + 1);
	status_refresh(consensus, true);
}

/*
 * D7: a damaged log is healed by a Sync from behind what of it is surely whole, and the others' logs may not reach back
 * that far any more.  What the table holds durably the log may begin behind.  No file goes while it is damaged.
 */
static void outgrow_damage(ConsensusWorker *consensus)
{
	const struct paxos_damage *damage = &consensus->status.damage;
	uint64 slot = durably_applied(consensus);
	struct plog_error error;
	enum plog_code code;

	if (!damage->damaged)
		consensus->trim->damaged_until_ms = 0;
	else if (consensus->trim->damaged_until_ms == 0)
		consensus->trim->damaged_until_ms = consensus->now_ms + DAMAGE_WAIT_MS;
	if (!damage->damaged || consensus->now_ms < consensus->trim->damaged_until_ms ||
		pg_atomic_read_u32(&paxos_shared->state.diverged) != 0 || plog_restoring(consensus->log) != 0 ||
		pg_atomic_read_u32(&paxos_shared->fsync_was_off) != 0)
		return;
	if (damage->lowest_written > slot && consensus->status.durable_end >= slot)
		return;
	host_pump_writes(consensus);
	code = plog_trim(consensus->log, slot + 1, &error);
	if (code != PLOG_OK && code != PLOG_NO_SPACE) /* it begins there all the same, as above */
		consensus_log_failed(consensus, &error);
	ereport(LOG, (errmsg("paxoskv log was trimmed through slot %llu to discard corrupt entries",
						 (unsigned long long) slot),
				  errdetail("The trimmed entries have already been applied to the database.")));
	host_note_input(consensus, "outgrown");
	paxos_trimmed(consensus->core, slot + 1);
	host_pump_writes(consensus);
	status_refresh(consensus, true);
}

/* ---------------------------------------------------------------- paxos_trim() */

static void begin_answering(ConsensusWorker *consensus)
{
	uint64 wait_ms = Min(Max(ASKED_WAIT_MIN_MS, (uint64) paxoskv_election_timeout), ASKED_WAIT_MAX_MS);

	consensus->trim->answering = requests_trims_waiting(consensus);
	consensus->trim->asked_slot = consensus->applied;
	consensus->trim->until_ms = consensus->now_ms + wait_ms;
	/* Without that it would be known a moment later, too: the server flushes by itself. */
	shmem_ask_for_flush();
}

/* Trims for those that asked, once what they asked for can go, or it is not worth the wait. */
static bool trim_as_asked(ConsensusWorker *consensus)
{
	uint64 slot;

	if (consensus->trim->answering == 0)
		begin_answering(consensus);
	slot = dispensable(consensus);
	slot = Min(slot, applied_by_connected(consensus));
	if (slot < consensus->trim->asked_slot && consensus->now_ms < consensus->trim->until_ms)
		return false;
	if (!is_held(consensus) && !begin_with(consensus, first_for_archives(consensus, slot + 1)))
		return false;
	status_refresh(consensus, true);
	status_publish(consensus, true);
	requests_answer_trims(consensus, consensus->trim->answering, consensus->status.first_slot);
	consensus->trim->answering = 0;
	return requests_trims_waiting(consensus) == 0;
}

/* ---------------------------------------------------------------- step */

void trim_step(ConsensusWorker *consensus)
{
	bool all = true;

	consensus->trim->was_damaged |= consensus->status.damage.damaged;
	if (consensus->core == NULL)
	{
		/* A cluster of one before its first command: there is nothing yet; others were refused. */
		if (consensus->admission == ADMIT)
			requests_answer_trims(consensus, requests_trims_waiting(consensus), 1);
		return;
	}
	if (consensus->now_ms < consensus->trim->due_ms &&
		(consensus->trim->answering != 0 || requests_trims_waiting(consensus) == 0))
		return;
	/* It writes, and would stand still with a disk that does: its turn comes before the next sync. */
	if (consensus->sync_begun_ms != 0)
		return;
	if (misses_for_good(consensus) && pg_atomic_read_u32(&paxos_shared->state.diverged) == 0 &&
		plog_restoring(consensus->log) == 0)
		trim_past_missing(consensus);
	outgrow_damage(consensus);
	if (!is_held(consensus))
		all = trim_to_retention(consensus);
	if (requests_trims_waiting(consensus) > 0)
		all &= trim_as_asked(consensus);
	else
		consensus->trim->answering = 0; /* they were refused meanwhile */
	consensus->trim->due_ms = consensus->now_ms + (all ? LOOK_MS : DROP_MS);
}

uint64 trim_next_deadline(ConsensusWorker *consensus)
{
	if (consensus->core == NULL || consensus->sync_begun_ms != 0)
		return UINT64_MAX;
	if (requests_trims_waiting(consensus) == 0 && !misses_for_good(consensus) &&
		plog_bytes(consensus->log) <= bytes_to_keep(consensus))
		return UINT64_MAX;
	return consensus->trim->due_ms;
}

void trim_start(ConsensusWorker *consensus)
{
	consensus->trim = consensus_part(consensus->trim, sizeof(*consensus->trim));
	consensus->trim->started_ms = consensus->now_ms;
}
