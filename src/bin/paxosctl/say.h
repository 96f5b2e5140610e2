/*
 * say.h - what the program says on standard error.  Control characters other than newline and tab are escaped.
 */
#ifndef SAY_H
#define SAY_H

#include <stdbool.h>

/* An error: always said. */
void complain(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* What explains an answer, and --quiet leaves out. */
void remark(const char *format, ...) __attribute__((format(printf, 1, 2)));

void set_quiet(bool quiet);
bool get_quiet(void);

/* Errors neither, while Tab is answered. */
void set_silent(bool silent);

#endif /* SAY_H */
