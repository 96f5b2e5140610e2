/*
 * locks.h - locks on relations that a transaction gives up before it ends, because apply needs them.
 */
#ifndef PAXOSKV_SQL_TABLES_LOCKS_H
#define PAXOSKV_SQL_TABLES_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

/* Of that mode, on each of these; what a cursor or statement that still runs has locked stays. */
extern void locks_release(const List *relations, LOCKMODE mode);

/* Whether this transaction has locked it in that mode or a stronger one. */
extern bool locks_held(Oid relation, LOCKMODE weakest);

#endif /* PAXOSKV_SQL_TABLES_LOCKS_H */
