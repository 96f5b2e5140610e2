/*
 * move.h - moves schema "replicated" from the multi-writer mode to primary mode, without copying its rows (M25).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_MOVE_H
#define PAXOSKV_PRIMARY_CAPTURE_MOVE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "pg_compat.h"

/* Returns the OIDs of the roles that have to be replicated before move_record(). */
extern List *move_roles(void);
/* On the primary, under the DDL lock: makes this transaction the move. */
extern void move_record(void);
/* Raises the error for a transaction that does more than the move. */
pg_noreturn extern void move_refuse_company(void);

/* In apply, right after the release: lists the schema, and captures its tables. */
extern void move_apply(void);
/* In replay: revokes what this node has granted on the schema's objects.  The primary's grants follow. */
extern void move_replay(void);

/* Whether the active snapshot sees the schema as listed, but not yet its DDL history. */
extern bool move_is_incomplete(void);

#endif /* PAXOSKV_PRIMARY_CAPTURE_MOVE_H */
