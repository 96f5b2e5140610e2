/*
 * wait.c - see wait.h.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <time.h>

#include "wait.h"

/* Of fe_utils/cancel.h, which wants all of PostgreSQL's headers: its printer looks at this between rows. */
extern volatile sig_atomic_t CancelRequested;

static volatile sig_atomic_t jumps_now;
sigjmp_buf interrupt_jump;

int64_t now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t) now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void on_interrupt(int signal)
{
	if (jumps_now)
	{
		jumps_now = 0;
		siglongjmp(interrupt_jump, 1);
	}
	CancelRequested = true;
}

void interrupt_catch(void)
{
	struct sigaction action = {.sa_handler =
								   on_interrupt}; /* without SA_RESTART: what waits in a call wakes up */

	sigemptyset(&action.sa_mask);
	sigaction(SIGINT, &action, NULL);
}

static void on_termination(int signal)
{
	raise(SIGINT);
}

void interrupt_on_termination(bool on)
{
	static const int signals[] = {SIGTERM, SIGHUP};
	struct sigaction action = {.sa_handler = on ? on_termination : SIG_DFL};
	struct sigaction before;

	/* A signal that is ignored, as it is under nohup, stays so. */
	for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
	{
		if (sigaction(signals[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
			sigaction(signals[i], &action, NULL);
	}
}

bool interrupt_came(void)
{
	return CancelRequested;
}

void interrupt_forget(void)
{
	CancelRequested = false;
}

void interrupt_jumps(bool jumps)
{
	jumps_now = jumps;
}

enum wake wait_until(int socket, short events, int64_t until)
{
	struct pollfd handle = {.fd = socket, .events = events};
	sigset_t interrupt, before;
	enum wake wake = WAKE_READY;

	/* only in ppoll() may it come: between a look at the flag and the call it would be missed */
	sigemptyset(&interrupt);
	sigaddset(&interrupt, SIGINT);
	sigprocmask(SIG_BLOCK, &interrupt, &before);
	while (true)
	{
		int64_t left = until == NEVER ? 3600000 : until - now_ms();
		struct timespec time = {left / 1000, left % 1000 * 1000000};

		if (CancelRequested)
			wake = WAKE_INTERRUPTED;
		else if (left <= 0)
			wake = WAKE_LATE;
		else if (ppoll(&handle, 1, &time, &before) <= 0)
			continue; /* late, interrupted, or a signal that is none of ours */
		break;
	}
	sigprocmask(SIG_SETMASK, &before, NULL);
	return wake;
}
