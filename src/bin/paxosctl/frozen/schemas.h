/*
 * schemas.h - the steps of "paxosctl replicate".
 */
#ifndef SCHEMAS_H
#define SCHEMAS_H

#include "exit_status.h"
#include "session.h"

/* Pins the connection to the node that is, or is to become, the primary.  Returns false after reporting an error. */
bool schemas_pin_primary(struct session *session, const struct arguments *arguments);
/* Warns about the known issues that the schemas in the array, or the database, would run into.  An error is ignored. */
void schemas_warn(struct session *session, const struct arguments *arguments, const char *names);
/* Replicates the schemas in the array, on that node. */
enum exit_status schemas_replicate(struct session *session, const struct arguments *arguments,
								   const char *names);
/* Does both for the command's arguments, prints the term, and waits for the copies. */
enum exit_status schemas_replicate_named(struct session *session, const struct arguments *arguments);

#endif /* SCHEMAS_H */
