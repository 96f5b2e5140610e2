/*
 * replies.c - observes the protocol messages that a backend sends to its client.
 */
#include "postgres.h"

#include <netinet/tcp.h>
#include <poll.h>
#include <unistd.h>

#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "storage/sinval.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/client/port.h"
#include "store/client/replies.h"
#include "store/shared/clock.h"

/* A type byte and a length. */
#define HEADER_BYTES 5
#define LAST_WORDS_MS 1000

static const PQcommMethods *next_methods = NULL;
static PQcommMethods methods;
static ReplyFilter reply_filter = NULL;
static ReplyFilter overriding_filter = NULL;
static ReplyGate reply_gate = NULL;
static ReplyGate tracker_gate = NULL;
static void (*tracker_after_ready)(void) = NULL;

/* How many bytes have gone into the send buffer since it was last seen to be empty. */
static size_t queued_bytes = 0;

static int queue_message(char type, const char *body, size_t length)
{
	queued_bytes = (next_methods->is_send_pending() ? queued_bytes : 0) + HEADER_BYTES + length;
	return next_methods->putmessage(type, body, length);
}

static int put_message(char type, const char *body, size_t length)
{
	StringInfo replacement = overriding_filter != NULL ? overriding_filter(type, body) : NULL;
	int result = 0;

	if (replacement == NULL && reply_filter != NULL)
		replacement = reply_filter(type, body);
	if (replacement != NULL)
	{
		body = replacement->data;
		length = (size_t) replacement->len;
	}
	if ((reply_gate == NULL || reply_gate(type, body, length)) &&
		(tracker_gate == NULL || tracker_gate(type, body, length)))
		result = queue_message(type, body, length);
	if (type == REPLY_READY_FOR_QUERY && tracker_after_ready != NULL)
		tracker_after_ready();
	return result;
}

int replies_flush(void)
{
	return next_methods->flush();
}

void replies_install(void)
{
	if (next_methods != NULL || MyProcPort == NULL)
		return;
	next_methods = PqCommMethods;
	methods = *next_methods;
	methods.putmessage = put_message;
	PqCommMethods = &methods;
}

void replies_set_filter(ReplyFilter filter)
{
	reply_filter = filter;
	replies_install();
}

void replies_set_override(ReplyFilter filter)
{
	overriding_filter = filter;
	replies_install();
}

void replies_set_gate(ReplyGate gate)
{
	reply_gate = gate;
	replies_install();
}

void replies_set_tracker(ReplyGate gate, void (*after_ready)(void), int (*flush)(void))
{
	tracker_gate = gate;
	tracker_after_ready = after_ready;
	replies_install();
	methods.flush = flush;
}

const char *reply_field(const char *body, char type)
{
	for (const char *field = body; *field != '\0'; field += strlen(field) + 1)
		if (*field == type)
			return field + 1;
	return "";
}

void reply_add_field(StringInfo body, char type, const char *value)
{
	appendStringInfoChar(body, type);
	appendBinaryStringInfo(body, value, (int) strlen(value) + 1);
}

StringInfo reply_make_error(const char *body, const char *sqlstate, const char *message, const char *detail,
							const char *hint)
{
	StringInfo error = makeStringInfo();

	reply_add_field(error, PG_DIAG_SEVERITY, reply_field(body, PG_DIAG_SEVERITY));
	reply_add_field(error, PG_DIAG_SEVERITY_NONLOCALIZED, reply_field(body, PG_DIAG_SEVERITY_NONLOCALIZED));
	reply_add_field(error, PG_DIAG_SQLSTATE, sqlstate);
	reply_add_field(error, PG_DIAG_MESSAGE_PRIMARY, message);
	reply_add_field(error, PG_DIAG_MESSAGE_DETAIL, detail);
	reply_add_field(error, PG_DIAG_MESSAGE_HINT, hint);
	appendStringInfoChar(error, '\0');
	return error;
}

void replies_send(char type, const char *body, size_t length)
{
	(void) queue_message(type, body, length);
}

/* ---------------------------------------------------------------- ending the connection */

/* The server's own callback logs. */
static void ignore_tls_event(const SSL *ssl, int type, int value)
{
}

/*
 * The server's functions report a failed send, so this uses none of them.  Its buffer is sent in the middle of a message only when it
 * overflows.  GSSAPI has no other way to encrypt, so such a client only sees the connection end.
 */
void replies_send_last(const char *messages, size_t length)
{
	SSL *ssl = port_ssl(MyProcPort);

	if (MyProc->wait_event_info != WAIT_EVENT_CLIENT_WRITE && next_methods != NULL &&
		(queued_bytes <= SEND_BUFFER_BYTES || !next_methods->is_send_pending()))
	{
		if (ssl != NULL)
		{
			SSL_set_info_callback(ssl, ignore_tls_event);
			(void) SSL_write(ssl, messages, (int) length);
		}
		else if (MyProcPort->gss == NULL)
			(void) send(MyProcPort->sock, messages, length, MSG_DONTWAIT | MSG_NOSIGNAL);
	}
	(void) shutdown(MyProcPort->sock, SHUT_WR);
}

/* A signal handler.  A termination is the only interrupt that ends a blocked send. */
static void stop_sending(void)
{
	if (!proc_exit_inprogress && MyProc->wait_event_info == WAIT_EVENT_CLIENT_WRITE)
		ProcDiePending = InterruptPending = true;
}

void replies_limit_last_error(const ErrorData *error)
{
	static bool is_limited = false;

	if (error->elevel != FATAL || is_limited || MyProcPort == NULL || MyProc == NULL)
		return;
	is_limited = true;
	enable_timeout_every(RegisterTimeout(USER_TIMEOUT, stop_sending),
						 TimestampTzPlusMilliseconds(GetCurrentTimestamp(), LAST_WORDS_MS), LAST_WORDS_MS);
}

/* ---------------------------------------------------------------- waiting for the client */

/* The buffer is private to the server, which only ever fills it from the socket of MyProcPort. */
void replies_unread(const char *bytes, size_t length)
{
	Port *client = MyProcPort;
	Port stand_in = {0};
	int ends[2];

	Assert(length <= UNREAD_BYTES_MAX);
	Assert(!compat_has_buffered_input());
	if (length == 0)
		return;
	if (socketpair(AF_UNIX, SOCK_DGRAM, 0, ends) != 0 ||
		send(ends[1], bytes, length, MSG_DONTWAIT) != (ssize_t) length)
		ereport(FATAL, (errcode_for_socket_access(), errmsg("could not buffer the client's input: %m")));
	stand_in.sock = ends[0];
	HOLD_INTERRUPTS();
	MyProcPort = &stand_in;
	pq_startmsgread();
	(void) pq_peekbyte();
	pq_endmsgread();
	MyProcPort = client;
	RESUME_INTERRUPTS();
	(void) close(ends[0]);
	(void) close(ends[1]);
}

/* With GSSAPI encryption, only a read can tell whether decrypted bytes are left. */
static pg_noinline bool read_ahead(void)
{
	char bytes[UNREAD_BYTES_MAX];
	ssize_t n;

	MyProcPort->noblock = true;
	n = secure_read(MyProcPort, bytes, sizeof(bytes));
	if (n > 0)
		replies_unread(bytes, (size_t) n);
	return n >= 0 || errno != EAGAIN;
}

static bool has_buffered_input(void)
{
#ifdef USE_OPENSSL
	if (MyProcPort->ssl_in_use && SSL_has_pending(MyProcPort->ssl))
		return true;
#endif
	return compat_has_buffered_input() || (MyProcPort->gss != NULL && read_ahead());
}

/* As in secure_read() of an idle backend, where a cancel request means nothing. */
static void process_idle_interrupts(void)
{
	HOLD_CANCEL_INTERRUPTS();
	CHECK_FOR_INTERRUPTS();
	if (catchupInterruptPending)
		ProcessCatchupInterrupt();
	if (IdleStatsUpdateTimeoutPending && !IsTransactionOrTransactionBlock())
	{
		IdleStatsUpdateTimeoutPending = false;
		(void) pgstat_report_stat(true);
	}
	RESUME_CANCEL_INTERRUPTS();
}

bool replies_wait_for_client(long timeout_ms)
{
	WaitEvent event;

	if (pq_flush() != 0 || has_buffered_input())
		return true;
	process_idle_interrupts();
	ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
	if (WaitEventSetWait(FeBeWaitSet, timeout_ms, &event, 1, WAIT_EVENT_CLIENT_READ) == 0)
		return false;
	if ((event.events & WL_LATCH_SET) == 0)
		return true;
	ResetLatch(MyLatch);
	return false;
}

bool replies_discard_input(void)
{
	StringInfoData message;
	int type;

	pq_startmsgread();
	type = pq_peekbyte();
	if (type != 'd' && type != 'c' && type != 'f' && type != 'H')
	{
		pq_endmsgread();
		return false;
	}
	initStringInfo(&message);
	if (pq_getbyte() == EOF || pq_getmessage(&message, PQ_LARGE_MESSAGE_LIMIT) != 0)
		proc_exit(0);
	pfree(message.data);
	return true;
}

bool replies_await_hangup(int timeout_ms)
{
	struct pollfd peer = {MyProcPort->sock, POLLRDHUP, 0};
	uint64 deadline = clock_ms() + (uint64) timeout_ms;
	struct tcp_info info;
	socklen_t length = sizeof(info);

	if (getsockopt(peer.fd, IPPROTO_TCP, TCP_INFO, &info, &length) != 0)
		return false;
	if (info.tcpi_state != TCP_ESTABLISHED)
		return info.tcpi_state == TCP_CLOSE_WAIT;
	(void) shutdown(peer.fd, SHUT_WR);
	for (uint64 now = clock_ms(); now < deadline; now = clock_ms())
		if (poll(&peer, 1, (int) (deadline - now)) > 0)
			return (peer.revents & POLLERR) == 0;
	return false;
}
