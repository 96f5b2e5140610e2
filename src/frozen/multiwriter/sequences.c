/*
 * sequences.c - gives each node its own share of a sequence's values (W13).
 *
 * There are two layouts.  A sequence with increment 1 is interleaved: it counts by 16 instead, from a
 * different start on each node.  Any other sequence keeps its increment, because programs such as Hibernate
 * check it and use the values in between.  Its range is cut into blocks that go to the 16 shares in turn.
 *
 * All arithmetic is on offsets, which are distances from the end of the range at which the sequence begins.
 * Offsets cannot overflow, and they increase for a descending sequence too.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_type.h"
#include "commands/sequence.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "frozen/multiwriter/sequences.h"
#include "paxos/formation.h"
#include "frozen/rows/table.h"
#include "store/catalog/system_catalogs.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* Bounds on the number of nextval() calls in a block.  A range too small for the minimum is not divided. */
#define BLOCK_STEPS_MAX (UINT64CONST(1) << 21)
#define BLOCK_STEPS_MIN (UINT64CONST(1) << 10)
/* Each share gets at least this many blocks. */
#define ROUNDS_MIN 4
/* Up to this distance a copy advances by nextval(), which is safe while other sessions call it too. */
#define NEAR_STEPS (UINT64CONST(1) << 16)
/* setval() overshoots by this much while sessions use the sequence, so that it cannot set it back. */
#define MARGIN_STEPS 1024
#define NO_OFFSET PG_UINT64_MAX

/* This node's copy of a sequence. */
typedef struct SequenceCopy
{
	Oid id;
	FormData_pg_sequence form;
	uint64 step;
	uint64 limit;  /* the offset of the last number */
	uint64 usable; /* the same, but within the type of the column that owns it */
	uint64 first;  /* the offset of the first number of share 0, modulo 2^64 */
	uint64 block;  /* block size; 0 if interleaved or not divided */
	uint64 share;
	uint64 next; /* the offset that nextval() returns next; NO_OFFSET: it is exhausted */
	bool called;
	uint64 passed; /* the highest offset to advance past; NO_OFFSET: none */
} SequenceCopy;

/* ---------------------------------------------------------------- columns */

/*
 * Finds the column that owns the sequence.  Returns false if there is none, or if it is not an integer
 * column, as with values like 'B-17'.
 */
static bool find_column(Oid sequence, SequenceColumn *column)
{
	int32 number;

	if (!sequenceIsOwned(sequence, DEPENDENCY_AUTO, &column->table, &number) &&
		!sequenceIsOwned(sequence, DEPENDENCY_INTERNAL, &column->table, &number))
		return false;
	column->sequence = sequence;
	column->column = (AttrNumber) number;
	column->type = getBaseType(get_atttype(column->table, column->column));
	column->copy = NULL;
	return column->type == INT2OID || column->type == INT4OID || column->type == INT8OID;
}

/* CREATE TABLE ... (LIKE ... INCLUDING DEFAULTS), for one, makes a second column draw from the sequence. */
static bool feeds_other_column(const SequenceColumn *owner)
{
	Oid own_default = GetAttrDefaultOid(owner->table, owner->column);
	ListCell *cell;

	foreach (cell, dependents_of(RelationRelationId, owner->sequence))
	{
		const ObjectAddress *user = &((Dependency *) lfirst(cell))->object;

		if (user->classId == AttrDefaultRelationId && user->objectId != own_default)
			return true;
	}
	return false;
}

bool sequence_shows_in_rows(Oid sequence)
{
	SequenceColumn column;

	return find_column(sequence, &column) && !feeds_other_column(&column);
}

List *sequences_of_table(Oid table)
{
	List *columns = NIL;
	ListCell *cell;

	foreach (cell, getOwnedSequences(table))
	{
		SequenceColumn *column = palloc(sizeof(*column));

		if (find_column(lfirst_oid(cell), column))
			columns = lappend(columns, column);
	}
	return columns;
}

static FormData_pg_sequence properties_of(Oid sequence)
{
	HeapTuple tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
	FormData_pg_sequence properties;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", sequence);
	properties = *(Form_pg_sequence) GETSTRUCT(tuple);
	ReleaseSysCache(tuple);
	return properties;
}

Oid sequences_type(Oid sequence)
{
	return properties_of(sequence).seqtypid;
}

/* ---------------------------------------------------------------- shares */

/*
 * Returns the share that a node has unless a member with a lower ID maps to the same one.  The START of an
 * interleaved copy is offset by it.
 */
static uint32 usual_share(uint32 node_id)
{
	return (node_id + SEQUENCE_SHARES - 1) % SEQUENCE_SHARES;
}

static bool loses_usual_share(const struct paxos_config *config, uint32 node_id)
{
	for (uint32 i = 0; i < config->n_members; i++)
		if (config->members[i].node_id < node_id &&
			usual_share(config->members[i].node_id) == usual_share(node_id))
			return true;
	return false;
}

/* Members whose usual share is taken, such as 17 beside 1, get the free shares from the top, in order of ID. */
static uint32 own_share(void)
{
	struct paxos_config config;
	uint32 self = (uint32) paxoskv_node_id;
	uint32 share = SEQUENCE_SHARES;
	uint32 taken = 0;
	int before = 0;
	bool known;

	StaticAssertStmt(PAXOS_MAX_MEMBERS <= SEQUENCE_SHARES, "every member needs a share");
	if (self <= SEQUENCE_SHARES)
		return usual_share(self);
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	known = paxos_shared->config_length > 0 &&
			config_decode(&config, paxos_shared->config, paxos_shared->config_length);
	LWLockRelease(paxos_shared->status_lock);
	if (!known || !loses_usual_share(&config, self))
		return usual_share(self);
	for (uint32 i = 0; i < config.n_members; i++)
	{
		uint32 id = config.members[i].node_id;

		taken |= 1u << usual_share(id);
		before += id < self && loses_usual_share(&config, id);
	}
	while (before >= 0)
		before -= (taken & (1u << --share)) == 0;
	return share;
}

void sequence_divide(Oid sequence)
{
	FormData_pg_sequence form = properties_of(sequence);
	uint64 offset = usual_share((uint32) paxoskv_node_id);

	/* A user's INCREMENT 16 could not be told from an interleaved sequence later, so it is made one. */
	if ((form.seqincrement != 1 && form.seqincrement != SEQUENCE_SHARES) ||
		offset > (uint64) form.seqmax - (uint64) form.seqstart)
		return;
	SPI_connect();
	SPI_execute(psprintf("ALTER SEQUENCE %s INCREMENT BY %d START WITH " INT64_FORMAT " RESTART",
						 replicated_qualified_name(sequence), SEQUENCE_SHARES,
						 form.seqstart + (int64) offset),
				false, 0);
	SPI_finish();
}

/* ---------------------------------------------------------------- a copy */

static bool is_interleaved(const SequenceCopy *copy)
{
	return copy->form.seqincrement == SEQUENCE_SHARES;
}

static uint64 offset_of(const SequenceCopy *copy, int64 number)
{
	return copy->form.seqincrement > 0 ? (uint64) number - (uint64) copy->form.seqmin
									   : (uint64) copy->form.seqmax - (uint64) number;
}

static int64 number_at(const SequenceCopy *copy, uint64 offset)
{
	return (int64) (copy->form.seqincrement > 0 ? (uint64) copy->form.seqmin + offset
												: (uint64) copy->form.seqmax - offset);
}

/* Returns NO_OFFSET if the sum is beyond the range. */
static uint64 offset_plus(const SequenceCopy *copy, uint64 offset, uint64 distance)
{
	return offset <= copy->limit && distance <= copy->limit - offset ? offset + distance : NO_OFFSET;
}

/* Reads the sequence's single tuple directly.  It is updated in place, so snapshots do not apply to it. */
static void read_position(SequenceCopy *copy)
{
	Relation relation = table_open(copy->id, AccessShareLock);
	TupleTableSlot *slot = table_slot_create(relation, NULL);
	TableScanDesc scan = table_beginscan(relation, SnapshotAny, 0, NULL);
	bool is_null;

	if (!table_scan_getnextslot(scan, ForwardScanDirection, slot))
		elog(ERROR, "sequence %u has no row", copy->id);
	copy->called = DatumGetBool(slot_getattr(slot, SEQ_COL_CALLED, &is_null));
	copy->next =
		offset_plus(copy, offset_of(copy, DatumGetInt64(slot_getattr(slot, SEQ_COL_LASTVAL, &is_null))),
					copy->called ? copy->step : 0);
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	table_close(relation, AccessShareLock);
}

/*
 * Where possible, the blocks are cut for the range of integer, whatever the type of the sequence: its numbers may go into such a
 * column, and the size must not change when the type is widened.  Returns 0 if the range is too small.
 */
static uint64 block_size(const SequenceCopy *copy)
{
	int64 start = copy->form.seqstart;
	uint64 range = copy->limit - copy->first;
	uint64 steps = range / copy->step / SEQUENCE_SHARES / ROUNDS_MIN;

	if (start >= PG_INT32_MIN && start <= PG_INT32_MAX)
	{
		uint64 integers =
			(uint64) (copy->form.seqincrement > 0 ? PG_INT32_MAX - start : start - PG_INT32_MIN);
		uint64 integer_steps = integers / copy->step / SEQUENCE_SHARES / ROUNDS_MIN;

		if (integer_steps >= BLOCK_STEPS_MIN)
			steps = Min(steps, integer_steps);
	}
	return steps >= BLOCK_STEPS_MIN ? Min(steps, BLOCK_STEPS_MAX) * copy->step : 0;
}

static SequenceCopy *open_copy(Oid sequence)
{
	SequenceCopy *copy = palloc0(sizeof(*copy));
	const FormData_pg_sequence *form = &copy->form;

	copy->id = sequence;
	copy->form = properties_of(sequence);
	copy->step = form->seqincrement > 0 ? (uint64) form->seqincrement : 0 - (uint64) form->seqincrement;
	copy->limit = copy->usable = Min((uint64) form->seqmax - (uint64) form->seqmin, NO_OFFSET - 1);
	copy->first = offset_of(copy, form->seqstart);
	copy->share = own_share();
	copy->passed = NO_OFFSET;
	if (is_interleaved(copy))
		copy->first -= usual_share((uint32) paxoskv_node_id);
	else if (!form->seqcycle)
		copy->block = block_size(copy);
	read_position(copy);
	return copy;
}

/* ---------------------------------------------------------------- moving a copy */

/*
 * Maps an offset in any node's block to the same position in this node's.  Nothing stops nextval() at the end
 * of a block, so a copy moves to its next block when half of the current one is used.  The other half is the
 * margin for doing so in time.
 */
static uint64 in_own_block(const SequenceCopy *copy, uint64 offset)
{
	uint64 round = copy->block * SEQUENCE_SHARES;
	uint64 from_first = Max(offset, copy->first) - copy->first;
	uint64 own_block = offset_plus(copy, copy->first + from_first / round * round, copy->share * copy->block);
	uint64 within = (from_first % copy->block + copy->step - 1) / copy->step * copy->step;

	Assert(copy->block > 0);

	if (within >= copy->block / 2 && offset_plus(copy, own_block, round + copy->block) != NO_OFFSET)
		return own_block + round;
	return offset_plus(copy, own_block, within);
}

/* Returns the offset that nextval() should return next, which is never below the one that it would return. */
static uint64 find_target(const SequenceCopy *copy)
{
	bool has_passed = copy->passed != NO_OFFSET;
	uint64 least = has_passed ? Max(copy->next, copy->passed + 1) : copy->next;
	uint64 target;

	Assert(copy->next != NO_OFFSET);

	if (is_interleaved(copy))
		return offset_plus(copy, least, (copy->first + copy->share - least) % SEQUENCE_SHARES);
	if (copy->block == 0)
		return copy->form.seqcycle || least == copy->next
				   ? copy->next
				   : offset_plus(copy, least, (copy->step - (least - copy->next) % copy->step) % copy->step);
	target = in_own_block(copy, copy->next);
	if (target < copy->next)
		target = offset_plus(copy, target, copy->block * SEQUENCE_SHARES);
	return has_passed && copy->passed >= copy->first ? Max(target, in_own_block(copy, copy->passed + 1))
													 : target;
}

/* nextval() locks a sequence only once in a transaction, but the snapshot loader releases its locks in between. */
static void step_to(const SequenceCopy *copy, uint64 target)
{
	Assert(target != NO_OFFSET);
	Assert(target > copy->next);

	LockRelationOid(copy->id, RowExclusiveLock);
	while (offset_of(copy, nextval_internal(copy->id, false)) + copy->step < target)
		CHECK_FOR_INTERRUPTS();
	UnlockRelationOid(copy->id, RowExclusiveLock);
}

static void exhaust_copy(const SequenceCopy *copy)
{
	LockRelationOid(copy->id, RowExclusiveLock);
	DirectFunctionCall2(setval_oid, ObjectIdGetDatum(copy->id), Int64GetDatum(number_at(copy, copy->limit)));
	UnlockRelationOid(copy->id, RowExclusiveLock);
}

/*
 * Moves the copy with setval().  If possible, it is left as if it had returned the value before the target,
 * which is what sequence_last() reports.
 */
static void jump_to(SequenceCopy *copy, uint64 target)
{
	bool called = copy->called || copy->passed != NO_OFFSET;
	uint64 margin;
	bool alone;

	Assert(target != NO_OFFSET);

	/* The first lock keeps apply and the lease keeper apart.  The second conflicts with transactions that have called nextval(). */
	LockRelationOid(copy->id, ShareUpdateExclusiveLock);
	alone = ConditionalLockRelationOid(copy->id, ShareRowExclusiveLock);
	margin = alone || copy->step > copy->limit / MARGIN_STEPS ? 0 : MARGIN_STEPS * copy->step;
	read_position(copy);
	if (copy->next < target && target - copy->next < margin && offset_plus(copy, target, margin) != NO_OFFSET)
		target += margin;
	called =
		called && target >= copy->step && (copy->block == 0 || (target - copy->first) % copy->block != 0);
	if (copy->next < target)
		DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(copy->id),
							Int64GetDatum(number_at(copy, called ? target - copy->step : target)),
							BoolGetDatum(called));
	if (alone)
		UnlockRelationOid(copy->id, ShareRowExclusiveLock);
	UnlockRelationOid(copy->id, ShareUpdateExclusiveLock);
}

/* Other sessions may draw the values that step_to() passes, so they must all be in this node's share. */
static bool stays_in_block(const SequenceCopy *copy, uint64 target)
{
	return copy->block == 0 || (copy->next >= copy->first && (copy->next - copy->first) / copy->block ==
																 (target - copy->first) / copy->block);
}

/* Whether nextval() has run out of this node's last block, into the one that follows. */
static bool has_overrun(const SequenceCopy *copy)
{
	return copy->block > 0 && copy->next != NO_OFFSET && copy->next >= copy->first &&
		   (copy->next - copy->first) / copy->block % SEQUENCE_SHARES == (copy->share + 1) % SEQUENCE_SHARES;
}

static void move_copy(SequenceCopy *copy)
{
	uint64 target = copy->next == NO_OFFSET ? NO_OFFSET : find_target(copy);

	if (target == NO_OFFSET && has_overrun(copy))
		exhaust_copy(copy);
	if (target == copy->next || target == NO_OFFSET)
		return;
	/* Near the end, sessions could exhaust the sequence meanwhile, and nextval() would fail. */
	if ((target - copy->next) % copy->step == 0 && (target - copy->next) / copy->step <= NEAR_STEPS &&
		(copy->limit - target) / copy->step > NEAR_STEPS && copy->form.seqcache == 1 &&
		stays_in_block(copy, target))
		step_to(copy, target);
	else
		jump_to(copy, target);
}

/*
 * Any role that may insert can choose a number.  One that is far ahead is followed only within the first half of the range, which
 * is enough for imported rows, and leaves the other half to nextval().
 */
static void note_used_number(SequenceCopy *copy, int64 number)
{
	uint64 reached = copy->passed == NO_OFFSET ? copy->next : Max(copy->next, copy->passed);
	uint64 offset;

	if (number < copy->form.seqmin || number > copy->form.seqmax)
		return;
	offset = Min(offset_of(copy, number), copy->limit);
	if (offset > copy->usable / 2 && offset > reached &&
		offset - reached > Min(copy->usable / 64, NEAR_STEPS * SEQUENCE_SHARES))
		return;
	if (copy->passed == NO_OFFSET || offset > copy->passed)
		copy->passed = offset;
}

/* ---------------------------------------------------------------- becoming an ordinary sequence (M25) */

static char *sequence_uniting_sql(Oid sequence)
{
	FormData_pg_sequence form = properties_of(sequence);
	int64 offset = usual_share((uint32) paxoskv_node_id);

	if (form.seqincrement != SEQUENCE_SHARES)
		return NULL;
	return psprintf("ALTER SEQUENCE %s INCREMENT BY 1 START WITH " INT64_FORMAT,
					replicated_qualified_name(sequence),
					(uint64) form.seqstart - (uint64) form.seqmin >= (uint64) offset ? form.seqstart - offset
																					 : form.seqmin);
}

/*
 * Returns an offset beyond the values that any node has used.  This copy is already past those in rows, within its own share.
 * Others are only announced from time to time, so they may be ahead by what a node can draw in between.
 */
static uint64 past_all_shares(const SequenceCopy *copy)
{
	uint64 round = copy->block * SEQUENCE_SHARES;
	uint64 from_first = Max(copy->next, copy->first) - copy->first;
	uint64 rounds;

	if (is_interleaved(copy))
		return sequence_shows_in_rows(copy->id)
				   ? copy->next
				   : copy->next + Min(BLOCK_STEPS_MAX / 2 * SEQUENCE_SHARES, (copy->limit - copy->next) / 2);
	/* A copy moves to the next round in the middle of its block, and another node's may just have done so. */
	rounds = from_first % copy->block < copy->block / 4 ? 1 : 2;
	return offset_plus(copy, copy->first + from_first / round * round, rounds * round);
}

/* RESTART, unlike setval(), is rolled back if apply has to try again, so that each attempt starts from the same position. */
void sequence_unite(Oid sequence)
{
	const char *sql = sequence_uniting_sql(sequence);
	SequenceCopy *copy;
	uint64 next;

	LockRelationOid(sequence, ShareRowExclusiveLock);
	copy = open_copy(sequence);
	if (!is_interleaved(copy) && copy->block == 0)
		return;
	next = copy->next == NO_OFFSET ? NO_OFFSET : past_all_shares(copy);
	SPI_connect();
	if (sql != NULL)
		SPI_execute(sql, false, 0);
	SPI_execute(psprintf("ALTER SEQUENCE %s RESTART WITH " INT64_FORMAT, replicated_qualified_name(sequence),
						 number_at(copy, Min(next, copy->limit))),
				false, 0);
	SPI_finish();
	if (next == NO_OFFSET)
		exhaust_copy(copy);
}

/* ---------------------------------------------------------------- advancing */

/*
 * Maps an offset to the corresponding value of share 0, which means the same to every node.  RESTART can
 * continue from it without skipping blocks.
 */
static int64 comparable_number(const SequenceCopy *copy, uint64 offset)
{
	if (copy->block > 0 && offset >= copy->first &&
		(offset - copy->first) / copy->block % SEQUENCE_SHARES == copy->share)
		offset -= copy->share * copy->block;
	return number_at(copy, offset);
}

bool sequence_last(Oid sequence, int64 *last)
{
	const SequenceCopy *copy = open_copy(sequence);

	if (!copy->called || copy->next == NO_OFFSET)
		return false;
	*last = comparable_number(copy, copy->next - copy->step);
	return true;
}

int64 sequence_next(Oid sequence)
{
	const SequenceCopy *copy = open_copy(sequence);

	return comparable_number(copy, Min(copy->next, copy->limit));
}

void sequence_align(Oid sequence)
{
	move_copy(open_copy(sequence));
}

/* Replaces the donor's offset in the START of an interleaved copy.  The start stays within the sequence's range. */
static void shift_start(Relation catalog, Oid sequence, uint32 donor)
{
	HeapTuple tuple = SearchSysCacheCopy1(SEQRELID, ObjectIdGetDatum(sequence));
	Form_pg_sequence form;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", sequence);
	form = (Form_pg_sequence) GETSTRUCT(tuple);
	if (form->seqincrement != SEQUENCE_SHARES)
		return;
	form->seqstart -= (int64) Min(usual_share(donor), (uint64) form->seqstart - (uint64) form->seqmin);
	form->seqstart +=
		(int64) Min(usual_share((uint32) paxoskv_node_id), (uint64) form->seqmax - (uint64) form->seqstart);
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	CommandCounterIncrement();
}

void sequences_take_over(uint32 donor)
{
	Relation catalog = table_open(SequenceRelationId, RowExclusiveLock);
	ListCell *cell;

	foreach (cell, replicated_relations(RELKIND_SEQUENCE))
	{
		shift_start(catalog, lfirst_oid(cell), donor);
		sequence_align(lfirst_oid(cell));
	}
	table_close(catalog, NoLock);
}

void sequence_advance_past(Oid sequence, int64 number)
{
	SequenceCopy *copy = open_copy(sequence);

	note_used_number(copy, number);
	move_copy(copy);
}

void sequence_advance_to(Oid sequence, int64 next)
{
	SequenceCopy *copy = open_copy(sequence);

	if (next >= copy->form.seqmin && next <= copy->form.seqmax)
		copy->passed = offset_of(copy, next) - 1; /* NO_OFFSET at the very start */
	move_copy(copy);
}

static void note_value(SequenceColumn *column, Datum value)
{
	int64 highest = column->type == INT2OID   ? PG_INT16_MAX
					: column->type == INT4OID ? PG_INT32_MAX
											  : PG_INT64_MAX;
	SequenceCopy *copy = column->copy;

	if (copy == NULL)
	{
		copy = column->copy = open_copy(column->sequence);
		copy->usable = Min(copy->limit, offset_of(copy, copy->form.seqincrement > 0 ? highest : -highest));
	}
	note_used_number(copy, column->type == INT2OID   ? DatumGetInt16(value)
						   : column->type == INT4OID ? DatumGetInt32(value)
													 : DatumGetInt64(value));
}

void sequences_note_row(const List *columns, TupleTableSlot *row, TupleTableSlot *old)
{
	ListCell *cell;

	foreach (cell, columns)
	{
		SequenceColumn *column = lfirst(cell);
		bool is_null;
		Datum value = slot_getattr(row, column->column, &is_null);

		if (!is_null && (old == NULL || slot_getattr(old, column->column, &is_null) != value || is_null))
			note_value(column, value);
	}
}

void sequences_advance_to_noted(const List *columns)
{
	ListCell *cell;

	foreach (cell, columns)
	{
		SequenceCopy *copy = ((SequenceColumn *) lfirst(cell))->copy;

		if (copy == NULL)
			continue;
		read_position(copy);
		move_copy(copy);
	}
}

void sequences_advance_past_rows(Oid table)
{
	List *columns = sequences_of_table(table);
	Relation relation;
	TupleTableSlot *slot;
	TableScanDesc scan;

	if (columns == NIL)
		return;
	relation = table_open(table, AccessShareLock);
	slot = table_slot_create(relation, NULL);
	scan = table_beginscan(relation, GetActiveSnapshot(), 0, NULL);
	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		CHECK_FOR_INTERRUPTS();
		sequences_note_row(columns, slot, NULL);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	table_close(relation, AccessShareLock);
	sequences_advance_to_noted(columns);
}
