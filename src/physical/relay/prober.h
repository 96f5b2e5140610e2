/*
 * prober.h - the receiving side of a test login between two nodes (M34).
 */
#ifndef PAXOSKV_PRIMARY_RELAY_PROBER_H
#define PAXOSKV_PRIMARY_RELAY_PROBER_H

#include "postgres.h"

#include "store/client/port.h"

/* A probe gets at least this long. */
#define PROBE_MIN_MS 1000

/* Lets the login of an authenticated probe continue.  The process exits before it would read a request. */
extern void prober_admit_peer(void);
/* U35: for each client that reaches authentication, whatever the result. */
extern void prober_note_client(const Port *port);
/* At the end of the startup transaction.  Does not return for a probe. */
extern void prober_finish_login(void);

#endif /* PAXOSKV_PRIMARY_RELAY_PROBER_H */
