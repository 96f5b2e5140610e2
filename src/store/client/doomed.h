/*
 * doomed.h - a transaction block whose work paxoskv has rolled back, and that its client has yet to end (M43).
 *
 * An ordinary aborted block relies on the client having seen the first error, which a driver may swallow.  Its COMMIT succeeds with the
 * tag ROLLBACK, which many drivers ignore, and it answers pings.  In a doomed block, everything but ROLLBACK fails with 40001.
 */
#ifndef PAXOSKV_CLIENT_DOOMED_H
#define PAXOSKV_CLIENT_DOOMED_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/nodes.h"

typedef struct DoomedReason
{
	const char *message;
	const char *detail;
} DoomedReason;

/* NULL unless the current block is doomed. */
extern const DoomedReason *doomed_reason;

/* Dooms the current block.  Set ends_request if the next ReadyForQuery belongs to a request that needs no further error. */
extern void doomed_begin(const DoomedReason *reason, bool ends_request);
/* Call this before each statement in a doomed block.  NULL stands for a query. */
extern void doomed_check_statement(const Node *utility);
/* Returns the ErrorResponse with SQLSTATE 40001 that takes the place of this one. */
extern StringInfo doomed_replace_error(const char *body, const DoomedReason *reason);

#endif /* PAXOSKV_CLIENT_DOOMED_H */
