/*
 * tracking.h - what the files of this directory know about the session's current request.
 */
#ifndef PAXOSKV_PRIMARY_SESSION_TRACKING_H
#define PAXOSKV_PRIMARY_SESSION_TRACKING_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "store/client/doomed.h"
#include "libs/command/conversation.h"
#include "store/shared/primary_board.h"

/* M43: why the transaction of a session that has moved is doomed. */
extern const DoomedReason lost_transaction;

typedef enum RequestProgress
{
	PROGRESS_NONE,     /* nothing has been answered since an idle point */
	PROGRESS_PREPARES, /* only Parse, Describe and Close have */
	PROGRESS_OWN_SYNC, /* see after_flush() */
	PROGRESS_RUNS
} RequestProgress;

typedef struct Tracking
{
	bool is_tracked;
	PrimaryBackend *own;
	uint64 ticket;
	uint32 login_pid; /* the process ID that the client was given, or 0 if its relay has not said */
	int greetings;    /* how many ReadyForQuery messages are still part of the login */
	bool is_silent;
	bool is_resuming;
	RequestProgress progress;
	bool must_announce;
	bool is_idle;
	bool is_canceled; /* the client has canceled the next request while it was waiting */
	/* Nothing follows the running statement in its message, and it begins no other transaction. */
	bool is_last_statement;
	bool asks_for_sequences;
	bool may_ask_for_sequence;
	uint64 answered_commits;
	int lingers;
	bool may_have_new_settings;
	bool has_large_settings;
	StringInfo settings;           /* as the relay has them */
	uint64 login_hash;             /* of RECORD_LOGIN, as the relay has it */
	TimestampTz login_reload_time; /* PgReloadTime when that was last checked */
	struct session_status reported;
} Tracking;

/* Without the attribute, each function would first have to load the address, several times for every statement. */
extern Tracking tracking __attribute__((visibility("hidden")));

static inline bool tracking_is_relayed(void)
{
	return tracking.ticket != 0;
}

extern bool tracking_has_term_ended(void);

/* Brings session_status and the relay's records up to date. */
extern void tracking_settle(bool is_idle);
extern void tracking_send_report(enum report_kind kind, const void *body, size_t length);
/* These send nothing if the relay is up to date. */
extern void tracking_send_status(const struct session_status *status);
extern void tracking_report_settings(void);
extern void tracking_report_login(void);
/* Returns the value of RECORD_LOGIN. */
extern StringInfo tracking_save_login(void);

/* These take a result of variables_save(). */
extern bool tracking_relay_has_settings(const StringInfoData *settings);
extern void tracking_remember_settings(const StringInfoData *settings);

#endif /* PAXOSKV_PRIMARY_SESSION_TRACKING_H */
