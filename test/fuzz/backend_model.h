/*
 * backend_model.h - a relayed session's backend, after PostgresMain(), CopyGetData() and src/physical/session/.
 *
 * Its replies depend only on the client's messages.  A message's body is empty, or has a unique number, two actions and padding.
 */
#ifndef BACKEND_MODEL_H
#define BACKEND_MODEL_H

#include "libs/command/conversation.h"

#define MESSAGES_MAX 64
#define STATEMENTS_MAX (2 * MESSAGES_MAX + 2)
#define HEADER_BYTES 5

/* Only Query has a second action.  Messages that run no statement only know ACTION_FAIL. */
enum action
{
	ACTION_NONE,
	ACTION_READ,
	ACTION_WRITE,
	ACTION_BEGIN,
	ACTION_COMMIT,
	ACTION_FAIL,
	ACTION_CONFLICT, /* a write whose commit fails after it was announced */
	ACTION_PUT,      /* an effect without a ticket */
	ACTION_CALL,     /* a commit inside a procedure */
	ACTION_SET,
	ACTION_LISTEN,
	ACTION_NOTICE,
	ACTION_COPY,
	ACTION_REFUSED_COPY, /* fails after CopyInResponse, before it reads anything */
	N_ACTIONS
};

struct stream
{
	size_t read;
	size_t end;
	char bytes[MESSAGES_MAX * 400];
};

struct effect
{
	enum
	{
		EFFECT_COMMIT,
		EFFECT_MARK,
		EFFECT_PUT
	} kind;
	int statement;
	size_t position; /* how much output precedes it */
};

struct backend
{
	struct stream *in;
	struct stream *out;
	struct session_status status;
	uint64_t last_mark;
	char transaction_status;
	char setting;
	char message_type; /* of the message that is running */
	int statement;
	enum action next_action;
	int writer; /* the last statement that has written in an implicit transaction, or 0 */
	bool has_conflict;
	bool expects_commit;
	bool skips_to_sync;
	bool is_copying;
	bool lacks_copy_end; /* a COPY has begun, and the client has not ended it */
	bool has_stray_sync; /* a Sync was answered only because its COPY had failed */
	bool reports_flushes;
	bool can_park;
	bool has_exited;
	int n_effects;
	struct effect effects[3 * STATEMENTS_MAX];
};

void stream_add(struct stream *stream, const void *bytes, size_t length);
void stream_add_message(struct stream *stream, char type, const void *body, size_t length);
/* Returns NULL unless a whole message is unread. */
const char *stream_take_message(struct stream *stream);
size_t message_bytes(const char *message);

/* Handles one message, or returns false. */
bool backend_step(struct backend *backend);
void backend_park(struct backend *backend);

#endif /* BACKEND_MODEL_H */
