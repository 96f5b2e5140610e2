/*
 * term.h - a session's side of the term: whether it may write here, and ending it when the term ends (M1 to M3).
 */
#ifndef PAXOSKV_PRIMARY_TERM_TERM_H
#define PAXOSKV_PRIMARY_TERM_TERM_H

#include "postgres.h"

#include "pg_compat.h"
#include "store/client/client.h"
#include "store/shared/primary_board.h"

/* Replay that is behind by less than this counts as keeping up. */
#define REPORTED_LAG_MIN_MS 500

/*
 * Ties this session to the node's active term, so that it is terminated when that term ends.  Returns false if the node is not
 * the primary.  Needs no database connection.
 */
extern bool term_bind_session(void);
/* Likewise for a session that can move, for which a transfer then waits (M40). */
extern bool term_bind_movable_session(void);
/* Returns the term to which the session is bound, or 0. */
extern uint64 term_of_session(void);
/* For a session that is moving away. */
extern void term_leave(void);
/* For the caller of a transfer, which must not wait for it.  A session that was bound at login still ends if it cannot move. */
extern void term_unbind_session(void);
/* Whether this node still holds that term.  A lease that has lapsed can be renewed, so that alone does not end it (U13). */
extern bool term_lasts(uint64 term);
/* Raises FATAL if the session is bound to a term that has ended, or whose lease is not renewed in time.  Cheap enough to call for each statement. */
extern void term_check_session(void);

/*
 * Registers the transaction as one that may write or lock rows.  Waits if this node is
 * about to become the primary, and raises 25006 if it is a secondary.  "what" completes "cannot ... on a secondary".
 */
extern void term_begin_write(const char *what);
/* Returns the term in which the transaction has registered, or 0. */
extern uint64 term_of_transaction(void);
extern void term_end_write(void);
/* Whether this node is the primary, or has won the term and is still catching up. */
extern bool term_is_ours(void);

/* For the steward, once this node has been promoted: lets sessions write in the claimed term.  Returns false if that has ended. */
extern bool term_activate(uint64 term);
extern bool term_node_is_live(uint32 node_id);
/* Whether the node has been declared to leave the cluster, or to be a replica.  It may keep its vote for a long time yet. */
extern bool term_node_is_unwanted(uint32 node_id);
/* Whether the node has been declared to be a voter.  Neither holds for a node of which this one knows no declaration. */
extern bool term_node_is_wanted_as_voter(uint32 node_id);
/* Sleeps on the latch, and processes interrupts; for a process that has called primary_follow_term(). */
extern void term_sleep(long timeout_ms);
/* Sleeps briefly on the board's changed_cv.  The caller cancels the sleep after its loop. */
extern void term_wait_for_change(void);

/* Returns "host:port", or "" if that is not known yet. */
extern char *term_own_sql_address(void);

/* On the primary: the position through which a quorum has flushed the WAL. */
extern uint64 term_quorum_lsn(void);
/* Waits until no failover can lose the WAL through that position, or raises an error. */
extern void term_await_quorum(uint64 end);

#endif /* PAXOSKV_PRIMARY_TERM_TERM_H */
