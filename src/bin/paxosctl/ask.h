/*
 * ask.h - a statement, asked until a node answers it; and the truth about a write that none has answered.
 *
 * A write carries a request id.  So it can be sent again, to any node, and has its effect once.
 */
#ifndef ASK_H
#define ASK_H

#include "connection.h"
#include "exit_status.h"
#include "query.h"

#define REQUEST_ID_SIZE 256

enum effect
{
	EFFECT_NONE,    /* it reads, and may be asked again */
	EFFECT_WRITE,   /* it has a request id */
	EFFECT_MEMBERS, /* it has one, too; the change goes on when nobody waits for it any more */
	EFFECT_SHARDS,  /* it is idempotent without one, and likewise goes on */
	EFFECT_ONCE     /* it has none, and is not sent again when its answer is lost */
};

struct statement
{
	struct query query;     /* "@" in its text is the schema of the functions */
	const char *retry_text; /* if set, it replaces that text once an attempt may have been applied */
	enum effect effect;
	const char *request_id;
	char *random_id;  /* the buffer of request_id if paxosctl has made it up; a server's ID may replace it */
	bool own_id;      /* the user made it up, to repeat the call if need be */
	bool is_verbatim; /* "@" has no special meaning in its text */
	bool no_limit;    /* it takes as long as it takes */
	bool in_transaction; /* it cannot be sent again after an error */
	bool
		repeats; /* until Ctrl-C, which counts more than an answer; on_row updates its values, so it can resume */
	bool keeps_interrupt; /* after Ctrl-C, interrupt_came() stays true, so that the caller's loop ends too */
	bool is_part;         /* of a series of writes, so the caller says what has been changed */
	const char *handled_sqlstate; /* the caller handles this refusal, so it is not reported */
};

/*
 * The result is the caller's; NULL: there is none, it has said why, and *status is what the program exits with.  "status" may be NULL.
 */
PGresult *ask(struct connection *connection, const struct statement *statement, int64_t timeout_ms,
			  enum exit_status *status);

/* As ask(), for a statement whose rows do not matter. */
enum exit_status ask_status(struct connection *connection, const struct statement *statement,
							int64_t timeout_ms);

/* As ask(), but it reports nothing. */
PGresult *ask_silently(struct connection *connection, const struct statement *statement, int64_t timeout_ms);

#endif /* ASK_H */
