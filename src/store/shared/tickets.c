/*
 * tickets.c - counts the commits and marks of the sessions that this node relays.
 */
#include "postgres.h"

#include "access/transam.h"
#include "miscadmin.h"

#include "pg_compat.h"
#include "store/shared/primary_board.h"
#include "store/shared/tickets.h"

#define TICKET_FLAG (UINT64CONST(1) << 63)
#define NUMBER_BITS 45

uint64 ticket_issue(uint32 relay_procno)
{
	uint64 number = pg_atomic_add_fetch_u64(&primary_board->tickets, 1);

	return TICKET_FLAG | (uint64) relay_procno << NUMBER_BITS |
		   (number & ((UINT64CONST(1) << NUMBER_BITS) - 1));
}

void ticket_watch(uint64 term, uint64 ticket)
{
	TicketBox *box = &primary_own_backend()->tickets;

	SpinLockAcquire(&box->mutex);
	box->term = term;
	box->ticket = ticket;
	box->slot = 0;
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

void ticket_note_commit(uint64 term, uint64 ticket, uint64 slot)
{
	TicketBox *box = lock_box(ticket);

	if (box == NULL)
		return;
	if (term == box->term && slot > box->slot)
	{
		box->slot = slot;
		box->record.commits++;
	}
	SpinLockRelease(&box->mutex);
}

void ticket_note_attempt(uint64 ticket, uint32 commits, TransactionId xid)
{
	TicketBox *box = lock_box(ticket);

	if (box == NULL)
		return;
	box->record.commits += (uint32) (commits - (uint32) box->record.commits);
	box->xid = xid;
	SpinLockRelease(&box->mutex);
}

/* An equal ticket of a later term can only make the relay more cautious. */
void ticket_note_mark(uint64 ticket, uint64 mark)
{
	TicketBox *box = lock_box(ticket);

	if (box == NULL)
		return;
	box->record.last_mark = Max(box->record.last_mark, mark);
	SpinLockRelease(&box->mutex);
}

void tickets_note_gap(void)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		TicketBox *box = &primary_board->backends[i].tickets;

		SpinLockAcquire(&box->mutex);
		box->record.has_gap = true;
		SpinLockRelease(&box->mutex);
	}
}
