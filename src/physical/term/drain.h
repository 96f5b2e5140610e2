/*
 * drain.h - how the steward brings the primary's sessions to rest before a transfer (M40).
 */
#ifndef PAXOSKV_PRIMARY_TERM_DRAIN_H
#define PAXOSKV_PRIMARY_TERM_DRAIN_H

#include "postgres.h"

/* Starts to wait for the transactions that are open now. */
extern void drain_begin_waiting(void);
/* Returns true once the open transactions have ended, so that the drain can begin.  "is_ready" says that nothing else is missing. */
extern bool drain_await_transactions(bool is_ready);
/* Returns the process that has been keeping the latest transfer waiting, or 0. */
extern uint32 drain_blocker(void);
/* Ends the drain and returns true if a long transaction holds it up. */
extern bool drain_back_off(uint64 limit_ms);
/* Whether that has happened so often that the transfer has to be given up. */
extern bool drain_is_futile(void);
/* Begins or continues a drain that may take that long.  Returns whether any session or transaction is still worth waiting for. */
extern bool drain_has_work(uint64 limit_ms);
/* Ends the drain, if there is one, and lets the held sessions go on. */
extern void drain_end(void);

#endif /* PAXOSKV_PRIMARY_TERM_DRAIN_H */
