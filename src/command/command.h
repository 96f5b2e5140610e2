/*
 * command.h - the body of a command: its operations.
 *
 * All integers are little-endian.
 *
 * ENTRY_COMMAND:
 *	 1	length of the request id (0: none), then its bytes
 *	 2	number of operations (>= 1), each:
 *		 4	length of what follows of this operation
 *		 1	kind (enum operation_kind)
 *		 1	value kind (enum operation_value_kind)
 *		 1	precondition kind (enum operation_precondition)
 *		 1	branch (enum operation_branch)
 *		 2	length of the partition	  4  length of the key	  4  length of the value
 *		 4	length of the precondition's operand
 *		 partition, key, value, operand
 *
 * Commands on replicated tables (section W of docs/internals/protocol.md) have the header's feature ENTRY_FEATURE_TABLES.  There the
 * partition is the table's name, and rows and keys are bytes as row.h has them.  Commands of table format 2 (W22) also have
 * ENTRY_FEATURE_TABLES_2; operation_is_of_format_2() says which operations need it.
 *
 * Decoding checks every length before it is believed.  An unknown kind of anything is DECODE_UNKNOWN:
 * apply stops there with a message and never skips it (T4).
 */
#ifndef PAXOSKV_COMMAND_COMMAND_H
#define PAXOSKV_COMMAND_COMMAND_H

#include "paxos/control.h"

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
	OPERATION_RAISE = 26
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
	COMPARE_GREATER = 4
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
#define PRECONDITION_BASE_SLOT_AT 8
#define PRECONDITION_BASE_FLAGS_AT 16
#define BASE_SKIPS_FOREIGN_KEYS 1u /* the origin ran with session_replication_role = replica */
#define SEQUENCE_NUMBER_BYTES 8
/* Of an OPERATION_STATEMENT. */
#define STATEMENT_DIGEST_BYTES 16

/* Partition and key together. */
#define COMMAND_KEY_BYTES_MAX 1024
#define COMMAND_REQUEST_ID_MAX 255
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
};

/* Whether it deletes a range or a prefix of keys.  Only nodes with FEATURE_POLICIES can apply it. */
static inline bool operation_is_range_delete(const struct operation *operation)
{
	return operation->kind == OPERATION_DELETE_RANGE || operation->kind == OPERATION_DELETE_PREFIX;
}

/* Whether it is one on replicated tables. */
static inline bool operation_is_of_tables(const struct operation *operation)
{
	return (operation->kind >= OPERATION_ROW_INSERT && operation->kind < OPERATION_STEPS) ||
		   operation->precondition >= PRECONDITION_ROW;
}

static inline bool operation_is_of_shards(const struct operation *operation)
{
	return operation->kind >= OPERATION_REQUIRE && operation->kind <= OPERATION_RAISE;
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
	return operation->kind == OPERATION_STATEMENT || operation->kind == OPERATION_STEPS ||
				   operation->kind == OPERATION_ANSWER
			   ? FORM_BYTES
			   : FORM_TEXT;
}

static inline enum field_form operation_value_form(const struct operation *operation)
{
	if (operation->value_kind == VALUE_STEPS || operation->value_kind == VALUE_BYTES)
		return FORM_BYTES;
	return operation->value_kind == VALUE_ROW ? FORM_ROW : FORM_TEXT;
}

/* Returns the kind's name, as paxos_log() shows it. */
const char *operation_kind_name(uint8_t kind);

/* Bytes that a command needs, header included; 0: more than PAXOS_MAX_ENTRY_BYTES or another limit. */
size_t command_size(uint32_t request_id_length, const struct operation *operations, uint32_t n_operations);

/*
 * Encodes a command, header and body, into bytes (command_size() of them).  Session and number are left 0;
 * entry_set_number() fills them in.
 */
void command_encode(uint8_t *bytes, uint32_t node_id, uint64_t stamp, int64_t origin_time_us,
					const char *request_id, uint32_t request_id_length, const struct operation *operations,
					uint32_t n_operations);

/* Sets the stamp of an encoded command, even if it has no request ID (V3). */
void command_set_stamp(uint8_t *bytes, uint32_t length, uint64_t stamp);

/* Walks the operations of a command. */
struct command_reader
{
	struct entry_header header;
	const char *request_id; /* not terminated */
	uint32_t request_id_length;
	uint32_t n_operations;
	/* private */
	const uint8_t *next;
	const uint8_t *end;
	uint32_t remaining;
};

/* DECODE_OK and a reader at the first operation; also checks version, kind (COMMAND) and features. */
enum decode_result command_open(struct command_reader *reader, const struct paxos_entry *entry);
enum decode_result command_next(struct command_reader *reader, struct operation *operation);

/* T4: checks a whole entry of any kind, as apply would; *what says in words what is wrong or unknown. */
enum decode_result entry_check(const struct paxos_entry *entry, const char **what);

#endif /* PAXOSKV_COMMAND_COMMAND_H */
