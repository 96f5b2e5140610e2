/*
 * script.h - replays CREATE EXTENSION and ALTER EXTENSION UPDATE.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_SCRIPT_H
#define PAXOSKV_PRIMARY_REPLAY_SCRIPT_H

#include "postgres.h"

#include "executor/execdesc.h"

#include "primary/capture/ddl_effects.h"

/* Takes the fields of the STEP_DDL. */
extern void script_replay(Node *statement, const List *fields, void (*run)(Node *statement, const char *sql));
/* Runs one of the script's utility statements.  The primary does so too, so that it refuses what would fail in replay. */
extern void script_run_as_in_replay(const Node *statement, RunStatement run, void *argument);
/* Returns the value of ATTACHED_WRITTEN for a list of OIDs. */
extern List *script_name_tables(const List *tables);
/* Includes foreign key actions, but not event triggers. */
extern bool is_in_trigger(void);
/* Whether this is the function of a trigger that the replayed script must not fire. */
extern bool script_silences(Oid function);
/* Whether such a script must not run the query. */
extern bool script_skips_query(const QueryDesc *query);

#endif /* PAXOSKV_PRIMARY_REPLAY_SCRIPT_H */
