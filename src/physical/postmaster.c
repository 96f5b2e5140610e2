/*
 * postmaster.c - starts every server as a standby, overrides its settings, and restarts it under the same process ID.
 *
 * A primary cannot turn into a standby without a restart, so the postmaster executes itself again (store/shared/restart.c).  It also does
 * that after failures that would otherwise end it.
 */
#include "postgres.h"

#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "access/twophase.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "replication/slot.h"
#include "replication/walsender.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "storage/pmsignal.h"
#include "utils/guc.h"
#include "utils/timestamp.h"

#include "base/physical_files.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/initial_sizes.h"
#include "physical/local_wal.h"
#include "physical/member_guard.h"
#include "physical/node_file.h"
#include "physical/postmaster.h"
#include "physical/rejoin.h"
#include "physical/repository.h"
#include "physical/reserve.h"
#include "physical/slots.h"
#include "physical/tablespaces.h"
#include "physical/timelines.h"
#include "physical/tunnel.h"
#include "store/shared/clock.h"
#include "store/shared/restart.h"
#include "store/shared/settings.h"
#include "store/shared/vitals.h"

/* Set in the environment of a postmaster that has restarted itself, followed by the name of a setting: the least value that it needs. */
#define RAISED "PAXOSKV_RAISED_"
#define POLL_MS 20
/* Longer than a relay probes the port; see has_backend_crashed(). */
#define CRASH_LINGER_MS 2000
#define FAILURE_PAUSE_MS 1000
/* The pause grows with each failure, so this many take ten seconds. */
#define FAILURES_MAX 4
/* How long recovery is held back before the next attempt, or the next remedy. */
#define HOLD_MS 30000
/* A clone that has not helped would only meet the same fault again, such as a missing library. */
#define CLONE_PAUSE_S 3600
/* A new postmaster has to write postmaster.pid before it loads this library, and exits for good if it cannot. */
#define RESTART_DISK_BYTES (1024 * 1024)

/* Outlasts the server's shared memory. */
typedef struct Restarts
{
	volatile bool has_run;
	pthread_mutex_t life;       /* see postmaster_is_alive() */
	volatile bool has_replayed; /* recovery has reached the end of the WAL */
} Restarts;

/* U39: what a postmaster tells the next one about its recovery. */
typedef struct Failures
{
	int count;        /* how often in a row recovery has failed before the end of the WAL */
	int lacked_space; /* whether the disk was full at the last of those */
	long cloned_s;    /* when a clone was last used as the remedy, by the boot clock; or 0 */
} Failures;

static Restarts *restarts;
static pthread_mutex_t life_while_held;
static int n_lives = 0;
static Failures failures;
static Hold hold = HOLD_NONE;
static uint64 held_ms;
static char missing_directory[MAXPGPATH];

/* ---------------------------------------------------------------- noticing the postmaster's death */

static void hold_life(void)
{
	pthread_mutexattr_t attributes;

	if (pthread_mutexattr_init(&attributes) != 0 ||
		pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED) != 0 ||
		pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST) != 0 ||
		pthread_mutex_init(&restarts->life, &attributes) != 0 || pthread_mutex_lock(&restarts->life) != 0)
		ereport(FATAL, (errmsg("could not create a robust mutex")));
	life_while_held = restarts->life;
}

/*
 * PostmasterIsAlive() relies on a signal, which can arrive after a waiting commit has seen the postmaster's pipe close.  Reading that pipe
 * for every statement would cost 1% of TPC-B.  The kernel marks the robust mutexes of a dying process before it closes any of its files.
 */
bool postmaster_is_alive(void)
{
	pg_read_barrier();
	/* A difference in padding would only lead to the slow check. */
	return memcmp((const char *) &restarts->life, (const char *) &life_while_held, sizeof(life_while_held)) ==
			   0 ||
		   PostmasterIsAliveInternal();
}

/* ---------------------------------------------------------------- restarting */

/* U39: the node has to run to tell of its full disk, and to free space.  Recovery would use up the ballast's space again, so it is held back. */
static void make_room_for_restart(void)
{
	if (!disk_has_less_than(".", RESTART_DISK_BYTES, 1))
		return;
	failures.count = FAILURES_MAX;
	failures.lacked_space = true;
	if (!disk_drop_ballast())
		write_stderr(
			"paxoskv will restart the server once the disk of its data directory has some free space\n");
}

static void execute_again(long pause_ms)
{
	if (restart_pause(0))
		make_room_for_restart();
	while (restart_pause(pause_ms) && disk_has_less_than(".", RESTART_DISK_BYTES, 1))
		pause_ms = FAILURE_PAUSE_MS;
	if (restart_pause(0))
		restart_execute(psprintf("%d %d %ld", failures.count, failures.lacked_space, failures.cloned_s));
}

static bool has_had_wal(void)
{
	return node_file != NULL && node_file->acknowledged.timeline != 0;
}

/*
 * Replay resumes at a checkpoint, and pg_control has only the latest values.  If two records need different settings raised, each restart
 * would undo what the one before has done.  So a restart that is to raise one setting keeps the others as high as they are.
 */
static void pass_on_resources(void)
{
	static const char *const names[] = {"max_connections", "max_worker_processes", "max_wal_senders",
										"max_prepared_transactions", "max_locks_per_transaction"};
	bool lacks_resources = postmaster_lacks_resources();

	for (size_t i = 0; i < lengthof(names); i++)
		(void) setenv(psprintf(RAISED "%s", names[i]),
					  lacks_resources ? GetConfigOption(names[i], false, false) : "0", 1);
}

/*
 * This runs after the sockets and shared memory are gone, and before postmaster.pid is removed.  PostgreSQL gives up for good if its startup
 * process fails, as it does on a full disk, although that process runs all the time on a standby.
 */
static void at_exit(int code, Datum argument)
{
	(void) pthread_mutex_unlock(&restarts->life);
	(void) alarm(0);
	if (node_file != NULL)
		member_guard_repair();
	if (restart_pause(0))
		pass_on_resources();
	if (restarts->has_replayed)
		failures.count = 0;
	/* U45: a backup leads through the same WAL again, so a copy of the primary may still help after it. */
	if (postmaster_hold() == HOLD_FOR_CLONE && node_file->phase != REJOIN_NONE && !repository_is_unproven())
		failures.cloned_s = (long) (boot_clock_ms() / 1000);
	if (restart_is_requested())
		execute_again(0);
	else if (code != 0 && postmaster_lacks_resources())
		execute_again(FAILURE_PAUSE_MS);
	/* PostgreSQL sets the start time just before it launches the startup process, so any earlier failure has another cause. */
	else if (code != 0 && restart_after_crash && PgStartTime != 0 && has_had_wal())
	{
		failures.lacked_space = disk_is_full(2);
		execute_again((long) ++failures.count * FAILURE_PAUSE_MS);
	}
	else if (code != 0 && restart_after_crash && restarts->has_run)
		execute_again(FAILURE_PAUSE_MS);
}

static void prepare_restarts(void)
{
	restarts = mmap(NULL, sizeof(Restarts), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (restarts == MAP_FAILED)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	hold_life();
	restart_prepare(at_exit);
}

void postmaster_note_running(void)
{
	restarts->has_run = true;
}

void postmaster_note_replayed(void)
{
	restarts->has_replayed = true;
}

static bool has_just_cloned(void)
{
	return failures.cloned_s != 0 && (long) (boot_clock_ms() / 1000) < failures.cloned_s + CLONE_PAUSE_S;
}

/* The space may be taken by files that a clone would not have, such as the WAL of an abandoned slot. */
Hold postmaster_hold(void)
{
	if (hold == HOLD_FOR_TABLESPACE && access(REPLACE_SIGNAL_FILE, F_OK) == 0)
		return HOLD_FOR_CLONE;
	return hold == HOLD_FOR_SPACE && boot_clock_ms() > held_ms + HOLD_MS && !has_just_cloned()
			   ? HOLD_FOR_CLONE
			   : hold;
}

/* Unless the disk is still full, the operator may have removed the cause. */
bool postmaster_should_end_hold(void)
{
	if (hold == HOLD_FOR_TABLESPACE)
		return access(missing_directory, F_OK) == 0;
	return hold != HOLD_NONE && (hold == HOLD_FOR_SPACE || boot_clock_ms() > held_ms + HOLD_MS) &&
		   !disk_is_full(2);
}

const char *postmaster_explain_hold(void)
{
	if (hold == HOLD_FOR_SPACE)
		return "This node cannot recover, because its disk is full. Free some space, or enlarge it.";
	if (hold == HOLD_FOR_TABLESPACE)
		return psprintf("The directory \"%s\" of a tablespace is missing. Mount its volume. If that is lost, "
						"create the file \"" REPLACE_SIGNAL_FILE
						"\" in the data directory to clone the primary.",
						missing_directory);
	if (hold == HOLD_FOR_OPERATOR)
		return "This node's recovery keeps failing, although it has been cloned. Remove the cause that its "
			   "server log names.";
	return "This node's recovery keeps failing, so it cannot vote until it has cloned a primary. See its "
		   "server log.";
}

/* The node takes part in the log meanwhile, and can report the problem or stage a clone.  A standby runs this command before it reads any WAL. */
static void hold_recovery(Hold reason)
{
	hold = reason;
	held_ms = boot_clock_ms();
	SetConfigOption("restore_command", "exec sleep 2147483647", PGC_POSTMASTER, PGC_S_OVERRIDE);
	ereport(LOG,
			(errmsg("paxoskv is suspending recovery"), errdetail_internal("%s", postmaster_explain_hold())));
}

/* U39: another attempt would fail in the same way, and too fast for the workers to do anything. */
static void hold_recovery_if_it_fails(void)
{
	if (failures.count < FAILURES_MAX)
		return;
	/* After a hold, recovery gets one more attempt. */
	failures.count = FAILURES_MAX - 1;
	hold_recovery(failures.lacked_space ? HOLD_FOR_SPACE
				  : has_just_cloned()   ? HOLD_FOR_OPERATOR
										: HOLD_FOR_CLONE);
}

/*
 * U47: replay or a clone would fill the empty mount point, and once the volume is mounted over that, the node would have old files at a
 * new position.  So only the operator can tell what to do.
 */
static void hold_recovery_for_tablespace(void)
{
	const char *path;

	if (!has_had_wal() || node_file->is_disowned || file_exists(BACKUP_LABEL_FILE) ||
		(path = tablespaces_find_missing()) == NULL)
		return;
	strlcpy(missing_directory, path, sizeof(missing_directory));
	hold_recovery(HOLD_FOR_TABLESPACE);
}

void postmaster_restart(int signal_number)
{
	restart_request(signal_number, 0);
	proc_exit(0);
}

/* ---------------------------------------------------------------- settings */

static void override(const char *name, const char *value)
{
	/* Not every major version has every setting. */
	if (GetConfigOption(name, true, false) != NULL)
		SetConfigOption(name, value, PGC_POSTMASTER, PGC_S_OVERRIDE);
}

static bool raise_to(const char *name, int current, int needed, bool is_dry_run)
{
	const char *raised = getenv(psprintf(RAISED "%s", name));

	if (raised != NULL && !is_dry_run)
		needed = Max(needed, (int) strtol(raised, NULL, 10));
	if (current < needed && !is_dry_run)
		override(name, psprintf("%d", needed));
	return current < needed;
}

/* A hot standby cannot replay with less of these than the primary had, which it finds in the WAL and copies to pg_control. */
static bool raise_resources(bool is_dry_run)
{
	bool is_intact;
	const ControlFileData *file = get_controlfile(DataDir, &is_intact);
	int n = 0;

	if (!is_intact)
		return false;
	if (file->wal_level < WAL_LEVEL_REPLICA && !is_dry_run)
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot begin physical mode on a server that has last run with \"wal_level\" set to "
						"\"minimal\""),
				 errhint("Start it once with paxoskv.physical off, and \"wal_level\" set to \"replica\".")));
	n += raise_to("max_connections", MaxConnections, file->MaxConnections, is_dry_run);
	n += raise_to("max_worker_processes", max_worker_processes, file->max_worker_processes, is_dry_run);
	n += raise_to("max_wal_senders", max_wal_senders, file->max_wal_senders, is_dry_run);
	n += raise_to("max_prepared_transactions", max_prepared_xacts, file->max_prepared_xacts, is_dry_run);
	n += raise_to("max_locks_per_transaction", max_locks_per_xact, file->max_locks_per_xact, is_dry_run);
	return n > 0;
}

bool postmaster_lacks_resources(void)
{
	return raise_resources(true);
}

/* The postmaster keeps its settings after a backend's crash, and "hot_standby" is only meant to be off until the first promotion. */
bool postmaster_has_stale_settings(void)
{
	return (GetRecoveryPauseState() != RECOVERY_NOT_PAUSED && postmaster_lacks_resources()) ||
		   (!EnableHotStandby && n_lives > 1);
}

/* U6, U9: neither a configuration file nor ALTER SYSTEM can change these. */
static void override_settings(void)
{
	static const char *const targets[] = {"recovery_target", "recovery_target_lsn", "recovery_target_name",
										  "recovery_target_time", "recovery_target_xid"};
	static const char *const settings[][2] = {
		/* An application name is too short to match this one.  The members' senders each get another value (senders.c). */
		{"synchronous_standby_names",
		 "ANY 1 (\"managed by paxoskv, which counts only the voting members of its cluster\")"},
		{"primary_slot_name", ""},
		/* The members use no slots, so the consumers would wait forever.  They wait for a majority instead (U30). */
		{"synchronized_standby_slots", ""},
		{"primary_conninfo", "application_name='managed by paxoskv'"},
		{"wal_receiver_create_temp_slot", "off"},
		{"wal_receiver_status_interval", "1s"},
		{"wal_retrieve_retry_interval", "100ms"},
		{"restore_command", ""},
		/* A promotion fails if this program is missing, and the same would happen on every node. */
		{"recovery_end_command", ""},
		{"promote_trigger_file", ""},
		{"recovery_target_timeline", "latest"},
		{"hot_standby", "on"},
		{"fsync", "on"},
		{"full_page_writes", "on"},
		/* U32: pg_control records this, and so shows whether the server has run without paxoskv. */
		{"wal_log_hints", "on"},
		/* The counts show which tables a transaction has written to. */
		{"track_counts", "on"}};

	/* Assigning to one target is an error while another is set. */
	for (size_t i = 0; i < lengthof(targets); i++)
		if (GetConfigOption(targets[i], false, false)[0] != '\0')
			override(targets[i], "");
	for (size_t i = 0; i < lengthof(settings); i++)
		override(settings[i][0], settings[i][1]);
	if (wal_level < WAL_LEVEL_REPLICA)
		override("wal_level", "replica");
	(void) raise_to("max_replication_slots", max_replication_slots,
					Max(SENDERS_AND_SLOTS_MIN, reserve_count_slots()), false);
	(void) raise_to("max_wal_senders", max_wal_senders, SENDERS_AND_SLOTS_MIN, false);
	/* Only a promotion can lower the values in the WAL, and only a standby that takes no connections can get there with lower ones. */
	if (unlink(LOWER_SIGNAL_FILE) == 0)
		override("hot_standby", "off");
	else
		(void) raise_resources(false);
}

/* U48: a setting that has reached the wrong node must not cost the cluster a copy of its data. */
static void check_witness_setting(void)
{
	if (!paxoskv_witness || !has_had_wal() || node_file->is_disowned || node_file_role() == ROLE_WITHOUT_DATA)
		return;
	ereport(WARNING, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					  errmsg("ignoring paxoskv.witness, because this node has the cluster's data"),
					  errhint("Remove that setting, or replace this node with an empty server.")));
	override("paxoskv.witness", "off");
}

/* ---------------------------------------------------------------- starting */

/* U15: the postmaster holds its lock file, and has started nothing.  But it has read pg_control, so it must start over afterwards. */
pg_noreturn static void rejoin(void)
{
	pid_t job = tunnel_start_job(rejoin_at_start, NULL);
	int status = -1;

	failures.count = 0;
	while (job > 0 && waitpid(job, &status, WNOHANG) == 0)
		if (!restart_pause(POLL_MS))
			(void) kill(-job, SIGKILL);
	execute_again(status == 0 ? 0 : FAILURE_PAUSE_MS);
	proc_exit(0);
}

static void create_file(const char *path)
{
	int file = BasicOpenFile(path, O_WRONLY | O_CREAT);

	if (file < 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not create file \"%s\": %m", path)));
	(void) close(file);
}

/* PostgreSQL would pause if the WAL asks for higher settings, and that would look like the recovery's target.  A restart raises them. */
void postmaster_redo_restored(XLogReaderState *record, RedoFunction next)
{
	bool changes_settings = (XLogRecGetInfo(record) & ~XLR_INFO_MASK) == XLOG_PARAMETER_CHANGE;
	bool is_hot = EnableHotStandby;

	EnableHotStandby = is_hot && !changes_settings;
	next(record);
	EnableHotStandby = is_hot;
	if (is_hot && changes_settings && postmaster_lacks_resources())
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("paxoskv is restarting the server to adapt its settings to those in the WAL")));
}

/*
 * The configuration is still that of a node, whose cluster may be running.  Applications would take the server for that node, and its new
 * timeline would collide with the cluster's next one in the archive.  So it is closed to the network, and holds its WAL back.
 */
bool postmaster_runs_restored_data(void)
{
	if (access(RECOVERY_SIGNAL_FILE, F_OK) == 0)
	{
		create_file(RESTORED_FILE);
		fsync_fname(".", true);
		member_guard_remove();
	}
	else if (access(RESTORED_FILE, F_OK) != 0 || access(RESET_SIGNAL_FILE, F_OK) == 0)
		return false;
	/* U32: the guard would stop a former member that has been disarmed for a restore, and that has yet to join the new cluster. */
	if (access(RECOVERY_SIGNAL_FILE, F_OK) != 0)
		override("restore_command", "");
	override("listen_addresses", "");
	override("synchronous_standby_names", "");
	override("archive_command", "");
	override("archive_library", "");
	(void) raise_resources(false);
	restart_save_command_line();
	prepare_restarts();
	data_files_guard_prepared();
	ereport(LOG, (errmsg("paxoskv is inactive, because this server was restored from a backup"),
				  errdetail("The server accepts only local connections, and archives no WAL."),
				  errhint("To make it a new cluster, run \"paxosctl init --physical\". To keep it as a plain "
						  "server, run \"paxosctl leave --keep\".")));
	return true;
}

/* U29: until the signal file is gone, a crash only repeats this. */
static void open_node_file(void)
{
	bool is_reset = access(RESET_SIGNAL_FILE, F_OK) == 0;

	if (is_reset)
		rejoin_forget_cluster();
	node_file_open();
	if (!is_reset)
		return;
	node_file->has_earlier_keys = true;
	node_file_sync();
	(void) durable_unlink(RESET_SIGNAL_FILE, FATAL);
}

void postmaster_start(void)
{
	if (!IsPostmasterEnvironment)
		ereport(FATAL, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot run in single-user mode while paxoskv.physical is on"),
						errdetail("The server would write WAL that its cluster does not know of.")));
	(void) slots_unhide();
	open_node_file();
	restart_save_command_line();
	if (getenv(RESTARTED) != NULL && sscanf(getenv(RESTARTED), "%d %d %ld", &failures.count,
											&failures.lacked_space, &failures.cloned_s) != 3)
		failures = (Failures){0};
	if (node_file->phase == REJOIN_NONE)
		member_guard_check_data();
	if (node_file->phase != REJOIN_NONE)
		rejoin();
	override_settings();
	check_witness_setting();
	prepare_restarts();
	restarts->has_run = getenv(RESTARTED) != NULL;
	hold_recovery_for_tablespace();
	if (hold == HOLD_NONE)
		hold_recovery_if_it_fails();
	/* U46: nobody can have touched the files while the server restarted itself. */
	if (!restarts->has_run || file_exists(BACKUP_LABEL_FILE))
		initial_sizes_save();
}

/* M41: a relay tells a backend's crash from the loss of the server by whether its port is still open.  It closes just after this. */
static void linger_after_crash(int code, Datum unused)
{
	if (code != 0 && proc_exit_inprogress && !restart_after_crash)
		for (uint64 until_ms = clock_ms() + CRASH_LINGER_MS; clock_ms() < until_ms;)
			pg_usleep((long) POLL_MS * 1000);
}

/*
 * U51: after a crash, the postmaster would start no worker until the data is consistent, long after the others have elected a successor.  So
 * it is told now what the startup process will tell it after flushing the data directory.  Only its children are meant to send these signals.
 */
static void start_workers_after_crash(void)
{
	IsUnderPostmaster = true;
	SendPostmasterSignal(PMSIGNAL_RECOVERY_STARTED);
	SendPostmasterSignal(PMSIGNAL_BACKGROUND_WORKER_CHANGE);
	IsUnderPostmaster = false;
}

void postmaster_start_as_standby(void)
{
	on_shmem_exit(linger_after_crash, (Datum) 0);
	local_wal_set_recovery_point();
	member_guard_create_signal();
	if (n_lives++ > 0)
		start_workers_after_crash();
	timelines_block_promotion();
	timelines_drop_last_fillers();
}
