/*
 * process_ids.h - lets pg_cancel_backend() and pg_terminate_backend() find a session by any process ID that its client has been told (M38).
 */
#ifndef PAXOSKV_PRIMARY_SESSION_PROCESS_IDS_H
#define PAXOSKV_PRIMARY_SESSION_PROCESS_IDS_H

#include "postgres.h"

#include "lib/stringinfo.h"

/* In the postmaster.  Returns with a warning if the functions cannot be replaced. */
extern void process_ids_install(void);
/* For each function that a statement is about to call, in any process. */
extern void process_ids_note_function(Oid function);

/* Once, when this backend has been bound to the term, or is about to resume a session. */
extern void process_ids_begin(void);
/* Adds an ID of the session that this backend runs, beginning with that of its login.  Returns whether it is new. */
extern bool process_ids_add(uint32 pid);
extern void process_ids_save(StringInfo record);
extern void process_ids_restore(StringInfo record);

#endif /* PAXOSKV_PRIMARY_SESSION_PROCESS_IDS_H */
