/*
 * interference.c - what other extensions may do to a backend, for waiting_commits.pl.
 */
#include "postgres.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "storage/latch.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(start_thread);
PG_FUNCTION_INFO_V1(cancel_on_sigusr2);
PG_FUNCTION_INFO_V1(warn_on_sigusr2);

static void *idle(void *unused)
{
	for (;;)
		pause();
}

/* Importing numpy in PL/Python has the same effect. */
Datum start_thread(PG_FUNCTION_ARGS)
{
	pthread_t thread;

	if (pthread_create(&thread, NULL, idle, NULL) != 0)
		elog(ERROR, "could not start a thread");
	PG_RETURN_VOID();
}

static void cancel(int number)
{
	QueryCancelPending = InterruptPending = true;
	SetLatch(MyLatch);
}

/* This stands for any way of ending the wait that paxoskv does not know of. */
Datum cancel_on_sigusr2(PG_FUNCTION_ARGS)
{
	(void) signal(SIGUSR2, cancel);
	PG_RETURN_VOID();
}

static void warn(int number)
{
	elog(WARNING, "a signal has arrived");
}

Datum warn_on_sigusr2(PG_FUNCTION_ARGS)
{
	(void) signal(SIGUSR2, warn);
	PG_RETURN_VOID();
}
