/*
 * remote.h - the primary's end of a relayed session.
 */
#ifndef PAXOSKV_REMOTE_H
#define PAXOSKV_REMOTE_H

#include "postgres.h"

#include "store/client/port.h"

/* After the relay role has passed pg_hba.conf: authenticates the other node, and assumes the identity of its client.  Returns false if there is none, because the node has come for itself. */
extern bool remote_admit(Port *port);
/* At the end of the startup transaction.  Returns false if the client is connected directly. */
extern bool remote_begin_session(void);

#endif /* PAXOSKV_REMOTE_H */
