/*
 * tickets.h - tells a relaying backend which commits and marks of its session are in the WAL (M41, U22).
 *
 * A ticket has its highest bit set, then 18 bits for the relay's process number, and 45 that are unique within the term.
 */
#ifndef PAXOSKV_SHARED_TICKETS_H
#define PAXOSKV_SHARED_TICKETS_H

#include "postgres.h"

#include "access/xlogreader.h"

#include "libs/command/conversation.h"

/* For the primary. */
extern uint64 ticket_issue(uint32 relay_procno);
/* The session has made that many commits, if the current transaction commits. */
extern void ticket_log_commit(uint64 ticket, uint64 commits);
/* M42: returns once no failover can lose the mark. */
extern void ticket_log_mark(uint64 ticket, uint64 mark);

/* For the relay, before it sends any request. */
extern void ticket_watch(uint64 ticket);
extern struct ticket_record ticket_read(void);

/* For replay of RM_XLOG_ID.  It ignores the tickets of other nodes' relays. */
extern void tickets_after_redo(XLogReaderState *record);

#endif /* PAXOSKV_SHARED_TICKETS_H */
