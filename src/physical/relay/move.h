/*
 * move.h - keeps a client's connection while its session moves from one primary to the next (M38 to M43).
 */
#ifndef PAXOSKV_PRIMARY_RELAY_MOVE_H
#define PAXOSKV_PRIMARY_RELAY_MOVE_H

#include "postgres.h"

#include "physical/link/link.h"
#include "physical/link/proof.h"

/* Both are for the end of the startup transaction.  This one is for a session that runs here, and becomes a relay when the term ends. */
extern void move_begin_direct(const Claim *claim);
/* Relays the session, and returns only if this node has become the primary and the session is to run here. */
extern void move_begin_relayed(const Claim *claim, const Link *link, uint32 primary_id);

#endif /* PAXOSKV_PRIMARY_RELAY_MOVE_H */
