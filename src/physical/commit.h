/*
 * commit.h - commits whose wait only a quorum can end (U12), and the tickets of relayed sessions in the WAL (U22).
 */
#ifndef PAXOSKV_PHYSICAL_COMMIT_H
#define PAXOSKV_PHYSICAL_COMMIT_H

#include "postgres.h"

#include "store/engine/hooks.h"

/* In the postmaster. */
extern void physical_wrap_redo(void);

/* Whether this process writes only what needs no quorum: what the log has already, or what nobody is told about. */
extern bool physical_commits_locally(void);
/* Whether the transaction that is about to commit or prepare must reach a majority. */
extern bool physical_needs_quorum(XactEvent event);
/* See EngineHooks.refuse, submit and finish. */
/* Before a process first writes: installs the signal handlers that the shield and runaways.c need. */
extern void physical_prepare_signals(void);
extern void physical_check_commit(XactEvent event);
extern void physical_begin_commit(XactEvent event);
extern void physical_end_transaction(XactEvent event);
/* Runs COMMIT PREPARED or ROLLBACK PREPARED, which wait for the quorum outside a commit of their own. */
extern void physical_finish_prepared(RunStatement next, void *argument);

/* See TableEngine.await_wal and Replicator.mark. */
extern void physical_await_quorum(uint64 end);
extern void physical_mark(uint64 mark);

#endif /* PAXOSKV_PHYSICAL_COMMIT_H */
