/*
 * member_guard.h - keeps a member's data from being used or changed outside its cluster (U32).
 */
#ifndef PAXOSKV_PHYSICAL_MEMBER_GUARD_H
#define PAXOSKV_PHYSICAL_MEMBER_GUARD_H

#include "postgres.h"

/* In the postmaster, before it starts anything.  Refuses data that was changed outside a term, unless the operator has given it up. */
extern void member_guard_check_data(void);
/* Creates standby.signal durably, at each start and after the promotion that has removed it. */
extern void member_guard_create_signal(void);
/* In the postmaster of a restored backup: removes what that has of a member's guard. */
extern void member_guard_remove(void);

/* For the steward, before the node takes part in a term. */
extern void member_guard_install(void);
/* For the WAL keeper, and the postmaster's exit: restores what somebody has removed. */
extern void member_guard_repair(void);
extern void member_guard_after_alter_system(void);

#endif /* PAXOSKV_PHYSICAL_MEMBER_GUARD_H */
