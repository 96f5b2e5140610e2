/*
 * shared.h - connections for the commands that act on all nodes at once: those of shared.c and restart.c.
 */
#ifndef SETUP_SHARED_H
#define SETUP_SHARED_H

#include "setup.h"

/* Returns a superuser's connection to any of the user's hosts. */
struct connection *shared_connect(struct setup *setup);
/* After that: returns one on which the cluster can be changed, which in physical mode leads to the primary.  Returns NULL if it finds none. */
struct connection *shared_try_writable(struct setup *setup);
/* Unless the primary is among the given hosts, makes it take the place of the local server. */
void shared_go_through_primary(struct setup *setup);
/* Connects like those two, and fails if it finds no such connection. */
struct connection *shared_connect_for_change(struct setup *setup);

/* CF7: takes, renews or releases the lock on changes and restarts.  Returns false if another command has it, or after an error that may_fail allows. */
bool shared_lock(struct connection *writable, bool is_wanted, bool may_fail);
/* For a loop that waits for that lock.  Fails if the deadline has passed. */
void shared_note_wait(bool is_late, bool is_first);

#endif /* SETUP_SHARED_H */
