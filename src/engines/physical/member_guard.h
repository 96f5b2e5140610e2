/*
 * member_guard.h - keeps a member's data from being used or changed outside its cluster (U32).
 */
#ifndef PAXOSKV_ENGINES_PHYSICAL_MEMBER_GUARD_H
#define PAXOSKV_ENGINES_PHYSICAL_MEMBER_GUARD_H

#include "postgres.h"

/* In the postmaster, before it starts anything.  Refuses data that was changed outside a term, unless the operator has given it up. */
extern void member_guard_check_data(void);
/* Creates standby.signal durably, at each start and after the promotion that has removed it. */
extern void member_guard_create_signal(void);
/* Returns false from the beginning of a promotion until that call. */
extern bool member_guard_expects_signal(void);
/* In the postmaster of a restored backup: removes the standby.signal that the backup has from a member. */
extern void member_guard_remove_signal(void);

/* For the steward, before the node takes part in a term. */
extern void member_guard_install(void);
/* For the WAL keeper, and after ALTER SYSTEM: these restore what somebody has removed. */
extern void member_guard_repair_signal(void);
extern void member_guard_repair_include(void);

#endif /* PAXOSKV_ENGINES_PHYSICAL_MEMBER_GUARD_H */
