/*
 * wire_relay.h - what transports tell each other so that a message can go by way of a third node, as bytes, and back.
 */
#ifndef PAXOSKV_TRANSPORT_WIRE_RELAY_H
#define PAXOSKV_TRANSPORT_WIRE_RELAY_H

#include "libs/transport/wire.h"

/* A member that the teller is connected with. */
struct wire_link
{
	uint32_t node_id;
	struct paxos_id store_id;
	uint64_t features;
};

struct wire_links
{
	uint32_t n;
	struct wire_link links[PAXOS_MAX_MEMBERS];
};

/* What stands before a message that is passed on. */
struct wire_relay
{
	uint32_t from;
	uint32_t to;
	struct paxos_id cluster_id;
};

/* The fixed part and the protobuf part of a WIRE_RELAYED at most. */
#define WIRE_RELAY_MAX 64

bool wire_encode_links(const struct wire_links *links, const struct paxos_id *cluster_id,
					   struct wire_encoded *out);
enum wire_result wire_decode_links(const uint8_t *bytes, uint64_t length, struct wire_links *links,
								   struct paxos_id *cluster_id);

/* Returns the length; the message itself follows. */
uint32_t wire_encode_relay(const struct wire_relay *relay, uint8_t bytes[WIRE_RELAY_MAX]);

/* *inner: where in the bytes the message itself begins. */
enum wire_result wire_decode_relay(const uint8_t *bytes, uint64_t length, struct wire_relay *relay,
								   uint64_t *inner);

#endif /* PAXOSKV_TRANSPORT_WIRE_RELAY_H */
