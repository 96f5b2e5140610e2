/*
 * row_notes.c - notes the rows that a statement changes, and has them sent while it runs (M9).
 *
 * Sending early keeps the notes from growing with the statement, and lets the secondaries work alongside.  It is safe as long as only the
 * top-level statement itself has changed rows: its notes come in the order of its changes, so those so far describe a state that the
 * tables were in.  A nested statement's triggers can fire before those of earlier changes.
 */
#include "postgres.h"

#include "commands/extension.h"
#include "utils/rel.h"

#include "store/client/command.h"
#include "frozen/logical/capture/ddl_effects.h"
#include "frozen/logical/capture/fragile_rows.h"
#include "frozen/logical/capture/row_notes.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/capture/write_counts.h"

/* Notes are sent when a statement has made this many, or when the transaction has this many at the end of one. */
#define STATEMENT_NOTES 10000
#define TRANSACTION_NOTES 50000
/* DDL has to wait for a transaction that has sent fragile rows, so those stay until COMMIT unless their notes take much memory. */
#define FRAGILE_NOTES 2000000

/* Of the current top-level statement. */
static struct
{
	int n_notes; /* since the last one that was not cheap to send */
	bool has_nested_changes;
} statement;

static bool is_fragile(Oid id)
{
	ReplicatedTable *table;
	bool found;

	if (!relation_has_replicated_rows(id))
		return false;
	table = objects_open_table(id, AccessShareLock);
	found = table_has_fragile_rows(table);
	replicated_close(table);
	return found;
}

/* The last note that was found is remembered, because every further statement of the transaction asks again. */
static bool has_fragile_notes(void)
{
	static int found_at = 0;
	static Oid found_table = InvalidOid;
	List *others = NIL;
	bool found = found_at < primary_notes.n && primary_notes.notes[found_at].table == found_table;

	for (int i = 0; !found && i < primary_notes.n; i++)
	{
		Oid table = primary_notes.notes[i].table;

		if (others != NIL && (llast_oid(others) == table || list_member_oid(others, table)))
			continue;
		found = is_fragile(table);
		found_at = i;
		found_table = found ? table : InvalidOid;
		others = lappend_oid(others, table);
	}
	list_free(others);
	return found;
}

static bool should_wait_for_commit(void)
{
	return primary_notes.n < FRAGILE_NOTES && has_fragile_notes();
}

/* M30: a row that was written without firing the trigger has not been sent, so the secondaries could not yet update or delete it. */
static bool are_old_rows_known(void)
{
	Oid checked = InvalidOid;

	for (int i = 0; i < primary_notes.n; i++)
	{
		const RowNote *note = &primary_notes.notes[i];

		if (!ItemPointerIsValid(&note->old) || note->table == checked)
			continue;
		checked = note->table;
		if (!counts_are_complete(checked))
			return false;
	}
	return true;
}

/* An old row is not cheap without a primary key, because replay may scan the table for each group of steps. */
static void add_note(const RowNote *note, bool is_cheap)
{
	notes_add(&primary_notes, note);
	counts_add_note(note);
	if (creating_extension)
		effects_note_script_write(note->table);
	statement.has_nested_changes |= statement_nesting != 1;
	statement.n_notes = is_cheap ? statement.n_notes + 1 : 0;
	if (statement.n_notes < STATEMENT_NOTES)
		return;
	statement.n_notes = 0;
	if (!statement.has_nested_changes && !should_wait_for_commit() && are_old_rows_known())
		send_noted_changes(true, NIL);
}

void row_notes_add(const RowNote *note)
{
	add_note(note, !ItemPointerIsValid(&note->old));
}

/* The capture trigger's condition.  It is always false, so that the trigger does not note the row again. */
static Datum note_at_once(ExprState *condition, ExprContext *rows, bool *is_null)
{
	Relation table = condition->evalfunc_private;
	RowNote note = {.table = RelationGetRelid(table), .subtransaction = GetCurrentSubTransactionId()};

	if (rows->ecxt_innertuple != NULL)
		note.old = rows->ecxt_innertuple->tts_tid;
	if (rows->ecxt_outertuple != NULL)
		note.new = rows->ecxt_outertuple->tts_tid;
	add_note(&note, rows->ecxt_innertuple == NULL || OidIsValid(compat_primary_key(table)));
	*is_null = false;
	return BoolGetDatum(false);
}

/*
 * Triggers fire only when the statement has changed all its rows.  If it has a single target, its rows are noted as they are written
 * instead.  With more targets, or with rows that move to another partition, the two kinds of notes could get out of order.
 */
void row_notes_begin_statement(const QueryDesc *query)
{
	const List *targets = query->estate->es_opened_result_relations;
	ResultRelInfo *target = list_length(targets) == 1 ? linitial(targets) : NULL;

	if (target == NULL || target->ri_TrigDesc == NULL || target->ri_RelationDesc->rd_rel->relispartition ||
		query->plannedstmt->hasModifyingCTE)
		return;
	for (int i = 0; i < target->ri_TrigDesc->numtriggers; i++)
	{
		const Trigger *trigger = &target->ri_TrigDesc->triggers[i];

		if (trigger->tgisinternal && strncmp(trigger->tgname, PRIMARY_TRIGGER, strlen(PRIMARY_TRIGGER)) == 0)
			capture_set_condition(target, i, note_at_once);
	}
}

void row_notes_end_statement(void)
{
	memset(&statement, 0, sizeof(statement));
	if (primary_notes.n >= TRANSACTION_NOTES && !should_wait_for_commit())
		send_changes(true);
}
