/*
 * validation.h - keeps replayed DDL from validating constraints, which the primary has done (M14).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_VALIDATION_H
#define PAXOSKV_PRIMARY_REPLAY_VALIDATION_H

#include "postgres.h"

#include "executor/execdesc.h"

typedef void (*RunRawStatement)(Node *statement, const char *sql);

/* Runs a raw statement, which may be modified, and leaves its constraints marked as they are on the primary. */
extern void run_without_validation(Node *statement, const char *sql, RunRawStatement run);

extern HeapTuple copy_constraint(Oid constraint);

/* Whether the query is one with which PostgreSQL validates a foreign key. */
extern bool is_foreign_key_query(const QueryDesc *query);
/* In place of ExecutorRun(): gives such a query the result that it has if the key is valid, and any other no rows. */
extern void skip_query(QueryDesc *query);

#endif /* PAXOSKV_PRIMARY_REPLAY_VALIDATION_H */
