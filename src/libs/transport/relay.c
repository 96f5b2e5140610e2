/*
 * relay.c - a member that can't be reached directly is spoken with by way of a third one.
 *
 * Members tell each other whom they are connected with.  A message to a member without a connection, or with one that is
 * silent and stalled, goes to the connected member of the lowest id that has one to it; that one passes it on as it is.
 * So both sides choose the same way.  One hop only: what was passed on is for its reader, or for nobody.  The host sees
 * a connection as any other; only streams and formation messages need a direct one.
 */
#include "libs/transport/internal.h"

/* Patience with a silent connection where no election timeout is told. */
#define SILENT_MS 1000
/* How long a node is spoken with by way of another one until the log says so. */
#define SAY_AFTER_MS 3000

/* ---------------------------------------------------------------- who reaches whom */

static uint64_t patience_ms(const struct transport *t)
{
	return t->self.election_timeout_ms != 0 ? t->self.election_timeout_ms : SILENT_MS;
}

static bool is_silent(const struct transport *t, const struct peer *p)
{
	return t->now_ms >= p->open->received_ms + patience_ms(t);
}

/* Who stands still by itself is silent, too, but its kernel answers: no other way leads further. */
static bool is_direct(const struct transport *t, const struct peer *p)
{
	return peer_is_member(p, t) && (!is_silent(t, p) || !connection_is_stalled(p->open));
}

static bool can_relay(const struct transport *t, const struct peer *p)
{
	return p->used && peer_is_member(p, t);
}

/* Whether that member is connected with the other one, as it says.  It may have admitted a version that this node refuses (X7). */
static bool leads_to(const struct transport *t, const struct peer *relay, const struct peer *p)
{
	if (relay == p || !can_relay(t, relay) || !paxos_id_equal(&relay->links_cluster, &t->self.cluster_id))
		return false;
	for (uint32_t i = 0; i < relay->links.n; i++)
	{
		if (relay->links.links[i].node_id == p->node_id)
			return paxos_id_equal(&relay->links.links[i].store_id, &p->member_store) &&
				   version_in_features(relay->links.links[i].features) >= t->self.cluster_version;
	}
	return false;
}

/* The node by way of which a member is best reached; 0: there is none.  One that is silent is kept for want of another. */
static uint32_t relay_for(const struct transport *t, const struct peer *p)
{
	uint32_t best = 0;
	bool stays = false;

	for (const struct peer *relay = t->peers; relay < t->peers + t->n_slots; relay++)
	{
		if (!leads_to(t, relay, p))
			continue;
		stays = stays || relay->node_id == p->via;
		if (!is_silent(t, relay) && (best == 0 || relay->node_id < best))
			best = relay->node_id;
	}
	return best == 0 && stays ? p->via : best;
}

static void take_way(struct transport *t, struct peer *p, uint32_t via, bool direct)
{
	p->via = via;
	if (!direct)
	{
		/* What is under way on the old one may be lost: the host begins anew. */
		p->lost = p->announced;
		p->reset = false;
	}
	t->announce = true;
}

/* One that is needed for a moment is not worth a line. */
static void say_way(struct transport *t, struct peer *p)
{
	if (p->via == 0)
		p->via_said = 0;
	if (p->via == p->via_said || t->now_ms < p->settled_ms + SAY_AFTER_MS)
		return;
	p->via_said = p->via;
	transport_log_limited(t, &p->ways, "messages for node %u are relayed through node %u", p->node_id,
						  p->via);
}

static void find_way(struct transport *t, struct peer *p)
{
	bool direct = is_direct(t, p);
	uint32_t via = direct ? 0 : relay_for(t, p);

	if (via == 0)
		p->settled_ms = t->now_ms;
	/* Who died is gone for the others, too, and who has just come is here at once: that shows in a moment. */
	if (via != p->via && (p->via != 0 || t->now_ms >= p->settled_ms + patience_ms(t) / 5))
		take_way(t, p, via, direct);
	say_way(t, p);
}

static void find_ways(struct transport *t)
{
	for (struct peer *p = t->peers; t->have_members && p < t->peers + t->n_slots; p++)
	{
		if (p->used && p->kind == PEER_LISTED)
			find_way(t, p);
	}
}

/* ---------------------------------------------------------------- telling */

static bool same_links(const struct wire_links *a, const struct wire_links *b)
{
	bool same = a->n == b->n;

	for (uint32_t i = 0; same && i < a->n; i++)
		same = a->links[i].node_id == b->links[i].node_id && a->links[i].features == b->links[i].features &&
			   paxos_id_equal(&a->links[i].store_id, &b->links[i].store_id);
	return same;
}

/* Lists the connected members.  One that is silent is not vouched for. */
static void collect_links(struct transport *t)
{
	struct wire_links links = {.n = 0};

	for (const struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
	{
		if (can_relay(t, p) && !is_silent(t, p))
			links.links[links.n++] = (struct wire_link){p->node_id, p->member_store, p->hello.features};
	}
	if (same_links(&links, &t->links))
		return;
	t->links = links;
	t->links_version++;
}

static void tell_links(struct transport *t, struct peer *p)
{
	struct frame_part part;

	if (p->links_told == t->links_version || !can_relay(t, p) ||
		!wire_encode_links(&t->links, &t->self.cluster_id, &t->encoded))
		return;
	part = (struct frame_part){t->encoded.head, t->encoded.head_length};
	/* Where there is no room now there is later. */
	if (messages_queue(p->open, 0, &part, 1))
		p->links_told = t->links_version;
}

void relay_tick(struct transport *t)
{
	if (!t->have_members)
		return;
	collect_links(t);
	for (struct peer *p = t->peers; p < t->peers + t->n_slots; p++)
		tell_links(t, p);
	find_ways(t);
}

/* ---------------------------------------------------------------- what comes */

/* Who is back for another one is there for this one, too: no pause between two attempts is waited for. */
static void meet(struct transport *t, const struct wire_link *link)
{
	struct peer *p = peer_find(t, link->node_id);

	if (p == NULL || p->open != NULL)
		return;
	if (!paxos_id_equal(&p->hello.store_id, &link->store_id))
		p->hello = (struct handshake_hello){.store_id = link->store_id};
	p->hello.features = link->features;
	if (t->options.node_id > p->node_id && p->dial_at_ms > t->now_ms)
		p->dial_at_ms = t->now_ms;
}

static bool take_links(struct connection *c, const uint8_t *bytes, uint64_t length)
{
	struct peer *p = c->peer;
	struct wire_links links;

	/* Kept also of whom this node does not know as a member yet. */
	if (wire_decode_links(bytes, length, &links, &p->links_cluster) != WIRE_OK)
		return false;
	p->links = links;
	for (uint32_t i = 0; i < links.n && peer_is_member(p, c->t); i++)
		meet(c->t, &links.links[i]);
	find_ways(c->t);
	return true;
}

static bool pass_on(struct transport *t, const struct wire_relay *relay, const struct frame_part *message,
					bool bulk)
{
	struct peer *to = peer_find(t, relay->to);

	return to != NULL && can_relay(t, to) && messages_queue(to->open, bulk ? FRAME_BULK : 0, message, 1);
}

static bool take_relayed(struct connection *c, const uint8_t *bytes, uint64_t length, bool bulk)
{
	struct transport *t = c->t;
	struct frame_part message = {bytes, length};
	struct wire_relay relay;
	uint64_t inner;
	struct peer *from;

	if (wire_decode_relay(bytes, length, &relay, &inner) != WIRE_OK)
		return false;
	from = peer_find(t, relay.from);
	if (from == NULL || !peer_is_member(c->peer, t) ||
		!paxos_id_equal(&relay.cluster_id, &t->self.cluster_id))
		c->peer->status.messages_refused++;
	else if (relay.to == t->options.node_id && from != c->peer)
		messages_take(c, from, bytes + inner, length - inner);
	else if (from != c->peer || !pass_on(t, &relay, &message, bulk))
		c->peer->status.messages_dropped++;
	return true;
}

void relay_take(struct connection *c, const uint8_t *bytes, uint64_t length, bool bulk)
{
	c->peer->status.messages_received++;
	if (bytes[0] == WIRE_LINKS ? take_links(c, bytes, length) : take_relayed(c, bytes, length, bulk))
		return;
	c->peer->status.messages_refused++;
	connection_close(c, false, "sent a malformed message");
}
