/*
 * guests.c - nodes that are no members: who is let in, and the seeds that a joining node dials.
 *
 * A guest is let in so that it can ask to become a member, tell this node what it has missed, or hear of its removal.  It has a slot of its
 * own in the table of peers, which it keeps after its end until another guest needs it.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <stdio.h>
#include <string.h>

#include "libs/transport/internal.h"

bool guest_is_welcome(const struct transport *t, const struct handshake_hello *hello)
{
	bool same_cluster = t->have_members && paxos_id_equal(&hello->cluster_id, &t->self.cluster_id);
	/* F1: a node that is about to form a cluster of one has to learn that an existing cluster has its address. */
	bool seeks_member = !t->have_members && t->options.n_peers == 0 && hello->purpose == PURPOSE_MESSAGES &&
						hello->to_node_id == t->self.node_id && !paxos_id_is_none(&hello->cluster_id);

	return hello->joins || t->self.joins || (same_cluster && hello->epoch != t->self.epoch) || seeks_member;
}

struct peer *guest_slot(struct transport *t, uint32_t node_id)
{
	struct peer *oldest = NULL;
	uint32_t n = 0;

	for (struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
	{
		if (!p->used || p->kind != PEER_GUEST)
			continue;
		n++;
		if (p->open == NULL && (oldest == NULL || p->away_since_ms < oldest->away_since_ms))
			oldest = p;
	}
	if (n >= GUESTS_BEYOND && oldest == NULL)
		return NULL;
	if (n >= GUESTS_BEYOND)
		oldest->used = false;
	return peer_new(t, node_id, PEER_GUEST);
}

uint32_t transport_guests(const struct transport *t, struct transport_guest guests[TRANSPORT_MAX_GUESTS])
{
	uint32_t n = 0;

	for (const struct peer *p = t->peers; p < t->peers + t->n_slots && n < TRANSPORT_MAX_GUESTS; p++)
	{
		struct transport_guest *to = &guests[n];

		if (!p->used || p->open == NULL || peer_is_member(p, t))
			continue;
		to->node_id = p->node_id;
		to->store_id = p->hello.store_id;
		to->cluster_id = p->hello.cluster_id;
		to->epoch = p->hello.epoch;
		to->features = p->hello.features;
		to->joins = p->hello.joins;
		memcpy(to->address, p->hello.address, sizeof(to->address));
		n++;
	}
	return n;
}

/* ---------------------------------------------------------------- seeds */

void seeds_begin(struct transport *t)
{
	for (uint32_t i = 0; i < t->options.n_seeds; i++)
	{
		struct peer *p = peer_new(t, 0, PEER_SEED);

		if (p != NULL)
			route_set(&p->route, ROUTE_CONFIGURED, t->options.seeds[i]);
	}
}

bool seeds_rest(const struct transport *t)
{
	for (const struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
	{
		if (p->used && p->open != NULL && !paxos_id_is_none(&p->hello.cluster_id))
			return true;
	}
	return false;
}

bool seed_is_reached(const struct transport *t, const struct socket_address *address)
{
	char where[64];

	address_text(address, where, sizeof(where));
	for (const struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
	{
		if (p->used && p->open != NULL && p->open->dialed && strcmp(p->open->where, where) == 0)
			return true;
	}
	return false;
}

bool transport_seed_error(const struct transport *t, char error[TRANSPORT_ERROR_MAX])
{
	for (const struct peer *p = t->peers; p < t->peers + t->n_slots && !seeds_rest(t); p++)
	{
		if (!p->used || p->kind != PEER_SEED || p->status.last_error[0] == '\0')
			continue;
		snprintf(error, TRANSPORT_ERROR_MAX, "%.100s: %.150s", route_address(&p->route),
				 p->status.last_error);
		return true;
	}
	return false;
}
