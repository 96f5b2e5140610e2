/*
 * receiver.c - the WAL receiver's connection to the primary, and the fence.
 *
 * PostgreSQL's WAL receiver reaches its primary through a table of functions, which we replace in that process.  Our connection uses the
 * cluster's credentials, and waits until the steward names a primary.  The startup process launches a receiver only when it has replayed
 * all that pg_wal holds.  So one that is parked there proves both that nothing is being acknowledged, and that replay has ended.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/walreceiver.h"
#include "utils/guc_tables.h"
#include "storage/ipc.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "base/host_port.h"
#include "base/log_limit.h"
#include "base/physical_files.h"
#include "pg_compat.h"
#include "physical/board.h"
#include "physical/fetch.h"
#include "physical/node_file.h"
#include "physical/receiver.h"
#include "physical/repository.h"
#include "physical/senders.h"
#include "physical/slots.h"
#include "physical/stored_wal.h"
#include "physical/subscriptions.h"
#include "physical/timelines.h"
#include "physical/term/term.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define RETRY_MIN_MS 10
#define RETRY_MAX_MS 1000
/* A type byte and a length. */
#define HEADER_BYTES 5
#define READ_BYTES (256 * 1024)
/* The messages of the streaming replication protocol.  The last byte of a keepalive or a status update asks for the other. */
#define COPY_BOTH 'W'
#define KEEPALIVE 'k'
#define WAL_END_OFFSET 1
#define FLUSHED_OFFSET 9
#define FEEDBACK 'h'
#define CATALOG_XMIN_OFFSET 17

struct WalReceiverConn
{
	Link link;
	MemoryContext memory; /* of the login */
	bool is_storing;
	const struct control *control;
	uint64 n_fences;
	Reply reply;
	struct wal_position start; /* of the current stream: its timeline, and how far replay had come */
	uint64 n_asked;            /* how many keepalives this stream has asked for */
	uint64 n_answered;
	uint64 ping;          /* the one in flight, or 0 */
	uint64 ping_position; /* the value of n_asked that was its request */
	StringInfoData input; /* its cursor is at the next message */
	bool is_drained;      /* the last read has emptied the socket */
};

static WalReceiverConn connection;
static walrcv_connect_fn next_connect;

#define board (&physical_board->receiver)

static XLogRecPtr get_lsn(const char *bytes)
{
	uint64 lsn;

	memcpy(&lsn, bytes, sizeof(lsn));
	return pg_ntoh64(lsn);
}

/* ---------------------------------------------------------------- connecting */

bool receiver_is_fenced(void)
{
	bool fenced;

	ProcessWalRcvInterrupts();
	SpinLockAcquire(&board->mutex);
	fenced = board->n_fences != connection.n_fences;
	SpinLockRelease(&board->mutex);
	return fenced;
}

bool receiver_await_socket(int awaited, long ms)
{
	int events = WaitLatchOrSocket(MyLatch, awaited | WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								   connection.link.socket, ms, WAIT_EVENT_LIBPQWALRECEIVER_RECEIVE);

	ResetLatch(MyLatch);
	return (events & awaited) != 0;
}

static bool await(Link *link)
{
	while (!receiver_is_fenced())
		if (receiver_await_socket(link->awaited, RETRY_MAX_MS))
			return true;
	return link_fail(link, "That node did not answer.");
}

void receiver_pause(long ms)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms,
					 WAIT_EVENT_WAL_RECEIVER_WAIT_START);
	ResetLatch(MyLatch);
	ProcessWalRcvInterrupts();
}

/* A permit is good for one connection, because the position in it is out of date once WAL has arrived. */
static Permit park(void)
{
	for (;;)
	{
		Permit permit;
		bool was_parked;

		SpinLockAcquire(&board->mutex);
		permit = board->permit;
		board->permit.term = 0;
		was_parked = board->is_parked;
		board->is_parked = permit.term == 0;
		connection.n_fences = board->n_fences;
		SpinLockRelease(&board->mutex);
		if (permit.term != 0)
			return permit;
		if (!was_parked)
			primary_wake_steward();
		receiver_pause(RETRY_MAX_MS);
	}
}

static void report_failure(void)
{
	static struct log_limit failures;
	const Link *link = &connection.link;

	SpinLockAcquire(&board->mutex);
	if (!connection.is_storing)
	{
		board->verdict = connection.reply.verdict;
		board->verdict_term = connection.control->term;
	}
	else if (connection.reply.verdict == VERDICT_TOO_OLD)
		board->too_old_term = connection.control->term;
	SpinLockRelease(&board->mutex);
	primary_set_trouble(psprintf("This node could not stream WAL from node %u. %s",
								 connection.control->primary_id, link->failure));
	if (connection.reply.verdict != VERDICT_NONE || log_limit_pass(&failures, clock_ms(), NULL))
		ereport(
			LOG,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 errmsg("paxoskv could not stream WAL from the primary, node %u", connection.control->primary_id),
			 errdetail_internal("%s", link->failure), link->hint != NULL ? errhint("%s", link->hint) : 0));
}

/* Keeps trying until it has logged in, the primary has refused its WAL, or the steward has fenced it. */
static bool log_in(Permit permit)
{
	for (long pause_ms = RETRY_MIN_MS; !receiver_is_fenced(); pause_ms = Min(2 * pause_ms, RETRY_MAX_MS))
	{
		MemoryContextSwitchTo(connection.memory);
		MemoryContextReset(connection.memory);
		connection.control = physical_read_control();
		connection.link = (Link){.await = await};
		connection.reply = (Reply){0};
		if (connection.control->term != permit.term)
			return false;
		if (senders_dial(&connection.link, connection.control, &permit.reach, NULL, true) &&
			senders_read_reply(&connection.link, &connection.reply) != 0)
			return true;
		link_close(&connection.link);
		report_failure();
		if (connection.reply.verdict != VERDICT_NONE)
			return false;
		for (uint64 due = clock_ms() + (uint64) pause_ms;
			 request_time_left(due) > 0 && !receiver_is_fenced();)
			receiver_pause(request_time_left(due));
	}
	return false;
}

/* The startup process launches another receiver. */
void receiver_fail(void)
{
	if (!receiver_is_fenced())
		report_failure();
	/* No verdict keeps the next one from asking again at once. */
	for (uint64 due = clock_ms() + RETRY_MAX_MS; connection.is_storing &&
												 connection.reply.verdict != VERDICT_NONE &&
												 request_time_left(due) > 0 && !receiver_is_fenced();)
		receiver_pause(request_time_left(due));
	proc_exit(0);
}

void receiver_log_in(Permit permit)
{
	if (connection.is_storing)
		link_close(&connection.link);
	connection.is_storing = true;
	connection.is_drained = false;
	resetStringInfo(&connection.input);
	permit.reach = (struct wal_position){(uint32) permit.term, 0};
	if (!log_in(permit))
		proc_exit(0);
}

static char *describe_connection(WalReceiverConn *unused)
{
	return psprintf("paxoskv node %u", connection.control->primary_id);
}

static void describe_sender(WalReceiverConn *unused, char **host, int *port)
{
	const struct control *control = connection.control;
	struct host_port address =
		host_port_parse(control->nodes[control_place(control, control->primary_id)].report.address);

	*host = pnstrdup(address.host, address.host_length);
	*port = port_parse(address.port);
}

/* ---------------------------------------------------------------- reading */

/*
 * Returns false if the caller has to wait for the socket.  After a short read it does so without trying again, which saves a system call
 * for each commit.  With TLS, a short read only means that a record has ended.
 */
static bool read_more(void)
{
	StringInfo input = &connection.input;
	ssize_t n;

	if (connection.is_drained)
		return connection.is_drained = false;
	input->len -= input->cursor;
	memmove(input->data, input->data + input->cursor, (size_t) input->len);
	input->cursor = 0;
	enlargeStringInfo(input, READ_BYTES);
	n = link_read(&connection.link, input->data + input->len, READ_BYTES);
	if (n < 0 && !link_fail(&connection.link, "That node closed the connection."))
		receiver_fail();
	input->len += (int) n;
	connection.is_drained = n > 0 && n < READ_BYTES && connection.link.ssl == NULL;
	return n > 0;
}

/* Returns the type of the next message, or 0 if that has not arrived completely.  The body is valid until the next call. */
static char read_message(StringInfo body)
{
	StringInfo input = &connection.input;

	do
	{
		char *message = input->data + input->cursor;
		int available = input->len - input->cursor - HEADER_BYTES;
		uint32 length;

		if (available < 0)
			continue;
		memcpy(&length, message + 1, sizeof(length));
		if ((length = pg_ntoh32(length) - sizeof(length)) > (uint32) available)
			continue;
		*body = (StringInfoData){.data = message + HEADER_BYTES, .len = (int) length};
		input->cursor += HEADER_BYTES + (int) length;
		return message[0];
	} while (read_more());
	return 0;
}

/* ---------------------------------------------------------------- commands */

/* *type is the message that has ended the reply. */
static List *read_values(char *type)
{
	List *values = NIL;
	StringInfoData body;

	connection.reply = (Reply){.values = &values};
	while ((*type = read_message(&body)) != REPLY_READY_FOR_QUERY && *type != COPY_BOTH)
		if (*type == 0 ? !await(&connection.link)
					   : !senders_take_message(&connection.link, *type, &body, &connection.reply))
			receiver_fail();
	connection.reply.values = NULL;
	return values;
}

static List *run_command(const char *command, char *type)
{
	if (!link_send(&connection.link, 'Q', command, (int) strlen(command) + 1))
		receiver_fail();
	return read_values(type);
}

List *receiver_query(const char *command)
{
	char type;
	List *values = run_command(command, &type);

	if (values == NIL)
		elog(ERROR, "the primary has sent no result for \"%s\"", command);
	return values;
}

void receiver_note_progress(void)
{
	uint64 now_ms = boot_clock_ms();

	SpinLockAcquire(&board->mutex);
	board->received_ms = now_ms;
	SpinLockRelease(&board->mutex);
}

/* Returns NULL if that timeline ends there. */
Link *receiver_start_stream(XLogRecPtr start, TimeLineID timeline)
{
	char type;

	(void) run_command(psprintf("START_REPLICATION %X/%X TIMELINE %u", LSN_FORMAT_ARGS(start), timeline),
					   &type);
	receiver_note_progress();
	SpinLockAcquire(&board->mutex);
	board->is_streaming = true;
	board->is_storing = connection.is_storing;
	SpinLockRelease(&board->mutex);
	primary_set_trouble("");
	return type != REPLY_READY_FOR_QUERY ? &connection.link : NULL;
}

/* The primary has admitted this node to the term, so it has the cluster's data, and writes on the term's timeline. */
static char *identify_system(WalReceiverConn *unused, TimeLineID *timeline)
{
	*timeline = (TimeLineID) connection.control->term;
	return psprintf(UINT64_FORMAT, connection.control->system_id);
}

/* A primary that was cloned has only its own history file, but that contains those of its ancestors. */
static void read_history(WalReceiverConn *unused, TimeLineID timeline, char **name, char **content,
						 int *length)
{
	*content = llast(receiver_query(psprintf("TIMELINE_HISTORY " UINT64_FORMAT, connection.control->term)));
	if (timeline != connection.control->term)
		*content = timelines_derive_history(*content, timeline);
	*length = (int) strlen(*content);
	*name = palloc(MAXFNAMELEN);
	TLHistoryFileName(*name, timeline);
}

/*
 * If replay is waiting for the rest of a record, it asks for the segment of that rest.  But a new timeline overwrites the record, and
 * PostgreSQL would panic for lack of that timeline's first segment.
 */
static bool start_streaming(WalReceiverConn *unused, const WalRcvStreamOptions *options)
{
	XLogRecPtr replayed = GetXLogReplayRecPtr(NULL);
	XLogRecPtr start =
		replayed != InvalidXLogRecPtr
			? Min(options->startpoint, replayed - XLogSegmentOffset(replayed, wal_segment_size))
			: options->startpoint;

	connection.start = (struct wal_position){options->proto.physical.startpointTLI, replayed};
	connection.n_asked = connection.n_answered = connection.ping = 0;
	return receiver_start_stream(start, connection.start.timeline) != NULL;
}

/* Naming the newest timeline makes the receiver fetch all history files at once. */
static void end_streaming(WalReceiverConn *unused, TimeLineID *next)
{
	char type;

	if (!link_send(&connection.link, 'c', "", 0))
		receiver_fail();
	(void) read_values(&type);
	*next = (TimeLineID) connection.control->term;
}

static void disconnect(WalReceiverConn *unused)
{
	link_close(&connection.link);
}

/* ---------------------------------------------------------------- the stream */

/* U42: a keepalive that does not itself ask for a reply answers a request, and the sender answers those in order. */
static void note_message(const StringInfoData *message)
{
	bool is_answer = message->len > WAL_END_OFFSET + (int) sizeof(XLogRecPtr) &&
					 message->data[0] == KEEPALIVE && message->data[message->len - 1] == 0;
	bool is_pong = is_answer && ++connection.n_answered >= connection.ping_position && connection.ping != 0;
	uint64 now_ms = boot_clock_ms();
	bool has_next;

	SpinLockAcquire(&board->mutex);
	if (message->len > 0 && message->data[0] == WAL_DATA)
		board->received_ms = now_ms;
	if (is_pong)
		board->pong =
			(Pong){connection.ping, connection.control->term, get_lsn(message->data + WAL_END_OFFSET)};
	has_next = board->pings_asked > board->pong.ping;
	SpinLockRelease(&board->mutex);
	if (!is_pong)
		return;
	connection.ping = 0;
	physical_wake_round();
	if (has_next)
		WalRcvForceReply();
}

/* Replay has the receiver send a status update whenever it runs out of WAL, which a round may be waiting for. */
static void add_ping(char *asks_for_keepalive)
{
	ReceiverBoard copy;

	SpinLockAcquire(&board->mutex);
	copy = *board;
	SpinLockRelease(&board->mutex);
	if (connection.ping == 0 && copy.pings_asked > copy.pong.ping)
	{
		*asks_for_keepalive = 1;
		connection.ping = copy.pings_asked;
		connection.ping_position = connection.n_asked + 1;
	}
	else if (connection.ping == 0 && GetXLogReplayRecPtr(NULL) >= copy.pong.lsn)
		physical_wake_round();
	connection.n_asked += *asks_for_keepalive != 0;
}

/*
 * U44: without feedback, pruning on the primary makes replay wait for readers, and they in turn wait for replay.  It costs the primary some dead
 * rows, so it is the default only once there are readers.  The receiver sends feedback at once after a reload.
 */
static void follow_readers(void)
{
	static const struct config_generic *setting = NULL;
	bool is_wanted = clock_ms() < pg_atomic_read_u64(&physical_board->feedback_until_ms);

	if (setting == NULL)
		setting = setting_find("hot_standby_feedback");
	if (is_wanted == hot_standby_feedback || setting->source > PGC_S_DYNAMIC_DEFAULT)
		return;
	SetConfigOption(setting->name, is_wanted ? "on" : "off", PGC_SIGHUP, PGC_S_DYNAMIC_DEFAULT);
	ConfigReloadPending = true;
	SetLatch(MyLatch);
}

char receiver_read_stream(StringInfo body)
{
	char type;

	if (receiver_is_fenced())
		proc_exit(0);
	while ((type = read_message(body)) != 0 && type != 'd' && type != 'c')
	{
		/* The primary ends the stream this way when it shuts down. */
		if (type == REPLY_COMMAND_COMPLETE)
			proc_exit(0);
		if (!senders_take_message(&connection.link, type, body, &connection.reply))
			receiver_fail();
	}
	return type;
}

static int receive(WalReceiverConn *unused, char **bytes, pgsocket *socket)
{
	StringInfoData body;
	char type;

	*socket = connection.link.socket;
	follow_readers();
	if ((type = receiver_read_stream(&body)) != 'd')
		return type == 0 ? 0 : -1;
	note_message(&body);
	*bytes = body.data;
	return body.len;
}

/* U17: a sender breaks off only at the end of a record or of a page, so any other position is one at which replay can end. */
static void send_message(WalReceiverConn *unused, const char *bytes, int length)
{
	char message[64] = {'d'};
	uint32 header = pg_hton32(length + sizeof(header));

	if (HEADER_BYTES + length > (int) sizeof(message))
		elog(ERROR, "unexpected message of %d bytes for the primary", length);
	memcpy(message + 1, &header, sizeof(header));
	memcpy(message + HEADER_BYTES, bytes, length);
	if (bytes[0] == FEEDBACK)
		slots_divert_feedback(message + HEADER_BYTES + CATALOG_XMIN_OFFSET, connection.control->primary_id);
	if (bytes[0] == STATUS_UPDATE)
	{
		XLogRecPtr flushed = get_lsn(bytes + FLUSHED_OFFSET);

		if (flushed > connection.start.lsn && flushed % XLOG_BLCKSZ != 0)
		{
			node_file_note((struct wal_position){connection.start.timeline, flushed});
			stored_wal_drop_behind((struct wal_position){connection.start.timeline, flushed});
			repository_note_streaming();
		}
		add_ping(&message[HEADER_BYTES + length - 1]);
	}
	/* An exiting receiver must not wait for anything. */
	if (!proc_exit_inprogress && !link_send_bytes(&connection.link, message, HEADER_BYTES + length))
		receiver_fail();
}

/* ---------------------------------------------------------------- taking over the receiver */

static void detach(int code, Datum argument)
{
	SpinLockAcquire(&board->mutex);
	board->procno = NO_PROC;
	board->is_parked = board->is_streaming = board->is_storing = false;
	SpinLockRelease(&board->mutex);
}

static void refuse_unknown_call(void)
{
	ereport(FATAL, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("paxoskv cannot run physical mode on this version of PostgreSQL"),
					errdetail("The WAL receiver has called a function that paxoskv does not provide.")));
}

/* Only a permit to follow leads back to PostgreSQL's own code. */
static void obey_permits(void)
{
	struct wal_position replayed;

	stored_wal_find_end();
	replayed.lsn = GetXLogReplayRecPtr(&replayed.timeline);
	if (node_file_role() != ROLE_WITHOUT_DATA && access(REPLACE_SIGNAL_FILE, F_OK) != 0 &&
		!node_file->is_disowned)
		stored_wal_drop_behind(replayed);
	for (;;)
	{
		Permit permit = park();

		if (permit.action == ACTION_STORE)
			stored_wal_receive(permit);
		if (permit.action == ACTION_FETCH)
			fetch_wal(permit);
		if (log_in(permit))
			return;
	}
}

/* The workers of subscriptions use the same table. */
static WalReceiverConn *connect_to_primary(const char *conninfo, COMPAT_CONNECT_PARAMETERS, const char *name,
										   char **error)
{
	static WalReceiverFunctionsType functions = {.walrcv_get_conninfo = describe_connection,
												 .walrcv_get_senderinfo = describe_sender,
												 .walrcv_identify_system = identify_system,
												 .walrcv_readtimelinehistoryfile = read_history,
												 .walrcv_startstreaming = start_streaming,
												 .walrcv_endstreaming = end_streaming,
												 .walrcv_receive = receive,
												 .walrcv_send = send_message,
												 .walrcv_disconnect = disconnect};

	if (MyBackendType != B_WAL_RECEIVER)
		return next_connect(conninfo, COMPAT_CONNECT_ARGUMENTS, name, error);
	for (void (**entry)(void) = (void (**)(void)) & functions; (char *) entry < (char *) (&functions + 1);
		 entry++)
		if (*entry == NULL)
			*entry = refuse_unknown_call;
	WalReceiverFunctions = &functions;
	SetConfigOption("wal_receiver_timeout", MEMBER_TIMEOUT, PGC_SIGHUP, PGC_S_OVERRIDE);
	before_shmem_exit(detach, (Datum) 0);
	SpinLockAcquire(&board->mutex);
	board->procno = compat_my_procno();
	SpinLockRelease(&board->mutex);
	initStringInfo(&connection.input);
	connection.memory =
		AllocSetContextCreate(TopMemoryContext, "paxoskv WAL receiver", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(connection.memory);
	obey_permits();
	return &connection;
}

void receiver_install(void)
{
	static WalReceiverFunctionsType functions;

	load_file("libpqwalreceiver", false);
	functions = *WalReceiverFunctions;
	next_connect = functions.walrcv_connect;
	functions.walrcv_connect = connect_to_primary;
	subscriptions_install(&functions);
	WalReceiverFunctions = &functions;
}

/* ---------------------------------------------------------------- for other processes */

void receiver_fence(void)
{
	int procno;

	SpinLockAcquire(&board->mutex);
	board->permit.term = 0;
	board->n_fences++;
	procno = board->procno;
	SpinLockRelease(&board->mutex);
	shmem_wake_proc(procno);
}

void receiver_permit(Permit permit)
{
	int procno;

	SpinLockAcquire(&board->mutex);
	board->permit = permit;
	procno = board->procno;
	SpinLockRelease(&board->mutex);
	shmem_wake_proc(procno);
}

bool receiver_describe(struct steward_facts *facts)
{
	ReceiverBoard copy;

	SpinLockAcquire(&board->mutex);
	copy = *board;
	SpinLockRelease(&board->mutex);
	facts->verdict = copy.verdict_term == facts->control->term ? copy.verdict : VERDICT_NONE;
	facts->is_streaming = copy.is_streaming;
	facts->stored = copy.stored;
	facts->received.lsn = GetWalRcvFlushRecPtr(NULL, &facts->received.timeline);
	/* A slow or full disk here is no reason to blame the primary. */
	facts->received_ms =
		(copy.procno != NO_PROC && wait_is_of_class(shmem_wait_event_of(copy.procno), PG_WAIT_IO)) ||
				pg_atomic_read_u32(&physical_board->is_disk_full) != 0
			? facts->now_ms
			: copy.received_ms;
	return copy.is_parked && copy.permit.term == 0;
}

uint64 receiver_ping(void)
{
	uint64 number;

	SpinLockAcquire(&board->mutex);
	number = ++board->pings_asked;
	SpinLockRelease(&board->mutex);
	WalRcvForceReply();
	return number;
}

Pong receiver_last_pong(void)
{
	Pong pong;

	SpinLockAcquire(&board->mutex);
	pong = board->pong;
	SpinLockRelease(&board->mutex);
	return pong;
}

/* Returns the end of the primary's WAL, or 0. */
static XLogRecPtr ping(uint64 deadline)
{
	uint64 number = receiver_ping();

	while (receiver_last_pong().ping < number && request_time_left(deadline) > 0)
		term_sleep(1);
	return receiver_last_pong().ping >= number ? receiver_last_pong().lsn : 0;
}

bool receiver_catch_up(uint64 deadline)
{
	XLogRecPtr lsn = ping(deadline);

	/* The primary's position can be in the middle of a record, which the next one completes. */
	while (lsn != 0 && GetXLogReplayRecPtr(NULL) < lsn && request_time_left(deadline) > 0)
		term_sleep(1);
	AcceptInvalidationMessages();
	return lsn != 0 && GetXLogReplayRecPtr(NULL) >= lsn;
}
