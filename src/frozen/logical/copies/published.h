/*
 * published.h - keeps replicated tables and schemas in this node's publications while a snapshot replaces them.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_PUBLISHED_H
#define PAXOSKV_PRIMARY_COPIES_PUBLISHED_H

/* Call this before the old copy is dropped. */
extern void published_save(void);
/* Restores the entries whose objects exist by now, and must precede their rows.  Calls "pause", which may commit, before each. */
extern void published_restore(void (*pause)(void));
/* Warns of the entries that are left, and forgets them. */
extern void published_finish(void);

#endif /* PAXOSKV_PRIMARY_COPIES_PUBLISHED_H */
