/*
 * injection.c - suspends a process at an injection point.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/latch.h"
#include "utils/guc.h"

#include "pg_compat.h"
#include "store/shared/injection.h"

#define POLL_MS 1000

static bool is_listed(const char *name)
{
	return strstr(paxoskv_suspend_at, name) != NULL;
}

void injection_wait(const char *name)
{
	bool has_reloaded = false;

	if (!is_listed(name))
		return;
	ereport(LOG, (errmsg("paxoskv is suspended at step \"%s\"", name)));
	/* Where interrupts are held, a cancel request stays pending for the code after the point. */
	while (is_listed(name) && !QueryCancelPending)
	{
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			has_reloaded = true;
			ProcessConfigFile(PGC_SIGHUP);
			continue;
		}
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS,
						 compat_wait_event("PaxoskvSuspended"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
	ereport(LOG, (errmsg("paxoskv has resumed from step \"%s\"", name)));
	/* The caller's own loop must not miss a reload or a wakeup that came meanwhile. */
	if (has_reloaded)
		ConfigReloadPending = true;
	SetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}
