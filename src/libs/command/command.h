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
 *		 1	value kind (enum operation_value_kind), plus 128 if the operation has a TTL
 *		 1	precondition kind (enum operation_precondition)
 *		 1	branch (enum operation_branch)
 *		 2	length of the partition	  4  length of the key	  4  length of the value
 *		 4	length of the precondition's operand
 *		 partition, key, value, operand
 *		 8	only with a TTL (cluster version 6): its milliseconds, plus 2^63 if a running TTL is kept
 *
 * Commands on replicated tables, which a log of release 0.7.0 can contain, have the header's feature ENTRY_FEATURE_TABLES.  There the
 * partition is the table's name, and rows and keys are bytes as row.h has them.  Commands of table format 2 (W22) also have
 * ENTRY_FEATURE_TABLES_2; operation_is_of_format_2() says which operations need it.
 *
 * Decoding checks every length before it is believed.  An unknown kind of anything is DECODE_UNKNOWN:
 * apply stops there with a message and never skips it (T4).
 */
#ifndef PAXOSKV_COMMAND_COMMAND_H
#define PAXOSKV_COMMAND_COMMAND_H

#include "libs/command/operation.h"
#include "paxos/control.h"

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
/* Adds ENTRY_FEATURE_SHARING to an encoded command.  Its digest stays the same. */
void command_set_sharing(uint8_t *bytes, uint32_t length);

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

/* X7: returns the cluster version that the operation needs, or 0, and sets *feature to what needs it. */
uint32_t operation_version(const struct operation *operation, const char **feature);

/* T4: checks a whole entry of any kind, as apply would; *what says in words what is wrong or unknown. */
enum decode_result entry_check(const struct paxos_entry *entry, const char **what);

/* Whether the entry is a command that only the table engines of 0.7.0 can apply. */
bool entry_needs_engine(const struct paxos_entry *entry);

#endif /* PAXOSKV_COMMAND_COMMAND_H */
