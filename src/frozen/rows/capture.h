/*
 * capture.h - records which rows of replicated tables the current transaction has changed (W3).
 *
 * A trigger on each table adds a note with the TIDs of the old and the new row version.  Rolling back a
 * subtransaction discards its notes.  A transaction that still has notes cannot commit, because only apply
 * commits rows of these tables (W1).
 */
#ifndef PAXOSKV_ROWS_CAPTURE_H
#define PAXOSKV_ROWS_CAPTURE_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/execnodes.h"
#include "nodes/pg_list.h"
#include "storage/itemptr.h"

typedef struct RowNote
{
	Oid table;
	ItemPointerData old; /* invalid for an insert */
	ItemPointerData new; /* invalid for a delete */
	SubTransactionId subtransaction;
} RowNote;

typedef struct RowNotes
{
	RowNote *notes;
	int n;
	int room;
} RowNotes;

/*
 * The notes for tables of primary mode, whose trigger is an internal one.  These changes do commit locally, and
 * logical/capture/send_rows.c consumes the notes.  The rest of this header is about schema "replicated".
 */
extern RowNotes primary_notes;
/* Receives each new note of such a table.  Set by logical_hooks.c. */
extern void (*primary_note_receiver)(const RowNote *note);
extern void notes_add(RowNotes *list, const RowNote *note);
/* For the end of a transaction, and the abort of a subtransaction. */
extern void notes_forget(RowNotes *list);
extern void notes_discard_from(RowNotes *list, SubTransactionId id);

/*
 * Gives one of the target's AFTER triggers a WHEN condition for this statement.  It is evaluated as soon as a row is written, with the old
 * row as the inner tuple, the new row as the outer tuple, and the table in evalfunc_private.
 */
extern void capture_set_condition(ResultRelInfo *target, int trigger, ExprStateEvalFunc evaluate);

/* Returns the notes of the current transaction.  The array is valid until the next one is added. */
extern const RowNote *capture_notes(int *n);

/* Called by multiwriter_hooks.c. */
extern void capture_xact_event(XactEvent event);
extern void capture_subxact_event(SubXactEvent event, SubTransactionId id);

/* ---------------------------------------------------------------- deferred triggers */

/* Returns the OIDs of the tables for which this transaction has deferred trigger events pending. */
extern List *deferred_tables(void);

/*
 * Fires pending events, except those of the tables in "outer", which belong to the enclosing transaction.
 * Raises 0A000 if the events of this change, whose notes begin at first_note, cannot be separated from them.
 */
extern void deferred_fire(const List *outer, int first_note);

#endif /* PAXOSKV_ROWS_CAPTURE_H */
