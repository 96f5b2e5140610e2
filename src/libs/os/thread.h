/*
 * thread.h - starts helper threads for blocking system calls, such as fsync() and getaddrinfo().
 */
#ifndef PAXOSKV_OS_THREAD_H
#define PAXOSKV_OS_THREAD_H

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>

/* The thread is detached.  It starts with all signals blocked, because PostgreSQL's handlers must run on the main thread. */
static inline bool thread_start(void *(*run)(void *), void *argument, size_t stack_bytes)
{
	pthread_attr_t attributes;
	pthread_t thread;
	sigset_t all;
	sigset_t before;
	int rc;

	if (pthread_attr_init(&attributes) != 0)
		return false;
	pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
	pthread_attr_setstacksize(&attributes, stack_bytes);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rc = pthread_create(&thread, &attributes, run, argument);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attributes);
	return rc == 0;
}

#endif /* PAXOSKV_OS_THREAD_H */
