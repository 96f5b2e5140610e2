/*
 * tickets.h - tells a relaying backend which commits and marks of its session are in the log (M41).
 *
 * A ticket has its highest bit set, then 18 bits for the relay's process number, and 45 that are unique within the term.
 */
#ifndef PAXOSKV_SHARED_TICKETS_H
#define PAXOSKV_SHARED_TICKETS_H

#include "postgres.h"

#include "libs/command/conversation.h"

/* For the primary. */
extern uint64 ticket_issue(uint32 relay_procno);

/* For the relay, before it sends any request. */
extern void ticket_watch(uint64 term, uint64 ticket);
extern struct ticket_record ticket_read(void);

/* For apply, which may repeat them if its transaction fails.  They ignore the tickets of other nodes' relays. */
extern void ticket_note_commit(uint64 term, uint64 ticket, uint64 slot);
/* U22: for WAL replay.  "commits" has the low bits of the session's count, which includes that transaction if it commits. */
extern void ticket_note_attempt(uint64 ticket, uint32 commits, TransactionId xid);
extern void ticket_note_mark(uint64 ticket, uint64 mark);
/* Before it publishes a term that it may have learned from a snapshot. */
extern void tickets_note_gap(void);

#endif /* PAXOSKV_SHARED_TICKETS_H */
