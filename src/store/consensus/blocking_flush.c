/*
 * blocking_flush.c - keeps pulses going while the worker waits for a flush outside its main loop (M2).
 *
 * Most flushes run beside the main loop (log_flush.c).  The log cannot go on without those of a promise, a new segment or a trim,
 * and waits for them in the middle of a call.  On a primary they run on a second thread, and if one is slow, the worker polls
 * the transport meanwhile.  The log and the core must not be entered again, so all that arrives except pulses is held back, in
 * order, as the sockets would have held it.
 */
#include "postgres.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "lib/ilist.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "store/consensus/consensus.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"

/* A flush that ends sooner than this is simply waited for. */
#define POLL_MS 25
/* Beyond this, the rest stays in the sockets. */
#define HELD_BYTES_MAX (64u << 20)

typedef enum HeldKind
{
	HELD_MESSAGE,
	HELD_FORMATION,
	HELD_STATE,
	HELD_CONNECTED,
	HELD_DISCONNECTED
} HeldKind;

typedef struct Held
{
	dlist_node node;
	HeldKind kind;
	uint32 node_id;
	bool reset;
	struct paxos_id cluster_id;
	/* The message, and after a consensus message its entries and their bytes. */
	uint64 payload[FLEXIBLE_ARRAY_MEMBER];
} Held;

static ConsensusWorker *worker;
static const struct file_ops *plain_ops;
static const struct file_ops *second_thread = NULL;
static int second_thread_fd;

static dlist_head held = DLIST_STATIC_INIT(held);
static size_t held_bytes = 0;
static bool has_paused_stream = false;

/* ---------------------------------------------------------------- holding back */

static Held *hold(HeldKind kind, uint32 node_id, const void *message, size_t length, size_t extra)
{
	Held *item = MemoryContextAlloc(TopMemoryContext, sizeof(Held) + length + extra);

	*item = (Held){.kind = kind, .node_id = node_id, .cluster_id = worker->config.cluster_id};
	if (length > 0)
		memcpy(item->payload, message, length);
	dlist_push_tail(&held, &item->node);
	held_bytes += sizeof(Held) + length + extra;
	return item;
}

static bool hold_message(void *context, const struct paxos_message *message)
{
	size_t extra = message->n_entries * sizeof(struct paxos_entry);
	struct paxos_message *copy;
	struct paxos_entry *entries;
	uint8 *bytes;

	for (uint32 i = 0; i < message->n_entries; i++)
		extra += message->entries[i].length;
	copy =
		(struct paxos_message *) hold(HELD_MESSAGE, message->from, message, sizeof(*message), extra)->payload;
	entries = (struct paxos_entry *) (copy + 1);
	bytes = (uint8 *) (entries + message->n_entries);
	for (uint32 i = 0; i < message->n_entries; i++)
	{
		entries[i] = (struct paxos_entry){bytes, message->entries[i].length};
		memcpy(bytes, message->entries[i].bytes, entries[i].length);
		bytes += entries[i].length;
	}
	copy->entries = message->n_entries > 0 ? entries : NULL;
	return true;
}

static bool hold_formation(void *context, const struct formation_message *message)
{
	(void) hold(HELD_FORMATION, message->from, message, sizeof(*message), 0);
	return true;
}

static void hold_state(void *context, const struct state_message *message)
{
	(void) hold(HELD_STATE, message->from, message, sizeof(*message), 0);
}

static void hold_connected(void *context, uint32_t node_id)
{
	(void) hold(HELD_CONNECTED, node_id, NULL, 0, 0);
}

static void hold_disconnected(void *context, uint32_t node_id, bool reset)
{
	hold(HELD_DISCONNECTED, node_id, NULL, 0, 0)->reset = reset;
}

static bool pause_stream(void *context, enum transport_stream which, const uint8_t *bytes, uint32_t length)
{
	has_paused_stream = true;
	return false;
}

static void take_pulse(void *context, const struct term_pulse *pulse)
{
	pulses_heard(worker, pulse);
}

static void deliver(const Held *item, const struct transport_callbacks *to)
{
	/* The flush may have been that of a change of members, or of a forced new cluster. */
	bool is_of_member = paxos_id_equal(&item->cluster_id, &worker->config.cluster_id) &&
						config_find(&worker->config, item->node_id) >= 0;

	if (item->kind == HELD_MESSAGE && is_of_member)
		(void) to->on_message(to->context, (const struct paxos_message *) item->payload);
	else if (item->kind == HELD_STATE && is_of_member)
		to->on_state(to->context, (const struct state_message *) item->payload);
	else if (item->kind == HELD_FORMATION)
		(void) to->on_formation(to->context, (const struct formation_message *) item->payload);
	else if (item->kind == HELD_CONNECTED)
		to->on_connected(to->context, item->node_id);
	else if (item->kind == HELD_DISCONNECTED)
		to->on_disconnected(to->context, item->node_id, item->reset);
}

bool blocking_flush_has_held(void)
{
	return !dlist_is_empty(&held) || has_paused_stream;
}

void blocking_flush_deliver(const struct transport_callbacks *callbacks)
{
	while (!dlist_is_empty(&held))
	{
		Held *item = dlist_container(Held, node, dlist_pop_head_node(&held));

		deliver(item, callbacks);
		pfree(item);
	}
	held_bytes = 0;
	if (!has_paused_stream)
		return;
	has_paused_stream = false;
	transport_stream_resume(worker->transport, STREAM_DIALED);
	transport_stream_resume(worker->transport, STREAM_ACCEPTED);
}

/* ---------------------------------------------------------------- waiting */

static bool can_poll(void)
{
	return worker->core != NULL && worker->transport != NULL && !worker->is_in_inbox &&
		   !proc_exit_inprogress && held_bytes < HELD_BYTES_MAX &&
		   pg_atomic_read_u64(&primary_board->term) != 0;
}

static int await(const struct file_ops *thread, int fd)
{
	static const struct transport_callbacks callbacks = {.on_message = hold_message,
														 .on_formation = hold_formation,
														 .on_connected = hold_connected,
														 .on_disconnected = hold_disconnected,
														 .on_state = hold_state,
														 .on_pulse = take_pulse,
														 .on_stream_bytes = pause_stream};

	for (nfds_t n = 1; can_poll(); n = 2)
	{
		struct pollfd events[] = {{.fd = fd, .events = POLLIN},
								  {.fd = transport_fd(worker->transport), .events = POLLIN}};
		int result;

		(void) poll(events, n, POLL_MS);
		if ((result = thread->end_sync(thread->context, false)) != -EINPROGRESS)
			return result;
		worker->now_ms = clock_ms();
		pulses_step(worker);
		transport_poll(worker->transport, worker->now_ms, &callbacks);
	}
	return thread->end_sync(thread->context, true);
}

static bool has_second_thread(void)
{
	if (second_thread == NULL && can_poll())
		second_thread = sync_thread_start(&second_thread_fd);
	return second_thread != NULL && can_poll();
}

static int end_sync(void *context, bool wait)
{
	return wait ? await(plain_ops, worker->sync_fd) : plain_ops->end_sync(context, false);
}

static int sync_file(void *context, int handle)
{
	int result;

	if (!has_second_thread())
		return plain_ops->sync(context, handle);
	result = second_thread->begin_sync(second_thread->context, handle);
	return result < 0 ? result : await(second_thread, second_thread_fd);
}

/* The thread can only call fdatasync().  That does the waiting, and leaves little for the fsync() that a directory needs. */
static int sync_directory(void *context, const char *path)
{
	int handle = has_second_thread() ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;

	if (handle >= 0)
	{
		int result = sync_file(context, handle);

		close(handle);
		if (result < 0 && result != -EBADF && result != -EINVAL)
			return result;
	}
	return plain_ops->sync_directory(context, path);
}

const struct file_ops *blocking_flush_wrap(ConsensusWorker *consensus, const struct file_ops *thread)
{
	static struct file_ops ops;

	worker = consensus;
	plain_ops = thread;
	ops = *thread;
	ops.sync = sync_file;
	ops.end_sync = end_sync;
	ops.sync_directory = sync_directory;
	return &ops;
}
