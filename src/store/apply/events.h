/*
 * events.h - the changes of a batch, for those who watch keys (H).
 */
#ifndef PAXOSKV_APPLY_EVENTS_H
#define PAXOSKV_APPLY_EVENTS_H

#include "postgres.h"

#include "store/apply/apply.h"
#include "store/shared/watch.h"

/* Before a batch; what an earlier one left that has failed is forgotten. */
extern void events_begin(void);
/* Whether anybody could want them. */
extern bool events_are_wanted(void);
/* False if a value of this length would not be kept.  Its event must still be added, or its watchers would miss it (H8). */
extern bool events_need_value(uint32 length);
/* A key that an operation has changed.  value: of a delete, what was deleted. */
extern void events_add(WatchKind kind, ApplyRow *row, uint64 slot, const char *value, uint32 value_length);
/* Drops the key's event of the current command, if it has one. */
extern void events_take_back(const ApplyRow *row, uint64 slot);
extern void events_add_clear(WatchKind kind, const struct operation *operation, uint64 slot);

/* H1: when the batch is committed, and before that is said. */
extern void events_publish(uint64 applied);
/* When it is said. */
extern void events_wake(void);

#endif /* PAXOSKV_APPLY_EVENTS_H */
