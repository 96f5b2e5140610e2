/*
 * forward.h - copies a session's messages between its client and one backend of the primary.
 */
#ifndef PAXOSKV_PRIMARY_RELAY_FORWARD_H
#define PAXOSKV_PRIMARY_RELAY_FORWARD_H

#include "postgres.h"

#include "pg_compat.h"
#include "physical/link/link.h"

typedef enum ForwardEnd
{
	FORWARD_CLOSED, /* the backend has closed the connection */
	FORWARD_TERM_ENDED,
	FORWARD_AT_REST /* the backend is on this node, and the relay could take its place */
} ForwardEnd;

/* The process exits if the session ends in an ordinary way.  Must be called outside a transaction, with cancel interrupts held. */
extern ForwardEnd forward_session(struct conversation *talk, Link *link, uint32 primary_id,
								  bool ends_at_rest);
/* Writes what the client's socket takes without waiting. */
extern void forward_replies(struct conversation *talk);
/* Resets the latch, and does what an idle backend would do. */
extern void forward_process_interrupts(void);

#endif /* PAXOSKV_PRIMARY_RELAY_FORWARD_H */
