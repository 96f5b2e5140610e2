/*
 * connection.c - one socket: from its first attempt to its end, and what waits to leave.
 *
 * Queued messages are laid out as frames once; a flush hands all that may leave to one sendmsg().  A
 * message of the bulk lane that is half sent is left at the end of its present frame when control messages
 * wait.  The kernel is kept from taking much more than it can send (TCP_NOTSENT_LOWAT), or a heartbeat
 * would stand behind megabytes there.  Where TLS is spoken no more is encrypted before all of that has left.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libs/transport/internal.h"

#define NOTSENT_BYTES (128u << 10)
#define MAX_IOVECS 64
/* What one flush sends at most, for the other peers' sake. */
#define FLUSH_BYTES (1u << 20)

static void set_options(int fd, uint32_t idle_timeout_ms)
{
	int one = 1;
	unsigned int lowat = NOTSENT_BYTES;
	unsigned int timeout = idle_timeout_ms;

	/* Each only makes things faster or sooner; none is needed. */
	(void) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	(void) setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &lowat, sizeof(lowat));
	(void) setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout, sizeof(timeout));
}

static bool watch(struct connection *c, int operation, bool write)
{
	struct epoll_event event = {.events = (c->paused ? 0u : EPOLLIN) | (write ? EPOLLOUT : 0u),
								.data.ptr = c};

	c->wants_write = write;
	return epoll_ctl(c->t->epoll_fd, operation, c->fd, &event) == 0;
}

struct connection *connection_new(struct transport *t, int fd, bool dialed, const char *where)
{
	struct connection *c = calloc(1, sizeof(*c));

	if (c == NULL)
	{
		close(fd);
		return NULL;
	}
	c->source = SOURCE_CONNECTION;
	c->state = dialed ? CONNECTION_CONNECTING : CONNECTION_SECURING;
	c->t = t;
	c->fd = fd;
	c->dialed = dialed;
	c->credentials = t->credentials;
	c->began_ms = c->received_ms = c->sent_ms = t->now_ms;
	c->deadline_ms = t->now_ms + (dialed ? t->options.connect_timeout_ms : t->options.handshake_timeout_ms);
	c->in = c->small;
	c->in_capacity = sizeof(c->small);
	snprintf(c->where, sizeof(c->where), "%s", where);
	set_options(fd, t->options.idle_timeout_ms);
	if (!watch(c, EPOLL_CTL_ADD, dialed))
	{
		close(fd);
		free(c);
		return NULL;
	}
	c->next = t->connections;
	t->connections = c;
	return c;
}

struct connection *connection_dial(struct transport *t, const struct socket_address *address,
								   char reason[TRANSPORT_ERROR_MAX])
{
	struct connection *c = NULL;
	char where[64];
	int fd = socket(address->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	bool connects =
		fd >= 0 && (connect(fd, (const struct sockaddr *) &address->storage, address->length) == 0 ||
					errno == EINPROGRESS);
	int error = errno;

	address_text(address, where, sizeof(where));
	if (connects)
	{
		error = ENOMEM;
		c = connection_new(t, fd, true, where);
	}
	else if (fd >= 0)
		close(fd);
	if (c == NULL)
		snprintf(reason, TRANSPORT_ERROR_MAX, "could not connect to %s: %s", where, strerror(error));
	return c;
}

bool connection_is_stalled(const struct connection *c)
{
	struct tcp_info info;
	socklen_t length = sizeof(info);

	return getsockopt(c->fd, IPPROTO_TCP, TCP_INFO, &info, &length) == 0 && info.tcpi_retransmits >= 2;
}

bool connection_is_outdated(const struct connection *c)
{
	return c->credentials != c->t->credentials && c->t->now_ms < c->t->renew_until_ms;
}

static void queue_clear(struct out_queue *q)
{
	while (q->head != NULL)
	{
		struct out_message *next = q->head->next;

		free(q->head);
		q->head = next;
	}
	*q = (struct out_queue){0};
}

/* It no longer belongs to its peer. */
static void detach(struct connection *c, bool reset)
{
	struct peer *p = c->peer;

	c->peer = NULL;
	if (p != NULL)
		peer_lost(p, c, reset);
}

void connection_close(struct connection *c, bool reset, const char *reason)
{
	if (c->state == CONNECTION_DEAD)
		return;
	if (c->peer != NULL && reason != NULL && c->peer->open == c)
		peer_says_lost(c->t, c->peer, reason);
	else if (c->peer != NULL && reason != NULL)
		peer_error(c->t, c->peer, "%s", reason);
	c->state = CONNECTION_DEAD;
	close(c->fd);
	c->fd = -1;
	for (int lane = 0; lane < N_LANES; lane++)
		queue_clear(&c->lanes[lane]);
	if (c->limited)
		c->t->unauthenticated--;
	c->limited = false;
	if (c->stream != NULL)
		stream_lost(c, reason);
	detach(c, reset);
}

void connection_linger(struct connection *c)
{
	c->state = CONNECTION_CLOSING;
	c->deadline_ms = c->t->now_ms + LINGER_MS;
	c->in_length = 0;
	queue_clear(&c->lanes[LANE_BULK]);
	if (c->stream != NULL)
		stream_lost(c, NULL);
	detach(c, false);
	connection_flush(c);
}

void connections_reap(struct transport *t)
{
	struct connection **at = &t->connections;

	while (*at != NULL)
	{
		struct connection *c = *at;

		if (c->state != CONNECTION_DEAD)
		{
			at = &c->next;
			continue;
		}
		*at = c->next;
		if (c->in != c->small)
			free(c->in);
		tls_free(c->tls);
		frame_assembly_clear(&c->assembly);
		free(c);
	}
}

bool connection_grow(struct connection *c)
{
	uint8_t *in = malloc(CONNECTION_FIRST_BYTES);

	if (in == NULL)
		return false;
	memcpy(in, c->in, c->in_length);
	c->in = in;
	c->in_capacity = CONNECTION_FIRST_BYTES;
	return true;
}

/* ---------------------------------------------------------------- in */

bool connection_fill(struct connection *c)
{
	size_t room;
	uint8_t *to = tls_input(c->tls, &room);
	ssize_t got = recv(c->fd, to, room, MSG_DONTWAIT);
	char reason[TRANSPORT_ERROR_MAX];

	if (got > 0)
	{
		tls_put(c->tls, (size_t) got);
		return true;
	}
	if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR))
		return false;
	snprintf(reason, sizeof(reason), "%s closed the connection", c->where);
	if (got == 0)
		connection_close(c, true, reason);
	else
		connection_failed(c, errno);
	return false;
}

ssize_t connection_receive(struct connection *c, uint8_t *to, size_t room, bool more)
{
	ssize_t got;

	if (c->tls == NULL)
		return recv(c->fd, to, room, MSG_DONTWAIT);
	while ((got = tls_read(c->tls, to, room)) == 0)
	{
		errno = EAGAIN;
		if (!more || !connection_fill(c))
			return -1;
	}
	if (got < 0)
		errno = EPROTO;
	return got;
}

/* ---------------------------------------------------------------- out */

bool connection_is_flushed(const struct connection *c)
{
	size_t encrypted = 0;

	if (c->tls != NULL)
		(void) tls_output(c->tls, &encrypted);
	return encrypted == 0 && c->lanes[LANE_CONTROL].head == NULL && c->lanes[LANE_BULK].head == NULL;
}

bool connection_queue(struct connection *c, uint8_t flags, const struct frame_part *parts, uint32_t n_parts,
					  uint64_t release_ms)
{
	struct out_queue *q = &c->lanes[flags & FRAME_BULK ? LANE_BULK : LANE_CONTROL];
	struct out_message *m;
	uint64_t length = 0;

	for (uint32_t i = 0; i < n_parts; i++)
		length += parts[i].length;
	m = malloc(sizeof(*m) + frame_total_bytes(length));
	if (m == NULL)
		return false;
	m->next = NULL;
	m->release_ms = release_ms;
	m->total = frame_total_bytes(length);
	m->sent = 0;
	frame_build(m->bytes, flags, parts, n_parts);
	if (q->tail != NULL)
		q->tail->next = m;
	else
		q->head = m;
	q->tail = m;
	q->bytes += m->total;
	c->corked_until_ms = 0;
	return true;
}

/* What one sendmsg() is given: pieces of the lanes' messages, each lane's in its queue's order. */
struct batch
{
	uint32_t n;
	uint64_t bytes;
	struct iovec iov[MAX_IOVECS];
	struct out_queue *queues[MAX_IOVECS];
};

static void batch_add(struct batch *b, struct out_queue *q, struct out_message *m, uint64_t from, uint64_t to)
{
	b->iov[b->n].iov_base = m->bytes + from;
	b->iov[b->n].iov_len = to - from;
	b->queues[b->n] = q;
	b->bytes += to - from;
	b->n++;
}

/* Adds what may leave of a lane; "skip" bytes of its head are in the batch already. */
static void batch_add_lane(struct batch *b, struct out_queue *q, uint64_t skip, uint64_t now_ms)
{
	for (struct out_message *m = q->head; m != NULL; m = m->next)
	{
		uint64_t from = m->sent + skip;
		uint64_t to = m->total;

		skip = 0;
		if (b->n == MAX_IOVECS || b->bytes >= FLUSH_BYTES || m->release_ms > now_ms)
			return;
		if (to - from > FLUSH_BYTES)
			to = from + FLUSH_BYTES;
		if (to > from)
			batch_add(b, q, m, from, to);
		if (to < m->total)
			return;
	}
}

static void batch_fill(struct batch *b, struct connection *c)
{
	struct out_queue *bulk = &c->lanes[LANE_BULK];
	struct out_message *m = bulk->head;
	uint64_t skip = 0;

	b->n = 0;
	b->bytes = 0;
	/* A frame that is begun is ended first. */
	if (m != NULL && m->sent > 0)
	{
		uint64_t end = frame_end_at(m->total, m->sent - 1);

		skip = end - m->sent;
		if (skip > 0)
			batch_add(b, bulk, m, m->sent, end);
	}
	batch_add_lane(b, &c->lanes[LANE_CONTROL], 0, c->t->now_ms);
	batch_add_lane(b, bulk, skip, c->t->now_ms);
}

/* So many bytes of the batch are sent. */
static void batch_advance(struct batch *b, uint64_t sent)
{
	for (uint32_t i = 0; i < b->n && sent > 0; i++)
	{
		struct out_queue *q = b->queues[i];
		struct out_message *m = q->head;
		uint64_t took = b->iov[i].iov_len < sent ? b->iov[i].iov_len : sent;

		sent -= took;
		m->sent += took;
		q->bytes -= took;
		if (m->sent < m->total)
			continue;
		q->head = m->next;
		if (q->head == NULL)
			q->tail = NULL;
		free(m);
	}
}

void connection_failed(struct connection *c, int error)
{
	bool reset = error == ECONNRESET || error == EPIPE;
	char reason[TRANSPORT_ERROR_MAX];

	snprintf(reason, sizeof(reason), "%s %s: %s",
			 c->state == CONNECTION_CONNECTING ? "could not connect to" : "lost the connection to", c->where,
			 strerror(error));
	connection_close(c, reset, reason);
}

void connection_watch(struct connection *c, bool write)
{
	if (!watch(c, EPOLL_CTL_MOD, write))
		connection_failed(c, errno);
}

/* A refused connection has said all: the other side reads it, then an end. */
static void finish_lingering(struct connection *c)
{
	if (c->state == CONNECTION_CLOSING && c->lanes[LANE_CONTROL].head == NULL)
		(void) shutdown(c->fd, SHUT_WR);
}

/* Sends what is encrypted.  False: errno says why not all of it. */
static bool send_encrypted(struct connection *c)
{
	const uint8_t *bytes;
	size_t length;

	while (bytes = tls_output(c->tls, &length), length > 0)
	{
		ssize_t sent = send(c->fd, bytes, length, MSG_NOSIGNAL | MSG_DONTWAIT);

		if (sent < 0)
			return false;
		tls_sent(c->tls, (size_t) sent);
	}
	return true;
}

/* Hands a batch to the socket, or to TLS, as sendmsg() does. */
static ssize_t send_batch(struct connection *c, struct batch *b)
{
	struct msghdr header = {.msg_iov = b->iov, .msg_iovlen = b->n};
	size_t taken;

	if (c->tls == NULL)
		return sendmsg(c->fd, &header, MSG_NOSIGNAL | MSG_DONTWAIT);
	taken = tls_write(c->tls, b->iov, b->n);
	errno = ENOMEM;
	return taken > 0 ? (ssize_t) taken : -1;
}

static void count_sent(struct connection *c, uint64_t sent)
{
	c->sent_ms = c->t->now_ms;
	if (c->peer != NULL)
		c->peer->status.bytes_sent += sent;
}

void connection_flush(struct connection *c)
{
	uint64_t budget = FLUSH_BYTES;
	struct batch b;

	if (c->state == CONNECTION_DEAD || c->state == CONNECTION_CONNECTING)
		return;
	for (;;)
	{
		ssize_t sent = -1;

		if (c->tls == NULL || send_encrypted(c))
		{
			batch_fill(&b, c);
			if (b.n == 0)
				break;
			sent = send_batch(c, &b);
		}
		if (sent < 0 && errno == EINTR)
			continue;
		if (sent < 0 && errno != EAGAIN && errno != EWOULDBLOCK)
		{
			connection_failed(c, errno);
			return;
		}
		if (sent > 0)
		{
			batch_advance(&b, (uint64_t) sent);
			count_sent(c, (uint64_t) sent);
		}
		/* Whether the socket is full is known of TLS only when its bytes are sent. */
		if (sent < 0 || (c->tls == NULL && (uint64_t) sent < b.bytes) || (uint64_t) sent >= budget)
		{
			if (!c->wants_write)
				connection_watch(c, true);
			return;
		}
		budget -= (uint64_t) sent;
	}
	if (c->wants_write)
		connection_watch(c, false);
	finish_lingering(c);
}

/* ---------------------------------------------------------------- time */

static uint64_t ping_deadline(const struct connection *c)
{
	/* What waits to be sent says by itself that this side lives. */
	if (c->lanes[LANE_CONTROL].head != NULL || c->lanes[LANE_BULK].head != NULL)
		return TRANSPORT_NEVER;
	return c->sent_ms + c->t->options.ping_interval_ms;
}

/* From when on the handshake of a dialed connection may be found stalled. */
static uint64_t stall_deadline(const struct connection *c)
{
	if (!c->dialed ||
		(c->state != CONNECTION_SECURING && c->state != CONNECTION_HELLO && c->state != CONNECTION_PROOF))
		return TRANSPORT_NEVER;
	return c->received_ms + c->t->options.connect_timeout_ms;
}

/* Until when an open connection may be clear text: it was opened before that was refused. */
static uint64_t clear_until(const struct connection *c)
{
	return c->tls == NULL && c->t->tls_mode == TLS_REQUIRE ? c->t->renew_until_ms : TRANSPORT_NEVER;
}

void connection_tick(struct connection *c)
{
	uint64_t now = c->t->now_ms;
	char reason[TRANSPORT_ERROR_MAX];

	if (c->state == CONNECTION_DEAD)
		return;
	if (c->state != CONNECTION_OPEN)
	{
		/* What was said on a way that is cut off now is better said anew. */
		if (now < c->deadline_ms && (now < stall_deadline(c) || !connection_is_stalled(c)))
			return;
		if (c->state != CONNECTION_CLOSING && !c->dialed)
			c->t->refused++;
		snprintf(reason, sizeof(reason), "%s: %s timed out", c->where,
				 c->state == CONNECTION_CONNECTING ? "connection" : "handshake");
		connection_close(c, false, reason);
		return;
	}
	if (clear_until(c) <= now)
	{
		snprintf(reason, sizeof(reason), "%s uses plaintext, but paxoskv.tls is now \"require\"", c->where);
		connection_close(c, false, reason);
		return;
	}
	if (c->paused) /* it is not the other side that is silent */
		c->received_ms = now;
	if (now >= c->received_ms + c->t->options.idle_timeout_ms)
	{
		snprintf(reason, sizeof(reason), "%s was silent for %u ms", c->where, c->t->options.idle_timeout_ms);
		connection_close(c, false, reason);
		return;
	}
	if (now >= ping_deadline(c))
		(void) connection_queue(c, FRAME_PING, NULL, 0, 0);
}

uint64_t connection_deadline(const struct connection *c)
{
	uint64_t deadline;

	if (c->state == CONNECTION_DEAD)
		return TRANSPORT_NEVER;
	if (c->state != CONNECTION_OPEN)
	{
		deadline = stall_deadline(c);
		if (deadline <= c->t->now_ms) /* looked at, and not found so */
			deadline = c->t->now_ms + c->t->options.connect_timeout_ms;
		return deadline < c->deadline_ms ? deadline : c->deadline_ms;
	}
	deadline = c->received_ms + c->t->options.idle_timeout_ms;
	if (ping_deadline(c) < deadline)
		deadline = ping_deadline(c);
	if (clear_until(c) < deadline)
		deadline = clear_until(c);
	if (c->corked_until_ms > c->t->now_ms && c->corked_until_ms < deadline)
		deadline = c->corked_until_ms;
	for (int lane = 0; lane < N_LANES; lane++)
	{
		const struct out_message *m = c->lanes[lane].head;

		if (m != NULL && m->release_ms > c->t->now_ms && m->release_ms < deadline)
			deadline = m->release_ms;
	}
	return deadline;
}
