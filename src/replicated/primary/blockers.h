/*
 * blockers.h - cancels the readers whose locks block replay or the loading of a snapshot (M21).
 */
#ifndef PAXOSKV_REPLICATED_PRIMARY_BLOCKERS_H
#define PAXOSKV_REPLICATED_PRIMARY_BLOCKERS_H

#include "shared/primary_board.h"

/*
 * The term keeper calls this on every turn, outside a transaction.  "changed_ms" is when it last saw the term or its renewal
 * change, by boot_clock_ms().
 */
extern void blockers_cancel(const TermView *view, uint64 changed_ms);

#endif /* PAXOSKV_REPLICATED_PRIMARY_BLOCKERS_H */
