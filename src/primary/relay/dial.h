/*
 * dial.h - logging in at the primary on behalf of this backend's client.
 */
#ifndef PAXOSKV_PRIMARY_RELAY_DIAL_H
#define PAXOSKV_PRIMARY_RELAY_DIAL_H

#include "postgres.h"

#include "primary/relay/link.h"
#include "primary/relay/proof.h"
#include "shared/primary_board.h"

/*
 * Makes one attempt, for a link whose term and deadline are set.  On success the link is open, and the client has been sent the
 * primary's greeting up to ReadyForQuery.  Returns false, with link->failure, if another attempt may succeed.  Any other
 * failure ends the process.
 */
extern bool dial_primary(Link *link, const TermView *view, const Claim *claim);

#endif /* PAXOSKV_PRIMARY_RELAY_DIAL_H */
