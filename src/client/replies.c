/*
 * replies.c - observes the protocol messages that a backend sends to its client.
 */
#include "postgres.h"

/* libpq-be.h would need the Kerberos headers, which the server's development package lacks.  Port has the same layout either way. */
#undef ENABLE_GSS
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "storage/sinval.h"

#include "pg_compat.h"
#include "client/replies.h"

static const PQcommMethods *next_methods = NULL;
static PQcommMethods methods;
static ReplyFilter reply_filter = NULL;
static ReplyListener reply_listener = NULL;
static ReplyGate reply_gate = NULL;

static int put_message(char type, const char *body, size_t length)
{
	StringInfo replacement = reply_filter != NULL ? reply_filter(type, body) : NULL;
	int result = 0;

	if (replacement != NULL)
	{
		body = replacement->data;
		length = (size_t) replacement->len;
	}
	if (reply_gate == NULL || reply_gate(type, body, length))
		result = next_methods->putmessage(type, body, length);
	if (reply_listener != NULL)
		reply_listener(type);
	return result;
}

static void install(void)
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
	install();
}

void replies_set_listener(ReplyListener listener)
{
	reply_listener = listener;
	install();
}

void replies_set_gate(ReplyGate gate)
{
	reply_gate = gate;
	install();
}

void replies_send(char type, const char *body, size_t length)
{
	(void) next_methods->putmessage(type, body, length);
}

/* ---------------------------------------------------------------- waiting for the client */

/* Whether bytes may have been read from the socket already.  There is no telling with GSSAPI encryption. */
static bool may_have_buffered_input(void)
{
#ifdef USE_OPENSSL
	if (MyProcPort->ssl_in_use && SSL_has_pending(MyProcPort->ssl))
		return true;
#endif
	return compat_has_buffered_input() || MyProcPort->gss != NULL;
}

/* As in secure_read() of an idle backend, where a cancel request means nothing. */
static void process_idle_interrupts(void)
{
	HOLD_CANCEL_INTERRUPTS();
	CHECK_FOR_INTERRUPTS();
	RESUME_CANCEL_INTERRUPTS();
	if (catchupInterruptPending)
		ProcessCatchupInterrupt();
}

bool replies_wait_for_client(void)
{
	WaitEvent event;

	if (pq_flush() != 0 || may_have_buffered_input())
		return true;
	process_idle_interrupts();
	ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
	(void) WaitEventSetWait(FeBeWaitSet, -1, &event, 1, WAIT_EVENT_CLIENT_READ);
	if ((event.events & WL_LATCH_SET) == 0)
		return true;
	ResetLatch(MyLatch);
	return false;
}
