/*
 * wire.c - struct paxos_message and its protobuf part, and the entries behind it.
 *
 * Layout: kind (1 byte), zero (1), entries (2), length of the protobuf part (4), that part, the entries'
 * lengths (4 each), the entries' bytes.  Every count and length is checked before it is used.
 */
#include "libs/transport/wire.h"

#include <string.h>

#include "libs/transport/arena.h"
#include "base/bytes.h"
#include "paxos/message_fields.h"
#include "libs/transport/paxoskv.pb-c.h"
#include "libs/transport/wire_formation.h"
#include "libs/transport/wire_state.h"

ProtobufCBinaryData wire_put_id(const struct paxos_id *id)
{
	ProtobufCBinaryData data = {0, NULL};

	if (!paxos_id_is_none(id))
	{
		data.len = sizeof(id->bytes);
		data.data = (uint8_t *) id->bytes;
	}
	return data;
}

bool wire_get_id(struct paxos_id *id, const ProtobufCBinaryData *data)
{
	*id = (struct paxos_id){{0}};
	if (data->len == 0)
		return true;
	if (data->len != sizeof(id->bytes))
		return false;
	memcpy(id->bytes, data->data, sizeof(id->bytes));
	return true;
}

bool wire_put_fixed(struct wire_encoded *out, enum wire_kind kind, uint32_t n_entries, size_t packed)
{
	if (packed > WIRE_PROTOBUF_MAX)
		return false;
	out->head[0] = (uint8_t) kind;
	out->head[1] = 0;
	put_u16(out->head + 2, (uint16_t) n_entries);
	put_u32(out->head + 4, (uint32_t) packed);
	out->head_length = WIRE_FIXED_BYTES + (uint32_t) packed;
	out->length = out->head_length;
	return true;
}

/* ---------------------------------------------------------------- encode */

/* A ballot of zeros is left out. */
static Paxoskv__Ballot *put_ballot(Paxoskv__Ballot *to, struct paxos_ballot from)
{
	if (from.round == 0 && from.priority == 0 && from.node_id == 0)
		return NULL;
	paxoskv__ballot__init(to);
	to->round = from.round;
	to->priority = from.priority;
	to->node_id = from.node_id;
	return to;
}

static Paxoskv__Damage *put_damage(Paxoskv__Damage *to, Paxoskv__Ballot *named,
								   const struct paxos_damage *from)
{
	if (from == NULL)
		return NULL;
	paxoskv__damage__init(to);
	to->damaged = from->damaged;
	to->doubtful = from->doubtful;
	to->named_ballot = put_ballot(named, from->named_ballot);
	to->named_slot = from->named_slot;
	to->lowest_written = from->lowest_written;
	to->repairing = from->repairing;
	to->lost_slot = from->lost_slot;
	return protobuf_c_message_get_packed_size(&to->base) == 0 ? NULL : to;
}

static void put_fields(Paxoskv__Head *head, const struct paxos_message *m)
{
	struct paxos_holders *holders = message_field((struct paxos_message *) m, FIELD_HOLDERS);

	head->type = (uint32_t) m->type;
	head->from = m->from;
	head->to = m->to;
	head->epoch = m->epoch;
	head->run = m->run;
	head->sequence = message_number(m, FIELD_SEQUENCE);
	head->slot = message_number(m, FIELD_SLOT);
	head->base_slot = message_number(m, FIELD_BASE);
	head->end = message_number(m, FIELD_END);
	head->first_slot = message_number(m, FIELD_FIRST_SLOT);
	head->chosen = message_number(m, FIELD_CHOSEN);
	head->applied = message_number(m, FIELD_APPLIED);
	head->bytes = message_number(m, FIELD_BYTES);
	head->named_run = message_number(m, FIELD_NAMED_RUN);
	head->content = message_flag(m, FIELD_CONTENT);
	head->accepting = message_flag(m, FIELD_ACCEPTING);
	head->ready = message_flag(m, FIELD_READY);
	head->leader_only = message_flag(m, FIELD_LEADER_ONLY);
	head->all_voters = message_flag(m, FIELD_ALL_VOTERS);
	head->read_leases = message_flag(m, FIELD_READ_LEASES);
	if (holders != NULL)
	{
		head->n_holders = holders->n;
		head->holders = holders->runs;
	}
}

bool wire_encode_message(const struct paxos_message *message, const struct paxos_id *cluster_id,
						 struct wire_encoded *out)
{
	Paxoskv__Head head = PAXOSKV__HEAD__INIT;
	Paxoskv__Damage damage;
	Paxoskv__Ballot ballots[4];

	if (message->type < PAXOS_HEARTBEAT || message->type >= PAXOS_MESSAGE_TYPES ||
		message->n_entries > PAXOS_MAX_BATCH)
		return false;
	put_fields(&head, message);
	head.cluster_id = wire_put_id(cluster_id);
	head.ballot = put_ballot(&ballots[0], message->ballot);
	head.followed = put_ballot(&ballots[1], message_ballot(message, FIELD_FOLLOWED));
	head.accepted = put_ballot(&ballots[2], message_ballot(message, FIELD_ACCEPTED));
	head.damage =
		put_damage(&damage, &ballots[3], message_field((struct paxos_message *) message, FIELD_DAMAGE));
	if (!wire_put_fixed(out, WIRE_MESSAGE, message->n_entries, paxoskv__head__get_packed_size(&head)))
		return false;
	paxoskv__head__pack(&head, out->head + WIRE_FIXED_BYTES);
	for (uint32_t i = 0; i < message->n_entries; i++)
	{
		if (message->entries[i].length > PAXOS_MAX_ENTRY_BYTES)
			return false;
		put_u32(out->head + out->head_length, message->entries[i].length);
		out->head_length += 4;
		out->length += 4 + (uint64_t) message->entries[i].length;
	}
	return true;
}

bool wire_encode_pulse(const struct term_pulse *pulse, const struct paxos_id *cluster_id,
					   struct wire_encoded *out)
{
	Paxoskv__Pulse to = PAXOSKV__PULSE__INIT;

	to.from = pulse->from;
	to.to = pulse->to;
	to.cluster_id = wire_put_id(cluster_id);
	to.epoch = pulse->epoch;
	to.term = pulse->term;
	to.reading_ms = pulse->reading_ms;
	to.is_echo = pulse->is_echo;
	if (!wire_put_fixed(out, WIRE_PULSE, 0, paxoskv__pulse__get_packed_size(&to)))
		return false;
	paxoskv__pulse__pack(&to, out->head + WIRE_FIXED_BYTES);
	return true;
}

/* ---------------------------------------------------------------- decode */

static struct paxos_ballot get_ballot(const Paxoskv__Ballot *from)
{
	struct paxos_ballot ballot = {0};

	if (from != NULL)
	{
		ballot.round = from->round;
		ballot.priority = from->priority;
		ballot.node_id = from->node_id;
	}
	return ballot;
}

static void get_damage(struct paxos_damage *to, const Paxoskv__Damage *from)
{
	if (to == NULL || from == NULL)
		return;
	to->damaged = from->damaged;
	to->doubtful = from->doubtful;
	to->named_ballot = get_ballot(from->named_ballot);
	to->named_slot = from->named_slot;
	to->lowest_written = from->lowest_written;
	to->repairing = from->repairing;
	to->lost_slot = from->lost_slot;
}

static void get_holders(struct paxos_holders *to, const Paxoskv__Head *head)
{
	for (size_t i = 0; to != NULL && i < head->n_holders; i++)
		to->runs[to->n++] = head->holders[i];
}

/* What the type doesn't carry is passed over. */
static void get_fields(struct paxos_message *m, const Paxoskv__Head *head)
{
	m->type = (enum paxos_message_type) head->type;
	m->from = head->from;
	m->to = head->to;
	m->epoch = head->epoch;
	m->run = head->run;
	m->ballot = get_ballot(head->ballot);
	message_set_number(m, FIELD_SEQUENCE, head->sequence);
	message_set_number(m, FIELD_SLOT, head->slot);
	message_set_number(m, FIELD_BASE, head->base_slot);
	message_set_number(m, FIELD_END, head->end);
	message_set_number(m, FIELD_FIRST_SLOT, head->first_slot);
	message_set_number(m, FIELD_CHOSEN, head->chosen);
	message_set_number(m, FIELD_APPLIED, head->applied);
	message_set_number(m, FIELD_BYTES, head->bytes);
	message_set_number(m, FIELD_NAMED_RUN, head->named_run);
	message_set_flag(m, FIELD_CONTENT, head->content);
	message_set_flag(m, FIELD_ACCEPTING, head->accepting);
	message_set_flag(m, FIELD_READY, head->ready);
	message_set_flag(m, FIELD_LEADER_ONLY, head->leader_only);
	message_set_flag(m, FIELD_ALL_VOTERS, head->all_voters);
	message_set_flag(m, FIELD_READ_LEASES, head->read_leases);
	message_set_ballot(m, FIELD_FOLLOWED, get_ballot(head->followed));
	message_set_ballot(m, FIELD_ACCEPTED, get_ballot(head->accepted));
	get_damage(message_field(m, FIELD_DAMAGE), head->damage);
	get_holders(message_field(m, FIELD_HOLDERS), head);
}

static enum wire_result get_head(struct wire_decoded *d, const uint8_t *bytes, uint32_t length)
{
	struct arena arena;
	Paxoskv__Head *head;

	arena_init(&arena, d->arena, sizeof(d->arena));
	head = paxoskv__head__unpack(&arena.allocator, length, bytes);
	if (head == NULL || !wire_get_id(&d->cluster_id, &head->cluster_id) ||
		head->n_holders > PAXOS_MAX_MEMBERS)
		return WIRE_MALFORMED;
	if (head->type < PAXOS_HEARTBEAT || head->type >= PAXOS_MESSAGE_TYPES)
		return WIRE_UNKNOWN;
	memset(&d->message, 0, sizeof(d->message));
	get_fields(&d->message, head);
	return WIRE_OK;
}

static enum wire_result get_pulse(struct wire_decoded *d, const uint8_t *bytes, uint32_t length)
{
	struct arena arena;
	Paxoskv__Pulse *from;

	arena_init(&arena, d->arena, sizeof(d->arena));
	from = paxoskv__pulse__unpack(&arena.allocator, length, bytes);
	if (from == NULL || !wire_get_id(&d->cluster_id, &from->cluster_id))
		return WIRE_MALFORMED;
	memset(&d->pulse, 0, sizeof(d->pulse));
	d->pulse.from = from->from;
	d->pulse.to = from->to;
	d->pulse.epoch = from->epoch;
	d->pulse.term = from->term;
	d->pulse.reading_ms = from->reading_ms;
	d->pulse.is_echo = from->is_echo;
	return WIRE_OK;
}

static bool carries_entries(enum paxos_message_type type)
{
	return type == PAXOS_ACCEPT || type == PAXOS_SYNC || type == PAXOS_CHUNK || type == PAXOS_FORWARD ||
		   type == PAXOS_REPAIR || type == PAXOS_HISTORY;
}

/* The tail: lengths, then bytes, and nothing behind them. */
static bool get_entries(struct wire_decoded *d, const uint8_t *tail, uint64_t left, uint32_t n_entries)
{
	const uint8_t *bytes;

	if (n_entries > 0 && !carries_entries(d->message.type))
		return false;
	if ((uint64_t) n_entries * 4 > left)
		return false;
	left -= (uint64_t) n_entries * 4;
	bytes = tail + (uint64_t) n_entries * 4;
	for (uint32_t i = 0; i < n_entries; i++)
	{
		uint32_t length = get_u32(tail + (uint64_t) i * 4);

		if (length > PAXOS_MAX_ENTRY_BYTES || length > left)
			return false;
		d->entries[i].bytes = bytes;
		d->entries[i].length = length;
		bytes += length;
		left -= length;
	}
	d->message.n_entries = n_entries;
	d->message.entries = n_entries > 0 ? d->entries : NULL;
	return left == 0;
}

enum wire_result wire_decode(const uint8_t *bytes, uint64_t length, struct wire_decoded *d)
{
	uint32_t n_entries;
	uint32_t packed;
	const uint8_t *tail;
	enum wire_result result;

	if (length < WIRE_FIXED_BYTES)
		return WIRE_MALFORMED;
	if ((bytes[0] < WIRE_MESSAGE || bytes[0] > WIRE_STATE) && bytes[0] != WIRE_PULSE)
		return WIRE_UNKNOWN;
	n_entries = get_u16(bytes + 2);
	packed = get_u32(bytes + 4);
	if (bytes[1] != 0 || n_entries > PAXOS_MAX_BATCH || packed > WIRE_PROTOBUF_MAX ||
		packed > length - WIRE_FIXED_BYTES)
		return WIRE_MALFORMED;
	d->kind = (enum wire_kind) bytes[0];
	tail = bytes + WIRE_FIXED_BYTES + packed;
	if (d->kind != WIRE_MESSAGE && (n_entries != 0 || packed != length - WIRE_FIXED_BYTES))
		return WIRE_MALFORMED;
	if (d->kind == WIRE_FORMATION)
		return wire_decode_formation(bytes + WIRE_FIXED_BYTES, packed, d);
	if (d->kind == WIRE_STATE)
		return wire_decode_state(bytes + WIRE_FIXED_BYTES, packed, d);
	if (d->kind == WIRE_PULSE)
		return get_pulse(d, bytes + WIRE_FIXED_BYTES, packed);
	result = get_head(d, bytes + WIRE_FIXED_BYTES, packed);
	if (result != WIRE_OK)
		return result;
	return get_entries(d, tail, length - WIRE_FIXED_BYTES - packed, n_entries) ? WIRE_OK : WIRE_MALFORMED;
}
