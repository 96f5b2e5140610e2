/*
 * request.h - what the commands share: asking with the options' limits, and arguments that are numbers.
 */
#ifndef REQUEST_H
#define REQUEST_H

#include <stdbool.h>

#include "ask.h"
#include "session.h"

/* As ask(), for as long as --timeout says. */
PGresult *request(struct session *session, const struct arguments *arguments,
				  const struct statement *statement, enum exit_status *status);

/* As request(), and prints the answer: a table, or the first column alone. */
enum exit_status request_table(struct session *session, const struct arguments *arguments,
							   const struct statement *statement);
enum exit_status request_value(struct session *session, const struct arguments *arguments,
							   const struct statement *statement);

/* Names a write, by --request-id or by a name that nobody else uses.  Returns the name, which lives until the next one. */
const char *request_name(struct statement *statement, const struct arguments *arguments);

/* Returns the argument of an option, or "otherwise" if that is not given. */
const char *option_or(const struct arguments *arguments, enum option_id option, const char *otherwise);

/* Returns the argument of --partition, or the default partition. */
const char *partition_of(const struct arguments *arguments);

/* False: it is no whole number from 0 on, and it has said so.  what is its name in the message. */
bool check_number(const char *text, const char *what);

/* In milliseconds; -1: it is wrong, and it has said so. */
int64_t timeout_of(const struct arguments *arguments);

#endif /* REQUEST_H */
