/*
 * slots.h - the replication slots of users, across changes of the primary (U31, U53, U54).
 *
 * A *shared slot* exists on every node with data.  It is a logical failover slot, or a physical slot in paxoskv.physical_slots.
 */
#ifndef PAXOSKV_PHYSICAL_SLOTS_H
#define PAXOSKV_PHYSICAL_SLOTS_H

#include "postgres.h"

#include "replication/slot.h"

#include "physical/rules/control.h"

/* The name of the plugin is unused in a physical slot, so this one marks a standby's copy. */
#define PHYSICAL_COPY_MARK "paxoskv"
#define LACKS_SLOTS "It has no usable copy of one of the primary's replication slots."

/* Returns a copy of each slot's entry in shared memory, except for temporary slots and those that are being created. */
extern List *slots_list(void);
extern List *slots_list_shared(void);
/* Returns one of those copies, or NULL. */
extern const ReplicationSlot *slots_find(const char *name);
extern bool slots_is_shared(const ReplicationSlot *slot);
/* Returns the number of usable shared slots in the high bits, and a hash of their names in the low ones.  Both are 0 if there are none. */
extern uint64 slots_digest(void);
/* Returns the oldest position that a shared slot needs, or the largest possible one if there is none. */
extern XLogRecPtr slots_oldest_lsn(void);
/* Whether that node may have shared slots. */
extern bool slots_may_exist_on(uint32 node_id);
/* U54: whether that node's usable shared slots are other than the primary's. */
extern bool slots_differ(uint32 node_id, uint32 primary_id);
/* Whether a failover slot is about to exist on this node. */
extern bool slots_are_being_created(void);
/* U54: whether one of the members at those places has more usable shared slots than this node. */
extern bool slots_are_fewer(const struct control *control, uint32 places);

/* U31, in the WAL keeper: a standby reports which catalog rows its slots need, and the primary's own slot keeps those. */
extern void slots_hold_catalogs(void);
/* U31, in the WAL receiver: clears that field of a feedback message if the primary's slot covers it. */
extern void slots_divert_feedback(char *catalog_xmin, uint32 primary_id);
/* U53, in the steward, before the node gets another primary's WAL. */
extern void slots_drop_unprotected(void);

/* In the postmaster: returns whether an earlier start had left the slots where slots_install() can hide them. */
extern bool slots_unhide(void);
/* In the postmaster, after its settings are final. */
extern void slots_install(void);
extern void slots_attach(void);
/* In the steward. */
extern void slots_prepare_promotion(void);
/* Until replay has begun, they may not be. */
extern bool slots_are_loaded(void);

/* slot_copies.c, in the copy checker: creates and advances this node's shared slots, at most once in this interval. */
#define SLOT_COPIES_INTERVAL_MS 500
extern void slot_copies_maintain(const struct control *control, bool follows_primary);

#endif /* PAXOSKV_PHYSICAL_SLOTS_H */
