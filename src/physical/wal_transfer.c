/*
 * wal_transfer.c - carries a part of a WAL file from a donor to this node's WAL receiver.
 *
 * A server refuses all logins until its crash recovery has ended, and a witness has none of the cluster's roles.  But their consensus workers
 * run, so the bytes travel on a stream between those, and through a buffer in shared memory.  The donor only reads files, and knows nothing
 * of timelines.  It serves one node at a time, so the others dial again.
 *
 * A request is REQUEST_MAGIC, and the fields of a FilePart.  The answer is the number of bytes that follow, which is 0 for a missing file.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "storage/fd.h"

#include "base/bytes.h"
#include "physical/data_files.h"
#include "physical/wal_transfer.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define REQUEST_MAGIC "PXVKWAL1"
#define NAME_OFFSET 20
#define REQUEST_BYTES (NAME_OFFSET + FILE_PART_NAME_BYTES)
#define REDIAL_MS 5

/* What is left to read of a file. */
typedef struct Source
{
	int file; /* or -1 */
	uint32 offset;
	uint32 length;
} Source;

/* In the consensus worker */
static Source served = {.file = -1};
static struct
{
	uint64 number; /* of the request */
	uint32 donor_id;
	FilePart part;
	bool is_dialed;
	bool is_answered;
	uint32 length; /* of what has yet to arrive */
	uint64 due_ms;
} asked;

/* In a WAL receiver that is its own donor */
static Source own = {.file = -1};

#define board (&physical_board->transfer)

/* ---------------------------------------------------------------- files */

static void close_source(Source *source)
{
	if (source->file >= 0)
		(void) close(source->file);
	*source = (Source){.file = -1};
}

static void open_source(Source *source, const FilePart *part)
{
	struct stat status;

	close_source(source);
	if ((IsXLogFileName(part->name) || IsTLHistoryFileName(part->name)) &&
		(source->file =
			 BasicOpenFile(file_join(part->is_stored ? STORED_WAL : XLOGDIR, part->name), O_RDONLY)) >= 0 &&
		fstat(source->file, &status) == 0 && status.st_size > part->offset)
		*source =
			(Source){source->file, part->offset, (uint32) Min(part->length, status.st_size - part->offset)};
}

/* Returns 0 at the end, and after an error. */
static uint32 read_source(Source *source, void *bytes, uint32 room)
{
	ssize_t n = pread(source->file, bytes, Min(room, source->length), source->offset);

	if (n <= 0)
		return 0;
	source->offset += (uint32) n;
	source->length -= (uint32) n;
	return (uint32) n;
}

/* ---------------------------------------------------------------- the WAL receiver */

void wal_transfer_request(uint32 donor_id, const FilePart *part)
{
	bool is_remote = donor_id != 0 && donor_id != (uint32) paxoskv_node_id;

	close_source(&own);
	if (donor_id == (uint32) paxoskv_node_id)
		open_source(&own, part);
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	board->number++;
	board->donor_id = donor_id;
	board->state = is_remote ? JOB_PENDING : JOB_FAILED;
	board->length = 0;
	if (is_remote)
		board->part = *part;
	LWLockRelease(primary_board->lock);
	shmem_wake_consensus();
}

enum job_state wal_transfer_read(char *bytes, uint32 *length)
{
	enum job_state state;

	if (own.file >= 0)
	{
		*length = read_source(&own, bytes, TRANSFER_BYTES);
		return *length == 0 ? JOB_FAILED : own.length == 0 ? JOB_DONE : JOB_PENDING;
	}
	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	memcpy(bytes, board->bytes, *length = board->length);
	board->length = 0;
	state = board->state;
	LWLockRelease(primary_board->lock);
	if (*length > 0)
		shmem_wake_consensus();
	return state;
}

/* ---------------------------------------------------------------- asking */

/* Returns false if the buffer has no room.  The answer to a request that has been replaced is dropped. */
static bool deliver(const uint8 *bytes, uint32 length, enum job_state state)
{
	bool has_room = true;

	LWLockAcquire(primary_board->lock, LW_EXCLUSIVE);
	if (board->number == asked.number && (has_room = board->length + length <= TRANSFER_BYTES))
	{
		memcpy(board->bytes + board->length, bytes, length);
		board->length += length;
		board->state = state;
	}
	LWLockRelease(primary_board->lock);
	if (has_room && state != JOB_PENDING)
		asked.donor_id = 0;
	shmem_wake_proc(*(volatile int *) &physical_board->receiver.procno);
	return has_room;
}

static bool take_answer(const uint8 *bytes, uint32 length)
{
	if (asked.donor_id == 0)
		return true;
	if (!asked.is_answered)
	{
		asked.is_answered = true;
		asked.length = length == sizeof(uint32) ? get_u32(bytes) : 0;
		return deliver(bytes, 0, asked.length > 0 ? JOB_PENDING : JOB_FAILED);
	}
	if (length > asked.length)
		return deliver(bytes, 0, JOB_FAILED);
	if (!deliver(bytes, length, length < asked.length ? JOB_PENDING : JOB_DONE))
		return false;
	asked.length -= length;
	return true;
}

static void follow_requests(struct transport *transport, uint64 now_ms)
{
	bool is_new = *(volatile uint64 *) &board->number != asked.number;

	if (asked.is_dialed && (is_new || asked.donor_id == 0))
	{
		transport_stream_close(transport, STREAM_DIALED);
		asked.is_dialed = false;
	}
	if (is_new)
	{
		memset(&asked, 0, sizeof(asked));
		LWLockAcquire(primary_board->lock, LW_SHARED);
		asked.number = board->number;
		asked.donor_id = board->state == JOB_PENDING ? board->donor_id : 0;
		asked.part = board->part;
		LWLockRelease(primary_board->lock);
	}
	if (asked.is_dialed)
		transport_stream_resume(transport, STREAM_DIALED);
	else if (asked.donor_id != 0 && now_ms >= asked.due_ms)
	{
		asked.due_ms = now_ms + REDIAL_MS;
		asked.is_dialed = transport_stream_dial(transport, asked.donor_id);
	}
}

/* ---------------------------------------------------------------- the streams */

bool wal_transfer_step(struct transport *transport, uint64 now_ms)
{
	static uint8 piece[TRANSPORT_STREAM_PIECE];

	follow_requests(transport, now_ms);
	while (served.length > 0 && transport_stream_has_room(transport, STREAM_ACCEPTED))
	{
		uint32 length = read_source(&served, piece, sizeof(piece));

		if (length > 0 && transport_stream_send(transport, STREAM_ACCEPTED, piece, length))
			continue;
		transport_stream_close(transport, STREAM_ACCEPTED);
		close_source(&served);
	}
	return asked.donor_id != 0 || asked.is_dialed || served.length > 0;
}

bool wal_transfer_on_open(struct transport *transport, enum transport_stream which)
{
	uint8 request[REQUEST_BYTES] = REQUEST_MAGIC;

	if (which != STREAM_DIALED || !asked.is_dialed)
		return false;
	put_u32(request + 8, asked.part.is_stored);
	put_u32(request + 12, asked.part.offset);
	put_u32(request + 16, asked.part.length);
	memcpy(request + NAME_OFFSET, asked.part.name, FILE_PART_NAME_BYTES);
	(void) transport_stream_send(transport, which, request, sizeof(request));
	return true;
}

bool wal_transfer_on_bytes(struct transport *transport, enum transport_stream which, const uint8 *bytes,
						   uint32 length, bool *is_taken)
{
	uint8 answer[sizeof(uint32)];
	FilePart part;

	*is_taken = which != STREAM_DIALED || !asked.is_dialed || take_answer(bytes, length);
	if (which == STREAM_DIALED)
		return asked.is_dialed;
	if (length != REQUEST_BYTES || memcmp(bytes, REQUEST_MAGIC, strlen(REQUEST_MAGIC)) != 0)
		return false;
	part = (FilePart){get_u32(bytes + 8) != 0, get_u32(bytes + 12), get_u32(bytes + 16), ""};
	memcpy(part.name, bytes + NAME_OFFSET, FILE_PART_NAME_BYTES - 1);
	open_source(&served, &part);
	put_u32(answer, served.length);
	(void) transport_stream_send(transport, which, answer, sizeof(answer));
	return true;
}

void wal_transfer_on_end(enum transport_stream which)
{
	if (which == STREAM_ACCEPTED)
		close_source(&served);
	else if (which == STREAM_DIALED && asked.is_dialed)
	{
		asked.is_dialed = false;
		if (asked.is_answered && asked.donor_id != 0)
			(void) deliver((const uint8 *) "", 0, JOB_FAILED);
	}
}
