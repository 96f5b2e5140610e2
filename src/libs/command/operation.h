/*
 * operation.h - the kinds of operations, and the table of their properties.  Pure.
 *
 * Code outside of this folder should ask the table instead of naming kinds, so that a new kind needs no change there.  command.h has
 * the encoding of operations, and evaluate.h what they do to a key.
 */
#ifndef PAXOSKV_COMMAND_OPERATION_H
#define PAXOSKV_COMMAND_OPERATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum operation_kind
{
	OPERATION_PUT = 1,
	OPERATION_DELETE = 2,
	OPERATION_CLEAR = 3,     /* one partition; the key is empty */
	OPERATION_CLEAR_ALL = 4, /* all; no partition, the key is the cluster's name, which the origin checked */
	OPERATION_GET = 5,       /* the row goes into the command's result */
	OPERATION_CHECK = 6,     /* its precondition alone */
	OPERATION_DELETE_RANGE = 7,  /* key: the inclusive start; value: the exclusive end, or none */
	OPERATION_DELETE_PREFIX = 8, /* key: the prefix */
	OPERATION_INCREMENT = 9,     /* value: the decimal number to add */
	OPERATION_EXPIRE = 10, /* operand: 8 the revision from which the TTL that has run out was counted (K12) */
	/* of replicated tables */
	OPERATION_ROW_INSERT = 11, /* value: the row; no key */
	OPERATION_ROW_UPDATE = 12, /* key: the old row's; value: the new row */
	OPERATION_ROW_DELETE = 13, /* key: the row's */
	OPERATION_DEFINE =
		14, /* value: DDL, alone in its command but for checks; format 2: operand, ddl_inputs.h */
	OPERATION_STATEMENT = 15, /* with a request id: key: digest of what was asked (W14); value: the answer */
	OPERATION_SEQUENCE =
		16, /* format 2: partition: a sequence; operand: 8 a number that it has returned (W13) */
	/* of primary mode */
	OPERATION_STEPS = 17, /* key and value: see steps.h; needs ENTRY_FEATURE_STEPS */
	/* of shards: see shards.h */
	OPERATION_REQUIRE = 18,
	OPERATION_PREPARE = 19,
	OPERATION_FINISH = 20,
	OPERATION_ANSWER = 21,
	OPERATION_IMPORT = 22,
	OPERATION_PURGE = 23,
	OPERATION_RELEASE = 24,
	OPERATION_REMEMBER = 25,
	OPERATION_RAISE = 26,
	OPERATION_FAIL = 27,
	/* of leases: see leases.h */
	OPERATION_BEGIN_LEASE = 28 /* a put of the lease's row; apply adds the row of its number (K14) */
};

enum operation_value_kind
{
	VALUE_NONE = 0, /* no value: delete, clear */
	VALUE_TEXT = 1,
	VALUE_ROW = 2,
	VALUE_SQL = 3,
	VALUE_STEPS = 4,
	VALUE_BYTES = 5
};

/* condition.h says when one holds. */
enum operation_precondition
{
	PRECONDITION_NONE = 0,
	PRECONDITION_ABSENT = 1,          /* no operand */
	PRECONDITION_EXISTS = 2,          /* no operand */
	PRECONDITION_VALUE = 3,           /* operand: 1 comparison, then the bytes compared with */
	PRECONDITION_REVISION = 4,        /* operand: 1 comparison, 8 number */
	PRECONDITION_CREATE_REVISION = 5, /* likewise */
	PRECONDITION_DECIMAL = 6,         /* operand: 1 comparison, then a decimal number as text */
	/* of replicated tables */
	PRECONDITION_ROW = 7,        /* operand: 16 bytes, the old row's hash (W4) */
	PRECONDITION_DEFINITION = 8, /* of a check; operand: 8 slot of the newest definition (W10) */
	PRECONDITION_TABLE = 9       /* of a check; operand: 8 slot: the table has not changed since */
};

enum operation_comparison
{
	COMPARE_EQUAL = 1,
	COMPARE_NOT_EQUAL = 2,
	COMPARE_LESS = 3,
	COMPARE_GREATER = 4,
	COMPARE_AT_MOST = 5,
	COMPARE_AT_LEAST = 6
};

/* A command succeeds if all preconditions of its operations hold before it; they stand in branch 0 only. */
enum operation_branch
{
	BRANCH_ALWAYS = 0, /* with no precondition anywhere, always; else if the command succeeds */
	BRANCH_THEN = 1,   /* if it succeeds */
	BRANCH_ELSE = 2    /* if it does not */
};

#define PRECONDITION_NUMBER_BYTES 9
#define PRECONDITION_SLOT_BYTES 8
#define PRECONDITION_ROW_BYTES 16
/*
 * In format 2 the operand of PRECONDITION_DEFINITION goes on with 8 the slot that the origin had applied while it held the
 * command's rows locked (W4), and 1 flags.
 */
#define PRECONDITION_BASE_BYTES 17
#define PRECONDITION_BASE_FLAGS_AT 16
#define BASE_SKIPS_FOREIGN_KEYS 1u /* the origin ran with session_replication_role = replica */
#define SEQUENCE_NUMBER_BYTES 8
#define EXPIRE_OPERAND_BYTES 8
/* Of an OPERATION_STATEMENT. */
#define STATEMENT_DIGEST_BYTES 16

/* Partition and key together. */
#define COMMAND_KEY_BYTES_MAX 1024
#define COMMAND_REQUEST_ID_MAX 255
/* The longest TTL of a key or a lease is 100 years. */
#define TTL_MS_MAX (UINT64_C(100) * 366 * 86400000)
#define COMMAND_OPERATIONS_MAX 65535

/* One operation; its pointers lie in the caller's or the entry's bytes. */
struct operation
{
	uint8_t kind;
	uint8_t value_kind;
	uint8_t precondition;
	uint8_t branch;
	uint16_t partition_length;
	uint32_t key_length;
	uint32_t value_length;
	uint32_t operand_length;
	const char *partition;
	const char *key;
	const char *value;
	const char *operand;
	/* Only an operation that stores a value has these.  An increment keeps a running TTL in any case. */
	uint64_t ttl_ms; /* 0 if the key is not to expire */
	bool keeps_ttl;  /* ttl_ms only applies if the key has no TTL yet */
};

/* ---------------------------------------------------------------- the table */

enum operation_family
{
	FAMILY_UNKNOWN, /* of every number that is not a kind; command_next() rejects those */
	FAMILY_KEYS,
	FAMILY_TABLES,
	FAMILY_STEPS,
	FAMILY_SHARDS
};

/* Which keys of the store an operation names. */
enum operation_scope
{
	SCOPE_NONE,
	SCOPE_KEY,
	SCOPE_RANGE, /* from its key up to its value, or to the end of the partition if it has none */
	SCOPE_PREFIX,
	SCOPE_PARTITION,
	SCOPE_STORE
};

struct operation_type
{
	const char *name; /* as paxos_log() and paxos_txn() show it */
	uint8_t family;
	uint8_t scope;
	bool is_condition; /* it has only a precondition, and is never executed */
	bool reads;        /* its result has the key's value */
	bool writes;       /* it changes keys or tables */
	bool stores;       /* it has a value, and its key exists afterwards */
	bool computes;     /* the new value depends on the old one, so it can fail */
	bool answers;      /* its key is the digest of a call, and its value goes into the command's result */
	bool is_internal;  /* paxos_txn() does not offer it */
	uint8_t version;   /* X7: the cluster version that it needs, or 0 if every supported peer knows it */
};

extern const struct operation_type operation_types[UINT8_MAX + 1];

static inline const struct operation_type *operation_type(const struct operation *operation)
{
	return &operation_types[operation->kind];
}

/* A check belongs to the family of its precondition. */
static inline bool operation_is_of_tables(const struct operation *operation)
{
	return operation_type(operation)->family == FAMILY_TABLES || operation->precondition >= PRECONDITION_ROW;
}

static inline bool operation_is_of_keys(const struct operation *operation)
{
	return operation_type(operation)->family == FAMILY_KEYS && operation->precondition < PRECONDITION_ROW;
}

static inline bool operation_is_of_shards(const struct operation *operation)
{
	return operation_type(operation)->family == FAMILY_SHARDS;
}

/* These are the operations that evaluate() defines.  Only they can wait for COMMIT, or be prepared in another shard. */
static inline bool operation_is_on_one_key(const struct operation *operation)
{
	return operation_is_of_keys(operation) && operation_type(operation)->scope == SCOPE_KEY;
}

static inline bool operation_is_range_delete(const struct operation *operation)
{
	uint8_t scope = operation_type(operation)->scope;

	return (scope == SCOPE_RANGE || scope == SCOPE_PREFIX) && operation_is_of_keys(operation);
}

static inline bool operation_is_clear(const struct operation *operation)
{
	return operation_type(operation)->scope == SCOPE_PARTITION ||
		   operation_type(operation)->scope == SCOPE_STORE;
}

static inline bool operation_only_reads(const struct operation *operation)
{
	return operation_type(operation)->reads && !operation_type(operation)->writes;
}

static inline bool operation_can_fail(const struct operation *operation)
{
	return operation_type(operation)->computes || operation->kind == OPERATION_FAIL;
}

static inline bool operation_has_ttl(const struct operation *operation)
{
	return operation->ttl_ms != 0 || operation->keeps_ttl;
}

static inline bool operation_compares_value(const struct operation *operation)
{
	return operation->precondition == PRECONDITION_VALUE || operation->precondition == PRECONDITION_DECIMAL;
}

/* Whether the key gets the operation's own value, whatever it had before. */
static inline bool operation_overwrites(const struct operation *operation)
{
	return operation_type(operation)->stores && !operation_type(operation)->computes;
}

/* Whether the operation overwrites its key unconditionally.  Such a write has no result of its own. */
static inline bool operation_is_plain_write(const struct operation *operation)
{
	return operation_overwrites(operation) && operation->precondition == PRECONDITION_NONE &&
		   operation->branch == BRANCH_ALWAYS;
}

static inline bool operation_is_of_format_2(const struct operation *operation)
{
	return operation->kind == OPERATION_SEQUENCE ||
		   (operation->kind == OPERATION_DEFINE && operation->operand_length > 0) ||
		   (operation->precondition == PRECONDITION_DEFINITION &&
			operation->operand_length == PRECONDITION_BASE_BYTES);
}

/* What the bytes of a key or a value are. */
enum field_form
{
	FORM_TEXT, /* UTF8 */
	FORM_ROW,  /* command/row.h: each column is UTF8 */
	FORM_BYTES
};

static inline enum field_form operation_key_form(const struct operation *operation)
{
	if (operation->precondition == PRECONDITION_ROW)
		return FORM_ROW;
	return operation_type(operation)->answers || operation->kind == OPERATION_STEPS ? FORM_BYTES : FORM_TEXT;
}

static inline enum field_form operation_value_form(const struct operation *operation)
{
	if (operation->value_kind == VALUE_STEPS || operation->value_kind == VALUE_BYTES)
		return FORM_BYTES;
	return operation->value_kind == VALUE_ROW ? FORM_ROW : FORM_TEXT;
}

/* Returns the kind's name, as paxos_log() shows it. */
const char *operation_kind_name(uint8_t kind);

/* ---------------------------------------------------------------- the keys that an operation covers */

/* The keys of a partition from "start" up to but excluding "end". */
struct key_range
{
	const char *partition;
	uint32_t partition_length;
	const char *start;
	uint32_t start_length;
	const char *end; /* NULL if there is no upper bound; not necessarily valid UTF8 */
	uint32_t end_length;
};

/* For a range, a prefix or a partition.  The end of a prefix is written to "buffer", which needs key_length + 1 bytes. */
struct key_range operation_range(const struct operation *operation, char *buffer);

bool key_range_contains(const struct key_range *range, const char *partition, uint32_t partition_length,
						const char *key, uint32_t key_length);

/* Whether the operation names a key of the range, whatever its scope.  It may be true for an empty range. */
bool operation_meets_range(const struct operation *operation, const struct key_range *range);

/* Whether the operation names this key of that partition, whatever its scope. */
bool operation_covers_key(const struct operation *operation, const char *partition, uint32_t partition_length,
						  const char *key, uint32_t key_length);

/* Compares bytewise, as keys and values are ordered. */
int compare_bytes(const char *a, uint32_t a_length, const char *b, uint32_t b_length);

#endif /* PAXOSKV_COMMAND_OPERATION_H */
