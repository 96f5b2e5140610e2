/*
 * test_transport_relay.c - members that can't reach each other speak by way of a third one.
 *
 * This program's connect() stands before the C library's, so that a link can be cut: a socket whose filter takes nothing
 * sees no packet, as behind a firewall that drops them.
 */
#include "libs/transport/transport.h"

#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "libs/transport/internal.h"
#include "packet_filter.h"
#include "transport_hosts.h"
#include "unit.h"

#define MAX_HANDLES 1024

/* ---------------------------------------------------------------- the network */

static bool cut[MAX_NODES + 1][MAX_NODES + 1]; /* by node ids, both ways */

/* Of a dialed socket: who dialed whom; 0: it is none. */
static struct
{
	uint32_t from;
	uint32_t to;
} dialed[MAX_HANDLES];

int connect(int fd, const struct sockaddr *address, socklen_t length)
{
	uint16_t port = ntohs(((const struct sockaddr_in *) address)->sin_port);

	for (uint32_t i = 0; address->sa_family == AF_INET && fd < MAX_HANDLES && i < MAX_NODES; i++)
	{
		if (ports[i] != port)
			continue;
		dialed[fd].from = (uint32_t) polled + 1;
		dialed[fd].to = i + 1;
		if (cut[polled + 1][i + 1])
			packet_filter_set(fd, true);
	}
	return (int) syscall(SYS_connect, fd, address, length);
}

static uint16_t port_of(int fd, int (*name)(int, struct sockaddr *, socklen_t *))
{
	struct sockaddr_in in = {0};
	socklen_t length = sizeof(in);

	return name(fd, (struct sockaddr *) &in, &length) == 0 && in.sin_family == AF_INET ? ntohs(in.sin_port)
																					   : 0;
}

/* Cuts the link of two nodes, or mends it: also where they are connected. */
static void set_cut(uint32_t a, uint32_t b, bool on)
{
	cut[a][b] = cut[b][a] = on;
	for (int fd = 3; fd < MAX_HANDLES; fd++)
	{
		uint32_t from = dialed[fd].from;
		uint32_t to = dialed[fd].to;
		uint16_t port = port_of(fd, getsockname);

		if (port == 0 || !((from == a && to == b) || (from == b && to == a)) ||
			port_of(fd, getpeername) != ports[to - 1])
			continue;
		packet_filter_set(fd, on);
		for (int other = 3; other < MAX_HANDLES; other++)
		{
			if (port_of(other, getpeername) == port)
				packet_filter_set(other, on);
		}
	}
}

/* ---------------------------------------------------------------- the nodes */

/* Nodes 1 .. n, members from the start. */
static void begin(uint32_t n)
{
	struct paxos_config config;

	fresh_ports();
	config = config_of(n);
	for (uint32_t i = 1; i <= n; i++)
	{
		struct transport_options o = options_of(i, n);

		o.election_timeout_ms = 1000;
		o.connect_timeout_ms = 250;
		start((int) i - 1, &o);
		transport_set_members(hosts[i - 1].t, &config);
	}
}

static void end(void)
{
	stop_all();
	memset(cut, 0, sizeof(cut));
	memset(dialed, 0, sizeof(dialed));
}

/* What keeps a connection from being silent. */
static void beat(void)
{
	for (uint32_t from = 1; from <= MAX_NODES; from++)
	{
		for (uint32_t to = 1; to <= MAX_NODES && hosts[from - 1].t != NULL; to++)
		{
			struct paxos_message m = message_to(from, to, PAXOS_HEARTBEAT);

			if (to != from)
				(void) transport_send(hosts[from - 1].t, &m);
		}
	}
}

/* How many nodes that one's host believes it can speak with. */
static unsigned reached(int slot)
{
	return hosts[slot].connects - hosts[slot].disconnects;
}

#define UNTIL_BEATING(condition) UNTIL((beat(), (condition)))

/* ---------------------------------------------------------------- stories */

static void values_pass(void)
{
	const uint32_t length = 3u << 20;
	uint8_t *value = malloc(length);
	struct state_message state = {.from = 2, .to = 1, .asked = 7};

	for (uint32_t i = 0; i < length; i++)
		value[i] = (uint8_t) (i * 7 + (i >> 11));
	for (uint64_t slot = 1; slot <= 20; slot++)
		ok(accept_to(1, 2, slot, value, slot == 20 ? length : 100), "sent to a node that can't be reached");
	ok(UNTIL(hosts[1].by_type[PAXOS_ACCEPT] == 20), "all of it comes");
	ok(hosts[1].in_order && hosts[1].last_length == length && hosts[1].last_sum == sum(value, length),
	   "in order, as it was sent");
	ok(transport_send_state(hosts[1].t, &state) && UNTIL(hosts[0].states == 1), "state messages pass, too");
	ok(transport_send_pulse(hosts[1].t, &(struct term_pulse){.from = 2, .to = 1, .term = 7}) &&
		   UNTIL(hosts[0].pulses == 1),
	   "and so do pulses");
	free(value);
}

/* Nodes 1 and 2 can't reach each other; node 3 reaches both. */
static void by_way_of_another(void)
{
	char error[TRANSPORT_ERROR_MAX] = "";
	bool gap = false;
	unsigned before;

	set_cut(1, 2, true);
	begin(3);
	ok(UNTIL_BEATING(reached(0) == 2 && reached(1) == 2 && reached(2) == 2),
	   "each node is told of both others");
	ok(status_of(0, 2).via == 3 && status_of(1, 1).via == 3 && status_of(0, 3).via == 0, "by way of node 3");
	ok(all_connected(3), "that counts as connected");
	ok(transport_peer_error(hosts[0].t, 2, error) && strstr(error, "through node 3") != NULL,
	   "and is said: %s", error);
	values_pass();
	ok(UNTIL_BEATING(lines_with(&hosts[0], "node 2 are relayed through node 3") == 1),
	   "the log says so when it has lasted");
	ok(!transport_stream_dial(hosts[0].t, 2), "a stream needs a connection");
	set_cut(1, 2, false);
	ok(UNTIL_BEATING((gap = gap || reached(0) != 2 || reached(1) != 2,
					  status_of(0, 2).via == 0 && status_of(1, 1).via == 0)),
	   "a direct connection takes its place");
	ok(!gap, "without a gap");
	hosts[1].messages = 0;
	ok(UNTIL_BEATING(hosts[1].messages > 2), "messages go on");
	before = hosts[0].disconnects;
	set_cut(1, 2, true);
	ok(UNTIL_BEATING(status_of(0, 2).via == 3 && status_of(1, 1).via == 3),
	   "one that is silent is gone round");
	ok(UNTIL_BEATING(hosts[0].disconnects > before && reached(0) == 2),
	   "the host begins anew, as messages may be lost");
	hosts[1].messages = 0;
	ok(UNTIL_BEATING(hosts[1].messages > 2), "messages go on");
	is_u64(hosts[0].too_early + hosts[1].too_early + hosts[2].too_early, 0,
		   "nobody is heard before it is announced");
	end();
}

/* Two nodes can relay: when one dies the other does. */
static void the_relay_dies(void)
{
	set_cut(1, 2, true);
	begin(4);
	ok(UNTIL_BEATING(reached(0) == 3 && reached(1) == 3 && status_of(0, 2).via == 3 &&
					 status_of(1, 1).via == 3),
	   "of two ways both sides take the one by the lower id");
	stop(2);
	ok(UNTIL_BEATING(status_of(0, 2).via == 4 && status_of(1, 1).via == 4),
	   "when that node dies, the other way");
	hosts[1].messages = 0;
	ok(UNTIL_BEATING(hosts[1].messages > 5), "messages go on");
	stop(3);
	ok(UNTIL_BEATING(!transport_connected(hosts[0].t, 2) && !transport_connected(hosts[1].t, 1)),
	   "without any there is none");
	ok(UNTIL(reached(0) == 0), "which the host is told");
	end();
}

/* 1 - 3 - 4 - 2: one hop and no more. */
static void one_hop(void)
{
	set_cut(1, 2, true);
	set_cut(1, 4, true);
	set_cut(3, 2, true);
	begin(4);
	ok(UNTIL_BEATING(status_of(0, 4).via == 3 && status_of(1, 3).via == 4 && status_of(2, 2).via == 4),
	   "one hop");
	for (int i = 0; i < 20; i++)
		beat(), turn(10);
	ok(!transport_connected(hosts[0].t, 2) && !transport_connected(hosts[1].t, 1), "two hops are none");
	end();
}

/* X7: a node that is older than the cluster is cut off, although a third node still admits it and offers to relay. */
static void an_old_node_behind_a_relay(void)
{
	begin(3);
	hosts[0].t->self.features |= FEATURE_VERSION(8);
	hosts[1].t->self.features |= FEATURE_VERSION(7);
	hosts[2].t->self.features |= FEATURE_VERSION(8);
	ok(UNTIL_BEATING(reached(0) == 2 && reached(1) == 2 && reached(2) == 2), "all are connected");
	transport_require_version(hosts[0].t, 8);
	ok(UNTIL_BEATING(status_of(1, 1).via == 3), "the old node tries the relay");
	for (int i = 0; i < 50; i++)
		beat(), turn(10);
	ok(!transport_connected(hosts[0].t, 2) && status_of(0, 2).messages_refused > 0, "but is not heard");
	is_u64(status_of(0, 3).connections, 1, "the other connection stays");
	end();
}

/* What is not the sender's own isn't passed on, and what was passed on isn't passed on again. */
static void in_anothers_name(void)
{
	struct wire_relay heads[] = {{2, 4, {{0}}}, {1, 4, {{0}}}, {1, 3, {{0}}}, {2, 3, {{0}}}};
	struct paxos_message m = message_to(2, 4, PAXOS_PROMISE);
	struct transport *t;

	begin(4);
	ok(UNTIL(reached(0) == 3 && reached(2) == 3 && reached(3) == 3), "four nodes");
	t = hosts[0].t;
	for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++)
	{
		uint8_t head[WIRE_RELAY_MAX];
		struct frame_part parts[2];

		heads[i].cluster_id = t->self.cluster_id;
		m.to = heads[i].to;
		wire_encode_message(&m, &t->self.cluster_id, &t->encoded);
		parts[0] = (struct frame_part){head, wire_encode_relay(&heads[i], head)};
		parts[1] = (struct frame_part){t->encoded.head, t->encoded.head_length};
		ok(messages_queue(peer_find(t, 3)->open, 0, parts, 2), "node 1 gives node 3 a message of node 2's");
	}
	ok(UNTIL(hosts[2].by_type[PAXOS_PROMISE] == 1), "which it takes where node 1 passes it on truly");
	run_for(100);
	is_u64(hosts[3].by_type[PAXOS_PROMISE], 0, "and passes on to nobody");
	ok(reached(2) == 3 && transport_connected(hosts[2].t, 1), "no connection is closed for it");
	end();
}

int main(void)
{
	if (!packet_filter_init())
		return 0;
	by_way_of_another();
	the_relay_dies();
	one_hop();
	an_old_node_behind_a_relay();
	in_anothers_name();
	return done();
}
