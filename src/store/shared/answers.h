/*
 * answers.h - how a backend sleeps until its request is answered, and how many are woken at once.
 */
#ifndef PAXOSKV_SHARED_ANSWERS_H
#define PAXOSKV_SHARED_ANSWERS_H

#include "postgres.h"

#include "port/atomics.h"

/* Each serves 32 processes.  Where a server has more, some share a bit, and are woken for nothing now and then. */
#define ANSWER_WORDS 64

/* In shared memory.  A word counts how often one of its processes was woken. */
typedef struct AnswerWords
{
	pg_atomic_uint32 words[ANSWER_WORDS];
} AnswerWords;

/* Whom a worker has answered and not woken yet; all zero: nobody. */
typedef struct Answered
{
	uint32 bits[ANSWER_WORDS];
} Answered;

extern void answers_attach(AnswerWords *shared, bool first);

/* That process' request is done; it may sleep on until answers_wake(). */
extern void answers_add(Answered *answered, int procno);
extern void answers_wake(const Answered *answered);
/* Both, for one process. */
extern void answers_wake_one(int procno);

/* Like WaitLatch() on this process' latch, for a request that was submitted waited_ms ago.  It may return early. */
extern void answers_await(uint64 waited_ms, long timeout_ms);

/* For other waits of many processes.  Sleeps unless the word has changed since it was "seen", or until a signal arrives. */
extern void futex_sleep(pg_atomic_uint32 *word, uint32 seen, uint32 bits, long timeout_ms, uint32 event);
/* Changes the word, and wakes up to "limit" of the processes that have one of those bits. */
extern void futex_wake(pg_atomic_uint32 *word, uint32 bits, int limit);

#endif /* PAXOSKV_SHARED_ANSWERS_H */
