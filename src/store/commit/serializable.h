/*
 * serializable.h - SERIALIZABLE isolation across keys and local tables (W25).
 */
#ifndef PAXOSKV_STORE_COMMIT_SERIALIZABLE_H
#define PAXOSKV_STORE_COMMIT_SERIALIZABLE_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/plannodes.h"

/* Called by hooks.c to record the tables that a SERIALIZABLE transaction reads. */
extern void read_set_note_plan(const PlannedStmt *plan);
extern void read_set_note_utility(const Node *command);

/* Called before the deferred writes go into a command.  See key_queries_check_command(). */
extern void read_set_check_keys(void);

/*
 * Called before the local transaction is rolled back, and its command is submitted in the next one.  Raises 40001 if what it has read from
 * local tables is out of date.
 */
extern void serializable_before_submit(void);

/* Called by hooks.c. */
extern void serializable_xact_event(XactEvent event);

#endif /* PAXOSKV_STORE_COMMIT_SERIALIZABLE_H */
