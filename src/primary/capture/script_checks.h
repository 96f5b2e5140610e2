/*
 * script_checks.h - checks an extension's script in the session that runs it.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_SCRIPT_CHECKS_H
#define PAXOSKV_PRIMARY_CAPTURE_SCRIPT_CHECKS_H

#include "postgres.h"

#include "primary/capture/ddl_effects.h"

/* Runs a utility statement of a script, at any depth, in a session or in replay. */
extern void script_run_statement(const Node *statement, RunStatement run, void *argument);
/* These do nothing outside of a script. */
extern void script_check_access(ObjectAccessType access, Oid object, void *argument);
extern void script_check_relation(Oid relation, bool is_written);

#endif /* PAXOSKV_PRIMARY_CAPTURE_SCRIPT_CHECKS_H */
