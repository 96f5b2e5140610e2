/*
 * policy_rows.c - names and reads the rows that hold privileges and quotas.
 */
#include "postgres.h"

#include "utils/inval.h"

#include "pg_compat.h"
#include "store/catalog/kv_scan.h"
#include "store/catalog/policy_rows.h"

const char *const privilege_names[N_PRIVILEGES] = {[PRIVILEGE_READ] = "read", [PRIVILEGE_WRITE] = "write"};

/* ---------------------------------------------------------------- keys and values */

char *policy_key(const char *kind, const char *partition)
{
	return psprintf("%s%s", kind, partition);
}

char *policy_grants_prefix(const char *partition)
{
	return psprintf(POLICY_GRANT "%zu/%s/", strlen(partition), partition);
}

char *policy_grant_key(const KeyGrant *grant)
{
	return psprintf("%s%s/%zu/%s/%s", policy_grants_prefix(grant->partition),
					privilege_names[grant->privilege], strlen(grant->role), grant->role, grant->prefix);
}

struct operation policy_operation(enum operation_kind kind, const char *key, const char *value)
{
	return (struct operation){.kind = (uint8) kind,
							  .partition = MEMBERS_PARTITION,
							  .partition_length = sizeof(MEMBERS_PARTITION) - 1,
							  .key = key,
							  .key_length = (uint32) strlen(key),
							  .value_kind = value != NULL ? VALUE_TEXT : VALUE_NONE,
							  .value = value,
							  .value_length = value != NULL ? (uint32) strlen(value) : 0};
}

char *usage_to_text(Usage usage)
{
	return psprintf(INT64_FORMAT " " INT64_FORMAT, usage.keys, usage.bytes);
}

Usage usage_from_text(const char *text, uint32 length)
{
	char *rest = pnstrdup(text, length);
	Usage usage;

	usage.keys = strtoi64(rest, &rest, 10);
	usage.bytes = strtoi64(rest, NULL, 10);
	return usage;
}

/* ---------------------------------------------------------------- reading */

static void begin_prefix(KvScan *scan, const char *prefix)
{
	KeyRange range = key_range_of_prefix(MEMBERS_PARTITION, sizeof(MEMBERS_PARTITION) - 1, prefix,
										 (uint32) strlen(prefix));

	kv_scan_begin(scan, &range, NULL);
}

char *policy_read(const char *key, uint64 *revision)
{
	char *value = NULL;
	KvScan scan;

	*revision = 0;
	begin_prefix(&scan, key);
	if (kv_scan_next(&scan) && scan.key_length == strlen(key))
	{
		value = pnstrdup(kv_scan_value(&scan), scan.value_length);
		*revision = DatumGetUInt64(scan.columns[KV_REVISION - 1]);
	}
	kv_scan_end(&scan);
	return value;
}

bool policy_exists(void)
{
	uint64 revision;
	const char *version = policy_read(POLICY_VERSION_KEY, &revision);

	if (version != NULL && strcmp(version, POLICY_VERSION) != 0)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("privileges and quotas are stored in unsupported format \"%s\"", version),
						errhint("Upgrade paxoskv on this node.")));
	return version != NULL;
}

List *policy_partitions(const char *kind, int max_count)
{
	List *partitions = NIL;
	KvScan scan;

	begin_prefix(&scan, kind);
	while ((max_count == 0 || list_length(partitions) < max_count) && kv_scan_next(&scan))
		partitions = lappend(partitions, pnstrdup(scan.key + strlen(kind), scan.key_length - strlen(kind)));
	kv_scan_end(&scan);
	return partitions;
}

pg_noreturn static void raise_malformed_grant(void)
{
	ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("paxoskv.kv contains a malformed grant"),
					errhint("Run paxos_verify() to compare this node's data with that of the others.")));
}

/* Terminates "<length>/<name>/" in place, returns the name, and advances past it. */
static const char *take_name(char **at)
{
	char *name;
	unsigned long length = strtoul(*at, &name, 10);

	if (*name++ != '/' || length >= strlen(name))
		raise_malformed_grant();
	name[length] = '\0';
	*at = name + length + 1;
	return name;
}

static KeyPrivilege take_privilege(char **at)
{
	for (int privilege = 0; privilege < N_PRIVILEGES; privilege++)
	{
		size_t length = strlen(privilege_names[privilege]);

		if (strncmp(*at, privilege_names[privilege], length) != 0 || (*at)[length] != '/')
			continue;
		*at += length + 1;
		return (KeyPrivilege) privilege;
	}
	raise_malformed_grant();
}

List *policy_grants(const char *partition)
{
	List *grants = NIL;
	KvScan scan;

	begin_prefix(&scan, partition != NULL ? policy_grants_prefix(partition) : POLICY_GRANT);
	while (kv_scan_next(&scan))
	{
		char *at = pnstrdup(scan.key, scan.key_length) + strlen(POLICY_GRANT);
		KeyGrant *grant = palloc(sizeof(KeyGrant));

		grant->partition = take_name(&at);
		grant->privilege = take_privilege(&at);
		grant->role = take_name(&at);
		grant->prefix = at;
		grants = lappend(grants, grant);
	}
	kv_scan_end(&scan);
	return grants;
}

void policy_invalidate(void)
{
	CacheInvalidateRelcacheByRelid(store_relation_id("kv"));
}
