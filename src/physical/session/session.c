/*
 * session.c - follows the replies of a session that can move, and reports its state to its relay (M38).
 *
 * A relayed session reports before each ReadyForQuery, because its primary can crash at any time.  A direct one only collects its state
 * when it leaves.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "libpq/pqformat.h"
#include "storage/pmsignal.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "store/client/command.h"
#include "store/client/port.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "physical/session/effects.h"
#include "physical/session/process_ids.h"
#include "physical/session/session.h"
#include "physical/session/tracking.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/vitals.h"

/* A session that has not called currval() or lastval() after this many commits is not expected to. */
#define COMMITS_TO_LEARN 2
#define OWN_SYNC_MS 250
/* See look_for_custom_settings(). */
#define CHANGES_PER_SCAN 64

Tracking tracking;
const DoomedReason lost_transaction = {"transaction was rolled back because the primary has changed",
									   "None of its replicated changes were committed."};

static void (*ready_callback)(void);
static bool has_copy_ended;
/* The last message for the client since the last flush.  See flush(). */
static char last_reply = REPLY_READY_FOR_QUERY;

static bool before_reply(char type, const char *body, size_t length);
static int flush(void);

/* ---------------------------------------------------------------- reports */

void tracking_send_report(enum report_kind kind, const void *body, size_t length)
{
	char report[1 + CONVERSATION_TAG_MAX];

	Assert(length < sizeof(report));
	/* The flush that follows these is not for the client. */
	if (kind == REPORT_COMMIT || kind == REPORT_LOST)
		last_reply = REPLY_READY_FOR_QUERY;
	report[0] = (char) kind;
	memcpy(report + 1, body, length);
	replies_send(RELAY_MESSAGE, report, 1 + length);
}

static void tracking_send_record(uint64 key, const char *bytes, int length)
{
	StringInfoData report;

	initStringInfo(&report);
	pq_sendbyte(&report, REPORT_RECORD);
	pq_sendint64(&report, key);
	pq_sendbytes(&report, bytes, length);
	replies_send(RELAY_MESSAGE, report.data, (size_t) report.len);
	pfree(report.data);
}

void tracking_send_status(const struct session_status *status)
{
	const struct session_status *old = &tracking.reported;
	uint8 bytes[SESSION_STATUS_BYTES];

	if (status->ticket == old->ticket && status->commits == old->commits &&
		status->retired_mark == old->retired_mark && status->pin == old->pin &&
		status->lingers == old->lingers)
		return;
	tracking.reported = *status;
	session_status_encode(bytes, status);
	tracking_send_report(REPORT_STATUS, bytes, sizeof(bytes));
}

bool tracking_relay_has_settings(const StringInfoData *settings)
{
	return settings->len == tracking.settings->len &&
		   memcmp(settings->data, tracking.settings->data, settings->len) == 0;
}

void tracking_remember_settings(const StringInfoData *settings)
{
	resetStringInfo(tracking.settings);
	appendBinaryStringInfo(tracking.settings, settings->data, settings->len);
}

StringInfo tracking_save_login(void)
{
	StringInfo record = makeStringInfo();

	pq_sendbytes(record, LOGIN_HEADER, sizeof(LOGIN_HEADER));
	process_ids_save(record);
	defaults_save(record);
	return record;
}

void tracking_report_login(void)
{
	MemoryContext context;
	StringInfo record;
	uint64 hash;

	tracking.login_reload_time = PgReloadTime;
	if (!tracking_is_relayed())
		return;
	context = MemoryContextSwitchTo(MessageContext);
	record = tracking_save_login();
	MemoryContextSwitchTo(context);
	hash = hash_bytes_extended((const unsigned char *) record->data, record->len, 0);
	if (hash != tracking.login_hash)
		tracking_send_record(RECORD_LOGIN, record->data, record->len);
	tracking.login_hash = hash;
}

/*
 * A custom setting still exists after RESET or SET LOCAL.  Finding it takes a scan of all settings, which is too slow for an application
 * that calls set_config() in each transaction.  Such a one soon has used all its names, so later scans are rare.
 */
static void look_for_custom_settings(void)
{
	static uint64 n_changes = 0;

	if (++n_changes < CHANGES_PER_SCAN || n_changes % CHANGES_PER_SCAN == 0)
		tracking_report_login();
}

/* After a notification, older minor releases get here in TopMemoryContext. */
void tracking_report_settings(void)
{
	MemoryContext context = MemoryContextSwitchTo(MessageContext);
	StringInfo settings = variables_save();

	MemoryContextSwitchTo(context);
	look_for_custom_settings();
	tracking.may_have_new_settings = false;
	tracking.has_large_settings = settings->len > RECORD_BYTES_MAX;
	if (tracking.has_large_settings || tracking_relay_has_settings(settings))
		return;
	tracking_remember_settings(settings);
	tracking_send_record(RECORD_SETTINGS, settings->data, settings->len);
}

/* A cancel request must not add an error to a complete reply. */
void tracking_settle(bool is_idle)
{
	bool reports = tracking_is_relayed() && tracking.greetings == 0;
	int statement_pin;
	int pin;

	HOLD_CANCEL_INTERRUPTS();
	if (reports && is_idle && tracking.may_have_new_settings)
		tracking_report_settings();
	statement_pin = prepared_settle(is_idle);
	pin = pins_find(is_idle);
	if (pin == PIN_NONE || (pin == PIN_UNREPORTED && statement_pin != PIN_NONE))
		pin = tracking.has_large_settings ? PIN_SIZE : statement_pin;
	if (reports && pin == PIN_NONE)
	{
		prepared_report(tracking_send_record);
		origins_report(tracking_send_record);
	}
	session_status.pin = (uint8) pin;
	RESUME_CANCEL_INTERRUPTS();
}

/* ---------------------------------------------------------------- replies */

static bool before_ready(char transaction_status)
{
	PrimaryBackend *own = tracking.own;
	bool is_sent = !tracking.is_silent;
	bool is_own = tracking.progress == PROGRESS_OWN_SYNC;

	if (tracking.greetings == 1 && tracking.is_resuming)
		prepared_end_restore(tracking_is_relayed());
	if (tracking.greetings > 0)
		session_begin_counting(tracking.ticket);
	tracking.is_idle = transaction_status == 'I';
	tracking.progress = tracking.is_idle ? PROGRESS_NONE : PROGRESS_RUNS;
	tracking_settle(tracking.is_idle);
	pg_atomic_write_u32(&own->pin, session_status.pin);
	if (tracking.is_idle)
		pg_atomic_write_u32(&own->is_awaited, 0);
	if (pg_atomic_read_u32(&own->phase) == SESSION_SPARED &&
		(!tracking.is_idle || session_status.pin != PIN_NONE))
		term_check_session();
	tracking.may_ask_for_sequence =
		session_status.commits != tracking.answered_commits &&
		(tracking.asks_for_sequences || session_status.commits <= COMMITS_TO_LEARN);
	tracking.answered_commits = session_status.commits;
	if (tracking_is_relayed())
	{
		if (tracking.is_idle)
			session_retire_mark();
		session_status.lingers = tracking.may_ask_for_sequence || prepared_keeps_unnamed();
		tracking_send_status(&session_status);
	}
	tracking.is_silent = false;
	if (tracking.greetings > 0)
	{
		/* The flush that ends the login is reported, so that the relay knows that the later ones will be. */
		if (--tracking.greetings == 0)
			last_reply = '\0';
		return is_sent;
	}
	if (is_own)
	{
		if (tracking_is_relayed())
			tracking_send_report(REPORT_SYNCED, "", 0);
		return false;
	}
	/* Pools take any input on an idle connection for a sign that it is broken, so this waits for the first reply. */
	if (tracking.must_announce)
		variables_announce();
	tracking.must_announce = tracking.is_canceled = false;
	return true;
}

static bool send_instead(const StringInfoData *error)
{
	replies_send(REPLY_ERROR, error->data, (size_t) error->len);
	return false;
}

bool tracking_has_term_ended(void)
{
	return term_of_session() != 0 && !term_lasts(term_of_session());
}

/* Any other fatal error, such as that of pg_terminate_backend() or a timeout, reaches the client and ends the whole session. */
static bool before_fatal_error(const char *body, const char *sqlstate)
{
	bool is_termination = strcmp(sqlstate, "57P01") == 0;

	if (tracking.greetings > 0 || (!is_termination && strcmp(sqlstate, "40003") != 0))
		return true;
	if (tracking_is_relayed() &&
		(tracking_has_term_ended() || server_is_stopping() || !PostmasterIsAliveInternal()))
	{
		tracking_send_report(REPORT_LOST, sqlstate, strlen(sqlstate));
		return false;
	}
	if (!is_termination || !tracking_has_term_ended())
		return true;
	return send_instead(
		reply_make_error(body, sqlstate, "terminating connection because this node is no longer the primary",
						 session_status.pin != PIN_NONE ? session_pin_text(session_status.pin)
														: "The session was not idle when the term ended.",
						 "Reconnect to any node."));
}

static bool before_error(const char *body)
{
	const char *sqlstate = reply_field(body, PG_DIAG_SQLSTATE);
	bool is_lost_copy = debug_query_string != NULL && strcmp(debug_query_string, LOST_COPY_TEXT) == 0;

	if (strcmp(reply_field(body, PG_DIAG_SEVERITY_NONLOCALIZED), "ERROR") != 0)
		return before_fatal_error(body, sqlstate);
	/* The client would take this for the answer to its next request, which runs nevertheless. */
	if (tracking.progress == PROGRESS_OWN_SYNC || tracking.is_silent)
		return false;
	return !is_lost_copy || send_instead(doomed_replace_error(body, &lost_transaction));
}

/*
 * A relay loses track of a client that sends another statement between a COPY FROM STDIN and its Sync, and has no way to tell us.  The pin
 * shows in paxoskv.pinned_sessions that the session would end.  This is a gate of its own, so that other requests pay nothing for it.
 */
static bool before_reply_after_copy(char type, const char *body, size_t length)
{
	if (type == REPLY_READY_FOR_QUERY)
		replies_set_tracker(before_reply, ready_callback, flush);
	else if (has_copy_ended &&
			 (strchr("123tTnDCGHI", type) != NULL || (type == REPLY_ERROR && debug_query_string != NULL)))
		pins_set_permanent(PIN_PIPELINED_COPY);
	has_copy_ended |= type == REPLY_COMMAND_COMPLETE;
	return before_reply(type, body, length);
}

/* Only the extended protocol has visible portals. */
static pg_noinline void note_copy_from_client(void)
{
	has_copy_ended = false;
	if (tracking_is_relayed() && ActivePortal != NULL && ActivePortal->visible)
		replies_set_tracker(before_reply_after_copy, ready_callback, flush);
}

/* To inline its first test above, the compiler would split this function, which adds a call to every reply. */
static pg_noinline bool before_reply(char type, const char *body, size_t length)
{
	last_reply = type;
	if (!tracking.is_tracked || type == 'D')
		return true;
	if (tracking.progress <= PROGRESS_PREPARES)
		tracking.progress = type == '1' || type == '3' || type == 't' || type == 'T' || type == 'n'
								? PROGRESS_PREPARES
								: PROGRESS_RUNS;
	if (type == '1')
		prepared_note_parse();
	if (type != 'N')
		prepared_note_encoding();
	switch (type)
	{
		case '2':
			prepared_note_bind();
			break;
		case 'G':
			note_copy_from_client();
			break;
		case 'T':
			return origins_check_description(body, length);
		case 't':
			prepared_check_parameters(body, length);
			break;
		case 'N': /* A server that is crashing says so in a warning, and so does a former primary that restarts. */
			if (tracking_is_relayed() && strcmp(reply_field(body, PG_DIAG_SOURCE_FUNCTION), "quickdie") == 0)
			{
				const char *sqlstate = pg_atomic_read_u32(&primary_board->is_retiring) != 0 ? "57P01"
									   : GetQuitSignalReason() == PMQUIT_FOR_CRASH          ? "57P02"
																							: "08006";

				tracking_send_report(REPORT_LOST, sqlstate, strlen(sqlstate));
				return false;
			}
			break;
		case REPLY_EMPTY_QUERY: /* A ping must not vouch for the locks of a term that has expired. */
			term_check_session();
			break;
		case REPLY_COMMAND_COMPLETE:
		case REPLY_PORTAL_SUSPENDED:
			tracking.is_last_statement = false;
			break;
		case REPLY_ERROR:
			tracking.is_last_statement = false;
			return before_error(body);
		case REPLY_READY_FOR_QUERY:
			return before_ready(body[0]);
		default:
			break;
	}
	return !tracking.is_silent;
}

/*
 * Some drivers prepare a statement with Flush instead of Sync, and may then stay silent for hours, inside an implicit transaction.  That
 * has only taken locks, so the session ends it with a Sync of its own, whose ReadyForQuery the client does not get.
 */
static void after_flush(void)
{
	uint64 deadline;
	bool has_input = false;

	if (tracking.progress != PROGRESS_PREPARES || debug_query_string != NULL)
		return;
	/* A listener also flushes while it reads, and a Parse can write through a domain's constraint. */
	if (pq_is_reading_msg() || TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	tracking.progress = PROGRESS_RUNS; /* waiting flushes too */
	deadline = clock_ms() + OWN_SYNC_MS;
	while (!has_input && request_time_left(deadline) > 0)
		has_input = replies_wait_for_client(request_time_left(deadline));
	tracking.progress = has_input ? PROGRESS_PREPARES : PROGRESS_OWN_SYNC;
	if (has_input)
		return;
	disable_timeout(STATEMENT_TIMEOUT, false);
	tracking.is_canceled = false;
	replies_unread("S\0\0\0\4", 5);
}

/* The relay holds the last bytes back until it learns of a flush.  It knows that one follows each ReadyForQuery and each error. */
static int flush(void)
{
	int result;

	if (last_reply != REPLY_READY_FOR_QUERY && last_reply != REPLY_ERROR && tracking_is_relayed() &&
		tracking.greetings == 0)
		tracking_send_report(REPORT_FLUSHED, "", 0);
	last_reply = REPLY_READY_FOR_QUERY;
	if ((result = replies_flush()) == 0)
		after_flush();
	return result;
}

void session_track(uint64 ticket, uint32 login_pid, SessionStart start, void (*after_ready)(void))
{
	MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

	tracking.own = primary_own_backend();
	tracking.ticket = ticket;
	tracking.login_pid = login_pid;
	tracking.is_tracked = true;
	tracking.is_resuming = start == START_RESUMED;
	tracking.is_silent = start == START_SILENT;
	tracking.greetings = tracking.is_resuming ? 2 : 1;
	tracking.settings = makeStringInfo();
	MemoryContextSwitchTo(context);
	prepared_begin_tracking();
	process_ids_begin();
	if (start == START_NEW)
		(void) process_ids_add(login_pid);
	ready_callback = after_ready;
	replies_set_tracker(before_reply, after_ready, flush);
}
