/*
 * attempt.h - runs SQL, rolls it back, and submits its changes to replicated tables as one command (W2).
 */
#ifndef PAXOSKV_MULTIWRITER_OPTIMISTIC_ATTEMPT_H
#define PAXOSKV_MULTIWRITER_OPTIMISTIC_ATTEMPT_H

#include "postgres.h"

#include "store/client/client.h"

typedef struct Attempt
{
	/*
	 * Runs the SQL in a subtransaction.  What it allocates in the current context lasts until the next
	 * attempt.
	 */
	void (*run)(void *argument);
	void *argument;
	/* All statements share one snapshot, so that a concurrent update causes a retry and is not overwritten. */
	bool one_snapshot;
	/* The enclosing statement holds locks on the tables, so it must fail when DDL needs them (W18). */
	bool keeps_locks;
	/* The input can be read only once, so a conflict raises 40001 instead of causing a retry. */
	bool only_once;
	/* With a request ID: a digest that identifies the statement, and its result, which run() fills in. */
	TextArgument request_id;
	const char *digest; /* STATEMENT_DIGEST_BYTES */
	StringInfo answer;
} Attempt;

/*
 * Repeats the attempt until its command takes effect.  Returns the revision, or 0 if there was nothing to
 * change.  Raises 40001 if conflicts last longer than paxoskv.commit_timeout, or if a retry is not possible.
 */
extern uint64 attempt_until_done(const Attempt *attempt);

/*
 * If this node has applied a call with the same request ID, returns true with that call's revision, and
 * copies its result to attempt->answer (W14).
 */
extern bool attempt_find_answer(const Attempt *attempt, uint64 *revision);

#endif /* PAXOSKV_MULTIWRITER_OPTIMISTIC_ATTEMPT_H */
