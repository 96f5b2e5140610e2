/*
 * replay_locks.h - makes room for replay in a standby's lock table.
 */
#ifndef PAXOSKV_PHYSICAL_REPLAY_LOCKS_H
#define PAXOSKV_PHYSICAL_REPLAY_LOCKS_H

/* In the postmaster. */
extern void replay_locks_wrap_redo(void);

#endif /* PAXOSKV_PHYSICAL_REPLAY_LOCKS_H */
