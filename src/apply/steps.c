/*
 * steps.c - queues the primary's transactions for replay, and publishes the term.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "storage/bufmgr.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "apply/steps.h"
#include "catalog/kv_lookup.h"
#include "catalog/replay_queue.h"
#include "catalog/store_tables.h"
#include "command/members.h"
#include "command/steps.h"
#include "primary/objects.h"
#include "primary/term/healing.h"
#include "shared/primary_board.h"
#include "shared/shmem.h"
#include "shared/tickets.h"

/* What the transactions since the last steps_publish() have done, including those that aborted. */
static struct
{
	uint64 queued_slot;
	bool keys_changed;
	bool has_view;
	TermView view;
} batch;

void steps_enqueue(uint64 slot, const struct operation *operation)
{
	struct steps_key key = steps_key_decode(operation->key);
	Relation queue = replay_queue_open(RowExclusiveLock);
	QueuedPart part = {.slot = slot,
					   .term = key.term,
					   .previous = key.previous,
					   .is_last = (key.flags & STEPS_LAST) != 0,
					   .steps = replay_queue_datum(operation->value, operation->value_length,
												   (key.flags & STEPS_COMPRESSED) != 0)};

	replay_queue_insert(queue, &part);
	pfree(DatumGetPointer(part.steps));
	table_close(queue, NoLock);
	if (!part.is_last)
		return;
	batch.queued_slot = slot;
	ticket_note_commit(key.term, key.transaction, slot);
}

static void note_mark(const struct operation *operation)
{
	char *rest = pnstrdup(operation->value, operation->value_length);
	uint64 ticket = strtou64(rest, &rest, 10);

	ticket_note_mark(ticket, strtou64(rest, NULL, 10));
}

bool steps_note_key(const struct operation *operation)
{
	if (!is_own_key_with_prefix(operation, PRIMARY_KEY_PREFIX))
		return false;
	if (operation->value_length > 0 && is_own_key_with_prefix(operation, PRIMARY_KEY_MARK))
		note_mark(operation);
	else
		batch.keys_changed = true;
	return true;
}

static char *read_key(const char *key, uint64 *revision)
{
	char *value;

	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	value = lookup_text(MEMBERS_PARTITION, key, revision);
	PopActiveSnapshot();
	return value;
}

bool steps_term_exists(void)
{
	uint64 revision;

	return read_key(PRIMARY_KEY_TERM, &revision) != NULL;
}

static void read_address(uint32 node_id, char address[PAXOS_ADDRESS_MAX + 1])
{
	uint64 revision;
	const char *value = node_id != 0 ? read_key(psprintf(PRIMARY_KEY_NODE "%u", node_id), &revision) : NULL;

	if (value != NULL)
		strlcpy(address, value, Min(strcspn(value, "\n"), PAXOS_ADDRESS_MAX) + 1);
}

static TermView read_view(void)
{
	TermView view = {0};
	uint64 revision;
	char *value = read_key(PRIMARY_KEY_TERM, &view.term);

	if (value == NULL)
		return view;
	view.primary_id = (uint32) strtoul(value, &value, 10);
	view.successor = (uint32) strtoul(value, NULL, 10);
	if ((value = read_key(PRIMARY_KEY_ALIVE, &view.alive)) != NULL)
		view.timeout_ms = (uint32) strtoul(value, NULL, 10);
	if ((value = read_key(PRIMARY_KEY_SUCCESSOR, &revision)) != NULL && revision > view.term)
		view.successor = (uint32) strtoul(value, NULL, 10);
	read_address(view.primary_id, view.address);
	read_address(view.successor, view.successor_address);
	return view;
}

void steps_read_term(void)
{
	if (!batch.keys_changed)
		return;
	batch.view = read_view();
	batch.has_view = true;
}

void steps_read_all(void)
{
	batch.keys_changed = true;
	steps_read_term();
}

void steps_note_start(uint64 applied)
{
	Relation queue;

	if (applied != pg_atomic_read_u64(&paxos_shared->applied_slot))
		tickets_note_gap();
	if (!OidIsValid(store_find_relation(REPLAY_QUEUE)))
		return;
	primary_assume_copy_state(objects_are_incomplete(), healing_saved_divergence());
	/* No page is read, so that damage to this table cannot keep apply from starting. */
	queue = replay_queue_open(AccessShareLock);
	if (RelationGetNumberOfBlocks(queue) > 0 || primary_is_incomplete())
		(void) pg_atomic_exchange_u64(&primary_board->queued_slot, applied);
	table_close(queue, AccessShareLock);
}

void steps_publish(uint64 applied)
{
	/* An aborted transaction may have come further.  Replay would then report slots as done that are not yet in the queue. */
	if (batch.queued_slot != 0)
		pg_atomic_write_u64(&primary_board->queued_slot, Min(batch.queued_slot, applied));
	if (batch.has_view)
		primary_publish_view(&batch.view);
	pg_write_barrier();
	memset(&batch, 0, sizeof(batch));
}

/* On the primary, backends take their own transactions out of the queue. */
void steps_wake_replay(void)
{
	pg_memory_barrier();
	if (pg_atomic_read_u64(&primary_board->active_term) == 0 && primary_has_backlog() &&
		pg_atomic_read_u32(&primary_board->replay_gathers) == 0)
		primary_wake(PRIMARY_REPLAY);
}
