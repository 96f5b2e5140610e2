/*
 * session.h - the backend's half of a session that can move to another primary (M38 to M43).
 *
 *	 session.c	 follows the session's replies, and reports to its relay
 *	 execution.c follows its statements, and announces their commits
 *	 idle.c		 waits for the next request, and holds it during a transfer
 *	 handover.c	 gives the session up, and resumes it on the next primary
 *	 effects.c	 lets the relay find out from the log what an unanswered request has done
 *	 pins.c		 finds state that cannot move
 *	 builtins.c	 knows which built-in functions have state or effects
 *	 variables.c saves and restores the settings
 *	 defaults.c	 does the same for their defaults
 *	 process_ids.c finds a session by the process IDs that its client knows
 *	 origins.c	 remembers which OIDs of tables the client has seen
 *	 prepared.c	 saves and restores the prepared statements
 *
 * All but the first function do nothing in other sessions.
 */
#ifndef PAXOSKV_PRIMARY_SESSION_SESSION_H
#define PAXOSKV_PRIMARY_SESSION_SESSION_H

#include "postgres.h"

#include "access/xact.h"
#include "executor/execdesc.h"
#include "lib/stringinfo.h"

#include "physical/session/records.h"

typedef enum SessionStart
{
	START_NEW,
	START_RESUMED, /* a relay is about to send the state, and then a Sync */
	START_SILENT   /* the client has already been greeted by another backend */
} SessionStart;

/* In the startup transaction.  The ticket is 0 if the client is connected directly.  The function is called after each ReadyForQuery. */
extern void session_track(uint64 ticket, uint32 login_pid, SessionStart start, void (*after_ready)(void));
/* For that function.  Returns false if the term has ended, and the session has to move before it reads anything. */
extern bool session_await_request(void);
/* Then this tells the relay so, */
extern void session_park(void);
/* or, without a relay, this hands over the state and resets it here. */
extern void session_depart(RecordSink sink);

/* The flags of a state, which consists of one byte of them, and then the records. */
#define RESUME_IN_TRANSACTION 1
#define RESUME_CANCELED 2

/* Outside a transaction.  Raises FATAL if the session cannot go on.  If awaits_sync is set, the restore goes on until the server
 * has read a Sync, which a Parse of the unnamed statement may precede. */
extern void session_resume(StringInfo state, bool awaits_sync);

/* In the postmaster. */
extern void session_watch_seed(void);
/* For hooks.c.  NULL stands for a query. */
extern void session_check_statement(const Node *utility);
extern void session_note_query(const QueryDesc *query);
extern void session_before_utility(const PlannedStmt *plan, bool is_top_level);
extern void session_after_utility(const QueryCompletion *completion, bool is_top_level);
extern void session_note_prepare(const PrepareStmt *statement);
extern void session_note_function(Oid function);
/* The server announces no call of a trigger function, only that it looks one up. */
extern void session_note_lookup(Oid function);
extern void session_note_command(void);
extern void session_xact_event(XactEvent event);

/* The session has written rows that no other node gets. */
extern void session_note_local_rows(void);
/* For commit.c: just before it submits a transaction's last part. */
extern void session_announce_commit(void);

#endif /* PAXOSKV_PRIMARY_SESSION_SESSION_H */
