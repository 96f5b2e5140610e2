/*
 * tickets.c - logs the commits and marks of relayed sessions in the WAL, and counts those of the sessions that this node relays (U22).
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "miscadmin.h"

#include "base/bytes.h"
#include "pg_compat.h"
#include "physical/term/term.h"
#include "store/shared/primary_board.h"
#include "physical/term/tickets.h"

#define TICKET_FLAG (UINT64CONST(1) << 63)
#define NUMBER_BITS 45

/*
 * The data of an XLOG_NOOP record, which a server without the extension ignores: 'K', the kind, the ticket, and the low bits of a number.
 * With its header, the record takes 40 bytes.
 */
#define TICKET_BYTES 14
#define TICKET_MAGIC 'K'
#define TICKET_COMMIT 'c' /* the session has made that many commits, if the record's transaction commits */
#define TICKET_MARK 'm'

/* ---------------------------------------------------------------- the primary */

uint64 ticket_issue(uint32 relay_procno)
{
	uint64 number = pg_atomic_add_fetch_u64(&primary_board->tickets, 1);

	return TICKET_FLAG | (uint64) relay_procno << NUMBER_BITS |
		   (number & ((UINT64CONST(1) << NUMBER_BITS) - 1));
}

/* A resource manager of our own would make the WAL unreadable for a server without the extension. */
static XLogRecPtr log_ticket(uint64 ticket, char kind, uint64 number)
{
	uint8 data[TICKET_BYTES] = {TICKET_MAGIC, (uint8) kind};

	put_u64(data + 2, ticket);
	put_u32(data + 10, (uint32) number);
	XLogBeginInsert();
	XLogRegisterData((char *) data, sizeof(data));
	return XLogInsert(RM_XLOG_ID, XLOG_NOOP);
}

void ticket_log_commit(uint64 ticket, uint64 commits)
{
	(void) log_ticket(ticket, TICKET_COMMIT, commits);
}

void ticket_log_mark(uint64 ticket, uint64 mark)
{
	term_await_quorum(log_ticket(ticket, TICKET_MARK, mark));
}

/* ---------------------------------------------------------------- the relay */

void ticket_watch(uint64 ticket)
{
	TicketBox *box = &primary_own_backend()->tickets;

	SpinLockAcquire(&box->mutex);
	box->ticket = ticket;
	box->xid = InvalidTransactionId;
	box->record = (struct ticket_record){0};
	SpinLockRelease(&box->mutex);
}

/* The commit log may have been truncated since an idle session's last commit.  That was answered long ago, so any result is harmless. */
static bool has_committed(TransactionId xid)
{
	bool is_committed;

	LWLockAcquire(XactTruncationLock, LW_SHARED);
	is_committed = TransactionIdPrecedes(xid, TransamVariables->oldestClogXid) ||
				   !TransactionIdPrecedes(xid, ReadNextTransactionId()) || TransactionIdDidCommit(xid);
	LWLockRelease(XactTruncationLock);
	return is_committed;
}

struct ticket_record ticket_read(void)
{
	TicketBox *box = &primary_own_backend()->tickets;
	struct ticket_record record;
	TransactionId xid;

	SpinLockAcquire(&box->mutex);
	record = box->record;
	xid = box->xid;
	SpinLockRelease(&box->mutex);
	if (TransactionIdIsValid(xid) && !has_committed(xid))
		record.commits--;
	return record;
}

/* ---------------------------------------------------------------- replay */

/* Returns NULL if no process of this node is watching the ticket. */
static TicketBox *lock_box(uint64 ticket)
{
	uint64 procno = (ticket ^ TICKET_FLAG) >> NUMBER_BITS;
	TicketBox *box;

	if (procno >= (uint64) MaxBackends)
		return NULL;
	box = &primary_board->backends[procno].tickets;
	SpinLockAcquire(&box->mutex);
	if (box->ticket == ticket)
		return box;
	SpinLockRelease(&box->mutex);
	return NULL;
}

/* "commits" has the low bits of the session's count, which includes that transaction if it commits. */
static void note_attempt(uint64 ticket, uint32 commits, TransactionId xid)
{
	TicketBox *box = lock_box(ticket);

	if (box == NULL)
		return;
	box->record.commits += (uint32) (commits - (uint32) box->record.commits);
	box->xid = xid;
	SpinLockRelease(&box->mutex);
}

/* An equal ticket of a later term can only make the relay more cautious. */
static void note_mark(uint64 ticket, uint64 mark)
{
	TicketBox *box = lock_box(ticket);

	if (box == NULL)
		return;
	box->record.last_mark = Max(box->record.last_mark, mark);
	SpinLockRelease(&box->mutex);
}

void tickets_after_redo(XLogReaderState *record)
{
	const uint8 *data = (const uint8 *) XLogRecGetData(record);
	uint8 kind = XLogRecGetInfo(record) & ~XLR_INFO_MASK;

	if (kind != XLOG_NOOP || XLogRecGetDataLen(record) != TICKET_BYTES || data[0] != TICKET_MAGIC)
		return;
	if (data[1] == TICKET_MARK)
		note_mark(get_u64(data + 2), get_u32(data + 10));
	else
		note_attempt(get_u64(data + 2), get_u32(data + 10), XLogRecGetXid(record));
}
