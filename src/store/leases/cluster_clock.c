/*
 * cluster_clock.c - the cluster's clock and its marks as rows; command/leases.h says what they mean.
 *
 * A tick is one command, however many leases and keys there are.  It takes effect only if the clock's row is as the keeper knows it.  Marks
 * change with that row alone, so its success also proves that the marks which were read belong to that clock.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "store/catalog/kv_lookup.h"
#include "store/leases/cluster_clock.h"
#include "store/leases/lease.h"
#include "store/shared/settings.h"

/* In election timeouts. */
#define TICK_EVERY 10
/* So many marks are deleted in one command. */
#define DROP_MAX 1000

static KnownLease *next_long(HASH_SEQ_STATUS *all)
{
	KnownLease *lease;

	while ((lease = hash_seq_search(all)) != NULL)
		if (lease->node_id == 0 && lease_is_long(lease->ttl_ms))
			break;
	return lease;
}

Marks cluster_clock_read(void)
{
	uint32 room = 16;
	Marks read = {palloc(room * sizeof(struct lease_mark)), 0, 0};
	uint64 revision;
	const char *time = lookup_text(LEASES_PARTITION, LEASES_CLOCK, &revision);
	KvScan walk;
	LeaseRow row;

	read.time_ms = time != NULL ? strtou64(time, NULL, 10) : 0;
	lease_walk_begin(&walk, "mark/", "mark0", ForwardScanDirection);
	while (lease_walk_next(&walk, &row))
	{
		struct lease_mark mark;

		(void) lease_read_number(row.key + strlen("mark/"), row.key_length - strlen("mark/"), &mark.through);
		(void) lease_read_number(row.value, row.value_length, &mark.time_ms);
		if (read.n == room)
		{
			room *= 2;
			read.marks = repalloc(read.marks, room * sizeof(mark));
		}
		read.marks[read.n++] = mark;
	}
	kv_scan_end(&walk);
	return read;
}

static struct operation *put_time(LeaseChange *change, const char *key, uint64 time_ms)
{
	struct operation *put = lease_change_add(change, OPERATION_PUT, key);
	const char *value = psprintf(UINT64_FORMAT, time_ms);

	lease_change_set_value(put, value, (uint32) strlen(value));
	return put;
}

/* Deletes the marks that no lease or key needs, and adds one for those that have none.  Returns how many there will be. */
static uint32 change_marks(LeaseChange *change, const KnownLeases *known, bool has_keys, Marks old,
						   uint64 time_ms)
{
	bool *needed = palloc0((old.n + 1) * sizeof(bool));
	char key[LEASE_KEY_MAX];
	HASH_SEQ_STATUS all;
	KnownLease *lease;
	uint64 kept_ms = 0;
	uint32 dropped = 0;

	needed[old.n] = has_keys;
	hash_seq_init(&all, known->leases);
	while ((lease = next_long(&all)) != NULL)
		needed[lease_find_mark(old.marks, old.n, lease->life.revision)] = true;
	for (uint32 i = 0; i < old.n && dropped < DROP_MAX; i++)
	{
		if (needed[i] || (has_keys && !lease_mark_can_go(old.marks, old.n, i, kept_ms, time_ms)))
		{
			kept_ms = old.marks[i].time_ms;
			continue;
		}
		lease_mark_key(key, old.marks[i].through);
		(void) lease_change_add(change, OPERATION_DELETE, key);
		dropped++;
	}
	if (!needed[old.n])
		return old.n - dropped;
	lease_mark_key(key, known->seen);
	(void) put_time(change, key, time_ms);
	return old.n - dropped + 1;
}

/* The clock begins when a long lease has been left alone, or keys have had a TTL or a history, for a while.  It goes with the last of them. */
static bool is_due(const KnownLeases *known, const struct lease_clock *clock, uint64 keys_for_ms)
{
	uint64 every_ms = TICK_EVERY * (uint64) paxoskv_election_timeout;
	HASH_SEQ_STATUS all;
	KnownLease *lease;
	bool due = keys_for_ms > every_ms;

	if (known->tick.revision != 0)
		return (hash_get_num_entries(known->leases) == 0 && keys_for_ms == 0) ||
			   lease_tick_is_due(clock, known->tick, every_ms);
	hash_seq_init(&all, known->leases);
	while ((lease = next_long(&all)) != NULL)
		due |= lease_has_run_out(clock, &lease->life, every_ms);
	return due;
}

bool cluster_clock_tick(KnownLeases *known, struct lease_clock *clock, uint64 keys_for_ms, Marks *marks)
{
	uint64 time_ms = lease_cluster_time(clock, known->tick);
	LeaseChange change = {0};
	struct operation *operation;
	ClientResult result;
	HASH_SEQ_STATUS all;
	KnownLease *lease;

	if (!is_due(known, clock, keys_for_ms))
		return false;
	PushActiveSnapshot(GetLatestSnapshot());
	*marks = cluster_clock_read();
	PopActiveSnapshot();
	marks->time_ms = time_ms;
	if (change_marks(&change, known, keys_for_ms > 0, *marks, time_ms) > 0)
		operation = put_time(&change, LEASES_CLOCK, time_ms);
	else
		operation = lease_change_add(&change, OPERATION_DELETE, LEASES_CLOCK);
	lease_change_require(operation, PRECONDITION_REVISION, known->tick.revision);
	known_distrust(known);
	result = lease_change_submit(&change);
	if (!result.succeeded)
		return false;
	lease_ticked(clock, result.revision);
	hash_seq_init(&all, known->leases);
	while ((lease = next_long(&all)) != NULL)
		lease_credit(clock, &lease->life, marks->marks, marks->n, time_ms);
	return true;
}
