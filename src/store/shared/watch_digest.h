/*
 * watch_digest.h - a second, smaller record of key changes, in which busy keys do not displace quiet ones (H11).
 *
 * The ring forgets all changes at the same age, so a flood of writes would cost every watcher its place.  The digest gets the same events.
 * When it is full, it finds the groups of keys that take up the space, and replaces the older events of each by a *gap*.  A gap says that
 * keys with its prefix have changed, at its revision and perhaps before.  Only the watchers whose keys overlap a gap have lost anything.
 * A gap also notes which characters its keys had, so one for hexadecimal keys that begin with "c" does not overlap "config/".
 */
#ifndef PAXOSKV_SHARED_WATCH_DIGEST_H
#define PAXOSKV_SHARED_WATCH_DIGEST_H

#include "postgres.h"

#include "store/shared/watch.h"

extern Size digest_shmem_size(void);
extern void digest_attach(void *memory, bool is_new);

/* Returns the set of the text's characters.  Those other than ASCII letters, digits and the slash share one bit. */
extern uint64 digest_alphabet(const char *text, uint32 length);

/* ---- the apply worker */

/* Forgets everything through the revision. */
extern void digest_begin(uint64 revision);
/* As watch_put(), for events of any length. */
extern void digest_put(const char *events, uint64 length, uint64 through);

/* With these, a batch that is too large for the ring keeps a digest of its own. */
extern uint64 digest_capacity(void);
extern uint32 digest_largest_event(void);
/* Writes the event, or a gap if it is larger than that, and returns the length.  The value is not read in that case. */
extern uint32 digest_write_event(char *to, const WatchHead *head, const char *partition, const char *key,
								 const char *value);
/* Replaces events by gaps until they take at most half of the capacity, and returns their new length. */
extern uint64 digest_condense(char *events, uint64 length);

/* ---- watchers */

/* Returns a palloc'd copy of the events, which are complete through *through, or NULL if the digest does not reach back to "after". */
extern char *digest_copy(uint64 after, uint64 *length, uint64 *through);

#endif /* PAXOSKV_SHARED_WATCH_DIGEST_H */
