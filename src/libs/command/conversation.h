/*
 * conversation.h - follows a relayed session's messages, and decides whether it can go on at another primary (M38 to M43).  Pure.
 *
 * A request is the client's messages through a Query, Sync or FunctionCall, and ends with ReadyForQuery.  A report is a message that
 * the primary sends to the relay, and that the client never sees; docs/internals/wire.md has their formats.
 */
#ifndef PAXOSKV_COMMAND_CONVERSATION_H
#define PAXOSKV_COMMAND_CONVERSATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The type of the messages between a relay and the primary.  PostgreSQL does not use it. */
#define RELAY_MESSAGE 'r'

/* Stands in for an interrupted COPY (M43).  It is a syntax error, so it cannot succeed anywhere; the backend reports it as 40001. */
#define LOST_COPY_TEXT "COPY -- lost with the previous primary"

/* The first byte of a report. */
enum report_kind
{
	REPORT_TCP_SETTINGS = 'k',
	REPORT_IDENTITY = 'i', /* the OIDs of the session's database and role, during the login */
	REPORT_FLUSHED = 'f',  /* a backend that served the client directly would have flushed here too */
	REPORT_SYNCED =
		'z', /* the backend has ended a request that only prepared statements, without a Sync from the client */
	REPORT_RECORD = 's', /* a part of the session's state */
	REPORT_STATUS = 't', /* a struct session_status */
	REPORT_COMMIT =
		'c', /* the request's last commit is about to be submitted; has the command tag, if one is still to come */
	REPORT_LOST = 'l', /* the backend is exiting because its term or its server ends; has the SQLSTATE */
	REPORT_VOID =
		'v', /* the reply so far announces a commit whose outcome is unknown, so the client must not get it */
	REPORT_PARKED = 'p' /* the backend has begun no further request, and never will */
};

/* State that cannot move to another primary (M39).  The numbers are part of REPORT_STATUS. */
enum session_pin
{
	PIN_NONE,
	PIN_UNREPORTED,
	PIN_LOCK,
	PIN_LISTEN,
	PIN_TEMPORARY,
	PIN_CURSOR,
	PIN_LIBRARY,
	PIN_SIZE = 8,
	PIN_PIPELINED_COPY,
	PIN_LOCAL_ROWS,
	PIN_SEED,
	PIN_FUNCTION
};

/* Returns a sentence about the session. */
const char *session_pin_text(unsigned int pin);

#define SESSION_STATUS_BYTES 26

struct session_status
{
	uint64_t
		ticket; /* identifies the backend's commits and marks in the log; 0 if the primary does not report */
	uint64_t commits;      /* how many have carried it */
	uint64_t retired_mark; /* the marks up to this one concern only requests that have been answered */
	uint8_t pin;
	bool lingers; /* the next request may need something that only this backend has */
};

void session_status_encode(uint8_t bytes[SESSION_STATUS_BYTES], const struct session_status *status);
struct session_status session_status_decode(const uint8_t bytes[SESSION_STATUS_BYTES]);

/* ---------------------------------------------------------------- the conversation */

#define CONVERSATION_TAG_MAX 64
/* There is room for a held message, a send buffer, one read, and the end of a reply that conversation_acknowledge() adds. */
#define CONVERSATION_REPLY_BYTES(read_bytes) (3 * (read_bytes) + 2 * CONVERSATION_TAG_MAX)

struct conversation_host
{
	size_t read_bytes; /* the size of one read */
	size_t
		kept_max; /* the limit for unanswered requests; read_bytes times a power of two, and at least twice that */
	/* Like realloc(), but does not fail. */
	char *(*resize)(char *bytes, size_t size);
	/* Takes the body of each report, in pieces. */
	void (*on_report)(void *argument, const char *bytes, size_t length, bool is_last);
	/* The reports so far describe the session as the client knows it. */
	void (*on_ready)(void *argument);
	void *argument;
	size_t send_bytes; /* the size of a backend's send buffer; less than read_bytes */
};

/* The position in a stream of messages. */
struct message_frame
{
	char type;        /* of the last message that has begun */
	int header_bytes; /* how much of its header has been read; 0 once it is complete */
	uint32_t length;
	uint32_t missing_bytes; /* of its body */
};

/* Only the oldest unanswered request is followed.  Later ones wait in the buffer, although they have been sent. */
struct followed_request
{
	bool has_begun;
	bool is_complete;
	char last_type;       /* of its last message of the extended protocol that gets an answer */
	char end_type;        /* Query, Sync or FunctionCall, once that has been read */
	uint64_t questions;   /* messages of the extended protocol that get an answer, */
	uint64_t answers;     /* and the answers so far */
	uint64_t copies;      /* COPY FROM STDIN has begun this often, */
	uint64_t copy_ends;   /* and ended this often */
	uint64_t outcomes;    /* replies that end a statement or close one */
	bool has_copy;        /* in either direction */
	bool names_statement; /* it has a Parse of a named statement */
	bool skips_to_sync;   /* one of those messages has failed */
	bool has_reply;
	bool is_forwarded; /* the client has got some of the reply */
	bool is_cut;       /* its beginning is no longer in the buffer */
	bool is_resent;    /* a primary has already failed while running it */
	bool is_canceled;
	bool has_announced_commit;
	char tag[CONVERSATION_TAG_MAX + 1];
};

struct conversation
{
	struct conversation_host host;
	struct followed_request request;
	char transaction_status; /* of the last ReadyForQuery */
	bool is_confused;        /* the replies do not match the requests, so the bytes are only copied */
	bool has_quit;           /* the client has sent Terminate */

	struct
	{
		char *bytes;
		size_t size;
		size_t start; /* of the oldest request */
		size_t scanned;
		size_t sent;
		size_t end;
		struct message_frame frame; /* at "scanned" */
	} up;

	struct
	{
		char *bytes;
		size_t written;
		size_t released; /* the rest is held back */
		size_t rest;     /* how much is left of a message that has been released in part */
		size_t flushed;  /* where the backend has last flushed for the client's sake */
		size_t reply;    /* where the oldest request's reply begins, until that is forwarded */
		size_t end;
	} down;

	/* What the current backend has sent. */
	struct
	{
		struct message_frame frame;
		struct session_status status; /* as of the last ReadyForQuery */
		struct session_status next_status;
		char report[1 + CONVERSATION_TAG_MAX + 1]; /* the beginning of the current one */
		size_t report_bytes;
		bool holds_reply;
		bool reports_flushes; /* it has sent a REPORT_FLUSHED */
		bool is_parked;
		char lost_sqlstate[6];
	} backend;
};

/* The host frees up.bytes and down.bytes afterwards. */
void conversation_begin(struct conversation *talk, const struct conversation_host *host);
/* Goes on with a new backend, which gets the unanswered requests again.  Only for the first one, or if the session moves. */
void conversation_attach(struct conversation *talk, const struct session_status *status);

/* These return where to put up to read_bytes, or NULL if the earlier bytes have to be written or answered first. */
char *conversation_request_room(struct conversation *talk);
char *conversation_reply_room(struct conversation *talk);
/* These take what has been put there.  The host writes from up.sent to up.end and from down.written to down.released, and advances the former. */
void conversation_add_requests(struct conversation *talk, size_t length);
void conversation_add_replies(struct conversation *talk, size_t length);

/* Releases the rest of a message that the client has got in part, as far as it has arrived, so that an error can follow. */
void conversation_finish_message(struct conversation *talk);
/* Whether the client has got whole messages only, so that the host could send one of its own. */
bool conversation_is_between_replies(const struct conversation *talk);
/* Whether the backend could be replaced right now, without the client noticing. */
bool conversation_is_at_rest(const struct conversation *talk);

/* ---------------------------------------------------------------- when the backend is gone */

/* What the log has for a ticket.  It is final once the end of the term has been applied (M1). */
struct ticket_record
{
	uint64_t commits;
	uint64_t last_mark;
	bool has_gap; /* this node has skipped a part of the log */
};

enum conversation_verdict
{
	CONVERSATION_MOVES,
	CONVERSATION_COMMITTED, /* call conversation_acknowledge(), and judge again */
	CONVERSATION_COPY_LOST, /* call conversation_fail_copy(), and the session moves */
	/* The others end the session. */
	CONVERSATION_UNSUPPORTED,
	CONVERSATION_PINNED,
	CONVERSATION_CONFUSED,
	CONVERSATION_IN_DOUBT,
	CONVERSATION_MARKED,
	CONVERSATION_REPLY_LOST,
	CONVERSATION_PARTLY_ANSWERED,
	CONVERSATION_TOO_LARGE,
	CONVERSATION_RESENT
};

enum conversation_verdict conversation_judge(const struct conversation *talk,
											 const struct ticket_record *record);
/* The verdict for the most favorable record.  If that ends the session, there is no point in waiting for the log. */
enum conversation_verdict conversation_best_case(const struct conversation *talk);
/* Completes the reply to the oldest request. */
void conversation_acknowledge(struct conversation *talk);
/* Replaces the oldest request, as far as it has been read, by one that runs LOST_COPY_TEXT. */
void conversation_fail_copy(struct conversation *talk);
/* Returns why the session ends, as a sentence. */
const char *conversation_verdict_text(const struct conversation *talk, enum conversation_verdict verdict);

#endif /* PAXOSKV_COMMAND_CONVERSATION_H */
