/*
 * watchers.h - the processes that wait for changes of keys, each registered with its prefixes (H5, H8).
 *
 * A watcher is *armed* until a change concerns it, and *called* from then until it arms itself again.
 */
#ifndef PAXOSKV_SHARED_WATCHERS_H
#define PAXOSKV_SHARED_WATCHERS_H

#include "postgres.h"

#include "storage/lwlock.h"

#include "store/shared/watch.h"

extern Size watchers_shmem_size(void);
extern void watchers_attach(LWLock *lock);

/* ---- the apply worker */

/* Calls the watchers of these events.  They must be all that the ring has gained since the last call of this function. */
extern void watchers_call_for_events(const char *events, uint64 length);
/*
 * A batch that is too large for the ring calls watchers as it goes, beginning with the events that it has so far.  Those that arm
 * themselves meanwhile may have missed their call, and get one from the next watchers_call_for_events().
 */
extern void watchers_begin_overflow(const char *events, uint64 length);
/* Calls the watchers of one event, or of a key that has not changed.  Any process may do that. */
extern void watchers_call(const WatchHead *head, const char *partition, const char *key);

/* ---- a watcher */

extern void watcher_register(const WatchedKeys *keys);
extern void watcher_unregister(void);
/* Returns whether the watcher has been called.  If not, a call will set its latch. */
extern bool watcher_prepare_sleep(void);
/*
 * Ends a sleep, arms the watcher again, and returns whether it was called.  No event between the previous arming and *quiet concerns it.
 * That point is all zeros if it is unknown.
 */
extern bool watcher_rearm(WatchCursor *quiet);

#endif /* PAXOSKV_SHARED_WATCHERS_H */
