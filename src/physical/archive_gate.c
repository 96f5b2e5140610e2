/*
 * archive_gate.c - keeps WAL that a failover can lose out of the archive, where a server with a restore_command would find it (U30).
 *
 * The only hook in the archiver is its module.  So PostgreSQL is made to load this library as that module, which then loads the real one.
 * Meanwhile "archive_library" and "archive_command" store their values here, so they can be shown and reloaded as usual.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "fmgr.h"
#include "postmaster/pgarch.h"
#include "utils/guc_tables.h"

#include "pg_compat.h"
#include "physical/archive_gate.h"
#include "physical/outsiders.h"
#include "store/shared/settings.h"

static char *library;
static char *command;
static ArchiveFileCB next_archive_file;

/* Makes the setting use another variable from now on. */
static void move_setting(const char *name, char **variable)
{
	struct config_string *setting = (struct config_string *) setting_find(name);

	*variable = *setting->variable;
	setting->variable = variable;
}

static const char *show_command(void)
{
	if (!XLogArchivingActive())
		return "(disabled)";
	return *((struct config_string *) setting_find("archive_command"))->variable;
}

void archive_gate_install(void)
{
	move_setting("archive_library", &library);
	move_setting("archive_command", &command);
	((struct config_string *) setting_find("archive_command"))->show_hook = show_command;
	XLogArchiveLibrary = "paxoskv";
	XLogArchiveCommand = "";
}

/* ---------------------------------------------------------------- in the archiver */

static ArchiveModuleInit load_real_module(void)
{
	if (library == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("paxoskv is not an archive module")));
	move_setting("archive_library", &XLogArchiveLibrary);
	move_setting("archive_command", &XLogArchiveCommand);
	library = NULL;
	if (XLogArchiveLibrary[0] == '\0')
		return shell_archive_init;
	return (ArchiveModuleInit) load_external_function(XLogArchiveLibrary, "_PG_archive_module_init", true,
													  NULL);
}

static bool archive_file(COMPAT_ARCHIVE_STATE(ArchiveModuleState *state) const char *name, const char *path)
{
	outsiders_hold_back_archiver();
	return next_archive_file(COMPAT_ARCHIVE_STATE(state) name, path);
}

static void fill_callbacks(ArchiveModuleCallbacks *callbacks)
{
	compat_init_archive_module(load_real_module(), callbacks);
	next_archive_file = callbacks->archive_file_cb;
	callbacks->archive_file_cb = archive_file;
}

COMPAT_ARCHIVE_MODULE(fill_callbacks)
