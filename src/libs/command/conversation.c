/*
 * conversation.c - follows a relayed session's messages, and decides whether it can go on at another primary.
 *
 * Little but the types and boundaries of messages is read.  Whatever does not fit leaves the conversation confused, which costs the
 * session its ability to move and nothing else.
 */
#include <string.h>

#include "base/bytes.h"
#include "libs/command/conversation.h"

#define HEADER_BYTES 5
/* A Parse of LOST_COPY_TEXT, and one more header. */
#define STAND_IN_BYTES (2 * HEADER_BYTES + sizeof(LOST_COPY_TEXT) + 3)

static size_t smaller(size_t a, size_t b)
{
	return a < b ? a : b;
}

static bool is_one_of(char type, const char *types)
{
	return type != '\0' && strchr(types, type) != NULL;
}

/* ---------------------------------------------------------------- the status */

const char *session_pin_text(unsigned int pin)
{
	static const char *const texts[] = {
		[PIN_UNREPORTED] = "The session's state may have changed in a transaction that was still open.",
		[PIN_LOCK] = "The session holds an advisory lock, or a lease or lock of paxoskv.",
		[PIN_LISTEN] = "The session has executed LISTEN.",
		[PIN_TEMPORARY] = "The session has temporary objects.",
		[PIN_CURSOR] = "The session has a cursor WITH HOLD.",
		[PIN_LIBRARY] = "The session has executed LOAD.",
		[PIN_SIZE] = "The session's settings and prepared statements are too large.",
		[PIN_PIPELINED_COPY] = "The session has sent a statement between COPY FROM STDIN and its Sync.",
		[PIN_LOCAL_ROWS] = "The session has written to an unlogged or local table.",
		[PIN_SEED] = "The session has set the seed of random().",
		[PIN_FUNCTION] = "The session has called a function that may have left state in its process."};

	return pin != PIN_NONE && pin < sizeof(texts) / sizeof(texts[0])
			   ? texts[pin]
			   : "The session has state that cannot be moved.";
}

void session_status_encode(uint8_t bytes[SESSION_STATUS_BYTES], const struct session_status *status)
{
	put_u64(bytes, status->ticket);
	put_u64(bytes + 8, status->commits);
	put_u64(bytes + 16, status->retired_mark);
	bytes[24] = status->pin;
	bytes[25] = status->lingers;
}

struct session_status session_status_decode(const uint8_t bytes[SESSION_STATUS_BYTES])
{
	return (struct session_status){get_u64(bytes), get_u64(bytes + 8), get_u64(bytes + 16), bytes[24],
								   bytes[25] != 0};
}

/* ---------------------------------------------------------------- messages */

static bool is_at_boundary(const struct message_frame *frame)
{
	return frame->header_bytes == 0 && frame->missing_bytes == 0;
}

/* Returns how much of an incomplete message has been read. */
static size_t consumed_bytes(const struct message_frame *frame)
{
	return frame->missing_bytes > 0 ? frame->length + 1 - frame->missing_bytes : (size_t) frame->header_bytes;
}

/* Consumes bytes of either the header or the body, and returns how many. */
static size_t advance(struct message_frame *frame, const char *bytes, size_t available)
{
	size_t n = smaller(frame->missing_bytes, available);

	frame->missing_bytes -= (uint32_t) n;
	if (n > 0)
		return n;
	if (frame->header_bytes == 0)
		frame->type = bytes[0];
	/* The four bytes of the length shift the type out again. */
	for (; n < available && frame->header_bytes < HEADER_BYTES; n++, frame->header_bytes++)
		frame->length = frame->length << 8 | (uint8_t) bytes[n];
	if (frame->header_bytes == HEADER_BYTES)
	{
		frame->header_bytes = 0;
		frame->missing_bytes = frame->length - 4;
	}
	return n;
}

void conversation_begin(struct conversation *talk, const struct conversation_host *host)
{
	*talk = (struct conversation){.host = *host, .transaction_status = 'I', .backend.is_parked = true};
	talk->up.size = 2 * host->read_bytes;
	talk->up.bytes = host->resize(NULL, talk->up.size);
	talk->down.bytes = host->resize(NULL, CONVERSATION_REPLY_BYTES(host->read_bytes));
}

/* ---------------------------------------------------------------- requests */

static bool is_copying(const struct followed_request *request)
{
	return request->copies > request->copy_ends;
}

/* Between requests, the server ignores Flush and the remains of a failed COPY. */
static void begin_client_message(struct conversation *talk, char type)
{
	struct followed_request *request = &talk->request;

	request->has_begun |= !is_one_of(type, "dcfH");
	talk->has_quit |= type == 'X';
	/* Which Syncs count depends on when a COPY fails, so what follows one could belong to this request or to the next. */
	talk->is_confused |= request->copies + request->copy_ends > 0 && !is_one_of(type, "dcfHS");
	if (!is_one_of(type, "PBDEC"))
		return;
	request->questions++;
	request->last_type = type;
}

/* The server ignores Sync during a COPY, and everything but Sync after an error in the extended protocol. */
static void end_client_message(struct followed_request *request, char type)
{
	if (type == 'c' || type == 'f')
	{
		request->copy_ends++;
		request->is_complete = request->end_type == 'Q' && !is_copying(request);
	}
	else if (type == 'S' ? !is_copying(request) : (type == 'Q' || type == 'F') && !request->skips_to_sync)
	{
		request->end_type = type;
		request->is_complete = true;
	}
}

static void scan_request(struct conversation *talk)
{
	struct followed_request *request = &talk->request;
	struct message_frame *frame = &talk->up.frame;

	while (talk->up.scanned < talk->up.end && !request->is_complete && !talk->is_confused)
	{
		const char *next = talk->up.bytes + talk->up.scanned;

		if (is_at_boundary(frame))
			begin_client_message(talk, *next);
		else if (frame->type == 'P' && consumed_bytes(frame) == HEADER_BYTES)
			request->names_statement |= *next != '\0';
		talk->up.scanned += advance(frame, next, talk->up.end - talk->up.scanned);
		if (!request->has_begun)
			talk->up.start = talk->up.scanned;
		else if (is_at_boundary(frame))
			end_client_message(request, frame->type);
	}
	if (talk->is_confused)
		talk->up.start = talk->up.scanned = talk->up.end;
}

static void resize_requests(struct conversation *talk, size_t size)
{
	if (size != talk->up.size)
		talk->up.bytes = talk->host.resize(talk->up.bytes, size);
	talk->up.size = size;
}

/* The rest is only moved once that frees a fair share of the buffer, or a deep pipeline would take quadratic time. */
static void discard_answered(struct conversation *talk)
{
	size_t n = talk->request.is_forwarded || talk->request.is_cut ? talk->up.scanned : talk->up.start;

	if (n == 0 || n < (talk->up.end - n) / 4)
		return;
	memmove(talk->up.bytes, talk->up.bytes + n, talk->up.end - n);
	talk->up.start = 0;
	talk->up.scanned -= n;
	talk->up.sent -= n;
	talk->up.end -= n;
	if (talk->up.end == 0)
		resize_requests(talk, 2 * talk->host.read_bytes);
}

char *conversation_request_room(struct conversation *talk)
{
	if (talk->up.sent < talk->up.end)
		return NULL;
	discard_answered(talk);
	if (talk->up.size - talk->up.end >= talk->host.read_bytes)
		return talk->up.bytes + talk->up.end;
	if (talk->up.size < talk->host.kept_max)
		resize_requests(talk, 2 * talk->up.size);
	else if (talk->request.is_complete)
		return NULL;
	else
	{
		talk->request.is_cut = true;
		discard_answered(talk);
	}
	return talk->up.bytes + talk->up.end;
}

void conversation_add_requests(struct conversation *talk, size_t length)
{
	talk->up.end += length;
	scan_request(talk);
}

/* ---------------------------------------------------------------- replies */

static void settle(struct conversation *talk)
{
	talk->backend.status = talk->backend.next_status;
	talk->host.on_ready(talk->host.argument);
}

/*
 * If a COPY fails before the server has read anything, a Sync that was meant to be ignored gets a ReadyForQuery too.  That one is
 * recognizable, because every request but a lone Sync has some other reply first.
 */
static void take_ready(struct conversation *talk)
{
	struct followed_request *request = &talk->request;

	settle(talk);
	if (!request->has_reply && (request->end_type != 'S' || request->questions > 0))
		return;
	talk->is_confused |= !request->is_complete && request->copies == 0;
	*request = (struct followed_request){0};
	talk->up.start = talk->up.scanned;
}

/* If the client has gone on meanwhile, its request counts as partly answered until it ends. */
static void take_own_sync(struct conversation *talk)
{
	struct followed_request *request = &talk->request;

	request->is_forwarded = request->has_reply;
	if (request->is_complete || request->answers != request->questions || !is_at_boundary(&talk->up.frame))
		return;
	request->is_complete = request->has_reply = true;
	take_ready(talk);
}

static void take_error(struct conversation *talk)
{
	struct followed_request *request = &talk->request;

	request->skips_to_sync |= request->answers < request->questions;
	if (request->skips_to_sync && request->end_type != 'S')
	{
		request->end_type = '\0';
		request->is_complete = false;
	}
	if (!is_copying(request))
		return;
	request->copy_ends = request->copies;
	request->is_complete = request->end_type == 'Q';
}

/* Notices, notifications and parameters can come at any time, and belong to no request. */
static void begin_reply(struct conversation *talk, char type)
{
	struct followed_request *request = &talk->request;

	if (type == RELAY_MESSAGE)
		return;
	talk->backend.holds_reply = false;
	if (type == 'N' || type == 'A' || type == 'S' || type == 'Z')
		return;
	if (!request->has_reply)
		talk->down.reply = talk->down.end;
	request->has_reply = true;
	/* The backend can still exit between the announced tag and the Sync, and then only ReadyForQuery is missing. */
	request->has_announced_commit &= type == 'C' && request->tag[0] != '\0';
	/* Only the first reply can be that tag, so any later one cancels the announcement. */
	request->tag[0] = '\0';
}

static void end_reply(struct conversation *talk, char type)
{
	struct followed_request *request = &talk->request;

	if (type == 'D' || type == 'd')
		return;
	if (type == 'Z' || type == 'E' || type == 'G')
		talk->down.flushed = talk->down.end;
	request->has_copy |= type == 'G' || type == 'H';
	request->outcomes += is_one_of(type, "CEs3");
	if (type == 'Z')
	{
		talk->transaction_status = talk->down.bytes[talk->down.end - 1];
		take_ready(talk);
	}
	else if (type == 'E')
		take_error(talk);
	else if (type == 'G')
	{
		request->copies++;
		request->is_complete &= !is_copying(request);
	}
	else if (is_one_of(type, "123TnCsI"))
		request->answers++;
	scan_request(talk);
}

/* A message that the client has in part is completed. */
static void discard_held_replies(struct conversation *talk)
{
	size_t kept = talk->down.released + talk->down.rest;

	talk->down.end = smaller(talk->down.end, kept > talk->down.flushed ? kept : talk->down.flushed);
	talk->down.reply = smaller(talk->down.reply, talk->down.end);
}

/* After REPORT_COMMIT and REPORT_LOST, the reply so far is held back: the client must not see it if the request has to be resent. */
static void end_report(struct conversation *talk, const char *report, size_t length)
{
	if (report[0] == REPORT_STATUS && length > SESSION_STATUS_BYTES)
		talk->backend.next_status = session_status_decode((const uint8_t *) report + 1);
	else if (report[0] == REPORT_COMMIT)
	{
		strcpy(talk->request.tag, report + 1);
		talk->request.has_announced_commit = talk->backend.holds_reply = true;
	}
	else if (report[0] == REPORT_LOST && length == sizeof(talk->backend.lost_sqlstate))
	{
		strcpy(talk->backend.lost_sqlstate, report + 1);
		talk->backend.holds_reply = true;
	}
	else if (report[0] == REPORT_FLUSHED)
	{
		talk->down.flushed = talk->down.end;
		talk->backend.reports_flushes = true;
	}
	else if (report[0] == REPORT_VOID)
		discard_held_replies(talk);
	else if (report[0] == REPORT_SYNCED)
		take_own_sync(talk);
	else if (report[0] == REPORT_PARKED)
	{
		talk->backend.is_parked = true;
		settle(talk);
	}
}

static void take_report_piece(struct conversation *talk, const char *bytes, size_t length)
{
	size_t n = smaller(length, sizeof(talk->backend.report) - 1 - talk->backend.report_bytes);
	bool is_last = is_at_boundary(&talk->backend.frame);

	talk->host.on_report(talk->host.argument, bytes, length, is_last);
	memcpy(talk->backend.report + talk->backend.report_bytes, bytes, n);
	talk->backend.report_bytes += n;
	if (!is_last)
		return;
	talk->backend.report[talk->backend.report_bytes] = '\0';
	end_report(talk, talk->backend.report, talk->backend.report_bytes);
	talk->backend.report_bytes = 0;
}

/*
 * Returns how far a client that was connected directly would have got.  The backend also flushes to announce a commit, and its reports
 * fill its buffer sooner.  So unless it has flushed for the client's sake, its last bytes would perhaps still be in that buffer.  Drivers
 * rely on this: some report a write as done at its CommandComplete, which precedes the commit in the extended protocol.
 */
static size_t due_bytes(const struct conversation *talk)
{
	const struct followed_request *request = &talk->request;
	bool is_in_report = talk->backend.frame.type == RELAY_MESSAGE && !is_at_boundary(&talk->backend.frame);
	size_t due = talk->down.end;

	if (talk->backend.reports_flushes || talk->backend.holds_reply)
		due -= smaller(talk->host.send_bytes, due - talk->down.flushed);
	if ((talk->backend.holds_reply || is_in_report) && request->has_reply && !request->is_forwarded &&
		talk->down.end - talk->down.reply <= talk->host.read_bytes)
		return smaller(due, talk->down.reply);
	return due;
}

static void release_rest(struct conversation *talk, size_t limit)
{
	size_t n = smaller(talk->down.rest, limit - talk->down.released);

	talk->down.released += n;
	talk->down.rest -= n;
}

/* No error could follow half a message, so only a large one is released in pieces. */
static void release_replies(struct conversation *talk)
{
	size_t due = due_bytes(talk);

	if (talk->down.flushed > talk->down.released && talk->down.flushed <= due)
	{
		talk->down.released = talk->down.flushed;
		talk->down.rest = 0;
	}
	while (talk->down.released < due)
	{
		size_t available = due - talk->down.released;
		struct message_frame next = {0};

		if (talk->down.rest == 0)
		{
			(void) advance(&next, talk->down.bytes + talk->down.released, available);
			if (available < HEADER_BYTES + smaller(next.missing_bytes, talk->host.read_bytes))
				break;
			talk->down.rest = HEADER_BYTES + (size_t) next.missing_bytes;
		}
		release_rest(talk, due);
	}
	talk->request.is_forwarded |= talk->request.has_reply && talk->down.released > talk->down.reply;
}

void conversation_finish_message(struct conversation *talk)
{
	release_rest(talk, talk->down.end);
}

char *conversation_reply_room(struct conversation *talk)
{
	if (talk->down.written < talk->down.released)
		return NULL;
	talk->down.end -= talk->down.released;
	if (talk->down.end > 0)
		memmove(talk->down.bytes, talk->down.bytes + talk->down.released, talk->down.end);
	talk->down.reply -= smaller(talk->down.reply, talk->down.released);
	talk->down.flushed -= smaller(talk->down.flushed, talk->down.released);
	talk->down.written = talk->down.released = 0;
	return talk->down.bytes + talk->down.end;
}

void conversation_add_replies(struct conversation *talk, size_t length)
{
	struct message_frame *frame = &talk->backend.frame;
	const char *next = talk->down.bytes + talk->down.end;

	for (size_t n; length > 0; next += n, length -= n)
	{
		bool is_body = frame->missing_bytes > 0;

		if (is_at_boundary(frame))
			begin_reply(talk, *next);
		n = advance(frame, next, length);
		if (frame->type == RELAY_MESSAGE)
		{
			if (is_body)
				take_report_piece(talk, next, n);
			continue;
		}
		if (next != talk->down.bytes + talk->down.end)
			memmove(talk->down.bytes + talk->down.end, next, n);
		talk->down.end += n;
		if (is_at_boundary(frame))
			end_reply(talk, frame->type);
	}
	release_replies(talk);
}

/* Returns how much has arrived of a message for the client that is not complete. */
static size_t incomplete_bytes(const struct conversation *talk)
{
	return talk->backend.frame.type == RELAY_MESSAGE ? 0 : consumed_bytes(&talk->backend.frame);
}

static bool has_whole_replies(const struct conversation *talk)
{
	return incomplete_bytes(talk) <= talk->down.end - talk->down.released;
}

bool conversation_is_between_replies(const struct conversation *talk)
{
	return talk->down.written == talk->down.released && talk->down.rest == 0;
}

bool conversation_is_at_rest(const struct conversation *talk)
{
	return talk->transaction_status == 'I' && !talk->request.has_begun && !talk->backend.status.lingers &&
		   conversation_is_between_replies(talk) && conversation_best_case(talk) == CONVERSATION_MOVES;
}

/* ---------------------------------------------------------------- when the backend is gone */

/* The backend cannot know which messages follow the one that commits, so this checks that they need no other reply. */
static bool lacks_only_end_of_reply(const struct followed_request *request)
{
	if (!request->has_announced_commit || !request->is_complete)
		return false;
	if (request->tag[0] == '\0')
		return request->end_type == 'S' && request->answers == request->questions;
	if (request->end_type == 'Q')
		return request->answers >= request->questions;
	return request->end_type == 'S' && request->last_type == 'E' &&
		   request->answers + 1 == request->questions;
}

/*
 * An error can take the place of the remaining reply only if the client has been told nothing that would survive it.  An earlier statement
 * of the request may have begun or ended a transaction, and a Parse or Close has not been reported yet.  The COPY's own tag does no harm
 * if only the commit of its Sync was still to come.
 */
static bool can_fail_copy(const struct conversation *talk)
{
	const struct followed_request *request = &talk->request;
	bool is_at_sync = lacks_only_end_of_reply(request) && request->tag[0] == '\0';

	if (!request->has_copy || request->names_statement || request->outcomes > (is_at_sync ? 1 : 0))
		return false;
	if (request->end_type == 'F' || (request->end_type == 'Q') != (request->questions == 0))
		return false;
	return (is_at_boundary(&talk->up.frame) || talk->up.frame.type == 'd') &&
		   STAND_IN_BYTES + talk->up.end - talk->up.scanned <= talk->up.size;
}

static enum conversation_verdict judge_effects(const struct conversation *talk,
											   const struct ticket_record *record)
{
	if (record->has_gap || record->commits < talk->backend.status.commits)
		return CONVERSATION_IN_DOUBT;
	if (record->last_mark > talk->backend.status.retired_mark)
		return CONVERSATION_MARKED;
	if (record->commits == talk->backend.status.commits)
		return talk->request.is_resent ? CONVERSATION_RESENT : CONVERSATION_MOVES;
	if (record->commits == talk->backend.next_status.commits && lacks_only_end_of_reply(&talk->request))
		return CONVERSATION_COMMITTED;
	return CONVERSATION_REPLY_LOST;
}

enum conversation_verdict conversation_judge(const struct conversation *talk,
											 const struct ticket_record *record)
{
	const struct followed_request *request = &talk->request;
	enum conversation_verdict verdict = CONVERSATION_MOVES;

	if (talk->backend.status.ticket == 0 && !talk->backend.is_parked)
		return CONVERSATION_UNSUPPORTED;
	if (talk->is_confused || (!request->has_begun && !is_at_boundary(&talk->up.frame)))
		return CONVERSATION_CONFUSED;
	if (!has_whole_replies(talk))
		return CONVERSATION_PARTLY_ANSWERED;
	if (request->has_begun && !talk->backend.is_parked)
		verdict = judge_effects(talk, record);
	if (verdict != CONVERSATION_MOVES)
		return verdict;
	if (talk->backend.status.pin != PIN_NONE)
		return CONVERSATION_PINNED;
	if (request->is_forwarded)
		return can_fail_copy(talk) ? CONVERSATION_COPY_LOST : CONVERSATION_PARTLY_ANSWERED;
	return request->is_cut ? CONVERSATION_TOO_LARGE : CONVERSATION_MOVES;
}

enum conversation_verdict conversation_best_case(const struct conversation *talk)
{
	struct ticket_record record = {.commits = lacks_only_end_of_reply(&talk->request)
												  ? talk->backend.next_status.commits
												  : talk->backend.status.commits};

	return conversation_judge(talk, &record);
}

static size_t put_message(char *bytes, char type, const char *body, size_t length)
{
	const char header[HEADER_BYTES] = {type, 0, 0, 0, (char) (length + 4)};

	memcpy(bytes, header, HEADER_BYTES);
	memcpy(bytes + HEADER_BYTES, body, length);
	return HEADER_BYTES + length;
}

void conversation_acknowledge(struct conversation *talk)
{
	const char *tag = talk->request.tag;
	char *end;
	size_t n;

	talk->down.end -= incomplete_bytes(talk);
	end = talk->down.bytes + talk->down.end;
	n = tag[0] != '\0' ? put_message(end, 'C', tag, strlen(tag) + 1) : 0;
	talk->backend.frame = (struct message_frame){0};
	conversation_add_replies(talk, n + put_message(end + n, 'Z', "I", 1));
}

/* Begins a message that the remaining bytes of an incomplete one will complete. */
static size_t put_header_of_rest(char *bytes, const struct message_frame *frame)
{
	int n = frame->header_bytes > 0 ? frame->header_bytes : HEADER_BYTES;
	uint32_t length = frame->header_bytes > 0 ? frame->length : frame->missing_bytes + 4;

	bytes[0] = frame->type;
	for (int i = n - 1; i > 0; i--, length >>= 8)
		bytes[i] = (char) length;
	return (size_t) n;
}

/*
 * The next backend then does what follows any failed COPY: it aborts the transaction, ignores the remaining data, and skips to the Sync
 * in the extended protocol.  The Parse also drops the unnamed statement, which the lost request may have replaced.
 */
void conversation_fail_copy(struct conversation *talk)
{
	static const char parse[] = "\0" LOST_COPY_TEXT "\0\0";
	bool is_simple = talk->request.end_type == 'Q';
	size_t later_bytes = talk->up.end - talk->up.scanned;
	char stand_in[STAND_IN_BYTES];
	size_t n = is_simple ? put_message(stand_in, 'Q', LOST_COPY_TEXT, sizeof(LOST_COPY_TEXT))
						 : put_message(stand_in, 'P', parse, sizeof(parse));

	if (!is_at_boundary(&talk->up.frame))
		n += put_header_of_rest(stand_in + n, &talk->up.frame);
	else if (!is_simple && talk->request.is_complete)
		n += put_message(stand_in + n, 'S', "", 0);
	memmove(talk->up.bytes + n, talk->up.bytes + talk->up.scanned, later_bytes);
	memcpy(talk->up.bytes, stand_in, n);
	talk->up.start = talk->up.scanned = talk->up.sent = 0;
	talk->up.end = n + later_bytes;
	conversation_finish_message(talk);
}

void conversation_attach(struct conversation *talk, const struct session_status *status)
{
	const struct followed_request old = talk->request;

	talk->request =
		(struct followed_request){.is_resent = old.is_resent || (old.has_begun && !talk->backend.is_parked),
								  .is_canceled = old.is_canceled};
	memset(&talk->backend, 0, sizeof(talk->backend));
	talk->backend.status = talk->backend.next_status = *status;
	talk->down.end = talk->down.flushed = talk->down.released;
	talk->up.scanned = talk->up.sent = talk->up.start;
	talk->up.frame = (struct message_frame){0};
	scan_request(talk);
}

const char *conversation_verdict_text(const struct conversation *talk, enum conversation_verdict verdict)
{
	switch (verdict)
	{
		case CONVERSATION_UNSUPPORTED:
			return "The primary's version of paxoskv cannot move sessions.";
		case CONVERSATION_PINNED:
			return session_pin_text(talk->backend.status.pin);
		case CONVERSATION_CONFUSED:
			return "The client's messages could not be matched with their replies.";
		case CONVERSATION_IN_DOUBT:
			return "This node has skipped a part of the log.";
		case CONVERSATION_MARKED:
			return "The current statement may have had an effect outside the replicated tables.";
		case CONVERSATION_REPLY_LOST:
			return "A transaction was committed, but its reply was lost.";
		case CONVERSATION_PARTLY_ANSWERED:
			return "A part of the current reply had already been sent.";
		case CONVERSATION_TOO_LARGE:
			return "The current request is too large to be sent again.";
		case CONVERSATION_RESENT:
			return "Two primaries have failed during the current request.";
		case CONVERSATION_MOVES:
		case CONVERSATION_COMMITTED:
		case CONVERSATION_COPY_LOST:
			break;
	}
	return "";
}
