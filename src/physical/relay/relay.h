/*
 * relay.h - runs the sessions of paxoskv.relay_roles on the primary, whichever node they connect to (M22, M23).
 *
 * The client's node admits the session as it would any other.  Then its backend connects to the primary's SQL port, and from
 * there on only copies bytes.
 *
 *	 login.c	decides where a session runs
 *	 gate.c		sends clients to another node while this one cannot judge their login
 *	 remote.c	on the primary, turns a relayed connection into the client's session, and watches it
 *	 prober.c	tests logins at the other nodes before a failover needs them
 *	 dial.c		logs in at the primary as the relay role
 *	 proof.c	lets the two nodes authenticate each other, independently of pg_hba.conf
 *	 move.c		moves a session to the next primary, which may be this very process
 *	 saved_state.c  keeps what that needs
 *	 forward.c	copies bytes and cancel requests until the session or the term ends
 *	 link.c		the connection to the primary: a nonblocking socket, with or without TLS
 */
#ifndef PAXOSKV_PRIMARY_RELAY_RELAY_H
#define PAXOSKV_PRIMARY_RELAY_RELAY_H

#include "postgres.h"

#include "access/xact.h"

#include "store/client/port.h"

/* For ClientAuthentication_hook.  If authentication has failed, this raises 57P03 if another node might decide otherwise. */
extern void relay_after_authentication(Port *port, int status);
/* For emit_log_hook: the same if pg_hba.conf has rejected the connection. */
extern void relay_correct_error(ErrorData *error);
/* Does not return from the end of the startup transaction while the session is relayed. */
extern void relay_xact_event(XactEvent event);

#endif /* PAXOSKV_PRIMARY_RELAY_RELAY_H */
