/*
 * paxoskv.c - the library's entry: settings, hooks, workers.
 *
 * All of it needs shared_preload_libraries.  Loaded later, by a call of one of its functions, the library
 * does nothing but let those functions say so.
 */
#include "postgres.h"

#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"

#include "pg_compat.h"
#include "hooks.h"
#include "physical/events.h"
#include "physical/guard/login_guard.h"
#include "health/readiness.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/configuration/trial.h"
#include "store/shared/restart.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

PG_MODULE_MAGIC;

extern PGDLLEXPORT void _PG_init(void);

/* Where a table engine is still in use, each statement is refused with a better explanation than the login guard has. */
static bool has_store(void)
{
	return client_in_store_database() && OidIsValid(store_find_relation("kv"));
}

void _PG_init(void)
{
	static GuardedNode node = {has_store};

	if (!process_shared_preload_libraries_in_progress)
		return;
	paxoskv_settings_define();
	readiness_define();
	if (trial_is_running())
	{
		paxoskv_settings_check();
		hooks_request_shmem();
		return;
	}
	if (IsBinaryUpgrade || physical_stays_inactive())
		return;
	paxoskv_settings_check();
	/* Physical mode has more reasons to restart, and prepares for them itself. */
	if (IsPostmasterEnvironment && !paxoskv_physical && access(COMMAND_LINE_FILE, R_OK) == 0)
	{
		restart_save_command_line();
		restart_prepare(NULL);
	}
	hooks_install();
	*find_rendezvous_variable(LOGIN_GUARD) = &node;
	workers_register();
}
