/*
 * messages.c - messages between hosts: encoded and queued, decoded and handed on.
 */
#include "libs/transport/internal.h"

/* This many bytes are worth a wakeup and a flush on the receiving node. */
#define CORKED_BYTES_MAX (64u << 10)

bool messages_queue(struct connection *c, uint8_t flags, const struct frame_part *parts, uint32_t n_parts)
{
	struct transport *t = c->t;
	const struct out_queue *q = &c->lanes[flags & FRAME_BULK ? LANE_BULK : LANE_CONTROL];
	uint64_t limit = flags & FRAME_BULK ? t->options.max_queue_bytes : CONTROL_QUEUE_BYTES;
	uint64_t release_ms = 0;
	uint64_t length = 0;

	for (uint32_t i = 0; i < n_parts; i++)
		length += parts[i].length;
	if (length > TRANSPORT_MAX_MESSAGE_BYTES || q->bytes > limit)
		return false;
	if (t->options.faults.delay_ms > 0)
		release_ms = t->now_ms + t->options.faults.delay_ms;
	return connection_queue(c, flags, parts, n_parts, release_ms);
}

/* Queues the encoded message and its entries.  to: whom it is for, if not for the connection's other end.  False: no room. */
static bool queue_encoded(struct connection *c, const struct peer *to, uint8_t flags,
						  const struct paxos_entry *entries, uint32_t n_entries)
{
	struct transport *t = c->t;
	struct frame_part parts[2 + PAXOS_MAX_BATCH];
	uint8_t relay[WIRE_RELAY_MAX];
	uint32_t n = 0;

	if (to != NULL && to != c->peer)
	{
		struct wire_relay head = {t->options.node_id, to->node_id, t->self.cluster_id};

		parts[n++] = (struct frame_part){relay, wire_encode_relay(&head, relay)};
	}
	parts[n++] = (struct frame_part){t->encoded.head, t->encoded.head_length};
	for (uint32_t i = 0; i < n_entries; i++)
		parts[n++] = (struct frame_part){entries[i].bytes, entries[i].length};
	return messages_queue(c, flags, parts, n);
}

void transport_send_two_runs(struct connection *c, uint32_t node_id)
{
	struct transport *t = c->t;
	struct paxos_message message = {.type = PAXOS_TWO_RUNS,
									.from = t->options.node_id,
									.to = node_id,
									.epoch = t->self.epoch,
									.run = t->options.run,
									.two_runs.run = c->handshake.hello.run};

	if (t->have_members && wire_encode_message(&message, &t->self.cluster_id, &t->encoded))
		(void) queue_encoded(c, NULL, 0, NULL, 0);
}

static bool is_bulk(enum paxos_message_type type)
{
	return type == PAXOS_ACCEPT || type == PAXOS_SYNC || type == PAXOS_CHUNK || type == PAXOS_FORWARD ||
		   type == PAXOS_REPAIR || type == PAXOS_HISTORY;
}

/* Counts what was sent, or dropped. */
static bool count_send(struct peer *p, bool sent)
{
	if (sent)
		p->status.messages_sent++;
	else
		p->status.messages_dropped++;
	return sent;
}

bool transport_send(struct transport *t, const struct paxos_message *message)
{
	struct peer *p = peer_find(t, message->to);
	struct connection *c = p != NULL ? peer_way(p, t) : NULL;

	if (p == NULL)
		return false;
	if (c == NULL || transport_chance(t, t->options.faults.drop_rate) ||
		!wire_encode_message(message, &t->self.cluster_id, &t->encoded))
		return count_send(p, false);
	return count_send(p, queue_encoded(c, p, is_bulk(message->type) ? FRAME_BULK : 0, message->entries,
									   message->n_entries));
}

bool transport_send_by(struct transport *t, const struct paxos_message *message, uint64_t due_ms)
{
	struct peer *p = due_ms > t->now_ms ? peer_find(t, message->to) : NULL;
	struct connection *c = p != NULL ? peer_way(p, t) : NULL;

	/* Messages that are already queued must not wait longer because of this one. */
	if (c != NULL && !connection_is_flushed(c) && c->corked_until_ms < due_ms)
		due_ms = c->corked_until_ms;
	if (!transport_send(t, message))
		return false;
	if (c != NULL && c->lanes[LANE_BULK].bytes < CORKED_BYTES_MAX)
		c->corked_until_ms = due_ms;
	return true;
}

bool transport_send_formation(struct transport *t, const struct formation_message *message)
{
	struct peer *p = peer_find(t, message->to);

	if (p == NULL)
		return false;
	if (p->open == NULL || !wire_encode_formation(message, &t->encoded))
		return count_send(p, false);
	return count_send(p, queue_encoded(p->open, NULL, 0, NULL, 0));
}

bool transport_send_state(struct transport *t, const struct state_message *message)
{
	struct peer *p = peer_find(t, message->to);
	struct connection *c = p != NULL ? peer_way(p, t) : NULL;

	if (p == NULL)
		return false;
	if (c == NULL || transport_chance(t, t->options.faults.drop_rate) ||
		!wire_encode_state(message, &t->self.cluster_id, &t->encoded))
		return count_send(p, false);
	return count_send(p, queue_encoded(c, p, 0, NULL, 0));
}

bool transport_send_pulse(struct transport *t, const struct term_pulse *pulse)
{
	struct peer *p = peer_find(t, pulse->to);
	struct connection *c = p != NULL ? peer_way(p, t) : NULL;

	if (p == NULL)
		return false;
	if (c == NULL || transport_chance(t, t->options.faults.drop_rate) ||
		!wire_encode_pulse(pulse, &t->self.cluster_id, &t->encoded))
		return count_send(p, false);
	return count_send(p, queue_encoded(c, p, 0, NULL, 0));
}

/* Whether a message names its sender, this node and the cluster truly.  What was passed on comes of members only. */
static bool message_belongs(const struct connection *c, const struct peer *from, const struct wire_decoded *d)
{
	const struct transport *t = c->t;

	if (d->kind == WIRE_FORMATION)
		return from == c->peer && d->formation.from == from->node_id &&
			   d->formation.to == t->options.node_id &&
			   paxos_id_equal(&d->formation.store_id, &c->handshake.hello.store_id);
	if (!(from == c->peer ? peer_is_member(from, t) : from->announced) ||
		!paxos_id_equal(&d->cluster_id, &t->self.cluster_id))
		return false;
	if (d->kind == WIRE_STATE)
		return d->state.from == from->node_id && d->state.to == t->options.node_id;
	if (d->kind == WIRE_PULSE)
		return d->pulse.from == from->node_id && d->pulse.to == t->options.node_id;
	return d->message.from == from->node_id && d->message.to == t->options.node_id;
}

/* The fault: this acceptor seems to have failed. */
static bool acceptor_fails(struct transport *t, const struct wire_decoded *d)
{
	enum paxos_message_type type = d->message.type;

	if (d->kind != WIRE_MESSAGE ||
		(type != PAXOS_PREPARE && type != PAXOS_PULL && type != PAXOS_SYNC && type != PAXOS_ACCEPT))
		return false;
	return transport_chance(t, t->options.faults.fail_rate);
}

/* False: the host says that the message is impossible. */
static bool deliver(struct transport *t, const struct wire_decoded *d)
{
	const struct transport_callbacks *callbacks = t->callbacks;

	if (d->kind == WIRE_FORMATION)
		return callbacks->on_formation(callbacks->context, &d->formation);
	if (d->kind == WIRE_MESSAGE)
		return callbacks->on_message(callbacks->context, &d->message);
	if (d->kind == WIRE_STATE && callbacks->on_state != NULL)
		callbacks->on_state(callbacks->context, &d->state);
	if (d->kind == WIRE_PULSE && callbacks->on_pulse != NULL)
		callbacks->on_pulse(callbacks->context, &d->pulse);
	return true;
}

/* Who only passed it on is not to blame. */
static void refuse(struct connection *c, struct peer *from, const char *reason)
{
	from->status.messages_refused++;
	if (from == c->peer)
		connection_close(c, false, reason);
}

void messages_take(struct connection *c, struct peer *from, const uint8_t *bytes, uint64_t length)
{
	struct transport *t = c->t;
	struct wire_decoded *d = &t->decoded;
	enum wire_result result = wire_decode(bytes, length, d);
	bool good;

	from->status.messages_received++;
	if (result == WIRE_MALFORMED)
	{
		refuse(c, from, "sent a malformed message");
		return;
	}
	/* Who has just become a member is announced before it is heard. */
	if (t->announce)
		peers_announce(t);
	if (c->state != CONNECTION_OPEN)
		return;
	if (result == WIRE_UNKNOWN || !message_belongs(c, from, d))
	{
		from->status.messages_refused++;
		return;
	}
	if (acceptor_fails(t, d))
		return;
	t->in_callback = true;
	good = deliver(t, d);
	t->in_callback = false;
	if (!good)
		refuse(c, from, "sent an invalid message");
}
