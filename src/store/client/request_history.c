/*
 * request_history.c - looks up request IDs and command numbers in the replicated history (O3, O4).
 *
 * All of one look-up is read in one snapshot of this node's tables, taken after whatever wait its caller needed.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "paxos/formation.h"
#include "store/catalog/store_tables.h"
#include "store/client/request.h"
#include "store/client/request_history.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

ClientOutcome (*client_final_outcome)(const char *id, uint32 length, bool waits) = NULL;

/* One row of a table, found by its primary key. */
typedef struct Lookup
{
	Relation table;
	SysScanDesc scan;
	HeapTuple tuple; /* NULL: there is none */
} Lookup;

static Lookup look_up(const char *name, ScanKey keys, int n)
{
	Lookup lookup;

	lookup.table = store_open_table(name);
	lookup.scan = systable_beginscan(lookup.table, RelationGetReplicaIndex(lookup.table), true,
									 GetActiveSnapshot(), n, keys);
	lookup.tuple = systable_getnext(lookup.scan);
	return lookup;
}

static void end_lookup(Lookup *lookup)
{
	systable_endscan(lookup->scan);
	table_close(lookup->table, AccessShareLock);
}

static Datum attribute(const Lookup *lookup, int number, bool *is_null)
{
	return heap_getattr(lookup->tuple, number, RelationGetDescr(lookup->table), is_null);
}

static Datum present(const Lookup *lookup, int number)
{
	bool is_null;
	Datum value = attribute(lookup, number, &is_null);

	if (is_null)
		elog(ERROR, "column %d of \"%s\" is null", number, RelationGetRelationName(lookup->table));
	return value;
}

static void int8_key(ScanKey key, AttrNumber column, uint64 value)
{
	ScanKeyInit(key, column, BTEqualStrategyNumber, F_INT8EQ, Int64GetDatum((int64) value));
}

/* ---------------------------------------------------------------- single facts */

static void copy_details(struct remembered *remembered, const Lookup *lookup)
{
	bool is_null;
	Datum details = attribute(lookup, REQUEST_DETAILS, &is_null);
	bytea *bytes;

	if (is_null)
		return;
	bytes = DatumGetByteaPCopy(details);
	remembered->details = VARDATA(bytes);
	remembered->details_length = (uint32) (VARSIZE(bytes) - VARHDRSZ);
}

static void read_request(const Lookup *lookup, struct remembered *remembered)
{
	remembered->kind = (enum remembered_kind) DatumGetInt16(present(lookup, REQUEST_KIND));
	remembered->slot = (uint64) DatumGetInt64(present(lookup, REQUEST_SLOT));
	remembered->digest = store_hash_of(present(lookup, REQUEST_DIGEST));
	remembered->succeeded = DatumGetBool(present(lookup, REQUEST_SUCCEEDED));
	remembered->rows_removed = (uint64) DatumGetInt64(present(lookup, REQUEST_ROWS_REMOVED));
	remembered->details_lost = DatumGetBool(present(lookup, REQUEST_DETAILS_LOST));
	copy_details(remembered, lookup);
	remembered_unpack(remembered);
}

static bool find_request(const char *request_id, uint32 length, struct remembered *remembered)
{
	ScanKeyData key;
	Lookup lookup;
	bool found;

	store_text_condition(&key, REQUEST_ID, BTEqualStrategyNumber, F_TEXTEQ, request_id, length);
	lookup = look_up("requests", &key, 1);
	found = HeapTupleIsValid(lookup.tuple);
	memset(remembered, 0, sizeof(*remembered));
	if (found)
		read_request(&lookup, remembered);
	end_lookup(&lookup);
	return found;
}

/* The open sessions and the applied slot; nothing before the first batch. */
static uint64 read_state(struct session_table *sessions)
{
	uint64 applied = 0;
	ScanKeyData key;
	Lookup lookup;

	ScanKeyInit(&key, 1, BTEqualStrategyNumber, F_BOOLEQ, BoolGetDatum(true));
	lookup = look_up("state", &key, 1);
	sessions->n = 0;
	if (HeapTupleIsValid(lookup.tuple))
	{
		applied = (uint64) DatumGetInt64(present(&lookup, STATE_APPLIED_SLOT));
		store_sessions_of(sessions, present(&lookup, STATE_SESSIONS));
	}
	end_lookup(&lookup);
	return applied;
}

static bool is_void(uint64 session, uint64 number)
{
	ScanKeyData keys[2];
	Lookup lookup;
	bool found;

	int8_key(&keys[0], 1, session);
	int8_key(&keys[1], 2, number);
	lookup = look_up("void_numbers", keys, 2);
	found = HeapTupleIsValid(lookup.tuple);
	end_lookup(&lookup);
	return found;
}

/* V6: whether the number may have been void, although that is no longer recorded. */
static bool is_forgotten(uint64 session, uint64 number)
{
	ScanKeyData keys[3];
	Lookup lookup;
	bool is_covered;

	if (!is_void(session, VOID_NUMBERS_FORGOTTEN))
		return false;
	int8_key(&keys[0], VOID_SESSION, session);
	ScanKeyInit(&keys[1], VOID_NUMBER, BTGreaterStrategyNumber, F_INT8GT,
				Int64GetDatum(VOID_NUMBERS_FORGOTTEN));
	ScanKeyInit(&keys[2], VOID_NUMBER, BTLessStrategyNumber, F_INT8LT,
				Int64GetDatum((int64) Min(number, PG_INT64_MAX)));
	lookup = look_up("void_numbers", keys, 3);
	is_covered = HeapTupleIsValid(lookup.tuple);
	end_lookup(&lookup);
	return !is_covered;
}

/* False: not a closed session that is kept. */
static bool find_closed(uint64 session, uint64 *last_number)
{
	ScanKeyData key;
	Lookup lookup;
	bool found;

	int8_key(&key, 1, session);
	lookup = look_up("closed_sessions", &key, 1);
	found = HeapTupleIsValid(lookup.tuple);
	if (found)
		*last_number = (uint64) DatumGetInt64(present(&lookup, CLOSED_LAST_NUMBER));
	end_lookup(&lookup);
	return found;
}

/* ---------------------------------------------------------------- look-ups */

bool client_look_up_request(const char *request_id, uint32 length, struct remembered *remembered,
							uint64 *applied)
{
	struct session_table *sessions = palloc(sizeof(struct session_table));
	uint64 revision = client_applied_revision();
	bool found;

	PushActiveSnapshot(GetLatestSnapshot());
	found = find_request(request_id, length, remembered);
	*applied = read_state(sessions);
	*applied = Max(*applied, revision); /* N12 */
	PopActiveSnapshot();
	pfree(sessions);
	return found;
}

List *client_requests_after(uint64 after, int max_count, bool *have_expired)
{
	Lookup lookup = look_up("state", NULL, 0);
	List *requests = NIL;
	Relation index;
	ScanKeyData key;

	*have_expired =
		HeapTupleIsValid(lookup.tuple) && DatumGetInt64(present(&lookup, STATE_NEWEST_DROPPED)) > 0;
	end_lookup(&lookup);
	ScanKeyInit(&key, REQUEST_SLOT, BTGreaterStrategyNumber, F_INT8GT, Int64GetDatum((int64) after));
	lookup.table = store_open_table("requests");
	index = index_open(store_relation_id("requests_slot_key"), AccessShareLock);
	lookup.scan = systable_beginscan_ordered(lookup.table, index, GetActiveSnapshot(), 1, &key);
	while (list_length(requests) < max_count &&
		   HeapTupleIsValid(lookup.tuple = systable_getnext_ordered(lookup.scan, ForwardScanDirection)))
	{
		struct remembered *remembered = palloc0(sizeof(*remembered));

		read_request(&lookup, remembered);
		remembered->request_id = TextDatumGetCString(present(&lookup, REQUEST_ID));
		remembered->request_id_length = (uint32) strlen(remembered->request_id);
		requests = lappend(requests, remembered);
	}
	systable_endscan_ordered(lookup.scan);
	index_close(index, AccessShareLock);
	table_close(lookup.table, AccessShareLock);
	return requests;
}

uint64 client_revision_of_key(const char *partition, uint32 partition_length, const char *key,
							  uint32 key_length)
{
	ScanKeyData keys[2];
	uint64 revision = 0;
	Lookup lookup;

	store_text_condition(&keys[0], KV_PARTITION, BTEqualStrategyNumber, F_TEXTEQ, partition,
						 partition_length);
	store_text_condition(&keys[1], KV_KEY, BTEqualStrategyNumber, F_TEXTEQ, key, key_length);
	lookup = look_up("kv", keys, 2);
	if (HeapTupleIsValid(lookup.tuple))
		revision = (uint64) DatumGetInt64(present(&lookup, KV_REVISION));
	end_lookup(&lookup);
	return revision;
}

/* O5, by number. */
static ClientOutcome number_outcome(uint64 session, uint64 number)
{
	struct session_table *sessions = palloc(sizeof(struct session_table));
	const struct session *open;
	uint64 last_number = 0;

	(void) read_state(sessions);
	if (is_void(session, number))
		return CLIENT_NOT_APPLIED;
	if (is_forgotten(session, number))
		return CLIENT_UNKNOWN;
	open = session_find(sessions, session);
	if (open != NULL && open->open)
		return number <= open->last_number ? CLIENT_APPLIED : CLIENT_UNKNOWN;
	if (open != NULL)
		last_number = open->last_number;
	else if (!find_closed(session, &last_number))
		return CLIENT_UNKNOWN;
	return number <= last_number ? CLIENT_APPLIED : CLIENT_NOT_APPLIED;
}

uint32 client_node_of_session(uint64 session)
{
	struct session_table *sessions = palloc(sizeof(struct session_table));
	const struct session *found;

	PushActiveSnapshot(GetLatestSnapshot());
	(void) read_state(sessions);
	PopActiveSnapshot();
	found = session_find(sessions, session);
	return found != NULL && found->open ? found->node_id : 0;
}

/* A dump has the effects of earlier writes, but not their request IDs.  A backup lacks the IDs that were used after it. */
static bool continues_another_cluster(void)
{
	uint64 base_slot;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	base_slot = paxos_shared->members.view.config.base.slot;
	LWLockRelease(paxos_shared->status_lock);
	return base_slot > 0;
}

/* O5, by id. */
static ClientOutcome request_outcome(const char *request_id, uint32 length, uint64 *revision)
{
	struct remembered remembered;

	if (!find_request(request_id, length, &remembered))
		return CLIENT_UNKNOWN;
	if (remembered.kind == REMEMBERED_COMMAND)
	{
		*revision = remembered.revision;
		return CLIENT_APPLIED;
	}
	return remembered.kind == REMEMBERED_GIVEN_UP && !continues_another_cluster() ? CLIENT_NOT_APPLIED
																				  : CLIENT_UNKNOWN;
}

static uint64 read_newest_dropped(uint64 otherwise)
{
	Lookup lookup = look_up("state", NULL, 0);
	uint64 revision = HeapTupleIsValid(lookup.tuple)
						  ? (uint64) DatumGetInt64(present(&lookup, STATE_NEWEST_DROPPED))
						  : otherwise;

	end_lookup(&lookup);
	return revision;
}

uint64 client_request_count(uint32 *kept)
{
	Lookup lookup = look_up("state", NULL, 0);
	struct paxos_config config;
	uint64 count = 0;

	if (HeapTupleIsValid(lookup.tuple))
	{
		const bytea *bytes = DatumGetByteaPP(present(&lookup, STATE_CONFIG));

		if (!config_decode(&config, (const uint8 *) VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes)))
			elog(ERROR, "could not decode the configuration in paxoskv.state");
		*kept = config.request_ids_kept;
		count = (uint64) DatumGetInt64(present(&lookup, STATE_REQUEST_COUNT));
	}
	end_lookup(&lookup);
	return count;
}

uint64 client_newest_dropped_request(void)
{
	uint64 revision;

	PushActiveSnapshot(GetLatestSnapshot());
	revision = read_newest_dropped(0);
	PopActiveSnapshot();
	return revision;
}

uint64 client_request_unused_after(const char *request_id, uint32 length)
{
	struct remembered remembered;
	uint64 revision = PG_UINT64_MAX;

	PushActiveSnapshot(GetLatestSnapshot());
	/* An ID that could not be decoded looks like a fence, but has no revision. */
	if (find_request(request_id, length, &remembered) && remembered.kind != REMEMBERED_COMMAND &&
		remembered.revision != 0)
		revision = read_newest_dropped(PG_UINT64_MAX);
	PopActiveSnapshot();
	return revision;
}

ClientOutcome client_outcome(const char *request_id, uint32 length, uint64 *revision)
{
	ClientOutcome outcome;
	uint64 session;
	uint64 number;

	*revision = 0;
	PushActiveSnapshot(GetLatestSnapshot());
	if (parse_command_name(request_id, length, &session, &number))
		outcome = number_outcome(session, number);
	else
		outcome = request_outcome(request_id, length, revision);
	PopActiveSnapshot();
	return outcome;
}

/* ---------------------------------------------------------------- abandoning commands */

/*
 * Which commands an ordinary role may give up by name (O4).
 *
 * Names are consecutive numbers, so anybody can guess those of other clients' future commands.  A client learns its own name only
 * from the error that says that the outcome is unknown.  On the command's node we can check that this has happened.  Another
 * node cannot be asked, but if it is in contact with us it will get its commands chosen, and no fence is needed.
 */

/* An idle node publishes its status once a second. */
#define STATUS_AGE_MS 1000
#define POLL_MS 20

static bool is_abandoned_here(uint64 session, uint64 number)
{
	bool abandoned;
	uint32 entry;

	LWLockAcquire(paxos_shared->map_lock, LW_SHARED);
	entry = *shmem_map_entry(number);
	abandoned = session == paxos_shared->map_session && entry != 0 &&
				shmem_request(entry - 1)->number == number &&
				(pg_atomic_read_u32(&shmem_request(entry - 1)->holds) & HOLD_CLIENT) == 0;
	LWLockRelease(paxos_shared->map_lock);
	return abandoned;
}

static const MemberStatus *find_member(const NodeStatus *status, uint32 node_id)
{
	for (int i = 0; i < status->n_nodes; i++)
		if (status->nodes[i].node_id == node_id)
			return &status->nodes[i];
	return NULL;
}

/* Waits until the node is heard, for one election timeout at most. */
static bool is_silent(uint32 node_id)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	uint64 until = clock_ms() + STATUS_AGE_MS + (uint64) paxoskv_election_timeout;
	TimestampTz begun = GetCurrentTimestamp();

	while (clock_ms() < until)
	{
		const MemberStatus *node;

		client_status(status);
		node = find_member(status, node_id);
		if (node == NULL || !node->connected)
			return true;
		if (node->last_heard_at > begun)
			return false;
		request_pause(POLL_MS, compat_wait_event("PaxoskvMembers"));
	}
	return true;
}

bool client_may_be_abandoned(uint64 session, uint64 number)
{
	uint32 node_id;

	(void) client_wait_for_read(READ_LINEARIZABLE);
	node_id = client_node_of_session(session);
	if (node_id == 0)
		return false; /* a closed session has settled all its commands */
	if (node_id != (uint32) paxoskv_node_id)
		return is_silent(node_id);
	return is_abandoned_here(session, number);
}
