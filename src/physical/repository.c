/*
 * repository.c - stages a clone from the latest backup in a pgBackRest repository.
 *
 * The result has to be as good as a base backup of the primary.  So it gets all WAL up to the present, because a node whose WAL ends before
 * its floor has to clone again (U17).  And it is checked before it replaces anything, because a repository can also have the backups and
 * WAL of a former primary, or of another cluster that was restored from it.
 *
 * The functions that return a string return NULL on success, and otherwise a sentence for the log.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "common/controldata_utils.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "physical/archiving.h"
#include "physical/copy_verdict.h"
#include "physical/data_files.h"
#include "physical/disk_space.h"
#include "physical/local_wal.h"
#include "physical/repository.h"
#include "physical/timelines.h"
#include "physical/tunnel.h"
#include "store/shared/settings.h"

/* These links exist if the last clone came from a backup, the second one only until the node streams.  Their targets mean nothing. */
#define RESTORE_NOTE NODE_DIRECTORY "/restore"
#define UNPROVEN_NOTE NODE_DIRECTORY "/unproven"
/* The server goes on running meanwhile, and needs some space for its log. */
#define SPARE_SEGMENTS 4
/* U32: the node would take that for a change of its own data, and refuse to start. */
#define RAN_OUTSIDE "The server has run outside physical mode since the backup began."

bool repository_is_unproven(void)
{
	return file_link_target(UNPROVEN_NOTE) != NULL;
}

void repository_note_streaming(void)
{
	static bool is_noted = false;

	if (!is_noted)
		(void) unlink(UNPROVEN_NOTE);
	is_noted = true;
}

/* PostgreSQL's functions for WAL and history files take pg_wal from the working directory. */
static void enter_stage(void)
{
	if (chdir(STAGE) != 0)
		ereport(FATAL,
				(errcode_for_file_access(), errmsg("could not change directory to \"%s\": %m", STAGE)));
}

static bool run_pgbackrest(List *words)
{
	return tunnel_run_from_path(
		list_concat(list_make4("pgbackrest", psprintf("--stanza=%s", paxoskv_clone_stanza),
							   psprintf("--pg1-path=%s/" STAGE, DataDir), "--log-level-stderr=warn"),
					words));
}

/* ---------------------------------------------------------------- the backup */

/* pgBackRest's exit status does not tell. */
bool repository_has_backup(void)
{
	return tunnel_run_from_path(
		list_make4("sh", "-c", "pgbackrest --stanza=\"$0\" --output=json info | grep -q '\"label\"'",
				   paxoskv_clone_stanza));
}

/* Whatever pgBackRest's configuration says, it must omit no database, and write only to the stages.  So an unknown tablespace is an error. */
static bool restore_backup(void)
{
	List *words = list_concat(
		list_make4("restore", "--type=none", file_exists(STAGE) ? "--delta" : "--no-delta",
				   "--tablespace-map-all=" DEVNULL),
		list_make4("--no-link-all", "--reset-link-map", "--reset-db-include", "--reset-db-exclude"));
	List *tablespaces = file_names_in(CLONE_LINKS);
	ListCell *cell;

	foreach (cell, tablespaces)
		words = lappend(words, psprintf("--tablespace-map=%s=%s", (char *) lfirst(cell),
										file_link_target(file_join(CLONE_LINKS, lfirst(cell)))));
	return run_pgbackrest(tablespaces != NIL ? words : lappend(words, "--reset-tablespace-map"));
}

static const char *check_backup(const struct control *control, struct wal_position *start)
{
	FILE *label = AllocateFile(STAGE "/" BACKUP_LABEL_FILE, "r");
	const ControlFileData *file = NULL;
	bool is_intact = false;
	uint32 high;
	uint32 low;
	List *checksums;

	if (label != NULL && file_exists(STAGE "/" XLOG_CONTROL_FILE) &&
		fscanf(label, "START WAL LOCATION: %X/%X (file %08X", &high, &low, &start->timeline) == 3)
		file = get_controlfile(STAGE, &is_intact);
	if (label != NULL)
		(void) FreeFile(label);
	if (file == NULL || !is_intact || file->system_identifier != control->system_id)
		return "The backup is not an online backup of this cluster.";
	/* pg_checksums writes no WAL. */
	if (!tunnel_query(control, "SELECT data_page_checksum_version FROM pg_control_init()", &checksums))
		return "The primary has not answered.";
	if (strtoul(linitial(checksums), NULL, 10) != file->data_checksum_version)
		return "Only one of the backup and the primary has data checksums.";
	start->lsn = (uint64) high << 32 | low;
	/* A new node still runs on data of its own. */
	wal_segment_size = (int) file->xlog_seg_size;
	return file->wal_log_hints ? NULL : RAN_OUTSIDE;
}

/* ---------------------------------------------------------------- its WAL */

/* U6: the archive may have another cluster's history files under the same names, so they all come from the primary's.  Returns NIL on failure. */
static List *stage_history(const struct control *control, TimeLineID first)
{
	StringInfo text = makeStringInfo();
	List *history;
	List *lines;
	ListCell *cell;

	if (!tunnel_read_history(control, &lines))
		return NIL;
	foreach (cell, lines)
		appendStringInfo(text, foreach_current_index(cell) > 0 ? "\n%s" : "%s", (char *) lfirst(cell));
	file_make_directory(WAL_STAGE "/archive_status");
	file_remove_tree(STAGE "/" XLOGDIR);
	file_make_link(file_join(DataDir, WAL_STAGE), STAGE "/" XLOGDIR);
	enter_stage();
	for (TimeLineID timeline = Max(first, 2); timeline <= control->term; timeline++)
	{
		char *content =
			timeline < control->term ? timelines_derive_history(text->data, timeline) : text->data;

		writeTimeLineHistoryFile(timeline, content, (int) strlen(content));
	}
	history = readTimeLineHistory((TimeLineID) control->term);
	ChangeToDataDir();
	return history;
}

static bool fetch_from_archive(const char *name)
{
	char *path = psprintf("%s/" WAL_STAGE "/%s", DataDir, name);

	if (run_pgbackrest(list_make4("archive-get", "--no-archive-async", pstrdup(name), path)))
		return true;
	(void) unlink(path);
	return false;
}

static bool fetch_from_primary(const struct control *control, XLogSegNo segment, const char *name)
{
	int file = BasicOpenFile(file_join(WAL_STAGE, name), O_WRONLY | O_CREAT | O_TRUNC);
	bool is_done =
		file >= 0 && archiving_download(control, control->primary_id, segment, name, file) == JOB_DONE;

	return file >= 0 && close(file) == 0 && is_done;
}

/* The last segment always comes from the primary, so that the archive's WAL has to lead up to it. */
static const char *stage_wal(const struct control *control, List *history, XLogSegNo segment, XLogSegNo *last)
{
	List *values;

	while (!disk_is_full(SPARE_SEGMENTS) && fetch_from_archive(timelines_segment_name(segment, history)))
		segment++;
	if (!tunnel_query(control, "SELECT pg_switch_wal() - '0/0'", &values))
		return "The primary has not completed its WAL segment.";
	*last = (strtou64(linitial(values), NULL, 10) - 1) / wal_segment_size;
	if (segment > *last + 1)
		return "The archive has WAL that the primary has not written.";
	for (segment = Min(segment, *last); segment <= *last; segment++)
	{
		const char *name = timelines_segment_name(segment, history);

		if (disk_is_full(SPARE_SEGMENTS))
			return "There is not enough disk space for the WAL since the backup.";
		if (!fetch_from_primary(control, segment, name))
			return psprintf("Neither the archive nor the primary has supplied WAL segment %s.", name);
	}
	return NULL;
}

/* Each record names the one before it.  So if all can be read, and one of them ends the backup, the backup is part of the primary's past. */
static const char *check_wal(List *history, XLogRecPtr start, XLogRecPtr end)
{
	XLogReaderState *reader = local_wal_begin_reading(history, start);
	bool has_ended = false;
	char *error;

	for (XLogRecPtr at = start; at < end; at = reader->EndRecPtr)
	{
		int kind;

		if (XLogReadRecord(reader, &error) == NULL)
			return psprintf("The archive's WAL does not continue the primary's history at %X/%X.",
							LSN_FORMAT_ARGS(at));
		/* Replay would wait for a directory that may no longer exist on any node. */
		if (XLogRecGetRmid(reader) == RM_TBLSPC_ID)
			return "A tablespace has been created or dropped since the backup.";
		kind = XLogRecGetRmid(reader) == RM_XLOG_ID ? XLogRecGetInfo(reader) & ~XLR_INFO_MASK : -1;
		if (kind == XLOG_BACKUP_END && memcmp(XLogRecGetData(reader), &start, sizeof(start)) == 0)
			has_ended = true;
		if (kind == XLOG_PARAMETER_CHANGE && !((xl_parameter_change *) XLogRecGetData(reader))->wal_log_hints)
			return RAN_OUTSIDE;
	}
	return has_ended ? NULL : "The backup ended in WAL that the cluster has lost.";
}

/* As after a base backup, the segments count as archived.  The next primary queues those that are not (U26). */
static void finish_wal(void)
{
	ListCell *cell;

	foreach (cell, file_names_in(XLOGDIR))
		if (IsXLogFileName((char *) lfirst(cell)))
		{
			fsync_fname(file_join(XLOGDIR, lfirst(cell)), false);
			XLogArchiveForceDone(lfirst(cell));
		}
	fsync_fname(XLOGDIR "/archive_status", true);
	fsync_fname(XLOGDIR, true);
}

/* ---------------------------------------------------------------- the whole clone */

static const char *stage_backup(const struct control *control)
{
	struct wal_position start = {0};
	XLogSegNo last = 0;
	const char *flaw;
	List *history;

	ereport(LOG, (errmsg("paxoskv is restoring the latest backup of stanza \"%s\"", paxoskv_clone_stanza)));
	if (!restore_backup())
		return "pgBackRest has failed, as it does if a tablespace has been created or dropped since the "
			   "backup.";
	if ((flaw = check_backup(control, &start)) != NULL)
		return flaw;
	if (start.timeline > control->term || (history = stage_history(control, start.timeline)) == NIL ||
		tliOfPointInHistory(start.lsn, history) != start.timeline)
		return "The start of the backup was not found in the primary's timeline history.";
	if ((flaw = stage_wal(control, history, start.lsn / wal_segment_size, &last)) != NULL)
		return flaw;
	enter_stage();
	if ((flaw = check_wal(history, start.lsn, (last + 1) * wal_segment_size)) == NULL)
		finish_wal();
	ChangeToDataDir();
	return flaw;
}

/* The same backup would fail in the same way, as when its replay meets the copy of a database (U33) or a bad record (U39), or it lacks a file (U47). */
const char *repository_find_objection(void)
{
	if (repository_is_unproven())
		return "This node has not streamed since it last restored a backup.";
	if (file_exists(RESTORE_NOTE) && file_exists(INCOMPLETE_FILE))
		return "The last backup that this node restored may have lacked data.";
	return NULL;
}

bool repository_stage_clone(const struct control *control)
{
	const char *flaw = repository_find_objection();

	if (flaw == NULL)
		flaw = stage_backup(control);
	file_remove_tree(RESTORE_NOTE);
	file_remove_tree(UNPROVEN_NOTE);
	if (flaw == NULL)
	{
		file_make_link(paxoskv_clone_stanza, RESTORE_NOTE);
		file_make_link(paxoskv_clone_stanza, UNPROVEN_NOTE);
	}
	else
		ereport(LOG, (errmsg("paxoskv cannot use the latest backup, and is copying the primary instead"),
					  errdetail_internal("%s", flaw)));
	return flaw == NULL;
}
