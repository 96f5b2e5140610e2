/*
 * link.c - a secondary's connection to the primary's SQL port: a nonblocking socket, with or without TLS.
 */
#include "postgres.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <unistd.h>

#include "libpq/pqcomm.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "store/client/port.h"
#include "store/client/request.h"
#include "physical/link/link.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

#define TERM_POLL_MS 250
#define CANCEL_TIMEOUT_MS 5000
#define ABORT_TIMEOUT_MS 1000
#define KEEPALIVE_PROBES 3
/* Only the messages of a login are received one by one. */
#define MESSAGE_MAX (128 * 1024)

bool link_fail(Link *link, const char *format, ...)
{
	char text[1024];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	link->failure = pstrdup(text);
	return false;
}

bool link_term_has_ended(const Link *link)
{
	return pg_atomic_read_u64(&primary_board->term) != link->term;
}

static bool await(Link *link)
{
	if (link->await != NULL)
		return link->await(link);
	for (;;)
	{
		long left = request_time_left(link->deadline);
		int events;

		if (link_term_has_ended(link))
		{
			if (link->live_node == 0 || !term_node_is_live(link->live_node))
				return link_fail(link, "The primary has changed.");
			link->deadline = Min(link->deadline, clock_ms() + ABORT_TIMEOUT_MS);
		}
		if (left == 0)
			return link_fail(link, "That node did not answer.");
		events = WaitLatchOrSocket(MyLatch, link->awaited | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								   link->socket, Min(left, TERM_POLL_MS), compat_wait_event("PaxoskvRelay"));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		if ((events & link->awaited) != 0)
			return true;
	}
}

/* ---------------------------------------------------------------- bytes */

static ssize_t socket_result(Link *link, ssize_t result, int awaited)
{
	link->awaited = awaited;
	if (result > 0)
		return result;
	return result < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

static ssize_t ssl_result(Link *link, int result)
{
	int error = SSL_get_error(link->ssl, result);

	link->awaited = error == SSL_ERROR_WANT_WRITE ? WL_SOCKET_WRITEABLE : WL_SOCKET_READABLE;
	if (result > 0)
		return result;
	return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? 0 : -1;
}

ssize_t link_read(Link *link, char *bytes, size_t room)
{
	if (link->ssl == NULL)
		return socket_result(link, recv(link->socket, bytes, room, 0), WL_SOCKET_READABLE);
	ERR_clear_error();
	return ssl_result(link, SSL_read(link->ssl, bytes, (int) room));
}

ssize_t link_write(Link *link, const char *bytes, size_t length)
{
	if (link->ssl == NULL)
		return socket_result(link, send(link->socket, bytes, length, 0), WL_SOCKET_WRITEABLE);
	ERR_clear_error();
	return ssl_result(link, SSL_write(link->ssl, bytes, (int) length));
}

void link_end_writing(Link *link)
{
	if (link->ssl != NULL)
		(void) SSL_shutdown(link->ssl);
	(void) shutdown(link->socket, SHUT_WR);
}

static bool transfer_all(Link *link, char *bytes, size_t length, bool is_write)
{
	while (length > 0)
	{
		ssize_t n = is_write ? link_write(link, bytes, length) : link_read(link, bytes, length);

		if (n < 0)
			return link_fail(link, "That node closed the connection.");
		if (n == 0 && !await(link))
			return false;
		bytes += n;
		length -= n;
	}
	return true;
}

/* ---------------------------------------------------------------- messages */

void link_add_message(StringInfo messages, char type, const char *body, int length)
{
	if (type != 0)
		pq_sendbyte(messages, type);
	pq_sendint32(messages, length + 4);
	pq_sendbytes(messages, body, length);
}

bool link_send_bytes(Link *link, char *bytes, size_t length)
{
	return transfer_all(link, bytes, length, true);
}

bool link_send(Link *link, char type, const char *body, int length)
{
	StringInfoData message;

	initStringInfo(&message);
	link_add_message(&message, type, body, length);
	return link_send_bytes(link, message.data, message.len);
}

bool link_receive(Link *link, char *type, StringInfo body)
{
	char first;
	uint32 length;

	if (!transfer_all(link, &first, 1, false) || !transfer_all(link, (char *) &length, 4, false))
		return false;
	length = pg_ntoh32(length) - 4;
	if (length > MESSAGE_MAX)
		return link_fail(link, "The server at its address sent an invalid message.");
	initStringInfo(body);
	enlargeStringInfo(body, (int) length);
	body->len = (int) length;
	body->data[length] = '\0';
	if (!transfer_all(link, body->data, length, false))
		return false;
	*type = first;
	return true;
}

/* ---------------------------------------------------------------- noticing a lost peer */

static volatile pgsocket watched = PGINVALID_SOCKET;
static TimeoutId timer = MAX_TIMEOUTS;

static void set_option(pgsocket socket, int level, int name, int value)
{
	(void) setsockopt(socket, level, name, &value, sizeof(value));
}

/* TCP_USER_TIMEOUT would also end the session of a client that is slow to read a large result. */
void link_set_keepalives(pgsocket socket)
{
	int seconds = Max(2 * paxoskv_primary_timeout / 1000 / (KEEPALIVE_PROBES + 1), 1);

	set_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
	set_option(socket, IPPROTO_TCP, TCP_KEEPIDLE, seconds);
	set_option(socket, IPPROTO_TCP, TCP_KEEPINTVL, seconds);
	set_option(socket, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
	set_option(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, 0);
}

/* Runs in a signal handler.  Linux sends no keepalives while data is unacknowledged, but retransmits for a quarter of an hour. */
static void check_watched(void)
{
	struct tcp_info info;
	socklen_t length = sizeof(info);

	if (getsockopt(watched, IPPROTO_TCP, TCP_INFO, &info, &length) != 0)
		return;
	if (info.tcpi_state != TCP_CLOSE &&
		((info.tcpi_retransmits < 2 && info.tcpi_probes <= KEEPALIVE_PROBES) ||
		 info.tcpi_last_ack_recv < (uint32) Max(paxoskv_primary_timeout, 1000) * 3 / 2))
		return;
	(void) shutdown(watched, SHUT_RDWR);
	if (watched == MyProcPort->sock)
		ClientConnectionLost = InterruptPending = true;
}

void link_watch(pgsocket socket)
{
	int interval_ms;

	if (timer == MAX_TIMEOUTS)
		timer = RegisterTimeout(USER_TIMEOUT, check_watched);
	watched = socket;
	if (get_timeout_active(timer))
		return;
	interval_ms = Min(paxoskv_primary_timeout / 2, 1000);
	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), interval_ms), interval_ms);
}

void link_unwatch(void)
{
	watched = PGINVALID_SOCKET;
	if (timer != MAX_TIMEOUTS)
		disable_timeout(timer, false);
}

/* ---------------------------------------------------------------- connecting */

/* An overloaded server ignores an attempt, so these errors mean that the port is closed. */
static bool fail_to_connect(Link *link, int error)
{
	link->is_rejected = error == ECONNREFUSED || error == EHOSTUNREACH;
	return link_fail(link, "Could not connect: %s.", strerror(error));
}

bool link_connect(Link *link)
{
	int error = 0;
	socklen_t size = sizeof(error);

	link->ssl = NULL;
	link->is_rejected = false;
	link->socket = socket(link->address.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (link->socket == PGINVALID_SOCKET)
		return link_fail(link, "Could not create a socket: %m.");
	set_option(link->socket, IPPROTO_TCP, TCP_NODELAY, 1);
	link_set_keepalives(link->socket);
	if (connect(link->socket, (struct sockaddr *) &link->address.storage, link->address.length) != 0 &&
		errno != EINPROGRESS && errno != EINTR)
		return fail_to_connect(link, errno);
	link->awaited = WL_SOCKET_WRITEABLE;
	if (!await(link))
		return false;
	if (getsockopt(link->socket, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
		error = errno;
	return error == 0 || fail_to_connect(link, error);
}

static SSL *new_ssl(pgsocket socket)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());
	SSL *ssl = context != NULL ? SSL_new(context) : NULL;
	struct tls_options options;

	SSL_CTX_free(context);
	if (ssl == NULL || SSL_set_fd(ssl, socket) != 1)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	paxoskv_settings_tls(&options);
	(void) SSL_set_min_proto_version(ssl, strcmp(options.min_protocol, "TLSv1.3") == 0 ? TLS1_3_VERSION
																					   : TLS1_2_VERSION);
	(void) SSL_set_options(ssl, SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
	(void) SSL_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	return ssl;
}

bool link_request_tls(Link *link)
{
	uint32 request = pg_hton32(NEGOTIATE_SSL_CODE);
	char answer;

	if (!link_send(link, 0, (char *) &request, sizeof(request)) || !transfer_all(link, &answer, 1, false))
		return false;
	link->has_answered = true;
	if (answer != 'S')
		return answer == 'N' || link_fail(link, "The server at its address sent an invalid message.");
	link->ssl = new_ssl(link->socket);
	for (;;)
	{
		ssize_t result;
		const char *reason;

		ERR_clear_error();
		if ((result = ssl_result(link, SSL_connect(link->ssl))) > 0)
			return true;
		reason = ERR_reason_error_string(ERR_peek_error());
		if (result < 0)
			return link_fail(link, "The TLS handshake failed: %s.", reason ? reason : "connection closed");
		if (!await(link))
			return false;
	}
}

void link_close(Link *link)
{
	if (link->socket == watched)
		link_unwatch();
	SSL_free(link->ssl);
	link->ssl = NULL;
	if (link->socket != PGINVALID_SOCKET)
		(void) close(link->socket);
	link->socket = PGINVALID_SOCKET;
}

static void send_cancel(const Link *session, uint32 live_node, bool uses_tls, uint64 timeout_ms)
{
	Link link = {.term = session->term,
				 .deadline = clock_ms() + timeout_ms,
				 .live_node = live_node,
				 .address = session->address};
	StringInfoData request;
	char byte;

	initStringInfo(&request);
	pq_sendint32(&request, CANCEL_REQUEST_CODE);
	pq_sendbytes(&request, session->cancel_key, CANCEL_KEY_BYTES);
	/* The primary's only answer is to close the connection. */
	if (link_connect(&link) && (!uses_tls || link_request_tls(&link)) &&
		link_send(&link, 0, request.data, request.len))
		(void) transfer_all(&link, &byte, 1, false);
	else
		ereport(LOG,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("could not relay a cancel request to the primary"), errdetail("%s", link.failure)));
	link_close(&link);
}

/* A session can outlast its term: the caller of a transfer stays on the old primary until the new one serves. */
void link_cancel(const Link *session, uint32 node_id)
{
	send_cancel(session, node_id, session->ssl != NULL, CANCEL_TIMEOUT_MS);
}

/* After the reset, the primary cannot report the canceled statement's error, and so exits instead of reading the next one. */
void link_abort(Link *session)
{
	static const struct linger reset = {.l_onoff = 1};
	bool uses_tls = session->ssl != NULL;

	(void) setsockopt(session->socket, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
	link_close(session);
	if (!link_term_has_ended(session))
		send_cancel(session, 0, uses_tls, ABORT_TIMEOUT_MS);
}
