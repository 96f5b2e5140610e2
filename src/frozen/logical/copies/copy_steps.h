/*
 * copy_steps.h - runs the steps of a snapshot, and gets past those that fail for a reason that a copy must survive.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_COPY_STEPS_H
#define PAXOSKV_PRIMARY_COPIES_COPY_STEPS_H

#include "storage/buffile.h"

#include "frozen/logical/replay/replay.h"

typedef struct CopyStep
{
	StepReplay *replay;
	enum step_kind kind;
	const char *payload; /* preceded by its header */
	uint32 length;
	const List *note; /* the fields of the STEP_COPY_NOTE before it, or NIL */
	bool is_of_dump;  /* as opposed to a DDL history */
} CopyStep;

extern void copy_step_run(CopyStep *step);
extern void copy_row_insert(StepReplay *replay, const char *row, uint32 length);
/* Inserts the rows that copy_row_insert() has held back.  This must precede the next step of another kind. */
extern void copy_rows_flush(StepReplay *replay);
/* Called at the end of the rows.  Gives the deferred statements their last attempt, and defers no others. */
extern void copy_steps_end_definitions(StepReplay *replay);

/* Reads a temporary file of steps from its start, and closes it.  The visitor may commit. */
extern void copy_steps_read(BufFile *file, StepVisitor visit, void *argument);

#endif /* PAXOSKV_PRIMARY_COPIES_COPY_STEPS_H */
