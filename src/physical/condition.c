/*
 * condition.c - measures this node's streaming and archiving for its vitals, and reads the other members' condition off the control state.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "common/string.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/varlena.h"

#include "base/host_port.h"
#include "pg_compat.h"
#include "physical/access.h"
#include "physical/board.h"
#include "physical/condition.h"
#include "physical/disk_space.h"
#include "physical/replay.h"
#include "physical/slots.h"
#include "physical/unreadable.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"

#define ARCHIVE_STATUS XLOGDIR "/archive_status"
#define ARCHIVE_CHECK_MS 1000
#define ARCHIVE_STALL_S 60
/* Samples are a sixteenth of the lag apart, so these cover hours. */
#define LAG_SAMPLES 128

/* ---------------------------------------------------------------- this node */

/* Returns how long ago the primary reported the oldest position that this node has not replayed. */
static uint64 measure_lag(uint64 target, uint64 replayed)
{
	static struct
	{
		uint64 lsn;
		uint64 ms;
	} samples[LAG_SAMPLES];
	static int n = 0;
	uint64 now_ms = clock_ms();
	uint64 lag_ms;

	while (n > 0 && (samples[0].lsn <= replayed || samples[0].lsn > target))
		memmove(samples, samples + 1, --n * sizeof(samples[0]));
	lag_ms = n > 0 ? now_ms - samples[0].ms : 0;
	if (target > replayed && n < LAG_SAMPLES && (n == 0 || now_ms > samples[n - 1].ms + lag_ms / 16))
	{
		samples[n].lsn = target;
		samples[n++].ms = now_ms;
	}
	return lag_ms >= REPORTED_LAG_MIN_MS ? lag_ms : 0;
}

/* The lag starts at zero with the server, however long the backlog is, so it counts only once the node has caught up. */
static uint32 measure_standby(uint64 *lag_ms)
{
	static bool has_caught_up = false;
	static uint64 streamed_ms = 0;
	const struct control *control = physical_read_control();
	int place = control_place(control, (uint32) paxoskv_node_id);
	TimeLineID timeline;
	XLogRecPtr replayed = GetXLogReplayRecPtr(&timeline);
	uint64 now_ms = clock_ms();
	bool streams;

	if (paxoskv_witness)
	{
		struct wal_position stored = physical_stored_position();

		timeline = stored.timeline;
		replayed = stored.lsn;
	}
	SpinLockAcquire(&physical_board->receiver.mutex);
	if (physical_board->receiver.is_streaming)
		streamed_ms = now_ms;
	SpinLockRelease(&physical_board->receiver.mutex);
	/* U11: every change of the voters makes all standbys reconnect, which is no fault unless it lasts. */
	streams = streamed_ms != 0 && now_ms <= streamed_ms + (uint64) paxoskv_election_timeout &&
			  timeline == control->term && place >= 0;
	*lag_ms = measure_lag(control_primary_lsn(control), replayed);
	/* A node with failing storage never reports that it is ready. */
	has_caught_up = streams && (has_caught_up || control_has_flag(control, place, REPORT_IS_READY) ||
								(storage_is_failing() && replayed >= control_primary_lsn(control)));
	if (streams)
		return has_caught_up ? VITAL_STREAMS : VITAL_STREAMS | VITAL_CATCHES_UP;
	return pg_atomic_read_u32(&physical_board->is_cloning) != 0 ? VITAL_CLONES : 0;
}

static bool has_unarchived_file(pg_time_t ready_since)
{
	DIR *directory = AllocateDir(ARCHIVE_STATUS);
	struct stat status;
	bool found = false;

	for (struct dirent *entry;
		 !found && (entry = ReadDirExtended(directory, ARCHIVE_STATUS, DEBUG1)) != NULL;)
		found = pg_str_endswith(entry->d_name, ".ready") &&
				stat(psprintf(ARCHIVE_STATUS "/%s", entry->d_name), &status) == 0 &&
				status.st_mtime <= ready_since;
	(void) FreeDir(directory);
	return found;
}

/*
 * The statistics can outlast a restart, and their timestamps lie in the future after the clock was set back.  So this goes by changes of
 * their counters since the promotion.  Those miss a command that hangs, is killed or cannot be found, which shows only in the files that wait.
 */
static bool archiving_fails(void)
{
	static PgStat_ArchiverStats seen;
	static uint64 checked_ms = 0;
	static uint64 archived_ms = 0;
	static bool has_failed = false;
	static bool fails = false;
	PgStat_ArchiverStats stats;

	if (!XLogArchivingActive() || clock_ms() < checked_ms + ARCHIVE_CHECK_MS)
		return fails;
	stats = *pgstat_fetch_stat_archiver();
	pgstat_clear_snapshot();
	if (checked_ms == 0)
		seen = stats;
	if (stats.stat_reset_timestamp != seen.stat_reset_timestamp)
		seen = (PgStat_ArchiverStats){0};
	checked_ms = clock_ms();
	if (stats.archived_count != seen.archived_count)
	{
		archived_ms = checked_ms;
		has_failed = stats.failed_count > seen.failed_count &&
					 stats.last_failed_timestamp > stats.last_archived_timestamp;
	}
	else
		has_failed |= stats.failed_count > seen.failed_count;
	seen = stats;
	if (has_failed)
		fails = has_unarchived_file(PG_INT64_MAX);
	else
		fails = checked_ms >= archived_ms + ARCHIVE_STALL_S * 1000 &&
				has_unarchived_file(time(NULL) - ARCHIVE_STALL_S);
	return fails;
}

/* This worker holds the node's own slot, so that is active.  A copy follows its original. */
static void measure_slots(void)
{
	XLogRecPtr end = RecoveryInProgress() ? GetXLogReplayRecPtr(NULL) : GetFlushRecPtr(NULL);
	const char *idle = "";
	ListCell *cell;

	foreach (cell, slots_list())
	{
		const ReplicationSlot *slot = lfirst(cell);
		XLogRecPtr kept = slot->data.restart_lsn;

		if (slot->active_pid == 0 && !(RecoveryInProgress() && slots_is_shared(slot)) &&
			!compat_slot_is_invalid(slot) && kept != InvalidXLogRecPtr &&
			kept + (uint64) max_wal_size_mb * 1024 * 1024 < end)
			idle = NameStr(slot->data.name);
	}
	pg_atomic_write_u64(&paxos_shared->state.vitals.slots, slots_digest());
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(paxos_shared->state.vitals.idle_slot, idle, NAMEDATALEN);
	LWLockRelease(paxos_shared->status_lock);
}

/* A standby streams even with the default of listen_addresses.  Behind paxoskv.sql_address there may be a proxy on this machine. */
static bool listens_locally(void)
{
	struct host_port own = host_port_parse(term_own_sql_address());
	bool is_enough = paxoskv_sql_address[0] != '\0' || host_is_loopback(pnstrdup(own.host, own.host_length));
	List *hosts;
	ListCell *cell;

	(void) SplitGUCList(pstrdup(ListenAddresses), ',', &hosts);
	foreach (cell, hosts)
		if (is_enough || !host_is_loopback(lfirst(cell)))
			return false;
	return own.host_length > 0;
}

void condition_measure(void)
{
	VitalsBoard *board = &paxos_shared->state.vitals;
	uint32 vitals = listens_locally() ? VITAL_LISTENS_LOCALLY : 0;
	uint64 lag_ms = 0;

	if (RecoveryInProgress())
	{
		vitals |= measure_standby(&lag_ms) | (replay_is_held() ? VITAL_REPLAY_BLOCKED : 0) |
				  (replay_is_delayed() ? VITAL_DELAYS : 0);
		vitals_measure();
	}
	else if (archiving_fails())
		vitals |= VITAL_ARCHIVING_FAILS;
	vitals |= access_own_vitals(physical_read_control());
	if (disk_refuses_writes())
		vitals |= VITAL_REFUSES_WRITES;
	if (unreadable_prevents_clones())
		vitals |= VITAL_HAS_UNREADABLE_FILE;
	measure_slots();
	pg_atomic_write_u32(&board->physical, vitals);
	pg_atomic_write_u64(&board->replay_lag_ms, lag_ms);
	pg_atomic_write_u64(&board->term_keeper_ms, clock_ms());
}

/* ---------------------------------------------------------------- any member */

static MemberState state_of(const struct control *control, int place, uint32 vitals)
{
	const struct control_report *report = &control->nodes[place].report;
	bool is_witness = (control_witnesses(control) >> place & 1) != 0;

	if (vitals == 0 || (physical_live_places(control) >> place & 1) == 0)
		return MEMBER_DOWN;
	if (control->config.members[place].node_id == control->primary_id)
		return MEMBER_PRIMARY;
	if ((vitals & VITAL_CLONES) != 0)
		return MEMBER_CLONING;
	if ((vitals & VITAL_DELAYS) != 0)
		return MEMBER_DELAYED;
	if ((vitals & VITAL_STREAMS) != 0 && control->primary_id != 0 &&
		!control_has_flag(control, place, REPORT_IS_CUT_OFF))
		return (vitals & VITAL_CATCHES_UP) != 0 ? MEMBER_CATCHING_UP
			   : is_witness                     ? MEMBER_WITNESS
												: MEMBER_STREAMING;
	/* Without a primary to clone, the cluster may be waiting for this node's vote. */
	if (control->primary_id == 0 && control_has_flag(control, place, REPORT_IS_DAMAGED))
		return MEMBER_LOST_WAL;
	/* Only a node that is fenced knows what it has. */
	if (is_witness || !control_has_flag(control, place, REPORT_VOTES | REPORT_IS_DAMAGED) ||
		control_has_flag(control, place, REPORT_IS_REPLACEABLE))
		return MEMBER_WAITING;
	if (report->system_id == 0)
		return MEMBER_FOREIGN_DATA;
	return control_has_flag(control, place, REPORT_IS_DAMAGED) ? MEMBER_LOST_WAL : MEMBER_WAITING;
}

WalMember condition_of_member(uint32 node_id, uint32 vitals)
{
	const struct control *control = physical_read_control();
	int place = control_place(control, node_id);
	uint64 end = control_primary_lsn(control);
	const struct control_node *node;
	MemberState state;

	if (place < 0)
		return (WalMember){.state = vitals != 0 ? MEMBER_WAITING : MEMBER_DOWN};
	node = &control->nodes[place];
	state = state_of(control, place, vitals);
	return (WalMember){
		.state = state,
		.is_witness = (node->report.flags & REPORT_IS_WITNESS) != 0,
		.acknowledges = (state == MEMBER_CLONING ? control_has_flag(control, place, REPORT_STORES_WAL)
												 : state >= MEMBER_PRIMARY && state <= MEMBER_CATCHING_UP) &&
						(node->report.flags & REPORT_IS_OUT_OF_ROOM) == 0,
		.is_out_of_room = (node->report.flags & REPORT_IS_OUT_OF_ROOM) != 0,
		.votes = ((control->voters.places & control->next_voters.places) >> place & 1) != 0 &&
				 !term_node_is_unwanted(node_id),
		.is_incomplete = (node->report.flags & REPORT_IS_INCOMPLETE) != 0,
		.has_checksums = (node->report.flags & REPORT_HAS_CHECKSUMS) != 0 && node->report.system_id != 0,
		.lacks_checksums = (node->report.flags & REPORT_LACKS_CHECKSUMS) != 0 && node->report.system_id != 0,
		.has_position = end != 0 && node->floor.lsn != 0 && node->report.keep_lsn != 0,
		.lag_bytes =
			end - Min(end, node->report.position.lsn != 0 ? node->report.position.lsn : node->floor.lsn),
		.retained_bytes = end - Min(end, node->report.keep_lsn),
		.sql_address = node->report.address,
		.login_obstacle = node_id != control->primary_id
							  ? access_obstacle(control, physical_live_places(control), node_id)
							  : NULL};
}
