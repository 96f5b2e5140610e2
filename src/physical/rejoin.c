/*
 * rejoin.c - replaces the data directory with a clone.
 *
 * The clone is made in a staging directory, so the node keeps its log, its configuration and its keys.  Only
 * PostgreSQL's own data moves from there into the data directory, by renaming.  pg_control moves last, and is never missing, because the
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
#include "physical/copy_verdict.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/initial_sizes.h"
#include "physical/node_file.h"
#include "base/shared_files.h"
#include "physical/old_files.h"
#include "physical/rejoin.h"
#include "physical/repository.h"
#include "physical/tablespaces.h"
#include "physical/tunnel.h"
#include "store/shared/settings.h"
#include "store/shared/storage_faults.h"
#include "store/shared/vitals.h"

/* pg_basebackup accepts no lower rate. */
#define CLONE_RATE_MIN_KB 32
/* What initdb and the restart need, if the old files are to stay. */
#define EMPTY_DATA_BYTES (128 * 1024 * 1024)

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

		data_files_remove(file_join(path, TABLESPACE_VERSION_DIRECTORY));
		(void) rmdir(file_join(path, TABLESPACE_VERSION_DIRECTORY));
		(void) rmdir(path);
	}
	for (size_t i = 0; i < lengthof(shared_directories); i++)
		data_files_remove(shared_directories[i].path);
	file_remove_tree(BACKUP_LABEL_FILE);
	file_remove_tree(TABLESPACE_MAP);
	file_remove_tree(INCOMPLETE_FILE);
	initial_sizes_forget();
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
	file_make_link(location, path);
}

/* Moves everything but pg_control and backup_label from the stage into the data directory. */
static void unstage_data(void)
{
	ListCell *cell;

	for (size_t i = 0; i < lengthof(directories); i++)
		if (!file_exists(directories[i]))
			file_move(file_join(STAGE, directories[i]), directories[i]);
	for (size_t i = 0; i < lengthof(shared_directories); i++)
		data_files_unstage(shared_directories[i].stage, shared_directories[i].path);
	foreach (cell, file_names_in(TABLESPACES))
		unstage_tablespace(file_join(TABLESPACES, lfirst(cell)));
}

/* ---------------------------------------------------------------- discarding */

/* The node's vote may be needed before there is a primary to clone, so it gets an empty database to run on. */
static RejoinPhase discard_data(void)
{
	/* The postmaster checks the settings against the size of the WAL segments. */
	List *words = list_make5("initdb", "--no-locale", "--auth=reject", "--pgdata=" STAGE,
							 psprintf("--wal-segsize=%u", read_control_file()->xlog_seg_size >> 20));

	unstage_data();
	if (paxoskv_clone_stanza[0] != '\0' && Min(disk_room("base"), disk_room(XLOGDIR)) >= EMPTY_DATA_BYTES)
		old_files_set_aside();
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
	enter(REJOIN_DISCARDING);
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
	bool may_restore;
	List *tablespaces;
	List *parts;
	ListCell *cell;

	remove_clone();
	if (!list_tablespaces(control, &tablespaces) || !choose_slot(control, &words))
		return false;
	file_make_directory(CLONE_LINKS);
	foreach (cell, tablespaces)
		words = lappend(words, map_tablespace(lfirst(cell)));
	take_shared_setting(control, "paxoskv.clone_stanza");
	take_shared_setting(control, "paxoskv.clone_max_rate");
	may_restore = paxoskv_clone_stanza[0] != '\0';
	if (old_files_stage() && may_restore)
	{
		if (repository_stage_clone(control))
			return true;
		may_restore = false;
	}
	empty_clone();
	/* U40: each attempt costs the primary a checkpoint, and would fill this node's disk. */
	if ((parts = measure_clone(control, tablespaces)) == NIL || !disk_has_room_for_clone(parts))
		return false;
	if (may_restore && repository_stage_clone(control))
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

bool rejoin_stage_first_clone(const struct control *control)
{
	if (paxoskv_clone_stanza[0] == '\0' || GetSystemIdentifier() != control->system_id ||
		repository_find_objection() != NULL || !old_files_are_worth_keeping() || !repository_has_backup())
		return rejoin_stage_clone(control);
	ereport(LOG, (errmsg("paxoskv will restore a backup in place of this node's data, if the others can do "
						 "without that")));
	pg_atomic_write_u32(&physical_board->clone_needs_room, 1);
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
		return file_exists(directories[0]) ? REJOIN_NONE : REJOIN_DISCARDING;
	remove_data();
	file_remove_tree(TABLESPACES);
	file_remove_tree(REPLACE_SIGNAL_FILE);
	file_remove_tree(STORAGE_FAULT_FILE);
	node_file->is_disowned = false;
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
		case REJOIN_DISPLACED:
		case REJOIN_DISCARDING:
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
	remove_clone();
	(void) old_files_stage();
	file_remove_tree(NODE_DIRECTORY);
	remove_stage();
	file_remove_tree(UNARCHIVED_WAL);
	file_remove_tree(STORED_WAL);
	file_remove_tree(RESTORED_FILE);
}

bool rejoin_at_start(const struct control *unused)
{
	while (node_file->phase != REJOIN_NONE)
		enter(take_step());
	remove_stage();
	return true;
}
