/*
 * sequences.c - replicates the positions of sequences in replicated schemas (M19).
 *
 * Sequences are ordinary ones, and PostgreSQL has no hook in nextval().  It does leave a lock until the transaction ends, by which
 * we find the sequences that a transaction has used.  A number may be drawn in one transaction and stored by another, even if the
 * first is rolled back, so moved sequences go into a shared set, and every commit carries the whole set.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "catalog/pg_sequence.h"
#include "commands/sequence.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "client/client.h"
#include "client/relation_locks.h"
#include "primary/capture/sequences.h"
#include "primary/term/term.h"

static struct
{
	bool may_have_moved;
	bool has_called_setval;
	uint64 sent_through; /* the shared set's counter when the commit read it */
	List *skipped;       /* sequences of the set that it could not read, in TopTransactionContext */
} xact;

/* ---------------------------------------------------------------- positions */

static FormData_pg_sequence_data read_position(Oid id)
{
	Relation sequence = relation_open(id, NoLock);
	Buffer buffer = ReadBuffer(sequence, 0);
	FormData_pg_sequence_data position = {0};
	HeapTupleHeader tuple;
	Page page;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	page = BufferGetPage(buffer);
	tuple = (HeapTupleHeader) PageGetItem(page, PageGetItemId(page, FirstOffsetNumber));
	memcpy(&position, (char *) tuple + tuple->t_hoff,
		   offsetof(FormData_pg_sequence_data, is_called) + sizeof(bool));
	UnlockReleaseBuffer(buffer);
	relation_close(sequence, NoLock);
	return position;
}

void sequence_send_position(StepSink sink, Oid sequence, bool may_move_back)
{
	FormData_pg_sequence_data position = read_position(sequence);

	step_send(sink, STEP_SEQUENCE,
			  list_make5(get_namespace_name(get_rel_namespace(sequence)), get_rel_name(sequence),
						 psprintf(INT64_FORMAT, position.last_value), position.is_called ? "t" : "f",
						 may_move_back ? "t" : "f"));
}

/* Concurrent commits do not reach the log in the order in which they read a sequence, so an older position is ignored. */
void sequence_replay_position(Oid sequence, int64 value, bool is_called, bool may_move_back)
{
	HeapTuple tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
	FormData_pg_sequence options;
	FormData_pg_sequence_data current;
	bool is_ahead;

	if (!HeapTupleIsValid(tuple))
		step_refuse_malformed();
	options = *(Form_pg_sequence) GETSTRUCT(tuple);
	ReleaseSysCache(tuple);
	current = read_position(sequence);
	if (value == current.last_value)
		is_ahead = is_called && !current.is_called;
	else
		is_ahead = (value > current.last_value) == (options.seqincrement > 0);
	if (is_ahead || may_move_back || options.seqcycle)
		(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(sequence), Int64GetDatum(value),
								   BoolGetDatum(is_called));
}

/* ---------------------------------------------------------------- the sequences that this transaction has used */

static List *all_sequences = NIL;
static bool all_sequences_are_known = false;

static void forget_sequences(Datum argument, int cache, uint32 hash)
{
	all_sequences_are_known = false;
}

static const List *list_all_sequences(void)
{
	static bool is_registered = false;
	Relation catalog;
	SysScanDesc scan;
	HeapTuple tuple;
	List *found = NIL;
	MemoryContext context;

	if (all_sequences_are_known)
		return all_sequences;
	if (!is_registered)
		CacheRegisterSyscacheCallback(SEQRELID, forget_sequences, (Datum) 0);
	is_registered = true;
	catalog = table_open(SequenceRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		found = lappend_oid(found, ((Form_pg_sequence) GETSTRUCT(tuple))->seqrelid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	context = MemoryContextSwitchTo(TopMemoryContext);
	found = list_copy(found);
	MemoryContextSwitchTo(context);
	list_free(all_sequences);
	all_sequences = found;
	all_sequences_are_known = true;
	return all_sequences;
}

static bool holds_lock(Oid sequence, LOCKMODE mode)
{
	LOCKTAG tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, sequence);
	return compat_lock_is_held(&tag, mode);
}

/* nextval() and setval() leave a RowExclusiveLock; ALTER SEQUENCE and TRUNCATE ... RESTART IDENTITY a stronger one. */
static List *used_sequences(bool with_ddl)
{
	List *used = NIL;
	ListCell *cell;

	if (!xact.may_have_moved)
		return NIL;
	foreach (cell, list_all_sequences())
	{
		Oid id = lfirst_oid(cell);

		if ((holds_lock(id, RowExclusiveLock) || (with_ddl && locks_held(id, ShareRowExclusiveLock))) &&
			relation_is_replicated(id))
			used = lappend_oid(used, id);
	}
	return used;
}

/* The list is loaded now, because the catalogs cannot be read if the statement fails. */
void moved_sequences_expect(void)
{
	xact.may_have_moved = true;
	(void) list_all_sequences();
}

void moved_sequences_note_function(Oid function)
{
	bool is_setval = function == F_SETVAL_REGCLASS_INT8 || function == F_SETVAL_REGCLASS_INT8_BOOL;

	if ((function != F_NEXTVAL && !is_setval) || !objects_are_replicated())
		return;
	/* We cannot tell yet which sequence it is, and afterwards the change could not be undone. */
	if (is_setval && paxoskv_new_objects != NEW_OBJECTS_LOCAL)
		(void) term_begin_write("call setval()");
	moved_sequences_expect();
	xact.has_called_setval |= is_setval;
}

/* ---------------------------------------------------------------- the shared set */

static void add_to_set(MovedSequences *set, Oid sequence)
{
	int i = 0;

	while (i < set->n && set->entries[i].sequence != sequence)
		i++;
	set->moves++;
	if (i == MOVED_SEQUENCES_MAX)
	{
		set->overflowed = set->moves;
		return;
	}
	set->entries[i].sequence = sequence;
	set->entries[i].move = set->moves;
	set->n = Max(set->n, i + 1);
}

void moved_sequences_publish(void)
{
	List *used = used_sequences(false);
	ListCell *cell;

	if (used == NIL)
		return;
	(void) term_begin_write("advance a replicated sequence");
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	foreach (cell, used)
		add_to_set(&primary_board->sequences, lfirst_oid(cell));
	LWLockRelease(primary_board->lock);
	list_free(used);
}

/*
 * A statement that fails may have shown its numbers to the client.  Its locks are still held.  Local sequences get into the set too,
 * and the commit that reads it skips them.  If the list is out of date, any sequence may have moved.
 */
static void publish_after_error(void)
{
	MovedSequences *set = &primary_board->sequences;
	ListCell *cell;

	if (!xact.may_have_moved || primary_active_term() == 0)
		return;
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	if (!all_sequences_are_known)
		set->overflowed = ++set->moves;
	foreach (cell, all_sequences)
		if (holds_lock(lfirst_oid(cell), RowExclusiveLock))
			add_to_set(set, lfirst_oid(cell));
	LWLockRelease(primary_board->lock);
}

static List *read_set(void)
{
	const MovedSequences *set = &primary_board->sequences;
	List *sequences = NIL;
	bool has_overflowed;

	LWLockAcquire(primary_board->lock, LW_SHARED);
	for (int i = 0; i < set->n; i++)
		sequences = lappend_oid(sequences, set->entries[i].sequence);
	has_overflowed = set->overflowed != 0;
	xact.sent_through = sequences != NIL || has_overflowed ? set->moves : 0;
	LWLockRelease(primary_board->lock);
	return has_overflowed ? list_copy(list_all_sequences()) : sequences;
}

/*
 * Moving a sequence back is only safe if nobody can draw from it between our reading it and our command being chosen.  If another
 * transaction is using it, the other nodes stay ahead of us, which never repeats a number.
 */
static bool may_move_back(Oid sequence)
{
	return locks_held(sequence, ShareRowExclusiveLock) ||
		   (xact.has_called_setval && ConditionalLockRelationOid(sequence, ShareLock));
}

/* The lock keeps the name valid until our command is chosen.  If DDL has the sequence, its own commit carries the position. */
static void send_of_other_session(Oid sequence)
{
	if (ConditionalLockRelationOid(sequence, RowExclusiveLock))
	{
		if (get_rel_relkind(sequence) == RELKIND_SEQUENCE && relation_is_replicated(sequence))
			sequence_send_position(spool_write, sequence, false);
	}
	else
	{
		MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);

		xact.skipped = lappend_oid(xact.skipped, sequence);
		MemoryContextSwitchTo(context);
	}
}

void moved_sequences_send(void)
{
	List *used = used_sequences(true);
	List *of_others;
	ListCell *cell;

	if (used == NIL && spool_length() == 0)
		return;
	(void) term_begin_write("advance a replicated sequence");
	of_others = list_difference_oid(read_set(), used);
	foreach (cell, used)
		sequence_send_position(spool_write, lfirst_oid(cell), may_move_back(lfirst_oid(cell)));
	foreach (cell, of_others)
		send_of_other_session(lfirst_oid(cell));
}

void sequences_send_all(void)
{
	ListCell *cell;

	foreach (cell, list_copy(list_all_sequences()))
	{
		Oid id = lfirst_oid(cell);

		if (relation_is_replicated(id) && ConditionalLockRelationOid(id, ShareLock) &&
			get_rel_relkind(id) == RELKIND_SEQUENCE && relation_is_replicated(id))
			sequence_send_position(spool_write, id, true);
	}
}

/* An entry stays until a command that carries it has taken effect, because other commits may overtake that command. */
void moved_sequences_confirm(void)
{
	MovedSequences *set = &primary_board->sequences;
	int kept = 0;

	if (xact.sent_through == 0)
		return;
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	for (int i = 0; i < set->n; i++)
		if (set->entries[i].move > xact.sent_through ||
			list_member_oid(xact.skipped, set->entries[i].sequence))
			set->entries[kept++] = set->entries[i];
	set->n = kept;
	if (set->overflowed <= xact.sent_through && xact.skipped == NIL)
		set->overflowed = 0;
	LWLockRelease(primary_board->lock);
}

void moved_sequences_subxact_event(SubXactEvent event)
{
	if (event == SUBXACT_EVENT_ABORT_SUB && statement_nesting == 0)
		publish_after_error();
}

void moved_sequences_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_ABORT)
		publish_after_error();
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		memset(&xact, 0, sizeof(xact));
}
