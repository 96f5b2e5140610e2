/*
 * two_phase.h - transactions that changed this server's own tables, and wrote keys that wait for their COMMIT.
 *
 * The transaction is prepared (as by PREPARE TRANSACTION); the keys' command is submitted, with the prepared transaction's
 * name as its request id, and with a commit record: a row of that name (COMMITS_PARTITION).  Then the transaction is committed, or
 * rolled back if that had no effect.  What a crash leaves prepared is settled by a worker: it gives the request id up, and looks
 * whether there is a commit record.
 *
 * A record has no use once its transaction has ended.  The session's next one removes it, or the worker.
 */
#ifndef PAXOSKV_SQL_TABLES_TWO_PHASE_H
#define PAXOSKV_SQL_TABLES_TWO_PHASE_H

#include "postgres.h"

#include "sql/tables/change.h"

extern void two_phase_commit(Change *change);

/* Before it: 55000 where this server prepares no transactions. */
extern void two_phase_check(void);

#endif /* PAXOSKV_SQL_TABLES_TWO_PHASE_H */
