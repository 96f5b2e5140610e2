/*
 * rejoin.c - rewinds the data directory, or replaces it with a clone.
 *
 * Both programs work in a staging directory, because they would also copy or delete the log, the configuration and the keys.  Only
 * PostgreSQL's own data moves between there and the data directory, by renaming.  pg_control moves last, and is never missing, because the
 * postmaster reads it before it loads this library.  Each phase is recorded before it begins, and can be repeated.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "common/controldata_utils.h"
#include "common/relpath.h"
#include "common/string.h"
#include "miscadmin.h"
#include "utils/guc_tables.h"
#include "storage/fd.h"

#include "pg_compat.h"
#include "physical/board.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/local_wal.h"
#include "physical/node_file.h"
#include "base/shared_files.h"
#include "physical/rejoin.h"
#include "physical/repository.h"
#include "physical/tablespaces.h"
#include "physical/tunnel.h"
#include "store/shared/settings.h"
#include "store/shared/storage_faults.h"
#include "store/shared/vitals.h"

#define SLOT "pg_replslot/" SLOT_NAME
#define SAVED_SLOT NODE_DIRECTORY "/slot"
#define REWIND_ATTEMPTS 3
/* pg_basebackup accepts no lower rate. */
#define CLONE_RATE_MIN_KB 32

/* These move as a whole, and the next ones file by file.  The other directories are emptied at each start. */
static const char *const directories[] = {"pg_commit_ts", "pg_logical", "pg_multixact", "pg_replslot",
										  "pg_serial",    "pg_stat",    "pg_subtrans",  TABLESPACES,
										  "pg_twophase",  "pg_xact"};
static const struct
{
	const char *path;
	const char *stage;
} shared_directories[] = {{"base", STAGE "/base"}, {"global", STAGE "/global"}, {XLOGDIR, WAL_STAGE}};

static void sync_directories(void)
{
	static const char *const changed[] = {".",   "global",       XLOGDIR, TABLESPACES, NODE_DIRECTORY,
										  STAGE, STAGE "/global"};

	for (size_t i = 0; i < lengthof(changed); i++)
		if (file_exists(changed[i]))
			fsync_fname(changed[i], true);
}

/* ---------------------------------------------------------------- tablespaces */

/*
 * Returns the primary's tablespaces as "OID path".  Like pg_basebackup, this goes by the links instead of the catalog, which
 * lacks those of a CREATE TABLESPACE that was aborted or has yet to commit.
 */
static bool list_tablespaces(const struct control *control, List **rows)
{
	return tunnel_query(control,
						"SELECT concat(link, ' ', path) FROM pg_ls_dir('" TABLESPACES "') AS link, "
						"pg_tablespace_location(substring(link FROM '^[0-9]{1,10}$')::oid) AS path "
						"WHERE path LIKE '/%'",
						rows);
}

static char *locate(const char *row)
{
	return tablespace_locate(atooid(row), strchr(row, ' ') + 1);
}

/* ---------------------------------------------------------------- phases */

static ControlFileData *read_control_file(void)
{
	bool is_intact;

	/* The postmaster has verified its checksum. */
	return get_controlfile(".", &is_intact);
}

/* A test can suspend a rejoin at the start of each phase, to kill it there.  No reload reaches this process. */
static void enter(RejoinPhase phase)
{
	sync_directories();
	node_file_sync();
	node_file->phase = phase;
	node_file_sync();
	while (strstr(paxoskv_suspend_at, psprintf("rejoin_phase_%d", phase)) != NULL)
	{
		ereport(LOG, (errmsg_internal("paxoskv is suspended at rejoin_phase_%d", phase)));
		pg_usleep(1000000);
	}
}

static void remove_stage(void)
{
	file_remove_tree(STAGE);
	file_remove_tree(WAL_STAGE);
}

/* The links to the tablespaces remain.  The first directory goes first, so its absence shows that this has begun. */
static void remove_data(void)
{
	ListCell *cell;

	for (size_t i = 0; i < lengthof(directories); i++)
		if (strcmp(directories[i], TABLESPACES) != 0)
			file_remove_tree(directories[i]);
	foreach (cell, file_names_in(TABLESPACES))
	{
		char *path = file_join(TABLESPACES, lfirst(cell));

		data_files_move(file_join(path, TABLESPACE_VERSION_DIRECTORY), NULL);
		(void) rmdir(file_join(path, TABLESPACE_VERSION_DIRECTORY));
		(void) rmdir(path);
	}
	for (size_t i = 0; i < lengthof(shared_directories); i++)
		data_files_move(shared_directories[i].path, NULL);
	file_remove_tree(BACKUP_LABEL_FILE);
	file_remove_tree(TABLESPACE_MAP);
}

static void unstage_tablespace(const char *path)
{
	char *stage = file_link_target(path);
	char *location;

	if (stage == NULL || !pg_str_endswith(stage, "/" INNER_STAGE))
		return;
	location = pnstrdup(stage, strlen(stage) - strlen("/" INNER_STAGE));
	data_files_unstage(file_join(stage, TABLESPACE_VERSION_DIRECTORY),
					   file_join(location, TABLESPACE_VERSION_DIRECTORY));
	file_remove_tree(stage);
	fsync_fname(location, true);
	/* A rewind that was undone has left a new tablespace empty. */
	if (file_exists(file_join(location, TABLESPACE_VERSION_DIRECTORY)))
		file_make_link(location, path);
	else
		file_remove_tree(path);
}

/* Moves everything but pg_control and backup_label from the stage into the data directory. */
static void unstage_data(void)
{
	ListCell *cell;

	for (size_t i = 0; i < lengthof(directories); i++)
		if (!file_exists(directories[i]))
			file_move(file_join(STAGE, directories[i]), directories[i]);
	file_move(SAVED_SLOT, SLOT);
	for (size_t i = 0; i < lengthof(shared_directories); i++)
		data_files_unstage(shared_directories[i].stage, shared_directories[i].path);
	foreach (cell, file_names_in(TABLESPACES))
		unstage_tablespace(file_join(TABLESPACES, lfirst(cell)));
}

/* ---------------------------------------------------------------- rewinding */

void rejoin_order_rewind(const struct control *control, struct wal_position replayed)
{
	uint8 *bytes = palloc(CONTROL_BYTES_MAX);

	node_file->control_length = control_encode(control, bytes);
	CONTROL_ASSERT(node_file->control_length <= sizeof(node_file->control));
	memcpy(node_file->control, bytes, node_file->control_length);
	node_file->replayed = replayed;
	node_file->system_id = GetSystemIdentifier();
	enter(REJOIN_ORDERED);
}

/* The link comes first, because that is how an undo finds the files. */
static void stage_tablespace(const char *link, const char *location)
{
	char *stage = file_join(location, INNER_STAGE);

	file_remove_tree(stage);
	file_make_directory(stage);
	file_make_link(stage, link);
	fsync_fname(location, true);
	fsync_fname(TABLESPACES, true);
	data_files_move(file_join(location, TABLESPACE_VERSION_DIRECTORY),
					file_join(stage, TABLESPACE_VERSION_DIRECTORY));
	(void) rmdir(file_join(location, TABLESPACE_VERSION_DIRECTORY));
}

/* The primary's new tablespaces get a stage too, or pg_rewind would copy the files beside them over those that this machine has there. */
static void stage_tablespaces(List *rows)
{
	ListCell *cell;

	foreach (cell, file_names_in(TABLESPACES))
	{
		char *link = file_join(TABLESPACES, lfirst(cell));
		char *location = file_link_target(link);

		if (location != NULL)
			stage_tablespace(link, location[0] == '/' ? location
													  : psprintf("%s/" TABLESPACES "/%s", DataDir, location));
	}
	foreach (cell, rows)
	{
		char *link = psprintf(TABLESPACES "/%u", atooid(lfirst(cell)));

		if (!file_exists(link))
			stage_tablespace(link, strchr(lfirst(cell), ' ') + 1);
	}
}

/*
 * pg_rewind takes the end of the WAL from pg_control, where it only covers the pages that were written.  It would leave diverged WAL
 * behind that point in place.  Version 15 also takes the timeline from the last checkpoint, which may have been on an earlier one (U18).
 */
static void stage_data(ControlFileData *file, List *tablespaces)
{
	int copy;

	file_make_directory(STAGE "/global");
	file_move(SLOT, SAVED_SLOT);
	stage_tablespaces(tablespaces);
	for (size_t i = 0; i < lengthof(directories); i++)
		file_move(directories[i], file_join(STAGE, directories[i]));
	for (size_t i = 0; i < lengthof(shared_directories); i++)
		data_files_move(shared_directories[i].path, shared_directories[i].stage);
	file_make_link(file_join(DataDir, WAL_STAGE), STAGE "/" XLOGDIR);
	file->minRecoveryPoint = node_file->replayed.lsn;
	file->minRecoveryPointTLI = node_file->replayed.timeline;
	if (COMPAT_REWIND_GOES_BY_CHECKPOINT)
		file->checkPointCopy.ThisTimeLineID = node_file->replayed.timeline;
	if ((copy = BasicOpenFile(STAGE "/" XLOG_CONTROL_FILE, O_WRONLY | O_CREAT)) >= 0)
		(void) close(copy);
	update_controlfile(STAGE, file, true);
}

/*
 * U18: until its first checkpoint, the primary's pg_control has a restartpoint on the timeline that it has left.  Version 15's pg_rewind would
 * take that for the current timeline.  In all versions, replay would start there if it precedes the last common checkpoint.  No slot keeps
 * that older WAL (U19), so a checkpoint during the rewind would remove it, and the node would have to clone.
 */
static bool is_source_ready(const struct control *control)
{
	List *values;

	return tunnel_query(control, "SELECT timeline_id FROM pg_control_checkpoint()", &values) &&
		   (strtoul(linitial(values), NULL, 10) == control->term ||
			tunnel_query(control, "CHECKPOINT", &values));
}

static bool run_pg_rewind(const struct control *control, bool is_dry_run)
{
	List *words = list_make4("pg_rewind", "--no-ensure-shutdown", "--target-pgdata=" STAGE,
							 "--source-server=" TUNNEL_CONNINFO);

	return tunnel_run(control, is_dry_run ? lappend(words, "--dry-run") : words);
}

/* pg_rewind creates no directory for a new tablespace, and fails if one has files, which a discard would then delete. */
static bool prepare_tablespace(char *row)
{
	char *path = strchr(row, ' ') + 1;

	return file_exists(psprintf(TABLESPACES "/%u", atooid(row))) ||
		   (!file_exists(file_join(path, TABLESPACE_VERSION_DIRECTORY)) && file_try_make_directory(path));
}

/* These are only recycled files, which can take as much space as "max_wal_size". */
static void remove_future_segments(int segment_bytes)
{
	ListCell *cell;

	foreach (cell, file_names_in(XLOGDIR))
	{
		TimeLineID timeline;
		XLogSegNo segment;

		if (!IsXLogFileName((char *) lfirst(cell)))
			continue;
		XLogFromFileName((char *) lfirst(cell), &timeline, &segment, segment_bytes);
		if (segment > node_file->replayed.lsn / segment_bytes)
			file_remove_tree(file_join(XLOGDIR, lfirst(cell)));
	}
}

/* U26: pg_rewind removes the segments that the primary lacks, although that may be waiting to fetch them for the archive. */
static void keep_unarchived_segments(const struct control *control, List *wal_files)
{
	XLogSegNo end = control->fork.lsn / wal_segment_size;
	TimeLineID timeline;
	XLogSegNo segment;
	ListCell *cell;

	foreach (cell, wal_files)
	{
		const char *name = strchr(lfirst(cell), ' ') + 1;

		if (!IsXLogFileName(name))
			continue;
		XLogFromFileName(name, &timeline, &segment, wal_segment_size);
		end = Min(end, segment);
	}
	foreach (cell, control->archived_lsn != 0 ? file_names_in(WAL_STAGE) : NIL)
	{
		if (!IsXLogFileName((char *) lfirst(cell)))
			continue;
		XLogFromFileName((char *) lfirst(cell), &timeline, &segment, wal_segment_size);
		if (segment >= control->archived_lsn / wal_segment_size && segment < end)
			file_link(file_join(WAL_STAGE, lfirst(cell)), file_join(XLOGDIR, lfirst(cell)));
	}
}

/* pg_rewind copies all of the primary's pg_wal before it removes any file, and a dry run does not notice that this cannot fit. */
static bool has_room_for(List *wal_files)
{
	uint64 bytes = 0;
	ListCell *cell;

	foreach (cell, wal_files)
		if (!file_exists(file_join(XLOGDIR, strchr(lfirst(cell), ' ') + 1)))
			bytes += strtou64(lfirst(cell), NULL, 10);
	if (!disk_has_less_than(XLOGDIR, bytes, 1))
		return true;
	ereport(LOG,
			(errcode(ERRCODE_DISK_FULL), errmsg("paxoskv cannot rewind the data directory for lack of space"),
			 errdetail("The primary's WAL would take another " UINT64_FORMAT " MB.", bytes >> 20),
			 errhint("To avoid clones, leave room for twice \"max_wal_size\" in \"" XLOGDIR "\".")));
	return false;
}

static bool refuse_rewind(const char *reason)
{
	ereport(LOG, (errmsg("paxoskv cannot rewind the data directory"), errdetail_internal("%s", reason)));
	node_file->cannot_rewind = true;
	return false;
}

/* U33: pg_rewind would succeed in these cases, but leave wrong data.  This also returns false if the primary does not answer. */
static bool is_rewind_safe(const struct control *control, const ControlFileData *file)
{
	List *checksums;
	List *history;

	if (!tunnel_query(control, "SELECT data_page_checksum_version FROM pg_control_init()", &checksums) ||
		!tunnel_read_history(control, &history))
		return false;
	/* It would delete the files of one through the link of the other. */
	if (tablespaces_share_directory())
		return refuse_rewind("Two tablespaces have the same directory.");
	/* It copies the primary's pg_control, but not all pages. */
	if (strtoul(linitial(checksums), NULL, 10) != file->data_checksum_version)
		return refuse_rewind("Only one of this node and the primary has data checksums.");
	if (local_wal_may_leave_hints(file->checkPoint, node_file->replayed, history))
		return refuse_rewind(
			"A transaction that the cluster has lost began before the last common checkpoint, and "
			"may have left hint bits.");
	return true;
}

/* Returns the next phase.  If nothing is rewound, the server starts, and its steward decides again. */
static RejoinPhase rewind_data(void)
{
	struct control *control = palloc(sizeof(*control));
	ControlFileData *file = read_control_file();
	List *tablespaces;
	List *wal_files;
	ListCell *cell;

	if (file->state != DB_SHUTDOWNED_IN_RECOVERY ||
		!control_decode(control, node_file->control, node_file->control_length) ||
		!is_source_ready(control) || !list_tablespaces(control, &tablespaces) ||
		!is_rewind_safe(control, file) ||
		!tunnel_query(control, "SELECT concat(size, ' ', name) FROM pg_ls_waldir()", &wal_files))
		return REJOIN_NONE;
	foreach (cell, tablespaces)
		if (!prepare_tablespace(lfirst(cell)))
		{
			(void) refuse_rewind("The directory of a new tablespace is in use or cannot be created.");
			return REJOIN_NONE;
		}
	remove_stage();
	remove_future_segments((int) file->xlog_seg_size);
	if ((node_file->cannot_rewind = !has_room_for(wal_files)))
		return REJOIN_NONE;
	enter(REJOIN_UNDO);
	stage_data(file, tablespaces);
	keep_unarchived_segments(control, wal_files);
	/* A failure of the real run costs the data, so a dry run first reads all that it will need.  A lost connection must not cost a clone. */
	if (!run_pg_rewind(control, true))
	{
		node_file->cannot_rewind = node_file->n_rewinds >= REWIND_ATTEMPTS && is_source_ready(control);
		return REJOIN_UNDO;
	}
	enter(REJOIN_TAINTED);
	if (!run_pg_rewind(control, false))
		return REJOIN_TAINTED;
	/* Without a label, pg_rewind has found nothing to do, although the primary has refused this WAL. */
	if ((node_file->cannot_rewind = !file_exists(STAGE "/" BACKUP_LABEL_FILE)))
		return REJOIN_UNDO;
	ereport(LOG, (errmsg("paxoskv has rewound the data directory")));
	return REJOIN_MOVING;
}

/* The server cannot run on half-rewound data, but its vote may be needed before there is a primary to clone.  So it gets an empty database. */
static RejoinPhase discard_data(void)
{
	/* The postmaster checks the settings against the size of the WAL segments. */
	List *words = list_make5("initdb", "--no-locale", "--auth=reject", "--pgdata=" STAGE,
							 psprintf("--wal-segsize=%u", read_control_file()->xlog_seg_size >> 20));

	unstage_data();
	remove_data();
	remove_stage();
	if (!tunnel_run(NULL, lappend(words, psprintf("--waldir=%s/" WAL_STAGE, DataDir))))
		ereport(FATAL, (errmsg("paxoskv could not create an empty database in place of the discarded one")));
	node_file->is_disowned = true;
	ereport(
		LOG,
		(errmsg("paxoskv has discarded the data directory"),
		 errdetail("It could not be recovered, was changed outside the cluster, or left no room for a copy. "
				   "The node will clone the primary.")));
	return REJOIN_MOVING;
}

void rejoin_order_discard(void)
{
	node_file->system_id = read_control_file()->system_identifier;
	enter(REJOIN_TAINTED);
}

/* ---------------------------------------------------------------- cloning */

static void append_escaped(StringInfo option, const char *path)
{
	for (; *path != '\0'; path++)
		appendStringInfo(option, *path == '=' ? "\\%c" : "%c", *path);
}

/* Returns the option that stages a tablespace. */
static char *map_tablespace(char *row)
{
	char *path = strchr(row, ' ') + 1;
	char *location = locate(row);
	StringInfo option = makeStringInfo();

	if (location == NULL)
		ereport(FATAL, (errcode(ERRCODE_OBJECT_IN_USE),
						errmsg("paxoskv cannot clone the tablespace in \"%s\"", path),
						errdetail("That directory has the files of another server."),
						errhint("Remove them, or create the symbolic link \"%s/" TABLESPACES
								"/%u\" to an empty directory.",
								DataDir, atooid(row))));
	file_make_directory(location);
	file_remove_tree(file_join(location, INNER_STAGE));
	file_make_link(file_join(location, INNER_STAGE), psprintf(CLONE_LINKS "/%u", atooid(row)));
	appendStringInfoString(option, "--tablespace-mapping=");
	append_escaped(option, path);
	appendStringInfoChar(option, '=');
	append_escaped(option, file_join(location, INNER_STAGE));
	return option->data;
}

static ClonePart *make_part(const char *path, const char *own_files, uint64 bytes)
{
	ClonePart *part = palloc(sizeof(ClonePart));

	*part = (ClonePart){path, own_files, bytes};
	return part;
}

/* Returns the size of the relations under that directory of the primary.  Like a base backup, it skips temporary and unlogged ones. */
static bool measure_source(const struct control *control, const char *directory, uint64 *bytes)
{
	static const char query[] =
		"SELECT coalesce(sum((pg_stat_file(path, true)).size), 0) FROM ("
		"SELECT concat_ws('/', top, db, name) AS path, "
		"bool_or(name ~ '_init$') OVER (PARTITION BY db, substring(name FROM '^[0-9]+')) AS is_unlogged "
		"FROM CAST('%s' AS text) AS top, pg_ls_dir(top, true, false) AS db, "
		"pg_ls_dir(top || '/' || substring(db FROM '^[0-9]+$'), true, false) AS name "
		"WHERE name ~ '^[0-9]') AS files WHERE NOT is_unlogged";
	List *values;

	if (!tunnel_query(control, psprintf(query, directory), &values))
		return false;
	*bytes = strtou64(linitial(values), NULL, 10);
	return true;
}

/* Returns a list of ClonePart, or NIL if the primary does not answer. */
static List *measure_clone(const struct control *control, List *tablespaces)
{
	List *parts;
	uint64 bytes;
	ListCell *cell;

	if (!measure_source(control, "base", &bytes))
		return NIL;
	parts = list_make2(make_part("base", "base", bytes),
					   make_part(XLOGDIR, XLOGDIR, 2 * (uint64) wal_segment_size));
	foreach (cell, tablespaces)
	{
		const char *location = locate(lfirst(cell));

		if (!measure_source(
				control, psprintf(TABLESPACES "/%u/%s", atooid(lfirst(cell)), TABLESPACE_VERSION_DIRECTORY),
				&bytes))
			return NIL;
		parts = lappend(parts, make_part(location, file_join(location, TABLESPACE_VERSION_DIRECTORY), bytes));
	}
	return parts;
}

/* pg_control goes first, because it marks a clone as complete. */
static void empty_clone(void)
{
	ListCell *cell;

	file_remove_tree(STAGE "/" XLOG_CONTROL_FILE);
	remove_stage();
	foreach (cell, file_names_in(CLONE_LINKS))
	{
		char *stage = file_link_target(file_join(CLONE_LINKS, lfirst(cell)));

		if (stage != NULL && pg_str_endswith(stage, "/" INNER_STAGE))
			file_remove_tree(stage);
	}
}

static void remove_clone(void)
{
	empty_clone();
	file_remove_tree(CLONE_LINKS);
}

static void remove_clone_unless_wanted(void)
{
	if (pg_atomic_read_u32(&physical_board->is_cloning) == 0 && node_file->phase == REJOIN_NONE)
		remove_clone();
}

void rejoin_remove_abandoned_clone(void)
{
	if (file_exists(CLONE_LINKS))
		tunnel_run_between_jobs(remove_clone_unless_wanted);
}

/* Without a temporary slot, the clone relies on the primary's own, as it does anyway from the end of the backup until it streams. */
static bool choose_slot(const struct control *control, List **words)
{
	List *values;

	if (!tunnel_query(
			control,
			"SELECT count(*) < current_setting('max_replication_slots')::int FROM pg_replication_slots",
			&values))
		return false;
	if (strcmp(linitial(values), "t") != 0)
		*words = lappend(*words, "--no-slot");
	return true;
}

/* U36: the copy has whatever damage the primary knows of, so this node's prober has to test that place too. */
static void stage_storage_fault(const struct control *control)
{
	List *values;
	FILE *file;

	if (!tunnel_query(control, "SELECT pg_read_file('" STORAGE_FAULT_FILE "', 0, 8192, true)", &values) ||
		linitial(values) == NULL || (file = AllocateFile(STAGE "/" STORAGE_FAULT_FILE, "w")) == NULL)
		return;
	(void) fputs(linitial(values), file);
	(void) FreeFile(file);
}

/* A node that needs a clone cannot apply the shared settings, because it gets those through its tables.  A value of its own stays. */
static void take_shared_setting(const struct control *control, const char *name)
{
	const struct config_generic *own = setting_find(name);
	bool is_shared = own->source == PGC_S_FILE && pg_str_endswith(own->sourcefile, "/" SHARED_SETTINGS_FILE);
	const char *sql = psprintf(
		"SELECT coalesce(f.setting, boot_val) FROM pg_settings AS s LEFT JOIN pg_file_settings AS f"
		" ON f.name = s.name AND f.sourcefile LIKE '%%/" SHARED_SETTINGS_FILE "' WHERE s.name = '%s'",
		name);
	List *values;

	if ((is_shared || own->source == PGC_S_DEFAULT) && tunnel_query(control, sql, &values) && values != NIL)
		SetConfigOption(name, linitial(values), PGC_SIGHUP, PGC_S_FILE);
}

/* A page with a bad checksum on the primary is no reason to leave the cluster without a standby. */
bool rejoin_stage_clone(const struct control *control)
{
	List *words = list_make5("pg_basebackup", "--dbname=" TUNNEL_CONNINFO, "--pgdata=" STAGE,
							 "--checkpoint=fast", psprintf("--waldir=%s/" WAL_STAGE, DataDir));
	const char *filled;
	List *tablespaces;
	List *parts;
	ListCell *cell;

	remove_clone();
	if (!list_tablespaces(control, &tablespaces) || !choose_slot(control, &words))
		return false;
	file_make_directory(CLONE_LINKS);
	foreach (cell, tablespaces)
		words = lappend(words, map_tablespace(lfirst(cell)));
	/* U40: each attempt costs the primary a checkpoint, and would fill this node's disk. */
	if ((parts = measure_clone(control, tablespaces)) == NIL || !disk_has_room_for_clone(parts))
		return false;
	take_shared_setting(control, "paxoskv.clone_stanza");
	take_shared_setting(control, "paxoskv.clone_max_rate");
	if (paxoskv_clone_stanza[0] != '\0' && repository_stage_clone(control))
		return true;
	empty_clone();
	if (paxoskv_clone_max_rate != 0)
		words = lappend(words, psprintf("--max-rate=%dk", Max(paxoskv_clone_max_rate, CLONE_RATE_MIN_KB)));
	if (tunnel_run(control,
				   list_concat(words, list_make3("--no-manifest", "--no-verify-checksums", "--no-clean"))))
	{
		stage_storage_fault(control);
		return true;
	}
	filled = disk_find_filled(parts);
	remove_clone();
	if (filled != NULL)
		disk_report_filled(parts, filled);
	return false;
}

void rejoin_order_install(void)
{
	node_file->system_id = GetSystemIdentifier();
	enter(REJOIN_STAGED);
}

static RejoinPhase make_room_for_clone(void)
{
	/* A clone is complete only with this file.  Somebody may have cleaned up the stage. */
	if (!file_exists(STAGE "/" XLOG_CONTROL_FILE))
		return file_exists(directories[0]) ? REJOIN_NONE : REJOIN_TAINTED;
	remove_data();
	file_remove_tree(TABLESPACES);
	file_remove_tree(REPLACE_SIGNAL_FILE);
	file_remove_tree(STORAGE_FAULT_FILE);
	node_file->is_disowned = node_file->cannot_rewind = false;
	ereport(LOG, (errmsg("paxoskv has replaced the data directory with a clone")));
	return REJOIN_MOVING;
}

/* ---------------------------------------------------------------- at the server's start */

static RejoinPhase take_step(void)
{
	/* U20: somebody may have put other data here while the server was down. */
	if (node_file->phase != REJOIN_MOVING && read_control_file()->system_identifier != node_file->system_id)
		return REJOIN_NONE;
	switch ((RejoinPhase) node_file->phase)
	{
		case REJOIN_ORDERED:
			return rewind_data();
		case REJOIN_TAINTED:
			return discard_data();
		case REJOIN_STAGED:
			return make_room_for_clone();
		case REJOIN_MOVING:
			unstage_data();
			file_move(STAGE "/" STORAGE_FAULT_FILE, STORAGE_FAULT_FILE);
			file_move(STAGE "/" BACKUP_LABEL_FILE, BACKUP_LABEL_FILE);
			sync_directories();
			file_move(STAGE "/" XLOG_CONTROL_FILE, XLOG_CONTROL_FILE);
			break;
		case REJOIN_UNDO:
			unstage_data();
			break;
		case REJOIN_NONE:
			break;
	}
	return REJOIN_NONE;
}

/* The log's directory may be a mount point. */
void rejoin_forget_cluster(void)
{
	char log_directory[MAXPGPATH];
	ListCell *cell;

	paxoskv_settings_log_directory(log_directory);
	foreach (cell, file_names_in(log_directory))
		file_remove_tree(file_join(log_directory, lfirst(cell)));
	if (file_exists(log_directory))
		fsync_fname(log_directory, true);
	file_remove_tree(NODE_DIRECTORY);
	remove_stage();
	file_remove_tree(RESTORED_FILE);
}

bool rejoin_at_start(const struct control *unused)
{
	while (node_file->phase != REJOIN_NONE)
		enter(take_step());
	remove_stage();
	return true;
}
