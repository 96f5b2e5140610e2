/*
 * replies.h - observes the protocol messages that a backend sends to its client.
 *
 * PostgreSQL has no hook for "the client has its answer", nor one that sees every error.  It does send all messages through
 * a table of functions that can be replaced, PqCommMethods.  Outside physical mode, only sessions that use paxoskv replace it.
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
/* Called after the filter.  Returns false to drop the message, and may send others with replies_send(). */
typedef bool (*ReplyGate)(char type, const char *body, size_t length);

/* There is one of each.  They are never called in a process that has no client connection. */
extern void replies_set_filter(ReplyFilter filter);
extern void replies_set_gate(ReplyGate gate);
/* Sets or removes a second filter, which goes first.  The other one does not see the messages that it replaces. */
extern void replies_set_override(ReplyFilter filter);
/* For a session that can move: a second gate after that one, what is called last after each ReadyForQuery, and a replacement of pq_flush(). */
extern void replies_set_tracker(ReplyGate gate, void (*after_ready)(void), int (*flush)(void));
/* The server's own pq_flush(), for that replacement. */
extern int replies_flush(void);
/* Sends a message that none of them sees. */
extern void replies_send(char type, const char *body, size_t length);
/* The setters call this.  replies_send_last() needs it from before the session's first reply. */
extern void replies_install(void);
/*
 * Sends complete messages in place of the buffered ones, unless the client may have a part of a message, and ends the output.  It never
 * waits or reports anything, so a signal handler may call it while the process is asleep.
 */
extern void replies_send_last(const char *messages, size_t length);
/* Called for each message that is logged.  Keeps a client that does not read its FATAL error from holding up the exit, and so a shutdown. */
extern void replies_limit_last_error(const ErrorData *error);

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

/* PQ_SEND_BUFFER_SIZE, which is private to the server. */
#define SEND_BUFFER_BYTES 8192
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
