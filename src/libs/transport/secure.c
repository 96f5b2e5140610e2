/*
 * secure.c - from a fresh socket to one on which hello can be said: TLS's own handshake, or clear text.
 *
 * The first byte of either side tells which of the two it speaks, so that one port takes both.  A dialer begins with TLS
 * where it may; it goes on in clear text with a node that has not answered a byte of it, if paxoskv.tls allows that.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "libs/transport/internal.h"

/* Handshakes of TLS that one poll goes on with: a millisecond each that heartbeats wait. */
#define SHAKES_PER_POLL 4

static void failed(struct connection *c, const char *why)
{
	struct transport *t = c->t;
	char reason[TRANSPORT_ERROR_MAX];

	if (!c->dialed)
	{
		t->refused++;
		transport_log_limited(t, &t->strangers, "refused a connection from %s: TLS failed: %s", c->where,
							  why);
		connection_close(c, false, NULL);
		return;
	}
	if (c->peer != NULL)
	{
		c->peer->backoff_ms = REFUSED_MS;
		peer_refusal(t, c->peer, REFUSE_TLS, "TLS with the node at %s failed: %s", c->where, why);
		connection_close(c, false, NULL);
		return;
	}
	snprintf(reason, sizeof(reason), "TLS with the node at %s failed: %.120s", c->where, why);
	connection_close(c, false, reason);
}

/* The same address once more, in clear text. */
static void dial_clear(struct connection *c)
{
	struct peer *p = c->peer;
	struct stream *s = c->stream;
	char reason[TRANSPORT_ERROR_MAX];
	struct connection *again = connection_dial(c->t, s != NULL ? &s->route.tried : &p->route.tried, reason);

	if (again == NULL)
	{
		connection_close(c, false, reason);
		return;
	}
	again->clear = true;
	again->peer = p;
	again->stream = s;
	if (s != NULL)
		s->connection = again;
	else
		p->dialing = again;
	c->peer = NULL;
	c->stream = NULL;
	connection_close(c, false, NULL);
}

/* ---------------------------------------------------------------- TLS */

static bool begin_tls(struct connection *c)
{
	c->tls = tls_new(c->t->tls, c->dialed);
	if (c->tls == NULL)
		connection_close(c, false, "out of memory for TLS");
	return c->tls != NULL;
}

/* Goes on as far as it can without waiting. */
static void shake(struct connection *c)
{
	const char *why = NULL;
	enum tls_step step;

	while ((step = tls_shake(c->tls, &why)) == TLS_WAITS)
	{
		connection_flush(c);
		if (c->state == CONNECTION_DEAD || !connection_fill(c))
			return;
	}
	connection_flush(c); /* a failure has its words too */
	if (c->state == CONNECTION_DEAD)
		return;
	if (step == TLS_FAILED)
	{
		failed(c, why);
		return;
	}
	c->state = CONNECTION_HELLO;
	if (c->dialed)
		admission_begin(c);
}

/* ---------------------------------------------------------------- the first byte */

/* The dialed node has answered with something else than TLS, or closed the connection, as one without TLS does, too. */
static void answered_no_tls(struct connection *c, bool closed)
{
	if (c->t->tls_mode == TLS_REQUIRE)
		failed(c, closed
					  ? "it closed the connection: it is stopping, or uses plaintext (check its paxoskv.tls)"
					  : "it uses plaintext (check its paxoskv.tls)");
	else
		dial_clear(c);
}

static void accept_first(struct connection *c, bool speaks_tls)
{
	if (!speaks_tls)
		c->state = CONNECTION_HELLO;
	else if (c->t->tls != NULL)
		(void) begin_tls(c);
	else
	{
		/* No refusal, for all that is known: who prefers TLS goes on without it. */
		transport_log_limited(c->t, &c->t->strangers,
							  "the node at %s requested TLS, but paxoskv.tls is off on this node", c->where);
		connection_close(c, false, NULL);
	}
}

/* Looks at the first byte, which stays where it is. */
static void take_first(struct connection *c)
{
	uint8_t first = 0;
	ssize_t got = recv(c->fd, &first, 1, MSG_PEEK | MSG_DONTWAIT);
	bool speaks_tls = got == 1 && tls_is_first_byte(first);

	if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR))
		return;
	c->greeted = true;
	if (got < 0 && (errno != ECONNRESET || !c->dialed))
		connection_failed(c, errno);
	else if (c->dialed && !speaks_tls)
		answered_no_tls(c, got != 1);
	else if (got == 0)
		connection_close(c, true, NULL);
	else if (!c->dialed)
		accept_first(c, speaks_tls);
}

void secure_begin(struct connection *c)
{
	if (c->t->tls == NULL || c->clear)
	{
		c->state = CONNECTION_HELLO;
		admission_begin(c);
		return;
	}
	c->state = CONNECTION_SECURING;
	if (begin_tls(c))
		shake(c);
}

void secure_continue(struct connection *c)
{
	if (!c->greeted)
		take_first(c);
	if (c->state != CONNECTION_SECURING || c->tls == NULL || !c->greeted)
		return;
	/* What is left waits in its socket for the next poll. */
	if (c->t->shakes < SHAKES_PER_POLL)
	{
		c->t->shakes++;
		shake(c);
	}
}
