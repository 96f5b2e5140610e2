/*
 * recount.h - T3: the state recomputed from the tables, which shows what was changed behind the hash's back.
 */
#ifndef PAXOSKV_APPLY_RECOUNT_H
#define PAXOSKV_APPLY_RECOUNT_H

#include "postgres.h"

#include "store/shared/state_board.h"

/* Reads all of the replicated tables as they are now, in constant memory. */
extern void recount_tables(Recount *recount);
/* T6: also makes the hashes that are stored with rows and tables those that it finds; that of paxoskv.state is the caller's. */
extern void recount_and_repair(Recount *recount);

#endif /* PAXOSKV_APPLY_RECOUNT_H */
