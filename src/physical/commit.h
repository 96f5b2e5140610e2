/*
 * commit.h - commits whose wait only a quorum can end (U12).
 */
#ifndef PAXOSKV_PHYSICAL_COMMIT_H
#define PAXOSKV_PHYSICAL_COMMIT_H

#include "postgres.h"

#include "access/xact.h"

#include "physical/utility.h"

/* Whether this process writes only what needs no quorum: what the log has already, or what nobody is told about. */
extern bool physical_commits_locally(void);
/* Whether the transaction that is about to commit or prepare must reach a majority. */
extern bool physical_needs_quorum(XactEvent event);
/* Before a process first writes: installs the signal handlers that the shield and runaways.c need. */
extern void physical_prepare_signals(void);
/* The three phases of a commit; see src/hooks.c. */
extern void physical_check_commit(XactEvent event);
extern void physical_begin_commit(XactEvent event);
extern void physical_end_transaction(XactEvent event);
/* Runs COMMIT PREPARED or ROLLBACK PREPARED, which wait for the quorum outside a commit of their own. */
extern void physical_finish_prepared(RunStatement next, void *argument);

#endif /* PAXOSKV_PHYSICAL_COMMIT_H */
