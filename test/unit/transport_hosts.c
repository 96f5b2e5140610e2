/*
 * transport_hosts.c - the nodes of a transport's test, and what their hosts saw.
 */
#include "transport_hosts.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "free_port.h"

struct host hosts[MAX_NODES];
uint16_t ports[MAX_NODES];
struct tls_options hosts_tls;
int polled;

uint64_t clock_ms(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (uint64_t) ts.tv_sec * 1000 + (uint64_t) ts.tv_nsec / 1000000;
}

uint32_t sum(const uint8_t *bytes, uint32_t length)
{
	uint32_t s = 0;

	for (uint32_t i = 0; i < length; i++)
		s = s * 31 + bytes[i];
	return s;
}

static bool on_message(void *context, const struct paxos_message *m)
{
	struct host *h = context;

	h->messages++;
	h->too_early += h->connects == h->disconnects;
	h->by_type[m->type]++;
	if (m->type == PAXOS_ACCEPT)
	{
		h->in_order = h->in_order && m->previous_slot > h->last_slot;
		h->last_slot = m->previous_slot;
		h->heartbeats_before_accept = h->by_type[PAXOS_HEARTBEAT];
	}
	if (m->n_entries > 0)
	{
		h->last_length = m->entries[m->n_entries - 1].length;
		h->last_sum = sum(m->entries[m->n_entries - 1].bytes, h->last_length);
	}
	if (m->type == PAXOS_TWO_RUNS)
		h->told_run = m->two_runs.run;
	return h->answer;
}

static bool on_formation(void *context, const struct formation_message *m)
{
	struct host *h = context;
	struct paxos_config config = config_of(2);

	h->formations++;
	if (h->forms)
		transport_set_members(h->t, &config);
	return true;
}

static void on_state(void *context, const struct state_message *m)
{
	((struct host *) context)->states += m->asked == 7;
}

static void on_pulse(void *context, const struct term_pulse *pulse)
{
	((struct host *) context)->pulses += pulse->term == 7;
}

static void on_connected(void *context, uint32_t node_id)
{
	((struct host *) context)->connects++;
}

static void on_disconnected(void *context, uint32_t node_id, bool reset)
{
	((struct host *) context)->disconnects++;
	((struct host *) context)->resets += reset;
}

uint8_t stream_byte(uint64_t at)
{
	return (uint8_t) (at * 31 + (at >> 13));
}

static void on_stream_open(void *context, enum transport_stream which, uint32_t node_id)
{
	((struct host *) context)->streams_open[which]++;
}

static bool on_stream_bytes(void *context, enum transport_stream which, const uint8_t *bytes, uint32_t length)
{
	struct host *h = context;

	if (length > h->stream_room)
		return false;
	h->stream_room -= length;
	for (uint32_t i = 0; i < length; i++)
		h->stream_in_order = h->stream_in_order && bytes[i] == stream_byte(h->stream_bytes + i);
	h->stream_bytes += length;
	return true;
}

static void on_stream_end(void *context, enum transport_stream which, const char *reason)
{
	struct host *h = context;

	h->streams_ended[which]++;
	snprintf(h->stream_reason, sizeof(h->stream_reason), "%s", reason);
}

static void on_log(void *context, enum transport_level level, const char *text)
{
	struct host *h = context;

	if (h->n_lines < LOG_LINES)
		snprintf(h->lines[h->n_lines++], sizeof(h->lines[0]), "%s", text);
	printf("# node %d: %s\n", (int) (h - hosts) + 1, text);
}

unsigned lines_with(const struct host *h, const char *words)
{
	unsigned n = 0;

	for (unsigned i = 0; i < h->n_lines; i++)
		n += strstr(h->lines[i], words) != NULL;
	return n;
}

/* ---------------------------------------------------------------- the nodes */

struct paxos_id store_of(uint32_t node_id)
{
	struct paxos_id id = {{0}};

	id.bytes[0] = (uint8_t) node_id;
	return id;
}

struct transport_options options_of(uint32_t node_id, uint32_t n_nodes)
{
	struct transport_options o = {
		.node_id = node_id, .cluster_name = "fruit", .run = 1, .seed = node_id * 77};

	o.store_id = store_of(node_id);
	o.nonce = node_id;
	o.n_listen = 1;
	snprintf(o.listen[0], sizeof(o.listen[0]), "127.0.0.1:%u", ports[node_id - 1]);
	for (uint32_t i = 1; i <= n_nodes; i++)
	{
		o.peers[o.n_peers].node_id = i;
		snprintf(o.peers[o.n_peers++].address, sizeof(o.peers[0].address), "127.0.0.1:%u", ports[i - 1]);
	}
	o.tls = hosts_tls;
	o.log = on_log;
	o.log_context = &hosts[node_id - 1];
	return o;
}

void start(int slot, const struct transport_options *options)
{
	struct host *h = &hosts[slot];
	char error[TRANSPORT_ERROR_MAX] = "";

	memset(h, 0, sizeof(*h));
	h->in_order = h->answer = h->stream_in_order = true;
	h->callbacks =
		(struct transport_callbacks){h,        on_message, on_formation,   on_connected,    on_disconnected,
									 on_state, on_pulse,   on_stream_open, on_stream_bytes, on_stream_end};
	h->t = transport_create(options, error);
	if (h->t == NULL)
		printf("# %s\n", error);
}

void stop(int slot)
{
	transport_destroy(hosts[slot].t);
	hosts[slot].t = NULL;
}

void stop_all(void)
{
	for (int i = 0; i < MAX_NODES; i++)
		stop(i);
}

void fresh_ports(void)
{
	for (int i = 0; i < MAX_NODES; i++)
		ports[i] = free_port();
}

struct paxos_config config_of(uint32_t n_nodes)
{
	struct paxos_config c = {.epoch = 5, .n_members = n_nodes};

	memset(&c.cluster_id, 0x33, sizeof(c.cluster_id));
	for (uint32_t i = 0; i < n_nodes; i++)
	{
		c.members[i].node_id = i + 1;
		c.members[i].store_id = store_of(i + 1);
		snprintf(c.members[i].address, sizeof(c.members[i].address), "127.0.0.1:%u", ports[i]);
	}
	return c;
}

/* Lets all nodes do what they can, once, waiting for at most so long. */
void turn(uint64_t wait_ms)
{
	struct pollfd fds[MAX_NODES];
	nfds_t n = 0;
	uint64_t until = clock_ms() + wait_ms;

	for (int i = 0; i < MAX_NODES; i++)
	{
		if (hosts[i].t == NULL)
			continue;
		fds[n++] = (struct pollfd){.fd = transport_fd(hosts[i].t), .events = POLLIN};
		if (transport_next_deadline(hosts[i].t) < until)
			until = transport_next_deadline(hosts[i].t);
	}
	poll(fds, n, until > clock_ms() ? (int) (until - clock_ms()) : 0);
	for (polled = 0; polled < MAX_NODES; polled++)
	{
		if (hosts[polled].t != NULL)
			transport_poll(hosts[polled].t, clock_ms(), &hosts[polled].callbacks);
	}
}

void run_for(uint64_t ms)
{
	uint64_t until = clock_ms() + ms;

	while (clock_ms() < until)
		turn(until - clock_ms());
}

bool all_connected(uint32_t n)
{
	for (uint32_t i = 0; i < n; i++)
	{
		for (uint32_t k = 1; k <= n; k++)
		{
			if (k != i + 1 && !transport_connected(hosts[i].t, k))
				return false;
		}
	}
	return true;
}

/* Nodes 1 .. n, connected and formed. */
void form(uint32_t n, const char *secret)
{
	struct paxos_config config;

	fresh_ports();
	for (uint32_t i = 1; i <= n; i++)
	{
		struct transport_options o = options_of(i, n);

		o.secret = (const uint8_t *) secret;
		o.secret_length = secret != NULL ? (uint32_t) strlen(secret) : 0;
		start((int) i - 1, &o);
	}
	config = config_of(n);
	UNTIL(all_connected(n));
	for (uint32_t i = 0; i < n; i++)
		transport_set_members(hosts[i].t, &config);
	for (uint32_t i = 0; i < n; i++)
		UNTIL(hosts[i].connects == n - 1);
}

struct paxos_message message_to(uint32_t from, uint32_t to, enum paxos_message_type type)
{
	return (struct paxos_message){.type = type, .from = from, .to = to, .epoch = 5, .run = 1};
}

bool accept_to(uint32_t from, uint32_t to, uint64_t slot, const uint8_t *bytes, uint32_t length)
{
	struct paxos_message m = message_to(from, to, PAXOS_ACCEPT);
	struct paxos_entry entry = {bytes, length};

	m.previous_slot = slot;
	m.n_entries = 1;
	m.entries = &entry;
	return transport_send(hosts[from - 1].t, &m);
}

struct transport_peer_status status_of(int slot, uint32_t node_id)
{
	struct transport_status s;

	transport_status(hosts[slot].t, &s);
	for (uint32_t i = 0; i < s.n_peers; i++)
	{
		if (s.peers[i].node_id == node_id)
			return s.peers[i];
	}
	return (struct transport_peer_status){0};
}
