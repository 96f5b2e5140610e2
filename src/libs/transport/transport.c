/*
 * transport.c - the transport's life, its poll, and its status.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "libs/transport/transport.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "libs/transport/internal.h"

#define EVENTS_PER_POLL 64

/* ---------------------------------------------------------------- life */

static void default_options(struct transport_options *o)
{
	if (o->connect_timeout_ms == 0)
		o->connect_timeout_ms = 2000;
	if (o->handshake_timeout_ms == 0)
		o->handshake_timeout_ms = 5000;
	if (o->idle_timeout_ms == 0)
		o->idle_timeout_ms = 10000;
	if (o->ping_interval_ms == 0 || o->ping_interval_ms > o->idle_timeout_ms / 4)
		o->ping_interval_ms = o->idle_timeout_ms / 4;
	if (o->max_unauthenticated == 0)
		o->max_unauthenticated = 32;
	if (o->max_queue_bytes == 0)
		o->max_queue_bytes = 64u << 20;
}

/* NULL, or what is wrong. */
static const char *check_options(const struct transport_options *o)
{
	if (o->node_id == 0 || paxos_id_is_none(&o->store_id))
		return "a node ID and a store ID are required";
	if (memchr(o->cluster_name, '\0', sizeof(o->cluster_name)) == NULL)
		return "the cluster name is too long";
	if (o->secret != NULL && o->secret_length == 0)
		return "the secret is empty";
	if (o->secret != NULL && o->secret_length > TRANSPORT_SECRET_MAX)
		return "the secret is too long";
	if (memchr(o->address, '\0', sizeof(o->address)) == NULL)
		return "this node's address is too long";
	if (o->n_peers > TRANSPORT_MAX_PEERS || o->n_listen > TRANSPORT_MAX_LISTEN ||
		o->n_seeds > TRANSPORT_MAX_SEEDS)
		return "too many peers or addresses";
	for (uint32_t i = 0; i < o->n_listen; i++)
	{
		if (!transport_address_valid(o->listen[i], true))
			return "a listen address is not of the form host:port";
	}
	for (uint32_t i = 0; i < o->n_peers; i++)
	{
		if (!transport_address_valid(o->peers[i].address, false))
			return "a peer's address is not of the form host:port";
	}
	for (uint32_t i = 0; i < o->n_seeds; i++)
	{
		if (!transport_address_valid(o->seeds[i], false))
			return "a join address is not of the form host:port";
	}
	return NULL;
}

static bool open_descriptors(struct transport *t)
{
	struct epoll_event event = {.events = EPOLLIN, .data.ptr = &t->resolver_source};

	t->resolver_source = SOURCE_RESOLVER;
	t->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (t->epoll_fd < 0)
		return false;
	t->resolver = resolver_create();
	return t->resolver != NULL &&
		   epoll_ctl(t->epoll_fd, EPOLL_CTL_ADD, resolver_fd(t->resolver), &event) == 0;
}

/* What its hellos say. */
static void introduce(struct transport *t)
{
	const struct transport_options *o = &t->options;

	t->self.node_id = o->node_id;
	t->self.store_id = o->store_id;
	memcpy(t->self.cluster_name, o->cluster_name, sizeof(t->self.cluster_name));
	t->self.run = o->run;
	t->self.nonce = o->nonce;
	t->self.election_timeout_ms = o->election_timeout_ms;
	t->self.features = o->features;
	t->self.joins = o->joins;
	memcpy(t->self.address, o->address, sizeof(t->self.address));
}

struct transport *transport_create(const struct transport_options *options, char error[TRANSPORT_ERROR_MAX])
{
	const char *wrong = check_options(options);
	struct transport *t = wrong == NULL ? calloc(1, sizeof(*t)) : NULL;

	if (t == NULL)
	{
		snprintf(error, TRANSPORT_ERROR_MAX, "%s", wrong != NULL ? wrong : "out of memory");
		return NULL;
	}
	t->options = *options;
	default_options(&t->options);
	introduce(t);
	t->random = options->seed | 1;
	t->next_token = 1;
	t->epoll_fd = -1;
	for (uint32_t i = 0; i < options->n_listen; i++)
		listener_init(&t->listeners[t->n_listeners++], options->listen[i]);
	if (!open_descriptors(t))
		snprintf(error, TRANSPORT_ERROR_MAX, "could not set up the transport: %s", strerror(errno));
	else if (transport_set_credentials(t, options->secret, options->secret_length, &options->tls, error))
		error = NULL;
	if (error != NULL)
	{
		transport_destroy(t);
		return NULL;
	}
	transport_set_peers(t, options->peers, options->n_peers);
	seeds_begin(t);
	return t;
}

void transport_destroy(struct transport *t)
{
	if (t == NULL)
		return;
	t->callbacks = NULL;
	for (struct connection *c = t->connections; c != NULL; c = c->next)
		connection_close(c, false, NULL);
	connections_reap(t);
	for (uint32_t i = 0; i < t->n_listeners; i++)
		listener_close(&t->listeners[i]);
	resolver_destroy(t->resolver);
	if (t->epoll_fd >= 0)
		close(t->epoll_fd);
	credentials_free(t);
	free(t);
}

void transport_set_faults(struct transport *t, const struct transport_faults *faults)
{
	t->options.faults = *faults;
}

/* ---------------------------------------------------------------- poll */

int transport_fd(const struct transport *t)
{
	return t->epoll_fd;
}

static void take_answers(struct transport *t)
{
	struct resolver_answer answer;

	while (resolver_next(t->resolver, &answer))
	{
		peers_answer(t, &answer);
		streams_answer(t, &answer);
		for (uint32_t i = 0; i < t->n_listeners; i++)
			listener_answer(t, &t->listeners[i], &answer);
	}
}

static void take_event(struct transport *t, const struct epoll_event *event)
{
	switch (*(enum source *) event->data.ptr)
	{
		case SOURCE_RESOLVER:
			take_answers(t);
			break;
		case SOURCE_LISTENER:
			listener_accept(t, event->data.ptr);
			break;
		case SOURCE_CONNECTION:
			incoming_event(event->data.ptr, event->events);
			break;
	}
}

static void tick(struct transport *t)
{
	for (uint32_t i = 0; i < t->n_listeners; i++)
		listener_tick(t, &t->listeners[i]);
	peers_tick(t);
	streams_tick(t);
	relay_tick(t);
	for (struct connection *c = t->connections; c != NULL; c = c->next)
		connection_tick(c);
}

/* Until the first poll the clock stood at zero. */
static void start_clock(struct transport *t, uint64_t now_ms)
{
	t->started = true;
	for (int i = 0; i < t->n_slots; i++)
	{
		t->peers[i].dial_at_ms += now_ms;
		t->peers[i].away_since_ms += now_ms;
	}
}

void transport_poll(struct transport *t, uint64_t now_ms, const struct transport_callbacks *callbacks)
{
	struct epoll_event events[EVENTS_PER_POLL];
	int n;

	if (!t->started)
		start_clock(t, now_ms);
	t->now_ms = now_ms;
	t->callbacks = callbacks;
	t->shakes = 0;
	if (t->announce)
		peers_announce(t);
	n = epoll_wait(t->epoll_fd, events, EVENTS_PER_POLL, 0);
	for (int i = 0; i < n; i++)
		take_event(t, &events[i]);
	tick(t);
	transport_flush(t);
	if (t->announce)
		peers_announce(t);
	streams_announce(t);
	incoming_resume_streams(t);
	connections_reap(t);
	t->callbacks = NULL;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

uint64_t transport_next_deadline(const struct transport *t)
{
	uint64_t deadline = TRANSPORT_NEVER;

	if (t->announce || !t->started)
		return t->now_ms;
	for (uint32_t i = 0; i < t->n_listeners; i++)
	{
		if (!t->listeners[i].bound && !t->listeners[i].resolving)
			deadline = earlier(deadline, t->listeners[i].retry_at_ms);
	}
	deadline = earlier(deadline, streams_deadline(t));
	for (int i = 0; i < t->n_slots; i++)
		deadline = earlier(deadline, peer_deadline(&t->peers[i], t));
	for (const struct connection *c = t->connections; c != NULL; c = c->next)
		deadline = earlier(deadline, connection_deadline(c));
	return deadline;
}

void transport_require_version(struct transport *t, uint32_t version)
{
	if (version <= t->self.cluster_version)
		return;
	t->self.cluster_version = version;
	for (struct connection *c = t->connections; c != NULL; c = c->next)
		if (c->handshake.theirs_length != 0 && version_in_features(c->handshake.hello.features) < version)
			connection_close(c, false, handshake_refusal_text(REFUSE_CLUSTER_VERSION));
}

void transport_flush(struct transport *t)
{
	for (struct connection *c = t->connections; c != NULL; c = c->next)
	{
		if (c->corked_until_ms > t->now_ms)
			continue;
		/* One that waits for its socket is flushed when that is writable. */
		if (!c->wants_write && (c->lanes[LANE_CONTROL].head != NULL || c->lanes[LANE_BULK].head != NULL))
			connection_flush(c);
	}
}

/* ---------------------------------------------------------------- status */

bool transport_connected(const struct transport *t, uint32_t node_id)
{
	const struct peer *p = peer_find(t, node_id);

	return p != NULL && (p->open != NULL || peer_way(p, t) != NULL);
}

uint64_t transport_last_heard_ms(const struct transport *t, uint32_t node_id)
{
	const struct peer *p = peer_find(t, node_id);

	return p != NULL && p->open != NULL ? p->open->received_ms : 0;
}

bool transport_peer_error(const struct transport *t, uint32_t node_id, char error[TRANSPORT_ERROR_MAX])
{
	const struct peer *p = peer_find(t, node_id);
	bool outsider = p != NULL && p->open != NULL && t->have_members && !peer_is_member(p, t);

	if (p != NULL && p->via != 0)
	{
		snprintf(error, TRANSPORT_ERROR_MAX, "relayed through node %u%s%.200s", p->via,
				 p->status.last_error[0] != '\0' ? ": " : "", p->status.last_error);
		return true;
	}
	if (p == NULL || (p->open != NULL && !outsider) || p->status.last_error[0] == '\0')
		return false;
	if (p->refusal[0] == '\0' || strcmp(p->refusal, p->status.last_error) == 0)
		memcpy(error, p->status.last_error, TRANSPORT_ERROR_MAX);
	else
		snprintf(error, TRANSPORT_ERROR_MAX, "%.120s; previously: %.120s", p->status.last_error, p->refusal);
	return true;
}

/* What that node's last hello said.  NULL: there was none, or it was an outsider's, who doesn't speak for the member. */
static const struct handshake_hello *last_hello(const struct transport *t, uint32_t node_id)
{
	const struct peer *p = peer_find(t, node_id);

	if (p == NULL ||
		(t->have_members && p->kind == PEER_LISTED && !paxos_id_equal(&p->hello.store_id, &p->member_store)))
		return NULL;
	return &p->hello;
}

bool transport_peer_is_empty(const struct transport *t, uint32_t node_id)
{
	const struct peer *p = peer_find(t, node_id);

	return p != NULL && peer_is_member(p, t) && p->hello.joins && paxos_id_is_none(&p->hello.cluster_id);
}

bool transport_peer_features(const struct transport *t, uint32_t node_id, uint64_t *features)
{
	const struct handshake_hello *hello = last_hello(t, node_id);

	if (hello == NULL || hello->features == 0)
		return false;
	*features = hello->features;
	return true;
}

bool transport_peer_address(const struct transport *t, uint32_t node_id, char address[PAXOS_ADDRESS_MAX + 1])
{
	const struct handshake_hello *hello = last_hello(t, node_id);

	if (hello == NULL || hello->address[0] == '\0')
		return false;
	memcpy(address, hello->address, sizeof(hello->address));
	return true;
}

bool transport_connection_security(const struct transport *t, uint32_t node_id,
								   struct transport_security *security)
{
	const struct peer *p = peer_find(t, node_id);

	memset(security, 0, sizeof(*security));
	if (node_id == t->options.node_id && t->tls != NULL)
	{
		security->certificate_ends_at = tls_context_expiry(t->tls).ends_at;
		security->is_renewal_due = tls_end_if_due(tls_context_expiry(t->tls)) != 0;
	}
	if (p == NULL || p->open == NULL)
		return false;
	security->encrypted = p->open->tls != NULL;
	if (p->open->tls != NULL)
		tls_describe(p->open->tls, security->protocol, &security->certificate_ends_at);
	return true;
}

int64_t transport_crl_ends_at(const struct transport *t)
{
	return t->tls != NULL ? tls_context_crl_ends_at(t->tls) : 0;
}

static void peer_status(const struct transport *t, const struct peer *p, struct transport_peer_status *to)
{
	*to = p->status;
	to->node_id = p->node_id;
	snprintf(to->address, sizeof(to->address), "%s", route_address(&p->route));
	to->connected = p->open != NULL || peer_way(p, t) != NULL;
	to->member = peer_way(p, t) != NULL;
	to->via = p->via;
	if (p->open != NULL)
		to->bytes_queued = p->open->lanes[LANE_CONTROL].bytes + p->open->lanes[LANE_BULK].bytes;
}

void transport_status(const struct transport *t, struct transport_status *status)
{
	memset(status, 0, sizeof(*status));
	status->unauthenticated = t->unauthenticated;
	status->refused = t->refused;
	for (uint32_t i = 0; i < t->n_listeners; i++)
	{
		status->n_listening += t->listeners[i].n_fds;
		if (t->listeners[i].error[0] != '\0')
			memcpy(status->listen_error, t->listeners[i].error, sizeof(status->listen_error));
	}
	for (int i = 0; i < t->n_slots; i++)
	{
		if (t->peers[i].used && t->peers[i].kind == PEER_LISTED && status->n_peers < TRANSPORT_MAX_PEERS)
			peer_status(t, &t->peers[i], &status->peers[status->n_peers++]);
	}
}
