/*
 * parts.c - reads the steps of a transaction from its parts in the replay queue (M20).
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/snapmgr.h"

#include "frozen/logical/replay/parts.h"

void parts_cut_one(const QueuedPart *part, StringInfo pending, StepVisitor visit, void *argument)
{
	bytea *steps = DatumGetByteaPP(part->steps);

	steps_cut(pending, VARDATA_ANY(steps), VARSIZE_ANY_EXHDR(steps), visit, argument);
	if ((Pointer) steps != DatumGetPointer(part->steps))
		pfree(steps);
}

/* Returns the slot of the part before it.  Visits the part's steps unless "visit" is NULL. */
static uint64 visit_part(Relation queue, uint64 slot, StringInfo pending, StepVisitor visit, void *argument)
{
	QueueScan scan = replay_queue_scan(queue, slot, SnapshotSelf);
	QueuedPart part;

	if (!replay_queue_next(&scan, &part) || part.slot != slot)
		step_refuse_malformed();
	if (visit != NULL)
		parts_cut_one(&part, pending, visit, argument);
	replay_queue_end(&scan);
	return part.previous;
}

void parts_cut_through(Relation queue, uint64 after_slot, uint64 last_slot, StringInfo pending,
					   StepVisitor visit, void *argument)
{
	List *slots = NIL;
	uint64 slot;

	for (slot = last_slot; slot > after_slot; slot = visit_part(queue, slot, NULL, NULL, NULL))
		slots = lappend(slots, memcpy(palloc(sizeof(slot)), &slot, sizeof(slot)));
	if (slot != after_slot)
		elog(ERROR, "the next transaction does not continue slot " UINT64_FORMAT, after_slot);
	for (int i = list_length(slots) - 1; i >= 0; i--)
		(void) visit_part(queue, *(uint64 *) list_nth(slots, i), pending, visit, argument);
}
