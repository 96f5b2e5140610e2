/*
 * misplaced_rows.h - repairs tables that version 0.4.0 has partitioned by the hash of an enum (M31).
 */
#ifndef PAXOSKV_PRIMARY_COPIES_MISPLACED_ROWS_H
#define PAXOSKV_PRIMARY_COPIES_MISPLACED_ROWS_H

/* For a worker on the primary, outside a transaction.  A table that cannot be repaired gets a warning. */
extern void misplaced_rows_move(void);

#endif /* PAXOSKV_PRIMARY_COPIES_MISPLACED_ROWS_H */
