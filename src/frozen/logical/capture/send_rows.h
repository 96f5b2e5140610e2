/*
 * send_rows.h - turns the rows that a transaction has changed into steps (M9, M10, M13).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_SEND_ROWS_H
#define PAXOSKV_PRIMARY_CAPTURE_SEND_ROWS_H

#include "postgres.h"

#include "frozen/logical/spool.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/table.h"

/*
 * Spools the net change of each table since the last call.  Unless "all_triggers_fired", a table with pending trigger events is
 * left for a later call, because its notes may be incomplete.
 */
extern void send_changes(bool all_triggers_fired);
/* The same, but without looking for writes that have no notes.  The notes of the skipped tables are discarded. */
extern void send_noted_changes(bool all_triggers_fired, const List *skipped);
/* Does nothing unless the function is known to move rows. */
extern void send_changes_before_call(Oid function);

/* Whether the active snapshot sees any. */
extern bool table_has_rows(Relation table);
extern void send_empty(StepSink sink, Oid table);
/* Sends the rows that the active snapshot sees, as insertions.  The settings must be pinned. */
extern void send_all_rows(StepSink sink, Oid table);
/* Spools all current rows of a table that the transaction has locked, and forgets the table's notes. */
extern void send_contents(Oid table);
/*
 * Spools the rows that the transaction has deleted from a table and inserted into it, from that command on.  Returns false
 * if the table has to be sent whole instead.
 */
extern bool send_difference(Oid table, CommandId first_command);

/* Guards against rows being read into other columns than they were written from. */
extern uint32 columns_checksum(const ReplicatedTable *table);

extern void send_rows_end_transaction(void);
extern void send_rows_subxact_event(SubXactEvent event, SubTransactionId id);

#endif /* PAXOSKV_PRIMARY_CAPTURE_SEND_ROWS_H */
