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
#include "physical/member_guard.h"
#include "physical/node_file.h"
#include "physical/rejoin.h"
#include "store/shared/vitals.h"

#define SIGNAL_TEXT "paxoskv keeps this file on all members, even on the primary.\n"
#define COMMAND_START "restore_command = 'echo \"paxoskv:"
#define GUARD_TEXT                                                                                           \
	"# Written by paxoskv, and removed by \"paxosctl leave\".\n" COMMAND_START                               \
	" this server is a member of a cluster in physical mode, and cannot run without it. Put paxoskv back "   \
	"into shared_preload_libraries, and turn paxoskv.physical on; check postgresql.auto.conf too. "          \
	"If this is only a copy of a member, delete the file " MEMBER_FILE ".\" >&2; exit 126'\n"

/* Unlike file_exists(), this never fails, because the periodic repair must not end its worker on a faulty disk. */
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
	if (node_file_role() == ROLE_PROMOTING && is_own_signal())
		node_file->role = ROLE_PRIMARY;
}

/* ---------------------------------------------------------------- the configuration */

/* Returns NULL if the file cannot be read.  "without_guard" gets all lines but ours. */
static char *read_automatic_file(StringInfo without_guard)
{
	FILE *file = AllocateFile(PG_AUTOCONF_FILENAME, "r");
	StringInfo text = makeStringInfo();
	StringInfo line = makeStringInfo();

	if (file == NULL)
		return errno == ENOENT ? text->data : NULL;
	while (pg_get_line_buf(file, line))
	{
		appendStringInfoString(text, line->data);
		if (strcmp(line->data, MEMBER_INCLUDE) != 0 && strstr(line->data, COMMAND_START) != line->data)
			appendStringInfo(without_guard, pg_str_endswith(line->data, "\n") ? "%s" : "%s\n", line->data);
	}
	return (ferror(file) | FreeFile(file)) == 0 ? text->data : NULL;
}

/* ALTER SYSTEM replaces an include directive by the settings of its file, which backups would then have. */
void member_guard_after_alter_system(void)
{
	StringInfo text = makeStringInfo();

	LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	if (exists(MEMBER_FILE) && read_automatic_file(text) != NULL)
		write_durably(PG_AUTOCONF_FILENAME, psprintf("%s" MEMBER_INCLUDE, text->data), WARNING);
	LWLockRelease(AutoFileLock);
}

/* Whoever has overwritten the file may still be editing it, so this only appends. */
static void include_guard(void)
{
	const char *text = read_automatic_file(makeStringInfo());
	FILE *file;

	if (text == NULL || strstr(text, MEMBER_INCLUDE) != NULL || strstr(text, COMMAND_START) != NULL ||
		!exists(MEMBER_FILE) || (file = AllocateFile(PG_AUTOCONF_FILENAME, "a")) == NULL)
		return;
	/* A part of the line would be a syntax error. */
	if (!disk_has_less_than(".", BLCKSZ, 1))
		(void) fputs(text[0] == '\0' || pg_str_endswith(text, "\n") ? MEMBER_INCLUDE : "\n" MEMBER_INCLUDE,
					 file);
	if (FreeFile(file) == 0)
		(void) fsync_fname_ext(PG_AUTOCONF_FILENAME, false, false, LOG);
}

/* ---------------------------------------------------------------- the guard as a whole */

/* "paxosctl leave" removes the guard's file first, and then the signal. */
void member_guard_repair(void)
{
	if (node_file_role() != ROLE_PROMOTING && !is_own_signal() && exists(MEMBER_FILE))
		write_durably(STANDBY_SIGNAL_FILE, SIGNAL_TEXT, DEBUG1);
	include_guard();
}

/* A standby would wait for more WAL at the end of the archive.  A backup that was made by copying files has the guard's command too. */
void member_guard_remove(void)
{
	if (is_own_signal())
		(void) durable_unlink(STANDBY_SIGNAL_FILE, FATAL);
	if (exists(MEMBER_FILE) && durable_unlink(MEMBER_FILE, FATAL) == 0)
		ProcessConfigFile(PGC_SIGHUP);
}

void member_guard_install(void)
{
	static bool is_installed = false;
	const char *text;

	/* A later call could undo "paxosctl leave". */
	if (is_installed)
		return;
	is_installed = true;
	if (!exists(MEMBER_FILE))
		write_durably(MEMBER_FILE, GUARD_TEXT, WARNING);
	/* ALTER SYSTEM may have run under version 0.6.0, or just before a crash. */
	if ((text = read_automatic_file(makeStringInfo())) != NULL && strstr(text, COMMAND_START) != NULL)
		member_guard_after_alter_system();
	include_guard();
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

	if (node_file->is_disowned || node_file->acknowledged.timeline == 0 ||
		node_file_role() == ROLE_WITHOUT_DATA)
		return NULL;
	if (!file->wal_log_hints)
		return "Its WAL has been reset, or the server has run without paxoskv.";
	/* A clone has the primary's pg_control. */
	if (file->state == DB_IN_ARCHIVE_RECOVERY || file->state == DB_SHUTDOWNED_IN_RECOVERY ||
		exists(BACKUP_LABEL_FILE))
		return NULL;
	if (node_file_role() == ROLE_STANDBY)
		return "It was a standby, but has run as a primary without paxoskv.";
	if (node_file_role() == ROLE_PRIMARY && !is_own_signal())
		return "Its file \"" STANDBY_SIGNAL_FILE "\" has been removed, so it may have run without paxoskv.";
	return NULL;
}

/* Such WAL could win an election, or be replaced although it has commits.  And a server whose WAL was reset cannot run as a standby. */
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
