/*
 * senders.h - how other nodes log in at the primary for its WAL or a copy, and whose acknowledgments end a commit (U8, U9).
 */
#ifndef PAXOSKV_PHYSICAL_SENDERS_H
#define PAXOSKV_PHYSICAL_SENDERS_H

#include "postgres.h"

#include "physical/rules/steward.h"
#include "physical/link/link.h"
#include "store/client/port.h"

/* PostgreSQL's default for both ends of a stream.  A short timeout could break all streams, and the steward notices a lost one sooner anyway. */
#define MEMBER_TIMEOUT "60s"

/* ---- On the node that logs in */

/* "reach" is the position from which this node wants to stream, or NULL for a copy.  The caller reads the greeting. */
extern bool senders_dial(Link *link, const struct control *control, const struct wal_position *reach,
						 const char *database, bool is_replication);

typedef struct Reply
{
	List **values; /* if set, receives the columns of all rows */
	enum stream_verdict verdict;
	bool lacks_database; /* it does not exist, or accepts no connections */
} Reply;

/* Takes one message into account.  Returns false if that is an error. */
extern bool senders_take_message(Link *link, char type, StringInfo body, Reply *reply);
/* Reads through ReadyForQuery, and returns that type, or 0 after a failure.  "reply" may be NULL. */
extern char senders_read_reply(Link *link, Reply *reply);

/* ---- On the primary */

/* Another node has proved its identity, and logs in to stream, clone or probe.  Raises FATAL, or sets the session's role. */
extern void senders_admit(Port *port, uint32 node_id, const char *request);
/* Whether this process has admitted a present or future WAL voter, which may have WAL before a majority does (U30). */
extern bool senders_serves_voter(void);
/* Creates or restores the relay role in the background, at the start of a term and when its login has failed. */
extern void senders_repair_role(void);

/* For the steward: see ACTION_RECOUNT, ACTION_COUNT and ACTION_ISOLATE. */
extern void senders_close(void);
extern void senders_open(const struct control *control);
extern void senders_isolate(uint32 node_id);
/* Called repeatedly during a primary's shutdown.  Returns true once no sender would hold up the checkpoint for which a member waits. */
extern bool senders_prepare_shutdown(void);
/* Terminates the senders that are no longer admitted, and sets "senders" and "successor_lsn". */
extern void senders_tend(struct steward_facts *facts);
/* Returns the places of the members that have a sender. */
extern uint32 senders_places(const struct control *control);
/* Returns how far a quorum has ever acknowledged it, even if the voters have changed since. */
extern uint64 senders_majority_lsn(void);
/* Whether that covers the position. */
extern bool senders_had_quorum(uint64 lsn);

#endif /* PAXOSKV_PHYSICAL_SENDERS_H */
