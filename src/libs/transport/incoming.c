/*
 * incoming.c - what a socket has to say: frames are read, and go to the handshake, the host, or a stream.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "libs/transport/internal.h"

/* What one event reads at most, for the other peers' sake. */
#define READ_BYTES (1u << 20)
/* A stream's, which has time. */
#define STREAM_READ_BYTES (256u << 10)

/* A stream's frames are its bytes, each by itself.  False: the frame must wait. */
static bool take_stream_frame(struct connection *c, const struct frame *frame)
{
	if (frame->flags != (FRAME_BULK | FRAME_WHOLE))
	{
		connection_close(c, false, "sent an unexpected frame on a snapshot connection");
		return true;
	}
	if (stream_take(c, frame->payload, frame->length))
		return true;
	c->paused = true;
	connection_watch(c, c->wants_write);
	return false;
}

static void take_message(struct connection *c, const uint8_t *bytes, uint64_t length, bool bulk)
{
	if (length > 0 && (bytes[0] == WIRE_LINKS || bytes[0] == WIRE_RELAYED))
		relay_take(c, bytes, length, bulk);
	else
		messages_take(c, c->peer, bytes, length);
}

/* False: a stream's frame that must wait. */
static bool take_frame(struct connection *c, const struct frame *frame)
{
	const uint8_t *message;
	uint64_t length;

	if (frame->flags & FRAME_HANDSHAKE)
	{
		admission_frame(c, frame);
		return true;
	}
	if (c->state != CONNECTION_OPEN)
	{
		connection_close(c, false, "sent a message before completing the handshake");
		return true;
	}
	if (frame->flags & FRAME_PING)
		return true;
	if (c->stream != NULL)
		return take_stream_frame(c, frame);
	if (!(frame->flags & FRAME_BULK))
	{
		take_message(c, frame->payload, frame->length, false);
		return true;
	}
	switch (frame_assemble(&c->assembly, frame, TRANSPORT_MAX_MESSAGE_BYTES, &message, &length))
	{
		case FRAME_OK:
			take_message(c, message, length, true);
			/* A large message is rare; its memory isn't kept. */
			if (c->assembly.capacity > CONNECTION_FIRST_BYTES * 8)
				frame_assembly_clear(&c->assembly);
			break;
		case FRAME_INCOMPLETE:
			break;
		case FRAME_BAD:
			connection_close(c, false, "sent out-of-order frames or an oversized message");
			break;
		case FRAME_MEMORY:
			connection_close(c, false, "out of memory for an incoming message");
			break;
	}
	return true;
}

static uint32_t max_payload(const struct connection *c)
{
	return c->state == CONNECTION_OPEN ? FRAME_PAYLOAD_MAX : HANDSHAKE_PAYLOAD_MAX;
}

/* Takes all whole frames that have come.  *needed: what the next one takes. */
static void take_frames(struct connection *c, size_t *needed)
{
	size_t at = 0;

	*needed = 0;
	while (c->state != CONNECTION_DEAD && c->state != CONNECTION_CLOSING)
	{
		struct frame frame;
		enum frame_result result = frame_parse(c->in + at, c->in_length - at, max_payload(c), &frame, needed);

		if (result == FRAME_INCOMPLETE)
			break;
		if (result == FRAME_BAD)
		{
			if (c->state != CONNECTION_OPEN && !c->dialed)
			{
				c->t->refused++;
				transport_log_limited(c->t, &c->t->strangers,
									  "refused a connection from %s: not a paxoskv handshake", c->where);
			}
			connection_close(c, false, "sent an invalid or corrupt frame");
			return;
		}
		if (!take_frame(c, &frame))
			break;
		at += *needed;
	}
	if (at > c->in_length)
		at = c->in_length; /* lingering: what came is thrown away */
	memmove(c->in, c->in + at, c->in_length - at);
	c->in_length -= at;
}

/* Reads once.  False: nothing more is to be read now. */
static bool read_once(struct connection *c, uint64_t *budget)
{
	size_t room = c->in_capacity - c->in_length;
	ssize_t got = connection_receive(c, c->in + c->in_length, room, *budget > 0);

	if (got < 0)
	{
		if (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR)
			connection_failed(c, errno);
		return false;
	}
	if (got == 0)
	{
		char reason[TRANSPORT_ERROR_MAX];

		snprintf(reason, sizeof(reason), "%s closed the connection", c->where);
		connection_close(c, true, reason);
		return false;
	}
	c->received_ms = c->t->now_ms;
	if (c->peer != NULL)
		c->peer->status.bytes_received += (uint64_t) got;
	if (c->state != CONNECTION_CLOSING)
		c->in_length += (size_t) got;
	*budget -= *budget < (uint64_t) got ? *budget : (uint64_t) got;
	/* A short read says nothing of what TLS still holds, and no event announces that. */
	return c->tls != NULL || ((size_t) got == room && *budget > 0);
}

static void read_all(struct connection *c)
{
	uint64_t budget = READ_BYTES;
	bool more = true;

	if (c->stream != NULL)
		budget = STREAM_READ_BYTES;
	while (more && c->state != CONNECTION_DEAD)
	{
		size_t needed;

		more = read_once(c, &budget);
		if (c->state == CONNECTION_DEAD)
			return;
		take_frames(c, &needed);
		if (c->paused)
			return;
		if (c->state != CONNECTION_OPEN || needed <= c->in_capacity)
			continue;
		/* A frame above what buffers begin with: at most FRAME_PAYLOAD_MAX, frame_parse() saw to it. */
		uint8_t *in = realloc(c->in, needed);

		if (in == NULL)
		{
			connection_close(c, false, "out of memory for an incoming frame");
			return;
		}
		c->in = in;
		c->in_capacity = needed;
	}
}

/* Goes on with what a paused stream left. */
static void resume(struct connection *c)
{
	size_t needed;

	if (!c->paused)
		return;
	c->paused = false;
	c->received_ms = c->t->now_ms;
	take_frames(c, &needed);
	if (!c->paused && c->state != CONNECTION_DEAD)
		connection_watch(c, c->wants_write);
	if (!c->paused && c->state != CONNECTION_DEAD && c->tls != NULL)
		read_all(c);
}

void incoming_resume_streams(struct transport *t)
{
	for (int i = 0; i < TRANSPORT_STREAMS; i++)
	{
		struct stream *s = &t->streams[i];

		if (!s->resume)
			continue;
		s->resume = false;
		if (s->connection != NULL && s->connection->state == CONNECTION_OPEN)
			resume(s->connection);
	}
}

/* The dialed socket is connected, or failed to be. */
static void finish_connecting(struct connection *c)
{
	int error = 0;
	socklen_t length = sizeof(error);

	if (getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &error, &length) != 0)
		error = errno;
	if (error != 0)
	{
		connection_failed(c, error);
		return;
	}
	c->deadline_ms = c->t->now_ms + c->t->options.handshake_timeout_ms;
	secure_begin(c);
}

void incoming_event(struct connection *c, uint32_t events)
{
	if (c->state == CONNECTION_CONNECTING)
	{
		if (events & (EPOLLOUT | EPOLLERR | EPOLLHUP))
			finish_connecting(c);
		if (c->state == CONNECTION_CONNECTING)
			return;
	}
	if (events & EPOLLOUT)
		connection_flush(c);
	if (c->state == CONNECTION_SECURING && (events & (EPOLLIN | EPOLLERR | EPOLLHUP)))
		secure_continue(c);
	if (c->state == CONNECTION_SECURING)
		return;
	if (c->paused && (events & (EPOLLERR | EPOLLHUP)))
		connection_close(c, true, "the peer closed the connection");
	if (c->state != CONNECTION_DEAD && !c->paused && (events & (EPOLLIN | EPOLLERR | EPOLLHUP)))
		read_all(c);
}
