/*
 * blockers.h - keeps readers' locks from blocking replay or the loading of a snapshot for good (M21).
 */
#ifndef PAXOSKV_PRIMARY_TERM_BLOCKERS_H
#define PAXOSKV_PRIMARY_TERM_BLOCKERS_H

#include "postgres.h"

#include "access/xact.h"

#include "store/shared/primary_board.h"

/*
 * The term keeper calls this on every turn, outside a transaction.  "changed_ms" is when it last saw the term or its renewal
 * change, by boot_clock_ms().
 */
extern void blockers_cancel(const TermView *view, uint64 changed_ms);

/* The transaction has made a local object depend on a replicated one. */
extern void blockers_note_dependency(void);
/* Called by logical_hooks.c.  At PREPARE TRANSACTION, releases the read locks on replicated relations, and raises 0A000 if others remain. */
extern void blockers_xact_event(XactEvent event);

/* Whether replay cannot go on until this transaction ends. */
extern bool blockers_include_me(void);

#endif /* PAXOSKV_PRIMARY_TERM_BLOCKERS_H */
