/*
 * forward.c - copies bytes and cancel requests between a client and the primary, until the session or the term ends (M22).
 *
 * The two directions are independent, because a client may send a pipeline or COPY data without reading.  Each is read only when its
 * previous bytes have been written, so a slow reader slows down the writer.  command/conversation.c has the buffers.
 */
#include "postgres.h"

#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/sinval.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "store/client/port.h"
#include "store/client/request.h"
#include "physical/relay/forward.h"
#include "physical/relay/saved_state.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/restart_drain.h"

/* How long the backend may stay silent after its term has ended.  If its node is alive, it is about to say whether it has parked. */
#define LAST_REPLIES_MS 100
#define LAST_REPLIES_OF_LIVE_NODE_MS 1000

/* One of the two sockets, as a source. */
typedef struct Source
{
	bool is_readable; /* a read may succeed */
	bool has_ended;
} Source;

typedef struct Relay
{
	struct conversation *talk;
	Link *link;
	uint32 primary_id;
	bool ends_at_rest;
	Source up;   /* the client */
	Source down; /* the primary */
	bool client_has_left;
	WaitEventSet *events;
	int client_events; /* what "events" waits for on each socket */
	int primary_events;
	uint64 end_ms; /* by clock_ms(); 0 while the term lasts */
} Relay;

/* ---------------------------------------------------------------- copying */

/* A request that is only read after the term has ended is not in doubt. */
static char *request_room(Relay *relay)
{
	return relay->up.has_ended || link_term_has_ended(relay->link) ? NULL
																   : conversation_request_room(relay->talk);
}

/* Converts to the convention of link_read(). */
static ssize_t client_result(ssize_t n)
{
	if (n > 0)
		return n;
	return n < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

static size_t note_read(Source *source, ssize_t n)
{
	source->is_readable = false;
	source->has_ended = n < 0;
	return (size_t) Max(n, 0);
}

static void copy_up(Relay *relay)
{
	struct conversation *talk = relay->talk;
	char *room = relay->up.is_readable ? request_room(relay) : NULL;
	bool was_running = talk->request.has_begun;
	ssize_t n = 1;

	if (room != NULL)
	{
		MyProcPort->noblock = true;
		conversation_add_requests(
			talk, note_read(&relay->up, client_result(secure_read(MyProcPort, room, talk->host.read_bytes))));
		relay->client_has_left = relay->up.has_ended;
		if (relay->up.has_ended)
			link_end_writing(relay->link);
	}
	/* A cancel request must not hit a statement that the client sent after it. */
	if (QueryCancelPending)
	{
		QueryCancelPending = false;
		talk->request.is_canceled |= was_running;
		link_cancel(relay->link, relay->primary_id);
		/* Its waits have reset the latch, which may have been set for another reason. */
		SetLatch(MyLatch);
	}
	while (talk->up.sent < talk->up.end &&
		   (n = link_write(relay->link, talk->up.bytes + talk->up.sent, talk->up.end - talk->up.sent)) > 0)
		talk->up.sent += n;
	/* The primary's last messages may say why it has closed the connection. */
	if (n < 0)
	{
		talk->up.sent = talk->up.end;
		relay->up.has_ended = true;
	}
}

/* An error of this process must not land in the middle of a message. */
void forward_replies(struct conversation *talk)
{
	ssize_t n = 1;

	whereToSendOutput = DestNone;
	MyProcPort->noblock = true;
	while (talk->down.written < talk->down.released &&
		   (n = client_result(secure_write(MyProcPort, talk->down.bytes + talk->down.written,
										   talk->down.released - talk->down.written))) > 0)
		talk->down.written += n;
	if (n < 0)
		proc_exit(0);
	if (conversation_is_between_replies(talk))
		whereToSendOutput = DestRemote;
}

/* Returns false if the backend has been silent, and not because the client is slow to read. */
static bool copy_down(Relay *relay)
{
	char *room = conversation_reply_room(relay->talk);
	size_t n = 0;

	if (room != NULL && relay->down.is_readable)
		n = note_read(&relay->down, link_read(relay->link, room, relay->talk->host.read_bytes));
	if (n > 0)
		conversation_add_replies(relay->talk, n);
	forward_replies(relay->talk);
	return room == NULL || n > 0;
}

/* ---------------------------------------------------------------- waiting */

/* A socket cannot stay in a set without events, so the set is rebuilt.  That happens only under backpressure. */
static void update_events(Relay *relay)
{
	const struct conversation *talk = relay->talk;
	bool has_replies = talk->down.written < talk->down.released;
	int client =
		(request_room(relay) != NULL ? WL_SOCKET_READABLE : 0) | (has_replies ? WL_SOCKET_WRITEABLE : 0);
	int primary =
		(has_replies ? 0 : WL_SOCKET_READABLE) | (talk->up.sent < talk->up.end ? WL_SOCKET_WRITEABLE : 0);

	if (relay->events != NULL && client == relay->client_events && primary == relay->primary_events)
		return;
	if (relay->events != NULL)
		FreeWaitEventSet(relay->events);
	relay->client_events = client;
	relay->primary_events = primary;
	relay->events = compat_create_wait_event_set(4);
	AddWaitEventToSet(relay->events, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(relay->events, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	if (client != 0)
		AddWaitEventToSet(relay->events, client, MyProcPort->sock, NULL, &relay->up);
	if (primary != 0)
		AddWaitEventToSet(relay->events, primary, relay->link->socket, NULL, &relay->down);
}

static void wait_for_events(Relay *relay)
{
	long timeout = relay->end_ms != 0 ? request_time_left(relay->end_ms) : -1;
	WaitEvent events[4];
	int n;

	update_events(relay);
	if (QueryCancelPending || (relay->up.is_readable && (relay->client_events & WL_SOCKET_READABLE) != 0) ||
		(relay->down.is_readable && (relay->primary_events & WL_SOCKET_READABLE) != 0))
		return;
	n = WaitEventSetWait(relay->events, timeout, events, lengthof(events), compat_wait_event("PaxoskvRelay"));
	for (int i = 0; i < n; i++)
		if ((events[i].events & WL_SOCKET_READABLE) != 0)
			((Source *) events[i].user_data)->is_readable = true;
}

void forward_process_interrupts(void)
{
	MemoryContext context = CurrentMemoryContext;

	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	if (catchupInterruptPending)
		ProcessCatchupInterrupt();
	if (ConfigReloadPending)
	{
		ConfigReloadPending = false;
		ProcessConfigFile(PGC_SIGHUP);
	}
	MemoryContextSwitchTo(context);
}

/* ---------------------------------------------------------------- main loop */

static bool has_waited_for_last_replies(Relay *relay, bool is_active)
{
	bool can_move = relay->link->status.ticket != 0;

	if (!link_term_has_ended(relay->link))
		return false;
	if (relay->end_ms == 0 || (is_active && can_move))
		relay->end_ms =
			clock_ms() + (can_move && term_node_is_live(relay->primary_id) ? LAST_REPLIES_OF_LIVE_NODE_MS
																		   : LAST_REPLIES_MS);
	return clock_ms() >= relay->end_ms;
}

static ForwardEnd copy_until_end(Relay *relay, MemoryContext memory)
{
	for (;;)
	{
		bool is_active;
		int length;

		MemoryContextReset(memory);
		copy_up(relay);
		is_active = copy_down(relay);
		if (MyLatch->is_set || InterruptPending)
			forward_process_interrupts();
		if (relay->down.has_ended)
			return FORWARD_CLOSED;
		if (relay->talk->backend.is_parked || has_waited_for_last_replies(relay, is_active))
			return FORWARD_TERM_ENDED;
		if (relay->ends_at_rest && conversation_is_at_rest(relay->talk) &&
			saved_state_unnamed(&length) == NULL)
			return FORWARD_AT_REST;
		if (restart_is_draining() && relay->talk->transaction_status == 'I' &&
			!relay->talk->request.has_begun && conversation_is_between_replies(relay->talk))
			restart_drain_end_session();
		wait_for_events(relay);
	}
}

ForwardEnd forward_session(struct conversation *talk, Link *link, uint32 primary_id, bool ends_at_rest)
{
	MemoryContext memory =
		AllocSetContextCreate(CurrentMemoryContext, "paxoskv forwarding", ALLOCSET_SMALL_SIZES);
	MemoryContext context = MemoryContextSwitchTo(memory);
	/* TLS may hold the rest of a record, which the socket would not signal. */
	Relay relay = {.talk = talk,
				   .link = link,
				   .primary_id = primary_id,
				   .ends_at_rest = ends_at_rest,
				   .up.is_readable = true,
				   .down.is_readable = true};
	ForwardEnd end;

	link_watch(link->socket);
	SetLatch(MyLatch);
	end = copy_until_end(&relay, memory);
	if (relay.events != NULL)
		FreeWaitEventSet(relay.events);
	MemoryContextSwitchTo(context);
	MemoryContextDelete(memory);
	if (end == FORWARD_CLOSED)
		link_close(link);
	if (relay.client_has_left || talk->has_quit || (end == FORWARD_CLOSED && talk->backend.frame.type == 'E'))
		proc_exit(0);
	return end;
}
