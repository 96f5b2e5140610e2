/*
 * row_notes.h - notes the rows that a statement changes, and has them sent while it runs (M9).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_ROW_NOTES_H
#define PAXOSKV_PRIMARY_CAPTURE_ROW_NOTES_H

#include "postgres.h"

#include "executor/execdesc.h"

#include "frozen/rows/capture.h"

/* Called by the capture trigger. */
extern void row_notes_add(const RowNote *note);
/* These are for top-level statements only.  The first needs an executor that has been started. */
extern void row_notes_begin_statement(const QueryDesc *query);
extern void row_notes_end_statement(void);

#endif /* PAXOSKV_PRIMARY_CAPTURE_ROW_NOTES_H */
