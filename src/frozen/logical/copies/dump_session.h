/*
 * dump_session.h - answers pg_dump's queries in the current transaction.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_DUMP_SESSION_H
#define PAXOSKV_PRIMARY_COPIES_DUMP_SESSION_H

/* Serves a connected, nonblocking socket with the active snapshot, until the client ends the session.  A query's error is raised here. */
extern void dump_session_serve(pgsocket socket);

#endif /* PAXOSKV_PRIMARY_COPIES_DUMP_SESSION_H */
