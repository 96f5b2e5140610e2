/*
 * test_transport_guests.c - nodes that are no members: seeds, joining, and configurations that change; a node's two
 * addresses.
 */
#include "libs/transport/transport.h"

#include <string.h>

#include "free_port.h"
#include "transport_hosts.h"
#include "unit.h"

/* What node "slot" knows of the guest of that id; node_id 0: it has none. */
static struct transport_guest guest_of(int slot, uint32_t node_id)
{
	struct transport_guest guests[TRANSPORT_MAX_GUESTS];
	uint32_t n = transport_guests(hosts[slot].t, guests);

	for (uint32_t i = 0; i < n; i++)
	{
		if (guests[i].node_id == node_id)
			return guests[i];
	}
	return (struct transport_guest){0};
}

static void set_address(char address[PAXOS_ADDRESS_MAX + 1], uint16_t port)
{
	snprintf(address, PAXOS_ADDRESS_MAX + 1, "127.0.0.1:%u", port);
}

/* A node that joins at these nodes. */
static struct transport_options joining(uint32_t node_id, uint32_t n_seeds, const uint32_t *seeds)
{
	struct transport_options o = options_of(node_id, 0);

	o.joins = true;
	o.features = 5;
	o.n_seeds = n_seeds;
	set_address(o.address, ports[node_id - 1]);
	for (uint32_t i = 0; i < n_seeds; i++)
		set_address(o.seeds[i], ports[seeds[i] - 1]);
	return o;
}

static bool formation_to(uint32_t from, uint32_t to)
{
	struct formation_message f = {
		.type = FORMATION_HELLO, .from = from, .to = to, .store_id = store_of(from)};
	unsigned heard = hosts[to - 1].formations;

	return transport_send_formation(hosts[from - 1].t, &f) && UNTIL(hosts[to - 1].formations > heard);
}

/* Node 4 asks two members of three, and becomes one of them. */
static void a_node_joins(void)
{
	struct paxos_config config;
	struct transport_options o;
	struct paxos_message m = message_to(1, 4, PAXOS_HEARTBEAT);
	struct transport_guest g;
	uint64_t features = 0;
	char address[PAXOS_ADDRESS_MAX + 1] = "";

	form(3, NULL);
	o = joining(4, 2, (uint32_t[]){1, 2});
	start(3, &o);
	ok(UNTIL(transport_connected(hosts[3].t, 1) && transport_connected(hosts[3].t, 2)),
	   "both seeds are reached");
	ok(UNTIL(guest_of(0, 4).node_id == 4 && guest_of(1, 4).node_id == 4), "who have a guest");
	g = guest_of(0, 4);
	ok(g.joins && g.epoch == 0 && (g.features & 5) == 5 && strcmp(g.address, o.address) == 0 &&
		   memcmp(&g.store_id, &o.store_id, sizeof(g.store_id)) == 0,
	   "and know what it told");
	ok(guest_of(3, 1).epoch == 5 && !guest_of(3, 1).joins, "the guest knows that they have a cluster");
	ok(formation_to(1, 4) && formation_to(4, 1), "formation messages go to and fro");
	ok(!transport_send(hosts[0].t, &m) && !transport_stream_dial(hosts[3].t, 1), "others don't, nor streams");
	is_u64(hosts[0].connects + hosts[3].connects, 2, "no one is announced");
	config = config_of(4);
	config.epoch = 6;
	transport_set_members(hosts[3].t, &config);
	for (int i = 0; i < 3; i++)
		transport_set_members(hosts[i].t, &config);
	ok(UNTIL(hosts[0].connects == 3 && hosts[1].connects == 3 && hosts[2].connects == 3 &&
			 hosts[3].connects == 3),
	   "it becomes a member");
	is_u64(status_of(0, 4).connections, 1, "on the connection that stands");
	ok(transport_send(hosts[0].t, &m) && UNTIL(hosts[3].messages == 1), "messages pass");
	is_u64(hosts[0].disconnects + hosts[1].disconnects + hosts[2].disconnects, 0,
		   "no other connection was disturbed");
	is_u64(guest_of(0, 4).node_id, 0, "it is no guest any longer");
	stop(3);
	ok(UNTIL(hosts[0].disconnects == 1) && transport_peer_features(hosts[0].t, 4, &features) &&
		   (features & 5) == 5 && transport_peer_address(hosts[0].t, 4, address) &&
		   strcmp(address, o.address) == 0,
	   "what it told is kept when it is gone");
	ok(!transport_peer_address(hosts[0].t, 2, address) && !transport_peer_features(hosts[0].t, 5, &features),
	   "who told nothing, or is not known, has nothing");
	stop_all();
}

/* Node 3 was away when node 4 took the place of node 2: it hears of it by node 4. */
static void a_later_epoch(void)
{
	struct paxos_config config;
	struct transport_options o;

	form(3, NULL);
	config = config_of(4);
	config.epoch = 6;
	o = options_of(4, 3);
	start(3, &o);
	ok(UNTIL(lines_with(&hosts[3], "not among the peers") > 0), "who is no peer and doesn't join is refused");
	stop(3);
	start(3, &o);
	transport_set_members(hosts[3].t, &config);
	ok(UNTIL(guest_of(2, 4).node_id == 4), "unless it has a later epoch of this cluster");
	is_u64(guest_of(2, 4).epoch, 6, "which is known");
	ok(formation_to(4, 3), "it can tell what was missed");
	config.cluster_id.bytes[0] ^= 1;
	stop(3);
	start(3, &o);
	transport_set_members(hosts[3].t, &config);
	ok(UNTIL(lines_with(&hosts[3], "cluster IDs differ") > 0), "one of another cluster is refused");
	stop_all();
}

/* Eight guests beside the members. */
static void too_many_guests(void)
{
	struct transport *guests[10] = {0};
	struct transport_options o;
	struct transport_guest list[TRANSPORT_MAX_GUESTS];

	form(2, NULL);
	for (uint32_t i = 0; i < 9; i++)
	{
		o = joining(3, 1, (uint32_t[]){1});
		o.node_id = 11 + i;
		o.store_id = store_of(11 + i);
		o.n_listen = 0;
		start(2, &o);
		if (i < 8)
			UNTIL(transport_connected(hosts[2].t, 1));
		guests[i] = hosts[2].t;
	}
	ok(UNTIL(lines_with(&hosts[2], "too many non-members are connected") > 0), "the ninth guest is refused");
	is_u64(transport_guests(hosts[0].t, list), 8, "eight are there");
	ok(hosts[0].disconnects == 0 && transport_connected(hosts[0].t, 2), "the member is undisturbed");
	transport_destroy(guests[0]);
	ok(UNTIL(transport_connected(hosts[2].t, 1)), "the ninth has its turn when one is gone");
	for (int i = 1; i < 8; i++)
		transport_destroy(guests[i]);
	stop_all();
}

/* Two empty nodes that know of each other by seeds only, one of which names a node itself. */
static void empty_nodes_meet(void)
{
	struct transport_options a;
	struct transport_options b;
	char error[TRANSPORT_ERROR_MAX] = "";

	fresh_ports();
	a = joining(1, 2, (uint32_t[]){1, 2});
	b = joining(2, 2, (uint32_t[]){1, 2});
	start(0, &a);
	ok(UNTIL(transport_seed_error(hosts[0].t, error)) && strstr(error, "refused") != NULL,
	   "a seed's error: %s", error);
	start(1, &b);
	ok(UNTIL(all_connected(2)), "two empty nodes meet");
	ok(guest_of(0, 2).joins && guest_of(1, 1).joins, "as guests");
	run_for(300);
	ok(all_connected(2) && status_of(0, 2).node_id == 0, "and stay");
	is_u64(lines_with(&hosts[0], "this node itself") + lines_with(&hosts[0], "own address"), 0,
		   "that a seed is the node itself is no trouble");
	stop(1);
	ok(UNTIL(!transport_connected(hosts[0].t, 2)), "one goes");
	b.run = 2;
	start(1, &b);
	ok(UNTIL(all_connected(2)), "and is found again");
	stop_all();
}

/* A member is replaced by another store under its id, and one moves. */
static void members_change(void)
{
	struct transport_options o;
	struct paxos_config config;
	struct paxos_id other;

	form(3, NULL);
	config = config_of(3);
	memset(&other, 0x77, sizeof(other));
	stop(1);
	o = joining(2, 1, (uint32_t[]){1});
	o.store_id = other;
	start(1, &o);
	ok(UNTIL(guest_of(0, 2).joins), "an empty server calls under the id of one that is gone");
	ok(hosts[0].disconnects == 1 && hosts[0].connects == 2, "it doesn't take its place");
	config.epoch = 6;
	config.members[1].store_id = other;
	snprintf(config.members[2].address, sizeof(config.members[2].address), "127.0.0.1:%u", free_port());
	transport_set_members(hosts[0].t, &config);
	transport_set_members(hosts[1].t, &config);
	ok(UNTIL(hosts[0].connects == 3 && hosts[1].connects > 0), "until the configuration names it");
	is_u64(hosts[0].disconnects, 1, "a member whose address has changed keeps its connection");
	config.n_members = 2;
	transport_set_members(hosts[0].t, &config);
	ok(UNTIL(hosts[0].disconnects == 2) && !transport_connected(hosts[0].t, 3), "who leaves is disconnected");
	stop_all();
}

/* All nodes move; the configuration's addresses lead nowhere, or to a stranger. */
static void hints(void)
{
	struct transport_peer old[2];
	struct transport_peer now[2];
	struct paxos_config config;

	fresh_ports();
	config = config_of(2);
	for (uint32_t i = 0; i < 2; i++)
	{
		old[i].node_id = now[i].node_id = i + 1;
		set_address(old[i].address, free_port());
		set_address(now[i].address, ports[i]);
	}
	memcpy(config.members[0].address, old[0].address, sizeof(old[0].address));
	for (uint32_t i = 1; i <= 2; i++)
	{
		struct transport_options o = options_of(i, 0);

		start((int) i - 1, &o);
		transport_set_members(hosts[i - 1].t, &config);
	}
	ok(UNTIL(strstr(status_of(1, 1).last_error, "could not connect") != NULL),
	   "an old address leads nowhere");
	transport_set_hints(hosts[1].t, now, 2);
	ok(UNTIL(all_connected(2)) && status_of(1, 1).dialed, "a hint does");
	ok(strcmp(status_of(1, 1).address, now[0].address) == 0, "status names the one that led there");
	stop_all();
	config = config_of(2);
	for (uint32_t i = 1; i <= 2; i++)
	{
		struct transport_options o = options_of(i, 0);

		start((int) i - 1, &o);
		transport_set_hints(hosts[i - 1].t, old, 2);
		transport_set_members(hosts[i - 1].t, &config);
	}
	ok(UNTIL(all_connected(2)) && status_of(1, 1).dialed, "a stale hint does no harm");
	transport_set_hints(hosts[1].t, now, 2);
	run_for(100);
	is_u64(hosts[1].disconnects, 0, "a hint that changes disturbs no connection");
	stop_all();
}

/* What node 1 hears at the port of that host; REFUSE_MAX: the probe does not end. */
static enum handshake_refusal probe(uint32_t node_id, int slot)
{
	enum handshake_refusal refusal = REFUSE_MAX;
	char address[PAXOS_ADDRESS_MAX + 1];
	bool ended = false;

	set_address(address, ports[slot]);
	transport_probe(hosts[0].t, node_id, address);
	return UNTIL(ended || (ended = transport_probe_ended(hosts[0].t, &refusal))) ? refusal : REFUSE_MAX;
}

static void probes(void)
{
	struct paxos_config foreign = config_of(4);
	struct transport_options o;

	form(2, NULL);
	is_u64(probe(4, 3), REFUSE_NOT, "a probe ends where nobody listens");
	is_u64(probe(2, 1), REFUSE_NOT, "a member has nothing against it");
	is_u64(probe(4, 1), REFUSE_OTHER_NODE, "unless another node was expected there");
	o = joining(4, 0, NULL);
	start(3, &o);
	is_u64(probe(4, 3), REFUSE_NOT, "nor has an empty server");
	foreign.cluster_id.bytes[0] ^= 1;
	foreign.members[0] = foreign.members[3];
	foreign.n_members = 1;
	transport_set_members(hosts[3].t, &foreign);
	is_u64(probe(4, 3), REFUSE_CLUSTER_ID, "a server of another cluster says so");
	is_u64(hosts[0].disconnects + hosts[1].disconnects, 0, "no connection was disturbed");
	is_u64(hosts[0].streams_ended[STREAM_PROBE] + hosts[1].streams_open[STREAM_ACCEPTED], 0,
		   "and no host was told of a stream");
	stop_all();
}

int main(void)
{
	a_node_joins();
	a_later_epoch();
	too_many_guests();
	empty_nodes_meet();
	members_change();
	hints();
	probes();
	return done();
}
