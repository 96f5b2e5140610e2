/*
 * query.h - one statement to one server, without waiting for longer than wanted.
 *
 * A statement must not depend on search_path, or it could run another role's code.  Qualify every function, operator,
 * relation and type that is not a keyword, and avoid syntax that looks up "=" (NULLIF, IN, USING, simple CASE).  Give
 * the extension's functions arguments of exactly their declared types, so that no overload in their schema is a better
 * match.  Setting search_path would not do: behind a transaction pooler, the setting reaches other clients instead.
 */
#ifndef QUERY_H
#define QUERY_H

#include <libpq-fe.h>
#include <stdint.h>

#include "wait.h"

#define IS " OPERATOR(pg_catalog.=) "

#define MAX_VALUES 8

struct query
{
	const char *text;
	const char *values[MAX_VALUES]; /* of $1 and so on, all of them text; NULL is NULL */
	int count;
	/* If there is one, it gets each row as it comes, and the result in the end has none. */
	void (*on_row)(void *context, const PGresult *row);
	void *context;
	int64_t row_ms;   /* unless 0, the rows never end, and each is due this long after the previous one */
	int bytea_length; /* unless 0, $1 is a bytea of this length instead */
	bool binary_result;
	bool row_by_row; /* for query_next_result(); implied by on_row */
};

/* WAKE_READY: it is sent, or the connection is lost, which query_receive() will find. */
enum wake query_send(PGconn *server, const struct query *query, int64_t until);

/* WAKE_READY: the result is the caller's; NULL or an error's.  Otherwise it may be called again. */
enum wake query_receive(PGconn *server, const struct query *query, int64_t until, PGresult **result);

/* Like PQgetResult(), for a caller that reads the rows of several servers in turn.  WAKE_READY: the result is the caller's. */
enum wake query_next_result(PGconn *server, int64_t until, PGresult **result);

#endif /* QUERY_H */
