/*
 * effects.h - lets a relay find out from the log what an unanswered request has done (M41, M42).
 */
#ifndef PAXOSKV_PRIMARY_SESSION_EFFECTS_H
#define PAXOSKV_PRIMARY_SESSION_EFFECTS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/pg_list.h"

#include "libs/command/conversation.h"

/* The ticket, commits and retired mark are kept here.  Without a ticket, the functions below submit nothing. */
extern struct session_status session_status;
/* The executor is preparing the expressions of a plan that may use parallel workers. */
extern bool session_starts_parallel_plan;

/* At the end of the login.  A login trigger's commits and marks precede the moment from which the relay watches the log. */
extern void session_begin_counting(uint64 ticket);
/* Before an effect that no ticket covers.  Raises an error unless the mark is in the log. */
extern void session_mark(void);
/* Before a transaction is submitted, and after it has taken effect. */
extern void session_begin_commit(void);
extern void session_count_commit(void);
/* Whether the current transaction has been counted. */
extern bool session_has_committed(void);
/* The relay has been told what to answer if the next commit takes effect. */
extern void session_expect_commit(void);

/* Whether a DO block could do anything at all. */
extern bool session_block_is_unconfined(const DoStmt *block);

/* These mark the session if necessary.  The first two return whether the function could do anything at all. */
extern bool session_mark_function(Oid function);
extern bool session_mark_trigger(Oid function);
extern void session_mark_target(Oid relation);
extern void session_mark_utility(const Node *statement);
extern void session_mark_transaction(XactEvent event);
/* At an idle point. */
extern void session_retire_mark(void);

/* Returns the PgStat_TableStatus of each table that the transaction has written to, in whatever way.  This needs track_counts. */
extern List *session_written_tables(void);
/* While the library is preloaded: makes a logical message that is not transactional mark its session. */
extern void session_watch_messages(void);

#endif /* PAXOSKV_PRIMARY_SESSION_EFFECTS_H */
