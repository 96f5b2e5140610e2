/*
 * policy_rows.h - names and reads the rows that hold privileges and quotas; command/policy.h has their format.
 *
 * All reads see the latest state, whatever the transaction's snapshot.  Results are allocated in the current memory context.
 */
#ifndef PAXOSKV_CATALOG_POLICY_ROWS_H
#define PAXOSKV_CATALOG_POLICY_ROWS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "libs/command/policy.h"

#define PUBLIC_ROLE "public"

typedef enum KeyPrivilege
{
	PRIVILEGE_READ,
	PRIVILEGE_WRITE,
	N_PRIVILEGES
} KeyPrivilege;

extern const char *const privilege_names[N_PRIVILEGES];

typedef struct KeyGrant
{
	const char *partition;
	KeyPrivilege privilege;
	const char *role;
	const char *prefix;
} KeyGrant;

/* A partition's usage, or its limits. */
typedef struct Usage
{
	int64 keys;
	int64 bytes;
} Usage;

#define UNLIMITED (-1)

/* Returns the key of a partition's row; "kind" is POLICY_RESTRICTED, POLICY_QUOTA or POLICY_USAGE. */
extern char *policy_key(const char *kind, const char *partition);
extern char *policy_grant_key(const KeyGrant *grant);
/* Returns the prefix of the keys of all grants on a partition. */
extern char *policy_grants_prefix(const char *partition);

/* Returns an operation on a key of MEMBERS_PARTITION that points to the given strings.  The value is NULL except for a put. */
extern struct operation policy_operation(enum operation_kind kind, const char *key, const char *value);

extern char *usage_to_text(Usage usage);
extern Usage usage_from_text(const char *text, uint32 length);

/* Returns the value of a key of MEMBERS_PARTITION and sets its revision, or returns NULL and sets 0. */
extern char *policy_read(const char *key, uint64 *revision);
/* Returns whether a policy was ever set.  Raises 0A000 if its format is unknown. */
extern bool policy_exists(void);
/* Returns the names of the partitions that have a row of that kind, but no more than max_count unless that is 0. */
extern List *policy_partitions(const char *kind, int max_count);
/* Returns the KeyGrants on a partition, or on all partitions for NULL. */
extern List *policy_grants(const char *partition);

/* Makes all backends, also those of standbys, forget the privileges that they have cached once this transaction commits. */
extern void policy_invalidate(void);

#endif /* PAXOSKV_CATALOG_POLICY_ROWS_H */
