/*
 * restore.h - what a restore of everything and a restore of a part need from each other.
 */
#ifndef RESTORE_H
#define RESTORE_H

#include "exit_status.h"
#include "restore_plan.h"
#include "session.h"

/* restore.c: restores the plan into the empty server, and prints only errors. */
bool restore_privately(const struct connection *connection, const struct arguments *arguments,
					   const struct restore_plan *plan);

/* restore_part.c: brings back what --partition, --prefix or --table selects. */
enum exit_status restore_part(struct session *session, const struct arguments *arguments);

#endif /* RESTORE_H */
