/*
 * restart.h - lets the server restart itself under the same process ID (U14).
 */
#ifndef PAXOSKV_SHARED_RESTART_H
#define PAXOSKV_SHARED_RESTART_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/ipc.h"

/* A postmaster that has restarted itself has this in its environment, with the note of the one before. */
#define RESTARTED "PAXOSKV_RESTARTED"
#define COMMAND_LINE_FILE "/proc/self/cmdline"

/* Returns the strings as an array for execv(). */
extern char **restart_make_arguments(const List *words);

/* ---- In the postmaster, while the library is preloaded */

extern void restart_save_command_line(void);
/* The callback runs after the sockets and shared memory are gone.  Without one, the server restarts only on request. */
extern void restart_prepare(pg_on_exit_callback at_exit);

/* ---- In that callback */

extern bool restart_is_requested(void);
/* Blocks all signals and sleeps.  Returns false if somebody has asked the server to stop. */
extern bool restart_pause(long ms);
/* Call restart_pause() first.  A stop signal that arrives after that stays pending for the new postmaster. */
extern void restart_execute(const char *note);

/* ---- In a worker */

/* Removes the options that a restart has added from postmaster.opts. */
extern void restart_hide_paths(void);

/*
 * SIGINT requests a fast shutdown first, which becomes an immediate one after limit_s unless that is 0.  SIGQUIT requests an immediate
 * one.  If the server is being stopped anyway, it stays down.
 */
extern void restart_request(int signal_number, unsigned int limit_s);

#endif /* PAXOSKV_SHARED_RESTART_H */
