/*
 * link.h - a secondary's connection to the primary's SQL port.
 */
#ifndef PAXOSKV_PRIMARY_RELAY_LINK_H
#define PAXOSKV_PRIMARY_RELAY_LINK_H

#include "postgres.h"

#include <openssl/ssl.h>

#include "lib/stringinfo.h"

#include "libs/command/conversation.h"
#include "libs/transport/address.h"

#define CANCEL_KEY_BYTES 8

typedef struct Link
{
	uint64 term;      /* waits fail once this term has ended, */
	uint64 deadline;  /* or at this time, by clock_ms() */
	uint32 live_node; /* if set, waits briefly outlast the term while this node is live */
	/* If set, this replaces the waits above, for a process that has no session.  It waits for "awaited", or calls link_fail(). */
	bool (*await)(struct Link *link);
	struct socket_address address;
	pgsocket socket;
	SSL *ssl;    /* NULL for plaintext */
	int awaited; /* the socket event that the last read or write was blocked on */
	char cancel_key[CANCEL_KEY_BYTES];
	struct session_status status; /* at the end of the login */
	const char *failure;          /* why the last call returned false, as a sentence */
	const char *hint;             /* set with it if another attempt would fail too */
	bool is_full;                 /* the login found no free connection slot */
	bool is_rejected;  /* the port is closed, or the login has failed for a reason that will recur */
	bool has_answered; /* a process of the server has taken the connection */
} Link;

/* Sets link->failure, and returns false. */
extern bool link_fail(Link *link, const char *format, ...) pg_attribute_printf(2, 3);
extern bool link_term_has_ended(const Link *link);

/* Connects to link->address.  Call link_close() even after a failure. */
extern bool link_connect(Link *link);
/* Starts TLS if the server offers it; link->ssl tells.  The certificate is not verified: see proof.c. */
extern bool link_request_tls(Link *link);
extern void link_close(Link *link);

/*
 * For both ends.  Together these shut the socket down if the other machine acknowledges nothing for about twice
 * paxoskv.primary_timeout.  On the primary, that also interrupts a running statement, and so does a reset.
 */
extern void link_set_keepalives(pgsocket socket);
extern void link_watch(pgsocket socket);
extern void link_unwatch(void);

/* These never wait.  They return the number of bytes, 0 if the call would block, or -1 if the connection has ended. */
extern ssize_t link_read(Link *link, char *bytes, size_t room);
extern ssize_t link_write(Link *link, const char *bytes, size_t length);
extern void link_end_writing(Link *link);

/* Appends a message to a buffer. */
extern void link_add_message(StringInfo messages, char type, const char *body, int length);
/* These wait.  Type 0 sends a message without a type byte, such as the startup packet. */
extern bool link_send(Link *link, char type, const char *body, int length);
extern bool link_send_bytes(Link *link, char *bytes, size_t length);
extern bool link_receive(Link *link, char *type, StringInfo body);

/* Cancels the session's current statement, and waits until the primary has processed the request. */
extern void link_cancel(const Link *session, uint32 node_id);
/* Ends the session on the primary at once, with whatever it is running or has yet to read. */
extern void link_abort(Link *session);

#endif /* PAXOSKV_PRIMARY_RELAY_LINK_H */
