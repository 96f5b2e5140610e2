/*
 * script_checks.h - checks an extension's script in the session that runs it.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_SCRIPT_CHECKS_H
#define PAXOSKV_PRIMARY_CAPTURE_SCRIPT_CHECKS_H

#include "postgres.h"

#include "fmgr.h"

#include "frozen/logical/capture/ddl_effects.h"

/* Runs a utility statement of a script, at any depth, in a session or in replay. */
extern void script_run_statement(const Node *statement, RunStatement run, void *argument);
/* These do nothing outside of a script. */
extern void script_check_access(ObjectAccessType access, Oid object, void *argument);
extern void script_check_read(Oid relation);
extern void script_check_write(Oid table);

/* Returns the value of ATTACHED_WRITTEN for a list of OIDs. */
extern List *script_name_tables(const List *tables);
extern char *script_name_table(Oid table);

/* Called by logical_hooks.c, as needs_fmgr_hook and fmgr_hook, since nothing else tells that an event trigger is running. */
extern bool script_watches_function(Oid function);
extern void script_note_call(FmgrHookEventType event, Oid function);

/* Changes when the session creates or drops a temporary object. */
extern uint64 temporary_objects_checksum(void);

#endif /* PAXOSKV_PRIMARY_CAPTURE_SCRIPT_CHECKS_H */
