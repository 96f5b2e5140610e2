/*
 * clock.h - the clock that nobody sets, in milliseconds; never 0, which says "not yet" in many places.
 */
#ifndef PAXOSKV_SHARED_CLOCK_H
#define PAXOSKV_SHARED_CLOCK_H

#include "postgres.h"

#include <time.h>

#include "datatype/timestamp.h"
#include "portability/instr_time.h"

/* Added to a TimestampTz, this gives microseconds since 1970. */
#define UNIX_EPOCH_US ((POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY)

static inline uint64 clock_ms(void)
{
	instr_time now;

	INSTR_TIME_SET_CURRENT(now);
	return (uint64) INSTR_TIME_GET_MILLISEC(now) + 1;
}

/* A clock that also advances while the machine is suspended, for deciding whether a lease has expired. */
static inline uint64 boot_clock_ms(void)
{
	struct timespec now;

#ifdef CLOCK_BOOTTIME
	clock_gettime(CLOCK_BOOTTIME, &now);
#else
	clock_gettime(CLOCK_MONOTONIC, &now);
#endif
	return (uint64) now.tv_sec * 1000 + (uint64) now.tv_nsec / 1000000;
}

#endif /* PAXOSKV_SHARED_CLOCK_H */
