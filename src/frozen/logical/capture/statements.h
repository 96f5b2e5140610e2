/*
 * statements.h - primary mode's view of a session's statements: writes need the term, and reads on a secondary wait for replay.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_STATEMENTS_H
#define PAXOSKV_PRIMARY_CAPTURE_STATEMENTS_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "tcop/utility.h"

#include "frozen/logical/capture/ddl_effects.h"

/* Called by logical_hooks.c. */
extern void primary_executor_start(QueryDesc *query);
extern void primary_utility(const PlannedStmt *plan, const char *text, ProcessUtilityContext context,
							RunStatement run, void *argument);
extern void primary_object_access(ObjectAccessType access, Oid catalog, Oid object, int column,
								  void *argument);
/*
 * Only a superuser may enable or disable ALL triggers of a table that has internal ones.  If ours is the only one, this returns a
 * copy of the statement that concerns USER triggers, and otherwise the statement itself.
 */
extern PlannedStmt *primary_spare_capture_trigger(PlannedStmt *plan);
/* A top-level statement has run, or has returned a batch of rows. */
extern void primary_statement_end(bool is_finished);

#endif /* PAXOSKV_PRIMARY_CAPTURE_STATEMENTS_H */
