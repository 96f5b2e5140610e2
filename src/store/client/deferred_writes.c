/*
 * deferred_writes.c - writes to keys that wait for their transaction's COMMIT.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "access/xact.h"
#include "lib/rbtree.h"
#include "lib/stringinfo.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "store/catalog/kv_scan.h"
#include "store/client/errors.h"
#include "store/client/deferred_writes.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

/* A key that the transaction has looked at or written, as it sees it. */
typedef struct SeenKey
{
	struct key_state row;
	bool written;  /* by this transaction: it has no revision yet */
	bool is_blind; /* it was overwritten without being read, so its create revision is yet to be looked up */
	uint32 last_write; /* if written: the index of that operation */
	uint64 rollbacks;  /* if not written: the entry is void after the next rollback to a savepoint */
} SeenKey;

/* The keys are in a tree, so that a range costs no more than the keys in it. */
typedef struct SeenNode
{
	RBTNode node;
	TextArgument partition;
	TextArgument key;
	SeenKey seen;
} SeenNode;

/* What a rollback to a savepoint needs to know about an operation. */
typedef struct Undo
{
	SubTransactionId subtransaction;
	SeenKey *changed; /* if the operation is a write: the entry that held "before" */
	SeenKey before;
} Undo;

/* A check that already waits for COMMIT.  With PRECONDITION_NONE, a key that paxos_lease_put() has written immediately. */
typedef struct CheckedKey
{
	struct state_hash name;
	uint64 precondition;
	uint64 revision;
} CheckedKey;

/* All of it in the transaction's memory. */
static struct
{
	struct operation *operations;
	Undo *undo; /* of each */
	uint32 n;
	uint32 room;
	uint64 bytes; /* of their keys and values */
	RBTree *seen; /* of SeenNode, in a memory context of its own; NULL: it must be rebuilt */
	bool is_rebuilding;
	uint64 rollbacks;
	HTAB *checked; /* of CheckedKey, or NULL; unlike "seen", it survives a rollback to a savepoint */
	SubTransactionId first_call; /* of the earliest call that is not rolled back, if any */
	bool has_deleted_checked;    /* the transaction itself has deleted a key that it has to check */
} joined;

static void discard_seen(void)
{
	if (joined.seen != NULL)
		MemoryContextDelete(GetMemoryChunkContext(joined.seen));
	joined.seen = NULL;
}

bool deferred_writes_is_wanted(void)
{
	return paxoskv_in_transaction == IN_TRANSACTION_JOIN && compat_in_transaction_block();
}

static uint64 bytes_of(const struct operation *operation);

/* If all its calls were rolled back, a transaction commits like one that has made none, unless it is serializable. */
static uint32 count_operations(void)
{
	return joined.first_call != InvalidSubTransactionId || IsolationIsSerializable() ? joined.n : 0;
}

const struct operation *deferred_writes_operations(uint32 *n)
{
	*n = count_operations();
	return joined.operations;
}

void deferred_writes_forget(void)
{
	joined.n = 0;
	joined.bytes = 0;
	discard_seen();
	hash_destroy(joined.checked);
	joined.checked = NULL;
}

/* ---------------------------------------------------------------- what the transaction sees */

static void take_row(SeenKey *seen, HeapTuple tuple, TupleDesc columns)
{
	bool is_null;
	text *value = DatumGetTextPCopy(heap_getattr(tuple, KV_VALUE, columns, &is_null));

	seen->row.exists = true;
	seen->row.value = VARDATA(value);
	seen->row.value_length = (uint32) (VARSIZE(value) - VARHDRSZ);
	seen->row.revision = (uint64) DatumGetInt64(heap_getattr(tuple, KV_REVISION, columns, &is_null));
	seen->row.create_revision =
		(uint64) DatumGetInt64(heap_getattr(tuple, KV_CREATE_REVISION, columns, &is_null));
	seen->row.written_at_us =
		DatumGetTimestampTz(heap_getattr(tuple, KV_WRITTEN_AT, columns, &is_null)) + UNIX_EPOCH_US;
	seen->row.expiry = kv_expiry_of(heap_getattr(tuple, KV_HASH, columns, &is_null));
}

static struct state_hash name_of(const struct operation *operation)
{
	struct state_hash partition = state_hash_bytes(0, operation->partition, operation->partition_length);

	return state_hash_bytes(partition.low, operation->key, operation->key_length);
}

static bool search_checked(CheckedKey key, HASHACTION action)
{
	HASHCTL control = {
		.keysize = sizeof(CheckedKey), .entrysize = sizeof(CheckedKey), .hcxt = TopTransactionContext};

	if (joined.checked == NULL)
		joined.checked =
			hash_create("checks of a transaction", 64, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	return hash_search(joined.checked, &key, action, NULL) != NULL;
}

/* As this node has it, in the snapshot that the transaction's queries have, unless that lacks the transaction's own put. */
static void read_row(SeenKey *seen, const struct operation *operation)
{
	bool is_old =
		IsolationUsesXactSnapshot() && !search_checked((CheckedKey){.name = name_of(operation)}, HASH_FIND);
	Relation table = store_open_table("kv");
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple tuple;

	store_text_condition(&keys[0], KV_PARTITION, BTEqualStrategyNumber, F_TEXTEQ, operation->partition,
						 operation->partition_length);
	store_text_condition(&keys[1], KV_KEY, BTEqualStrategyNumber, F_TEXTEQ, operation->key,
						 operation->key_length);
	PushActiveSnapshot(is_old ? GetTransactionSnapshot() : GetLatestSnapshot());
	scan = systable_beginscan(table, RelationGetReplicaIndex(table), true, GetActiveSnapshot(), 2, keys);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
		take_row(seen, tuple, RelationGetDescr(table));
	systable_endscan(scan);
	PopActiveSnapshot();
	table_close(table, AccessShareLock);
}

static const char *copy(const char *bytes, uint32 length)
{
	return length == 0 ? "" : memcpy(MemoryContextAllocHuge(TopTransactionContext, length), bytes, length);
}

static SeenNode node_of(const struct operation *operation)
{
	return (SeenNode){.partition = {operation->partition, operation->partition_length},
					  .key = {operation->key, operation->key_length}};
}

/* A search that finds nothing passes both neighbors of its key.  PostgreSQL 15 has no other way to find them. */
static struct
{
	int order_if_equal; /* not zero, to search just below or just above the key */
	const SeenNode *below;
	const SeenNode *above;
} search;

static int compare_nodes(const RBTNode *wanted, const RBTNode *passed, void *unused)
{
	const SeenNode *a = (const SeenNode *) wanted;
	const SeenNode *b = (const SeenNode *) passed;
	int order = compare_bytes(a->partition.data, a->partition.length, b->partition.data, b->partition.length);

	if (order == 0)
		order = compare_bytes(a->key.data, a->key.length, b->key.data, b->key.length);
	if (order == 0)
		order = search.order_if_equal;
	*(order < 0 ? &search.above : &search.below) = b;
	return order;
}

static void keep_node(RBTNode *existing, const RBTNode *new, void *unused)
{
}

static RBTNode *allocate_node(void *memory)
{
	return MemoryContextAlloc(memory, sizeof(SeenNode));
}

static SeenKey *find_seen(const struct operation *operation, bool *found)
{
	SeenNode wanted = node_of(operation);
	SeenNode *node = (SeenNode *) rbt_find(joined.seen, &wanted.node);
	bool is_new = false;

	if (node == NULL)
	{
		wanted.partition.data = copy(wanted.partition.data, wanted.partition.length);
		wanted.key.data = copy(wanted.key.data, wanted.key.length);
		node = (SeenNode *) rbt_insert(joined.seen, &wanted.node, &is_new);
	}
	*found = !is_new && (node->seen.written || node->seen.rollbacks == joined.rollbacks);
	if (!*found)
		node->seen = (SeenKey){.rollbacks = joined.rollbacks};
	return &node->seen;
}

/* Applies one of the waiting writes to what the transaction sees.  Their values are final, so this cannot fail. */
static void see_write(uint32 index)
{
	bool found;
	SeenKey *seen = find_seen(&joined.operations[index], &found);
	struct operation_result result;

	Assert(!operation_can_fail(&joined.operations[index]));
	joined.undo[index].changed = seen;
	joined.undo[index].before = *seen;
	/* After a rollback to a savepoint, the TTL that the write keeps has to be read again. */
	if (!found && joined.operations[index].keeps_ttl)
		read_row(seen, &joined.operations[index]);
	(void) evaluate(&joined.operations[index], (struct write_context){0}, &seen->row, &result);
	seen->is_blind = seen->row.exists && (seen->is_blind || !found);
	seen->written = true;
	seen->last_write = index;
}

static void look_up_creation(SeenKey *seen)
{
	SeenKey stored = {0};

	if (!seen->is_blind)
		return;
	read_row(&stored, &joined.operations[seen->last_write]);
	seen->row.create_revision = stored.row.create_revision;
	seen->is_blind = false;
}

/* What was seen of keys that were only looked at is looked up again when it is needed. */
static void see_anew(void)
{
	MemoryContext memory =
		AllocSetContextCreate(TopTransactionContext, "paxoskv keys of a transaction", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(memory);

	joined.seen = rbt_create(sizeof(SeenNode), compare_nodes, keep_node, allocate_node, NULL, memory);
	MemoryContextSwitchTo(caller);
	joined.is_rebuilding = true;
	for (uint32 i = 0; i < joined.n; i++)
		if (operation_type(&joined.operations[i])->writes)
			see_write(i);
	joined.is_rebuilding = false;
}

static SeenKey *find_written(const struct operation *operation)
{
	SeenNode wanted = node_of(operation);
	SeenNode *node;

	if (joined.seen == NULL)
		see_anew();
	node = (SeenNode *) rbt_find(joined.seen, &wanted.node);
	return node != NULL && node->seen.written ? &node->seen : NULL;
}

static OwnWrite *own_write(SeenKey *seen)
{
	const struct operation *write = &joined.operations[seen->last_write];
	OwnWrite *own = palloc(sizeof(*own));

	look_up_creation(seen);
	*own = (OwnWrite){{write->key, write->key_length}, seen->row};
	return own;
}

OwnWrite *deferred_writes_find(TextArgument partition, TextArgument key)
{
	SeenKey *seen;

	if (joined.n == 0)
		return NULL;
	seen = find_written(&(struct operation){.partition = partition.data,
											.partition_length = (uint16) partition.length,
											.key = key.data,
											.key_length = key.length});
	return seen != NULL ? own_write(seen) : NULL;
}

/* Returns the nearest key in that direction from just below "from", or from just above it if "offset" is positive. */
static SeenNode *find_neighbor(const SeenNode *from, int offset, bool is_backward)
{
	search.below = search.above = NULL;
	search.order_if_equal = offset;
	(void) rbt_find(joined.seen, &from->node);
	search.order_if_equal = 0;
	return unconstify(SeenNode *, is_backward ? search.below : search.above);
}

List *deferred_writes_in_range(const struct key_range *range, bool is_backward, uint64 max_rows)
{
	SeenNode bound = {.partition = {range->partition, range->partition_length},
					  .key = {range->start, range->start_length}};
	List *writes = NIL;

	if (joined.n == 0)
		return NIL;
	if (joined.seen == NULL)
		see_anew();
	/* No text has the byte 0xFF. */
	if (is_backward)
		bound.key =
			range->end != NULL ? (TextArgument){range->end, range->end_length} : (TextArgument){"\xFF", 1};
	for (SeenNode *node = find_neighbor(&bound, -1, is_backward);
		 node != NULL && max_rows > 0 &&
		 key_range_contains(range, node->partition.data, node->partition.length, node->key.data,
							node->key.length);
		 node = find_neighbor(node, is_backward ? -1 : 1, is_backward))
		if (node->seen.written)
		{
			writes = lappend(writes, own_write(&node->seen));
			max_rows -= node->seen.row.exists;
		}
	return writes;
}

/* ---------------------------------------------------------------- what waits */

static uint64 bytes_of(const struct operation *operation)
{
	return (uint64) operation->partition_length + operation->key_length + operation->value_length;
}

/* All of it goes into one command: what COMMIT would refuse is not collected first. */
static void check_room(const struct operation *operation)
{
	client_check_command_bytes(joined.bytes + bytes_of(operation));
	if (joined.n >= COMMAND_OPERATIONS_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED), errmsg("the command is too large"),
						errdetail("A transaction is limited to %d reads and writes of keys.",
								  COMMAND_OPERATIONS_MAX),
						errhint("Split the work into several transactions.")));
}

static void wait_for_commit(const struct operation *operation)
{
	struct operation *waiting;

	check_room(operation);
	if (joined.n == joined.room)
	{
		uint32 room = Max(joined.room * 2, 64);
		MemoryContext memory = TopTransactionContext;

		joined.operations = joined.room == 0
								? MemoryContextAlloc(memory, room * sizeof(struct operation))
								: repalloc_huge(joined.operations, room * sizeof(struct operation));
		joined.undo = joined.room == 0 ? MemoryContextAlloc(memory, room * sizeof(Undo))
									   : repalloc_huge(joined.undo, room * sizeof(Undo));
		joined.room = room;
	}
	joined.undo[joined.n] = (Undo){.subtransaction = GetCurrentSubTransactionId()};
	waiting = &joined.operations[joined.n++];
	*waiting = *operation;
	joined.bytes += bytes_of(operation);
	waiting->partition = copy(operation->partition, operation->partition_length);
	waiting->key = copy(operation->key, operation->key_length);
	waiting->value = copy(operation->value, operation->value_length);
	waiting->operand = copy(operation->operand, operation->operand_length);
}

/* Adds the check only once, because a loop with an exception block reads its keys again after every error. */
static void check_at_commit(const struct operation *operation, enum operation_precondition precondition,
							uint64 revision)
{
	CheckedKey key = {name_of(operation), precondition, revision};
	struct operation check = {.kind = OPERATION_CHECK,
							  .partition = operation->partition,
							  .partition_length = operation->partition_length,
							  .key = operation->key,
							  .key_length = operation->key_length};
	char operand[PRECONDITION_NUMBER_BYTES];

	if (search_checked(key, HASH_FIND))
		return;
	condition_set_number(&check, precondition, COMPARE_EQUAL, key.revision, operand);
	wait_for_commit(&check);
	(void) search_checked(key, HASH_ENTER);
}

/* The key as the transaction sees it; from now on it commits only if that holds. */
static SeenKey *look_at(const struct operation *operation)
{
	bool found;
	SeenKey *seen = find_seen(operation, &found);
	MemoryContext context;

	if (found)
		return seen;
	context = MemoryContextSwitchTo(TopTransactionContext);
	read_row(seen, operation);
	MemoryContextSwitchTo(context);
	check_at_commit(operation, PRECONDITION_REVISION, seen->row.revision);
	return seen;
}

/* A keep-alive rewrites a lease's row, so COMMIT checks only that it is still the same lease. */
static bool precondition_holds(const struct operation *operation)
{
	SeenKey lease = {0};

	if (operation->precondition != PRECONDITION_CREATE_REVISION ||
		!is_leases_partition(operation->partition, operation->partition_length))
		return condition_holds(operation, &look_at(operation)->row);
	read_row(&lease, operation);
	check_at_commit(operation, PRECONDITION_CREATE_REVISION, lease.row.create_revision);
	return condition_holds(operation, &lease.row);
}

List *deferred_writes_checks(const char *partition, const char *key)
{
	List *checks = NIL;

	for (uint32 i = 0; i < joined.n; i++)
		if (joined.operations[i].kind == OPERATION_CHECK &&
			operation_covers_key(&joined.operations[i], partition, (uint32) strlen(partition), key,
								 (uint32) strlen(key)))
			checks = lappend(checks, &joined.operations[i]);
	return checks;
}

void deferred_writes_note_deleted(const struct operation *operations, uint32 n)
{
	for (uint32 i = 0; i < n && joined.n > 0 && !joined.has_deleted_checked; i++)
		joined.has_deleted_checked =
			operations[i].kind == OPERATION_DELETE &&
			deferred_writes_checks(pnstrdup(operations[i].partition, operations[i].partition_length),
								   pnstrdup(operations[i].key, operations[i].key_length)) != NIL;
}

bool deferred_writes_have_deleted_checked(void)
{
	return joined.has_deleted_checked;
}

void deferred_writes_supersede(const struct operation *put, const List *checks, uint64 revision)
{
	uint32 kept = 0;
	ListCell *cell;

	if (IsolationUsesXactSnapshot() && deferred_writes_is_wanted())
		(void) search_checked((CheckedKey){.name = name_of(put)}, HASH_ENTER);
	foreach (cell, checks)
	{
		struct operation *check = lfirst(cell);

		condition_set_number(check, PRECONDITION_REVISION, COMPARE_EQUAL, revision,
							 unconstify(char *, check->operand));
	}
	if (joined.n == 0 || (checks == NIL && find_written(put) == NULL))
		return;
	for (uint32 i = kept; i < joined.n; i++)
	{
		if (operation_type(&joined.operations[i])->writes &&
			operation_covers_key(&joined.operations[i], put->partition, put->partition_length, put->key,
								 put->key_length))
		{
			joined.bytes -= bytes_of(&joined.operations[i]);
			continue;
		}
		joined.undo[kept] = joined.undo[i];
		joined.operations[kept++] = joined.operations[i];
	}
	joined.n = kept;
	discard_seen();
}

void deferred_writes_append(const struct operation *operations, uint32 n_operations)
{
	for (uint32 i = 0; i < n_operations; i++)
		if (find_written(&operations[i]) == NULL)
			wait_for_commit(&operations[i]);
}

/* ---------------------------------------------------------------- a write */

pg_noreturn static void refuse(const char *what, const char *instead)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("%s cannot take part in a transaction", what), errhint("%s", instead)));
}

static void check_operation(const struct operation *operation)
{
	if (operation_is_clear(operation))
		refuse("paxos_clear() or paxos_clear_all()", "Call it outside the transaction.");
	if (!operation_is_on_one_key(operation))
		refuse("a range or prefix delete", "Call it outside the transaction, or delete the keys one by one.");
	if ((operation->precondition == PRECONDITION_REVISION ||
		 operation->precondition == PRECONDITION_CREATE_REVISION) &&
		find_written(operation) != NULL)
		refuse("a condition on the revision of a key that the transaction has written",
			   "Compare the value instead. The key's new revision is not assigned until COMMIT.");
}

/* What waits for COMMIT is the operation's outcome.  The check that look_at() has added makes sure that it still holds then. */
static void defer_outcome(const struct operation *operation, const struct key_state *state)
{
	wait_for_commit(
		&(struct operation){.kind = state->exists ? OPERATION_PUT : OPERATION_DELETE,
							.value_kind = state->exists ? VALUE_TEXT : VALUE_NONE,
							.partition = operation->partition,
							.partition_length = operation->partition_length,
							.key = operation->key,
							.key_length = operation->key_length,
							.value = state->value,
							.value_length = state->value_length,
							.ttl_ms = operation->ttl_ms,
							.keeps_ttl = operation->keeps_ttl ||
										 (operation_type(operation)->computes && state->expiry.ttl_ms != 0)});
	see_write(joined.n - 1);
}

static void do_operation(const struct operation *operation, ClientResult *result, StringInfo details)
{
	const struct operation_type *type = operation_type(operation);
	char computed[COMPUTED_VALUE_BYTES];
	uint8 head[RESULT_DETAIL_BYTES];
	struct key_state state = {0};
	struct operation_result done;
	enum operation_failure failure;

	if (!operation_is_plain_write(operation))
	{
		SeenKey *seen = look_at(operation);

		if (type->reads)
			look_up_creation(seen);
		state = seen->row;
	}
	if ((failure = evaluate(operation, (struct write_context){.buffer = computed}, &state, &done)) !=
		FAILURE_NONE)
	{
		FailedOperation failed = failed_operation(failure, operation);

		client_raise_failed(&failed, REFUSED_COMMAND);
	}
	result_encode(head, &done);
	appendBinaryStringInfo(details, (char *) head, sizeof(head));
	if (done.row.exists)
		appendBinaryStringInfo(details, done.row.value, (int) done.row.value_length);
	else
		result->rows_removed += (int64) done.count;
	if (type->writes)
		defer_outcome(operation, &state);
}

ClientResult deferred_writes_add(const struct operation *operations, uint32 n_operations,
								 uint32 request_id_length)
{
	ClientResult result = {.succeeded = true};
	StringInfoData details;

	if (request_id_length > 0)
		refuse("a write with a request ID",
			   "Omit the request ID. COMMIT reports the outcome of the transaction.");
	if (joined.first_call == InvalidSubTransactionId)
		joined.first_call = GetCurrentSubTransactionId();
	if (joined.seen == NULL)
		see_anew();
	for (uint32 i = 0; i < n_operations; i++)
	{
		check_operation(&operations[i]);
		if (operations[i].precondition != PRECONDITION_NONE)
			result.succeeded &= precondition_holds(&operations[i]);
	}
	initStringInfo(&details);
	for (uint32 i = 0; i < n_operations; i++)
		if (operation_is_done(&operations[i], result.succeeded))
			do_operation(&operations[i], &result, &details);
	result.details = details.data;
	result.details_length = (uint32) details.len;
	return result;
}

/* ---------------------------------------------------------------- the end of a transaction */

void deferred_writes_xact_event(XactEvent event)
{
	if ((event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE) && count_operations() > 0)
		refuse("a deferred key write",
			   "End the transaction with a top-level COMMIT, not inside a procedure.");
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		memset(&joined, 0, sizeof(joined));
}

/* The checks survive a rollback, because the transaction can still act on what it has read. */
void deferred_writes_subxact_event(SubXactEvent event, SubTransactionId id)
{
	uint32 kept = joined.n;

	if (event != SUBXACT_EVENT_ABORT_SUB)
		return;
	if (joined.first_call >= id)
		joined.first_call = InvalidSubTransactionId;
	if (joined.is_rebuilding)
		discard_seen();
	joined.rollbacks++;
	while (kept > 0 && joined.undo[kept - 1].subtransaction >= id)
	{
		Undo *undo = &joined.undo[--kept];

		if (undo->changed != NULL && joined.seen != NULL)
			*undo->changed = undo->before;
		undo->changed = NULL;
	}
	for (uint32 i = kept; i < joined.n; i++)
		if (operation_type(&joined.operations[i])->writes)
			joined.bytes -= bytes_of(&joined.operations[i]);
		else
			joined.operations[kept++] = joined.operations[i];
	joined.n = kept;
}
