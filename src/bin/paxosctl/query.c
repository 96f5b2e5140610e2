/*
 * query.c - see query.h.
 */
#include <poll.h>

#include "query.h"

/* The types' OIDs, the same in every PostgreSQL. */
#define TEXT 25
#define BYTEA 17

/* Who still sends is not late. */
#define MORE_MS 10000

/* A value of megabytes takes its time, and a server that hangs takes none of it. */
static enum wake flush(PGconn *server, int64_t until)
{
	while (PQflush(server) == 1)
	{
		enum wake wake = wait_until(PQsocket(server), POLLIN | POLLOUT, until);

		if (wake != WAKE_READY)
			return wake;
		if (!PQconsumeInput(server))
			break;
	}
	return WAKE_READY;
}

enum wake query_send(PGconn *server, const struct query *query, int64_t until)
{
	const int lengths[MAX_VALUES] = {query->bytea_length};
	const int formats[MAX_VALUES] = {query->bytea_length > 0};
	const Oid types[MAX_VALUES] = {
		query->bytea_length > 0 ? BYTEA : TEXT, TEXT, TEXT, TEXT, TEXT, TEXT, TEXT, TEXT};

	PQsetnonblocking(server, 1);
	if (!PQsendQueryParams(server, query->text, query->count, types, query->values, lengths, formats,
						   query->binary_result))
		return WAKE_READY;
	if (query->on_row != NULL || query->row_by_row)
		PQsetSingleRowMode(server);
	return flush(server, until);
}

/* Extends the deadline while data keeps arriving. */
static enum wake await_result(PGconn *server, int64_t *until)
{
	while (PQisBusy(server))
	{
		enum wake wake = wait_until(PQsocket(server), POLLIN, *until);

		if (wake != WAKE_READY)
			return wake;
		if (!PQconsumeInput(server))
			break; /* lost: PQgetResult() says so */
		if (*until != NEVER && *until < now_ms() + MORE_MS)
			*until = now_ms() + MORE_MS;
	}
	return WAKE_READY;
}

enum wake query_next_result(PGconn *server, int64_t until, PGresult **result)
{
	enum wake wake = await_result(server, &until);

	*result = wake == WAKE_READY ? PQgetResult(server) : NULL;
	return wake;
}

enum wake query_receive(PGconn *server, const struct query *query, int64_t until, PGresult **result)
{
	while (true)
	{
		enum wake wake = await_result(server, &until);
		PGresult *next;

		if (wake != WAKE_READY)
			return wake;
		next = PQgetResult(server);
		if (next == NULL)
			return WAKE_READY;
		if (PQresultStatus(next) == PGRES_SINGLE_TUPLE)
		{
			query->on_row(query->context, next);
			PQclear(next);
			if (query->row_ms != 0)
				until = now_ms() + query->row_ms;
			continue;
		}
		PQclear(*result); /* of several the last one counts */
		*result = next;
		if (PQresultStatus(next) == PGRES_COPY_IN || PQresultStatus(next) == PGRES_COPY_OUT)
			return WAKE_READY;
	}
}
