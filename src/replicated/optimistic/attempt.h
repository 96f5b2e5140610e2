/*
 * attempt.h - SQL whose changes to replicated tables are taken, rolled back, and submitted as one command (W2).
 */
#ifndef PAXOSKV_REPLICATED_OPTIMISTIC_ATTEMPT_H
#define PAXOSKV_REPLICATED_OPTIMISTIC_ATTEMPT_H

#include "postgres.h"

#include "client/client.h"

typedef struct Attempt
{
	/* Runs the SQL, in a subtransaction; what it leaves in the current context is there until the next attempt. */
	void (*run)(void *argument);
	void *argument;
	bool
		one_snapshot; /* for all of its statements, which then fail where others were faster, and are run again */
	bool
		keeps_locks; /* the statement around it has locked the tables: it can't outlive a new definition (W18) */
	bool only_once; /* what it reads is gone then: 40001 where others were faster */
	/* with a request id: what says which statement it was, and its answer, which run() makes */
	TextArgument request_id;
	const char *digest; /* STATEMENT_DIGEST_BYTES */
	StringInfo answer;
} Attempt;

/*
 * Runs it until its command takes effect, as others may have changed the same rows meanwhile.  Returns the revision; 0: it
 * changed nothing.  40001 where it did not within paxoskv.commit_timeout.
 */
extern uint64 attempt_until_done(const Attempt *attempt);

/* W14: whether a call of its request id is applied here; then that one's answer takes the place of its own. */
extern bool attempt_find_answer(const Attempt *attempt, uint64 *revision);

#endif /* PAXOSKV_REPLICATED_OPTIMISTIC_ATTEMPT_H */
