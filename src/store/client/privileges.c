/*
 * privileges.c - checks the current user's privileges on keys (V1 to V3).
 *
 * Each backend caches what a role may do in a partition.  Apply announces a change of grants as an invalidation of paxoskv.kv, and
 * PostgreSQL announces changes of roles.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "common/hashfn.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "store/catalog/caller.h"
#include "store/catalog/predefined_roles.h"
#include "store/client/errors.h"
#include "store/client/privileges.h"

/* A larger cache is emptied. */
#define CACHED_PARTITIONS_MAX 1000
/* Names in messages are truncated to this many bytes. */
#define SHOWN_BYTES 100

typedef struct AccessKey
{
	uint64 role; /* caller_id() */
	TextArgument partition;
} AccessKey;

/* What a role may do in a partition. */
typedef struct Access
{
	AccessKey key;
	bool is_restricted;
	List *prefixes[N_PRIVILEGES]; /* TextArguments */
} Access;

static struct
{
	bool is_valid;
	Oid table;
	bool has_restrictions;
	bool restricts_all;
	uint64 role; /* that is_exempt describes */
	bool is_exempt[N_PRIVILEGES];
	MemoryContext memory;
	HTAB *partitions;
	const Access *last_used;
} cache;

/* ---------------------------------------------------------------- the cache */

/* The callbacks can run in the middle of a check, so they free nothing. */
static void on_relation_changed(Datum argument, Oid relation)
{
	if (!OidIsValid(relation) || relation == cache.table)
		cache.is_valid = false;
}

static void on_roles_changed(Datum argument, int cache_id, uint32 hash)
{
	cache.is_valid = false;
}

static uint32 hash_access_key(const void *key, Size size)
{
	const AccessKey *access = key;

	return hash_combine((uint32) access->role, hash_bytes((const unsigned char *) access->partition.data,
														  (int) access->partition.length));
}

static int compare_access_keys(const void *left, const void *right, Size size)
{
	const AccessKey *a = left;
	const AccessKey *b = right;

	return a->role != b->role ||
		   compare_bytes(a->partition.data, a->partition.length, b->partition.data, b->partition.length) != 0;
}

static void empty_cache(void)
{
	HASHCTL control = {.keysize = sizeof(AccessKey),
					   .entrysize = sizeof(Access),
					   .hash = hash_access_key,
					   .match = compare_access_keys};

	if (cache.memory == NULL)
	{
		cache.memory = AllocSetContextCreate(TopMemoryContext, "paxoskv privileges", ALLOCSET_SMALL_SIZES);
		CacheRegisterRelcacheCallback(on_relation_changed, (Datum) 0);
		CacheRegisterSyscacheCallback(AUTHOID, on_roles_changed, (Datum) 0);
		CacheRegisterSyscacheCallback(AUTHMEMROLEMEM, on_roles_changed, (Datum) 0);
		CacheRegisterSyscacheCallback(DATABASEOID, on_roles_changed, (Datum) 0); /* pg_database_owner */
	}
	cache.partitions = NULL;
	cache.last_used = NULL;
	MemoryContextReset(cache.memory);
	control.hcxt = cache.memory;
	cache.partitions = hash_create("paxoskv privileges", 16, &control,
								   HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);
}

/* Nothing announces the rows that COPY loads, into a scratch database or before a cluster has formed. */
static bool changes_are_announced(void)
{
	return paxos_shared != NULL && client_in_store_database() &&
		   (shmem_policy_use() == POLICY_PRESENT || RecoveryInProgress());
}

static void load_restrictions(void)
{
	List *first;

	cache.partitions = NULL; /* until the end, in case of an error */
	cache.is_valid = changes_are_announced();
	cache.role = 0;
	cache.table = store_find_relation("kv");
	first = policy_exists() ? policy_partitions(POLICY_RESTRICTED, 1) : NIL;
	cache.has_restrictions = first != NIL;
	cache.restricts_all = first != NIL && *(const char *) linitial(first) == '\0';
	empty_cache();
	InvalidateCatalogSnapshot(); /* the scans have used it, and it would hold back VACUUM while a watch waits */
}

static bool has_restrictions(void)
{
	if (shmem_policy_use() == POLICY_ABSENT && client_in_store_database())
		return false;
	AcceptInvalidationMessages();
	if (!cache.is_valid || cache.partitions == NULL)
		load_restrictions();
	return cache.has_restrictions;
}

static void load_exemptions(void)
{
	bool is_admin = caller_has_role(ADMIN_ROLE);
	bool reads_all = is_admin || caller_has_role("pg_read_all_data");
	bool writes_all = is_admin || caller_has_role("pg_write_all_data");

	cache.is_exempt[PRIVILEGE_READ] = reads_all;
	cache.is_exempt[PRIVILEGE_WRITE] = writes_all;
	cache.role = caller_id();
}

static bool is_exempt(KeyPrivilege privilege)
{
	if (cache.role != caller_id())
		load_exemptions();
	return cache.is_exempt[privilege];
}

bool privileges_are_limited(KeyPrivilege privilege)
{
	return !caller_is_superuser() && has_restrictions() && !is_exempt(privilege);
}

static TextArgument cached_text(const char *text)
{
	return (TextArgument){MemoryContextStrdup(cache.memory, text), (uint32) strlen(text)};
}

static void add_prefix(Access *access, KeyPrivilege privilege, const char *prefix)
{
	MemoryContext caller = MemoryContextSwitchTo(cache.memory);
	TextArgument *copy = palloc(sizeof(TextArgument));

	*copy = cached_text(prefix);
	access->prefixes[privilege] = lappend(access->prefixes[privilege], copy);
	MemoryContextSwitchTo(caller);
}

static const Access *load_access(TextArgument partition)
{
	char *name = pnstrdup(partition.data, partition.length);
	Access access = {.key = {caller_id(), cached_text(name)}};
	uint64 revision;
	ListCell *cell;

	/* The internal partitions contain the names of keys, locks and grants. */
	access.is_restricted = cache.restricts_all || is_internal_partition(partition.data, partition.length) ||
						   policy_read(policy_key(POLICY_RESTRICTED, name), &revision) != NULL;
	foreach (cell, access.is_restricted ? policy_grants(name) : NIL)
	{
		const KeyGrant *grant = lfirst(cell);

		if (strcmp(grant->role, PUBLIC_ROLE) == 0 || caller_has_role(grant->role))
			add_prefix(&access, grant->privilege, grant->prefix);
	}
	InvalidateCatalogSnapshot();
	return memcpy(hash_search(cache.partitions, &access.key, HASH_ENTER, NULL), &access, sizeof(access));
}

/* The result is valid until the next call. */
static const Access *access_to(TextArgument partition)
{
	AccessKey key = {caller_id(), partition};

	if (cache.partitions == NULL)
		load_restrictions();
	if (cache.last_used != NULL && compare_access_keys(&cache.last_used->key, &key, sizeof(key)) == 0)
		return cache.last_used;
	if (hash_get_num_entries(cache.partitions) > CACHED_PARTITIONS_MAX)
		empty_cache();
	cache.last_used = hash_search(cache.partitions, &key, HASH_FIND, NULL);
	if (cache.last_used == NULL)
		cache.last_used = load_access(partition);
	return cache.last_used;
}

bool privileges_restrict_partition(TextArgument partition)
{
	return has_restrictions() && access_to(partition)->is_restricted;
}

/* ---------------------------------------------------------------- keys and ranges */

/* Returns the shortest prefix that the role was granted and that the key begins with, or NULL. */
static const TextArgument *find_prefix(const Access *access, KeyPrivilege privilege, TextArgument key)
{
	const TextArgument *shortest = NULL;
	ListCell *cell;

	foreach (cell, access->prefixes[privilege])
	{
		const TextArgument *prefix = lfirst(cell);

		if (prefix->length <= key.length && (shortest == NULL || prefix->length < shortest->length) &&
			compare_bytes(prefix->data, prefix->length, key.data, prefix->length) == 0)
			shortest = prefix;
	}
	return shortest;
}

bool privileges_allow_key(KeyPrivilege privilege, TextArgument partition, TextArgument key)
{
	const Access *access = access_to(partition);

	return !access->is_restricted || is_exempt(privilege) || find_prefix(access, privilege, key) != NULL;
}

/* Returns the lowest key above all that begin with the prefix.  UTF8 sorts in code point order, and has no surrogates. */
static TextArgument key_after_prefix(TextArgument prefix)
{
	int last = pg_mbcliplen(prefix.data, (int) prefix.length, (int) prefix.length - 1);
	uint32 next = utf8_to_unicode((const unsigned char *) prefix.data + last) + 1;
	char *key = palloc0((Size) last + MAX_MULTIBYTE_CHAR_LEN + 1);

	memcpy(key, prefix.data, last);
	(void) unicode_to_utf8(is_utf16_surrogate_first(next) ? 0xE000 : next, (unsigned char *) key + last);
	return (TextArgument){key, (uint32) strlen(key)};
}

/* Several adjacent prefixes can cover a range together. */
bool privileges_allow_range(KeyPrivilege privilege, const KeyRange *range)
{
	const Access *access = access_to((TextArgument){range->partition, range->partition_length});
	TextArgument uncovered = {range->start, range->start_length};

	if (!access->is_restricted || is_exempt(privilege))
		return true;
	do
	{
		const TextArgument *prefix = find_prefix(access, privilege, uncovered);

		if (prefix == NULL || prefix->length == 0)
			return prefix != NULL;
		uncovered = key_after_prefix(*prefix);
	} while (range->end == NULL ||
			 compare_bytes(uncovered.data, uncovered.length, range->end, range->end_length) < 0);
	return true;
}

/* ---------------------------------------------------------------- errors */

static char *shown(const char *text, uint32 length)
{
	return pnstrdup(text, pg_mbcliplen(text, (int) length, SHOWN_BYTES));
}

static int add_grant_hint(KeyPrivilege privilege, const char *partition)
{
	return errhint("An administrator can grant it with paxos_grant(%s, '%s', %s), optionally for a prefix.",
				   quote_literal_cstr(caller_name()), privilege_names[privilege],
				   quote_literal_cstr(partition));
}

/* The operation says what was denied.  The sentence "outcome" may be empty. */
pg_noreturn static void deny(KeyPrivilege privilege, const struct operation *operation, const char *outcome)
{
	const char *partition = shown(operation->partition, operation->partition_length);
	const char *key = shown(operation->key, operation->key_length);
	const char *role = caller_name();
	const char *space = outcome[0] != '\0' ? " " : "";

	if (operation_type(operation)->scope == SCOPE_STORE)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied to clear all partitions"),
				 errdetail("Some partitions are restricted.%s%s", space, outcome),
				 errhint("Use a role with the privileges of %s.", ADMIN_ROLE)));
	if (operation_type(operation)->scope != SCOPE_KEY)
		ereport(
			ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied for a range of keys in partition \"%s\"", partition),
			 errdetail("Role \"%s\" does not have the %s privilege on the whole range.%s%s", role,
					   privilege_names[privilege], space, outcome),
			 errhint(
				 "Keep the prefix, or both ends of the range, within a prefix that the role was granted.")));
	ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					is_locks_partition(operation->partition, operation->partition_length)
						? errmsg("permission denied for lock \"%s\"", key)
						: errmsg("permission denied for key \"%s\" in partition \"%s\"", key, partition),
					errdetail("Role \"%s\" does not have the %s privilege on it.%s%s", role,
							  privilege_names[privilege], space, outcome),
					add_grant_hint(privilege, partition)));
}

static struct operation operation_on(enum operation_kind kind, TextArgument partition, TextArgument key)
{
	return (struct operation){.kind = (uint8) kind,
							  .partition = partition.data,
							  .partition_length = (uint16) partition.length,
							  .key = key.data,
							  .key_length = key.length};
}

/* ---------------------------------------------------------------- reads */

/* Like pg_hba.conf, the shared configuration can have passwords.  So it needs no restriction to be hidden. */
bool privileges_hide_key(TextArgument partition, TextArgument key)
{
	struct operation get = operation_on(OPERATION_GET, partition, key);

	return is_own_key_with_prefix(&get, CONFIGURATION_PREFIX) && !caller_is_superuser() &&
		   !caller_has_role(ADMIN_ROLE) && !caller_has_role("pg_read_all_data");
}

static void check_not_hidden(TextArgument partition, TextArgument key)
{
	if (privileges_hide_key(partition, key))
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
						errmsg("permission denied for the keys of the shared configuration"),
						errhint("Leave out the prefix \"%s\" of partition \"%s\".", CONFIGURATION_PREFIX,
								MEMBERS_PARTITION)));
}

bool privileges_hide_configuration(void)
{
	return privileges_hide_key((TextArgument){MEMBERS_PARTITION, strlen(MEMBERS_PARTITION)},
							   (TextArgument){CONFIGURATION_PREFIX, strlen(CONFIGURATION_PREFIX)}) &&
		   policy_partitions(CONFIGURATION_PREFIX, 1) != NIL;
}

static bool has_configuration(const KeyRange *range)
{
	static const char first[] = CONFIGURATION_PREFIX;
	static const char last[] = CONFIGURATION_PREFIX "~";

	return is_members_partition(range->partition, range->partition_length) &&
		   compare_bytes(range->start, range->start_length, last, strlen(last)) < 0 &&
		   (range->end == NULL || compare_bytes(range->end, range->end_length, first, strlen(first)) > 0);
}

void privileges_check_read(TextArgument partition, TextArgument key)
{
	struct operation get;

	check_not_hidden(partition, key);
	if (!privileges_are_limited(PRIVILEGE_READ) || privileges_allow_key(PRIVILEGE_READ, partition, key))
		return;
	get = operation_on(OPERATION_GET, partition, key);
	deny(PRIVILEGE_READ, &get, "");
}

void privileges_check_range(const KeyRange *range)
{
	struct operation any_range;

	if (has_configuration(range) && privileges_hide_configuration())
		check_not_hidden((TextArgument){range->partition, range->partition_length},
						 (TextArgument){CONFIGURATION_PREFIX, strlen(CONFIGURATION_PREFIX)});
	if (!privileges_are_limited(PRIVILEGE_READ) || privileges_allow_range(PRIVILEGE_READ, range))
		return;
	any_range =
		operation_on(OPERATION_DELETE_RANGE, (TextArgument){range->partition, range->partition_length},
					 (TextArgument){"", 0});
	deny(PRIVILEGE_READ, &any_range, "");
}

/* ---------------------------------------------------------------- commands */

/* Returns whether a privilege is missing, and sets *missing to it.  Only a value needs the read privilege to be compared. */
static bool lacks_privilege(const struct operation *operation, KeyPrivilege *missing)
{
	TextArgument partition = {operation->partition, operation->partition_length};
	TextArgument key = {operation->key, operation->key_length};
	KeyRange range;

	*missing = PRIVILEGE_READ;
	if ((operation_type(operation)->reads || operation_compares_value(operation)) &&
		!privileges_allow_key(PRIVILEGE_READ, partition, key))
		return true;
	if (!operation_type(operation)->writes)
		return !privileges_allow_key(PRIVILEGE_READ, partition, key) &&
			   !privileges_allow_key(PRIVILEGE_WRITE, partition, key);
	*missing = PRIVILEGE_WRITE;
	if (operation_type(operation)->scope == SCOPE_KEY)
		return !privileges_allow_key(PRIVILEGE_WRITE, partition, key);
	if (operation_type(operation)->scope == SCOPE_STORE)
		return !is_exempt(PRIVILEGE_WRITE);
	range = key_range_of_operation(operation);
	return !privileges_allow_range(PRIVILEGE_WRITE, &range);
}

/*
 * Users cannot write to the internal partitions, but paxos_txn() can read them.  Whether a lease exists is no secret, and the key
 * that such a check names cannot be guessed.
 */
static bool reads_internal_key(const struct operation *operation)
{
	if (operation_type(operation)->writes || !operation_is_of_keys(operation))
		return false;
	return !is_leases_partition(operation->partition, operation->partition_length) ||
		   (operation->precondition != PRECONDITION_CREATE_REVISION &&
			compare_bytes(operation->key, operation->key_length, LEASES_BEGUN, strlen(LEASES_BEGUN)) != 0);
}

static bool find_denied(const struct operation *operations, uint32 n_operations, struct operation *denied,
						KeyPrivilege *missing)
{
	if (caller_is_superuser() || !has_restrictions())
		return false;
	for (uint32 i = 0; i < n_operations; i++)
	{
		*denied = operations[i];
		if ((policy_governs(&operations[i], denied) || reads_internal_key(denied)) &&
			lacks_privilege(denied, missing))
			return true;
	}
	return false;
}

/* The revision is read before the check, so the check sees at least what was applied by then. */
static uint64 current_stamp(void)
{
	uint64 applied = client_applied_revision();

	pg_read_barrier();
	return Max(applied, 1);
}

uint64 privileges_check_command(const struct operation *operations, uint32 n_operations, bool has_request_id)
{
	uint64 stamp = current_stamp();
	struct operation denied;
	KeyPrivilege missing;

	for (const struct operation *next = operations; next < operations + n_operations; next++)
		check_not_hidden((TextArgument){next->partition, next->partition_length},
						 (TextArgument){next->key, next->key_length});
	if (!find_denied(operations, n_operations, &denied, &missing))
		return stamp;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	stamp = current_stamp();
	if (find_denied(operations, n_operations, &denied, &missing))
		deny(missing, &denied, client_explain_refusal(has_request_id ? REFUSED_ATTEMPT : REFUSED_COMMAND));
	return stamp;
}

void privileges_check_lock(TextArgument name)
{
	struct operation put =
		operation_on(OPERATION_PUT, (TextArgument){LOCKS_PARTITION, strlen(LOCKS_PARTITION)}, name);

	client_require_preloaded();
	(void) privileges_check_command(&put, 1, false);
}
