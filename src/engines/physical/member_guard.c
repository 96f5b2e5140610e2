/*
 * member_guard.c - keeps a member's data from being used or changed outside its cluster.
 *
 * The guard has to work when this library is not loaded, and must not be part of a backup.  So even a primary has standby.signal, and
 * postgresql.auto.conf includes a file that backups skip.  That file sets a restore_command that explains the problem, and fails in a way that
 * PostgreSQL takes as fatal.  A standby runs the command before it reads any WAL, unless physical mode has overridden it.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog.h"
#include "common/controldata_utils.h"
#include "common/string.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "utils/guc.h"

#include "base/physical_files.h"
#include "engines/physical/member_guard.h"
#include "engines/physical/node_file.h"
#include "engines/physical/rejoin.h"

#define SIGNAL_TEXT "paxoskv keeps this file on all members, even on the primary.\n"
#define COMMAND_START "restore_command = 'echo \"paxoskv:"
#define GUARD_TEXT                                                                                           \
	"# Written by paxoskv, and removed by \"paxosctl leave\".\n" COMMAND_START                               \
	" this server is a member of a cluster in physical mode, and cannot run without it. Put paxoskv back "   \
	"into shared_preload_libraries, and turn paxoskv.physical on. Check postgresql.auto.conf too. To make "  \
	"it a plain server, then run paxosctl leave.\" >&2; exit 126'\n"

static bool exists(const char *path)
{
	return access(path, F_OK) == 0;
}

static void write_durably(const char *path, const char *text, int elevel)
{
	const char *temporary = psprintf(NODE_DIRECTORY "/%s.new", basename(path));
	int file = BasicOpenFile(temporary, O_WRONLY | O_CREAT | O_TRUNC);
	bool is_written;

	errno = file >= 0 ? ENOSPC : errno;
	is_written = file >= 0 && write(file, text, strlen(text)) == (ssize_t) strlen(text);
	if (file >= 0 && close(file) == 0 && is_written)
		(void) durable_rename(temporary, path, elevel);
	else
		ereport(elevel, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", temporary)));
}

/* ---------------------------------------------------------------- standby.signal */

static bool is_own_signal(void)
{
	struct stat status;

	return stat(STANDBY_SIGNAL_FILE, &status) == 0 && status.st_size == strlen(SIGNAL_TEXT);
}

/* A flag would not do, because version 0.6.0 knows nothing of it, and may have been the primary after a downgrade. */
bool member_guard_expects_signal(void)
{
	return node_file->guarded_term == (uint8) node_file->term;
}

/* On a full disk, an empty file has to do. */
void member_guard_create_signal(void)
{
	int file;

	if (!is_own_signal())
		write_durably(STANDBY_SIGNAL_FILE, SIGNAL_TEXT, LOG);
	if (!exists(STANDBY_SIGNAL_FILE))
	{
		if ((file = BasicOpenFile(STANDBY_SIGNAL_FILE, O_WRONLY | O_CREAT)) < 0)
			ereport(FATAL, (errcode_for_file_access(),
							errmsg("could not create file \"%s\": %m", STANDBY_SIGNAL_FILE)));
		(void) close(file);
		fsync_fname(".", true);
	}
	node_file->guarded_term = (uint8) node_file->term;
}

/* A standby would wait for more WAL at the end of the archive. */
void member_guard_remove_signal(void)
{
	if (is_own_signal())
		(void) durable_unlink(STANDBY_SIGNAL_FILE, FATAL);
}

/* "paxosctl leave" removes the guard's file first, and then the signal. */
void member_guard_repair_signal(void)
{
	if (member_guard_expects_signal() && !exists(STANDBY_SIGNAL_FILE) && exists(MEMBER_FILE))
		write_durably(STANDBY_SIGNAL_FILE, SIGNAL_TEXT, DEBUG1);
}

/* ---------------------------------------------------------------- the configuration */

/* ALTER SYSTEM replaces an include directive by the settings of its file, which backups would then have. */
void member_guard_repair_include(void)
{
	StringInfo before = makeStringInfo();
	StringInfo after = makeStringInfo();
	StringInfo line = makeStringInfo();
	FILE *file;

	if (!exists(MEMBER_FILE))
		return;
	LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	if ((file = AllocateFile(PG_AUTOCONF_FILENAME, "r")) == NULL && errno != ENOENT)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not open file \"%s\": %m", PG_AUTOCONF_FILENAME)));
	while (file != NULL && pg_get_line_buf(file, line))
	{
		appendStringInfoString(before, line->data);
		if (strcmp(line->data, MEMBER_INCLUDE) != 0 && strstr(line->data, COMMAND_START) != line->data)
			appendStringInfo(after, pg_str_endswith(line->data, "\n") ? "%s" : "%s\n", line->data);
	}
	if (file != NULL && (ferror(file) | FreeFile(file)) != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not read file \"%s\": %m", PG_AUTOCONF_FILENAME)));
	appendStringInfoString(after, MEMBER_INCLUDE);
	if (strcmp(before->data, after->data) != 0)
		write_durably(PG_AUTOCONF_FILENAME, after->data, WARNING);
	LWLockRelease(AutoFileLock);
}

void member_guard_install(void)
{
	static bool is_installed = false;

	/* A later call could undo "paxosctl leave". */
	if (is_installed)
		return;
	is_installed = true;
	if (!exists(MEMBER_FILE))
		write_durably(MEMBER_FILE, GUARD_TEXT, WARNING);
	member_guard_repair_include();
}

/* ---------------------------------------------------------------- changes from outside */

/*
 * Returns the evidence, or NULL.  Physical mode always runs with wal_log_hints, which pg_resetwal and most plain servers turn off in
 * pg_control.  The first primary's own data has it only after the promotion, and so after its first acknowledgment.
 */
static const char *find_outside_change(void)
{
	bool is_intact;
	const ControlFileData *file = get_controlfile(DataDir, &is_intact);

	if (node_file->is_disowned || node_file->acknowledged.timeline == 0)
		return NULL;
	if (!file->wal_log_hints)
		return "Its WAL has been reset, or the server has run without paxoskv.";
	if (file->state != DB_IN_ARCHIVE_RECOVERY && file->state != DB_SHUTDOWNED_IN_RECOVERY &&
		exists(MEMBER_FILE) && !exists(STANDBY_SIGNAL_FILE) && member_guard_expects_signal())
		return "Its file \"" STANDBY_SIGNAL_FILE "\" has been removed, so it may have run without paxoskv.";
	return NULL;
}

/* Such WAL could win an election, or be rewound although it has commits.  And a server whose WAL was reset cannot run as a standby. */
void member_guard_check_data(void)
{
	const char *evidence = find_outside_change();

	if (evidence != NULL && exists(REPLACE_SIGNAL_FILE))
		rejoin_order_discard();
	else if (evidence != NULL)
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the data of this node has been changed outside its cluster"),
				 errdetail_internal("%s", evidence),
				 errhint("To delete that data and clone the primary, create the file \"%s\" in the data "
						 "directory. To keep it, see \"Data that was changed outside the cluster\" in the "
						 "manual.",
						 REPLACE_SIGNAL_FILE)));
}
