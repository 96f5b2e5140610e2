/*
 * size_limits.h - refuses a transaction as soon as its changes to replicated tables cannot fit into one command (54000).
 */
#ifndef PAXOSKV_MULTIWRITER_SIZE_LIMITS_H
#define PAXOSKV_MULTIWRITER_SIZE_LIMITS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/execnodes.h"

/* Called after ExecutorStart(), to count the rows that the plan writes to replicated tables. */
extern void size_limits_watch_executor(EState *executor);

/* Calls run(argument), a COPY into that replicated table, and counts its rows. */
extern void size_limits_watch_copy(Oid table, void (*run)(void *argument), void *argument);

/* Called by multiwriter_hooks.c. */
extern void size_limits_xact_event(XactEvent event);
extern void size_limits_subxact_event(SubXactEvent event, SubTransactionId id);

#endif /* PAXOSKV_MULTIWRITER_SIZE_LIMITS_H */
