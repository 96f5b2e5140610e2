/*
 * keeper_cache.c - all leases, as the lease keeper knows them: from the table, then from the ring of changes as long as that reaches
 * back (shared/watch.h).
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/leases/commands.h"
#include "store/leases/keeper_cache.h"
#include "store/shards/state/state.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/watch.h"

/* A node that keeps no changes reads the whole table, and then does something else for so many times as long, up to a second. */
#define READ_SHARE 100
#define READ_MAX_MS 1000

void known_create(KnownLeases *known)
{
	HASHCTL leases = {
		.keysize = LEASE_NAME_LENGTH + 1, .entrysize = sizeof(KnownLease), .hcxt = TopMemoryContext};
	HASHCTL nodes = {.keysize = sizeof(uint32), .entrysize = sizeof(KnownNode), .hcxt = TopMemoryContext};

	known->leases = hash_create("paxoskv leases", 256, &leases, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	known->nodes =
		hash_create("paxoskv nodes with leases", 16, &nodes, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

KnownNode known_node(const KnownLeases *known, uint32 node_id)
{
	const KnownNode *node = hash_search(known->nodes, &node_id, HASH_FIND, NULL);

	return node == NULL ? (KnownNode){0} : *node;
}

/* ---------------------------------------------------------------- rows */

static bool begins_with(const char *key, uint32 length, const char *prefix)
{
	return length > strlen(prefix) && memcmp(key, prefix, strlen(prefix)) == 0;
}

static bool is_clock(const char *key, uint32 length)
{
	return length == strlen(LEASES_CLOCK) && memcmp(key, LEASES_CLOCK, length) == 0;
}

/* Copies the name of the lease with which the key ends, if it begins so. */
static bool read_name(const char *key, uint32 length, const char *prefix, char name[LEASE_NAME_LENGTH + 1])
{
	if (!begins_with(key, length, prefix) || length < strlen(prefix) + LEASE_NAME_LENGTH)
		return false;
	memcpy(name, key + length - LEASE_NAME_LENGTH, LEASE_NAME_LENGTH);
	name[LEASE_NAME_LENGTH] = '\0';
	return true;
}

static void take_node(KnownLeases *known, const LeaseRow *row)
{
	uint32 prefix = strlen("node/");
	uint64 number;
	uint32 node_id;
	KnownNode *node;

	(void) lease_read_number(row->key + prefix, row->key_length - prefix, &number);
	node_id = (uint32) number;
	node = hash_search(known->nodes, &node_id, HASH_ENTER, NULL);
	node->revision = row->revision;
	(void) lease_read_number(row->value, row->value_length, &node->clock_ms);
}

/* A lock's lease has its terms in its place, and the same command begins both rows. */
static KnownLease *take_terms(KnownLeases *known, const char name[LEASE_NAME_LENGTH + 1],
							  const struct lease_terms *terms)
{
	bool found;
	KnownLease *lease = hash_search(known->leases, name, HASH_ENTER, &found);

	if (!found)
		memset((char *) lease + sizeof(lease->name), 0, sizeof(*lease) - sizeof(lease->name));
	if (terms->lock_length == 0)
	{
		lease->ttl_ms = terms->ttl_ms;
		lease->node_id = terms->node_id;
		known->may_have_own |= terms->node_id == (uint32) paxoskv_node_id;
	}
	return lease;
}

static void take_row(KnownLeases *known, const LeaseRow *row)
{
	char name[LEASE_NAME_LENGTH + 1];
	struct lease_terms terms;

	if (begins_with(row->key, row->key_length, "node/"))
		take_node(known, row);
	if (is_clock(row->key, row->key_length))
	{
		known->tick.revision = row->revision;
		(void) lease_read_number(row->value, row->value_length, &known->tick.time_ms);
	}
	if (!lease_read_value(row->value, row->value_length, &terms))
		return;
	if (read_name(row->key, row->key_length, "lock/", name))
		(void) take_terms(known, name, &terms);
	if (read_name(row->key, row->key_length, "lease/", name))
	{
		KnownLease *lease = take_terms(known, name, &terms);

		lease->reading = known->reading;
		lease->revision = row->revision;
	}
}

static void forget_row(KnownLeases *known, const char *key, uint32 length)
{
	char name[LEASE_NAME_LENGTH + 1];

	if (is_clock(key, length))
		known->tick = (struct lease_tick){0};
	if (read_name(key, length, "lease/", name))
		(void) hash_search(known->leases, name, HASH_REMOVE, NULL);
}

static void forget_all(KnownLeases *known)
{
	HASH_SEQ_STATUS all;
	KnownLease *lease;
	KnownNode *node;

	hash_seq_init(&all, known->leases);
	while ((lease = hash_seq_search(&all)) != NULL)
		(void) hash_search(known->leases, lease->name, HASH_REMOVE, NULL);
	known->tick = (struct lease_tick){0};
	hash_seq_init(&all, known->nodes);
	while ((node = hash_seq_search(&all)) != NULL)
		(void) hash_search(known->nodes, &node->node_id, HASH_REMOVE, NULL);
}

/* ---------------------------------------------------------------- from the table */

static void take_rows(KnownLeases *known, const char *from, const char *below)
{
	KvScan walk;
	LeaseRow row;

	lease_walk_begin(&walk, from, below, ForwardScanDirection);
	while (lease_walk_next(&walk, &row))
		take_row(known, &row);
	kv_scan_end(&walk);
}

/* Leases that are there still keep their time. */
static void forget_ended(KnownLeases *known)
{
	HASH_SEQ_STATUS all;
	KnownLease *lease;

	hash_seq_init(&all, known->leases);
	while ((lease = hash_seq_search(&all)) != NULL)
		if (lease->reading != known->reading)
			(void) hash_search(known->leases, lease->name, HASH_REMOVE, NULL);
}

static void read_table(KnownLeases *known)
{
	uint64 begun = clock_ms();

	known->reading++;
	PushActiveSnapshot(GetLatestSnapshot());
	known->seen = 0; /* should this fail halfway */
	known->tick = (struct lease_tick){0};
	take_rows(known, LEASES_CLOCK, LEASES_CLOCK "0");
	take_rows(known, "lease/", "lease0");
	take_rows(known, "lock/", "lock0");
	take_rows(known, "node/", "node0");
	forget_ended(known);
	known->seen = shard_applied_revision();
	PopActiveSnapshot();
	known->read_ms = clock_ms();
	known->pause_ms = Min(READ_SHARE * (known->read_ms - begun), READ_MAX_MS);
}

/* ---------------------------------------------------------------- from the ring */

static void take_event(KnownLeases *known, const WatchHead *head, const char *partition)
{
	const char *key = partition + head->partition_length;
	const LeaseRow row = {.key = key,
						  .key_length = head->key_length,
						  .value = key + head->key_length,
						  .value_length = head->value_length,
						  .revision = head->revision,
						  .create_revision = head->create_revision};

	if (head->kind != WATCH_CLEAR_ALL && !is_leases_partition(partition, head->partition_length))
		return;
	if (head->kind == WATCH_PUT)
		take_row(known, &row);
	else if (head->kind == WATCH_DELETE)
		forget_row(known, row.key, row.key_length);
	else
		forget_all(known);
}

/* False: not all that has happened is there any more. */
static bool read_ring(KnownLeases *known)
{
	const WatchRing *ring = watch_ring();
	uint64 through;
	uint64 position;
	uint64 end;

	if (ring == NULL || known->seen == 0)
		return false;
	through = pg_atomic_read_u64(unconstify(pg_atomic_uint64 *, &ring->through));
	pg_read_barrier();
	if (!watch_find(&known->cursor, known->seen))
		return false;
	position = known->cursor.position;
	end = pg_atomic_read_u64(unconstify(pg_atomic_uint64 *, &ring->end));
	while (position < end)
	{
		WatchHead head;
		char *event;

		if (!watch_copy(position, &head, sizeof(head)))
			return false;
		if (head.revision > through)
			break;
		event = palloc(head.length);
		if (!watch_copy(position, event, head.length))
			return false;
		if (head.kind != WATCH_VOID)
			take_event(known, &head, event + sizeof(head));
		pfree(event);
		position += head.length;
	}
	known->seen = Max(known->seen, through);
	return true;
}

void known_follow(KnownLeases *known)
{
	if (watch_ring() == NULL && clock_ms() < known->read_ms + known->pause_ms)
		return;
	if (!read_ring(known))
		read_table(known);
	pg_atomic_write_u64(&paxos_shared->slots_without_lease,
						known->seen - (uint64) hash_get_num_entries(known->leases));
}

void known_distrust(KnownLeases *known)
{
	known->pause_ms = 0;
}
