/*
 * commands.c - leases as this node's table has them, and the commands that change them.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/hsearch.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "base/state_hash.h"
#include "store/catalog/caller.h"
#include "store/catalog/kv_lookup.h"
#include "store/catalog/predefined_roles.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/errors.h"
#include "store/client/privileges.h"
#include "store/client/request_history.h"
#include "store/leases/commands.h"
#include "store/leases/holds.h"
#include "store/shards/state/state.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

/* With its longest keys a lease still ends in one command. */
#define KEYS_MAX 1000
/* Calls at the same moment can each come up to that limit.  So many keys end in one command. */
#define KEYS_ENDED_MAX (2 * KEYS_MAX)
/* Deleting this many rows takes a command of about 60 kB. */
#define KEYS_FORGOTTEN_MAX 500
/* Clients that keep detaching keys must not be able to prolong that forever. */
#define FORGETTING_COMMANDS_MAX 100

/* ---------------------------------------------------------------- reading */

void lease_walk_begin(KvScan *walk, const char *from, const char *below, ScanDirection direction)
{
	KeyRange range = {LEASES_PARTITION,      strlen(LEASES_PARTITION), from, (uint32) strlen(from), below,
					  (uint32) strlen(below)};

	kv_scan_begin(walk, &range, GetActiveSnapshot());
	walk->direction = direction;
}

bool lease_walk_next(KvScan *walk, LeaseRow *row)
{
	if (!kv_scan_next(walk))
		return false;
	*row = (LeaseRow){.key = pnstrdup(walk->key, walk->key_length),
					  .key_length = walk->key_length,
					  .value = pnstrdup(kv_scan_value(walk), walk->value_length),
					  .value_length = walk->value_length,
					  .revision = DatumGetUInt64(walk->columns[KV_REVISION - 1]),
					  .create_revision = DatumGetUInt64(walk->columns[KV_CREATE_REVISION - 1])};
	return true;
}

/* The row with that key, of which no other key is the beginning. */
static bool find_row(const char *key, LeaseRow *row)
{
	KvScan walk;
	bool found;

	lease_walk_begin(&walk, key, psprintf("%s0", key), ForwardScanDirection);
	found = lease_walk_next(&walk, row);
	kv_scan_end(&walk);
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
	lease->token = 0;
	lease->revision = row->revision;
	return lease->terms.lock_length == 0 || take_terms_of_lock(lease);
}

/* Returns the name of the lease, and the revision of its last attachment, or NULL if the number has no row. */
static const char *read_number_row(uint64 number, uint64 *revision)
{
	char key[LEASE_KEY_MAX];

	lease_number_key(key, number);
	return lookup_text(LEASES_PARTITION, key, revision);
}

static bool find_indexed(uint64 number, Lease *lease)
{
	uint64 revision;
	const char *name = read_number_row(number, &revision);

	/* A lease that has been closed has a later number than its tokens. */
	if (name == NULL || !lease_find_named(name, lease) || lease->number > number)
		return false;
	lease->token = lease->number < number ? number : 0;
	return true;
}

static int compare_number(const void *number, const void *lease)
{
	uint64 a = *(const uint64 *) number;
	uint64 b = ((const Lease *) lease)->number;

	return (a > b) - (a < b);
}

/*
 * Fills in those of the leases that have revision 0 and began below cluster version 6.  Such a name begins with a slot not far before
 * the number, but the search for an ended lease passes all older ones, so it picks up the other wanted leases on its way.  This can be
 * deleted in 0.9.0, if that release indexes the remaining leases.
 */
static void search_unindexed(Lease *leases, uint32 n)
{
	bool at_end = false;

	for (uint32 i = n; i-- > 0 && !at_end;)
	{
		char below[LEASE_KEY_MAX];
		KvScan walk;
		LeaseRow row;

		if (leases[i].revision != 0)
			continue;
		snprintf(below, sizeof(below), "lease/%016llx", (unsigned long long) leases[i].number);
		lease_walk_begin(&walk, "lease/", below, BackwardScanDirection);
		while (leases[i].revision == 0 && !(at_end = !lease_walk_next(&walk, &row)))
		{
			Lease *wanted = bsearch(&row.create_revision, leases, i + 1, sizeof(Lease), compare_number);

			if (wanted != NULL && !take_lease(&row, wanted))
				wanted->revision = 0;
		}
		kv_scan_end(&walk);
	}
}

static void find_many(Lease *leases, uint32 n)
{
	for (uint32 i = 0; i < n; i++)
		if (!find_indexed(Max(leases[i].number, leases[i].token), &leases[i]))
			leases[i].revision = 0;
	search_unindexed(leases, n);
}

bool lease_find(uint64 number, Lease *lease)
{
	*lease = (Lease){.number = number};
	find_many(lease, 1);
	return lease->revision != 0;
}

bool lease_find_named(const char *name, Lease *lease)
{
	char key[LEASE_KEY_MAX];
	LeaseRow row;

	lease_key(key, name);
	return find_row(key, &row) && take_lease(&row, lease);
}

/* Begins a walk over a lock's queue, in no exact order.  It may leave out leases whose number is not below "before". */
static void begin_queue(KvScan *walk, TextArgument lock, uint64 before)
{
	char name[LEASE_NAME_LENGTH + 1];
	char from[LEASE_KEY_MAX];
	char below[LEASE_KEY_MAX];

	lease_name(name, before | LEASE_INDEXED, 0);
	lease_lock_key(from, lock.data, lock.length, "");
	lease_lock_key(below, lock.data, lock.length, name);
	lease_walk_begin(walk, from, below, ForwardScanDirection);
}

/* A lease's name begins with a slot that is below all of its tokens, so the leases that began after a place was taken need not be read. */
bool lease_first_place(TextArgument lock, LeaseRow *first)
{
	char too_late[LEASE_NAME_LENGTH + 1] = "";
	KvScan walk;
	LeaseRow row;

	*first = (LeaseRow){0};
	PushActiveSnapshot(GetLatestSnapshot());
	begin_queue(&walk, lock, PG_INT64_MAX);
	while (lease_walk_next(&walk, &row) &&
		   (first->key == NULL || strcmp(row.key + row.key_length - LEASE_NAME_LENGTH, too_late) < 0))
		if (first->key == NULL || row.create_revision < first->create_revision)
		{
			*first = row;
			lease_name(too_late, row.create_revision | LEASE_INDEXED, 0);
		}
	kv_scan_end(&walk);
	PopActiveSnapshot();
	return first->key != NULL;
}

const char *lease_predecessor(TextArgument lock, uint64 number)
{
	LeaseRow nearest = {0};
	KvScan walk;
	LeaseRow row;

	PushActiveSnapshot(GetLatestSnapshot());
	begin_queue(&walk, lock, number);
	while (lease_walk_next(&walk, &row))
		if (row.create_revision < number && row.create_revision > nearest.create_revision)
			nearest = row;
	kv_scan_end(&walk);
	PopActiveSnapshot();
	return nearest.key;
}

uint64 lease_place_token(const char *key)
{
	LeaseRow place;
	bool found;

	PushActiveSnapshot(GetLatestSnapshot());
	found = find_row(key, &place);
	PopActiveSnapshot();
	return found ? place.create_revision : 0;
}

uint64 lease_count(void)
{
	KvScan walk;
	uint64 n = 0;

	lease_walk_begin(&walk, "lease/", "lease0", ForwardScanDirection);
	while (kv_scan_next(&walk))
		n++;
	kv_scan_end(&walk);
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

/* This node may not have applied the lock's release yet. */
static void check_token(LeaseChange *change, const Lease *lease)
{
	char key[LEASE_KEY_MAX];

	if (lease->token == 0)
		return;
	lease_number_key(key, lease->token);
	lease_change_require(lease_change_add(change, OPERATION_CHECK, key), PRECONDITION_CREATE_REVISION,
						 lease->token);
}

struct operation *lease_change_renew(LeaseChange *change, const Lease *lease)
{
	struct lease_terms terms = lease->terms;
	char key[LEASE_KEY_MAX];

	check_token(change, lease);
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

void lease_change_renew_node(LeaseChange *change)
{
	char key[LEASE_KEY_MAX];
	char value[32];

	lease_node_key(key, (uint32) paxoskv_node_id);
	snprintf(value, sizeof(value), "%llu", (unsigned long long) boot_clock_ms());
	lease_change_set_value(lease_change_add(change, OPERATION_PUT, key), value, (uint32) strlen(value));
}

/* Reads which key a row attaches to its lease. */
static bool parse_attachment(const LeaseRow *row, TextArgument *partition, TextArgument *key)
{
	uint64 length;
	uint32 at = lease_read_number(row->value, row->value_length, &length) + 1;

	if (at + length > row->value_length)
		return false;
	*partition = (TextArgument){row->value + at, (uint32) length};
	*key = (TextArgument){partition->data + length, row->value_length - at - (uint32) length};
	return true;
}

/* The same, but returns false if the key has been written or deleted since. */
static bool read_attachment(const LeaseRow *row, TextArgument *partition, TextArgument *key)
{
	return parse_attachment(row, partition, key) &&
		   client_revision_of_key(partition->data, partition->length, key->data, key->length) ==
			   row->revision;
}

static void delete_number_row(LeaseChange *change, uint64 number)
{
	char key[LEASE_KEY_MAX];

	lease_number_key(key, number);
	(void) lease_change_add(change, OPERATION_DELETE, key);
}

/* Returns the name of the lock if the attached key is a place in its queue, and otherwise an empty name. */
static TextArgument lock_of_attachment(TextArgument partition, TextArgument key)
{
	uint32 at = strlen("lock/");
	uint64 length;

	if (!is_leases_partition(partition.data, partition.length) || strncmp(key.data, "lock/", at) != 0)
		return (TextArgument){0};
	at += lease_read_number(key.data + at, key.length - at, &length) + 1;
	return (TextArgument){key.data + at, (uint32) length};
}

/* The key of that row, unless it has been written otherwise since, and the row itself. */
static void end_key(LeaseChange *change, const LeaseRow *row)
{
	TextArgument partition;
	TextArgument key;
	struct operation *operation;

	(void) lease_change_add(change, OPERATION_DELETE, row->key);
	if (!read_attachment(row, &partition, &key))
		return;
	operation = add_operation(change, OPERATION_DELETE);
	set_name(operation, partition.data, partition.length, key.data, key.length);
	lease_change_require(operation, PRECONDITION_REVISION, row->revision);
	if (lock_of_attachment(partition, key).length > 0)
		delete_number_row(change, row->revision);
}

static void begin_keys(KvScan *walk, const char *lease)
{
	char from[LEASE_KEY_MAX];
	char below[LEASE_KEY_MAX];

	snprintf(from, sizeof(from), "key/%s/", lease);
	snprintf(below, sizeof(below), "key/%s0", lease);
	lease_walk_begin(walk, from, below, ForwardScanDirection);
}

static bool may_write_lock(TextArgument name)
{
	return name.length == 0 ||
		   privileges_allow_key(PRIVILEGE_WRITE, (TextArgument){LOCKS_PARTITION, strlen(LOCKS_PARTITION)},
								name);
}

/* The lease may have been closed since it was looked up, and the row that says so is nobody's key. */
static bool may_write_attached_keys(const Lease *lease)
{
	TextArgument partition;
	TextArgument key;
	KvScan walk;
	LeaseRow row;
	bool may_write = true;

	PushActiveSnapshot(GetLatestSnapshot());
	begin_keys(&walk, lease->name);
	while (may_write && lease_walk_next(&walk, &row))
		may_write = !parse_attachment(&row, &partition, &key) ||
					(is_leases_partition(partition.data, partition.length)
						 ? may_write_lock(lock_of_attachment(partition, key))
						 : privileges_allow_key(PRIVILEGE_WRITE, partition, key)) ||
					!read_attachment(&row, &partition, &key);
	kv_scan_end(&walk);
	PopActiveSnapshot();
	return may_write;
}

static bool has_users_keys(const Lease *lease)
{
	TextArgument partition;
	TextArgument key;
	KvScan walk;
	LeaseRow row;
	bool found = false;

	begin_keys(&walk, lease->name);
	while (!found && lease_walk_next(&walk, &row))
		found =
			read_attachment(&row, &partition, &key) && !is_leases_partition(partition.data, partition.length);
	kv_scan_end(&walk);
	return found;
}

static bool is_own_lock(const Lease *lease)
{
	return lease->terms.lock_length > 0 &&
		   (lease_is_mine(lease->name, HOLD_LIFE) || lease_is_mine(lease->name, HOLD_MARK));
}

static bool may_use_lock(const Lease *lease)
{
	return may_write_lock((TextArgument){lease->terms.lock, lease->terms.lock_length}) || is_own_lock(lease);
}

bool lease_is_permitted(const Lease *lease)
{
	return !privileges_are_limited(PRIVILEGE_WRITE) ||
		   (may_use_lock(lease) && may_write_attached_keys(lease));
}

/* The message names neither the lock nor the keys, which the user may not be allowed to see. */
void lease_report_denial(const Lease *lease, int level)
{
	ereport(level,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied for lease %llu", (unsigned long long) lease->number),
			 errdetail("Role \"%s\" does not have the write privilege on its lock, or on all keys that are "
					   "attached to it. %s",
					   caller_name(), level >= ERROR ? "Nothing was written." : "It was not renewed."),
			 errhint("Create a lease of your own with paxos_lease().")));
}

void lease_check_privileges(const Lease *lease)
{
	if (!lease_is_permitted(lease))
		lease_report_denial(lease, ERROR);
}

/*
 * A connection can always release its own lock.  The keys that this deletes would also go if it disconnected or let the lock expire.
 * paxoskv_locker may call paxos_end_lease() for the sake of locks, which must not let it delete keys.
 */
void lease_change_authorize_end(LeaseChange *change, const Lease *lease)
{
	change->is_exempt = is_own_lock(lease);
	if (change->is_exempt)
		return;
	lease_check_privileges(lease);
	if (caller_has_role(LOCKER_ROLE) && !caller_has_role(WRITER_ROLE) && has_users_keys(lease))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to end lease %llu", (unsigned long long) lease->number),
				 errdetail(
					 "That would delete its keys, and role \"%s\" may only take locks. Nothing was written.",
					 caller_name()),
				 errhint("End it as a member of %s, or let it expire.", WRITER_ROLE)));
}

void lease_change_end(LeaseChange *change, const Lease *lease, bool unless_renewed)
{
	struct operation *delete;
	char key[LEASE_KEY_MAX];
	uint64 attached = 0;
	KvScan walk;
	LeaseRow row;
	uint32 n_keys = 0;

	check_token(change, lease);
	lease_key(key, lease->name);
	delete = lease_change_add(change, OPERATION_DELETE, key);
	/* Without a row for its number, only a lease's own revision shows that a key was attached. */
	if (read_number_row(lease->number, &attached) == NULL || unless_renewed)
		lease_change_require(delete, PRECONDITION_REVISION, lease->revision);
	if (attached != 0)
	{
		lease_number_key(key, lease->number);
		lease_change_require(lease_change_add(change, OPERATION_DELETE, key), PRECONDITION_REVISION,
							 attached);
	}
	if (lease->terms.lock_length > 0)
	{
		lease_lock_key(key, lease->terms.lock, lease->terms.lock_length, lease->name);
		(void) lease_change_add(change, OPERATION_DELETE, key);
	}
	begin_keys(&walk, lease->name);
	while (lease_walk_next(&walk, &row) && ++n_keys <= KEYS_ENDED_MAX)
		end_key(change, &row);
	kv_scan_end(&walk);
	/* K5: the rest goes with a new lease of that name, whose number nobody is told, and which runs out at once. */
	lease_key(key, lease->name);
	if (n_keys > KEYS_ENDED_MAX)
		(void) put_terms(change, key, (struct lease_terms){.ttl_ms = 1});
}

/* A lease's name begins with a slot, so the attachments from a dump precede all that this cluster has made. */
void lease_change_end_restored_keys(LeaseChange *change)
{
	KvScan walk;
	LeaseRow row;
	Lease lease;

	lease_walk_begin(&walk, "key/", "key0", ForwardScanDirection);
	while (change->n < KEYS_ENDED_MAX && lease_walk_next(&walk, &row) &&
		   !lease_find_named(pnstrdup(row.key + strlen("key/"), LEASE_NAME_LENGTH), &lease))
		end_key(change, &row);
	kv_scan_end(&walk);
}

static const char *closed_key(uint64 number)
{
	return psprintf("closed/" UINT64_FORMAT, number);
}

/*
 * Every use of a lease requires that its row has the create revision that is its number, so a new row fails them all, even those that are on
 * their way.  The place in the queue and the keys stay.  If the caller does not end them, the keeper does when the new TTL has run out.
 */
void lease_change_close(LeaseChange *change, const Lease *lease)
{
	Lease closed = *lease;
	struct operation *marker;
	char key[LEASE_KEY_MAX];

	closed.terms.ttl_ms = (uint64) paxoskv_election_timeout;
	closed.terms.node_id = 0;
	lease_key(key, lease->name);
	lease_change_require(lease_change_add(change, OPERATION_DELETE, key), PRECONDITION_CREATE_REVISION,
						 lease->number);
	(void) lease_change_renew(change, &closed);
	delete_number_row(change, lease->number);
	if (closed.terms.lock_length > 0)
		lease_change_place(change, &closed);
	/* As one of the lease's keys, this row is deleted with it by any version. */
	marker = lease_change_add(change, OPERATION_PUT, closed_key(lease->number));
	lease_change_set_value(marker, lease->name, LEASE_NAME_LENGTH);
	lease_change_attach(change, lease, marker);
}

const char *lease_name_if_closed(uint64 number)
{
	uint64 revision;
	const char *name;

	PushActiveSnapshot(GetLatestSnapshot());
	name = lookup_text(LEASES_PARTITION, closed_key(number), &revision);
	PopActiveSnapshot();
	return name;
}

void lease_change_use(LeaseChange *change, const Lease *lease, uint8 branch)
{
	char key[LEASE_KEY_MAX];
	struct operation *operation = lease_change_renew(change, lease);

	operation->branch = branch;
	if (branch == BRANCH_ALWAYS)
		lease_change_require(operation, PRECONDITION_CREATE_REVISION, lease->number);
	if (!lease_is_indexed(lease->name))
		return;
	lease_number_key(key, lease->number);
	operation = lease_change_add(change, OPERATION_PUT, key);
	operation->branch = branch;
	lease_change_set_value(operation, lease->name, LEASE_NAME_LENGTH);
}

static struct state_hash hash_of_key(const struct operation *write)
{
	struct state_hash partition =
		state_hash_bytes(write->partition_length, write->partition, write->partition_length);

	return state_hash_bytes(partition.low, write->key, write->key_length);
}

static const char *attachment_suffix(const struct operation *write)
{
	struct state_hash hash = hash_of_key(write);

	return psprintf("/%016llx%016llx", (unsigned long long) hash.high, (unsigned long long) hash.low);
}

static const char *attachment_key(const Lease *lease, const struct operation *write)
{
	return psprintf("key/%s%s", lease->name, attachment_suffix(write));
}

/* No row leads from a key to its lease, because every put with a lease would have to write it. */
bool lease_find_of_key(TextArgument partition, TextArgument key, Lease *lease)
{
	uint64 revision = client_revision_of_key(partition.data, partition.length, key.data, key.length);
	const uint32 suffix_at = strlen("key/") + LEASE_NAME_LENGTH;
	char name[LEASE_NAME_LENGTH + 1];
	struct operation write;
	const char *suffix;
	size_t suffix_length;
	KvScan walk;
	LeaseRow row;
	bool found = false;

	if (revision == 0)
		return false;
	set_name(&write, partition.data, partition.length, key.data, key.length);
	suffix = attachment_suffix(&write);
	suffix_length = strlen(suffix);
	/* The lease began before the key was written, and usually just before. */
	lease_name(name, revision | LEASE_INDEXED, 0);
	lease_walk_begin(&walk, "key/", psprintf("key/%s", name), BackwardScanDirection);
	while (!found && kv_scan_next_index_entry(&walk))
		found = walk.key_length == suffix_at + suffix_length &&
				memcmp(walk.key + suffix_at, suffix, suffix_length) == 0 &&
				find_row(pnstrdup(walk.key, walk.key_length), &row) && row.revision == revision &&
				lease_find_named(pnstrdup(row.key + strlen("key/"), LEASE_NAME_LENGTH), lease);
	kv_scan_end(&walk);
	return found;
}

void lease_change_end_place(LeaseChange *change, const Lease *lease, const char *key, uint64 token)
{
	struct operation *place = lease_change_add(change, OPERATION_DELETE, key);

	lease_change_require(place, PRECONDITION_CREATE_REVISION, token);
	(void) lease_change_add(change, OPERATION_DELETE, attachment_key(lease, place));
	delete_number_row(change, token);
}

void lease_change_attach(LeaseChange *change, const Lease *lease, const struct operation *put)
{
	char *value = psprintf("%u:%.*s%.*s", put->partition_length, put->partition_length, put->partition,
						   (int) put->key_length, put->key);
	uint8 branch = put->branch; /* "put" may lie in the change, which is about to grow */
	struct operation *operation;

	operation = lease_change_add(change, OPERATION_PUT, attachment_key(lease, put));
	operation->branch = branch;
	lease_change_set_value(operation, value, (uint32) strlen(value));
}

static bool attaches_new_key(const struct operation *operation, const char *prefix)
{
	return operation_type(operation)->stores &&
		   is_leases_partition(operation->partition, operation->partition_length) &&
		   strncmp(operation->key, prefix, strlen(prefix)) == 0 &&
		   client_revision_of_key(operation->partition, operation->partition_length, operation->key,
								  operation->key_length) == 0;
}

/* If "is_exact" is false, this counts index entries without visiting the table.  The result is an upper bound, as it includes dead rows. */
static uint32 count_attachments(const Lease *lease, bool is_exact)
{
	KvScan walk;
	uint32 n = 0;

	begin_keys(&walk, lease->name);
	while (is_exact ? kv_scan_next(&walk) : kv_scan_next_index_entry(&walk))
		n++;
	kv_scan_end(&walk);
	return n;
}

/* Returns whether the change adds rows of keys to the lease, and more than it has room for. */
static bool exceeds_keys_limit(const LeaseChange *change, const Lease *lease)
{
	const char *prefix = psprintf("key/%s/", lease->name);
	uint32 n = 0;
	bool exceeds;

	PushActiveSnapshot(GetLatestSnapshot());
	for (uint32 i = 0; i < change->n && n <= KEYS_MAX; i++)
		n += attaches_new_key(&change->operations[i], prefix);
	exceeds = n > 0 && n + count_attachments(lease, false) > KEYS_MAX &&
			  n + count_attachments(lease, true) > KEYS_MAX;
	PopActiveSnapshot();
	return exceeds;
}

/*
 * Deletes the rows of keys that have left the lease, or any lease for NULL, and returns whether there were any.  This is a command of
 * its own, because it must have no effect if one of the keys is attached again meanwhile, and that is no reason for the caller's
 * command to fail.
 */
static bool forget_detached_keys(const Lease *lease)
{
	LeaseChange change = {0};
	TextArgument partition;
	TextArgument key;
	KvScan walk;
	LeaseRow row;

	(void) client_wait_for_read(READ_LINEARIZABLE);
	PushActiveSnapshot(GetLatestSnapshot());
	if (lease != NULL)
		begin_keys(&walk, lease->name);
	else
		lease_walk_begin(&walk, "key/", "key0", ForwardScanDirection);
	while (change.n < KEYS_FORGOTTEN_MAX && lease_walk_next(&walk, &row))
		if (!read_attachment(&row, &partition, &key))
			lease_change_require(lease_change_add(&change, OPERATION_DELETE, row.key), PRECONDITION_REVISION,
								 row.revision);
	kv_scan_end(&walk);
	PopActiveSnapshot();
	if (change.n > 0)
		command_submit_preparatory(change.operations, change.n);
	return change.n > 0;
}

void leases_forget_detached_keys(void)
{
	for (int i = 0; i < FORGETTING_COMMANDS_MAX && forget_detached_keys(NULL); i++)
		CHECK_FOR_INTERRUPTS();
}

void lease_change_check_keys(const LeaseChange *change, const Lease *lease)
{
	for (bool may_shrink = true; exceeds_keys_limit(change, lease); may_shrink = forget_detached_keys(lease))
		if (!may_shrink)
			ereport(ERROR,
					(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
					 errmsg("too many keys are attached to lease %llu", (unsigned long long) lease->number),
					 errdetail("The limit is %d.", KEYS_MAX),
					 errhint("Attach further keys to another lease.")));
}

void lease_change_append(LeaseChange *change, const struct operation *operation)
{
	*add_operation(change, operation->kind) = *operation;
}

static ClientResult submit(const LeaseChange *change, const char *request_id, uint32 request_id_length)
{
	if (change->is_exempt)
		return command_submit(change->operations, change->n, request_id, request_id_length);
	return command_submit_checked(change->operations, change->n, request_id, request_id_length);
}

ClientResult lease_change_submit(const LeaseChange *change)
{
	return submit(change, "", 0);
}

/* ---------------------------------------------------------------- request ids */

/* All versions must compute the same digest. */
#define LEASE_DIGEST_SEED 8

LeaseRequest lease_request(const char *id, uint32 length, const char *asked)
{
	LeaseRequest request = {.id = id, .length = length};

	state_hash_to_bytes(state_hash_bytes(LEASE_DIGEST_SEED, asked, (uint32) strlen(asked)),
						(uint8 *) request.digest);
	return request;
}

static struct operation statement_of(const LeaseRequest *request)
{
	return (struct operation){.kind = OPERATION_STATEMENT,
							  .value_kind = VALUE_TEXT,
							  .key = request->digest,
							  .key_length = STATEMENT_DIGEST_BYTES};
}

bool lease_request_is_done(const LeaseRequest *request, ClientResult *result)
{
	struct operation statement = statement_of(request);

	return request->length > 0 && client_is_remembered(&statement, 1, request->id, request->length, result);
}

ClientResult lease_change_submit_once(LeaseChange *change, const LeaseRequest *request)
{
	struct operation statement = statement_of(request);

	if (request->length > 0)
		lease_change_append(change, &statement);
	return submit(change, request->id, request->length);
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
	applied = client_applied_revision();
	if (look(number, lease))
		return true;
	if (number <= applied)
		return false;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	return look(number, lease);
}

void lease_look_up_many(Lease *leases, uint32 n)
{
	uint64 applied = client_applied_revision();

	client_require_database();
	if (n > 0 && leases[n - 1].number > applied)
		(void) client_wait_for_read(READ_LINEARIZABLE);
	PushActiveSnapshot(GetLatestSnapshot());
	find_many(leases, n);
	PopActiveSnapshot();
}

/* K10: nobody can get ahead of a holder, so the check only has to prove that its place still exists. */
static bool is_waiting(TextArgument lock, uint64 token)
{
	if (lease_predecessor(lock, token) == NULL)
		return false;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	return lease_predecessor(lock, token) != NULL;
}

/* For a lease that has ended or is still waiting, the check is of a row that never exists. */
bool lease_set_check(struct operation *operation, uint64 number, const char *lock, uint32 lock_length,
					 Lease *lease)
{
	bool found = number != 0 && lease_look_up(number, lease) &&
				 (lock_length == 0 || !is_waiting((TextArgument){lock, lock_length}, number));
	const char *name = found ? lease->name : "";
	char *key = palloc(LEASE_KEY_MAX);
	uint32 length = lock_length > 0 ? lease_lock_key(key, lock, lock_length, name) : lease_key(key, name);

	if (found && lock_length == 0 && lease->token != 0)
		length = lease_number_key(key, lease->token);
	operation->kind = OPERATION_CHECK;
	set_name(operation, LEASES_PARTITION, strlen(LEASES_PARTITION), key, length);
	lease_change_require(operation, PRECONDITION_CREATE_REVISION, Max(number, 1));
	return found;
}

/* ---------------------------------------------------------------- transactions with leases */

static int compare_leases(const void *left, const void *right)
{
	uint64 a = ((const LeasedPut *) left)->lease;
	uint64 b = ((const LeasedPut *) right)->lease;

	return (a > b) - (a < b);
}

static bool is_in_any_range(const List *ranges, const struct operation *put)
{
	ListCell *cell;

	foreach (cell, ranges)
		if (operation_covers_key(lfirst(cell), put->partition, put->partition_length, put->key,
								 put->key_length))
			return true;
	return false;
}

/*
 * Returns for each operation whether a later one writes its key.  All writes of a command have one revision, so the later one would not take
 * the key off the lease by itself.
 */
static bool *find_overwritten(const struct operation *operations, uint32 n)
{
	HASHCTL control = {.keysize = sizeof(struct state_hash),
					   .entrysize = sizeof(struct state_hash),
					   .hcxt = CurrentMemoryContext};
	HTAB *keys = hash_create("written keys", n, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	bool *is_overwritten = palloc0(n * sizeof(bool));
	List *ranges = NIL;

	for (uint32 i = n; i-- > 0;)
	{
		const struct operation *write = &operations[i];
		struct state_hash name;

		CHECK_FOR_INTERRUPTS();
		if (write->branch != BRANCH_THEN || !operation_type(write)->writes)
			continue;
		if (!operation_is_on_one_key(write))
		{
			ranges = lappend(ranges, unconstify(struct operation *, write));
			continue;
		}
		name = hash_of_key(write);
		(void) hash_search(keys, &name, HASH_ENTER, &is_overwritten[i]);
		is_overwritten[i] |= is_in_any_range(ranges, write);
	}
	hash_destroy(keys);
	return is_overwritten;
}

/* For puts of one lease. */
static void add_lease(LeaseChange *change, const struct operation *operations, const bool *is_overwritten,
					  const LeasedPut *puts, uint32 n_puts)
{
	struct operation check = {0};
	Lease lease;
	bool found = lease_set_check(&check, puts[0].lease, "", 0, &lease);
	uint32 first;

	lease_change_append(change, &check);
	if (!found)
		return;
	lease_check_privileges(&lease);
	lease_change_use(change, &lease, BRANCH_THEN);
	first = change->n;
	for (uint32 i = 0; i < n_puts; i++)
		if (!is_overwritten[puts[i].place])
			lease_change_attach(change, &lease, &operations[puts[i].place]);
	lease_change_check_keys(&(LeaseChange){.operations = change->operations + first, .n = change->n - first},
							&lease);
}

ClientResult lease_submit_transaction(const struct operation *operations, uint32 n_operations,
									  LeasedPut *puts, uint32 n_puts, const LeaseRequest *request)
{
	LeaseChange change = {0};
	ClientResult first = {0};
	const bool *is_overwritten;

	/* A remembered result can contain values.  With shards, it can be in parts, which only the router puts together. */
	client_require_preloaded();
	(void) privileges_check_command(operations, n_operations, request->length > 0);
	if (shard_state() == NULL && lease_request_is_done(request, &first))
		return first;
	for (uint32 i = 0; i < n_operations; i++)
	{
		client_check_partition(&operations[i]);
		lease_change_append(&change, &operations[i]);
	}
	is_overwritten = find_overwritten(operations, n_operations);
	qsort(puts, n_puts, sizeof(LeasedPut), compare_leases);
	for (uint32 from = 0, to = 0; from < n_puts; from = to)
	{
		while (to < n_puts && puts[to].lease == puts[from].lease)
			to++;
		add_lease(&change, operations, is_overwritten, &puts[from], to - from);
	}
	/* K11: with an else branch, the answer "no" is remembered too. */
	if (request->length > 0)
		lease_change_add(&change, OPERATION_GET, LEASES_BEGUN)->branch = BRANCH_ELSE;
	return lease_change_submit_once(&change, request);
}
