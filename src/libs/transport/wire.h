/*
 * wire.h - the messages of the core, of formation and of state comparison, and pulses, as bytes, and back (docs/internals/wire.md).
 *
 * A message is a fixed head of 8 bytes, a protobuf part, and the entries as raw bytes, which are neither
 * copied nor looked into here.  Pure; decoding uses only the memory that it is given, whatever it reads.
 */
#ifndef PAXOSKV_TRANSPORT_WIRE_H
#define PAXOSKV_TRANSPORT_WIRE_H

#include "libs/command/term_lease.h"
#include "paxos/formation.h"
#include "paxos/paxos.h"
#include "libs/transport/state_message.h"

#define WIRE_FIXED_BYTES 8 /* its kind first */
/* The largest protobuf part that is made or taken. */
#define WIRE_PROTOBUF_MAX (16u << 10)
#define WIRE_HEAD_MAX (WIRE_FIXED_BYTES + WIRE_PROTOBUF_MAX + PAXOS_MAX_BATCH * 4)
/* What unpacking may use; a part with too many unknown fields doesn't fit and is malformed. */
#define WIRE_ARENA_BYTES (64u << 10)

enum wire_kind
{
	WIRE_MESSAGE = 1,
	WIRE_FORMATION = 2,
	WIRE_STATE = 3,
	/* of the transport itself: wire_relay.h */
	WIRE_LINKS = 4,
	WIRE_RELAYED = 5,
	/* of the host again */
	WIRE_PULSE = 6
};

enum wire_result
{
	WIRE_OK,
	WIRE_MALFORMED,
	WIRE_UNKNOWN /* a kind or type that a later version may have: the message is passed over */
};

/* An encoded message: the head, then the bytes of all entries, one after the other. */
struct wire_encoded
{
	uint32_t head_length;
	uint64_t length; /* all of it */
	uint8_t head[WIRE_HEAD_MAX];
};

/* A decoded message, and the memory that it lies in beside the bytes that it was read from. */
struct wire_decoded
{
	enum wire_kind kind;
	struct paxos_id cluster_id; /* all but WIRE_FORMATION */
	struct paxos_message message;
	struct formation_message formation;
	struct state_message state;
	struct term_pulse pulse;
	struct paxos_entry entries[PAXOS_MAX_BATCH];
	_Alignas(16) uint8_t arena[WIRE_ARENA_BYTES];
};

/*
 * Encodes all but the entries' bytes.  False: not a message that can be sent (type, too many entries, an
 * entry above PAXOS_MAX_ENTRY_BYTES).
 */
bool wire_encode_message(const struct paxos_message *message, const struct paxos_id *cluster_id,
						 struct wire_encoded *out);
bool wire_encode_formation(const struct formation_message *message, struct wire_encoded *out);
bool wire_encode_state(const struct state_message *message, const struct paxos_id *cluster_id,
					   struct wire_encoded *out);
bool wire_encode_pulse(const struct term_pulse *pulse, const struct paxos_id *cluster_id,
					   struct wire_encoded *out);

/* Decodes a whole message; d->message.entries point into bytes. */
enum wire_result wire_decode(const uint8_t *bytes, uint64_t length, struct wire_decoded *d);

#endif /* PAXOSKV_TRANSPORT_WIRE_H */
