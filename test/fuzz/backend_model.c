/*
 * backend_model.c - answers a client's messages as a primary would, with its reports, commits and marks.
 */
#include "backend_model.h"
#include "fuzz.h"

/* ---------------------------------------------------------------- streams */

void stream_add(struct stream *stream, const void *bytes, size_t length)
{
	MUST(length <= sizeof(stream->bytes) - stream->end);
	memcpy(stream->bytes + stream->end, bytes, length);
	stream->end += length;
}

void stream_add_message(struct stream *stream, char type, const void *body, size_t length)
{
	stream_add(stream, (char[]){type, 0, 0, 0, (char) (length + 4)}, HEADER_BYTES);
	stream_add(stream, body, length);
}

size_t message_bytes(const char *message)
{
	MUST(memcmp(message + 1, "\0\0\0", 3) == 0 && message[4] >= 4);
	return 1 + (size_t) message[4];
}

const char *stream_take_message(struct stream *stream)
{
	const char *message = stream->bytes + stream->read;
	size_t unread = stream->end - stream->read;

	if (unread < HEADER_BYTES || unread < message_bytes(message))
		return NULL;
	stream->read += message_bytes(message);
	return message;
}

/* ---------------------------------------------------------------- replies */

/* The body shows the session's state, so the client notices if that is lost. */
static void reply(struct backend *backend, char type)
{
	stream_add_message(backend->out, type,
					   (char[]){(char) backend->statement, backend->setting, (char) backend->status.pin},
					   strchr("123nI", type) != NULL ? 0 : 3);
}

static void report_state(struct backend *backend, int coming_commits)
{
	uint8_t report[1 + SESSION_STATUS_BYTES] = {REPORT_STATUS};
	struct session_status status = backend->status;

	status.commits += coming_commits;
	session_status_encode(report + 1, &status);
	if (backend->setting != 0)
		stream_add_message(backend->out, RELAY_MESSAGE, (char[]){REPORT_RECORD, backend->setting}, 2);
	if (backend->n_effects > 0 || backend->expects_commit || status.pin != PIN_NONE)
		stream_add_message(backend->out, RELAY_MESSAGE, report, sizeof(report));
}

static void send_ready(struct backend *backend)
{
	if (backend->transaction_status == 'I' && backend->statement % 3 != 0)
		backend->status.retired_mark = backend->last_mark;
	report_state(backend, 0);
	stream_add_message(backend->out, 'Z', &backend->transaction_status, 1);
	backend->can_park = backend->transaction_status == 'I' && backend->status.pin == PIN_NONE;
}

static void fail(struct backend *backend)
{
	reply(backend, 'E');
	backend->writer = 0;
	backend->is_copying = backend->has_conflict = false;
	if (backend->transaction_status == 'T')
		backend->transaction_status = 'E';
	backend->skips_to_sync = strchr("QFS", backend->message_type) == NULL;
	if (!backend->skips_to_sync)
		send_ready(backend);
}

void backend_park(struct backend *backend)
{
	report_state(backend, 0);
	stream_add_message(backend->out, RELAY_MESSAGE, (char[]){REPORT_PARKED}, 1);
	backend->has_exited = true;
}

/* ---------------------------------------------------------------- effects */

static void add_effect(struct backend *backend, int kind, int statement)
{
	backend->effects[backend->n_effects++] = (struct effect){kind, statement, backend->out->end};
}

static void mark(struct backend *backend)
{
	if (backend->last_mark > backend->status.retired_mark)
		return;
	backend->last_mark++;
	add_effect(backend, EFFECT_MARK, 0);
}

/* A commit without a tag is not announced.  Returns false after an error. */
static bool commit(struct backend *backend, const char *tag)
{
	if (backend->writer == 0)
		return true;
	if (backend->expects_commit)
		mark(backend);
	backend->expects_commit = tag != NULL;
	if (tag != NULL)
	{
		report_state(backend, 1);
		stream_add_message(backend->out, RELAY_MESSAGE, (char[]){REPORT_COMMIT, tag[0]}, 1 + strlen(tag));
	}
	if (backend->has_conflict)
	{
		fail(backend);
		return false;
	}
	add_effect(backend, EFFECT_COMMIT, backend->writer);
	backend->status.commits++;
	backend->writer = 0;
	backend->expects_commit = false;
	return true;
}

/* ---------------------------------------------------------------- statements */

static void run(struct backend *backend, enum action action);

static void note_write(struct backend *backend, bool conflicts)
{
	if (backend->transaction_status != 'I')
		return;
	backend->writer = backend->statement;
	backend->has_conflict |= conflicts;
}

static void complete(struct backend *backend, bool commits)
{
	const char tag[] = {(char) backend->statement, '\0'};
	enum action next = backend->next_action;
	bool ends_query = backend->message_type == 'Q' && next == ACTION_NONE;

	if ((commits || ends_query) && !commit(backend, next == ACTION_NONE ? tag : NULL))
		return;
	stream_add_message(backend->out, 'C', tag, sizeof(tag));
	if (ends_query)
		send_ready(backend);
	if (next == ACTION_NONE)
		return;
	backend->next_action = ACTION_NONE;
	backend->statement++;
	run(backend, next);
}

/* Returns whether the statement has succeeded already. */
static bool act(struct backend *backend, enum action action)
{
	switch (action)
	{
		case ACTION_READ:
		case ACTION_WRITE:
		case ACTION_CONFLICT:
			if (backend->message_type == 'Q')
				reply(backend, 'T');
			reply(backend, 'D');
			if (action != ACTION_READ)
				note_write(backend, action == ACTION_CONFLICT);
			return true;
		case ACTION_BEGIN:
			backend->transaction_status = 'T';
			backend->writer = 0;
			backend->has_conflict = false;
			return true;
		case ACTION_COMMIT:
			if (backend->transaction_status == 'T')
				backend->writer = backend->statement;
			backend->transaction_status = 'I';
			return true;
		case ACTION_PUT:
			mark(backend);
			add_effect(backend, EFFECT_PUT, backend->statement);
			return true;
		case ACTION_CALL:
			note_write(backend, false);
			return commit(backend, NULL);
		case ACTION_SET:
			backend->setting++;
			return true;
		case ACTION_LISTEN:
			backend->status.pin = PIN_LISTEN;
			return true;
		case ACTION_NOTICE:
			reply(backend, 'N');
			return true;
		case ACTION_COPY:
		case ACTION_REFUSED_COPY:
			reply(backend, 'G');
			note_write(backend, false);
			backend->is_copying = backend->lacks_copy_end = true;
			if (action == ACTION_REFUSED_COPY)
				fail(backend);
			return false;
		default:
			return true;
	}
}

static void run(struct backend *backend, enum action action)
{
	if (action == ACTION_FAIL || (backend->transaction_status == 'E' && action != ACTION_COMMIT))
		fail(backend);
	else if (act(backend, action))
		complete(backend, action == ACTION_COMMIT);
}

/* ---------------------------------------------------------------- messages */

static void take_copy_message(struct backend *backend, char type, enum action action)
{
	if (type == 'c')
	{
		backend->is_copying = false;
		complete(backend, false);
	}
	else if (type == 'f' || (type == 'd' && action == ACTION_FAIL))
		fail(backend);
	else if (strchr("dHS", type) == NULL)
	{
		reply(backend, 'E');
		backend->has_exited = true;
	}
}

static void take_message(struct backend *backend, char type, enum action action)
{
	if (type == 'E' && action == ACTION_NONE)
		reply(backend, backend->statement % 4 == 0 ? 's' : 'I');
	else if (type == 'Q' || type == 'E')
		run(backend, action);
	else if (action == ACTION_FAIL)
		fail(backend);
	else if (type == 'D')
	{
		reply(backend, 't');
		reply(backend, action == ACTION_READ ? 'T' : 'n');
	}
	else if (type != 'S' && type != 'F')
		reply(backend, type == 'P' ? '1' : type == 'B' ? '2' : '3');
	else
	{
		if (action == ACTION_WRITE)
			note_write(backend, false);
		if (type == 'F')
			reply(backend, 'V');
		if (commit(backend, ""))
			send_ready(backend);
	}
}

bool backend_step(struct backend *backend)
{
	const char *message = backend->has_exited ? NULL : stream_take_message(backend->in);
	const char *body;
	char type;

	if (message == NULL)
		return false;
	type = message[0];
	body = message_bytes(message) > HEADER_BYTES ? message + HEADER_BYTES : "\0\0";
	backend->skips_to_sync &= type != 'S';
	backend->lacks_copy_end &= type != 'c' && type != 'f';
	if (backend->is_copying)
		take_copy_message(backend, type, body[1]);
	else if (!backend->skips_to_sync && strchr("dcfH", type) == NULL)
	{
		backend->has_stray_sync |= type == 'S' && backend->lacks_copy_end;
		backend->can_park = false;
		backend->message_type = type;
		backend->statement = 2 * body[0];
		backend->next_action = type == 'Q' ? body[2] : ACTION_NONE;
		take_message(backend, type, body[1]);
	}
	/* A script need not end with a Sync or a Flush, so the model also flushes whenever it runs out of input. */
	if (backend->reports_flushes && (type == 'H' || backend->in->read == backend->in->end))
		stream_add_message(backend->out, RELAY_MESSAGE, (char[]){REPORT_FLUSHED}, 1);
	return true;
}
