/*
 * leases.c - leases as this node's table has them, and the commands that change them.
 */
#include "postgres.h"

#include <time.h>

#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/state_hash.h"
#include "pg_compat.h"
#include "client/command.h"
#include "client/leases.h"
#include "client/memory.h"
#include "shared/settings.h"
#include "shared/shmem.h"
#include "tables/tables.h"

/* With its longest keys a lease still ends in one command. */
#define KEYS_MAX 1000

/* ---------------------------------------------------------------- reading */

void lease_walk_begin(LeaseWalk *walk, const char *from, const char *below, ScanDirection direction)
{
	ScanKeyData keys[3];

	walk->table = store_open_table("kv");
	walk->index = index_open(RelationGetReplicaIndex(walk->table), AccessShareLock);
	walk->direction = direction;
	store_text_condition(&keys[0], KV_PARTITION, BTEqualStrategyNumber, F_TEXTEQ, LEASES_PARTITION,
						 strlen(LEASES_PARTITION));
	store_text_condition(&keys[1], KV_KEY, BTGreaterEqualStrategyNumber, F_TEXT_PATTERN_GE, from,
						 (uint32) strlen(from));
	store_text_condition(&keys[2], KV_KEY, BTLessStrategyNumber, F_TEXT_PATTERN_LT, below,
						 (uint32) strlen(below));
	walk->scan = systable_beginscan_ordered(walk->table, walk->index, GetActiveSnapshot(), 3, keys);
}

static const char *copy_text(Datum datum, uint32 *length)
{
	text *value = DatumGetTextPP(datum);

	*length = (uint32) VARSIZE_ANY_EXHDR(value);
	return pnstrdup(VARDATA_ANY(value), *length);
}

bool lease_walk_next(LeaseWalk *walk, LeaseRow *row)
{
	HeapTuple tuple = systable_getnext_ordered(walk->scan, walk->direction);
	Datum values[KV_COLUMNS];
	bool nulls[KV_COLUMNS];

	if (!HeapTupleIsValid(tuple))
		return false;
	heap_deform_tuple(tuple, RelationGetDescr(walk->table), values, nulls);
	row->key = copy_text(values[KV_KEY - 1], &row->key_length);
	row->value = copy_text(values[KV_VALUE - 1], &row->value_length);
	row->revision = (uint64) DatumGetInt64(values[KV_REVISION - 1]);
	row->create_revision = (uint64) DatumGetInt64(values[KV_CREATE_REVISION - 1]);
	return true;
}

void lease_walk_end(LeaseWalk *walk)
{
	systable_endscan_ordered(walk->scan);
	index_close(walk->index, AccessShareLock);
	table_close(walk->table, AccessShareLock);
}

/* The row with that key, of which no other key is the beginning. */
static bool find_row(const char *key, LeaseRow *row)
{
	LeaseWalk walk;
	bool found;

	lease_walk_begin(&walk, key, psprintf("%s0", key), ForwardScanDirection);
	found = lease_walk_next(&walk, row);
	lease_walk_end(&walk);
	return found;
}

static bool take_terms_of_lock(Lease *lease)
{
	char key[LEASE_KEY_MAX];
	struct lease_terms terms;
	LeaseRow place;

	lease_lock_key(key, lease->terms.lock, lease->terms.lock_length, lease->name);
	if (!find_row(key, &place) || !lease_read_value(place.value, place.value_length, &terms))
		return false;
	lease->terms.ttl_ms = terms.ttl_ms;
	lease->terms.node_id = terms.node_id;
	return true;
}

static bool take_lease(const LeaseRow *row, Lease *lease)
{
	if (row->key_length != strlen("lease/") + LEASE_NAME_LENGTH ||
		!lease_read_value(row->value, row->value_length, &lease->terms))
		return false;
	strlcpy(lease->name, row->key + strlen("lease/"), sizeof(lease->name));
	lease->number = row->create_revision;
	lease->revision = row->revision;
	return lease->terms.lock_length == 0 || take_terms_of_lock(lease);
}

/* Its name begins with a slot that was applied when it was asked for: so it lies not far before its number. */
bool lease_find(uint64 number, Lease *lease)
{
	char below[LEASE_KEY_MAX];
	LeaseWalk walk;
	LeaseRow row;
	bool found = false;

	snprintf(below, sizeof(below), "lease/%016llx", (unsigned long long) number);
	lease_walk_begin(&walk, "lease/", below, BackwardScanDirection);
	while (!found && lease_walk_next(&walk, &row))
		found = row.create_revision == number && take_lease(&row, lease);
	lease_walk_end(&walk);
	return found;
}

bool lease_find_named(const char *name, Lease *lease)
{
	char key[LEASE_KEY_MAX];
	LeaseRow row;

	lease_key(key, name);
	return find_row(key, &row) && take_lease(&row, lease);
}

uint64 lease_count(void)
{
	LeaseWalk walk;
	uint64 n = 0;

	lease_walk_begin(&walk, "lease/", "lease0", ForwardScanDirection);
	while (HeapTupleIsValid(systable_getnext_ordered(walk.scan, walk.direction)))
		n++;
	lease_walk_end(&walk);
	return n;
}

/* ---------------------------------------------------------------- commands */

static struct operation *add_operation(LeaseChange *change, uint8 kind)
{
	struct operation *operation;

	if (change->n == change->room)
	{
		change->room = Max(2 * change->room, 8);
		change->operations = change->operations == NULL
								 ? palloc(change->room * sizeof(struct operation))
								 : repalloc(change->operations, change->room * sizeof(struct operation));
	}
	operation = &change->operations[change->n++];
	*operation = (struct operation){.kind = kind};
	return operation;
}

static void set_name(struct operation *operation, const char *partition, uint32 partition_length,
					 const char *key, uint32 key_length)
{
	operation->partition = partition;
	operation->partition_length = (uint16) partition_length;
	operation->key = key;
	operation->key_length = key_length;
}

struct operation *lease_change_add(LeaseChange *change, uint8 kind, const char *key)
{
	struct operation *operation = add_operation(change, kind);

	set_name(operation, LEASES_PARTITION, strlen(LEASES_PARTITION), pstrdup(key), (uint32) strlen(key));
	return operation;
}

void lease_change_set_value(struct operation *operation, const char *value, uint32 length)
{
	operation->value_kind = VALUE_TEXT;
	operation->value = pnstrdup(value, length);
	operation->value_length = length;
}

void lease_change_require(struct operation *operation, enum operation_precondition precondition,
						  uint64 number)
{
	condition_set_number(operation, precondition, COMPARE_EQUAL, number, palloc(PRECONDITION_NUMBER_BYTES));
}

static struct operation *put_terms(LeaseChange *change, const char *key, struct lease_terms terms)
{
	struct operation *operation = lease_change_add(change, OPERATION_PUT, key);
	char value[LEASE_VALUE_MAX];

	lease_change_set_value(operation, value, lease_value(value, &terms));
	return operation;
}

struct operation *lease_change_renew(LeaseChange *change, const Lease *lease)
{
	struct lease_terms terms = lease->terms;
	char key[LEASE_KEY_MAX];

	if (terms.lock_length > 0)
		terms.ttl_ms = terms.node_id = 0;
	lease_key(key, lease->name);
	return put_terms(change, key, terms);
}

void lease_change_place(LeaseChange *change, const Lease *lease)
{
	char key[LEASE_KEY_MAX];

	lease_lock_key(key, lease->terms.lock, lease->terms.lock_length, lease->name);
	(void) put_terms(change, key,
					 (struct lease_terms){.ttl_ms = lease->terms.ttl_ms, .node_id = lease->terms.node_id});
}

uint64 lease_clock_ms(void)
{
	struct timespec now;

#ifdef CLOCK_BOOTTIME
	clock_gettime(CLOCK_BOOTTIME, &now);
#else
	clock_gettime(CLOCK_MONOTONIC, &now);
#endif
	return (uint64) now.tv_sec * 1000 + (uint64) now.tv_nsec / 1000000;
}

void lease_change_renew_node(LeaseChange *change)
{
	char key[LEASE_KEY_MAX];
	char value[32];

	lease_node_key(key, (uint32) paxoskv_node_id);
	snprintf(value, sizeof(value), "%llu", (unsigned long long) lease_clock_ms());
	lease_change_set_value(lease_change_add(change, OPERATION_PUT, key), value, (uint32) strlen(value));
}

/* The key of that row, unless it has been written otherwise since, and the row itself. */
static void end_key(LeaseChange *change, const LeaseRow *row)
{
	uint64 length;
	uint32 at = lease_read_number(row->value, row->value_length, &length) + 1;
	const char *partition = row->value + at;
	struct operation *operation;

	(void) lease_change_add(change, OPERATION_DELETE, row->key);
	if (at + length > row->value_length ||
		client_revision_of_key(partition, (uint32) length, partition + length,
							   row->value_length - at - (uint32) length) != row->revision)
		return;
	operation = add_operation(change, OPERATION_DELETE);
	set_name(operation, partition, (uint32) length, partition + length,
			 row->value_length - at - (uint32) length);
	lease_change_require(operation, PRECONDITION_REVISION, row->revision);
}

static void begin_keys(LeaseWalk *walk, const char *lease)
{
	char from[LEASE_KEY_MAX];
	char below[LEASE_KEY_MAX];

	snprintf(from, sizeof(from), "key/%s/", lease);
	snprintf(below, sizeof(below), "key/%s0", lease);
	lease_walk_begin(walk, from, below, ForwardScanDirection);
}

void lease_change_end(LeaseChange *change, const Lease *lease)
{
	char key[LEASE_KEY_MAX];
	LeaseWalk walk;
	LeaseRow row;

	lease_key(key, lease->name);
	lease_change_require(lease_change_add(change, OPERATION_DELETE, key), PRECONDITION_REVISION,
						 lease->revision);
	if (lease->terms.lock_length > 0)
	{
		lease_lock_key(key, lease->terms.lock, lease->terms.lock_length, lease->name);
		(void) lease_change_add(change, OPERATION_DELETE, key);
	}
	begin_keys(&walk, lease->name);
	while (lease_walk_next(&walk, &row))
		end_key(change, &row);
	lease_walk_end(&walk);
}

static void check_number_of_keys(const Lease *lease, const char *but)
{
	LeaseWalk walk;
	LeaseRow row;
	int n = 0;

	begin_keys(&walk, lease->name);
	while (n < KEYS_MAX && lease_walk_next(&walk, &row))
		n += strcmp(row.key, but) != 0;
	lease_walk_end(&walk);
	if (n >= KEYS_MAX)
		ereport(ERROR, (errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
						errmsg("too many keys go with lease %llu", (unsigned long long) lease->number),
						errdetail("The limit is %d.", KEYS_MAX), errhint("Use another lease for more.")));
}

void lease_change_attach(LeaseChange *change, const Lease *lease, const struct operation *put)
{
	struct state_hash hash = state_hash_bytes(put->partition_length, put->partition, put->partition_length);
	char key[LEASE_KEY_MAX];
	char *value = psprintf("%u:%.*s%.*s", put->partition_length, put->partition_length, put->partition,
						   (int) put->key_length, put->key);

	hash = state_hash_bytes(hash.low, put->key, put->key_length);
	snprintf(key, sizeof(key), "key/%s/%016llx%016llx", lease->name, (unsigned long long) hash.high,
			 (unsigned long long) hash.low);
	check_number_of_keys(lease, key);
	*add_operation(change, OPERATION_PUT) = *put;
	lease_change_set_value(lease_change_add(change, OPERATION_PUT, key), value, (uint32) strlen(value));
}

ClientResult lease_change_submit_once(const LeaseChange *change, const char *request_id,
									  uint32 request_id_length)
{
	return command_submit(change->operations, change->n, request_id, request_id_length);
}

ClientResult lease_change_submit(const LeaseChange *change)
{
	return lease_change_submit_once(change, "", 0);
}

/* ---------------------------------------------------------------- by number */

static bool look(uint64 number, Lease *lease)
{
	bool found;

	PushActiveSnapshot(GetLatestSnapshot());
	found = lease_find(number, lease);
	PopActiveSnapshot();
	return found;
}

/* One that began on another node may not be here yet.  One that was here, and is not, has ended for good. */
bool lease_look_up(uint64 number, Lease *lease)
{
	uint64 applied;

	client_require_database();
	applied = paxos_shared == NULL ? 0 : pg_atomic_read_u64(&paxos_shared->applied_slot);
	if (look(number, lease))
		return true;
	if (number <= applied)
		return false;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	return look(number, lease);
}

/* One that has ended has no name any more: then the check is of a row that never is there. */
void lease_set_check(struct operation *operation, uint64 number, const char *lock, uint32 lock_length)
{
	char *key = palloc(LEASE_KEY_MAX);
	Lease lease;
	uint32 length;

	if (number == 0 || !lease_look_up(number, &lease))
		lease.name[0] = '\0';
	length =
		lock_length > 0 ? lease_lock_key(key, lock, lock_length, lease.name) : lease_key(key, lease.name);
	operation->kind = OPERATION_CHECK;
	set_name(operation, LEASES_PARTITION, strlen(LEASES_PARTITION), key, length);
	lease_change_require(operation, PRECONDITION_CREATE_REVISION, Max(number, 1));
}
