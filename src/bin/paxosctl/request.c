/*
 * request.c - see request.h.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "output.h"
#include "request.h"
#include "say.h"

#define TIMEOUT_MS 10000
#define TIMEOUT_MAX_S 86400.0

int64_t timeout_of(const struct arguments *arguments)
{
	const char *text = arguments->option[OPTION_TIMEOUT];
	char *end;
	double seconds;

	if (text == NULL)
		return TIMEOUT_MS;
	seconds = strtod(text, &end);
	if (end == text || *end != '\0' || !(seconds > 0 && seconds <= TIMEOUT_MAX_S))
	{
		complain("--timeout must be a positive number of seconds, at most 86400, not \"%s\"", text);
		return -1;
	}
	return (int64_t) (seconds * 1000) + 1;
}

const char *option_or(const struct arguments *arguments, enum option_id option, const char *otherwise)
{
	return arguments->option[option] != NULL ? arguments->option[option] : otherwise;
}

const char *partition_of(const struct arguments *arguments)
{
	return option_or(arguments, OPTION_PARTITION, "default");
}

bool check_number(const char *text, const char *what)
{
	if (text[0] != '\0' && text[strspn(text, "0123456789")] == '\0')
	{
		errno = 0;
		if (strtoll(text, NULL, 10) >= 0 && errno == 0)
			return true;
	}
	complain("%s must be a non-negative integer, not \"%s\"", what, text);
	return false;
}

const char *request_name(struct statement *statement, const struct arguments *arguments)
{
	static char name[REQUEST_ID_SIZE];
	unsigned char random[16];

	statement->own_id = arguments->option[OPTION_REQUEST_ID] != NULL;
	statement->request_id = arguments->option[OPTION_REQUEST_ID];
	if (statement->own_id)
		return statement->request_id;
	if (getentropy(random, sizeof random) != 0)
	{
		complain("could not generate a random request ID: %s", strerror(errno));
		exit(EXIT_NOT_DONE);
	}
	for (size_t i = 0; i < sizeof random; i++)
		snprintf(name + 2 * i, 3, "%02x", random[i]);
	return statement->request_id = statement->random_id = name;
}

PGresult *request(struct session *session, const struct arguments *arguments,
				  const struct statement *statement, enum exit_status *status)
{
	return ask(&session->connection, statement, timeout_of(arguments), status);
}

enum exit_status request_table(struct session *session, const struct arguments *arguments,
							   const struct statement *statement)
{
	enum exit_status status;
	PGresult *rows = request(session, arguments, statement, &status);

	if (rows != NULL)
		print_table(arguments, &session->connection, rows);
	PQclear(rows);
	return status;
}

enum exit_status request_value(struct session *session, const struct arguments *arguments,
							   const struct statement *statement)
{
	enum exit_status status;
	PGresult *row = request(session, arguments, statement, &status);

	if (row != NULL)
		print_value(arguments, &session->connection, row);
	PQclear(row);
	return status;
}
