/*
 * batch.c - T3: executes a batch of chosen entries in slot order.  fold.c holds the keys that they change.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "store/apply/archives.h"
#include "store/apply/dry_run.h"
#include "store/apply/fold.h"
#include "store/apply/history.h"
#include "store/apply/large_delete.h"
#include "store/apply/policy.h"
#include "store/apply/quotas.h"
#include "store/apply/shards.h"
#include "base/bytes.h"
#include "libs/command/condition.h"
#include "store/shared/failed_operation.h"
#include "store/shared/shmem.h"

/* ---------------------------------------------------------------- checks (T4) */

static bool is_text(const char *bytes, uint32 length)
{
	return pg_verify_mbstr(PG_UTF8, bytes, (int) length, true);
}

static bool has_form(enum field_form form, const char *bytes, uint32 length)
{
	return form != FORM_TEXT || is_text(bytes, length);
}

static bool is_timestamp(int64 unix_time_us)
{
	return unix_time_us > PG_INT64_MIN / 2 &&
		   IS_VALID_TIMESTAMP(unix_time_us - (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY);
}

/* What PostgreSQL itself asks of the values, beyond the encoding of the entry. */
static const char *check_operations(const struct paxos_entry *entry)
{
	struct command_reader reader;
	struct operation operation;

	if (command_open(&reader, entry) != DECODE_OK)
		return "the command cannot be decoded";
	if (!is_timestamp(reader.header.origin_time_us))
		return "the command's timestamp is out of range";
	if (!pg_verify_mbstr(PG_UTF8, reader.request_id, (int) reader.request_id_length, true))
		return "a request ID is not valid UTF8";
	while (command_next(&reader, &operation) == DECODE_OK)
	{
		const struct paxos_entry part = {(const uint8 *) operation.value, operation.value_length};

		if (operation.kind == OPERATION_PREPARE && check_operations(&part) != NULL)
			return "a prepared transaction has an invalid partition, key or value";
		if (operation.kind == OPERATION_IMPORT &&
			!is_timestamp((int64) get_u64((const uint8 *) operation.operand + 16)))
			return "an imported key's timestamp is out of range";
		if (!is_text(operation.partition, operation.partition_length) ||
			!has_form(operation_key_form(&operation), operation.key, operation.key_length) ||
			!has_form(operation_value_form(&operation), operation.value, operation.value_length))
			return "a partition, key or value is not valid UTF8";
	}
	return NULL;
}

static const char *check_fence(const struct paxos_entry *entry)
{
	struct fence fence;

	if (fence_decode(entry, &fence) != DECODE_OK)
		return "the fence cannot be decoded";
	if (!pg_verify_mbstr(PG_UTF8, fence.request_id, (int) fence.request_id_length, true))
		return "a request ID is not valid UTF8";
	return NULL;
}

static const char *check_entry(const struct paxos_entry *entry)
{
	struct entry_header header;
	const char *what = "unknown entry";

	if (entry_check(entry, &what) != DECODE_OK || !entry_decode_header(entry, &header))
		return what;
	if (header.kind == ENTRY_NOOP || header.kind == ENTRY_OPEN_SESSION || header.kind == ENTRY_STOP_SIGN)
		return NULL;
	if (entry_needs_engine(entry))
		return "the command changes tables that only paxoskv 0.7.0 can replicate";
	if (header.kind == ENTRY_COMMAND)
		return check_operations(entry);
	if (header.kind == ENTRY_FENCE)
		return check_fence(entry);
	return "the entry is of a kind that this version of paxoskv cannot apply";
}

int apply_check(const ApplyEntry *entries, int n, const char **what)
{
	for (int i = 0; i < n; i++)
	{
		*what = check_entry(&entries[i].entry);
		if (*what != NULL)
			return i;
	}
	return n;
}

/* ---------------------------------------------------------------- commands */

static struct command_reader open_command(const ApplyEntry *entry)
{
	struct command_reader reader;

	if (command_open(&reader, &entry->entry) != DECODE_OK)
		elog(ERROR, "could not decode the entry of slot %llu", (unsigned long long) entry->slot);
	return reader;
}

static bool operation_condition_holds(Fold *fold, const struct operation *operation)
{
	const ApplyRow *row;
	struct key_state state;
	Value value;
	bool holds;

	row = fold_find_row(fold, operation);
	value = fold_fetch_prefix(fold, row, condition_value_bytes(operation));
	state = fold_state(row);
	state.value = value.bytes;
	state.value_length = value.length;
	holds = condition_holds(operation, &state);
	fold_release_value(value);
	return holds;
}

/* Whether all preconditions hold for the rows as they are now; *detailed: the caller wants to know what each did. */
static bool command_succeeds(Fold *fold, const ApplyEntry *entry, bool *detailed, bool *can_fail)
{
	struct command_reader reader = open_command(entry);
	struct operation operation;
	bool succeeds = true;

	*detailed = *can_fail = false;
	while (command_next(&reader, &operation) == DECODE_OK)
	{
		*can_fail |= operation_can_fail(&operation);
		*detailed |= operation_type(&operation)->reads || operation.branch != BRANCH_ALWAYS ||
					 (operation.kind == OPERATION_STATEMENT && operation.value_length > 0);
		if (operation.precondition != PRECONDITION_NONE && succeeds)
			succeeds = operation_condition_holds(fold, &operation);
	}
	return succeeds;
}

/* The details of one command.  What the limit leaves out is lost, all of it. */
typedef struct Details
{
	StringInfoData bytes;
	Size limit;
	bool lost;
} Details;

/* O2 is decided alike on all nodes: beyond what is remembered, only the command's own node keeps anything. */
static void begin_details(Fold *fold, const struct command_reader *reader, Details *details)
{
	MemoryContext context = MemoryContextSwitchTo(fold->details_context);

	initStringInfo(&details->bytes);
	MemoryContextSwitchTo(context);
	details->limit =
		reader->header.session == fold->own_session ? RESULT_DETAILS_MAX : REMEMBERED_DETAILS_MAX;
}

static void append_detail(Details *details, struct operation_result result, Value value)
{
	uint8 head[RESULT_DETAIL_BYTES];

	if (value.length + RESULT_DETAIL_BYTES > details->limit - (Size) details->bytes.len)
	{
		details->lost = true;
		pfree(details->bytes.data);
		details->bytes = (StringInfoData){0};
		return;
	}
	result.row.value_length = value.length;
	result_encode(head, &result);
	appendBinaryStringInfo(&details->bytes, (char *) head, sizeof(head));
	if (value.length > 0)
		appendBinaryStringInfo(&details->bytes, value.bytes, (int) value.length);
}

static void add_detail(Fold *fold, Details *details, const struct operation *operation,
					   struct operation_result result)
{
	Value value = {0};

	if (details->lost)
		return;
	if (result.row.exists)
		value = fold_fetch_value(fold, fold_find_row(fold, operation));
	else if (operation_type(operation)->answers)
		value = (Value){operation->value, operation->value_length, NULL};
	else if (operation->kind == OPERATION_PURGE)
		value = fold->purged_key;
	append_detail(details, result, value);
	fold_release_value(value);
}

/* Runs any operation that is not on one key, and returns the number of keys that it has removed. */
static int64 execute_other(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						   const struct operation *operation)
{
	Usage deleted = {0};

	if (operation_is_of_shards(operation))
		return shards_execute(fold, entry, header, operation);
	if (policy_is_in_use() && (operation_is_range_delete(operation) || operation_is_clear(operation)))
		history_record_range(fold, entry, header, operation);
	if (operation_is_range_delete(operation))
	{
		deleted = fold_delete_range(fold, entry, operation);
		quotas_count_deleted(operation, deleted);
	}
	else if (operation_is_clear(operation))
	{
		quotas_count_clear(fold, operation);
		deleted.keys = fold_clear(fold, entry, operation);
	}
	else if (operation->kind != OPERATION_STATEMENT)
		fold_raise_unknown(entry, operation);
	return deleted.keys;
}

/* Several parts of apply cache keys of the cluster's own partition. */
static void note_write(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
					   const struct operation *operation)
{
	if (operation_raises_version(operation))
		shmem_raise_cluster_version(operation_raised_version(operation));
	if (is_own_key_with_prefix(operation, CONFIGURATION_PREFIX) && operation->kind == OPERATION_PUT)
		configuration_board_note(entry->slot, false);
	if (operation_changes_policy(operation))
	{
		fold->policy_changed = true;
		quotas_note_policy(fold, entry, header, operation);
		history_note_policy(fold, entry, header, operation);
	}
	else if (!is_own_key_with_prefix(operation, CONTROL_KEY_PREFIX) && !archives_note_key(operation) &&
			 !shards_note_row(fold->state, operation))
		fold->state->members_changed |=
			is_members_partition(operation->partition, operation->partition_length);
}

/* K14, K19: a lease's number or a token is the revision of this command, so only apply can name its row. */
static void index_lease(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						const struct operation *begin)
{
	char key[LEASE_KEY_MAX];
	struct operation put = {.kind = OPERATION_PUT,
							.value_kind = VALUE_TEXT,
							.partition = begin->partition,
							.partition_length = begin->partition_length,
							.key = key,
							.key_length = lease_number_key(key, fold_revision(fold, entry)),
							.value = begin->key + begin->key_length - LEASE_NAME_LENGTH,
							.value_length = LEASE_NAME_LENGTH};

	(void) fold_load_row(fold, &put);
	(void) fold_key(fold, entry, header, &put);
}

static struct operation_result fold_operation(Fold *fold, const ApplyEntry *entry,
											  const struct entry_header *header,
											  const struct operation *operation)
{
	struct operation_result result;
	CountedWrite write;

	if (operation_is_of_keys(operation) && operation_type(operation)->writes)
		note_write(fold, entry, header, operation);
	if (!operation_is_on_one_key(operation))
		return (struct operation_result){.kind = operation->kind,
										 .count = (uint64) execute_other(fold, entry, header, operation)};
	write = quotas_before_write(fold, operation);
	result = fold_key(fold, entry, header, operation);
	quotas_after_write(&write);
	if (operation->kind == OPERATION_BEGIN_LEASE)
		index_lease(fold, entry, header, operation);
	return result;
}

/* The command has no effect, and its request ID stays unused.  The reason is passed on to its client. */
static void refuse(Fold *fold, const struct command_reader *reader, ApplyResult *result, const void *reason,
				   uint32 length)
{
	if (length > 0)
		result->details = memcpy(MemoryContextAlloc(fold->details_context, length), reason, length);
	result->details_length = length;
	result->verdict = SHARD_BUSY;
	result->succeeded = false;
	request_history_refuse(fold->state, reader->header.session, reader->header.number);
}

/* Returns true, with the reason in *result, if an operation of the chosen branch would fail. */
static bool would_fail(Fold *fold, const struct command_reader *reader, ApplyResult *result)
{
	DryRun run = dry_run(fold, *reader, result->succeeded, NULL);
	FailedOperation failed;

	if (run.failure == FAILURE_NONE)
		return false;
	failed = failed_operation(run.failure, &run.failed);
	result->outcome = APPLY_FAILED;
	refuse(fold, reader, result, &failed, sizeof(failed));
	return true;
}

/* V3, V5, N17: returns false, with the reason in *result, if the policy keeps the command from having any effect. */
static bool is_admitted(Fold *fold, const struct command_reader *reader, ApplyResult *result)
{
	struct command_reader governed = *reader;
	bool is_prepare = shards_unwrap_prepare(&governed);
	QuotaExcess excess;

	result->outcome = policy_is_newer_than(governed)
						  ? APPLY_STALE
						  : quotas_admit(fold, governed, result->succeeded, &excess);
	if (result->outcome == APPLY_DONE && is_prepare)
		result->outcome = quotas_admit(fold, governed, !result->succeeded, &excess);
	if (result->outcome == APPLY_DONE)
		return true;
	refuse(fold, reader, result, &excess, result->outcome == APPLY_OVER_QUOTA ? sizeof(excess) : 0);
	return false;
}

/* N12: a command that changes only the cluster's own rows returns their revision, which is its slot.  A transaction across shards has none. */
static uint64 revision_of_command(const Fold *fold, const ApplyEntry *entry)
{
	struct command_reader reader;
	struct operation operation;
	uint64 revision = entry->slot;

	if (!shards_are_in_use())
		return revision;
	for (reader = open_command(entry); command_next(&reader, &operation) == DECODE_OK;)
	{
		if (operation.kind == OPERATION_ANSWER)
			return 0;
		if (!row_counts_in_slots(operation.partition, operation.partition_length, operation.key,
								 operation.key_length))
			revision = fold_revision(fold, entry);
	}
	return revision;
}

/* Executes a command: verdict first, from the rows before it, then the operations that follow from it, in order. */
static void fold_command(Fold *fold, const ApplyEntry *entry, ApplyResult *result)
{
	struct command_reader reader = open_command(entry);
	struct operation operation;
	Details details = {0};
	bool detailed;
	bool can_fail;

	policy_load(fold->state);
	result->succeeded = command_succeeds(fold, entry, &detailed, &can_fail);
	if ((policy_is_in_use() && !is_admitted(fold, &reader, result)) ||
		(can_fail && would_fail(fold, &reader, result)))
		return;
	if (detailed)
		begin_details(fold, &reader, &details);
	quotas_begin_counting();
	while (command_next(&reader, &operation) == DECODE_OK)
	{
		struct operation_result done;

		if (!operation_is_done(&operation, result->succeeded))
		{
			if (delete_board_is_announcement(&reader, &operation))
				large_delete_note(&operation);
			continue;
		}
		done = fold_operation(fold, entry, &reader.header, &operation);
		if (!operation_type(&operation)->reads)
			result->rows_removed += (int64) done.count;
		if (detailed)
			add_detail(fold, &details, &operation, done);
	}
	quotas_store_usage(fold, entry, &reader.header);
	result->revision = revision_of_command(fold, entry);
	result->details_lost = details.lost;
	result->details = details.bytes.data;
	result->details_length = (uint32) details.bytes.len;
	fold->details_bytes += result->details_length;
}

static bool is_stop_sign(const ApplyEntry *entry)
{
	struct entry_header header;

	return entry_decode_header(&entry->entry, &header) && header.kind == ENTRY_STOP_SIGN;
}

static void name_rows_of_stop_sign(Fold *fold, const ApplyEntry *entry)
{
	struct operation operations[MEMBERS_OPERATIONS];
	struct paxos_config next;
	uint32 n = members_operations(&entry->entry, &next, operations);

	for (uint32 i = 0; i < n; i++)
		(void) fold_find_row(fold, &operations[i]);
}

/* An entry that was given up may be malformed. */
static int count_operations(const ApplyEntry *entries, int n)
{
	int count = 0;

	for (int i = 0; i < n; i++)
	{
		struct command_reader reader;

		count += !entries[i].given_up && command_open(&reader, &entries[i].entry) == DECODE_OK
					 ? (int) reader.remaining
					 : 1;
	}
	return count;
}

/* The rows that the batch names, with what the table has of them. */
static void load_rows(Fold *fold, const ApplyEntry *entries, int n)
{
	for (int i = 0; i < n; i++)
	{
		struct command_reader reader;
		struct operation operation;

		if (is_stop_sign(&entries[i]))
			name_rows_of_stop_sign(fold, &entries[i]);
		if (entries[i].given_up || command_open(&reader, &entries[i].entry) != DECODE_OK)
			continue;
		while (command_next(&reader, &operation) == DECODE_OK)
		{
			if (operation_type(&operation)->scope == SCOPE_KEY)
				fold_find_row(fold, &operation)->is_imported = operation.kind == OPERATION_IMPORT;
			if (operation.kind == OPERATION_PREPARE)
				shards_name_rows(fold, &operation);
		}
	}
	fold_read_rows(fold);
}

/* ---------------------------------------------------------------- request ids and fences: O */

static void void_number(Fold *fold, const struct entry_header *header)
{
	request_history_void(fold->state, header->session, header->number);
	session_mark_void(&fold->state->sessions, header->session);
}

/* O2: the first result is the result. */
static void take_remembered(const struct remembered *remembered, ApplyResult *result)
{
	if (!shards_are_in_use())
		result->slot = remembered->slot;
	result->revision = remembered->revision;
	result->is_repeated = true;
	result->succeeded = remembered->succeeded;
	result->rows_removed = (int64) remembered->rows_removed;
	result->details = unconstify(char *, remembered->details);
	result->details_length = remembered->details_length;
	result->details_lost = remembered->details_lost;
}

/*
 * O2, O8: follows each new ID.  The row is read through the batch, so the result does not depend on where batches end.  Without that row,
 * only the count matters, as in every version before 0.8.0.
 */
static void drop_old_ids(Fold *fold, uint64 slot)
{
	ApplyState *state = fold->state;
	int64 kept = shards_ids_kept(state, slot);
	struct operation get = policy_operation(OPERATION_GET, OLD_REQUESTS_KEY, NULL);
	uint64 through = PG_UINT64_MAX;
	const ApplyRow *row;

	if (state->request_count <= kept)
		return;
	if ((row = fold_load_row(fold, &get))->exists)
	{
		Value value = fold_fetch_value(fold, row);
		char digits[MAXINT8LEN + 1];

		snprintf(digits, sizeof(digits), "%.*s", (int) value.length, value.bytes);
		fold_release_value(value);
		through = strtou64(digits, NULL, 10);
		kept = Max(kept, state->request_count - IDS_DROPPED_AT_ONCE);
	}
	request_history_trim(state, kept, through);
}

static void remember_result(Fold *fold, const struct command_reader *reader, struct state_hash digest,
							const ApplyResult *result)
{
	bool lost = result->details_lost || result->details_length > REMEMBERED_DETAILS_MAX;
	struct remembered remembered = {
		.request_id = reader->request_id,
		.request_id_length = reader->request_id_length,
		.kind = REMEMBERED_COMMAND,
		.slot = result->slot + fold->state->revision_offset,
		.revision = result->revision,
		.digest = digest,
		.succeeded = result->succeeded,
		.rows_removed = (uint64) result->rows_removed,
		.details_lost = lost,
		.details = lost ? NULL : result->details,
		.details_length = lost ? 0 : result->details_length,
	};

	if (shards_are_in_use())
		shards_remember(fold->state, *reader, remembered);
	else
		request_history_add(fold->state, &remembered);
	drop_old_ids(fold, result->slot);
}

/* K11: if it fails, it is made anew under the same id.  With an else branch its failure is an answer, and has effects. */
static bool is_made_anew(const ApplyEntry *entry)
{
	struct command_reader reader = open_command(entry);
	struct operation operation;

	if ((reader.header.features & ENTRY_FEATURE_TABLES) == 0)
		return false;
	while (command_next(&reader, &operation) == DECODE_OK)
		if (operation.branch == BRANCH_ELSE)
			return false;
	return true;
}

/* A command with a request id, which decides whether it is executed. */
static void fold_request(Fold *fold, const ApplyEntry *entry, const struct command_reader *reader,
						 ApplyResult *result)
{
	struct state_hash digest = command_digest(&entry->entry);
	struct remembered remembered;
	bool found = request_history_find(reader->request_id, reader->request_id_length, &remembered,
									  fold->details_context);
	enum request_verdict verdict =
		request_judge(found ? &remembered : NULL, digest, reader->header.stamp, fold->state->newest_dropped);

	if (request_voids_number(verdict))
		void_number(fold, &reader->header);
	switch (verdict)
	{
		case REQUEST_EXECUTE:
			fold_command(fold, entry, result);
			if (result->outcome == APPLY_DONE && (result->succeeded || !is_made_anew(entry)))
				remember_result(fold, reader, digest, result);
			break;
		case REQUEST_REPEATED:
			take_remembered(&remembered, result);
			break;
		case REQUEST_CONFLICT:
			result->outcome = APPLY_CONFLICT;
			break;
		case REQUEST_GIVEN_UP:
			result->outcome = APPLY_GIVEN_UP;
			break;
		case REQUEST_TOO_OLD:
			result->outcome = APPLY_TOO_OLD;
			break;
	}
}

/* O4: gives up a number that its session has not reached, or an id of which nothing is remembered. */
static void fold_fence(Fold *fold, const ApplyEntry *entry)
{
	ApplyState *state = fold->state;
	struct remembered remembered;
	struct fence fence;

	if (fence_decode(&entry->entry, &fence) != DECODE_OK)
		elog(ERROR, "could not decode the entry of slot %llu", (unsigned long long) entry->slot);
	if (fence.session != 0)
	{
		if (session_void_number(&state->sessions, fence.session, fence.number))
			request_history_void(state, fence.session, fence.number);
		return;
	}
	if (request_history_find(fence.request_id, fence.request_id_length, &remembered, CurrentMemoryContext))
		return;
	remembered = (struct remembered){.request_id = fence.request_id,
									 .request_id_length = fence.request_id_length,
									 .kind = fence_kind(state->newest_dropped),
									 .slot = fold_revision(fold, entry)};
	request_history_add(state, &remembered);
	drop_old_ids(fold, entry->slot);
}

/* An entry that is the next of its session (X5). */
static void fold_numbered(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
						  ApplyResult *result)
{
	struct command_reader reader;

	memset(result, 0, sizeof(*result));
	result->session = header->session;
	result->number = header->number;
	result->slot = result->revision = entry->slot;
	if (session_find(&fold->state->sessions, header->session)->has_void &&
		request_history_is_void(header->session, header->number))
	{
		result->outcome = APPLY_GIVEN_UP;
		return;
	}
	if (entry->given_up)
	{
		void_number(fold, header);
		result->outcome = APPLY_GIVEN_UP;
		return;
	}
	if (header->kind == ENTRY_FENCE)
	{
		fold_fence(fold, entry);
		return;
	}
	reader = open_command(entry);
	if ((result->verdict = (uint8) shards_guard(fold, reader)) != SHARD_DONE)
	{
		result->outcome = APPLY_GUARDED;
		request_history_refuse(fold->state, header->session, header->number);
	}
	else if (reader.request_id_length > 0)
		fold_request(fold, entry, &reader, result);
	else
		fold_command(fold, entry, result);
}

/* Sessions that were closed by one that opened. */
static void keep_closed_sessions(ApplyState *state)
{
	struct session closed;

	while (session_take_closed(&state->sessions, &closed))
		request_history_keep_closed(state, &closed);
}

/* C14: the next configuration begins, and the sessions of who is no member of it end. */
static void fold_stop_sign(Fold *fold, const ApplyEntry *entry, const struct entry_header *header)
{
	ApplyState *state = fold->state;
	struct operation operations[MEMBERS_OPERATIONS];
	struct paxos_config next;
	struct session closed;
	uint32 n = members_operations(&entry->entry, &next, operations);

	for (uint32 i = 0; i < n; i++)
		(void) fold_operation(fold, entry, header, &operations[i]);
	state->config = next;
	state->config_changed = state->members_changed = true;
	while (session_take_stranger(&state->sessions, &next, &closed))
		request_history_keep_closed(state, &closed);
}

static void note_point(Fold *fold, uint64 slot)
{
	ApplyState *state = fold->state;

	fold_count_rows(fold);
	state_points_add(&state->points, (struct state_point){slot, (uint64) state->rows, state->hash});
}

/* V4: whether what comes next is for another transaction. */
static bool is_full(const Fold *fold)
{
	return fold->details_bytes >= RESULT_DETAILS_MAX || fold->policy_changed;
}

int apply_fold(ApplyEntry *entries, int n, uint64 own_session, ApplyState *state, ApplyResult *results,
			   MemoryContext details_context)
{
	Fold fold;
	int n_results = 0;
	int i;

	shards_load(state);
	fold_init(&fold, state, count_operations(entries, n));
	fold.own_session = own_session;
	fold.details_context = details_context;
	load_rows(&fold, entries, n);
	for (i = 0; i < n && (i == 0 || !is_full(&fold)); i++)
	{
		enum session_verdict verdict =
			session_fold(&state->sessions, &state->config, entries[i].slot, &entries[i].entry);
		struct entry_header header;

		if (!entry_decode_header(&entries[i].entry, &header))
			elog(ERROR, "could not decode the entry of slot %llu", (unsigned long long) entries[i].slot);
		if (verdict == SESSION_OPENED)
			keep_closed_sessions(state);
		if (verdict == SESSION_APPLY)
			fold_numbered(&fold, &entries[i], &header, &results[n_results++]);
		if (header.kind == ENTRY_STOP_SIGN)
			fold_stop_sign(&fold, &entries[i], &header);
		if (is_fixed_slot(entries[i].slot))
			note_point(&fold, entries[i].slot);
	}
	fold_end(&fold);
	if (fold.policy_changed)
		policy_note_change(state);
	state->applied = entries[i - 1].slot;
	note_point(&fold, state->applied);
	return n_results;
}

void apply_own(ApplyState *state, const struct operation *operations, int n, int64 date_us)
{
	const ApplyEntry entry = {.slot = state->applied};
	const struct entry_header header = {.origin_time_us = date_us};
	Fold fold;

	shards_load(state);
	fold_init(&fold, state, n);
	for (int i = 0; i < n; i++)
		(void) fold_find_row(&fold, &operations[i]);
	fold_read_rows(&fold);
	policy_load(state);
	quotas_begin_counting();
	for (int i = 0; i < n; i++)
		(void) fold_operation(&fold, &entry, &header, &operations[i]);
	quotas_store_usage(&fold, &entry, &header);
	fold_end(&fold);
}
