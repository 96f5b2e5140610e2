/*
 * clone.c - the steps of "paxosctl clone": check, copy, exchange the files, start, and verify.
 *
 * A member keeps running, and voting, until the copy is complete.  A run that ends before then is repeated from the start, and any
 * other one is resumed.  The checks here spare a working node; the server decides whether it can use the copy (command/clone.h).
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "clone.h"
#include "command.h"
#include "libs/command/clone.h"
#include "request.h"
#include "say.h"

/* The children of a run that was killed keep its lock for a moment. */
#define LOCK_WAIT_MS 3000
#define PROGRESS_MS 5000
#define MAX_COPIES 3
#define STALE_SECONDS 3600
/* A session must stay on the node that it has reached, and be able to write the hold there.  A busy disk can stall the WAL stream. */
#define DONOR_OPTIONS DIRECT_OPTIONS " -c wal_sender_timeout=10min"

/* ---------------------------------------------------------------- copying */

static bool has_copy(struct clone *clone)
{
	return files_exist(clone, STAGE_COPIED) || files_exist(clone, STAGE_INSTALLING) ||
		   files_exist(clone, STAGE_INSTALLED);
}

/* The server adopted this copy long ago, so the present run is meant to repair something else. */
static bool has_stale_copy(struct clone *clone)
{
	struct stat status;

	return stat(clone_path(clone, STAGE_INSTALLED), &status) == 0 && !files_exist(clone, CLONE_SIGNAL_FILE) &&
		   time(NULL) - status.st_mtime > STALE_SECONDS;
}

/* The second check covers what this node acknowledged until it stopped, and proves that the others have a majority without it. */
static bool stop_for_discard(struct clone *clone)
{
	bool was_running = server_is_running(clone);

	if (!donor_check_discard(clone) || !server_stop(clone, SIGINT))
		return false;
	if (donor_check_discard(clone))
		return true;
	if (was_running)
		(void) server_start(clone, donor_renew_hold);
	return false;
}

/* In a clean shutdown, a leader hands over its role.  That starts a new epoch, for which the copy would be too old (T9). */
static bool stop_after_copy(struct clone *clone)
{
	if (!server_is_running(clone) || donor_sees_follower(clone))
		return server_stop(clone, SIGINT);
	complain("WARNING:  node %s may be the leader, so its shutdown can cause a failover", clone->node_id);
	return server_stop(clone, SIGQUIT);
}

static bool make_copy(struct clone *clone, struct texts *command)
{
	bool discards = clone->arguments->option[OPTION_DISCARD_OLD] != NULL;

	if (!files_abandon_copy(clone) || !files_check_movable(clone) || !donor_choose(clone) ||
		!base_backup_prepare(clone, command) || !donor_admit(clone) || !files_check_log_stays(clone) ||
		!donor_hold_log(clone))
		return false;
	if (discards && !(stop_for_discard(clone) && files_discard_old(clone)))
		return false;
	/* A transfer starts a new epoch, so it cannot wait until the copy is complete (T9). */
	if (server_is_running(clone))
		donor_transfer_leader(clone);
	return donor_read_epoch(clone) && base_backup_run(clone, command);
}

/* Stops the server and advances to STAGE_COPIED if the copy is of use.  Otherwise the node stays as it was, which is no error. */
static bool accept_copy(struct clone *clone)
{
	bool was_running = server_is_running(clone);

	if (!server_is_past_copy(clone))
	{
		if (was_running && donor_needs_vote(clone))
			complain("WARNING:  the cluster will have no quorum until node %s has restarted", clone->node_id);
		if (!stop_after_copy(clone))
			return false;
		if (!server_is_past_copy(clone))
			return files_rename(clone, STAGE_COPYING, STAGE_COPIED);
	}
	complain("the copy may be too old, because the members or the leader have changed");
	return !was_running || server_start(clone, donor_renew_hold) != NULL;
}

static bool ensure_copy(struct clone *clone)
{
	bool may_repeat = true;

	/* As long as the old database is in place, its server may have run again and outdated the copy. */
	if (files_exist(clone, STAGE_COPIED) && files_exist(clone, "PG_VERSION") &&
		!files_rename(clone, STAGE_COPIED, STAGE_COPYING))
		return false;
	if (has_stale_copy(clone) && !files_finish(clone))
		return false;
	if (has_copy(clone))
	{
		remark("resuming with the copy of an earlier run");
		donor_resume_hold(clone);
		return true;
	}
	for (int i = 0; may_repeat && i < MAX_COPIES; i++)
	{
		struct texts command = {0};

		may_repeat = make_copy(clone, &command) && accept_copy(clone);
		texts_free(&command);
		if (has_copy(clone))
			return true;
	}
	if (clone->renew_ms != 0)
		donor_release_log(clone);
	(void) files_abandon_copy(clone);
	complain("node %s was not cloned", clone->node_id);
	return false;
}

/* ---------------------------------------------------------------- verifying */

enum
{
	STATE_HAS_FAILED,
	STATE_IS_MEMBER,
	STATE_LAG,
	STATE_DETAIL
};

static const struct statement node_state = {
	.query =
		{.text =
			 "SELECT role OPERATOR(pg_catalog.=) ANY ('{outsider,dormant,fenced,removed}'::pg_catalog.text[])"
			 "  OR EXISTS (SELECT FROM paxoskv.state WHERE diverged IS NOT NULL),"
			 " leader_id IS NOT NULL AND EXISTS (SELECT FROM paxoskv.nodes WHERE self AND state "
			 "OPERATOR(pg_catalog.<>) 'copying'),"
			 " greatest(chosen_slot, (SELECT pg_catalog.max(n.applied_slot) FROM paxoskv.nodes AS n))"
			 "  OPERATOR(pg_catalog.-) applied_slot,"
			 " detail FROM @paxos_status()"},
	.keeps_interrupt = true};

/* A linearizable read proves that apply and replay have caught up.  Until then its errors are expected, and not reported. */
static bool serves_reads(struct connection *local)
{
	static const struct statement sync = {
		.query = {.text = "SELECT @paxos_sync()"}, .no_limit = true, .keeps_interrupt = true};
	PGresult *row = ask_silently(local, &sync, 1);
	bool serves = row != NULL;

	PQclear(row);
	return serves;
}

static enum exit_status await_member(struct clone *clone, struct connection *local)
{
	enum exit_status outcome = EXIT_UNKNOWN;
	int64_t show_ms = now_ms() + PROGRESS_MS;

	while (outcome == EXIT_UNKNOWN && clone_pause())
	{
		PGresult *row = ask(local, &node_state, timeout_of(clone->arguments), NULL);

		if (row == NULL)
			break;
		donor_renew_hold(clone);
		if (PQgetvalue(row, 0, STATE_HAS_FAILED)[0] == 't')
		{
			complain("node %s cannot take part in the cluster\nDETAIL:  %s\n"
					 "HINT:  See the server's log. Running this command again takes a new copy.",
					 clone->node_id, PQgetvalue(row, 0, STATE_DETAIL));
			outcome = EXIT_NOT_SO;
		}
		else if (PQgetvalue(row, 0, STATE_IS_MEMBER)[0] == 't' && !files_exist(clone, CLONE_SIGNAL_FILE) &&
				 serves_reads(local))
			outcome = EXIT_DONE;
		else if (now_ms() >= show_ms)
		{
			remark("catching up, %s slots behind%s%s", PQgetvalue(row, 0, STATE_LAG),
				   PQgetlength(row, 0, STATE_DETAIL) > 0 ? "\nDETAIL:  " : "",
				   PQgetvalue(row, 0, STATE_DETAIL));
			show_ms = now_ms() + PROGRESS_MS;
		}
		PQclear(row);
	}
	return outcome;
}

/* Only this node's verdict counts, because another member may well be down. */
static enum exit_status compare_rows(struct clone *clone, struct connection *local)
{
	static const struct statement patience = {
		.query = {.text = "SELECT pg_catalog.set_config(name, max_val, false) FROM pg_catalog.pg_settings"
						  " WHERE name OPERATOR(pg_catalog.=) 'paxoskv.commit_timeout'"}};
	const struct statement verify = {
		.query = {"SELECT agrees FROM @paxos_verify() WHERE node_id OPERATOR(pg_catalog.=) $1::integer",
				  {clone->node_id},
				  1},
		.no_limit = true};
	enum exit_status status;
	PGresult *row;

	remark("comparing all rows with the other nodes");
	(void) ask_status(local, &patience, timeout_of(clone->arguments));
	row = ask(local, &verify, timeout_of(clone->arguments), &status);
	if (PQntuples(row) != 1 || PQgetisnull(row, 0, 0))
		status = EXIT_UNKNOWN;
	else if (PQgetvalue(row, 0, 0)[0] != 't')
	{
		complain("the clone differs from the majority\nHINT:  Check its donor with \"paxosctl verify\", and "
				 "clone another member.");
		status = EXIT_NOT_SO;
	}
	PQclear(row);
	return status;
}

static enum exit_status start_and_verify(struct clone *clone)
{
	const char *addresses = server_start(clone, donor_renew_hold);
	enum exit_status status = EXIT_UNKNOWN;
	struct connection local = {0};

	if (addresses != NULL && connection_to_addresses(&local, &clone->donor, addresses))
		status = await_member(clone, &local);
	if (status == EXIT_DONE && clone->arguments->option[OPTION_VERIFY] != NULL)
		status = compare_rows(clone, &local);
	connection_free(&local);
	if (status == EXIT_UNKNOWN)
		complain("the copy is installed, but node %s has not been verified\n"
				 "HINT:  Run the command again to resume. To take a new copy instead, first remove \"%s\".",
				 clone->node_id, clone_path(clone, WORK_DIRECTORY));
	return status;
}

/* ---------------------------------------------------------------- the command */

static enum exit_status take_steps(struct clone *clone)
{
	enum exit_status status;

	if (!ensure_copy(clone))
		return EXIT_NOT_DONE;
	if (!files_exist(clone, STAGE_INSTALLED) && !(stop_after_copy(clone) && files_install(clone)))
	{
		complain("the copy is not completely installed\nHINT:  Run the command again to resume.");
		return EXIT_UNKNOWN;
	}
	if ((status = start_and_verify(clone)) == EXIT_UNKNOWN)
		return status;
	donor_release_log(clone);
	if (!files_finish(clone))
		return EXIT_UNKNOWN;
	if (status == EXIT_DONE)
		printf("node %s is cloned and has caught up\n", clone->node_id);
	return status;
}

static enum exit_status run_locked(struct clone *clone)
{
	int lock = open(clone->data_directory, O_RDONLY | O_CLOEXEC);
	int64_t until = now_ms() + LOCK_WAIT_MS;
	enum exit_status status = EXIT_NOT_DONE;
	bool is_busy;

	if (!files_check(lock >= 0, "open directory", clone->data_directory))
		return status;
	do
		is_busy = flock(lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
	while (is_busy && now_ms() < until && clone_pause());
	if (is_busy)
		complain("another clone into \"%s\" is in progress", clone->data_directory);
	else
		status = take_steps(clone);
	close(lock);
	return status;
}

enum exit_status run_clone(struct session *session, const struct arguments *arguments)
{
	struct clone clone = {.arguments = arguments,
						  .donor = connection_duplicate(&session->connection, DONOR_OPTIONS)};
	enum exit_status status = EXIT_NOT_DONE;

	interrupt_on_termination(true);
	if (geteuid() == 0)
		complain("cannot clone as root\nHINT:  Run paxosctl as the owner of the data directory, such as "
				 "postgres.");
	else if (server_inspect(&clone, arguments->words[0]))
		status = run_locked(&clone);
	interrupt_on_termination(false);
	connection_leave(&clone.donor, NULL);
	texts_free(&clone.server_options);
	texts_free(&clone.strings);
	return status;
}
