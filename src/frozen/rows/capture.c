/*
 * capture.c - records which rows of replicated tables a transaction changes, and keeps it from committing
 * them locally.
 *
 * The capture trigger stores only TIDs.  The row versions stay in the heap until the transaction ends, and
 * write_set.c reads them from there.  This file also fires deferred triggers, which has to happen before the
 * write set is built.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "executor/tuptable.h"
#include "fmgr.h"
#include "nodes/makefuncs.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg_compat.h"
#include "store/client/errors.h"
#include "frozen/rows/capture.h"
#include "frozen/rows/table.h"

PG_FUNCTION_INFO_V1(paxoskv_capture);

/* An array of up to this many notes is kept for the next transaction. */
#define ROOM_KEPT 1024

static RowNotes captured;
RowNotes primary_notes;
void (*primary_note_receiver)(const RowNote *note) = NULL;

const RowNote *capture_notes(int *n)
{
	*n = captured.n;
	return captured.notes;
}

/* ---------------------------------------------------------------- the capture trigger */

void notes_add(RowNotes *list, const RowNote *note)
{
	Assert(list->n <= list->room);
	Assert(ItemPointerIsValid(&note->old) || ItemPointerIsValid(&note->new));

	if (list->n == list->room)
	{
		int room = (int) Min(Max((int64) list->room * 2, ROOM_KEPT), PG_INT32_MAX);

		if (room == list->room)
			ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
							errmsg("statement changes too many replicated rows")));
		if (list->notes == NULL)
			list->notes = MemoryContextAlloc(TopMemoryContext, room * sizeof(RowNote));
		else
			list->notes = repalloc_huge(list->notes, room * sizeof(RowNote));
		list->room = room;
	}
	list->notes[list->n++] = *note;
}

Datum paxoskv_capture(PG_FUNCTION_ARGS)
{
	const TriggerData *trigger = (const TriggerData *) fcinfo->context;
	RowNote note = {0};

	/* Without the transaction callback, nothing would keep the row from being committed locally. */
	client_require_preloaded();
	if (!CALLED_AS_TRIGGER(fcinfo) || !TRIGGER_FIRED_FOR_ROW(trigger->tg_event) ||
		!TRIGGER_FIRED_AFTER(trigger->tg_event))
		ereport(ERROR, (errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
						errmsg("paxoskv.capture() must be called by the trigger of a replicated table")));
	note.table = RelationGetRelid(trigger->tg_relation);
	note.subtransaction = GetCurrentSubTransactionId();
	if (TRIGGER_FIRED_BY_INSERT(trigger->tg_event))
		note.new = trigger->tg_trigtuple->t_self;
	else
		note.old = trigger->tg_trigtuple->t_self;
	if (TRIGGER_FIRED_BY_UPDATE(trigger->tg_event))
		note.new = trigger->tg_newtuple->t_self;
	if (trigger->tg_trigger->tgisinternal)
		primary_note_receiver(&note);
	else
		notes_add(&captured, &note);
	return PointerGetDatum(NULL);
}

/*
 * TriggerEnabled() evaluates a condition if tgqual is set, and compiles tgqual only if ri_TrigWhenExprs has no entry yet.  So an empty
 * tgqual and a hand-made ExprState suffice.  The executor has its own copy of the table's triggers, so the relcache is not affected.
 */
void capture_set_condition(ResultRelInfo *target, int trigger, ExprStateEvalFunc evaluate)
{
	MemoryContext context = MemoryContextSwitchTo(GetMemoryChunkContext(target->ri_TrigWhenExprs));
	ExprState *condition = makeNode(ExprState);

	condition->flags = EEO_FLAG_IS_QUAL;
	condition->evalfunc = evaluate;
	condition->evalfunc_private = target->ri_RelationDesc;
	target->ri_TrigDesc->triggers[trigger].tgqual = pstrdup("");
	target->ri_TrigWhenExprs[trigger] = condition;
	MemoryContextSwitchTo(context);
}

/* ---------------------------------------------------------------- the end of a transaction */

/*
 * Only apply may commit replicated rows (W1).  Every supported path rolls its changes back, which discards
 * their notes, so any notes left at commit are of changes that no command carries.
 */
static void refuse_to_commit(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot commit changes to multi-writer tables in this context"),
			 errdetail("The rows were changed outside a transaction block by EXPLAIN ANALYZE, a function, a "
					   "DO block, a procedure or a multi-statement query. Nothing was changed."),
			 errhint("Enclose the statement in BEGIN and COMMIT." PHYSICAL_MODE_HINT)));
}

void notes_forget(RowNotes *list)
{
	list->n = 0;
	if (list->room <= ROOM_KEPT)
		return;
	pfree(list->notes);
	list->notes = NULL;
	list->room = 0;
}

void capture_xact_event(XactEvent event)
{
	if (captured.n > 0 && (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE))
		refuse_to_commit();
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		notes_forget(&captured);
}

/* Subtransaction IDs only increase, so the notes of an aborted one and its children are the last ones. */
void notes_discard_from(RowNotes *list, SubTransactionId id)
{
	while (list->n > 0 && list->notes[list->n - 1].subtransaction >= id)
		list->n--;
}

void capture_subxact_event(SubXactEvent event, SubTransactionId id)
{
	if (event == SUBXACT_EVENT_ABORT_SUB)
		notes_discard_from(&captured, id);
}

/* ---------------------------------------------------------------- deferred triggers */

/*
 * Deferred triggers are fired before the write set is built, as COMMIT would fire them (W3).
 *
 * A transaction has one queue of deferred events.  paxos_execute() and a statement in a pipeline commit on
 * their own inside a larger transaction, whose events must stay in the queue.  Otherwise what those triggers
 * write would be committed with this change, and again at the end of that transaction.  The only way to fire
 * part of the queue is to name constraints, as SET CONSTRAINTS does.
 */

typedef struct DeferrableTrigger
{
	Oid table;
	Oid constraint;
	bool only_checks; /* for a foreign key or unique constraint; writes nothing */
} DeferrableTrigger;

/* The deferrable triggers of all tables that have events pending. */
static List *pending_triggers(void)
{
	Relation catalog = table_open(TriggerRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	List *triggers = NIL;
	HeapTuple tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_trigger form = (Form_pg_trigger) GETSTRUCT(tuple);
		DeferrableTrigger *trigger;

		if (!form->tgdeferrable || !AfterTriggerPendingOnRel(form->tgrelid))
			continue;
		trigger = palloc(sizeof(*trigger));
		*trigger = (DeferrableTrigger){form->tgrelid, form->tgconstraint, form->tgisinternal};
		triggers = lappend(triggers, trigger);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return triggers;
}

List *deferred_tables(void)
{
	List *tables = NIL;
	ListCell *cell;

	/* The usual case: nothing has been written yet. */
	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return NIL;
	foreach (cell, pending_triggers())
		tables = list_append_unique_oid(tables, ((DeferrableTrigger *) lfirst(cell))->table);
	return tables;
}

pg_noreturn static void refuse_pending_events(Oid table)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot commit this change while table \"%s\" has pending trigger events",
					get_rel_name(table)),
			 errdetail("The events belong to the enclosing transaction and cannot be separated from those of"
					   " this change. Nothing was changed."),
			 errhint("Use a separate transaction, or run SET CONSTRAINTS ALL IMMEDIATE first.")));
}

static RangeVar *constraint_name(const DeferrableTrigger *trigger)
{
	return makeRangeVar(get_namespace_name(get_rel_namespace(trigger->table)),
						get_constraint_name(trigger->constraint), -1);
}

/*
 * Returns the constraints that still have to be fired.  A name stands for all constraints of that name in the
 * schema, so one that would also fire a user's trigger of the outer transaction is refused.
 */
static List *own_constraints(const List *outer, const List *fired)
{
	List *triggers = pending_triggers();
	List *names = NIL;
	ListCell *cell;

	foreach (cell, triggers)
	{
		const DeferrableTrigger *trigger = lfirst(cell);

		if (!list_member_oid(outer, trigger->table) && !list_member(fired, constraint_name(trigger)))
			names = list_append_unique(names, constraint_name(trigger));
	}
	foreach (cell, triggers)
	{
		const DeferrableTrigger *trigger = lfirst(cell);

		if (list_member_oid(outer, trigger->table) && !trigger->only_checks &&
			list_member(names, constraint_name(trigger)))
			refuse_pending_events(trigger->table);
	}
	return names;
}

/* Runs SET CONSTRAINTS ... IMMEDIATE, which fires the pending events.  NIL means ALL. */
static void set_immediate(List *names)
{
	ConstraintsSetStmt statement = {.type = T_ConstraintsSetStmt, .constraints = names, .deferred = false};

	AfterTriggerSetState(&statement);
}

void deferred_fire(const List *outer, int first_note)
{
	const RowNote *notes;
	List *fired = NIL;
	List *names;
	int n;

	Assert(first_note >= 0);
	Assert(first_note <= captured.n);

	if (outer == NIL)
	{
		set_immediate(NIL);
		return;
	}
	/* A trigger may write to further tables that have deferred triggers. */
	while ((names = own_constraints(outer, fired)) != NIL)
	{
		set_immediate(names);
		fired = list_concat(fired, names);
	}
	notes = capture_notes(&n);
	for (int i = first_note; i < n; i++)
		if (list_member_oid(outer, notes[i].table))
			refuse_pending_events(notes[i].table);
}
