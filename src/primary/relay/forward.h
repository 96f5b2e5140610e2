/*
 * forward.h - the rest of a relaying backend's life.
 */
#ifndef PAXOSKV_PRIMARY_RELAY_FORWARD_H
#define PAXOSKV_PRIMARY_RELAY_FORWARD_H

#include "postgres.h"

#include "pg_compat.h"
#include "primary/relay/link.h"

/* Copies bytes between the client and the link, and exits when the session ends.  Must be called outside a transaction. */
pg_noreturn extern void forward_session(Link *link);

#endif /* PAXOSKV_PRIMARY_RELAY_FORWARD_H */
