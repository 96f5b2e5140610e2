/*
 * answers.c - backends wait for their answers at futexes.
 *
 * A process that sleeps at its latch is woken by a signal of its own, which it then reads by one more system call.  A futex
 * wakes up to 32 by one call.  The latch is set all the same, which costs nothing while nobody sleeps at it: it says that
 * there is something to look at.
 *
 * A futex knows nothing of the postmaster's death, nor of a signal that comes just before the sleep.  So it serves only the
 * first moments of a wait, and the latch the rest.
 */
#include "postgres.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/wait_event.h"

#include "pg_compat.h"
#include "store/shared/answers.h"

#define FUTEX_MS 250

static AnswerWords *answers;

void answers_attach(AnswerWords *shared, bool first)
{
	answers = shared;
	for (int i = 0; first && i < ANSWER_WORDS; i++)
		pg_atomic_init_u32(&shared->words[i], 0);
}

static int word_of(int procno)
{
	return procno / 32 % ANSWER_WORDS;
}

static uint32 bit_of(int procno)
{
	return 1u << procno % 32;
}

void futex_wake(pg_atomic_uint32 *word, uint32 bits, int limit)
{
	pg_atomic_fetch_add_u32(word, 1);
	(void) syscall(SYS_futex, &word->value, FUTEX_WAKE_BITSET, limit, NULL, NULL, bits);
}

void futex_sleep(pg_atomic_uint32 *word, uint32 seen, uint32 bits, long timeout_ms, uint32 event)
{
	struct timespec until;

	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_nsec += timeout_ms * 1000000;
	until.tv_sec += until.tv_nsec / 1000000000;
	until.tv_nsec %= 1000000000;
	pgstat_report_wait_start(event);
	(void) syscall(SYS_futex, &word->value, FUTEX_WAIT_BITSET, seen, &until, NULL, bits);
	pgstat_report_wait_end();
}

/* ---------------------------------------------------------------- workers */

void answers_add(Answered *answered, int procno)
{
	SetLatch(compat_proc_latch(procno));
	answered->bits[word_of(procno)] |= bit_of(procno);
}

void answers_wake(const Answered *answered)
{
	for (int i = 0; i < ANSWER_WORDS; i++)
		if (answered->bits[i] != 0)
			futex_wake(&answers->words[i], answered->bits[i], PG_INT32_MAX);
}

void answers_wake_one(int procno)
{
	Answered answered = {0};

	answers_add(&answered, procno);
	answers_wake(&answered);
}

/* ---------------------------------------------------------------- backends */

/* Who sets the latch after the look at it changes the word, too, and then the kernel does not let this process sleep. */
void answers_await(uint64 waited_ms, long timeout_ms)
{
	uint32 event = compat_wait_event("PaxoskvRequest");
	int procno = compat_my_procno();
	pg_atomic_uint32 *word = &answers->words[word_of(procno)];
	uint32 seen = pg_atomic_read_u32(word);

	pg_read_barrier();
	if (waited_ms >= FUTEX_MS)
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT, timeout_ms, event);
	else if (!MyLatch->is_set)
		futex_sleep(word, seen, bit_of(procno), Min(timeout_ms, FUTEX_MS), event);
}
