/*
 * replies.h - observes the protocol messages that a backend sends to its client.
 *
 * PostgreSQL has no hook for "the client has its answer", nor one that sees every error.  It does send all messages through
 * a table of functions that can be replaced, PqCommMethods.  Only sessions that use paxoskv replace it.
 */
#ifndef PAXOSKV_CLIENT_REPLIES_H
#define PAXOSKV_CLIENT_REPLIES_H

#include "postgres.h"

#include "lib/stringinfo.h"

/* Message types of the frontend/backend protocol. */
#define REPLY_COMMAND_COMPLETE 'C'
#define REPLY_EMPTY_QUERY 'I'
#define REPLY_ERROR 'E'
#define REPLY_FUNCTION_RESULT 'V'
#define REPLY_PORTAL_SUSPENDED 's'
#define REPLY_READY_FOR_QUERY 'Z'

/* Called before a message is sent.  Returns the body to send in its place, or NULL to leave it alone. */
typedef StringInfo (*ReplyFilter)(char type, const char *body);
/* Called after a message has been put into the send buffer. */
typedef void (*ReplyListener)(char type);

/* Called after the filter.  Returns false to drop the message, and may send others with replies_send(). */
typedef bool (*ReplyGate)(char type, const char *body, size_t length);

/* There is one of each.  They are never called in a process that has no client connection. */
extern void replies_set_filter(ReplyFilter filter);
extern void replies_set_listener(ReplyListener listener);
extern void replies_set_gate(ReplyGate gate);
/* Sets or removes a second filter, which goes first.  The other one does not see the messages that it replaces. */
extern void replies_set_override(ReplyFilter filter);
/* For a session that can move: a second gate after that one, what is called last after each ReadyForQuery, and a replacement of pq_flush(). */
extern void replies_set_tracker(ReplyGate gate, void (*after_ready)(void), int (*flush)(void));
/* The server's own pq_flush(), for that replacement. */
extern int replies_flush(void);
/* Sends a message that none of them sees. */
extern void replies_send(char type, const char *body, size_t length);
/* Likewise, but never waits, and then shuts the connection down. */
extern void replies_send_last(char type, const char *body, size_t length);
/* Empties the send buffer without sending it.  Returns false if the client may have a part of a message. */
extern bool replies_discard(void);

/*
 * For the listener, after ReadyForQuery: flushes it and sleeps as the idle server would.  False if the latch was set or the timeout has
 * passed; true if it is time to return to the server, usually because the client has sent something.
 */
extern bool replies_wait_for_client(long timeout_ms);
/*
 * After that: discards the next message and returns true if it is a Flush or the rest of a failed COPY.  The server would ignore it too, but
 * then wait for a request without returning to the caller.
 */
extern bool replies_discard_input(void);

/*
 * For a process that is exiting: ends the output, and returns whether the peer has closed its end of the TCP connection in time.  If the
 * connection has been reset or has timed out, nothing is known about the peer, and the result is false.
 */
extern bool replies_await_hangup(int timeout_ms);

/* The size of the server's receive buffer. */
#define UNREAD_BYTES_MAX 8192
/* Makes the server read these bytes next.  Its receive buffer must be empty. */
extern void replies_unread(const char *bytes, size_t length);

/* Returns a field of an ErrorResponse or NoticeResponse, or "". */
extern const char *reply_field(const char *body, char type);
extern void reply_add_field(StringInfo body, char type, const char *value);
/* Returns the body of an ErrorResponse with the severity of the given one. */
extern StringInfo reply_make_error(const char *body, const char *sqlstate, const char *message,
								   const char *detail, const char *hint);

#endif /* PAXOSKV_CLIENT_REPLIES_H */
