/*
 * peers.c - the table of peers: whom to dial and when, who is a member, what the host was told.
 *
 * The node with the higher id dials at once, with a backoff of 10 ms to 1 s and jitter; the lower one only
 * after two seconds without a connection, so that two dials rarely cross.
 *
 * A connection whose bytes nobody acknowledges is left alone, but a new one is dialed beside it: where all packets were
 * lost for some seconds, TCP would speak again only after as many more.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libs/transport/internal.h"

/* A connection that lasted so long ends the backoff. */
#define STABLE_MS 1000
/* ... and so long makes the next trouble a new one for the log. */
#define LONG_MS 10000
/* Lines about a peer that comes and goes, until they become rarer. */
#define CHANGES_BURST 9

struct peer *peer_find(const struct transport *t, uint32_t node_id)
{
	for (int i = 0; i < t->n_slots; i++)
	{
		const struct peer *p = &t->peers[i];

		if (p->used && p->node_id == node_id && p->kind != PEER_SEED)
			return (struct peer *) p;
	}
	return NULL;
}

struct peer *peer_new(struct transport *t, uint32_t node_id, enum peer_kind kind)
{
	for (int i = 0; i < PEER_SLOTS; i++)
	{
		struct peer *p = &t->peers[i];

		/* A slot whose node the host still thinks connected is kept until it was told. */
		if (p->used || p->announced)
			continue;
		memset(p, 0, sizeof(*p));
		p->used = true;
		if (i >= t->n_slots)
			t->n_slots = i + 1;
		p->kind = kind;
		p->node_id = node_id;
		p->away_since_ms = t->now_ms;
		return p;
	}
	return NULL;
}

/* F1: connected, and at the configuration's store id. */
bool peer_is_member(const struct peer *p, const struct transport *t)
{
	return p->open != NULL && t->have_members &&
		   paxos_id_equal(&p->open->handshake.hello.store_id, &p->member_store);
}

struct connection *peer_way(const struct peer *p, const struct transport *t)
{
	const struct peer *relay = p->via != 0 ? peer_find(t, p->via) : NULL;

	if (relay != NULL && peer_is_member(relay, t))
		return relay->open;
	return peer_is_member(p, t) ? p->open : NULL;
}

__attribute__((format(printf, 3, 0))) static void set_error(struct transport *t, struct peer *p,
															const char *format, va_list arguments)
{
	vsnprintf(p->status.last_error, sizeof(p->status.last_error), format, arguments);
	p->status.last_error_ms = t->now_ms;
}

void peer_error(struct transport *t, struct peer *p, const char *format, ...)
{
	char away[LOG_LIMIT_TEXT_MAX];
	va_list arguments;

	va_start(arguments, format);
	set_error(t, p, format, arguments);
	va_end(arguments);
	/* It may yet speak; if not, its loss is said.  Who leaves is not missed. */
	if (p->open != NULL || p->leaving)
		return;
	log_limit_duration(t->now_ms - p->away_since_ms, away);
	if (p->kind == PEER_SEED)
		transport_log_limited(t, &p->errors, "no node answers at %s (paxoskv.join): %s",
							  route_address(&p->route), p->status.last_error);
	else if (p->status.connections == 0)
		transport_log_limited(t, &p->errors, "node %u has not been reached yet: %s", p->node_id,
							  p->status.last_error);
	else
		transport_log_limited(t, &p->errors, "node %u has been unreachable for %s: %s", p->node_id, away,
							  p->status.last_error);
}

void peer_says_lost(struct transport *t, struct peer *p, const char *reason)
{
	snprintf(p->status.last_error, sizeof(p->status.last_error), "%s", reason);
	p->status.last_error_ms = t->now_ms;
	transport_log_limited(t, &p->changes, "lost node %u: %s", p->node_id, reason);
	/* That it stays so is said in a minute. */
	log_limit_begin(&p->errors, t->now_ms);
}

void peer_refusal(struct transport *t, struct peer *p, uint32_t code, const char *format, ...)
{
	uint32_t bit = 1u << (code & 31);
	va_list arguments;

	p->status.refusals++;
	va_start(arguments, format);
	set_error(t, p, format, arguments);
	va_end(arguments);
	memcpy(p->refusal, p->status.last_error, sizeof(p->refusal));
	/* Another reason is said at once: somebody may have just mended the first one. */
	if (!(p->refusals_said & bit))
		p->refusals = (struct log_limit){0};
	p->refusals_said |= bit;
	if (p->kind == PEER_SEED)
		transport_log_limited(t, &p->refusals, "%s (paxoskv.join): %s", route_address(&p->route),
							  p->status.last_error);
	else
		transport_log_limited(t, &p->refusals, "node %u: %s", p->node_id, p->status.last_error);
}

/* ---------------------------------------------------------------- coming and going */

/*
 * When to dial after a failure or a loss: so long after the last round began, as an attempt that ran into its time-out was
 * a pause by itself.  No pause is longer than that time-out, so that who can be reached again is reached soon.
 */
static void schedule_dial(struct transport *t, struct peer *p)
{
	uint32_t most =
		t->options.connect_timeout_ms < BACKOFF_LAST_MS ? t->options.connect_timeout_ms : BACKOFF_LAST_MS;
	uint64_t wait;

	if (p->backoff_ms < BACKOFF_FIRST_MS)
		p->backoff_ms = BACKOFF_FIRST_MS;
	wait = p->backoff_ms - p->backoff_ms / 4 + transport_random(t, p->backoff_ms / 2 + 1);
	p->backoff_ms = p->backoff_ms * 2 < most ? p->backoff_ms * 2 : most;
	p->dial_at_ms = p->round_began_ms + wait;
}

static void say_connected(struct transport *t, struct peer *p, const struct connection *c)
{
	char away[LOG_LIMIT_TEXT_MAX];

	log_limit_duration(t->now_ms - p->away_since_ms, away);
	p->changes.burst = CHANGES_BURST;
	if (p->status.connections == 1)
		transport_log_limited(t, &p->changes, "connected to node %u (%s)", p->node_id, c->where);
	else
		transport_log_limited(t, &p->changes, "reconnected to node %u (%s) after %s", p->node_id, c->where,
							  away);
}

/* Nothing breaks by it, but a leader is replaced only when the slowest node misses it too. */
static void compare_timeouts(struct transport *t, struct peer *p, uint32_t theirs)
{
	uint32_t ours = t->self.election_timeout_ms;

	if (ours != 0 && theirs != 0 && ours != theirs)
		transport_log_limited(t, &p->timeouts,
							  "node %u has a different paxoskv.election_timeout (%u ms, here %u ms); use the "
							  "same value on all nodes",
							  p->node_id, theirs, ours);
}

/* F1: the node of that id, and not the member. */
static void say_stranger(struct transport *t, struct peer *p)
{
	if (p->hello.joins)
		peer_refusal(t, p, REFUSE_OTHER_STORE, "it is an empty server asking to join as node %u", p->node_id);
	else
		peer_refusal(t, p, REFUSE_OTHER_STORE,
					 "it is an outsider: its log directory is not the one registered for node %u",
					 p->node_id);
}

void peer_opened(struct peer *p, struct connection *c)
{
	struct transport *t = c->t;

	if (p->dialing == c)
		p->dialing = NULL;
	/* The lower id dialed only for want of this one. */
	else if (p->dialing != NULL && t->options.node_id < p->node_id)
		connection_close(p->dialing, false, NULL);
	if (p->open != NULL)
	{
		/* Another run: its process died (E7). */
		bool reset = p->open->handshake.hello.run != c->handshake.hello.run;

		connection_close(p->open, reset, NULL);
		peers_announce(t);
	}
	p->open = c;
	c->peer = p;
	if (c->dialed && p->kind == PEER_LISTED)
		route_worked(&p->route);
	p->hello = c->handshake.hello;
	p->links = (struct wire_links){.n = 0};
	p->links_told = 0;
	p->status.connections++;
	p->status.connected_since_ms = t->now_ms;
	p->status.dialed = c->dialed;
	p->status.store_id = c->handshake.hello.store_id;
	p->status.run = c->handshake.hello.run;
	p->refusal[0] = '\0';
	say_connected(t, p, c);
	compare_timeouts(t, p, c->handshake.hello.election_timeout_ms);
	if (t->have_members && p->kind == PEER_LISTED && !peer_is_member(p, t))
		say_stranger(t, p);
	peers_announce(t);
}

/* Its process is alive: it has answered on the connection that is to take the open one's place. */
static bool is_being_replaced(const struct peer *p)
{
	return p->dialing != NULL && p->dialing->state == CONNECTION_PROOF &&
		   p->dialing->handshake.hello.run == p->open->handshake.hello.run;
}

void peer_lost(struct peer *p, struct connection *c, bool reset)
{
	struct transport *t = c->t;

	if (p->dialing == c)
	{
		/* The next tick goes on with another address of the name, if there is one. */
		p->dialing = NULL;
		return;
	}
	if (p->open != c)
		return;
	reset = reset && !is_being_replaced(p);
	p->open = NULL;
	if (p->via == 0)
	{
		p->reset = reset;
		p->lost = p->announced;
	}
	p->away_since_ms = c->received_ms;
	if (t->now_ms >= p->status.connected_since_ms + STABLE_MS)
		p->backoff_ms = 0;
	if (t->now_ms >= p->status.connected_since_ms + LONG_MS)
		p->refusals_said = 0;
	p->round_began_ms = t->now_ms;
	schedule_dial(t, p);
	if (t->options.node_id < p->node_id && p->dial_at_ms < p->away_since_ms + LOWER_DIALS_AFTER_MS)
		p->dial_at_ms = p->away_since_ms + LOWER_DIALS_AFTER_MS + transport_random(t, 500);
	peers_announce(t);
}

/* Whether the host believes in a connection that is gone, or was replaced. */
static bool is_gone(const struct transport *t, const struct peer *p)
{
	return p->announced && (p->lost || !p->used || peer_way(p, t) == NULL);
}

void peers_announce(struct transport *t)
{
	const struct transport_callbacks *to = t->callbacks;

	t->announce = true;
	if (to == NULL || t->in_callback)
		return;
	t->in_callback = true;
	/* A callback may change it all again; what is left then is for the end of the poll, or the next one. */
	t->announce = false;
	for (struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
	{
		if (!is_gone(t, p))
			continue;
		p->announced = p->lost = false;
		to->on_disconnected(to->context, p->node_id, p->reset);
	}
	for (struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
	{
		if (p->announced || !p->used || peer_way(p, t) == NULL)
			continue;
		p->announced = true;
		to->on_connected(to->context, p->node_id);
	}
	t->in_callback = false;
}

/* ---------------------------------------------------------------- dialing */

/* From when on an open connection may be found stalled. */
static uint64_t stall_deadline(const struct peer *p, const struct transport *t)
{
	uint64_t patience =
		t->options.node_id < p->node_id ? LOWER_DIALS_AFTER_MS : t->options.connect_timeout_ms;

	return p->open->received_ms + patience;
}

static void peer_tick(struct transport *t, struct peer *p)
{
	const struct socket_address *address;
	const char *name;
	char reason[TRANSPORT_ERROR_MAX];

	if (p->kind == PEER_GUEST || p->dialing != NULL || t->now_ms < p->dial_at_ms)
		return;
	if (p->kind == PEER_SEED && !p->route.under_way && seeds_rest(t))
	{
		p->dial_at_ms = t->now_ms + BACKOFF_LAST_MS; /* until it is looked at again */
		return;
	}
	if (p->open != NULL && !connection_is_outdated(p->open) &&
		(t->now_ms < stall_deadline(p, t) || !connection_is_stalled(p->open)))
	{
		p->dial_at_ms = t->now_ms + t->options.connect_timeout_ms; /* until it is looked at again */
		return;
	}
	if (!p->route.under_way)
		p->round_began_ms = t->now_ms;
	switch (route_next(t, &p->route, &address))
	{
		case ROUTE_WAIT:
			name = route_silent(&p->route, t->now_ms);
			if (name != NULL)
				peer_error(t, p, "could not resolve %s: the resolver has not answered yet", name);
			return;
		case ROUTE_END:
			if (p->status.last_error[0] == '\0' && !route_is_known(&p->route))
				peer_error(t, p, "no address is known for %s", route_address(&p->route));
			schedule_dial(t, p);
			return;
		case ROUTE_TRY:
			if (p->kind == PEER_SEED && seed_is_reached(t, address))
				return;
			break;
	}
	p->dialing = connection_dial(t, address, reason);
	if (p->dialing != NULL)
		p->dialing->peer = p;
	else
		peer_error(t, p, "%s", reason);
}

void peers_tick(struct transport *t)
{
	for (int i = 0; i < t->n_slots; i++)
	{
		if (t->peers[i].used)
			peer_tick(t, &t->peers[i]);
	}
}

void peers_answer(struct transport *t, const struct resolver_answer *answer)
{
	for (int i = 0; i < t->n_slots; i++)
	{
		struct peer *p = &t->peers[i];
		const char *address;
		int error = p->used ? route_answer(&p->route, answer, &address) : 0;

		if (error != 0)
			peer_error(t, p, "could not resolve %s: %s", address, gai_strerror(error));
	}
}

uint64_t peer_deadline(const struct peer *p, const struct transport *t)
{
	uint64_t deadline = p->dial_at_ms;

	if (!p->used || p->kind == PEER_GUEST || p->dialing != NULL)
		return TRANSPORT_NEVER;
	if (p->open != NULL && !connection_is_outdated(p->open) && stall_deadline(p, t) > deadline)
		deadline = stall_deadline(p, t);
	if (p->route.under_way && route_deadline(&p->route) > deadline)
		deadline = route_deadline(&p->route);
	return deadline;
}

/* ---------------------------------------------------------------- who the peers are */

static void remove_peer(struct transport *t, struct peer *p)
{
	if (p->dialing != NULL)
		connection_close(p->dialing, false, NULL);
	if (p->open != NULL)
		connection_close(p->open, false, NULL);
	p->used = false;
	peers_announce(t);
}

static const char *hint_of(const struct transport *t, uint32_t node_id)
{
	for (uint32_t i = 0; i < t->n_hints; i++)
	{
		if (t->hints[i].node_id == node_id)
			return t->hints[i].address;
	}
	return "";
}

/* A hint that says the same as the peer's own address is none. */
static void set_addresses(struct transport *t, struct peer *p, const char *configured)
{
	const char *hint = hint_of(t, p->node_id);

	route_set(&p->route, ROUTE_CONFIGURED, configured);
	route_set(&p->route, ROUTE_HINT, strcmp(hint, configured) != 0 ? hint : "");
}

static void add_peer(struct transport *t, const struct transport_peer *from)
{
	struct peer *p = peer_find(t, from->node_id);

	if (p == NULL)
		p = peer_new(t, from->node_id, PEER_GUEST);
	if (p == NULL)
		return;
	if (p->kind == PEER_GUEST)
	{
		p->kind = PEER_LISTED;
		p->settled_ms = t->now_ms;
		p->dial_at_ms = t->now_ms + (t->options.node_id < p->node_id ? LOWER_DIALS_AFTER_MS : 0);
	}
	set_addresses(t, p, from->address);
}

void transport_set_peers(struct transport *t, const struct transport_peer *peers, uint32_t n_peers)
{
	for (int i = 0; i < t->n_slots; i++)
	{
		struct peer *p = &t->peers[i];
		bool keep = p->kind == PEER_GUEST;

		for (uint32_t k = 0; k < n_peers; k++)
			keep = keep || (peers[k].node_id == p->node_id && p->kind == PEER_LISTED);
		if (p->used && !keep)
			remove_peer(t, p);
	}
	for (uint32_t k = 0; k < n_peers; k++)
	{
		if (peers[k].node_id != t->options.node_id && peers[k].node_id != 0)
			add_peer(t, &peers[k]);
	}
}

void transport_set_hints(struct transport *t, const struct transport_peer *hints, uint32_t n_hints)
{
	t->n_hints = n_hints < TRANSPORT_MAX_PEERS ? n_hints : TRANSPORT_MAX_PEERS;
	for (uint32_t i = 0; i < t->n_hints; i++)
		t->hints[i] = hints[i];
	for (int i = 0; i < t->n_slots; i++)
	{
		struct peer *p = &t->peers[i];
		char configured[PAXOS_ADDRESS_MAX + 1];

		if (!p->used || p->kind != PEER_LISTED)
			continue;
		memcpy(configured, p->route.names[ROUTE_CONFIGURED].address, sizeof(configured));
		set_addresses(t, p, configured);
	}
}

/* X1: a node that was an outsider until now is met as the member that it is. */
static void meet_member(struct transport *t, struct peer *p)
{
	const struct handshake_hello *hello = &p->open->handshake.hello;

	if (paxos_id_equal(&p->run_store, &hello->store_id))
		return;
	p->run_store = hello->store_id;
	p->highest_run = hello->run;
	p->highest_nonce = hello->nonce;
	p->met_serial = ++t->serial;
	p->two_runs_pending = false;
}

/* A peer that is connected already must belong to the cluster that now is. */
static void check_membership(struct transport *t, struct peer *p, const struct paxos_config *config)
{
	for (uint32_t k = 0; k < config->n_members; k++)
	{
		if (config->members[k].node_id != p->node_id)
			continue;
		p->member_store = config->members[k].store_id;
		p->leaving = config->members[k].leaving;
	}
	if (p->open != NULL && !paxos_id_is_none(&p->open->handshake.hello.cluster_id) &&
		!paxos_id_equal(&p->open->handshake.hello.cluster_id, &config->cluster_id))
		connection_close(p->open, false, handshake_refusal_text(REFUSE_CLUSTER_ID));
	if (peer_is_member(p, t))
		meet_member(t, p);
}

void transport_set_members(struct transport *t, const struct paxos_config *config)
{
	struct transport_peer peers[PAXOS_MAX_MEMBERS];

	for (uint32_t k = 0; k < config->n_members; k++)
	{
		peers[k].node_id = config->members[k].node_id;
		memcpy(peers[k].address, config->members[k].address, sizeof(peers[k].address));
	}
	transport_set_peers(t, peers, config->n_members);
	t->self.cluster_id = config->cluster_id;
	t->self.epoch = config->epoch;
	t->self.joins = false;
	t->have_members = true;
	for (int i = 0; i < t->n_slots; i++)
	{
		if (t->peers[i].used)
			check_membership(t, &t->peers[i], config);
	}
	/* Who becomes a member is announced by the next poll, also when this is called by a callback. */
	t->announce = true;
}
