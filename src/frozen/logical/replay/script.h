/*
 * script.h - replays CREATE EXTENSION and ALTER EXTENSION UPDATE.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_SCRIPT_H
#define PAXOSKV_PRIMARY_REPLAY_SCRIPT_H

#include "postgres.h"

#include "executor/execdesc.h"

/* Takes the fields of the STEP_DDL. */
extern void script_replay(Node *statement, const List *fields, void (*run)(Node *statement, const char *sql));
/* Whether this is the function of a trigger that the replayed script must not fire. */
extern bool script_silences(Oid function);
/* Whether such a script must not run the query. */
extern bool script_skips_query(const QueryDesc *query);

#endif /* PAXOSKV_PRIMARY_REPLAY_SCRIPT_H */
