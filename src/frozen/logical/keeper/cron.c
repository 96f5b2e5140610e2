/*
 * cron.c - lets pg_cron's launcher run on the primary only, if its jobs are replicated.
 *
 * On a hot standby, the launcher starts at promotion.  To the same effect, we hold it in the transaction that connects it to its
 * database.  It then belongs to the term like a session (M3), and the postmaster starts a new one when the term has ended.
 */
#include "postgres.h"

#include <signal.h>

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/keeper/cron.h"
#include "serving/term/term.h"
#include "store/shared/vitals.h"

#define POLL_MS 500

static bool is_bound = false;

/* Some versions exit with 0 on SIGTERM, which tells the postmaster never to start them again. */
static void ask_for_restart(int code, Datum argument)
{
	if (code == 0)
		proc_exit(1);
}

static bool may_run_jobs(void)
{
	Assert(!is_bound);

	if (!objects_are_incomplete() &&
		!relation_is_replicated(get_relname_relid("job", get_namespace_oid("cron", true))))
		return true;
	is_bound = term_bind_session();
	if (is_bound)
		before_shmem_exit(ask_for_restart, (Datum) 0);
	return is_bound;
}

/* The launcher's own handler of SIGTERM only sets a flag for its main loop. */
static void wait_for_promotion(void)
{
	struct sigaction ours = {.sa_flags = SA_RESTART};
	struct sigaction theirs;

	ours.sa_handler = die;
	sigemptyset(&ours.sa_mask);
	sigaction(SIGTERM, &ours, &theirs);
	while (!may_run_jobs())
	{
		/* Dropping the last snapshot resets our xmin, which would hold back VACUUM and concurrent index builds. */
		PushActiveSnapshot(GetTransactionSnapshot());
		PopActiveSnapshot();
		Assert(!TransactionIdIsValid(MyProc->xmin));
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS,
						 compat_wait_event("PaxoskvPrimary"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		/* A SIGTERM that arrived while the launcher was connecting is hidden from us, and the shutdown would wait forever. */
		if (server_is_stopping())
			proc_exit(1);
		AcceptInvalidationMessages();
	}
	sigaction(SIGTERM, &theirs, NULL);
	CHECK_FOR_INTERRUPTS();
}

void cron_before_commit(void)
{
	if (is_bound || strcmp(MyBgworkerEntry->bgw_type, "pg_cron launcher") != 0)
		return;
	if (IsInitProcessingMode())
		wait_for_promotion();
	else if (!may_run_jobs())
	{
		ereport(LOG, (errmsg("paxoskv is suspending pg_cron until this node becomes the primary")));
		proc_exit(1);
	}
}
