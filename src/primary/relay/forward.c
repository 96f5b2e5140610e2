/*
 * forward.c - copies bytes and cancel requests between a client and the primary, until the session or the term ends (M22).
 *
 * The two directions are independent, because a client may send a pipeline or COPY data without reading.  Each has one buffer,
 * which is refilled only when it is empty, so a slow reader slows down the writer.  Messages are not interpreted.  Only their
 * boundaries are followed, so that an error of this process never lands in the middle of one.
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/sinval.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "client/request.h"
#include "primary/relay/forward.h"
#include "primary/relay/port.h"
#include "primary/relay/proof.h"
#include "shared/clock.h"
#include "shared/primary_board.h"

/* Larger than a TLS record or a GSSAPI packet, so that a read leaves nothing decrypted behind, unseen by the socket. */
#define BUFFER_BYTES (64 * 1024)
#define HEADER_BYTES 5
/* How long replies are still forwarded after the term has ended.  One of them may acknowledge a commit. */
#define LAST_REPLIES_MS 100

/* One direction. */
typedef struct Stream
{
	bool is_readable; /* a read may succeed */
	bool has_ended;
	char type;            /* of the last message that has begun */
	int header_bytes;     /* how much of its header has been read; 0 once it is complete */
	uint32 length;        /* of that message, as far as the header has been read */
	uint32 missing_bytes; /* of its body */
	size_t begin;         /* of the bytes that are still to be written */
	size_t end;
	StringInfo report; /* the body of a RELAY_MESSAGE so far; NULL if the stream has none */
	char bytes[BUFFER_BYTES];
} Stream;

typedef struct Relay
{
	Link *link;
	Stream up;   /* from the client */
	Stream down; /* from the primary */
	bool client_has_left;
	WaitEventSet *events;
	int client_events; /* what "events" waits for on each socket */
	int primary_events;
	uint64 end_ms; /* by clock_ms(); 0 while the term lasts */
} Relay;

/* ---------------------------------------------------------------- streams */

static bool is_empty(const Stream *stream)
{
	return stream->begin == stream->end;
}

static bool wants_input(const Stream *stream)
{
	return is_empty(stream) && !stream->has_ended;
}

static bool can_read(const Stream *stream)
{
	return stream->is_readable && wants_input(stream);
}

static bool is_between_messages(const Stream *stream)
{
	return is_empty(stream) && stream->header_bytes == 0 && stream->missing_bytes == 0;
}

/* As settings of the session, these survive a reload of this node's configuration. */
static void take_report(StringInfo report)
{
	static const char *const names[] = {"tcp_keepalives_idle", "tcp_keepalives_interval",
										"tcp_keepalives_count", "tcp_user_timeout"};

	if (pq_getmsgbyte(report) == REPORT_TCP_SETTINGS)
		for (int i = 0; i < (int) lengthof(names); i++)
			SetConfigOption(names[i], psprintf("%u", pq_getmsgint(report, 4)), PGC_USERSET, PGC_S_SESSION);
	resetStringInfo(report);
}

static void follow_header(Stream *stream, char byte)
{
	if (stream->header_bytes == 0)
		stream->type = byte;
	else
		stream->length = stream->length << 8 | (uint8) byte;
	stream->header_bytes = (stream->header_bytes + 1) % HEADER_BYTES;
	if (stream->header_bytes == 0)
		stream->missing_bytes = stream->length - 4;
}

/* Also takes the primary's reports out of the stream. */
static void follow_messages(Stream *stream)
{
	size_t kept = 0;

	for (size_t at = 0, n; at < stream->end; at += n)
	{
		size_t body = Min(stream->missing_bytes, stream->end - at);

		n = Max(body, 1);
		stream->missing_bytes -= body;
		if (body == 0)
			follow_header(stream, stream->bytes[at]);
		if (stream->report == NULL || stream->type != RELAY_MESSAGE)
		{
			if (kept != at)
				memmove(stream->bytes + kept, stream->bytes + at, n);
			kept += n;
			continue;
		}
		appendBinaryStringInfo(stream->report, stream->bytes + at, (int) body);
		if (body > 0 && stream->missing_bytes == 0)
			take_report(stream->report);
	}
	stream->end = kept;
}

/* Takes the result of a read, by the convention of link_read(). */
static void fill(Stream *stream, ssize_t n)
{
	stream->is_readable = false;
	stream->has_ended = n < 0;
	stream->begin = 0;
	stream->end = Max(n, 0);
	follow_messages(stream);
}

/* ---------------------------------------------------------------- copying */

static ssize_t client_result(ssize_t n)
{
	if (n > 0)
		return n;
	return n < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

/* A client may have sent its first query right after its password. */
static void take_buffered_input(Stream *up)
{
	ssize_t n = 0;

	pq_startmsgread();
	while (n < BUFFER_BYTES && compat_has_buffered_input())
		up->bytes[n++] = (char) pq_getbyte();
	pq_endmsgread();
	fill(up, n);
}

static void copy_up(Relay *relay)
{
	Stream *up = &relay->up;
	ssize_t n = 1;

	if (can_read(up))
	{
		fill(up, client_result(secure_read(MyProcPort, up->bytes, BUFFER_BYTES)));
		relay->client_has_left = up->has_ended;
		if (up->has_ended)
			link_end_writing(relay->link);
	}
	/* A cancel request must not hit a statement that the client sent after it. */
	if (QueryCancelPending)
	{
		QueryCancelPending = false;
		link_cancel(relay->link);
		/* Its waits have reset the latch, which may have been set for another reason. */
		SetLatch(MyLatch);
	}
	while (!is_empty(up) && (n = link_write(relay->link, up->bytes + up->begin, up->end - up->begin)) > 0)
		up->begin += n;
	/* The primary's last messages may say why it has closed the connection. */
	if (n < 0)
	{
		up->begin = up->end;
		up->has_ended = true;
	}
}

static void copy_down(Relay *relay)
{
	Stream *down = &relay->down;
	ssize_t n = 1;

	if (can_read(down))
		fill(down, link_read(relay->link, down->bytes, BUFFER_BYTES));
	while (!is_empty(down) && (n = client_result(secure_write(MyProcPort, down->bytes + down->begin,
															  down->end - down->begin))) > 0)
		down->begin += n;
	if (n < 0)
		proc_exit(0);
}

/* ---------------------------------------------------------------- waiting */

static int socket_events(const Stream *from, const Stream *to)
{
	return (wants_input(from) ? WL_SOCKET_READABLE : 0) | (is_empty(to) ? 0 : WL_SOCKET_WRITEABLE);
}

/* A socket cannot stay in a set without events, so the set is rebuilt.  That happens only under backpressure. */
static void update_events(Relay *relay)
{
	int client = socket_events(&relay->up, &relay->down);
	int primary = socket_events(&relay->down, &relay->up);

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
	n = WaitEventSetWait(relay->events, timeout, events, lengthof(events), compat_wait_event("PaxoskvRelay"));
	for (int i = 0; i < n; i++)
		if ((events[i].events & WL_SOCKET_READABLE) != 0)
			((Stream *) events[i].user_data)->is_readable = true;
}

/* Waiting for the term is registered last, because an interrupt may use another condition variable and cancel it. */
static void process_interrupts(void)
{
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	if (catchupInterruptPending)
		ProcessCatchupInterrupt();
	if (ConfigReloadPending)
	{
		ConfigReloadPending = false;
		ProcessConfigFile(PGC_SIGHUP);
	}
	ConditionVariablePrepareToSleep(&primary_board->new_term_cv);
}

/* ---------------------------------------------------------------- main loop */

pg_noreturn static void end_session(const Relay *relay)
{
	bool was_expected = relay->client_has_left || relay->up.type == 'X' || relay->down.type == 'E';

	if (relay->down.has_ended && was_expected)
		proc_exit(0);
	if (relay->down.has_ended)
		ereport(FATAL, (errcode(ERRCODE_CONNECTION_FAILURE),
						errmsg("terminating connection because the connection to the primary was lost"),
						errdetail("If a commit was in progress, its outcome is unknown."),
						errhint("Reconnect to any node.")));
	ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN),
					errmsg("terminating connection because the primary has changed"),
					errdetail("If a commit was in progress, its outcome is unknown."),
					errhint("Reconnect to any node.")));
}

/* M33: pg_terminate_backend() and a shutdown of this node end the whole session. */
static void abort_at_exit(int code, Datum argument)
{
	Relay *relay = (Relay *) DatumGetPointer(argument);

	if (!relay->down.has_ended)
		link_abort(relay->link);
}

void forward_session(Link *link)
{
	Relay *relay = MemoryContextAllocZero(TopMemoryContext, sizeof(Relay));
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "paxoskv relay", ALLOCSET_SMALL_SIZES);

	relay->link = link;
	MemoryContextSwitchTo(TopMemoryContext);
	relay->down.report = makeStringInfo();
	before_shmem_exit(abort_at_exit, PointerGetDatum(relay));
	link_watch(link->socket);
	/* Cancel requests are meant for the primary. */
	HOLD_CANCEL_INTERRUPTS();
	if (pq_flush() != 0)
		proc_exit(0);
	take_buffered_input(&relay->up);
	/* TLS may hold the rest of a record, which the socket would not signal. */
	relay->up.is_readable = relay->down.is_readable = true;
	SetLatch(MyLatch);
	for (;;)
	{
		MemoryContextReset(context);
		MemoryContextSwitchTo(context);
		whereToSendOutput = DestNone;
		MyProcPort->noblock = true;
		copy_up(relay);
		copy_down(relay);
		if (is_between_messages(&relay->down))
			whereToSendOutput = DestRemote;
		if (MyLatch->is_set || InterruptPending)
			process_interrupts();
		if (relay->end_ms == 0 && link_term_has_ended(link))
			relay->end_ms = clock_ms() + LAST_REPLIES_MS;
		if (relay->down.has_ended || (relay->end_ms != 0 && clock_ms() >= relay->end_ms))
			end_session(relay);
		if (!QueryCancelPending && !can_read(&relay->up) && !can_read(&relay->down))
			wait_for_events(relay);
	}
}
