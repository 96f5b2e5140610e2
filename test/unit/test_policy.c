/*
 * test_policy.c - range deletes as operations, and which operations change the policy or are subject to it.
 */
#include <string.h>

#include "libs/command/condition.h"
#include "libs/command/heard_keys.h"
#include "libs/command/policy.h"
#include "unit.h"

static uint8_t buffer[4096];

static struct operation operation_of(uint8_t kind, const char *partition, const char *key, const char *value)
{
	return (struct operation){.kind = kind,
							  .partition = partition,
							  .partition_length = (uint16_t) strlen(partition),
							  .key = key,
							  .key_length = (uint32_t) strlen(key),
							  .value_kind = value != NULL ? VALUE_TEXT : VALUE_NONE,
							  .value = value,
							  .value_length = value != NULL ? (uint32_t) strlen(value) : 0};
}

static struct paxos_entry entry_of(struct operation operation)
{
	command_encode(buffer, 1, 0, 0, NULL, 0, &operation, 1);
	return (struct paxos_entry){buffer, (uint32_t) command_size(0, &operation, 1)};
}

static enum decode_result checked(struct operation operation)
{
	struct paxos_entry entry = entry_of(operation);
	const char *what;

	return entry_check(&entry, &what);
}

static bool covers(struct operation range, const char *key)
{
	return operation_covers_key(&range, "p", 1, key, (uint32_t) strlen(key));
}

static void test_ranges(void)
{
	struct operation range = operation_of(OPERATION_DELETE_RANGE, "p", "b", "d");
	struct operation open = operation_of(OPERATION_DELETE_RANGE, "p", "b", NULL);
	struct operation prefix = operation_of(OPERATION_DELETE_PREFIX, "p", "ab", NULL);

	ok(checked(range) == DECODE_OK && checked(open) == DECODE_OK && checked(prefix) == DECODE_OK,
	   "range deletes decode");
	ok(!covers(range, "a") && covers(range, "b") && covers(range, "cz") && !covers(range, "d"),
	   "a range excludes its end");
	ok(covers(open, "\xf4") && !covers(open, "a"), "a range can have no end");
	ok(covers(prefix, "ab") && covers(prefix, "abc") && !covers(prefix, "a") && !covers(prefix, "ac"),
	   "a prefix covers itself");
	ok(!covers(operation_of(OPERATION_DELETE_PREFIX, "q", "a", NULL), "a"), "... only in its partition");
	is_u64(checked(operation_of(OPERATION_DELETE_PREFIX, "p", "a", "b")), DECODE_MALFORMED,
		   "a prefix has no end");
	range.precondition = PRECONDITION_EXISTS;
	is_u64(checked(range), DECODE_MALFORMED, "a range has no precondition");
}

static void test_governed(void)
{
	struct operation put = operation_of(OPERATION_PUT, "p", "k", "v");
	struct operation lock = operation_of(OPERATION_PUT, LEASES_PARTITION, "lock/3/a/b/lease", "0 1");
	struct operation renewal = operation_of(OPERATION_PUT, LEASES_PARTITION, "lease/lease", "0 1");
	struct operation governed;

	ok(policy_governs(&put, &governed) && governed.key == put.key, "a put is governed");
	ok(policy_governs(&lock, &governed) &&
		   is_locks_partition(governed.partition, governed.partition_length) &&
		   compare_bytes(governed.key, governed.key_length, "a/b", 3) == 0,
	   "a request for a lock is a put of its name");
	lock.key_length = (uint32_t) strlen("lock/3/a");
	ok(!policy_governs(&lock, &governed), "... unless the name is cut short");
	ok(!policy_governs(&renewal, &governed), "a renewal is not governed");
}

/* Returns whether a read of another key has to wait for the operation under a read lease (Q9). */
static bool delays_other_reads(struct operation operation)
{
	static struct heard_keys keys;
	struct paxos_entry entry = entry_of(operation);
	const struct paxos_write append = {
		.type = PAXOS_WRITE_APPEND, .first_slot = 1, .n_entries = 1, .entries = &entry};

	memset(&keys, 0, sizeof(keys));
	heard_keys_note(&keys, &append);
	return heard_keys_index(&keys, &(struct paxos_read_lease){.in_log = true, .index = 1},
							heard_keys_bucket("p", 1, "other", 5)) == 1;
}

static void test_changes(void)
{
	struct operation change =
		operation_of(OPERATION_PUT, MEMBERS_PARTITION, POLICY_VERSION_KEY, POLICY_VERSION);
	struct operation put = operation_of(OPERATION_PUT, "p", POLICY_VERSION_KEY, POLICY_VERSION);
	struct paxos_entry entry = entry_of(change);
	struct entry_header header;

	ok(entry_changes_policy(&entry), "a put of the version begins a change of the policy");
	entry = entry_of(put);
	ok(!entry_changes_policy(&entry), "... but not in a user's partition");
	command_set_stamp(buffer, entry.length, 7);
	ok(entry_decode_header(&entry, &header) && header.stamp == 7 && header.node_id == 1,
	   "a command without a request ID takes a stamp");
	ok(!delays_other_reads(put), "a lease read does not wait for a put of another key");
	ok(delays_other_reads(change), "... but for a change of the policy");
	ok(delays_other_reads(operation_of(OPERATION_DELETE_PREFIX, "p", "o", NULL)),
	   "... and for a range delete");
}

int main(void)
{
	test_ranges();
	test_governed();
	test_changes();
	return done();
}
