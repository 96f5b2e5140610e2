/*
 * times.h - points in time, in microseconds since 1970, and durations, as people write them.
 */
#ifndef TIMES_H
#define TIMES_H

#include <stdbool.h>
#include <stdint.h>

#define SECOND_US INT64_C(1000000)

int64_t time_now(void);

/* Accepts ISO 8601, with "T" or a space.  A time without an offset is local.  Reports an error for "option" on failure. */
bool time_parse(const char *text, const char *option, int64_t *time_us);

/* Returns the local time with its offset, in a form that time_parse() accepts.  The caller frees it. */
char *time_text(int64_t time_us);

/* Accepts a number and a unit, such as "90s", "12h" or "7 days".  Reports an error for "option" on failure. */
bool duration_parse(const char *text, const char *option, int64_t *duration_us);

#endif /* TIMES_H */
