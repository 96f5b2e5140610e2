/*
 * test_transport_network.c - two nodes over a network that loses all packets for a while, and names with several
 * addresses of which one is dead.
 *
 * This program's socket() and getaddrinfo() stand before the C library's.  A socket whose filter takes nothing sees no
 * packet, as behind a cable that was pulled: the kernel at the other end sends again, ever more rarely.
 */
#include "libs/transport/transport.h"

#include <dlfcn.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "free_port.h"
#include "packet_filter.h"
#include "unit.h"

#define N_NODES 2

struct host
{
	struct transport *t;
	struct transport_callbacks callbacks;
	unsigned heard; /* messages */
	unsigned streams_open;
	unsigned streams_ended;
};

static struct host hosts[N_NODES];
static uint16_t ports[N_NODES];

/* ---------------------------------------------------------------- the network */

static bool black_out;
static unsigned dials; /* sockets made */

static void set_black_out(bool on)
{
	struct rlimit limit;

	black_out = on;
	getrlimit(RLIMIT_NOFILE, &limit);
	for (int fd = 3; fd < 1024 && fd < (int) limit.rlim_cur; fd++)
		packet_filter_set(fd, on);
}

int socket(int domain, int type, int protocol)
{
	int fd = (int) syscall(SYS_socket, domain, type, protocol);

	dials++;
	if (fd >= 0 && black_out)
		packet_filter_set(fd, true);
	return fd;
}

static _Atomic bool resolver_is_silent;

/* two.test has an address where nobody listens, and then the right one; late.test is this machine, once the resolver speaks. */
int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints, struct addrinfo **result)
{
	int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
	struct addrinfo *second;
	int rc;

	*(void **) &real = dlsym(RTLD_NEXT, "getaddrinfo");
	if (node != NULL && strcmp(node, "late.test") == 0)
	{
		if (hints->ai_flags & AI_NUMERICHOST)
			return EAI_NONAME;
		while (resolver_is_silent)
			usleep(10000);
		return real("127.0.0.1", service, hints, result);
	}
	if (node == NULL || strcmp(node, "two.test") != 0)
		return real(node, service, hints, result);
	if (hints->ai_flags & AI_NUMERICHOST)
		return EAI_NONAME;
	rc = real("127.0.0.2", service, hints, result);
	if (rc == 0 && (rc = real("127.0.0.1", service, hints, &second)) == 0)
		(*result)->ai_next = second;
	return rc;
}

/* ---------------------------------------------------------------- the nodes */

static uint64_t now_ms(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (uint64_t) ts.tv_sec * 1000 + (uint64_t) ts.tv_nsec / 1000000;
}

static bool on_message(void *context, const struct paxos_message *m)
{
	((struct host *) context)->heard++;
	return true;
}

static bool on_formation(void *context, const struct formation_message *m)
{
	return true;
}

static void on_connected(void *context, uint32_t node_id)
{
}

static void on_disconnected(void *context, uint32_t node_id, bool reset)
{
}

static void on_stream_open(void *context, enum transport_stream which, uint32_t node_id)
{
	((struct host *) context)->streams_open++;
}

static bool on_stream_bytes(void *context, enum transport_stream which, const uint8_t *bytes, uint32_t length)
{
	return true;
}

static void on_stream_end(void *context, enum transport_stream which, const char *reason)
{
	((struct host *) context)->streams_ended++;
	printf("# stream ended: %s\n", reason);
}

static void on_log(void *context, enum transport_level level, const char *text)
{
	printf("# node %d: %s\n", (int) ((struct host *) context - hosts) + 1, text);
}

/* Each node sends the other a heartbeat, and does what it can. */
static void turn(void)
{
	struct pollfd fds[N_NODES];

	for (uint32_t i = 0; i < N_NODES; i++)
	{
		struct paxos_message m = {.type = PAXOS_HEARTBEAT, .from = i + 1, .to = 2 - i, .epoch = 5, .run = 1};

		(void) transport_send(hosts[i].t, &m);
		transport_poll(hosts[i].t, now_ms(), &hosts[i].callbacks);
		fds[i] = (struct pollfd){.fd = transport_fd(hosts[i].t), .events = POLLIN};
	}
	poll(fds, N_NODES, 20);
}

static void run_for(uint64_t ms)
{
	for (uint64_t until = now_ms() + ms; now_ms() < until;)
		turn();
}

/* Turns until the condition holds; false after a minute. */
#define UNTIL(condition)                                                                                     \
	({                                                                                                       \
		uint64_t until_limit = now_ms() + 60000;                                                             \
		while (!(condition) && now_ms() < until_limit)                                                       \
			turn();                                                                                          \
		(condition);                                                                                         \
	})

static void begin(const char *const names[N_NODES])
{
	struct paxos_config config = {.epoch = 5, .n_members = N_NODES, .cluster_id = {{7}}};
	struct transport_options options = {.cluster_name = "fruit", .run = 1, .connect_timeout_ms = 250};
	char error[TRANSPORT_ERROR_MAX];

	options.n_peers = N_NODES;
	options.n_listen = 1;
	for (uint32_t i = 0; i < N_NODES; i++)
	{
		ports[i] = free_port();
		options.peers[i].node_id = config.members[i].node_id = i + 1;
		config.members[i].store_id.bytes[0] = (uint8_t) (i + 1);
		snprintf(options.peers[i].address, sizeof(options.peers[i].address), "%s:%u", names[i], ports[i]);
		memcpy(config.members[i].address, options.peers[i].address, sizeof(config.members[i].address));
	}
	for (uint32_t i = 0; i < N_NODES; i++)
	{
		hosts[i] = (struct host){.callbacks = {.context = &hosts[i],
											   .on_message = on_message,
											   .on_formation = on_formation,
											   .on_connected = on_connected,
											   .on_disconnected = on_disconnected,
											   .on_stream_open = on_stream_open,
											   .on_stream_bytes = on_stream_bytes,
											   .on_stream_end = on_stream_end}};
		options.node_id = options.nonce = options.seed = i + 1;
		options.store_id = config.members[i].store_id;
		options.log = on_log;
		options.log_context = &hosts[i];
		snprintf(options.listen[0], sizeof(options.listen[0]), "127.0.0.1:%u", ports[i]);
		hosts[i].t = transport_create(&options, error);
		transport_set_members(hosts[i].t, &config);
	}
}

static void start(const char *const names[N_NODES])
{
	begin(names);
	ok(UNTIL(hosts[0].heard > 0 && hosts[1].heard > 0), "two nodes hear each other");
}

static void stop(void)
{
	for (uint32_t i = 0; i < N_NODES; i++)
		transport_destroy(hosts[i].t);
}

static uint64_t connections(void)
{
	struct transport_status status;

	transport_status(hosts[0].t, &status);
	return status.peers[0].connections;
}

/* ---------------------------------------------------------------- stories */

/*
 * TCP sends again 0.2, 0.6, 1.4, 3 and 6.2 seconds after the first loss.  Who waits for the last of them is silent for three
 * seconds more than the network was; so the next word comes by a new connection.
 */
static void all_packets_lost(void)
{
	unsigned heard[N_NODES];
	uint64_t before;

	start((const char *const[]){"127.0.0.1", "127.0.0.1"});
	before = connections();
	dials = 0;
	set_black_out(true);
	run_for(3300);
	ok(transport_connected(hosts[0].t, 2) && connections() == before,
	   "the old connection is not given up yet");
	ok(dials <= 2 * 3300 / 180, "dialing is no storm: %u", dials);
	for (int i = 0; i < N_NODES; i++)
		heard[i] = hosts[i].heard;
	set_black_out(false);
	ok(UNTIL(hosts[0].heard > heard[0] && hosts[1].heard > heard[1]), "they hear each other again");
	ok(connections() > before, "by a new connection, which did not wait for the old one's next attempt");
	stop();
}

/* Node 2 dials, so node 1 knows nothing of the way to it when it wants a stream. */
static void first_address_dead(void)
{
	start((const char *const[]){"127.0.0.1", "two.test"});
	ok(transport_stream_dial(hosts[0].t, 2), "a stream is dialed");
	ok(UNTIL(hosts[0].streams_open == 1 && hosts[1].streams_open == 1), "by the name's second address");
	is_u64(hosts[0].streams_ended, 0, "and has not ended before");
	stop();
	/* Node 1 dials by itself once node 2 has not done so for two seconds: here it can't. */
	start((const char *const[]){"127.0.0.2", "two.test"});
	ok(transport_connected(hosts[1].t, 1), "so are messages");
	stop();
}

static void silent_resolver(void)
{
	char error[TRANSPORT_ERROR_MAX] = "";

	resolver_is_silent = true;
	begin((const char *const[]){"late.test", "late.test"});
	ok(UNTIL(transport_peer_error(hosts[1].t, 1, error) &&
			 strstr(error, "the resolver has not answered yet") != NULL),
	   "a resolver that says nothing is named: %s", error);
	resolver_is_silent = false;
	ok(UNTIL(hosts[0].heard > 0 && hosts[1].heard > 0), "once it answers the nodes hear each other");
	stop();
}

/* Where packets are lost, names are mostly not resolved either: who wants another connection then waits, and is not busy. */
static void silent_resolver_in_outage(void)
{
	uint64_t now;

	start((const char *const[]){"127.0.0.1", "late.test"});
	resolver_is_silent = true;
	set_black_out(true);
	run_for(3300);
	now = now_ms();
	transport_poll(hosts[0].t, now, &hosts[0].callbacks);
	ok(transport_next_deadline(hosts[0].t) > now, "a node that waits for the resolver has time");
	set_black_out(false);
	resolver_is_silent = false;
	stop();
}

int main(void)
{
	if (!packet_filter_init())
		return 0;
	silent_resolver();
	silent_resolver_in_outage();
	all_packets_lost();
	first_address_dead();
	return done();
}
