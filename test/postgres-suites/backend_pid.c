/*
 * backend_pid.c - preloaded into isolationtester, which asks the server whether the process with this ID is blocked.
 *
 * A relayed session gets the ID of the relaying backend at login, because cancel requests go there.
 */
#include <stdlib.h>

#include <libpq-fe.h>

int PQbackendPID(const PGconn *connection)
{
	PGresult *result = PQexec((PGconn *) connection, "SELECT pg_backend_pid()");
	int pid = PQntuples(result) == 1 ? (int) strtol(PQgetvalue(result, 0, 0), NULL, 10) : 0;

	PQclear(result);
	return pid;
}
