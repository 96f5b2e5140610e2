/*
 * control.c - the entries by which consensus speaks of itself, to bytes and back.
 */
#include "paxos/control.h"

#include <string.h>

#include "base/bytes.h"
#include "paxos/formation.h"

#define OPEN_SESSION_BODY_BYTES (OPEN_SESSION_ENTRY_BYTES - ENTRY_HEADER_BYTES)
/* Session, number, length of the request id. */
#define FENCE_FIXED_BYTES 17

_Static_assert(OPEN_SESSION_BODY_BYTES == 4 + 16 + 8 + 8, "an OpenSession's fields fill its body");

void open_session_encode(uint8_t *bytes, const struct open_session *open, int64_t origin_time_us)
{
	struct entry_header header = {
		.version = ENTRY_VERSION,
		.kind = ENTRY_OPEN_SESSION,
		.body_length = OPEN_SESSION_BODY_BYTES,
		.origin_time_us = origin_time_us,
		.node_id = open->node_id,
	};
	uint8_t *body = bytes + ENTRY_HEADER_BYTES;

	entry_encode_header(bytes, &header);
	put_u32(body, open->node_id);
	memcpy(body + 4, open->store_id.bytes, sizeof(open->store_id.bytes));
	put_u64(body + 20, open->run);
	put_u64(body + 28, open->nonce);
}

static enum decode_result open_session_get(const struct paxos_entry *entry, struct open_session *open,
										   const char **what)
{
	struct entry_header header;
	const uint8_t *body = NULL;
	enum decode_result result = entry_check_header(entry, &header, what);

	if (result != DECODE_OK)
		return result;
	if (header.kind != ENTRY_OPEN_SESSION)
		return decode_unknown(what, "the entry does not open a session");
	if (header.body_length != OPEN_SESSION_BODY_BYTES)
		return decode_malformed(what, "a session-opening entry has the wrong length");
	if (header.session != 0 || header.number != 0)
		return decode_malformed(what, "a session-opening entry has a session or command number");
	body = entry->bytes + ENTRY_HEADER_BYTES;
	open->node_id = get_u32(body);
	memcpy(open->store_id.bytes, body + 4, sizeof(open->store_id.bytes));
	open->run = get_u64(body + 20);
	open->nonce = get_u64(body + 28);
	return DECODE_OK;
}

enum decode_result open_session_decode(const struct paxos_entry *entry, struct open_session *open)
{
	const char *what;

	return open_session_get(entry, open, &what);
}

size_t fence_size(uint32_t request_id_length)
{
	return (size_t) ENTRY_HEADER_BYTES + FENCE_FIXED_BYTES + request_id_length;
}

void fence_encode(uint8_t *bytes, uint32_t node_id, int64_t origin_time_us, const struct fence *fence)
{
	struct entry_header header = {
		.version = ENTRY_VERSION,
		.kind = ENTRY_FENCE,
		.body_length = FENCE_FIXED_BYTES + fence->request_id_length,
		.origin_time_us = origin_time_us,
		.node_id = node_id,
	};
	uint8_t *body = bytes + ENTRY_HEADER_BYTES;

	entry_encode_header(bytes, &header);
	put_u64(body, fence->session);
	put_u64(body + 8, fence->number);
	body[16] = (uint8_t) fence->request_id_length;
	if (fence->request_id_length > 0)
		memcpy(body + FENCE_FIXED_BYTES, fence->request_id, fence->request_id_length);
}

static enum decode_result fence_get(const struct paxos_entry *entry, struct fence *fence, const char **what)
{
	struct entry_header header;
	const uint8_t *body = NULL;
	enum decode_result result = entry_check_header(entry, &header, what);

	if (result != DECODE_OK)
		return result;
	if (header.kind != ENTRY_FENCE)
		return decode_unknown(what, "the entry is not a fence");
	body = entry->bytes + ENTRY_HEADER_BYTES;
	if (header.body_length < FENCE_FIXED_BYTES || header.body_length - FENCE_FIXED_BYTES != body[16])
		return decode_malformed(what, "the fence's length does not match its request ID");
	fence->session = get_u64(body);
	fence->number = get_u64(body + 8);
	fence->request_id = (const char *) body + FENCE_FIXED_BYTES;
	fence->request_id_length = body[16];
	if ((fence->session != 0) == (fence->request_id_length != 0) ||
		(fence->session != 0) != (fence->number != 0))
		return decode_malformed(what, "the fence must have either a number or a request ID");
	return DECODE_OK;
}

enum decode_result fence_decode(const struct paxos_entry *entry, struct fence *fence)
{
	const char *what;

	return fence_get(entry, fence, &what);
}

_Static_assert(ENTRY_HEADER_BYTES + CONFIG_BYTES_MAX <= STOP_SIGN_BYTES_MAX,
			   "a stop sign holds any configuration");

uint32_t stop_sign_encode(uint8_t bytes[STOP_SIGN_BYTES_MAX], uint32_t node_id,
						  const struct paxos_config *next)
{
	struct entry_header header = {
		.version = ENTRY_VERSION,
		.kind = ENTRY_STOP_SIGN,
		.body_length =
			config_encode(next, bytes + ENTRY_HEADER_BYTES, STOP_SIGN_BYTES_MAX - ENTRY_HEADER_BYTES),
		.node_id = node_id,
	};

	entry_encode_header(bytes, &header);
	return ENTRY_HEADER_BYTES + header.body_length;
}

static enum decode_result stop_sign_get(const struct paxos_entry *entry, struct paxos_config *next,
										const char **what)
{
	struct entry_header header;
	enum decode_result result = entry_check_header(entry, &header, what);

	if (result != DECODE_OK)
		return result;
	if (header.kind != ENTRY_STOP_SIGN)
		return decode_unknown(what, "the entry is not a stop sign");
	if (!config_decode(next, entry->bytes + ENTRY_HEADER_BYTES, header.body_length))
		return decode_unknown(
			what, "the stop sign has a configuration that this version of paxoskv does not support");
	return DECODE_OK;
}

enum decode_result stop_sign_decode(const struct paxos_entry *entry, struct paxos_config *next)
{
	const char *what;

	return stop_sign_get(entry, next, &what);
}

void noop_encode(uint8_t *bytes, uint32_t node_id)
{
	struct entry_header header = {
		.version = ENTRY_VERSION,
		.kind = ENTRY_NOOP,
		.node_id = node_id,
	};

	entry_encode_header(bytes, &header);
}

enum decode_result control_check(const struct paxos_entry *entry, const struct entry_header *header,
								 const char **what)
{
	struct open_session open;
	struct fence fence;
	struct paxos_config next;

	switch (header->kind)
	{
		case ENTRY_NOOP:
			if (header->body_length != 0 || header->session != 0 || header->number != 0)
				return decode_malformed(what, "a no-op has a body or a number");
			return DECODE_OK;
		case ENTRY_OPEN_SESSION:
			return open_session_get(entry, &open, what);
		case ENTRY_STOP_SIGN:
			return stop_sign_get(entry, &next, what);
		case ENTRY_FENCE:
			return fence_get(entry, &fence, what);
		default:
			return decode_unknown(what,
								  "the entry is of a kind that this version of paxoskv does not support");
	}
}
