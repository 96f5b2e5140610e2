/*
 * shutdown.c - the end of this worker, when the server asks for it: its loop may have something to do before.
 */
#include "postgres.h"

#include "libpq/pqsignal.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"

#include "store/consensus/consensus.h"

static volatile sig_atomic_t end_is_asked = false;

static void on_terminate(SIGNAL_ARGS)
{
	int saved_errno = errno;

	end_is_asked = true;
	SetLatch(MyLatch);
	errno = saved_errno;
}

void ending_wait_for_loop(void)
{
	pqsignal(SIGTERM, on_terminate);
}

bool ending_is_asked(void)
{
	return end_is_asked;
}

void ending_now(void)
{
	ProcDiePending = true;
	InterruptPending = true;
	CHECK_FOR_INTERRUPTS();
	pg_unreachable();
}

void ending_leave_loop(void)
{
	pqsignal(SIGTERM, die);
	if (end_is_asked)
		ending_now();
}
