/*
 * stream.c - the connections that carry a table from one member to another (T5), beside the peers' own.
 *
 * A stream is dialed by who wants the table, with the handshake of any connection and a purpose in its hello; the
 * dialed side's hello says that it knows what that is.  From then on each frame's payload is bytes for the host.
 * Where the host has no room nothing more is read, so that TCP holds the sender back; what is queued to be sent is
 * bounded.  A stream belongs to no peer: its end is nobody's loss of connection, and a peer's loss does not end it.
 *
 * A probe is dialed like a stream, to any address, and ends with the other side's hello or refusal.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "libs/transport/internal.h"

/* Queued, beyond what the kernel has; the host gives more when there is less. */
#define STREAM_QUEUE_BYTES (256u << 10)

static struct stream *stream_of(const struct transport *t, enum transport_stream which)
{
	return (struct stream *) &t->streams[which];
}

static enum transport_stream which_is(const struct transport *t, const struct stream *s)
{
	return (enum transport_stream)(s - t->streams);
}

static bool is_open(const struct stream *s)
{
	return s->connection != NULL && s->connection->state == CONNECTION_OPEN;
}

static void set_reason(struct stream *s, const char *reason)
{
	snprintf(s->reason, sizeof(s->reason), "%s", reason != NULL ? reason : "the connection was refused");
}

static void end(struct stream *s, const char *reason)
{
	s->connection = NULL;
	s->dialing = s->opened = s->resume = false;
	s->ended = true;
	set_reason(s, reason);
}

void stream_lost(struct connection *c, const char *reason)
{
	struct stream *s = c->stream;

	c->stream = NULL;
	if (s->connection != c)
		return;
	s->connection = NULL;
	/* Another address may do: the next tick looks. */
	if (s->dialing)
		set_reason(s, reason);
	else
		end(s, reason);
}

/* ---------------------------------------------------------------- coming */

enum handshake_refusal stream_admit(struct connection *c, struct peer *p)
{
	struct transport *t = c->t;
	struct stream *s = stream_of(t, STREAM_ACCEPTED);

	if (c->dialed)
		return REFUSE_NOT;
	if (t->callbacks == NULL || t->callbacks->on_stream_open == NULL)
		return REFUSE_NO_STREAM;
	if (s->connection != NULL && s->node_id != p->node_id)
		return REFUSE_BUSY;
	/* It came back sooner than the old one's end was noticed. */
	if (s->connection != NULL)
		connection_close(s->connection, false, "the peer restarted the transfer");
	streams_announce(t);
	if (s->ended) /* the host is yet to hear of the last one */
		return REFUSE_BUSY;
	memset(s, 0, sizeof(*s));
	s->node_id = p->node_id;
	s->connection = c;
	c->stream = s;
	return REFUSE_NOT;
}

void stream_opened(struct connection *c)
{
	/* The kernel's timeout would also run while a busy receiver keeps its window full.  Pings detect a dead one. */
	unsigned int timeout = 0;

	(void) setsockopt(c->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout, sizeof(timeout));
	if (c->dialed)
		route_worked(&c->stream->route);
	c->stream->dialing = false;
	c->stream->opened = true;
	streams_announce(c->t);
}

bool stream_take(struct connection *c, const uint8_t *bytes, uint32_t length)
{
	struct transport *t = c->t;
	enum transport_stream which = which_is(t, c->stream);
	bool taken;

	/* What comes before its opening is told, or outside of a poll, waits. */
	if (t->callbacks == NULL || t->in_callback || c->stream->opened)
		return false;
	t->in_callback = true;
	taken = t->callbacks->on_stream_bytes(t->callbacks->context, which, bytes, length);
	t->in_callback = false;
	return taken;
}

/* ---------------------------------------------------------------- dialing */

/* Goes on to the first address that can be dialed; without one it ends. */
static void dial(struct transport *t, struct stream *s)
{
	const struct socket_address *address;
	char reason[TRANSPORT_ERROR_MAX];
	enum route_step step;

	while ((step = route_next(t, &s->route, &address)) == ROUTE_TRY)
	{
		struct connection *c = connection_dial(t, address, reason);

		if (c != NULL)
		{
			c->stream = s;
			s->connection = c;
			return;
		}
		set_reason(s, reason);
	}
	if (step == ROUTE_END)
	{
		snprintf(reason, sizeof(reason), "%s", s->reason);
		end(s, reason);
	}
	else if (t->now_ms >= s->give_up_ms)
		end(s, "name resolution timed out");
}

/* Its route is set. */
static void begin_dialing(struct transport *t, struct stream *s, uint32_t node_id)
{
	s->node_id = node_id;
	s->dialing = true;
	s->give_up_ms = t->now_ms + t->options.handshake_timeout_ms;
	set_reason(s, "no address is known for the node");
	dial(t, s);
}

bool transport_stream_dial(struct transport *t, uint32_t node_id)
{
	struct stream *s = stream_of(t, STREAM_DIALED);
	struct peer *p = peer_find(t, node_id);

	if (p == NULL || !peer_is_member(p, t) || s->connection != NULL || s->dialing || s->ended)
		return false;
	memset(s, 0, sizeof(*s));
	/* What is known of the way to the peer helps, but for a question and a round of its own. */
	route_copy(&s->route, &p->route);
	begin_dialing(t, s, node_id);
	return true;
}

void transport_probe(struct transport *t, uint32_t node_id, const char *address)
{
	struct stream *s = stream_of(t, STREAM_PROBE);

	transport_stream_close(t, STREAM_PROBE);
	route_set(&s->route, ROUTE_CONFIGURED, address);
	begin_dialing(t, s, node_id);
}

bool stream_is_probe(const struct connection *c)
{
	return c->stream == stream_of(c->t, STREAM_PROBE);
}

bool transport_probe_ended(struct transport *t, enum handshake_refusal *refusal)
{
	struct stream *s = stream_of(t, STREAM_PROBE);
	bool ended = s->ended;

	*refusal = s->refusal < REFUSE_MAX ? (enum handshake_refusal) s->refusal : REFUSE_NOT;
	s->ended = false;
	return ended;
}

bool transport_probe_found_node(struct transport *t)
{
	const struct stream *s = stream_of(t, STREAM_PROBE);

	return s->greeted || s->refusal != REFUSE_NOT;
}

static void take_answer(struct stream *s, const struct resolver_answer *answer)
{
	const char *address;
	int error = route_answer(&s->route, answer, &address);

	if (s->dialing && error != 0 && !route_is_known(&s->route))
	{
		char reason[TRANSPORT_ERROR_MAX];

		snprintf(reason, sizeof(reason), "could not resolve %.150s: %.60s", address, gai_strerror(error));
		set_reason(s, reason);
	}
}

void streams_answer(struct transport *t, const struct resolver_answer *answer)
{
	for (int i = 0; i < TRANSPORT_STREAMS; i++)
		take_answer(&t->streams[i], answer);
}

void streams_tick(struct transport *t)
{
	for (int i = 0; i < TRANSPORT_STREAMS; i++)
		if (t->streams[i].dialing && t->streams[i].connection == NULL)
			dial(t, &t->streams[i]);
}

uint64_t streams_deadline(const struct transport *t)
{
	uint64_t deadline = TRANSPORT_NEVER;

	for (int i = 0; i < TRANSPORT_STREAMS; i++)
	{
		const struct stream *s = &t->streams[i];

		if (s->ended || s->opened || s->resume)
			return t->now_ms;
		if (!s->dialing || s->connection != NULL)
			continue;
		if (route_deadline(&s->route) < deadline)
			deadline = route_deadline(&s->route);
		if (s->give_up_ms < deadline)
			deadline = s->give_up_ms;
	}
	return deadline;
}

/* ---------------------------------------------------------------- the host */

void streams_announce(struct transport *t)
{
	const struct transport_callbacks *to = t->callbacks;

	if (to == NULL || t->in_callback || to->on_stream_open == NULL)
		return;
	t->in_callback = true;
	for (int i = 0; i < TRANSPORT_STREAMS; i++)
	{
		struct stream *s = &t->streams[i];

		if (s->opened)
		{
			s->opened = false;
			s->resume = true;
			to->on_stream_open(to->context, (enum transport_stream) i, s->node_id);
		}
		if (s->ended && i != STREAM_PROBE)
		{
			s->ended = false;
			to->on_stream_end(to->context, (enum transport_stream) i, s->reason);
		}
	}
	t->in_callback = false;
}

bool transport_stream_must_wait(const struct transport *t)
{
	return stream_of(t, STREAM_DIALED)->refusal == REFUSE_BUSY;
}

bool transport_stream_has_room(const struct transport *t, enum transport_stream which)
{
	const struct stream *s = stream_of(t, which);

	return is_open(s) && s->connection->lanes[LANE_BULK].bytes < STREAM_QUEUE_BYTES;
}

bool transport_stream_is_sent(const struct transport *t, enum transport_stream which)
{
	const struct stream *s = stream_of(t, which);

	return !is_open(s) || connection_is_flushed(s->connection);
}

bool transport_stream_send(struct transport *t, enum transport_stream which, const uint8_t *bytes,
						   uint32_t length)
{
	struct stream *s = stream_of(t, which);
	struct frame_part part = {bytes, length};

	if (length > TRANSPORT_STREAM_PIECE || !transport_stream_has_room(t, which))
		return false;
	return connection_queue(s->connection, FRAME_BULK, &part, 1, 0);
}

void transport_stream_resume(struct transport *t, enum transport_stream which)
{
	struct stream *s = stream_of(t, which);

	/* Bytes are given to the host inside a poll only: the next one ends with them. */
	if (is_open(s) && s->connection->paused)
		s->resume = true;
}

void transport_stream_close(struct transport *t, enum transport_stream which)
{
	struct stream *s = stream_of(t, which);
	struct connection *c = s->connection;

	if (c != NULL)
	{
		c->stream = NULL;
		connection_close(c, false, NULL);
	}
	memset(s, 0, sizeof(*s));
}
