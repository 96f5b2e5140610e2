/*
 * dial.h - logging in at the primary on behalf of this backend's client.
 */
#ifndef PAXOSKV_PRIMARY_RELAY_DIAL_H
#define PAXOSKV_PRIMARY_RELAY_DIAL_H

#include "postgres.h"

#include "physical/link/link.h"
#include "physical/link/proof.h"
#include "store/shared/primary_board.h"

/*
 * Makes one attempt, for a link whose term and deadline are set.  On success the link is open, and the client has been sent the
 * primary's greeting up to ReadyForQuery.  Otherwise it returns false with link->failure, unless the primary has refused the client
 * itself, which ends the process.  A worker can call this with a claim that has a request, and a view that names any member.
 */
extern bool dial_primary(Link *link, const TermView *view, const Claim *claim);
/*
 * For a claim that resumes a session, the client is sent nothing, and a refusal sets link->hint.  This then sends the messages that
 * restore the session, which end with a Sync.  It closes the link if that fails.
 */
extern bool dial_resume(Link *link, StringInfo messages);
/*
 * U9: connects to that node with a request of its own, as a WAL sender or as a session.  The link must have its own await().  If "database"
 * is NULL, it is this session's, or else paxoskv.database.  On success, the caller reads the server's greeting, or its refusal.
 */
extern bool dial_peer(Link *link, const struct paxos_config *config, uint32 node_id, const char *address,
					  const char *database, const char *request, bool is_replication);
/*
 * U34: makes such a login as a test, in that database, or as a WAL sender if it is NULL.  The link is closed afterwards.  If "others" is not
 * NULL, it gets the names of some databases to which other rules of that node's pg_hba.conf apply.
 */
extern bool dial_probe(Link *link, const struct paxos_config *config, uint32 node_id, const char *address,
					   const char *database, List **others);

#endif /* PAXOSKV_PRIMARY_RELAY_DIAL_H */
