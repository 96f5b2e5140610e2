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
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_TWO_PHASE_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_TWO_PHASE_H

#include "postgres.h"

#include "access/xact.h"

#include "replicated/write_set.h"
#include "shared/workers.h"

extern void two_phase_commit(WriteSet *change);

/* Before it: 55000 where this server prepares no transactions. */
extern void two_phase_check(void);

/* Called by hooks.c. */
extern void two_phase_xact_event(XactEvent event);

/* ---------------------------------------------------------------- names of prepared transactions */

/*
 * Names of prepared transactions that wait for a command of the cluster, and who cares for them.
 */

#define PREPARED_NAME_MAX 64

/* A new one, unique in the cluster. */
extern void prepared_make_name(char name[PREPARED_NAME_MAX]);

/* This session cares for it, until it releases it or ends. */
extern void prepared_hold(const char *name);
extern void prepared_release(const char *name);
/* Whether another session does; if not, this one does now. */
extern bool prepared_is_held(const char *name);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_TWO_PHASE_H */
