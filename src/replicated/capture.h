/*
 * capture.h - which rows of replicated tables this transaction has changed (W3).
 *
 * A trigger on each table notes the places of the old and the new row, and no more; what a savepoint's end takes back is
 * forgotten.  None of it may be committed here: apply alone commits rows of these tables (W1).
 */
#ifndef PAXOSKV_REPLICATED_CAPTURE_H
#define PAXOSKV_REPLICATED_CAPTURE_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/pg_list.h"
#include "storage/itemptr.h"

typedef struct RowNote
{
	Oid table;
	ItemPointerData old; /* invalid: it was inserted */
	ItemPointerData new; /* invalid: it was deleted */
	SubTransactionId subtransaction;
} RowNote;

/* What was noted since the transaction began; good until the next note. */
extern const RowNote *capture_notes(int *n);

/* Called by hooks.c. */
extern void capture_xact_event(XactEvent event);
extern void capture_subxact_event(SubXactEvent event, SubTransactionId id);

/* ---------------------------------------------------------------- deferred triggers */

/*
 * Fires deferred triggers before a change is taken, as COMMIT would (W3).
 */

/* The tables for which this transaction has deferred triggers pending; a list of OIDs. */
extern List *deferred_tables(void);

/*
 * Fires what is pending, except for the tables in "outer", whose events belong to the transaction around this change.  0A000 if
 * the change, whose notes (capture.h) begin at first_note, cannot be told apart from those.
 */
extern void deferred_fire(const List *outer, int first_note);

#endif /* PAXOSKV_REPLICATED_CAPTURE_H */
