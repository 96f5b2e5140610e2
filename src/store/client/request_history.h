/*
 * request_history.h - looks up request IDs and command numbers in the replicated history (O3, O4).
 */
#ifndef PAXOSKV_CLIENT_REQUEST_HISTORY_H
#define PAXOSKV_CLIENT_REQUEST_HISTORY_H

#include "postgres.h"

#include "store/client/client.h"
#include "libs/command/outcome.h"

/*
 * O3: what is remembered of an id here (details palloc'd, the id itself not filled in), and the slot applied by then: the
 * stamp of a command that is made after it.  False: nothing is remembered.
 */
extern bool client_look_up_request(const char *request_id, uint32 length, struct remembered *remembered,
								   uint64 *applied);

/* N13: returns the oldest struct remembered after that revision in the active snapshot, and whether any ID has ever expired. */
extern List *client_requests_after(uint64 after, int max_count, bool *have_expired);

/*
 * O6: if the ID has been given up, returns a revision after which no command with it has taken effect here, or ever will.  Otherwise
 * returns PG_UINT64_MAX.
 */
extern uint64 client_request_unused_after(const char *request_id, uint32 length);

/* The node whose session that is; 0 unless the session is open. */
extern uint32 client_node_of_session(uint64 session);

/* The revision of a key in the active snapshot; 0: it is not there. */
extern uint64 client_revision_of_key(const char *partition, uint32 partition_length, const char *key,
									 uint32 key_length);

/* ---------------------------------------------------------------- abandoning commands */

/*
 * Which commands an ordinary role may give up by name (O4).
 */

/* Whether that command may be one whose client has had no answer, and that will not be settled soon without a fence. */
extern bool client_may_be_abandoned(uint64 session, uint64 number);
/* Returns how many request IDs are remembered in the active snapshot.  Unless that is 0, it sets the configured number (O2). */
extern uint64 client_request_count(uint32 *kept);
/* Returns the revision of the newest request ID that this node has forgotten, or 0. */
extern uint64 client_newest_dropped_request(void);

/* Set in physical mode.  The command with this request ID was applied, but may only have announced a transaction, whose outcome then counts. */
extern ClientOutcome (*client_final_outcome)(const char *id, uint32 length, bool waits);

#endif /* PAXOSKV_CLIENT_REQUEST_HISTORY_H */
