/*
 * reads.h - a read of replicated tables sees every acknowledged transaction, or fails (M21).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_READS_H
#define PAXOSKV_PRIMARY_CAPTURE_READS_H

#include "postgres.h"

#include "access/xact.h"
#include "executor/execdesc.h"

/* Called by logical_hooks.c. */
extern void reads_before_lookup(Oid schema);
extern void reads_before_utility(const Node *statement);
extern void reads_xact_event(XactEvent event);

/* The executor expects a query's snapshot to be the active one, and we may have replaced it.  If true, the caller pops it. */
extern bool reads_push_snapshot(const QueryDesc *query);

/* Called by statements.c. */
extern void reads_before_transaction_snapshot(void);
extern void reads_check_query(QueryDesc *query);
extern void reads_check_worker_query(const QueryDesc *query);
extern void reads_check_copy(const RangeVar *name);
extern void reads_check_lock(void);
extern void reads_statement_end(void);

/* Called by replay in each transaction that changes definitions. */
extern void reads_note_replayed_ddl(void);
/* Makes snapshots that do not see the current transaction count as stale. */
extern void reads_note_replayed_rows(void);

/* M28: these raise an error if the object is still being loaded, or if the MVCC snapshot is older than the last load. */
extern void reads_check_is_loaded(Oid catalog, Oid object);
extern void reads_check_sees_load(Snapshot snapshot);

/* For paxos_sync(): waits until replay has reached a slot that is already applied.  Returns at once if replay has stopped. */
extern void primary_wait_for_replay(uint64 slot);

#endif /* PAXOSKV_PRIMARY_CAPTURE_READS_H */
