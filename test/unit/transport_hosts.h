/*
 * transport_hosts.h - nodes over real loopback sockets in one process: for tests of the transport.
 *
 * The clock is the real one; nothing waits longer than it must, and each wait has a limit.
 */
#ifndef TRANSPORT_HOSTS_H
#define TRANSPORT_HOSTS_H

#include "libs/transport/transport.h"

#define MAX_NODES 6
#define LOG_LINES 64

/* What one node's host saw. */
struct host
{
	struct transport *t;
	struct transport_callbacks callbacks;
	unsigned messages;
	unsigned by_type[PAXOS_MESSAGE_TYPES];
	unsigned heartbeats_before_accept;
	unsigned formations;
	unsigned states;
	unsigned pulses;
	unsigned connects;
	unsigned disconnects;
	unsigned resets;
	uint64_t last_slot;
	bool in_order;
	uint32_t last_length;
	uint32_t last_sum;
	uint64_t told_run;
	unsigned streams_open[TRANSPORT_STREAMS];
	unsigned streams_ended[TRANSPORT_STREAMS];
	char stream_reason[TRANSPORT_ERROR_MAX];
	uint64_t stream_room; /* bytes that it still takes */
	uint64_t stream_bytes;
	bool stream_in_order;
	bool answer;        /* what on_message says */
	bool forms;         /* on_formation makes it a member */
	unsigned too_early; /* messages before their sender was announced */
	unsigned n_lines;
	char lines[LOG_LINES][600];
};

extern struct host hosts[MAX_NODES];
extern uint16_t ports[MAX_NODES];

/* Of all nodes that options_of() is asked for from now on; off, unless a test sets it. */
extern struct tls_options hosts_tls;

/* Whose transport is being polled, by its place in hosts. */
extern int polled;

uint64_t clock_ms(void);

/* Of a value's bytes. */
uint32_t sum(const uint8_t *bytes, uint32_t length);

/* What a stream carries at that place. */
uint8_t stream_byte(uint64_t at);

/* Lines of its log with these words. */
unsigned lines_with(const struct host *h, const char *words);

/* Node n has store_of(n) and listens at ports[n - 1]; its host is hosts[n - 1], unless a test starts it elsewhere. */
struct paxos_id store_of(uint32_t node_id);
struct transport_options options_of(uint32_t node_id, uint32_t n_nodes);
struct paxos_config config_of(uint32_t n_nodes);
void fresh_ports(void);
void start(int slot, const struct transport_options *options);
void stop(int slot);
void stop_all(void);

/* Lets all nodes do what they can, once, waiting for at most so long. */
void turn(uint64_t wait_ms);
void run_for(uint64_t ms);
bool all_connected(uint32_t n);

/* Nodes 1 .. n, connected and formed. */
void form(uint32_t n, const char *secret);

struct paxos_message message_to(uint32_t from, uint32_t to, enum paxos_message_type type);
bool accept_to(uint32_t from, uint32_t to, uint64_t slot, const uint8_t *bytes, uint32_t length);
struct transport_peer_status status_of(int slot, uint32_t node_id);

/* Turns until the condition holds; false after ten seconds. */
#define UNTIL(condition)                                                                                     \
	({                                                                                                       \
		uint64_t until_limit = clock_ms() + 10000;                                                           \
		while (!(condition) && clock_ms() < until_limit)                                                     \
			turn(20);                                                                                        \
		(condition);                                                                                         \
	})

#endif /* TRANSPORT_HOSTS_H */
