/*
 * admission.c - the handshake of a connection, step by step, and who is let in.
 *
 * dialer: hello -> hello -> proof -> proof: each side checks the other's hello before it goes on, and
 * admits the other once its proof holds.  Runs are looked at only then (X1): before, anyone could claim
 * one.  A challenge that left after a higher run was met, and is answered by a lower one, shows that two
 * runs of that node are alive: both are told, and shut themselves out.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <string.h>
#include <sys/random.h>

#include "libs/transport/internal.h"

/* Two dials that crossed: the lower id's is turned away for so long. */
#define DUPLICATE_MS 2000

static bool queue_payload(struct connection *c, const uint8_t *payload, uint32_t length)
{
	struct frame_part part = {payload, length};

	return connection_queue(c, FRAME_HANDSHAKE, &part, 1, 0);
}

static void say_hello(struct connection *c, uint32_t node_id, enum handshake_purpose purpose)
{
	uint8_t challenge[HANDSHAKE_CHALLENGE_BYTES];

	if (getrandom(challenge, sizeof(challenge), GRND_NONBLOCK) != (ssize_t) sizeof(challenge))
	{
		connection_close(c, false, "could not generate random bytes for the handshake");
		return;
	}
	handshake_begin(&c->handshake, &c->t->self, node_id, purpose, challenge);
	if (c->tls == NULL)
		return;
	c->handshake.binding_length = HANDSHAKE_BINDING_BYTES;
	if (!tls_binding(c->tls, c->handshake.binding))
		connection_close(c, false, "could not get TLS channel binding data");
}

/* The hosts at which a node is known here, of which its certificate names one; a guest's is not known. */
static uint32_t list_hosts(const struct connection *c, struct address_parts hosts[ROUTE_SOURCES])
{
	const struct peer *p = c->peer != NULL ? c->peer : peer_find(c->t, c->handshake.hello.node_id);
	uint32_t n = 0;

	for (int i = 0; p != NULL && p->kind != PEER_GUEST && i < ROUTE_SOURCES; i++)
		n += address_split(p->route.names[i].address, &hosts[n]);
	return n;
}

/* Whether the connection is as protected as it must be, and the certificate that of the node that said hello. */
static enum handshake_refusal check_security(const struct connection *c)
{
	struct address_parts hosts[ROUTE_SOURCES];

	if (c->tls == NULL)
		return c->t->tls_mode == TLS_REQUIRE ? REFUSE_CLEAR_TEXT : REFUSE_NOT;
	if (c->t->tls == NULL) /* it was turned off meanwhile: the secret decides */
		return REFUSE_NOT;
	return tls_check_peer(c->tls, c->t->tls, hosts, list_hosts(c, hosts));
}

static bool send_hello(struct connection *c)
{
	c->serial = ++c->t->serial;
	if (!queue_payload(c, c->handshake.mine, c->handshake.mine_length))
	{
		connection_close(c, false, "out of memory for the handshake");
		return false;
	}
	connection_flush(c);
	return c->state != CONNECTION_DEAD;
}

void admission_begin(struct connection *c)
{
	if (c->stream != NULL)
		say_hello(c, c->stream->node_id, PURPOSE_STREAM);
	else
		say_hello(c, c->peer->kind == PEER_SEED ? HANDSHAKE_ANYONE : c->peer->node_id, PURPOSE_MESSAGES);
	if (c->state != CONNECTION_DEAD)
		send_hello(c);
}

/* Whom a refusal is about: the peer dialed, or the one that a hello names. */
static struct peer *refused_peer(struct connection *c)
{
	if (c->peer != NULL)
		return c->peer;
	if (c->stream != NULL)
		return peer_find(c->t, c->stream->node_id);
	return c->handshake.theirs_length > 0 ? peer_find(c->t, c->handshake.hello.node_id) : NULL;
}

/* The node was reached, and all addresses of its name lead there; another node at one of them says nothing of the rest. */
static void stop_dialing(struct connection *c, uint32_t refusal)
{
	if (!c->dialed || refusal == REFUSE_OTHER_NODE || refusal == REFUSE_OWN_ID || refusal == REFUSE_ITSELF)
		return;
	if (c->stream != NULL)
		route_stop(&c->stream->route);
	else if (c->peer != NULL && c->peer->kind != PEER_SEED) /* a seed's name may stand for many nodes */
		route_stop(&c->peer->route);
}

/* What is no trouble, or is told from the other side in better words. */
static bool is_silent(const struct connection *c, enum handshake_refusal refusal)
{
	if (refusal == REFUSE_ITSELF) /* one of the many that a seed's name stands for may be this node */
		return c->dialed ? c->peer != NULL && c->peer->kind == PEER_SEED : c->handshake.hello.to_node_id == 0;
	return refusal == REFUSE_DUPLICATE || refusal == REFUSE_NO_STREAM || refusal == REFUSE_BUSY;
}

static void refuse(struct connection *c, enum handshake_refusal refusal)
{
	struct transport *t = c->t;
	struct peer *p = refused_peer(c);
	uint8_t payload[HANDSHAKE_PAYLOAD_MAX];

	if (!c->dialed)
		t->refused++;
	stop_dialing(c, refusal);
	if (p != NULL)
	{
		if (c->dialed && c->stream == NULL)
			p->backoff_ms = REFUSED_MS;
		if (!is_silent(c, refusal))
			peer_refusal(t, p, refusal, "refused the node at %s: it %s", c->where,
						 handshake_refusal_text(refusal));
	}
	else if (!is_silent(c, refusal))
		transport_log_limited(t, &t->strangers, "refused node %u at %s: it %s", c->handshake.hello.node_id,
							  c->where, handshake_refusal_text(refusal));
	if (!queue_payload(c, payload, handshake_make_reject(refusal, payload)))
		connection_close(c, false, NULL);
	else
		connection_linger(c);
}

/* ---------------------------------------------------------------- X1, F1 */

/* Notes a run of the peer's.  REFUSE_OLDER_RUN: it is not the highest met; *proven: the two are alive. */
static enum handshake_refusal check_run(struct connection *c, struct peer *p, bool *proven)
{
	const struct handshake_hello *hello = &c->handshake.hello;
	bool same_store = paxos_id_equal(&p->run_store, &hello->store_id);

	*proven = false;
	if (same_store &&
		(hello->run < p->highest_run || (hello->run == p->highest_run && hello->nonce != p->highest_nonce)))
	{
		*proven = c->serial > p->met_serial;
		return REFUSE_OLDER_RUN;
	}
	if (!same_store || hello->run > p->highest_run)
	{
		p->run_store = hello->store_id;
		p->highest_run = hello->run;
		p->highest_nonce = hello->nonce;
		p->met_serial = ++c->t->serial;
		p->two_runs_pending = false;
	}
	return REFUSE_NOT;
}

static enum handshake_refusal check_peer(struct connection *c, struct peer *p, bool stream, bool *proven)
{
	struct transport *t = c->t;
	const struct handshake_hello *hello = &c->handshake.hello;
	bool outsider =
		p->kind == PEER_LISTED && t->have_members && !paxos_id_equal(&hello->store_id, &p->member_store);

	*proven = false;
	if (stream)
		return outsider || p->kind != PEER_LISTED || !t->have_members ? REFUSE_NO_STREAM
																	  : check_run(c, p, proven);
	if (outsider)
	{
		/* It is spoken with only so that it learns what it is (F1), and takes no member's place. */
		return peer_is_member(p, t) ? REFUSE_OTHER_STORE : REFUSE_NOT;
	}
	if (!c->dialed && t->options.node_id > p->node_id && p->open != NULL && p->open->dialed &&
		p->open->handshake.hello.run == hello->run && p->open->handshake.hello.nonce == hello->nonce &&
		t->now_ms < p->status.connected_since_ms + DUPLICATE_MS)
		return REFUSE_DUPLICATE;
	return check_run(c, p, proven);
}

/* X1: the connection's run and the highest one are told of each other. */
static void tell_both(struct connection *c, struct peer *p)
{
	p->two_runs_pending = true;
	if (peer_is_member(p, c->t) && p->open->handshake.hello.run == p->highest_run &&
		p->open->handshake.hello.nonce == p->highest_nonce)
	{
		transport_send_two_runs(p->open, p->node_id);
		connection_flush(p->open);
		p->two_runs_pending = false;
	}
	peer_refusal(c->t, p, REFUSE_OLDER_RUN, "two copies of its log directory are running, one of them at %s",
				 c->where);
	p->backoff_ms = REFUSED_MS;
	transport_send_two_runs(c, p->node_id);
	connection_linger(c);
}

/* ---------------------------------------------------------------- steps */

/* Whether a node of whom only the hello is known may go on. */
static bool may_enter(const struct connection *c)
{
	const struct peer *p = peer_find(c->t, c->handshake.hello.node_id);

	return c->dialed || (p != NULL && p->kind == PEER_LISTED) || guest_is_welcome(c->t, &c->handshake.hello);
}

/* A seed has led to a node that is connected already. */
static bool is_known_already(const struct connection *c)
{
	const struct handshake_hello *hello = &c->handshake.hello;
	const struct peer *p = peer_find(c->t, hello->node_id);

	return c->peer != NULL && c->peer->kind == PEER_SEED && p != NULL && p->open != NULL &&
		   p->hello.run == hello->run && p->hello.nonce == hello->nonce;
}

static bool send_proof(struct connection *c)
{
	uint8_t proof[HANDSHAKE_PAYLOAD_MAX];
	uint32_t length = handshake_make_proof(&c->handshake, &c->t->self, proof);

	if (length > 0 && queue_payload(c, proof, length))
		return true;
	connection_close(c, false, "could not compute the handshake proof");
	return false;
}

static void take_hello(struct connection *c, const struct frame *frame)
{
	enum handshake_refusal refusal;

	if (stream_is_probe(c)) /* it has found nothing wrong with this node's hello */
	{
		refusal = handshake_take_hello(&c->handshake, &c->t->self, frame->payload, frame->length);
		c->stream->refusal =
			refusal == REFUSE_OLD_RELEASE || refusal == REFUSE_CLUSTER_VERSION ? refusal : REFUSE_NOT;
		c->stream->greeted = true;
		route_stop(&c->stream->route);
		connection_close(c, false, NULL);
		return;
	}
	if (!c->dialed)
	{
		say_hello(c, 0, PURPOSE_MESSAGES);
		if (c->state == CONNECTION_DEAD)
			return;
	}
	refusal = handshake_take_hello(&c->handshake, &c->t->self, frame->payload, frame->length);
	if (refusal == REFUSE_NOT && !may_enter(c))
		refusal = REFUSE_UNKNOWN_NODE;
	if (refusal == REFUSE_NOT)
		refusal = check_security(c);
	if (refusal != REFUSE_NOT)
	{
		refuse(c, refusal);
		return;
	}
	if (is_known_already(c))
	{
		connection_close(c, false, NULL);
		return;
	}
	c->state = CONNECTION_PROOF;
	if (!c->dialed)
	{
		send_hello(c);
		return;
	}
	if (send_proof(c))
		connection_flush(c);
}

/* The dialed side proves itself after the dialer did. */
static bool answer_proof(struct connection *c)
{
	return c->dialed || send_proof(c);
}

static void open_connection(struct connection *c, struct peer *p)
{
	if (!answer_proof(c))
		return;
	if (!connection_grow(c))
	{
		connection_close(c, false, "out of memory for message buffers");
		return;
	}
	if (c->limited)
		c->t->unauthenticated--;
	c->limited = false;
	c->state = CONNECTION_OPEN;
	c->received_ms = c->t->now_ms;
	connection_flush(c);
	if (c->state != CONNECTION_OPEN)
		return;
	if (c->stream != NULL)
	{
		stream_opened(c);
		return;
	}
	if (c->peer != NULL && c->peer->kind == PEER_SEED)
	{
		c->peer->dialing = NULL; /* its next addresses are tried, too */
		c->peer = NULL;
	}
	peer_opened(p, c);
	if (p->two_runs_pending && c->state == CONNECTION_OPEN)
	{
		transport_send_two_runs(c, p->node_id);
		p->two_runs_pending = false;
	}
}

/* Whose connection it is, now that the node has proven itself. */
static enum handshake_refusal find_peer(struct connection *c, bool stream, struct peer **p)
{
	struct peer *dialed = c->peer;

	*p = dialed != NULL && dialed->kind == PEER_LISTED ? dialed : peer_find(c->t, c->handshake.hello.node_id);
	if (*p != NULL)
		return REFUSE_NOT;
	if (stream)
		return REFUSE_UNKNOWN_NODE;
	*p = guest_slot(c->t, c->handshake.hello.node_id);
	return *p != NULL ? REFUSE_NOT : REFUSE_FULL;
}

static void take_proof(struct connection *c, const struct frame *frame)
{
	enum handshake_refusal refusal;
	struct peer *p = NULL;
	bool proven = false;
	bool stream;

	refusal = handshake_take_proof(&c->handshake, &c->t->self, frame->payload, frame->length);
	stream = c->stream != NULL || c->handshake.hello.purpose == PURPOSE_STREAM;
	if (refusal == REFUSE_NOT)
		refusal = find_peer(c, stream, &p);
	if (refusal == REFUSE_NOT)
		refusal = check_peer(c, p, stream, &proven);
	if (refusal == REFUSE_NOT && stream)
		refusal = stream_admit(c, p);
	if (refusal == REFUSE_OLDER_RUN && proven && p->kind == PEER_LISTED)
	{
		/* The refused one must be able to believe it. */
		if (answer_proof(c))
			tell_both(c, p);
	}
	else if (refusal != REFUSE_NOT)
		refuse(c, refusal);
	else
		open_connection(c, p);
}

/* The other side refuses this one. */
static void take_reject(struct connection *c, const struct frame *frame)
{
	struct peer *p = refused_peer(c);
	uint32_t code = REFUSE_MALFORMED;
	char text[HANDSHAKE_TEXT_MAX + 1];
	bool understood = handshake_take_reject(frame->payload, frame->length, &code, text);

	stop_dialing(c, code);
	if (code == REFUSE_ITSELF && is_silent(c, code))
	{
		connection_close(c, false, NULL);
		return;
	}
	if (c->stream != NULL)
	{
		c->stream->refusal = code;
		connection_close(c, false, understood ? text : "refused");
		return;
	}
	if (understood && p != NULL)
	{
		if (c->dialed)
			p->backoff_ms = REFUSED_MS;
		if (code != REFUSE_DUPLICATE)
			peer_refusal(c->t, p, code, "the node at %s refused this node: %s", c->where, text);
	}
	connection_close(c, false, NULL);
}

void admission_frame(struct connection *c, const struct frame *frame)
{
	uint8_t kind = frame->payload[0];

	if (kind == HANDSHAKE_REJECT)
		take_reject(c, frame);
	else if (kind == HANDSHAKE_HELLO && c->state == CONNECTION_HELLO)
		take_hello(c, frame);
	else if (kind == HANDSHAKE_PROOF && c->state == CONNECTION_PROOF)
		take_proof(c, frame);
	else if (c->state != CONNECTION_OPEN)
		refuse(c, REFUSE_MALFORMED);
	else
		connection_close(c, false, "sent a duplicate handshake message");
}
