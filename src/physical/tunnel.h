/*
 * tunnel.h - runs PostgreSQL's client programs against the primary, with the cluster's own credentials (U9, U15).
 *
 * libpq cannot take part in the nodes' handshake.  So a program connects to a Unix-domain socket in the data directory, and a process of
 * ours logs in for it and then copies the bytes.
 */
#ifndef PAXOSKV_PHYSICAL_TUNNEL_H
#define PAXOSKV_PHYSICAL_TUNNEL_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "physical/node_file.h"

/* The path of a socket is limited to about 100 bytes, which that of the data directory can exceed. */
#define TUNNEL_CONNINFO "host=/proc/self/cwd/" NODE_DIRECTORY " port=5432 user=paxoskv dbname=paxoskv"

/*
 * Runs a job in a child process that uses no shared memory, and returns its ID, or -1.  The child leads a process group, dies with its
 * parent, and first waits for all processes of earlier jobs.  Its exit status is 0 if the function returns true.
 */
extern pid_t tunnel_start_job(bool (*job)(const struct control *control), const struct control *control);
/* Calls the function unless a job is running.  A job that starts meanwhile waits for it. */
extern void tunnel_run_between_jobs(void (*work)(void));

/* The rest is for jobs.  This runs the program that the first word names, in the server's directory of programs. */
extern bool tunnel_run(const struct control *control, List *words);
/* Runs a program that needs no connection, with the server's search path and environment. */
extern bool tunnel_run_from_path(List *words);
/* Returns the lines of the primary's timeline history file. */
extern bool tunnel_read_history(const struct control *control, List **lines);
/* Runs SQL on the primary, and returns the columns of all its rows. */
extern bool tunnel_query(const struct control *control, const char *sql, List **values);
/*
 * Likewise in any process, and in that database, or in any if it is NULL.  Returns NULL, or else why it has failed.  A node admits the
 * term's members as its primary, and its primary as a standby.
 */
extern const char *tunnel_query_member(const struct control *control, uint32 node_id,
									   const char *database_name, const char *sql, List **values);

#endif /* PAXOSKV_PHYSICAL_TUNNEL_H */
