/*
 * logins.h - the results of the test logins between the voters in physical mode (U34), as they arrive with the vitals.
 */
#ifndef PAXOSKV_SHARED_LOGINS_H
#define PAXOSKV_SHARED_LOGINS_H

#include "postgres.h"

#include "libs/transport/state_message.h"

/* The login prober calls this with all its results whenever one has changed. */
extern void logins_publish(const struct login_result results[STATE_LOGINS_MAX]);
/* It also calls this several times a second.  The results of a prober that is stuck are withdrawn. */
extern void logins_note_progress(void);
/* For the consensus worker: adds this node's results to its details. */
extern void logins_add_own(struct state_details *details);

/* Returns the mark of the configuration that a node has loaded, or 0 if that node is not to be tested. */
extern uint64 logins_mark_of(uint32 node_id);
/*
 * Returns what "from" has last reported about its logins at "to".  The outcome is LOGIN_EXEMPT unless both nodes take part in the tests, and
 * LOGIN_PENDING if "to" has reloaded or restarted since.  The caller has to check that the nodes are live.
 */
extern struct login_result logins_between(uint32 from, uint32 to);
/* Returns a palloc'd copy of a result's text, which can be in any encoding, in ASCII. */
extern char *logins_printable(const char *text);

static inline bool login_has_failed(const struct login_result *result)
{
	return result->outcome > LOGIN_WORKS;
}

#endif /* PAXOSKV_SHARED_LOGINS_H */
