/*
 * host.c - the host of the core: its writes go to the log, its messages to the transport, and what it has chosen to the
 * apply worker.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"

#include "store/consensus/consensus.h"
#include "paxos/entry.h"
#include "store/shared/settings.h"
#include "store/shared/watch.h"

/* How long entries that no client of this node waits for may gather, with and without watchers. */
#define GATHER_WATCHED_MS 2
#define GATHER_MS 10
#define WATCHER_PAUSE_MS 1000
/* A3, X4: bytes in flight to each follower. */
#define WINDOW_BYTES PAXOS_MAX_WINDOW_BYTES
/* A6: far above the sum of all windows. */
#define UNAPPLIED_BYTES_MAX (UINT64CONST(256) << 20)

/* ---------------------------------------------------------------- the core's host */

void host_note_input(ConsensusWorker *consensus, const char *name)
{
	consensus->last_inputs[consensus->n_inputs++ % lengthof(consensus->last_inputs)] = name;
}

static bool read_entry(void *context, uint64_t slot, struct paxos_entry *entry)
{
	ConsensusWorker *consensus = context;
	static struct log_limit limit;
	struct plog_error error;

	/* It was told where the log begins, so that would be a mistake; what it was making can wait. */
	if (slot < plog_first_slot(consensus->log))
	{
		if (log_limit_pass(&limit, consensus->now_ms, NULL))
			elog(WARNING, "paxoskv: slot %llu was requested, but the log begins at slot %llu",
				 (unsigned long long) slot, (unsigned long long) plog_first_slot(consensus->log));
		return false;
	}
	if (plog_read(consensus->log, slot, entry, &error) == PLOG_OK)
		return true;
	consensus_log_failed(consensus, &error);
}

static void assert_failed(void *context, const char *condition, const char *file, int line)
{
	consensus_assert_failed(context, condition, file, line);
}

void host_create_core(ConsensusWorker *consensus, uint64 applied)
{
	struct paxos_options options = {
		.node_id = (uint32_t) paxoskv_node_id,
		.priority = (uint32_t) paxoskv_priority,
		.run = consensus->state.run,
		.nonce = consensus->nonce,
		.seed = consensus->seed,
		.election_timeout_ms = (uint32_t) paxoskv_election_timeout,
		.heartbeat_interval_ms = (uint32_t) paxoskv_heartbeat_interval,
		.window_bytes = WINDOW_BYTES,
		.unapplied_bytes_max = UNAPPLIED_BYTES_MAX,
	};
	struct paxos_host host = {.context = consensus, .read_entry = read_entry, .assert_failed = assert_failed};
	size_t size = paxos_memory_size(&options);
	void *memory = MemoryContextAllocHuge(TopMemoryContext, size);

	jump_trim_damaged_log(consensus);
	consensus->applied = applied;
	consensus->state.paxos.applied = consensus->applied;
	consensus->chosen = consensus->applied;
	host_note_input(consensus, "create");
	consensus->core =
		paxos_create(memory, &consensus->config, &options, &host, &consensus->state.paxos, consensus->now_ms);
	watermarks_load(consensus);
	host_pump_writes(consensus);
	if (consensus->transport != NULL)
		transport_set_members(consensus->transport, &consensus->config);
}

/* ---------------------------------------------------------------- writes */

void host_pump_writes(ConsensusWorker *consensus)
{
	struct paxos_write write;
	struct plog_error error;

	while (paxos_next_write(consensus->core, &write))
	{
		enum plog_code code = plog_write(consensus->log, &write, &error);

		if (code != PLOG_OK && code != PLOG_NO_SPACE)
			consensus_log_failed(consensus, &error);
		lease_holder_note_write(&write);
	}
	/* Q4: every input is followed by this call, so the readers know of it before any message leaves. */
	lease_holder_publish(consensus);
}

void host_record_grants(ConsensusWorker *consensus, uint32 length_ms)
{
	struct plog_error error;
	enum plog_code code = plog_set_longest_grant(consensus->log, length_ms, &error);

	if (code == PLOG_OK)
		paxos_grants_recorded(consensus->core, length_ms);
	else if (code != PLOG_NO_SPACE)
		consensus_log_failed(consensus, &error);
}

/* ---------------------------------------------------------------- a table in place of entries */

void host_restored(ConsensusWorker *consensus, const struct paxos_restored *restored,
				   const struct paxos_config *config)
{
	host_note_input(consensus, "restored");
	paxos_restored(consensus->core, restored, config);
	host_pump_writes(consensus);
}

void host_give_up_restore(ConsensusWorker *consensus)
{
	struct plog_error error;
	enum plog_code code = plog_begin_restore(consensus->log, 0, &error);

	/* Without space it is overwritten by the next one, or at the next start. */
	if (code != PLOG_OK && code != PLOG_NO_SPACE)
		consensus_log_failed(consensus, &error);
}

/* ---------------------------------------------------------------- messages */

static void send_held(ConsensusWorker *consensus, uint64 due_ms)
{
	const struct paxos_message *message;

	while ((message = coalesce_next(&consensus->coalescer, due_ms)) != NULL)
		transport_send(consensus->transport, message);
}

void host_pump_messages(ConsensusWorker *consensus)
{
	struct paxos_message message;

	if (consensus->coalescer.epoch != consensus->config.epoch)
	{
		/* C6: the others hear that the stop sign is chosen before anything of the next epoch. */
		send_held(consensus, UINT64_MAX);
		coalesce_reset(&consensus->coalescer, &consensus->config);
	}
	while (paxos_next_message(consensus->core, &message))
	{
		if (consensus->transport == NULL)
			continue;
		/* All writes wait until the next epoch has begun, and its leader may be a voter that trails. */
		if (consensus->status.changing)
			transport_send(consensus->transport, &message);
		else if (!coalesce_outgoing(&consensus->coalescer, &message, consensus->now_ms))
			transport_send_by(consensus->transport, &message,
							  coalesce_due(&consensus->coalescer, &message, consensus->now_ms));
	}
	send_held(consensus, consensus->now_ms);
	if (consensus->transport != NULL)
		transport_flush(consensus->transport);
}

/* ---------------------------------------------------------------- chosen entries */

/*
 * Entries for which a client of this node waits go on at once.  Others are applied at most once per gather_ms, so that a busy node
 * applies fewer, larger transactions.  After a quiet interval they are not delayed either, because a watcher may be waiting.
 */
static void wake_apply(ConsensusWorker *consensus, bool at_once, uint64 gather_ms)
{
	static uint64 woken_ms = 0;
	uint64 due_ms = woken_ms + gather_ms;

	if (at_once || consensus->now_ms >= due_ms ||
		consensus->awaited_slot > pg_atomic_read_u64(&paxos_shared->applied_slot) || shmem_apply_is_awaited())
	{
		consensus->wake_apply_ms = 0;
		woken_ms = consensus->now_ms;
		shmem_wake_apply();
	}
	else if (consensus->wake_apply_ms == 0 || consensus->wake_apply_ms > due_ms)
		consensus->wake_apply_ms = due_ms;
}

/* Workers do not count, since every node has one that watches.  A client that polls still counts between its calls. */
static bool has_watchers(const ConsensusWorker *consensus)
{
	static uint64 until_ms = 0;

	if (watch_ring() != NULL && pg_atomic_read_u32(&watch_ring()->clients) > 0)
		until_ms = consensus->now_ms + WATCHER_PAUSE_MS;
	return consensus->now_ms < until_ms;
}

/*
 * Watchers and callers of paxos_wait() send nothing to the leader, which would therefore delay its messages to this node (see
 * coalesce.h).  An occasional read on their behalf prevents that.
 */
static void announce_waiters(ConsensusWorker *consensus, bool has_new_entries)
{
	static uint64 announced_ms = 0;
	static uint64 awaited_slot = 0;

	/* This advances with the node's own reads and writes, which the leader sees anyway. */
	if (consensus->awaited_slot != awaited_slot)
		announced_ms = consensus->now_ms;
	awaited_slot = consensus->awaited_slot;
	if (!has_new_entries || consensus->now_ms < announced_ms + COALESCE_CLIENTS_MS / 2)
		return;
	if (shmem_apply_is_awaited() || has_watchers(consensus))
	{
		announced_ms = consensus->now_ms;
		host_note_input(consensus, "read");
		(void) paxos_read(consensus->core, true);
		host_pump_writes(consensus);
	}
}

static bool is_own_command(const ConsensusWorker *consensus, const struct paxos_entry *entry)
{
	struct entry_header header;

	return entry_decode_header(entry, &header) && header.session == consensus->session;
}

/* V6: until the first change of the policy, a chosen command is certain to be applied. */
static void note_policy(uint64 slot, const struct paxos_entry *entry)
{
	static bool has_changed = false;

	has_changed = has_changed || entry_changes_policy(entry);
	if (!has_changed)
		pg_atomic_write_u64(&paxos_shared->policy.unchanged_through, slot);
}

void host_pump_feed(ConsensusWorker *consensus)
{
	FeedWriter *feed = &consensus->feed;
	uint64 last = consensus->chosen;
	uint64 gather_ms = GATHER_MS;
	bool wrote = false;
	bool full = false;

	/* A table that is older than the log waits for another node's (T5); after that apply asks anew. */
	if (!feed->active || feed->next_slot < plog_first_slot(consensus->log))
	{
		consensus->wake_apply_ms = 0;
		return;
	}
	if (consensus->status.damage.damaged) /* its log may end before what it has applied */
		last = Min(last, consensus->status.durable_end);
	announce_waiters(consensus, feed->next_slot <= last);
	while (feed->next_slot <= last && feed_has_room())
	{
		struct paxos_entry entry;
		struct plog_error error;

		if (plog_read(consensus->log, feed->next_slot, &entry, &error) != PLOG_OK)
			consensus_log_failed(consensus, &error);
		wrote = true;
		if (is_own_command(consensus, &entry))
			consensus->awaited_slot = Max(consensus->awaited_slot, feed->next_slot);
		if (has_watchers(consensus))
			gather_ms = GATHER_WATCHED_MS;
		note_policy(feed->next_slot, &entry);
		full = !feed_write(feed, &entry);
		if (full)
			break;
		plog_release_reads(consensus->log);
	}
	if (wrote || consensus->wake_apply_ms != 0)
		wake_apply(consensus,
				   full || (consensus->wake_apply_ms != 0 && consensus->now_ms >= consensus->wake_apply_ms),
				   gather_ms);
}
