/*
 * sequences.c - replicates the positions of sequences in replicated schemas (M19).
 *
 * Sequences are ordinary ones, and PostgreSQL has no hook in nextval().  It does leave a lock until the transaction ends, by which
 * we find the sequences that a transaction has used.  A number may be drawn in one transaction and stored by another, even if the
 * first is rolled back, so moved sequences go into a shared set, and every commit carries the whole set.
 *
 * If the set overflows, the next commit carries all replicated sequences.  The positions of a cycling sequence are numbered in the order in
 * which they were read, because their values do not tell which is the later one.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_sequence.h"
#include "commands/sequence.h"
#include "lib/ilist.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "frozen/logical/board.h"
#include "store/client/client.h"
#include "store/client/relation_locks.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/commit_locks.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/sent_ranges.h"
#include "frozen/logical/capture/sequences.h"
#include "serving/session/records.h"
#include "serving/term/term.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define SEQUENCES_PER_COMMIT Min(500, locks_capacity() / 8)
/* How long the end of a term waits for terminated transactions with DDL. */
#define DDL_EXIT_MS 500
/* A session that has lost more numbers than this in a failover ends. */
#define LOST_NUMBERS_MAX 1e7

typedef enum PositionMode
{
	POSITION_AT_LEAST = 'f',
	POSITION_EXACT = 't',   /* the sequence may move backwards */
	POSITION_REPEATED = 'r' /* as POSITION_EXACT, but an earlier command has carried it */
} PositionMode;

static struct
{
	bool may_have_moved;
	bool has_called_setval;
	bool has_inspected;          /* it has called a function that locks a sequence only to read it */
	bool may_have_stale_numbers; /* which were drawn while this node was not the primary */
	bool has_read_set;
	uint64 sent_through; /* the shared set's counter when the commit read it */
	Oid contended;       /* the sequence for whose sake this commit excludes all others, or InvalidOid */
	FormData_pg_sequence_data contended_position;
	List *replayed; /* sequences that replay still has locked, in TopTransactionContext */
} xact;

/* The set had overflowed again after this session's last commit. */
static bool overflow_has_lasted = false;

/* The sequences that this session has moved since its last commit that carried the set. */
static struct
{
	List *sequences; /* in TopMemoryContext */
	bool has_changed;
	bool is_saved; /* the session's relay may have a record of some */
} drawn;

/* ---------------------------------------------------------------- positions */

static FormData_pg_sequence read_options(Oid sequence)
{
	HeapTuple tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
	FormData_pg_sequence options = {0};

	if (!HeapTupleIsValid(tuple))
		step_refuse_malformed();
	memcpy(&options, GETSTRUCT(tuple), offsetof(FormData_pg_sequence, seqcycle) + sizeof(bool));
	ReleaseSysCache(tuple);
	return options;
}

/*
 * The caller has locked the sequence, or holds the lock that stands for all.  Unless "reading" is NULL, it gets a number that is higher
 * than that of any earlier position.
 */
static FormData_pg_sequence_data read_position(Oid id, uint64 *reading)
{
	Relation sequence = RelationIdGetRelation(id);
	FormData_pg_sequence_data position = {0};
	HeapTupleHeader tuple;
	Buffer buffer;
	Page page;

	if (!RelationIsValid(sequence))
		elog(ERROR, "could not open sequence with OID %u", id);
	Assert(sequence->rd_rel->relkind == RELKIND_SEQUENCE);
	buffer = ReadBuffer(sequence, 0);
	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	if (reading != NULL)
		*reading = pg_atomic_add_fetch_u64(&logical_board->sequence_readings, 1);
	page = BufferGetPage(buffer);
	tuple = (HeapTupleHeader) PageGetItem(page, PageGetItemId(page, FirstOffsetNumber));
	memcpy(&position, (char *) tuple + tuple->t_hoff,
		   offsetof(FormData_pg_sequence_data, is_called) + sizeof(bool));
	sent_range_extend(id, position);
	UnlockReleaseBuffer(buffer);
	RelationClose(sequence);
	return position;
}

static FormData_pg_sequence_data send_position(StepSink sink, Oid sequence, PositionMode mode)
{
	bool is_numbered = term_of_transaction() != 0 && read_options(sequence).seqcycle;
	uint64 reading = 0;
	FormData_pg_sequence_data position = read_position(sequence, is_numbered ? &reading : NULL);
	char letter[] = {(char) mode, '\0'};
	List *fields =
		list_make5(get_namespace_name(get_rel_namespace(sequence)), get_rel_name(sequence),
				   psprintf(INT64_FORMAT, position.last_value), position.is_called ? "t" : "f", letter);

	if (is_numbered)
		fields = list_concat(fields, list_make2(psprintf(UINT64_FORMAT, term_of_transaction()),
												psprintf(UINT64_FORMAT, reading)));
	step_send(sink, STEP_SEQUENCE, fields);
	return position;
}

void sequence_send_position(StepSink sink, Oid sequence, bool may_move_back)
{
	(void) send_position(sink, sequence, may_move_back ? POSITION_EXACT : POSITION_AT_LEAST);
}

/* The current command may restart or replace a sequence, after which no session's earlier numbers must advance it. */
static void note_reset(void)
{
	pg_atomic_write_u64(&logical_board->sequence_reset_slot, pg_atomic_read_u64(&paxos_shared->chosen_slot));
}

/* ---------------------------------------------------------------- replay */

typedef struct Position
{
	int64 value;
	bool is_called;
	PositionMode mode;
	int64 term; /* 0 unless the step has a reading */
	int64 reading;
} Position;

typedef struct LastPosition
{
	Oid sequence;
	Position position;
} LastPosition;

static Position parse_position(const List *fields)
{
	bool is_numbered = list_length(fields) > SEQUENCE_READING;

	Assert(list_length(fields) > SEQUENCE_MODE);
	if (list_member_ptr(fields, NULL))
		step_refuse_malformed();
	return (Position){.value = pg_strtoint64(list_nth(fields, SEQUENCE_VALUE)),
					  .is_called = strcmp(list_nth(fields, SEQUENCE_IS_CALLED), "t") == 0,
					  .mode = (PositionMode) ((const char *) list_nth(fields, SEQUENCE_MODE))[0],
					  .term = is_numbered ? pg_strtoint64(list_nth(fields, SEQUENCE_TERM)) : 0,
					  .reading = is_numbered ? pg_strtoint64(list_nth(fields, SEQUENCE_READING)) : 0};
}

/* Returns the last numbered position that this process has set.  Its term is 0 if there is none. */
static Position *last_position(Oid sequence)
{
	static HTAB *positions = NULL;
	HASHCTL sizes = {.keysize = sizeof(Oid), .entrysize = sizeof(LastPosition)};
	LastPosition *last;
	bool is_found;

	if (positions == NULL)
		positions = hash_create("paxoskv cycling sequences", 16, &sizes, HASH_ELEM | HASH_BLOBS);
	last = hash_search(positions, &sequence, HASH_ENTER, &is_found);
	if (!is_found)
		last->position = (Position){0};
	return &last->position;
}

/* On a cycle, a position counts as ahead if the way there is shorter than the way back. */
static bool is_ahead(Oid sequence, const FormData_pg_sequence *options, Position position)
{
	FormData_pg_sequence_data current = read_position(sequence, NULL);
	uint64 distance =
		(uint64) Max(position.value, current.last_value) - (uint64) Min(position.value, current.last_value);
	bool wraps = options->seqcycle && distance > ((uint64) options->seqmax - (uint64) options->seqmin) / 2;

	if (distance == 0)
		return position.is_called && !current.is_called;
	return ((position.value > current.last_value) == (options->seqincrement > 0)) != wraps;
}

/*
 * One transaction may carry more sequences than the lock table holds.  Setting a position is not transactional, so the locks of
 * earlier steps can go.  PostgreSQL's cache of sequences would assume that they are still held.
 */
static void limit_replay_locks(Oid sequence)
{
	MemoryContext context;

	if (list_member_oid(xact.replayed, sequence))
		return;
	if (list_length(xact.replayed) >= Min(max_locks_per_xact, MOVED_SEQUENCES_MAX))
	{
		locks_release(xact.replayed, RowExclusiveLock);
		ResetSequenceCaches();
		list_free(xact.replayed);
		xact.replayed = NIL;
	}
	context = MemoryContextSwitchTo(TopTransactionContext);
	xact.replayed = lappend_oid(xact.replayed, sequence);
	MemoryContextSwitchTo(context);
}

/*
 * Concurrent commits do not reach the log in the order in which they read a sequence, so an older position is ignored.  The values of
 * a cycling sequence decide that only until this process has a reading to compare with.  Version 0.4.0 sends no readings.
 */
static void move_to(Oid sequence, Position position)
{
	FormData_pg_sequence options = read_options(sequence);
	Position *last = position.term != 0 ? last_position(sequence) : NULL;
	bool is_newer = is_ahead(sequence, &options, position);

	limit_replay_locks(sequence);
	if (is_newer && position.mode == POSITION_REPEATED)
		ereport(LOG, (errmsg("paxoskv is advancing sequence \"%s.%s\", which was behind the primary's",
							 get_namespace_name(get_rel_namespace(sequence)), get_rel_name(sequence))));
	if (last != NULL && last->term != 0)
		is_newer =
			position.term != last->term ? position.term > last->term : position.reading >= last->reading;
	else if (options.seqcycle && last == NULL)
		is_newer = true;
	if (!is_newer && position.mode == POSITION_AT_LEAST)
		return;
	if (!is_newer && position.value != read_position(sequence, NULL).last_value)
		note_reset();
	(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(sequence), Int64GetDatum(position.value),
							   BoolGetDatum(position.is_called));
	if (last != NULL)
		*last = position;
}

void sequence_replay_position(Oid sequence, const List *fields)
{
	move_to(sequence, parse_position(fields));
}

bool sequence_salvage_position(const List *fields)
{
	Position position = parse_position(fields);
	Oid sequence = get_relname_relid(list_nth(fields, SEQUENCE_NAME),
									 get_namespace_oid(list_nth(fields, SEQUENCE_SCHEMA), true));

	if (get_rel_relkind(sequence) != RELKIND_SEQUENCE || !relation_is_replicated(sequence) ||
		position.value < read_options(sequence).seqmin || position.value > read_options(sequence).seqmax)
		return false;
	LockRelationOid(sequence, RowExclusiveLock);
	position.mode = POSITION_AT_LEAST;
	move_to(sequence, position);
	return true;
}

static void restart_identity(Oid table, const char *column)
{
	ListCell *cell;

	foreach (cell, getOwnedSequences(table))
	{
		Oid owner;
		int32 number;

		if (!sequenceIsOwned(lfirst_oid(cell), DEPENDENCY_INTERNAL, &owner, &number) ||
			number != get_attnum(table, column))
			continue;
		LockRelationOid(table, AccessExclusiveLock);
		LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
		ResetSequence(lfirst_oid(cell));
	}
}

/* This node's position may not fit an identity column's new type.  The primary's follows at the end of the transaction. */
void sequences_prepare_for_ddl(Node *statement)
{
	ListCell *cell;

	note_reset();
	foreach (cell, IsA(statement, AlterTableStmt) ? ((AlterTableStmt *) statement)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AlterColumnType)
			restart_identity(statement_relation(statement), lfirst_node(AlterTableCmd, cell)->name);
}

/* ---------------------------------------------------------------- the sequences that this transaction has used */

static List *all_sequences = NIL; /* sorted */
static bool all_sequences_are_known = false;
/* By the low bits of an OID.  This saves most searches of the list, which every statement would pay for. */
static bool is_no_sequence[8192];

static void forget_sequences(Datum argument, int cache, uint32 hash)
{
	if (all_sequences_are_known)
		memset(is_no_sequence, false, sizeof(is_no_sequence));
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
	list_sort(found, list_oid_cmp);
	context = MemoryContextSwitchTo(TopMemoryContext);
	found = list_copy(found);
	MemoryContextSwitchTo(context);
	list_free(all_sequences);
	all_sequences = found;
	memset(is_no_sequence, true, sizeof(is_no_sequence));
	for (int i = 0; i < list_length(found); i++)
		is_no_sequence[list_nth_oid(found, i) % lengthof(is_no_sequence)] = false;
	all_sequences_are_known = true;
	return all_sequences;
}

static bool holds_lock(Oid sequence, LOCKMODE mode)
{
	LOCKTAG tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, sequence);
	return compat_lock_is_held(&tag, mode);
}

/* While the list is out of date, any relation may be a sequence. */
static List *add_if_sequence(List *found, Oid relation)
{
	if (relation < FirstNormalObjectId ||
		(all_sequences_are_known &&
		 (all_sequences == NIL || bsearch(&relation, list_head(all_sequences), list_length(all_sequences),
										  sizeof(ListCell), oid_cmp) == NULL)))
		return found;
	return list_append_unique_oid(found, relation);
}

/*
 * Returns at least the sequences that this backend has locked, at a cost that does not grow with the number of the others.  Reads no
 * catalog.  Another backend may move our fast-path locks to the shared table, but it leaves their OIDs in place.  Before PostgreSQL 16,
 * the lists are SHM_QUEUEs, which have the layout of a dlist.
 */
static List *maybe_locked_sequences(void)
{
	PGPROC *own = MyProc;
	List *found = NIL;

	for (int i = 0; i < (int) FastPathLockSlotsPerBackend(); i++)
		if (!is_no_sequence[own->fpRelId[i] % lengthof(is_no_sequence)])
			found = add_if_sequence(found, own->fpRelId[i]);
	for (int i = 0; i < NUM_LOCK_PARTITIONS; i++)
	{
		dlist_head *locks = (dlist_head *) &own->myProcLocks[i];
		dlist_iter iterator;

		if (locks->head.next == &locks->head)
			continue;
		LWLockAcquire(LockHashPartitionLockByIndex(i), LW_SHARED);
		dlist_foreach(iterator, locks)
		{
			const PROCLOCK *held = (PROCLOCK *) ((char *) iterator.cur - offsetof(PROCLOCK, procLink));

			Assert(held->tag.myProc == MyProc);
			if (held->tag.myLock->tag.locktag_type == LOCKTAG_RELATION)
				found = add_if_sequence(found, held->tag.myLock->tag.locktag_field2);
		}
		LWLockRelease(LockHashPartitionLockByIndex(i));
	}
	return found;
}

/* currval() and view pg_sequences take the same lock as nextval(), and have to work on a secondary. */
static bool has_only_inspected(void)
{
	return xact.has_inspected && !xact.may_have_moved && term_of_transaction() == 0;
}

/*
 * nextval() and setval() leave a RowExclusiveLock; ALTER SEQUENCE and TRUNCATE ... RESTART IDENTITY a stronger one.  C code can call
 * them unannounced, so the locks are always looked at.
 */
static List *used_sequences(bool with_ddl)
{
	List *used;
	ListCell *cell;

	if (has_only_inspected() || !objects_are_replicated() || list_all_sequences() == NIL)
		return NIL;
	used = maybe_locked_sequences();
	foreach (cell, used)
	{
		Oid id = lfirst_oid(cell);

		if (!(holds_lock(id, RowExclusiveLock) || (with_ddl && locks_held(id, ShareRowExclusiveLock))) ||
			!relation_is_replicated(id))
			used = foreach_delete_current(used, cell);
	}
	return used;
}

/* What failed transactions may have drawn from outside a term, in TopMemoryContext. */
static List *stale_sequences = NIL;

/* A refused nextval() has filled the session's cache.  A reset also makes currval() fail, so local sequences do not cause one. */
static void discard_stale_numbers(void)
{
	for (; stale_sequences != NIL; stale_sequences = list_delete_last(stale_sequences))
	{
		Oid id = llast_oid(stale_sequences);

		if (get_rel_relkind(id) != RELKIND_SEQUENCE || !relation_is_replicated(id))
			continue;
		xact.may_have_stale_numbers |= holds_lock(id, RowExclusiveLock);
		ResetSequenceCaches();
	}
}

static void begin_write(const List *used)
{
	(void) term_begin_write("advance a replicated sequence");
	if (used != NIL && xact.may_have_stale_numbers)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("could not serialize access because this node has just become the primary"),
						errhint("Retry the transaction.")));
}

/* The list is loaded now, because the catalogs cannot be read if the statement fails. */
void moved_sequences_expect(void)
{
	xact.may_have_moved = true;
	discard_stale_numbers();
	(void) list_all_sequences();
}

void moved_sequences_note_function(Oid function)
{
	bool is_setval = function == F_SETVAL_REGCLASS_INT8 || function == F_SETVAL_REGCLASS_INT8_BOOL;

	if (function == F_CURRVAL || function == F_LASTVAL || function == F_PG_SEQUENCE_LAST_VALUE ||
		function == F_PG_GET_SEQUENCE_DATA)
		xact.has_inspected = true;
	if ((function != F_NEXTVAL && !is_setval) || !objects_are_replicated())
		return;
	/* We cannot tell yet which sequence it is, and afterwards the change could not be undone. */
	if (is_setval && paxoskv_new_objects != NEW_OBJECTS_LOCAL)
		(void) term_begin_write("call setval()");
	if (worker_kind == WORKER_OTHER && !term_await())
		xact.may_have_stale_numbers = true;
	moved_sequences_expect();
	xact.has_called_setval |= is_setval;
}

/* ---------------------------------------------------------------- the shared set */

static void add_to_set(MovedSequences *set, Oid sequence)
{
	int i = 0;

	while (i < set->n && set->entries[i].sequence != sequence)
		i++;
	Assert(LWLockHeldByMeInMode(&logical_board->lock, LW_EXCLUSIVE));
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

static void note_drawn(Oid sequence)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	drawn.sequences = list_append_unique_oid(drawn.sequences, sequence);
	drawn.has_changed = true;
	MemoryContextSwitchTo(context);
}

static void publish_one(Oid sequence)
{
	LWLockAcquire(&logical_board->lock, LW_EXCLUSIVE);
	add_to_set(&logical_board->sequences, sequence);
	LWLockRelease(&logical_board->lock);
}

void moved_sequences_publish(void)
{
	List *used;
	ListCell *cell;

	discard_stale_numbers();
	if ((used = used_sequences(false)) == NIL)
		return;
	begin_write(used);
	foreach (cell, used)
	{
		publish_one(lfirst_oid(cell));
		note_drawn(lfirst_oid(cell));
	}
	list_free(used);
}

/*
 * A statement that fails may have shown its numbers to the client.  Its locks are still held.  Local sequences and other relations can
 * get into the set too, and the commit that reads it skips them.
 */
static void publish_after_error(void)
{
	ListCell *cell;

	if (worker_kind != WORKER_OTHER || has_only_inspected() ||
		(!xact.may_have_moved && pg_atomic_read_u64(&primary_board->term) == 0))
		return;
	foreach (cell, maybe_locked_sequences())
	{
		Oid id = lfirst_oid(cell);

		if (!holds_lock(id, RowExclusiveLock))
			continue;
		if (primary_active_term() == 0 || xact.may_have_stale_numbers)
		{
			MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

			stale_sequences = list_append_unique_oid(stale_sequences, id);
			MemoryContextSwitchTo(context);
			continue;
		}
		publish_one(id);
		if (xact.may_have_moved)
			note_drawn(id);
	}
}

static List *replicated_sequences(void)
{
	return objects_relations_of((const char[]){RELKIND_SEQUENCE, '\0'});
}

static List *read_set(bool *has_overflowed)
{
	const MovedSequences *set = &logical_board->sequences;
	List *sequences = NIL;

	LWLockAcquire(&logical_board->lock, LW_SHARED);
	for (int i = 0; i < set->n; i++)
		sequences = lappend_oid(sequences, set->entries[i].sequence);
	*has_overflowed = set->overflowed != 0;
	xact.has_read_set = true;
	xact.sent_through = sequences != NIL || *has_overflowed ? set->moves : 0;
	LWLockRelease(&logical_board->lock);
	return sequences;
}

static bool holds_exclusively(PrivateLock lock)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, lock);
	return compat_lock_is_held(&tag, ExclusiveLock);
}

/* Whether this transaction may rename, drop, alter or move back a sequence, after which an earlier position would be wrong. */
static bool may_outdate_positions(const List *used)
{
	bool found = xact.has_called_setval || holds_exclusively(LOCK_SCHEMA_DDL);

	for (int i = 0; !found && i < list_length(used); i++)
		found = locks_held(list_nth_oid(used, i), ShareRowExclusiveLock);
	return found;
}

static bool is_replicated_sequence(Oid id)
{
	return get_rel_relkind(id) == RELKIND_SEQUENCE && relation_is_replicated(id);
}

/* Concurrent commits all take these locks, and could fill the lock table.  Returns false if there are too many, or one is not free. */
static bool lock_each(const List *sequences)
{
	ListCell *cell;

	if (list_length(sequences) > max_locks_per_xact)
		return false;
	foreach (cell, sequences)
		if (!ConditionalLockRelationOid(lfirst_oid(cell), RowExclusiveLock))
			return false;
	return true;
}

/*
 * Nothing that outdates a position may reach the log between our reading it and our command.  A lock on each sequence ensures that, or
 * else one lock that stands for all.  The transactions that conflict with the latter take it only now, at COMMIT, so an open migration
 * delays nobody.  It does not harm the reading either, because a sequence keeps its committed file until DDL commits.
 *
 * Returns false if the set has to be read again.
 */
static bool protect_positions(const List *sequences, bool has_overflowed, bool outdates)
{
	bool needs_all = has_overflowed || !lock_each(sequences);
	LOCKTAG all;

	SET_LOCKTAG_ADVISORY(all, MyDatabaseId, 0, 1, LOCK_SCHEMA_COMMIT);
	/* The checker may be holding back all commits, including one that has the lock. */
	if (!outdates && (!needs_all || holds_exclusively(LOCK_SCHEMA_COMMIT)))
		return true;
	if (outdates)
		commit_lock_acquire(&all, needs_all ? ExclusiveLock : RowExclusiveLock);
	else if (!has_overflowed || overflow_has_lasted)
		commit_lock_acquire(&all, ShareLock);
	else
	{
		/* An overflow is expensive, so commits take turns, and all but the first find that it is over. */
		commit_lock_acquire(&all, ExclusiveLock);
		(void) read_set(&has_overflowed);
		if (!has_overflowed)
			(void) LockRelease(&all, ExclusiveLock, false);
		return has_overflowed;
	}
	return true;
}

/* A sequence that we cannot see yet has only been used by the transaction that is creating it, whose commit carries it. */
static List *keep_replicated(List *sequences)
{
	ListCell *cell;

	if (sequences != NIL)
		AcceptInvalidationMessages();
	foreach (cell, sequences)
		if (!is_replicated_sequence(lfirst_oid(cell)))
			sequences = foreach_delete_current(sequences, cell);
	return sequences;
}

static List *sequences_of_others(const List *used)
{
	bool outdates = may_outdate_positions(used);
	bool has_overflowed;
	List *sequences;

	if (outdates)
		note_reset();
	do
		sequences = keep_replicated(list_difference_oid(read_set(&has_overflowed), used));
	while (!protect_positions(sequences, has_overflowed, outdates));
	/* DDL may have committed before we got the locks. */
	if (!has_overflowed)
		return keep_replicated(sequences);
	AcceptInvalidationMessages();
	return list_difference_oid(replicated_sequences(), used);
}

/* On a cycle, replay could mistake a long jump forward for an older position. */
static bool may_have_moved_back(Oid sequence)
{
	FormData_pg_sequence options = read_options(sequence);

	return options.seqcycle ||
		   !sent_range_ends_by(sequence, read_position(sequence, NULL), options.seqincrement > 0);
}

/*
 * Moving a sequence back is only safe if all positions that were read earlier precede ours in the log, and all later ones follow it.
 * A lock on the sequence ensures that.  But waiting for one would block nextval() behind open transactions, and two callers of
 * setval() would deadlock.  So if it is not free, this commit excludes all others instead.
 */
static Oid lock_or_find_contended(const List *used)
{
	ListCell *cell;

	foreach (cell, xact.has_called_setval ? used : NIL)
		if (may_have_moved_back(lfirst_oid(cell)) && !ConditionalLockRelationOid(lfirst_oid(cell), ShareLock))
			return lfirst_oid(cell);
	return InvalidOid;
}

static void send_used(Oid sequence)
{
	bool is_exact = OidIsValid(xact.contended) || locks_held(sequence, ShareRowExclusiveLock) ||
					(xact.has_called_setval && holds_lock(sequence, ShareLock));
	FormData_pg_sequence_data position =
		send_position(spool_write, sequence, is_exact ? POSITION_EXACT : POSITION_AT_LEAST);

	if (sequence == xact.contended)
		xact.contended_position = position;
}

void moved_sequences_send(void)
{
	/* Every process gets here, even one without a database.  A statement that has drawn a number has registered the transaction. */
	List *used = xact.may_have_moved || term_of_transaction() != 0 ? used_sequences(true) : NIL;
	List *of_others;
	ListCell *cell;

	if (used == NIL && spool_length() == 0)
		return;
	begin_write(used);
	of_others = sequences_of_others(used);
	xact.contended = lock_or_find_contended(used);
	if (used != NIL || of_others != NIL)
		primary_commit_enter(OidIsValid(xact.contended));
	foreach (cell, used)
		send_used(lfirst_oid(cell));
	foreach (cell, of_others)
		sequence_send_position(spool_write, lfirst_oid(cell), false);
}

static bool is_in_set(Oid sequence)
{
	const MovedSequences *set = &logical_board->sequences;
	bool is_found;

	LWLockAcquire(&logical_board->lock, LW_SHARED);
	is_found = set->overflowed != 0;
	for (int i = 0; i < set->n; i++)
		is_found |= set->entries[i].sequence == sequence;
	LWLockRelease(&logical_board->lock);
	return is_found;
}

/* A sequence that is in use is left to the commit that carries it anyway. */
static void send_idle_sequences(PositionMode mode)
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);
	List *sequences = replicated_sequences();
	ListCell *cell;

	MemoryContextSwitchTo(context);
	foreach (cell, sequences)
	{
		Oid id = lfirst_oid(cell);

		(void) term_begin_write("send the positions of sequences");
		if (ConditionalLockRelationOid(id, ShareLock) && is_replicated_sequence(id))
			(void) send_position(spool_write, id,
								 mode == POSITION_REPEATED && is_in_set(id) ? POSITION_AT_LEAST : mode);
		if ((foreach_current_index(cell) + 1) % SEQUENCES_PER_COMMIT != 0)
			continue;
		worker_end_transaction();
		worker_begin_transaction("sending the positions of sequences");
	}
	list_free(sequences);
}

void sequences_send_all(void)
{
	send_idle_sequences(POSITION_EXACT);
}

void sequences_compare(void)
{
	send_idle_sequences(POSITION_REPEATED);
}

/* An entry stays until a command that carries it has taken effect, because other commits may overtake that command. */
void moved_sequences_confirm(void)
{
	MovedSequences *set = &logical_board->sequences;
	int kept = 0;

	if (OidIsValid(xact.contended))
		sent_range_reset(xact.contended, xact.contended_position);
	if (xact.has_read_set)
	{
		list_free(drawn.sequences);
		drawn.sequences = NIL;
		drawn.has_changed = drawn.is_saved;
	}
	if (xact.sent_through == 0)
		return;
	LWLockAcquire(&logical_board->lock, LW_EXCLUSIVE);
	for (int i = 0; i < set->n; i++)
		if (set->entries[i].move > xact.sent_through)
			set->entries[kept++] = set->entries[i];
	set->n = kept;
	if (set->overflowed <= xact.sent_through)
		set->overflowed = 0;
	overflow_has_lasted = set->overflowed != 0;
	LWLockRelease(&logical_board->lock);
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

/* ---------------------------------------------------------------- numbers that no commit has carried */

static List *last_steps = NIL; /* a StringInfo for each command */

static void add_last_step(const char *bytes, Size length)
{
	if (last_steps == NIL || ((StringInfo) llast(last_steps))->len > paxoskv_max_command_size / 4)
		last_steps = lappend(last_steps, makeStringInfo());
	appendBinaryStringInfo(llast(last_steps), bytes, (int) length);
}

/* This node replays these steps like any other.  They need the log's names, which the catalogs may lack after an orphan with DDL. */
List *moved_sequences_finish_term(uint64 term)
{
	uint8 *key = palloc(STEPS_KEY_BYTES);
	bool has_overflowed;
	List *sequences = read_set(&has_overflowed);
	ListCell *cell;

	if (sequences == NIL && !has_overflowed)
		return NIL;
	for (int waited_ms = 0; !ddl_lock(ShareLock, waited_ms == DDL_EXIT_MS); waited_ms++)
		pg_usleep(1000);
	if (pg_atomic_read_u64(&logical_board->ddl_orphan_term) == term)
		elog(ERROR, "the outcome of a transaction with DDL is unknown");
	AcceptInvalidationMessages();
	last_steps = NIL;
	foreach (cell, has_overflowed ? replicated_sequences() : keep_replicated(sequences))
		sequence_send_position(add_last_step, lfirst_oid(cell), false);
	steps_key_encode(key, &(struct steps_key){.term = term, .flags = STEPS_LAST});
	foreach (cell, last_steps)
	{
		StringInfo steps = lfirst(cell);

		lfirst(cell) = palloc(sizeof(struct operation));
		*(struct operation *) lfirst(cell) = steps_operation(key, steps->data, (uint32) steps->len);
	}
	return last_steps;
}

bool drawn_numbers_exist(bool only_changes)
{
	return drawn.has_changed || (!only_changes && drawn.sequences != NIL);
}

/* A sequence that DDL has locked may have a position that is not committed.  A cycling one repeats its numbers anyway. */
void drawn_numbers_save(StringInfo record)
{
	uint64 slot = pg_atomic_read_u64(&paxos_shared->applied_slot);
	ListCell *cell;

	foreach (cell, drawn.sequences)
	{
		Oid id = lfirst_oid(cell);

		if (!is_in_set(id))
			drawn.sequences = foreach_delete_current(drawn.sequences, cell);
		else if (!locks_held(id, ShareRowExclusiveLock) && ConditionalLockRelationOid(id, AccessShareLock))
		{
			if (get_rel_relkind(id) == RELKIND_SEQUENCE && !read_options(id).seqcycle)
			{
				record_add_text(record, get_namespace_name(get_rel_namespace(id)));
				record_add_text(record, get_rel_name(id));
				pq_sendint64(record, read_position(id, NULL).last_value);
				pq_sendint64(record, slot);
			}
			UnlockRelationOid(id, AccessShareLock);
		}
	}
	drawn.has_changed = false;
	drawn.is_saved = record->len > 0;
}

/*
 * Other sessions may be drawing numbers already, so setval() could move the sequence back.  The position is as of that slot.  If the sequence
 * may have been restarted since, it must stay where it is, and the session ends instead.
 */
static void draw_through(Oid sequence, Position position, uint64 slot)
{
	FormData_pg_sequence options;

	LockRelationOid(sequence, RowExclusiveLock);
	options = read_options(sequence);
	if (pg_atomic_read_u64(&logical_board->sequence_reset_slot) > slot &&
		is_ahead(sequence, &options, position))
		ereport(ERROR, (errmsg("sequence \"%s\" may have been restarted since the session drew a number",
							   get_rel_name(sequence))));
	if (((double) position.value - (double) read_position(sequence, NULL).last_value) /
			(double) options.seqincrement >
		LOST_NUMBERS_MAX)
		ereport(ERROR, (errmsg("sequence \"%s\" is too far behind the numbers that the session has drawn",
							   get_rel_name(sequence))));
	while (!options.seqcycle && is_ahead(sequence, &options, position))
	{
		CHECK_FOR_INTERRUPTS();
		(void) nextval_internal(sequence, false);
	}
	publish_one(sequence);
	note_drawn(sequence);
}

void drawn_numbers_restore(StringInfo record)
{
	while (record->cursor < record->len)
	{
		Oid schema = get_namespace_oid(pq_getmsgrawstring(record), true);
		Oid id = get_relname_relid(pq_getmsgrawstring(record), schema);
		Position position = {.value = pq_getmsgint64(record), .is_called = true};
		uint64 slot = pq_getmsgint64(record);

		if (is_replicated_sequence(id))
			draw_through(id, position, slot);
	}
	ResetSequenceCaches();
	drawn.has_changed = drawn.is_saved = true;
}
