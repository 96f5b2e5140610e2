/*
 * rejoin.h - makes a node's data fit to follow the primary again, by a clone (U15, U20).
 */
#ifndef PAXOSKV_PHYSICAL_REJOIN_H
#define PAXOSKV_PHYSICAL_REJOIN_H

#include "postgres.h"

#include "base/physical_files.h"
#include "physical/rules/control.h"

/* The replication slot that keeps WAL for the other members (U19). */
#define SLOT_NAME "paxoskv"

/* U29: in the postmaster, deletes the log and all else that has made this server a node.  Its data stays. */
extern void rejoin_forget_cluster(void);

/* A job that stages a copy of the primary, while the server runs. */
extern bool rejoin_stage_clone(const struct control *control);
/* U45: likewise, but a large node that has a stanza only reports that it needs room, so that it is rebuilt in place if it may be. */
extern bool rejoin_stage_first_clone(const struct control *control);
/* For the steward, which then restarts the server. */
extern void rejoin_order_install(void);
/* For the WAL keeper: frees the space of a clone that was interrupted, unless another one has begun. */
extern void rejoin_remove_abandoned_clone(void);
/* In the postmaster or the startup process: the next rejoin replaces the data with an empty database, which then clones the primary. */
extern void rejoin_order_discard(void);
/* A job that carries out any such order, before the server starts.  It can be killed at any point.  The argument is unused. */
extern bool rejoin_at_start(const struct control *unused);

#endif /* PAXOSKV_PHYSICAL_REJOIN_H */
