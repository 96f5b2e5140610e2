/*
 * outcome.c - O1 to O5: what becomes of a command with a request id, and the hashes of what is remembered.
 */
#include "libs/command/outcome.h"

#include <string.h>

#include "base/bytes.h"

/* Kinds of hashed bytes; on disk by way of the state hash, so they never change. */
enum
{
	HASH_COMMAND = 1,
	HASH_REMEMBERED,
	HASH_REMEMBERED_DETAILS,
	HASH_VOID_NUMBER,
	HASH_CLOSED_SESSION
};

enum request_verdict request_judge(const struct remembered *remembered, struct state_hash digest,
								   uint64_t stamp, uint64_t newest_dropped)
{
	if (remembered == NULL)
		return stamp < newest_dropped ? REQUEST_TOO_OLD : REQUEST_EXECUTE;
	if (remembered->kind != REMEMBERED_COMMAND)
		return REQUEST_GIVEN_UP;
	if (remembered->digest.low != digest.low || remembered->digest.high != digest.high)
		return REQUEST_CONFLICT;
	return REQUEST_REPEATED;
}

bool request_voids_number(enum request_verdict verdict)
{
	return verdict != REQUEST_EXECUTE && verdict != REQUEST_REPEATED;
}

/* W14, N13: the key of the statement or answer among its operations; NULL: there is none. */
static const char *statement_digest(const struct paxos_entry *entry)
{
	struct command_reader reader;
	struct operation operation;

	if (command_open(&reader, entry) != DECODE_OK ||
		(reader.header.features & (ENTRY_FEATURE_TABLES | ENTRY_FEATURE_SHARDS)) == 0)
		return NULL;
	while (command_next(&reader, &operation) == DECODE_OK)
		if (operation_type(&operation)->answers)
			return operation.key;
	return NULL;
}

struct state_hash command_digest(const struct paxos_entry *entry)
{
	const char *statement = statement_digest(entry);
	/* behind the request id: the number of operations and the operations */
	uint32_t skip = ENTRY_HEADER_BYTES + 1 + entry->bytes[ENTRY_HEADER_BYTES];

	if (statement != NULL)
		return state_hash_from_bytes((const uint8_t *) statement);
	return state_hash_bytes(HASH_COMMAND, entry->bytes + skip, entry->length - skip);
}

enum remembered_kind fence_kind(uint64_t newest_dropped)
{
	return newest_dropped > 0 ? REMEMBERED_GIVEN_UP_UNKNOWN : REMEMBERED_GIVEN_UP;
}

/* ---------------------------------------------------------------- request IDs of shards */

/* 1 kind, 1 flags, 16 digest, 8 rows removed, 8 revision, 2 and 2 the lengths of partition and key; then these and the details */
#define ENCODED_FIXED_BYTES 38

size_t remembered_size(const struct remembered *remembered)
{
	return (size_t) ENCODED_FIXED_BYTES + remembered->partition_length + remembered->key_length +
		   remembered->details_length;
}

static uint8_t *append(uint8_t *at, const char *bytes, uint32_t length)
{
	if (length > 0)
		memcpy(at, bytes, length);
	return at + length;
}

void remembered_encode(uint8_t *bytes, const struct remembered *remembered)
{
	bytes[0] = (uint8_t) remembered->kind;
	bytes[1] = (uint8_t) (remembered->succeeded | remembered->details_lost << 1);
	state_hash_to_bytes(remembered->digest, bytes + 2);
	put_u64(bytes + 18, remembered->rows_removed);
	put_u64(bytes + 26, remembered->revision);
	put_u16(bytes + 34, (uint16_t) remembered->partition_length);
	put_u16(bytes + 36, (uint16_t) remembered->key_length);
	bytes = append(bytes + ENCODED_FIXED_BYTES, remembered->partition, remembered->partition_length);
	bytes = append(bytes, remembered->key, remembered->key_length);
	(void) append(bytes, remembered->details, remembered->details_length);
}

static bool are_whole_details(const char *details, uint32_t length)
{
	struct operation_result result;
	uint32_t at = 0;

	while (result_decode(details, length, &at, &result))
		continue;
	return at == length;
}

bool remembered_decode(const char *bytes, uint32_t length, struct remembered *remembered)
{
	const uint8_t *fixed = (const uint8_t *) bytes;

	if (length < ENCODED_FIXED_BYTES || fixed[0] < REMEMBERED_COMMAND ||
		fixed[0] > REMEMBERED_GIVEN_UP_UNKNOWN ||
		(uint32_t) get_u16(fixed + 34) + get_u16(fixed + 36) > length - ENCODED_FIXED_BYTES)
		return false;
	remembered->kind = (enum remembered_kind) fixed[0];
	remembered->succeeded = (fixed[1] & 1) != 0;
	remembered->details_lost = (fixed[1] & 2) != 0;
	remembered->digest = state_hash_from_bytes(fixed + 2);
	remembered->rows_removed = get_u64(fixed + 18);
	remembered->revision = get_u64(fixed + 26);
	remembered->partition_length = get_u16(fixed + 34);
	remembered->key_length = get_u16(fixed + 36);
	remembered->partition = bytes + ENCODED_FIXED_BYTES;
	remembered->key = remembered->partition + remembered->partition_length;
	remembered->details = remembered->key + remembered->key_length;
	remembered->details_length = (uint32_t) (bytes + length - remembered->details);
	return are_whole_details(remembered->details, remembered->details_length);
}

/* An ID that cannot be decoded still keeps its command from being applied again. */
void remembered_unpack(struct remembered *remembered)
{
	remembered->revision = remembered->slot;
	if (remembered->kind == REMEMBERED_ENCODED &&
		!remembered_decode(remembered->details, remembered->details_length, remembered))
		*remembered = (struct remembered){.kind = REMEMBERED_GIVEN_UP_UNKNOWN, .slot = remembered->slot};
}

/* ---------------------------------------------------------------- names of commands */

static char *write_number(char *at, uint64_t number)
{
	char digits[20];
	int n = 0;

	do
		digits[n++] = (char) ('0' + number % 10);
	while ((number /= 10) > 0);
	while (n > 0)
		*at++ = digits[--n];
	return at;
}

void command_name(uint64_t session, uint64_t number, char name[COMMAND_NAME_MAX])
{
	char *at = name;

	*at++ = 's';
	at = write_number(at, session);
	*at++ = '-';
	at = write_number(at, number);
	*at = '\0';
}

static const char *read_number(const char *at, const char *end, uint64_t *number)
{
	const char *begin = at;

	*number = 0;
	for (; at < end && *at >= '0' && *at <= '9'; at++)
	{
		uint64_t digit = (uint64_t) (*at - '0');

		if (*number > (UINT64_MAX - digit) / 10)
			return NULL;
		*number = *number * 10 + digit;
	}
	return at == begin || *begin == '0' ? NULL : at;
}

uint64_t session_tag_of_shard(const char *shard)
{
	uint64_t hash = state_hash_bytes(0, shard, (uint32_t) strlen(shard)).low;

	return (1 + hash % (INT64_MAX >> SESSION_TAG_SHIFT)) << SESSION_TAG_SHIFT;
}

bool parse_command_name(const char *name, uint32_t length, uint64_t *session, uint64_t *number)
{
	const char *end = name + length;
	const char *at;

	if (length == 0 || name[0] != 's')
		return false;
	at = read_number(name + 1, end, session);
	if (at == NULL || at == end || *at != '-')
		return false;
	return read_number(at + 1, end, number) == end;
}

/* ---------------------------------------------------------------- hashes */

struct state_hash remembered_hash(const struct remembered *remembered)
{
	uint8_t bytes[64 + COMMAND_REQUEST_ID_MAX];
	struct state_hash hash;

	bytes[0] = (uint8_t) remembered->kind;
	bytes[1] = (uint8_t) (remembered->succeeded | remembered->details_lost << 1);
	put_u64(bytes + 2, remembered->slot);
	put_u64(bytes + 10, remembered->digest.low);
	put_u64(bytes + 18, remembered->digest.high);
	put_u64(bytes + 26, remembered->rows_removed);
	put_u32(bytes + 34, remembered->details_length);
	memcpy(bytes + 38, remembered->request_id, remembered->request_id_length);
	hash = state_hash_bytes(HASH_REMEMBERED, bytes, 38 + remembered->request_id_length);
	/* told apart from those of other ids by the slot */
	if (remembered->details_length > 0)
		hash = state_hash_add(hash, state_hash_bytes(HASH_REMEMBERED_DETAILS ^ remembered->slot << 8,
													 remembered->details, remembered->details_length));
	return hash;
}

struct state_hash void_number_hash(uint64_t session, uint64_t number)
{
	uint8_t bytes[16];

	put_u64(bytes, session);
	put_u64(bytes + 8, number);
	return state_hash_bytes(HASH_VOID_NUMBER, bytes, sizeof(bytes));
}

struct state_hash closed_session_hash(uint64_t session, uint32_t node_id, uint64_t last_number)
{
	uint8_t bytes[20];

	put_u64(bytes, session);
	put_u64(bytes + 8, last_number);
	put_u32(bytes + 16, node_id);
	return state_hash_bytes(HASH_CLOSED_SESSION, bytes, sizeof(bytes));
}
