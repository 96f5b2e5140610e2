/*
 * log.c - a backend's half of what concerns the log itself: reads its entries, has it trimmed, vouches for a copy.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "base/bytes.h"
#include "store/client/client.h"
#include "store/client/request.h"

/* The consensus worker copies so much of a log entry at a time. */
#define LOG_PIECE_BYTES (64u * 1024)
/* And this much for an archive, in whole entries. */
#define LOG_BATCH_BYTES (256u * 1024)
/* How often to look whether a copy is the log by now. */
#define ADOPTION_LOOK_MS 50

/* ---------------------------------------------------------------- reading */

/*
 * Takes the piece that was answered.  Between two pieces the log may have been trimmed: then its first slot answers, with
 * another entry, which is read from its beginning.
 */
static void take_piece(const Request *request, const uint8 *piece, ClientLogEntry *entry, uint64 *total)
{
	uint8 *bytes = unconstify(uint8_t *, entry->entry.bytes);
	uint64 offset = request->log_offset;
	uint64 n;

	if (offset > 0 && (request->slot != entry->slot || request->log_total != *total))
	{
		pfree(bytes);
		*entry = (ClientLogEntry){.slot = request->slot};
		return;
	}
	if (offset == 0)
		bytes = MemoryContextAllocHuge(CurrentMemoryContext, Max(request->log_total, 1));
	n = Min(request->log_total - offset, LOG_PIECE_BYTES);
	memcpy(bytes + offset, piece, n);
	*total = request->log_total;
	entry->slot = request->slot;
	entry->epoch = request->log_epoch;
	entry->ballot = request->log_ballot;
	entry->entry = (struct paxos_entry){bytes, (uint32_t) (offset + n)};
}

/* Asks for the entry in slot, from where the last piece ended.  False: nothing is chosen there. */
static bool read_piece(uint64 slot, ClientLogEntry *entry, uint64 *total)
{
	uint64 deadline = request_deadline();
	Request *request = request_allocate(REQUEST_LOG, false, LOG_PIECE_BYTES, deadline);
	bool found = false;

	PG_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	{
		request->log_slot = slot;
		request->log_offset = entry->entry.length;
		request_run(request, deadline);
		found = request->outcome == OUTCOME_OK;
		if (found)
			take_piece(request, shmem_request_data(request), entry, total);
		else
			entry->slot = request->slot;
	}
	PG_END_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	request_release(0, PointerGetDatum(request));
	return found;
}

/* U1: in physical mode, a standby has a log too. */
static void require_log(void)
{
	client_require_preloaded();
	client_require_database();
	if (!paxoskv_physical)
		client_require_primary();
}

bool client_read_log(uint64 slot, ClientLogEntry *entry)
{
	uint64 total = 0;

	require_log();
	memset(entry, 0, sizeof(*entry));
	do
	{
		if (!read_piece(slot, entry, &total))
			return false;
		slot = entry->slot;
	} while (entry->entry.length < total);
	return true;
}

static void append_batch(StringInfo entries, uint64 *slot)
{
	uint64 deadline = request_deadline();
	Request *request = request_allocate(REQUEST_LOG, false, LOG_BATCH_BYTES, deadline);

	PG_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	{
		request->log_slot = request->slot = *slot;
		request->log_many = true;
		request_run(request, deadline);
		*slot = request->slot;
		if (request->outcome == OUTCOME_OK)
			appendBinaryStringInfo(entries, (char *) shmem_request_data(request), (int) request->log_total);
	}
	PG_END_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
	request_release(0, PointerGetDatum(request));
}

uint64 client_read_entries(uint64 slot, StringInfo entries)
{
	int before = entries->len;
	ClientLogEntry large;
	uint8 length[4];

	append_batch(entries, &slot);
	if (entries->len > before || !client_read_log(slot, &large))
		return slot;
	put_u32(length, large.entry.length);
	appendBinaryStringInfo(entries, (char *) length, sizeof(length));
	appendBinaryStringInfo(entries, (const char *) large.entry.bytes, (int) large.entry.length);
	return large.slot;
}

/* ---------------------------------------------------------------- trimming */

static void check_trimming(void)
{
	NodeStatus status;

	request_check_answered(REFUSED_TRIM);
	request_check_not_diverged(REQUEST_TRIM, false);
	if (!enableFsync || pg_atomic_read_u32(&paxos_shared->fsync_was_off) != 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot trim the log because fsync is or was off"),
						errdetail("A crash could lose applied commands from the database, leaving the log as "
								  "their only copy."),
						errhint("Turn fsync on and restart the server.")));
	client_status(&status);
	if (strcmp(status.role, "damaged") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot trim the log because it is damaged"),
				 errdetail(
					 "The remaining entries are kept until the log has been repaired from the other nodes."),
				 errhint("Retry when paxos_status() no longer shows role \"damaged\".")));
}

uint64 client_trim(void)
{
	client_require_preloaded();
	client_require_database();
	if (!paxoskv_physical)
		PreventCommandDuringRecovery("paxos_trim()");
	check_trimming();
	return request_slot(REQUEST_TRIM, false, request_deadline());
}

/* ---------------------------------------------------------------- a log that was moved */

void client_adopt_log(void)
{
	uint32 origin = LOG_COPIED;

	require_log();
	if (!pg_atomic_compare_exchange_u32(&paxos_shared->log_origin, &origin, LOG_ADOPTED) &&
		origin != LOG_ADOPTED)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("this server's log is not a copy"), errdetail("There is nothing to adopt.")));
	shmem_wake_consensus();
	while (pg_atomic_read_u32(&paxos_shared->log_origin) == LOG_ADOPTED)
		request_pause(ADOPTION_LOOK_MS, compat_wait_event("PaxoskvAdopt"));
}
