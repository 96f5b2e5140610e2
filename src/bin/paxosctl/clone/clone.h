/*
 * clone.h - the parts of "paxosctl clone", which replaces a node's database with a physical copy of a member's (T9).
 *
 * From the top down, a file calls only those below it:
 *
 *	 clone.c		the order of the steps, and the final checks
 *	 base_backup.c	disk space, pg_basebackup and its progress
 *	 donor.c		the choice of a donor, membership, and the hold on the log
 *	 server.c		the local server's settings, log identity and processes
 *	 files.c		the exchange of the database's files
 *
 * Unless noted otherwise, a function that returns false or NULL has reported the error.
 */
#ifndef CLONE_H
#define CLONE_H

#include "libs/command/clone.h"
#include "connection.h"
#include "libs/log/format.h"

/*
 * All work happens inside the data directory, which may be a mount point.  Base backups omit names with this prefix.  The name of
 * the copy's directory records how far the clone has come, so that each step commits with a rename.
 */
#define WORK_DIRECTORY CLONE_WORK_DIRECTORY
#define STAGE_COPYING CLONE_COPYING_DIRECTORY
#define STAGE_COPIED WORK_DIRECTORY "/copied"         /* the old files are being moved out */
#define STAGE_INSTALLING WORK_DIRECTORY "/installing" /* the new files are being moved in */
#define STAGE_INSTALLED WORK_DIRECTORY "/installed"

struct clone
{
	const struct arguments *arguments;
	struct texts strings; /* owns all strings of the command */

	const char *config_directory;
	const char *data_directory;
	const char *log_directory;
	const char *programs;
	const char *node_id;
	const char *database;
	const char *server_log;
	struct texts server_options; /* from its last command line */
	const char *listen;
	int major;

	struct connection donor;
	const char *donor_id;
	const char *donor_slot; /* the copy will have applied at least this slot */
	uint64_t copy_epoch;    /* and will be of at least this epoch */
	int64_t renew_ms;       /* when to renew the hold on the log; 0 if there is none */
};

/* files.c */
const char *clone_keep(struct clone *clone, char *text);
#define clone_format(clone, ...) clone_keep(clone, format_text(__VA_ARGS__))
const char *clone_path(struct clone *clone, const char *name);
/* Reports errno if "succeeded" is false, and returns "succeeded". */
bool files_check(bool succeeded, const char *action, const char *path);
bool files_exist(struct clone *clone, const char *name);
/* Returns the contents, or "" if the file is unreadable. */
const char *files_read(struct clone *clone, const char *path);
bool files_rename(struct clone *clone, const char *from, const char *to);
/* Creates a directory for the copy's WAL or a tablespace, which files_abandon_copy() will remove too. */
bool files_add_external(struct clone *clone, const char *path);
bool files_abandon_copy(struct clone *clone);
bool files_check_movable(struct clone *clone);
bool files_check_log_stays(struct clone *clone);
uint64_t files_old_bytes(struct clone *clone, uint64_t device);
bool files_discard_old(struct clone *clone);
/* Advances from STAGE_COPIED or STAGE_INSTALLING to STAGE_INSTALLED.  The server must be stopped. */
bool files_install(struct clone *clone);
bool files_finish(struct clone *clone);

/* server.c */
bool server_inspect(struct clone *clone, const char *directory);
/* Returns false, silently, if there is no readable log. */
bool server_read_log(struct clone *clone, struct plog_metadata *metadata);
/* Returns whether the log may be of a later epoch than the copy, which the server would then refuse (T9). */
bool server_is_past_copy(struct clone *clone);
/* Warns if other nodes are unlikely to reach the running server at this HOST:PORT. */
void server_check_address(struct clone *clone, const char *address);
bool server_is_running(struct clone *clone);
/* The signal is SIGINT for a fast shutdown, or SIGQUIT for an immediate one. */
bool server_stop(struct clone *clone, int signal_number);
/* Starts the server unless it is running, waits until it is ready, and returns its addresses.  Calls on_wait meanwhile. */
const char *server_start(struct clone *clone, void (*on_wait)(struct clone *clone));
/* Sleeps between two polls.  Returns false after Ctrl-C. */
bool clone_pause(void);

/* donor.c */
PGresult *donor_ask(struct clone *clone, const char *sql, const char *first, const char *second);
bool donor_choose(struct clone *clone);
/* Checks that the local log is that of a member, after adding the node if it is new. */
bool donor_admit(struct clone *clone);
/* Checks that the donor is current, and that enough other voters have the data for this node to delete its own. */
bool donor_check_discard(struct clone *clone);
/* Returns true if the donor confirms that this node is not the leader. */
bool donor_sees_follower(struct clone *clone);
/* Tries to move the leadership from this node to another voter. */
void donor_transfer_leader(struct clone *clone);
/* Returns true if this node is a working voter, and the others have no majority without it. */
bool donor_needs_vote(struct clone *clone);
/* These set copy_epoch before the copy, and advance it during the copy. */
bool donor_read_epoch(struct clone *clone);
void donor_follow_epoch(struct clone *clone);
/* Returns the name of the hold, which is also pg_basebackup's application_name. */
const char *donor_hold_name(struct clone *clone);
bool donor_hold_log(struct clone *clone);
void donor_resume_hold(struct clone *clone);
void donor_renew_hold(struct clone *clone);
void donor_release_log(struct clone *clone);

/* base_backup.c */
/* Creates the directories, checks their free space, and builds pg_basebackup's command line. */
bool base_backup_prepare(struct clone *clone, struct texts *command);
bool base_backup_run(struct clone *clone, const struct texts *command);

#endif /* CLONE_H */
