/*
 * cost.c - three nodes of the real core and log in one process, for counting the instructions of one of them.
 *
 *	 cost put DIRECTORY		what the leader does for a put
 *	 cost accept DIRECTORY	what a follower does for it
 *	 cost read DIRECTORY	what the leader does for a linearizable read of its own
 *
 * Callgrind counts within counted_turn(), which only the node in question enters, and only once the cluster has a
 * leader and its caches are warm.  On stdout: how many puts or reads that were.  Logs are files in DIRECTORY that are
 * never synced.  The clock stands still meanwhile, so that no heartbeat is counted.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libs/log/log.h"
#include "libs/command/command.h"

#define NODES 3
#define WARM_UP 500
#define COUNTED 2000
#define LETTERS 64
#define LETTER_ENTRIES 4
#define LETTER_BYTES 1024

struct node
{
	struct plog *log;
	struct paxos *core;
	uint64_t chosen;
	uint64_t resolved; /* the last own command */
	uint64_t read;     /* the last token answered */
};

/* A message under way, with its entries. */
struct letter
{
	struct paxos_message message;
	struct paxos_entry entries[LETTER_ENTRIES];
	uint8_t bytes[LETTER_BYTES];
};

enum input
{
	INPUT_NONE,
	INPUT_PUT,
	INPUT_READ,
	INPUT_MESSAGE
};

static struct node nodes[NODES + 1]; /* by id */
static struct node *counted;         /* NULL: nobody yet */
static struct letter letters[LETTERS];
static uint64_t n_sent, n_delivered;
static uint64_t now_ms = 1000;
static uint8_t command[LETTER_BYTES];
static uint32_t command_length;

static void check(bool fine, const char *what)
{
	if (fine)
		return;
	fprintf(stderr, "cost: %s\n", what);
	exit(1);
}

static void assert_failed(void *context, const char *condition, const char *file, int line)
{
	fprintf(stderr, "%s:%d: ", file, line);
	check(false, condition);
}

static bool read_entry(void *context, uint64_t slot, struct paxos_entry *entry)
{
	struct node *n = context;
	struct plog_error error;

	return plog_read(n->log, slot, entry, &error) == PLOG_OK;
}

/* ---------------------------------------------------------------- a node's turn, as its worker takes it */

static void take_writes(struct node *n)
{
	struct paxos_write write;
	struct plog_error error;

	while (paxos_next_write(n->core, &write))
		check(plog_write(n->log, &write, &error) == PLOG_OK, "a write failed");
}

/* Chosen entries are read for apply, which is through with them at once. */
static void apply(struct node *n, uint64_t through)
{
	struct paxos_entry entry;

	while (n->chosen < through)
		check(read_entry(n, ++n->chosen, &entry), "a chosen entry can't be read");
	plog_release_reads(n->log);
	paxos_applied(n->core, through);
	take_writes(n);
}

static void take_events(struct node *n)
{
	struct paxos_event event;

	while (paxos_next_event(n->core, &event))
	{
		if (event.type == PAXOS_EVENT_CHOSEN)
			apply(n, event.slot);
		else if (event.type == PAXOS_EVENT_RESOLVED && event.ok)
			n->resolved = event.number;
		else if (event.type == PAXOS_EVENT_READ && event.ok)
			n->read = event.number;
	}
}

static void send_message(const struct paxos_message *message)
{
	struct letter *letter = &letters[n_sent++ % LETTERS];
	uint32_t used = 0;

	check(n_sent - n_delivered <= LETTERS && message->n_entries <= LETTER_ENTRIES, "too much is under way");
	letter->message = *message;
	letter->message.entries = letter->entries;
	for (uint32_t i = 0; i < message->n_entries; i++)
	{
		const struct paxos_entry *entry = &message->entries[i];

		check(entry->length <= LETTER_BYTES - used, "a message is too long");
		memcpy(letter->bytes + used, entry->bytes, entry->length);
		letter->entries[i] = (struct paxos_entry){letter->bytes + used, entry->length};
		used += entry->length;
	}
}

static bool sync_log(struct node *n)
{
	struct plog_error error;
	uint64_t durable_id;

	if (!plog_dirty(n->log))
		return false;
	check(plog_sync(n->log, &durable_id, &error) == PLOG_OK, "a sync failed");
	paxos_durable(n->core, durable_id);
	return true;
}

static void turn(struct node *n, enum input input, const struct paxos_message *message)
{
	struct paxos_message out;

	paxos_tick(n->core, now_ms);
	take_writes(n);
	if (input == INPUT_PUT)
		paxos_propose(n->core, command, command_length);
	else if (input == INPUT_READ)
		paxos_read(n->core, false);
	else if (input == INPUT_MESSAGE)
		check(paxos_recv(n->core, message), "a message was refused");
	do
	{
		take_writes(n);
		take_events(n);
		while (paxos_next_message(n->core, &out))
			send_message(&out);
	} while (sync_log(n));
}

/* Not static, so that it stays a function of that name. */
void counted_turn(struct node *n, enum input input, const struct paxos_message *message);

__attribute__((noinline)) void counted_turn(struct node *n, enum input input,
											const struct paxos_message *message)
{
	turn(n, input, message);
}

static void take_turn(struct node *n, enum input input, const struct paxos_message *message)
{
	if (n == counted)
		counted_turn(n, input, message);
	else
		turn(n, input, message);
}

/* The node's turn, and those of all whom a message reaches, until none is under way. */
static void play(struct node *n, enum input input)
{
	take_turn(n, input, NULL);
	while (n_delivered < n_sent)
	{
		const struct paxos_message *message = &letters[n_delivered % LETTERS].message;

		take_turn(&nodes[message->to], INPUT_MESSAGE, message);
		n_delivered++;
	}
}

/* ---------------------------------------------------------------- the cluster */

static int no_sync(void *context, int handle)
{
	return 0;
}

static int no_sync_directory(void *context, const char *path)
{
	return 0;
}

static void start_node(uint32_t id, const char *directory, const struct paxos_config *config)
{
	static struct file_ops ops;
	struct plog_options log_options = {.segment_bytes = 8 << 20, .cache_bytes = 1 << 20};
	struct paxos_options options = {.node_id = id,
									.nonce = id,
									.seed = id,
									.election_timeout_ms = 1000,
									.heartbeat_interval_ms = 100,
									.window_bytes = PAXOS_MAX_WINDOW_BYTES,
									.unapplied_bytes_max = 256 << 20};
	struct node *n = &nodes[id];
	struct paxos_host host = {n, read_entry, assert_failed};
	struct plog_state state;
	struct plog_error error;
	char path[4096];

	ops = *file_ops_posix();
	ops.sync = no_sync;
	ops.sync_directory = no_sync_directory;
	ops.begin_sync = NULL;
	ops.end_sync = NULL;
	snprintf(path, sizeof(path), "%s/%u", directory, id);
	if (plog_open(&n->log, path, &ops, &log_options, &config->members[id - 1].store_id, &state, &error) !=
		PLOG_OK)
		check(false, error.message);
	options.run = state.run;
	n->core =
		paxos_create(malloc(paxos_memory_size(&options)), config, &options, &host, &state.paxos, now_ms);
	for (uint32_t peer = 1; peer <= NODES; peer++)
		if (peer != id)
			paxos_connected(n->core, peer);
}

/* Time passes until one of them leads and takes commands; gives that one. */
static struct node *elect(void)
{
	for (int ticks = 0; ticks < 1000; ticks++)
	{
		now_ms += 50;
		for (uint32_t id = 1; id <= NODES; id++)
			play(&nodes[id], INPUT_NONE);
		for (uint32_t id = 1; id <= NODES; id++)
		{
			struct paxos_status status;

			paxos_status(nodes[id].core, &status);
			if (status.role == PAXOS_LEADER && paxos_can_propose(nodes[id].core, LETTER_BYTES))
				return &nodes[id];
		}
	}
	check(false, "there is no leader");
	return NULL;
}

static void start_cluster(const char *directory)
{
	struct paxos_config config = {.epoch = 1, .n_members = NODES};

	for (uint32_t i = 0; i < NODES; i++)
	{
		config.members[i].node_id = i + 1;
		config.members[i].store_id.bytes[0] = (uint8_t) (i + 1);
	}
	for (uint32_t id = 1; id <= NODES; id++)
		start_node(id, directory, &config);
}

/* ---------------------------------------------------------------- what is counted */

static void make_command(uint32_t node_id)
{
	static const char value[] =
		"a value of a hundred bytes, as an application's small rows have it: a name, a "
		"number, a date, a state";
	struct operation put = {.kind = OPERATION_PUT,
							.value_kind = VALUE_TEXT,
							.key_length = 12,
							.value_length = 100,
							.partition = "",
							.key = "customer/123",
							.value = value};

	command_length = (uint32_t) command_size(0, &put, 1);
	command_encode(command, node_id, 0, 0, NULL, 0, &put, 1);
}

static void repeat(struct node *leader, enum input input, int times)
{
	for (int i = 0; i < times; i++)
	{
		uint64_t before = leader->resolved + leader->read;

		play(leader, input);
		check(leader->resolved + leader->read == before + 1, "a put or read was not answered");
	}
}

int main(int argc, char **argv)
{
	const char *part = argc == 3 ? argv[1] : "";
	enum input input = strcmp(part, "read") == 0 ? INPUT_READ : INPUT_PUT;
	struct node *leader;

	check(strcmp(part, "put") == 0 || strcmp(part, "accept") == 0 || input == INPUT_READ,
		  "usage: cost put|accept|read DIRECTORY");
	start_cluster(argv[2]);
	leader = elect();
	make_command((uint32_t) (leader - nodes));
	repeat(leader, input, WARM_UP);
	counted = strcmp(part, "accept") != 0 ? leader : leader == &nodes[1] ? &nodes[2] : &nodes[1];
	repeat(leader, input, COUNTED);
	printf("%d\n", COUNTED);
	return 0;
}
