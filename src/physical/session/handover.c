/*
 * handover.c - takes a session out of its backend when the term has ended, and restores it in the next one (M38, M40).
 */
#include "postgres.h"

#include "commands/sequence.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timeout.h"

#include "store/client/port.h"
#include "physical/session/effects.h"
#include "physical/session/process_ids.h"
#include "physical/session/session.h"
#include "physical/session/tracking.h"
#include "physical/term/term.h"

static void leave(void)
{
	disable_timeout(IDLE_SESSION_TIMEOUT, false);
	tracking.is_tracked = false;
	term_leave();
}

void session_park(void)
{
	tracking_report_login();
	tracking_report_settings();
	tracking_settle(true);
	tracking_send_status(&session_status);
	tracking_send_report(REPORT_PARKED, "", 0);
	(void) pq_flush();
	leave();
}

void session_depart(RecordSink sink)
{
	MemoryContext context = CurrentMemoryContext;
	StringInfo settings = variables_save();
	StringInfo login = tracking_save_login();

	sink(RECORD_LOGIN, login->data, login->len);
	leave();
	QueryCancelPending |= tracking.is_canceled;
	sink(RECORD_SETTINGS, settings->data, settings->len);
	prepared_report(sink);
	origins_report(sink);
	prepared_drop_all();
	/* The next primary may issue the numbers that are cached here. */
	ResetSequenceCaches();
	if (settings->len == 0)
		return;
	StartTransactionCommand();
	SetConfigOption("session_authorization", NULL, PGC_USERSET, PGC_S_SESSION);
	SetConfigOption("role", NULL, PGC_USERSET, PGC_S_SESSION);
	ResetAllOptions();
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
}

static uint64 read_record(StringInfo state, StringInfo record)
{
	uint64 key = (uint64) pq_getmsgint64(state);

	*record = (StringInfoData){.len = (int) pq_getmsgint(state, 4)};
	record->data = unconstify(char *, pq_getmsgbytes(state, record->len));
	return key;
}

/* This record comes last, but is needed first.   */
static void restore_login(StringInfoData state)
{
	StringInfoData record;

	(void) process_ids_add(tracking.login_pid);
	while (state.cursor < state.len)
		if (read_record(&state, &record) == RECORD_LOGIN)
		{
			(void) pq_getmsgbytes(&record, sizeof(LOGIN_HEADER));
			process_ids_restore(&record);
			defaults_restore(&record);
		}
}

/* The relay sends the settings first, because a prepared SHOW needs its variable. */
static void restore_records(StringInfo state)
{
	restore_login(*state);
	while (state->cursor < state->len)
	{
		StringInfoData record;
		uint64 key = read_record(state, &record);

		if (key == RECORD_LOGIN)
			continue;
		if (key == RECORD_ORIGINS)
			origins_restore(&record);
		else if (key != RECORD_SETTINGS)
			prepared_restore(key, &record, tracking_is_relayed());
		else
		{
			tracking_remember_settings(&record);
			variables_restore(&record);
		}
	}
}

static void restore_or_exit(StringInfo state)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		StartTransactionCommand();
		restore_records(state);
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		/* After class 57, a relay would try again. */
		ereport(FATAL, (errcode(tracking_is_relayed() ? ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE
													  : ERRCODE_ADMIN_SHUTDOWN),
						errmsg("could not restore the session on the new primary: %s", error->message),
						errhint("Reconnect to any node.")));
	}
	PG_END_TRY();
}

void session_resume(StringInfo state, bool awaits_sync)
{
	MemoryContext context = CurrentMemoryContext;
	int flags = pq_getmsgbyte(state);

	tracking.is_tracked = tracking.is_silent = true;
	SetCurrentStatementStartTimestamp();
	QueryCancelHoldoffCount++;
	restore_or_exit(state);
	tracking.is_canceled = (flags & RESUME_CANCELED) != 0;
	tracking.is_idle = (flags & RESUME_IN_TRANSACTION) == 0;
	tracking.progress = tracking.is_idle ? PROGRESS_NONE : PROGRESS_RUNS;
	tracking.must_announce = tracking.may_have_new_settings = true;
	tracking.is_silent = tracking.may_ask_for_sequence = false;
	if (!tracking.is_idle)
	{
		/* From PostgreSQL 18 on, the end of a transaction returns to the context in which it began. */
		MemoryContextSwitchTo(TopMemoryContext);
		StartTransactionCommand();
		BeginTransactionBlock();
		CommitTransactionCommand();
		doomed_begin(&lost_transaction, awaits_sync);
		/* The session has no idle point ahead, so the end of the term must not spare it. */
		term_check_session();
	}
	/* A statement that could not be restored has reset the count already. */
	QueryCancelHoldoffCount = 0;
	prepared_note_encoding();
	if (!awaits_sync)
		prepared_end_restore(false);
	else if (!tracking_is_relayed())
	{
		/* There is no relay to keep the replies from the client. */
		tracking.is_resuming = tracking.is_silent = true;
		tracking.greetings = 1;
	}
	MemoryContextSwitchTo(context);
}
