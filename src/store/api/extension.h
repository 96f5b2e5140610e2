/*
 * extension.h - CREATE EXTENSION, and GRANT and COPY on the extension's objects.
 */
#ifndef PAXOSKV_API_EXTENSION_H
#define PAXOSKV_API_EXTENSION_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/plannodes.h"

extern bool extension_has_function(Oid function);

/*
 * GRANT EXECUTE ON FUNCTION paxos_insert means all functions of that name that the extension made.  Gives the statement
 * to run: this one, or a copy that names each of them with its arguments.
 */
extern PlannedStmt *grant_name_all_overloads(PlannedStmt *statement);

/* Called by hooks.c: wakes the workers when CREATE EXTENSION has committed. */
extern void extension_xact_event(XactEvent event);

#endif /* PAXOSKV_API_EXTENSION_H */
