/*
 * apply_delay.h - lets a replica, but no voter, have a "recovery_min_apply_delay" (U57).
 */
#ifndef PAXOSKV_PHYSICAL_APPLY_DELAY_H
#define PAXOSKV_PHYSICAL_APPLY_DELAY_H

#include "postgres.h"

/* In the postmaster. */
extern void apply_delay_install(void);
extern void apply_delay_attach(void);
/* In the WAL keeper: follows the setting and this node's role. */
extern void apply_delay_watch(void);
/* Whether this node is known to be a replica with a delay. */
extern bool apply_delay_is_in_effect(void);

#endif /* PAXOSKV_PHYSICAL_APPLY_DELAY_H */
