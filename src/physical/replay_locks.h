/*
 * replay_locks.h - makes room for replay in a standby's lock table.
 */
#ifndef PAXOSKV_PHYSICAL_REPLAY_LOCKS_H
#define PAXOSKV_PHYSICAL_REPLAY_LOCKS_H

#include "physical/redo.h"

/* See redo.c. */
extern void replay_locks_redo_standby(XLogReaderState *record, RedoFunction next);
extern void replay_locks_redo_database(XLogReaderState *record, RedoFunction next);

#endif /* PAXOSKV_PHYSICAL_REPLAY_LOCKS_H */
