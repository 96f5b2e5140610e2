/*
 * control_host.c - hosts the control state of physical mode, which takes the place of the tables in the consensus worker (U1, U25).
 *
 * The *base* is the control state as of a slot whose rows every future primary will have.  Only a base is ever saved, or sent to a node that
 * is behind, and the log is trimmed only through the saved one.  So whichever node becomes the primary finds in its log all the entries
 * that its tables lack.
 *
 * A standby applies nothing, so the cluster version (X7) is folded here too, and follows the control state in a base.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"
#include "storage/ipc.h"
#include "utils/timestamp.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "libs/command/policy.h"
#include "physical/board.h"
#include "physical/control_host.h"
#include "physical/wal_transfer.h"
#include "store/consensus/consensus.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

#define CONTROL_FILE "control"
/* A request for a base is this, and then the oldest slot that is of use. */
#define REQUEST_MAGIC "PXVKBASE"
#define REQUEST_BYTES 16
/* A base ends with the cluster version, its CRC and this, if that is at least VERSION_ON_STANDBYS. */
#define TRAILER_MAGIC "PXVKVERS"
#define TRAILER_BYTES 16
#define FETCH_RETRY_MS 250
#define STREAM_TIMEOUT_MS 5000
#define TRANSFER_POLL_MS 5
#define COMMAND_BYTES_MAX 2048

typedef struct Copy
{
	uint64 slot;
	uint32 length; /* 0 if there is none */
	uint8 bytes[CONTROL_BYTES_MAX + TRAILER_BYTES];
} Copy;

struct ControlHost
{
	uint64 folded;
	uint64 saved;
	struct paxos_config saved_config;
	Copy base;
	Copy pending; /* it becomes the base once its slot is durable */

	/* The command in flight, whose bytes the core needs until it is resolved. */
	uint64 number;
	uint64 resolved_slot;
	uint8 command[COMMAND_BYTES_MAX];

	uint64 stream_until_ms[2]; /* by enum transport_stream; 0 if it is not open */
	uint64 fetch_due_ms;
	uint32 n_fetches;
	bool transfers_wal;
};

/* ---------------------------------------------------------------- the format */

static void encode(Copy *copy, uint64 slot)
{
	uint32 version = shmem_cluster_version();
	uint8 *trailer;

	copy->slot = slot;
	copy->length = board_encode(copy->bytes);
	if (version < VERSION_ON_STANDBYS)
		return;
	trailer = copy->bytes + copy->length;
	put_u32(trailer, version);
	put_u32(trailer + 4, crc32c(0, trailer, 4));
	memcpy(trailer + 8, TRAILER_MAGIC, strlen(TRAILER_MAGIC));
	copy->length += TRAILER_BYTES;
}

/* Replaces the folded state.  Returns false if the bytes are not a base. */
static bool decode(const uint8 *bytes, uint32 length, uint64 *slot, struct paxos_config *config)
{
	const uint8 *trailer = bytes + length - Min(length, TRAILER_BYTES);

	if (length < TRAILER_BYTES || memcmp(trailer + 8, TRAILER_MAGIC, strlen(TRAILER_MAGIC)) != 0)
		return board_decode(bytes, length, slot, config);
	if (get_u32(trailer + 4) != crc32c(0, trailer, 4))
		return false;
	shmem_raise_cluster_version(get_u32(trailer));
	return board_decode(bytes, length - TRAILER_BYTES, slot, config);
}

/* ---------------------------------------------------------------- the file */

/* It lies in the log's directory, because it must go wherever the log goes. */
static char *control_path(const ConsensusWorker *consensus, const char *suffix)
{
	return psprintf("%s/" CONTROL_FILE "%s", consensus->log_directory, suffix);
}

static bool save(ConsensusWorker *consensus, const Copy *copy)
{
	static struct log_limit failures;
	const char *temporary = control_path(consensus, ".new");
	int file = BasicOpenFile(temporary, O_WRONLY | O_CREAT | O_TRUNC);
	int level = DEBUG1;
	bool is_written;

	errno = file >= 0 ? ENOSPC : errno;
	is_written = file >= 0 && write(file, copy->bytes, copy->length) == (ssize_t) copy->length;
	if (!is_written && log_limit_pass(&failures, consensus->now_ms, NULL))
		level = LOG;
	if (!is_written)
		ereport(level, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", temporary)));
	if (file >= 0)
		(void) close(file);
	if (!is_written || durable_rename(temporary, control_path(consensus, ""), LOG) != 0)
		return false;
	consensus->control->saved = copy->slot;
	return true;
}

/* A file that cannot be used counts as missing, so the node fetches another node's base. */
static void load(ConsensusWorker *consensus)
{
	struct ControlHost *host = consensus->control;
	const char *path = control_path(consensus, "");
	int file = BasicOpenFile(path, O_RDONLY);
	ssize_t length;

	if (file < 0 && errno == ENOENT)
		return;
	if (file < 0 || (length = read(file, host->base.bytes, sizeof(host->base.bytes))) < 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m", path)));
	(void) close(file);
	if (!decode(host->base.bytes, (uint32) length, &host->base.slot, &host->saved_config))
	{
		ereport(LOG, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("file \"%s\" is corrupt", path),
					  errdetail("It is fetched from another node automatically.")));
		return;
	}
	host->base.length = (uint32) length;
	host->folded = host->saved = host->base.slot;
}

static void start(ConsensusWorker *consensus)
{
	struct plog_error error;

	open_log(consensus);
	snapshot_start(consensus);
	consensus->control = consensus_part(consensus->control, sizeof(*consensus->control));
	load(consensus);
	if (consensus->state.restoring == 0)
		return;
	/* T5: the last life has fetched a base, and may have saved it. */
	if (consensus->control->saved != consensus->state.restoring)
		host_give_up_restore(consensus);
	else if (plog_trim(consensus->log, consensus->state.restoring + 1, &error) != PLOG_OK)
		consensus_log_failed(consensus, &error);
	plog_refresh_state(consensus->log, &consensus->state);
}

/* A cluster that has just formed has no saved state, and gets its first one here. */
static void activate(ConsensusWorker *consensus)
{
	const struct paxos_config *config = &consensus->config;
	Copy *base = &consensus->control->base;

	if (base->length != 0 || config->epoch != 1)
		return;
	board_begin(config);
	consensus->control->folded = config->base.slot;
	encode(base, config->base.slot);
	if (!save(consensus, base))
		proc_exit(1);
}

/* U29: apply starts only after the first election, so it takes any keys over then. */
static bool find_base(struct paxos_base *base, bool *has_earlier_keys)
{
	*base = paxos_shared->report.base;
	*has_earlier_keys = board_has_earlier_keys();
	return true;
}

static StatePosition position(const ConsensusWorker *consensus)
{
	const struct ControlHost *host = consensus->control;

	return (StatePosition){host->folded, host->saved, host->saved, &host->saved_config};
}

/* The control state lies in the log's directory, so an old copy of that would agree with itself. */
static uint64 highest_slot(const ConsensusWorker *consensus)
{
	return board_folded_slot(&consensus->state.store_id);
}

/* ---------------------------------------------------------------- folding and proposing */

static void advance_base(struct ControlHost *host, uint64 durable_slot)
{
	if (host->pending.length != 0 && host->pending.slot > durable_slot)
		return;
	if (host->pending.length != 0)
		host->base = host->pending;
	encode(&host->pending, host->folded);
}

/* The command that raises the version has no other operation. */
static void fold_version(const struct paxos_entry *entry)
{
	struct entry_header header;
	struct command_reader reader;
	struct operation put;

	if (entry_decode_header(entry, &header) && header.kind == ENTRY_COMMAND &&
		command_open(&reader, entry) == DECODE_OK && command_next(&reader, &put) == DECODE_OK &&
		operation_raises_version(&put))
		shmem_raise_cluster_version(operation_raised_version(&put));
}

static void fold(ConsensusWorker *consensus)
{
	struct ControlHost *host = consensus->control;
	uint64 last = consensus->chosen;

	if (consensus->status.damage.damaged)
		last = Min(last, consensus->status.durable_end);
	if (host->base.length == 0 || host->folded >= last || host->folded + 1 < plog_first_slot(consensus->log))
		return;
	while (host->folded < last)
	{
		struct paxos_entry entry;
		struct plog_error error;

		if (plog_read(consensus->log, host->folded + 1, &entry, &error) != PLOG_OK)
			consensus_log_failed(consensus, &error);
		fold_version(&entry);
		board_fold(++host->folded, &entry);
		plog_release_reads(consensus->log);
	}
	advance_base(host, board_publish(plog_first_slot(consensus->log)));
}

static void propose(ConsensusWorker *consensus)
{
	struct ControlHost *host = consensus->control;
	struct operation operation;
	size_t length;

	if (host->number != 0 || consensus->session == 0 || !board_next_command(&operation))
		return;
	length = command_size(0, &operation, 1);
	Assert(length > 0 && length <= sizeof(host->command));
	if (!paxos_can_propose(consensus->core, (uint32) length))
		return;
	command_encode(host->command, (uint32) paxoskv_node_id, 0, GetCurrentTimestamp() + UNIX_EPOCH_US, "", 0,
				   &operation, 1);
	host_note_input(consensus, "propose");
	host->number = consensus->last_number = paxos_propose(consensus->core, host->command, (uint32) length);
	host->resolved_slot = UINT64_MAX;
	host_pump_writes(consensus);
}

static void note_resolved(ConsensusWorker *consensus, uint64 number, uint64 slot)
{
	if (number == consensus->control->number)
		consensus->control->resolved_slot = slot;
}

static void pump(ConsensusWorker *consensus)
{
	struct ControlHost *host = consensus->control;

	fold(consensus);
	if (host->number != 0 && host->folded >= host->resolved_slot)
	{
		host->number = 0;
		board_command_is_done();
	}
	propose(consensus);
}

/* ---------------------------------------------------------------- a base for a node that is behind */

static bool needs_base(const ConsensusWorker *consensus)
{
	return consensus->core != NULL && consensus->transport != NULL &&
		   (consensus->status.behind != 0 || consensus->control->base.length == 0);
}

static uint64 wanted_slot(const ConsensusWorker *consensus)
{
	return Max(Max(consensus->control->folded, consensus->status.behind), consensus->status.first_slot - 1);
}

static void close_stream(ConsensusWorker *consensus, enum transport_stream which)
{
	transport_stream_close(consensus->transport, which);
	consensus->control->stream_until_ms[which] = 0;
}

/* The members take turns, because one whose base is too old just closes the stream. */
static void fetch(ConsensusWorker *consensus)
{
	struct ControlHost *host = consensus->control;
	uint32 source = consensus->config.members[host->n_fetches++ % consensus->config.n_members].node_id;

	host->fetch_due_ms = consensus->now_ms + FETCH_RETRY_MS;
	if (source != (uint32) paxoskv_node_id && transport_stream_dial(consensus->transport, source))
		host->stream_until_ms[STREAM_DIALED] = consensus->now_ms + STREAM_TIMEOUT_MS;
}

/*
 * A base does not tell what has become of this run's session (X6), so the worker restarts, and opens another.  Decoding has replaced the
 * folded state, so it must also do that if the base is of no use.
 */
pg_noreturn static void install(ConsensusWorker *consensus, const uint8 *bytes, uint32 length)
{
	Copy *copy = &consensus->control->pending;
	struct paxos_config config;
	struct plog_error error;

	if (length > sizeof(copy->bytes) || !decode(bytes, length, &copy->slot, &config) ||
		!paxos_id_equal(&config.cluster_id, &consensus->config.cluster_id))
		ereport(FATAL, (errcode(ERRCODE_PROTOCOL_VIOLATION),
						errmsg("paxoskv received an invalid control state from another node"),
						errhint("Check that paxoskv.physical is on for all nodes.")));
	copy->length = length;
	memcpy(copy->bytes, bytes, length);
	if (copy->slot >= wanted_slot(consensus))
	{
		sync_all(consensus);
		if (plog_begin_restore(consensus->log, copy->slot, &error) == PLOG_OK && save(consensus, copy))
			ereport(LOG, (errmsg("paxoskv has fetched the control state as of slot %llu",
								 (unsigned long long) copy->slot)));
	}
	proc_exit(1);
}

static void stream_open(void *context, enum transport_stream which, uint32 node_id)
{
	ConsensusWorker *consensus = context;
	uint8 request[REQUEST_BYTES] = REQUEST_MAGIC;

	if (wal_transfer_on_open(consensus->transport, which))
		return;
	consensus->control->stream_until_ms[which] = consensus->now_ms + STREAM_TIMEOUT_MS;
	put_u64(request + strlen(REQUEST_MAGIC), wanted_slot(consensus));
	if (which == STREAM_DIALED)
		(void) transport_stream_send(consensus->transport, which, request, sizeof(request));
}

static bool stream_bytes(void *context, enum transport_stream which, const uint8 *bytes, uint32 length)
{
	static const char refusal[] =
		"the cluster runs in physical mode, but paxoskv.physical is off on this node";
	ConsensusWorker *consensus = context;
	const Copy *base = &consensus->control->base;
	uint8 chunk[SNAPSHOT_CHUNK_HEADER_BYTES + sizeof(refusal) - 1];
	bool is_taken;

	if (wal_transfer_on_bytes(consensus->transport, which, bytes, length, &is_taken))
	{
		consensus->control->stream_until_ms[which] = 0;
		return is_taken;
	}
	if (which == STREAM_DIALED)
		install(consensus, bytes, length);
	if (length != REQUEST_BYTES || memcmp(bytes, REQUEST_MAGIC, strlen(REQUEST_MAGIC)) != 0)
	{
		snapshot_put_chunk(chunk, CHUNK_ERROR, 0, refusal, sizeof(refusal) - 1);
		memcpy(chunk + SNAPSHOT_CHUNK_HEADER_BYTES, refusal, sizeof(refusal) - 1);
		(void) transport_stream_send(consensus->transport, which, chunk, sizeof(chunk));
	}
	else if (base->length != 0 && base->slot >= get_u64(bytes + strlen(REQUEST_MAGIC)))
		(void) transport_stream_send(consensus->transport, which, base->bytes, base->length);
	else
		consensus->control->stream_until_ms[which] = consensus->now_ms;
	return true;
}

static void stream_end(void *context, enum transport_stream which, const char *reason)
{
	((ConsensusWorker *) context)->control->stream_until_ms[which] = 0;
	wal_transfer_on_end(which);
}

/* ---------------------------------------------------------------- the loop */

/* Saving blocks this worker for two flushes, so it is done about once per segment, unless trimming is waiting for it. */
static bool is_save_due(ConsensusWorker *consensus)
{
	const struct ControlHost *host = consensus->control;

	return host->base.slot > host->saved && consensus->sync_begun_ms == 0 && !consensus->log_full &&
		   (requests_trims_waiting(consensus) > 0 || consensus->status.damage.damaged ||
			plog_bytes_from(consensus->log, Max(host->saved + 1, plog_first_slot(consensus->log))) >
				consensus->log_options.segment_bytes);
}

static void step(ConsensusWorker *consensus)
{
	struct ControlHost *host = consensus->control;

	/* F4: a cluster of one forms at its first command, but this one cannot take any until it has a primary. */
	if (consensus->core == NULL)
	{
		if (formation_alone(&consensus->formation))
			formation_first_command(&consensus->formation);
		return;
	}
	for (enum transport_stream which = 0; which < lengthof(host->stream_until_ms); which++)
		if (host->stream_until_ms[which] != 0 && consensus->now_ms >= host->stream_until_ms[which])
			close_stream(consensus, which);
	if (needs_base(consensus) && host->stream_until_ms[STREAM_DIALED] == 0 &&
		consensus->now_ms >= host->fetch_due_ms)
		fetch(consensus);
	host->transfers_wal =
		consensus->transport != NULL && wal_transfer_step(consensus->transport, consensus->now_ms);
	if (is_save_due(consensus))
		(void) save(consensus, &host->base);
}

static uint64 next_deadline(ConsensusWorker *consensus)
{
	const uint64 *until_ms = consensus->control->stream_until_ms;

	if (consensus->core != NULL && consensus->control->folded > consensus->applied)
		return 0;
	if (consensus->control->transfers_wal)
		return consensus->now_ms + TRANSFER_POLL_MS;
	return consensus->core == NULL || needs_base(consensus) || until_ms[0] != 0 || until_ms[1] != 0
			   ? consensus->now_ms + FETCH_RETRY_MS / 5
			   : UINT64_MAX;
}

/* ---------------------------------------------------------------- membership */

/*
 * U11, U25: only the primary can read what has been declared, so any other leader hands over to it.  A change of the voters is proposed
 * only after the WAL voters have made it.
 */
static bool plan(ConsensusWorker *consensus, const struct plan_view *view, struct paxos_config *next)
{
	int place = config_find(&consensus->config, view->primary_id);

	*next = consensus->config;
	if (place < 0)
		return false;
	if (view->primary_id != (uint32) paxoskv_node_id)
	{
		if (!plan_is_good(view, &next->members[place]))
			return false;
		/* The primary may have been elected after it had become a WAL voter, but before the stop sign. */
		next->members[place].learner = false;
		next->first_leader = view->primary_id;
		snprintf(next->reason, sizeof(next->reason), "node %u leads, as it is the primary", view->primary_id);
		return true;
	}
	if (plan_step(view, next))
		return next->first_leader == view->primary_id && board_permits(next);
	(void) board_permits(&consensus->config);
	return false;
}

const StateMachine control_machine = {
	.start = start,
	.find_base = find_base,
	.position = position,
	.highest_slot = highest_slot,
	.step = step,
	.next_deadline = next_deadline,
	.stream_open = stream_open,
	.stream_bytes = stream_bytes,
	.stream_end = stream_end,
	.plan = plan,
	.activate = activate,
	.pump = pump,
	.resolved = note_resolved,
	.adjust_plan = board_adjust_plan,
};
