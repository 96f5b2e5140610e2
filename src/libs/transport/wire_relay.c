/*
 * wire_relay.c - links, and the head of a relayed message, as protobuf, and back.
 */
#include "libs/transport/wire_relay.h"

#include <string.h>

#include "base/bytes.h"
#include "libs/transport/arena.h"
#include "libs/transport/paxoskv.pb-c.h"
#include "libs/transport/wire_formation.h"

/* Unpacking what was made in good faith never takes more. */
#define ARENA_BYTES (8u << 10)

bool wire_encode_links(const struct wire_links *links, const struct paxos_id *cluster_id,
					   struct wire_encoded *out)
{
	Paxoskv__Links to = PAXOSKV__LINKS__INIT;
	Paxoskv__Link parts[PAXOS_MAX_MEMBERS];
	Paxoskv__Link *list[PAXOS_MAX_MEMBERS];

	to.cluster_id = wire_put_id(cluster_id);
	to.n_links = links->n;
	to.links = list;
	for (uint32_t i = 0; i < links->n; i++)
	{
		paxoskv__link__init(&parts[i]);
		parts[i].node_id = links->links[i].node_id;
		parts[i].store_id = wire_put_id(&links->links[i].store_id);
		parts[i].features = links->links[i].features;
		list[i] = &parts[i];
	}
	if (!wire_put_fixed(out, WIRE_LINKS, 0, paxoskv__links__get_packed_size(&to)))
		return false;
	paxoskv__links__pack(&to, out->head + WIRE_FIXED_BYTES);
	return true;
}

enum wire_result wire_decode_links(const uint8_t *bytes, uint64_t length, struct wire_links *links,
								   struct paxos_id *cluster_id)
{
	_Alignas(16) uint8_t memory[ARENA_BYTES];
	struct arena arena;
	Paxoskv__Links *from;

	if (length < WIRE_FIXED_BYTES || get_u32(bytes) != WIRE_LINKS ||
		get_u32(bytes + 4) != length - WIRE_FIXED_BYTES)
		return WIRE_MALFORMED;
	arena_init(&arena, memory, sizeof(memory));
	from = paxoskv__links__unpack(&arena.allocator, length - WIRE_FIXED_BYTES, bytes + WIRE_FIXED_BYTES);
	if (from == NULL || from->n_links > PAXOS_MAX_MEMBERS || !wire_get_id(cluster_id, &from->cluster_id))
		return WIRE_MALFORMED;
	links->n = (uint32_t) from->n_links;
	for (uint32_t i = 0; i < links->n; i++)
	{
		links->links[i].node_id = from->links[i]->node_id;
		links->links[i].features = from->links[i]->features;
		if (!wire_get_id(&links->links[i].store_id, &from->links[i]->store_id))
			return WIRE_MALFORMED;
	}
	return WIRE_OK;
}

uint32_t wire_encode_relay(const struct wire_relay *relay, uint8_t bytes[WIRE_RELAY_MAX])
{
	Paxoskv__Relay to = PAXOSKV__RELAY__INIT;
	uint32_t packed;

	to.from = relay->from;
	to.to = relay->to;
	to.cluster_id = wire_put_id(&relay->cluster_id);
	packed = (uint32_t) paxoskv__relay__pack(&to, bytes + WIRE_FIXED_BYTES); /* 30 bytes at most */
	put_u32(bytes, WIRE_RELAYED);
	put_u32(bytes + 4, packed);
	return WIRE_FIXED_BYTES + packed;
}

enum wire_result wire_decode_relay(const uint8_t *bytes, uint64_t length, struct wire_relay *relay,
								   uint64_t *inner)
{
	_Alignas(16) uint8_t memory[ARENA_BYTES];
	struct arena arena;
	Paxoskv__Relay *from;
	uint32_t packed;

	if (length < WIRE_FIXED_BYTES || get_u32(bytes) != WIRE_RELAYED)
		return WIRE_MALFORMED;
	packed = get_u32(bytes + 4);
	if (packed > length - WIRE_FIXED_BYTES)
		return WIRE_MALFORMED;
	arena_init(&arena, memory, sizeof(memory));
	from = paxoskv__relay__unpack(&arena.allocator, packed, bytes + WIRE_FIXED_BYTES);
	if (from == NULL || !wire_get_id(&relay->cluster_id, &from->cluster_id))
		return WIRE_MALFORMED;
	relay->from = from->from;
	relay->to = from->to;
	*inner = WIRE_FIXED_BYTES + (uint64_t) packed;
	return WIRE_OK;
}
