/*
 * blockers.h - W24: finds out who holds the lock that apply could not get.
 */
#ifndef PAXOSKV_APPLY_BLOCKERS_H
#define PAXOSKV_APPLY_BLOCKERS_H

#include "postgres.h"

/* Whether to note which locks this process waits for.  It takes a timer, which should not wake an idle worker. */
extern void blockers_watch(bool watch);

/*
 * After a lock wait has failed and its transaction has been aborted: appends the blocking processes and prepared transactions to
 * the error's message, and breaks a deadlock that PostgreSQL cannot see.  Other errors are left alone.
 */
extern void blockers_explain(ErrorData *error);

#endif /* PAXOSKV_APPLY_BLOCKERS_H */
