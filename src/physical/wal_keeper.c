/*
 * wal_keeper.c - the background worker that retains WAL for the other members (U19), and does whatever else may have to wait for a disk.
 *
 * Any node can become the primary, and has to have the WAL that the others then need.  So each keeps one replication slot of its own, at
 * the oldest position that any member has reported.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "postmaster/bgwriter.h"
#include "replication/slot.h"
#include "replication/walreceiver.h"
#include "storage/ipc.h"

#include "base/log_limit.h"
#include "pg_compat.h"
#include "physical/apply_delay.h"
#include "physical/archiving.h"
#include "physical/board.h"
#include "physical/condition.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/freshness.h"
#include "physical/member_guard.h"
#include "physical/node_file.h"
#include "physical/outsiders.h"
#include "physical/postmaster.h"
#include "physical/rejoin.h"
#include "physical/replay.h"
#include "physical/runaways.h"
#include "physical/senders.h"
#include "physical/slots.h"
#include "physical/term/term.h"
#include "store/apply/log_segments.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/vitals.h"
#include "store/shared/workers.h"

#define TURN_MS 200
#define NOTE_SYNC_MS 1000
/* The sessions get this long to move to a new primary, before its first checkpoint may compete with them for the disk. */
#define FIRST_CHECKPOINT_MS 5000
/* The WAL that is retained takes no more than this share of the space that would be free without it. */
#define DISK_SHARE_DIVISOR 3

typedef struct WalKeeper
{
	uint64 synced_ms;
	struct log_limit give_ups;
} WalKeeper;

/* ---------------------------------------------------------------- the slot */

/* Holding the slot keeps users from dropping it.  If PostgreSQL invalidates it, it terminates this worker first. */
static void acquire_slot(void)
{
	ReplicationSlot *slot = SearchNamedReplicationSlot(SLOT_NAME, true);

	if (slot != NULL && !compat_slot_is_invalid(slot) && slot->data.restart_lsn != InvalidXLogRecPtr)
	{
		compat_acquire_slot(SLOT_NAME);
		return;
	}
	if (slot != NULL)
		ReplicationSlotDrop(SLOT_NAME, true);
	compat_create_slot(SLOT_NAME, RS_PERSISTENT);
	ReplicationSlotReserveWal();
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
}

/* Staying below max_slot_wal_keep_size saves the slot from invalidation, which would give up the WAL of all members at once. */
static uint64 slot_limit(void)
{
	return max_slot_wal_keep_size_mb >= 0 ? (uint64) max_slot_wal_keep_size_mb * 1024 * 1024 / 4 * 3
										  : PG_UINT64_MAX;
}

static uint64 retention_limit(uint64 retained)
{
	return Min(slot_limit(), disk_room(XLOGDIR) / DISK_SHARE_DIVISOR + retained / DISK_SHARE_DIVISOR);
}

/*
 * U38: returns the position up to which WAL may be given up as far as the archive is concerned.  A node that is down can clone, but a gap in
 * the archive is for good.  So a standby gives up unarchived WAL only when its disk is nearly full, and only if the primary has written
 * that WAL itself, and so certainly has it.
 */
static XLogRecPtr archive_floor(const struct control *control, XLogRecPtr kept, XLogRecPtr end)
{
	XLogRecPtr floor = control->archived_lsn;

	if (floor == 0)
		return end;
	if (RecoveryInProgress() && control->is_established && !archiving_has_earlier_wal(control))
		floor = Max(floor, kept + disk_lacks_wal_bytes());
	return Max(floor, end - Min(end, slot_limit()));
}

/* The slot never moves back, because a running checkpoint would then invalidate it.  The next checkpoint saves it. */
static void advance_slot(WalKeeper *keeper, XLogRecPtr own_redo)
{
	const struct control *control = physical_read_control();
	XLogRecPtr end = RecoveryInProgress() ? GetXLogReplayRecPtr(NULL) : GetFlushRecPtr(NULL);
	XLogRecPtr kept = MyReplicationSlot->data.restart_lsn;
	XLogRecPtr wanted = Max(kept, Min(control_keep_lsn(control), own_redo));
	uint64 limit = retention_limit(end > kept ? end - kept : 0);
	XLogRecPtr given_up = physical_is_current(control)
							  ? Min(end - Min(end, limit), archive_floor(control, kept, end))
							  : end - Min(end, slot_limit());

	pg_atomic_write_u64(&paxos_shared->state.vitals.wal_limit, limit);
	if (given_up > wanted)
	{
		if (given_up <= own_redo && log_limit_pass(&keeper->give_ups, clock_ms(), NULL))
			ereport(
				LOG,
				(errmsg("paxoskv is giving up WAL that another node still needs"),
				 errdetail("It would exceed \"max_slot_wal_keep_size\", or a third of the free disk space. "
						   "That node will clone the primary.")));
		wanted = given_up;
	}
	if (wanted == kept)
		return;
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->data.restart_lsn = wanted;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotMarkDirty();
	ReplicationSlotsComputeRequiredLSN();
}

static void retain_wal(WalKeeper *keeper)
{
	TimeLineID timeline;
	XLogRecPtr redo;

	GetOldestRestartPoint(&redo, &timeline);
	pg_atomic_write_u64(&physical_board->keep_lsn, redo);
	if (MyReplicationSlot == NULL)
		acquire_slot();
	advance_slot(keeper, redo);
	disk_free_wal(redo);
	slots_hold_catalogs();
}

/* U39: the startup process has loaded neither the slots nor a backup label, so this is safe only if there are none but our own. */
static void free_wal_for_recovery(void)
{
	const struct control *control = physical_read_control();
	List *slots = file_names_in("pg_replslot");
	TimeLineID timeline;
	XLogRecPtr redo;

	GetOldestRestartPoint(&redo, &timeline);
	if (physical_is_current(control) && EnableHotStandby && !file_exists(BACKUP_LABEL_FILE) &&
		(slots == NIL || (list_length(slots) == 1 && strcmp(linitial(slots), SLOT_NAME) == 0)))
		disk_free_wal(Min(redo, control_keep_lsn(control)));
}

/* ---------------------------------------------------------------- other chores */

/* Until that checkpoint, pg_control names the previous timeline, and pgBackRest refuses to take a backup.  PostgreSQL would spread it. */
static void hurry_first_checkpoint(void)
{
	static uint64 due_ms = 0;
	TimeLineID timeline;
	XLogRecPtr redo;

	if (due_ms == 0 && primary_active_term() != 0)
		due_ms = clock_ms() + FIRST_CHECKPOINT_MS;
	if (due_ms == 0 || clock_ms() < due_ms)
		return;
	due_ms = PG_UINT64_MAX;
	GetOldestRestartPoint(&redo, &timeline);
	if (timeline != GetWALInsertionTimeLine())
		RequestCheckpoint(CHECKPOINT_IMMEDIATE);
}

/* A fast shutdown ends this worker first, so it also calls this when it exits. */
static void note_shutdown(int code, Datum argument)
{
	pg_atomic_write_u32(&physical_board->is_stopping, server_is_stopping());
}

static long take_turn(void *state, bool has_new_settings)
{
	WalKeeper *keeper = state;
	const struct control *control = physical_read_control();

	disk_watch(control_lacks_room(control, senders_places(control)));
	if (!RecoveryInProgress())
		runaways_watch();
	freshness_measure();
	outsiders_note_safe_position();
	note_shutdown(0, (Datum) 0);
	if (!RecoveryInProgress() || HotStandbyActive())
		postmaster_note_running();
	if (slots_are_loaded() && (MyReplicationSlot != NULL || !disk_is_full(1) ||
							   SearchNamedReplicationSlot(SLOT_NAME, true) != NULL))
		retain_wal(keeper);
	else if (postmaster_hold() != HOLD_NONE)
		free_wal_for_recovery();
	archiving_follow();
	apply_delay_watch();
	replay_watch();
	condition_measure();
	hurry_first_checkpoint();
	if (postmaster_has_stale_settings())
	{
		ereport(LOG,
				(errmsg("paxoskv is restarting the server to adapt its settings to those of the primary")));
		postmaster_restart(SIGINT);
	}
	if (clock_ms() >= keeper->synced_ms + NOTE_SYNC_MS)
	{
		member_guard_repair();
		disk_keep_ballast();
		node_file_sync();
		rejoin_remove_abandoned_clone();
		keeper->synced_ms = clock_ms();
	}
	/* In other modes the apply worker does this, but it does not run on a standby. */
	return log_segments_prepare() ? 0 : TURN_MS;
}

void paxoskv_wal_keeper_main(Datum argument)
{
	static WalKeeper keeper;

	worker_start(NULL);
	/* Releasing a slot changes the process's entry in the ProcArray, so it has to have one. */
	InitProcessPhase2();
	before_shmem_exit(note_shutdown, (Datum) 0);
	worker_loop(take_turn, &keeper);
}
