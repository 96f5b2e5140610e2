/*
 * paxoskv.c - the library's entry: settings, hooks, workers.
 *
 * All of it needs shared_preload_libraries.  Loaded later, by a call of one of its functions, the library
 * does nothing but let those functions say so.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"

#include "pg_compat.h"
#include "hooks.h"
#include "store/leases/lease.h"
#include "engines/multiwriter/optimistic/maintenance.h"
#include "engines/logical/guard_setting.h"
#include "engines/logical/objects.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

PG_MODULE_MAGIC;

extern PGDLLEXPORT void _PG_init(void);

static bool has_replicated_tables(void)
{
	return objects_are_replicated() || replicated_may_be_in_use();
}

void _PG_init(void)
{
	static GuardedNode node = {has_replicated_tables};

	if (!process_shared_preload_libraries_in_progress)
		return;
	paxoskv_settings_define();
	if (IsBinaryUpgrade)
		return;
	paxoskv_settings_check();
	hooks_install();
	*find_rendezvous_variable(LOGIN_GUARD) = &node;
	workers_register();
}

static void maintain_tables(bool leads)
{
	replicated_maintain(leads, guard_setting_maintain);
}

/* The maintenance of multi-writer tables shares the lease keeper's process, so that it needs no worker slot of its own. */
void paxoskv_lease_main(Datum arg)
{
	lease_keeper_run(maintain_tables);
}
