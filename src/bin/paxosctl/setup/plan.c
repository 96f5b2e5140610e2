/*
 * plan.c - collects the changes to the local server, shows them, and makes them.
 *
 * If the server rejects the new files or does not start, the old files are put back, unless that would reopen a server that has to be closed.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "say.h"
#include "setup.h"

/* ---------------------------------------------------------------- collecting */

void plan_statement(struct setup *setup, const char *text, const char *description)
{
	struct plan *plan = &setup->plan;

	if (plan->n_statements == PLAN_STATEMENTS_MAX)
		setup_fail("the plan has too many statements");
	plan->statements[plan->n_statements] = text;
	plan->descriptions[plan->n_statements++] = description;
}

static struct file_change *find_change(struct plan *plan, const char *path)
{
	for (int i = 0; i < plan->n_files; i++)
		if (strcmp(plan->files[i].path, path) == 0)
			return &plan->files[i];
	if (plan->n_files == PLAN_FILES_MAX)
		setup_fail("the plan has too many files");
	plan->files[plan->n_files] = (struct file_change){.path = path, .old_text = read_optional_file(path)};
	return &plan->files[plan->n_files++];
}

bool plan_credential(struct setup *setup, const char *name, const char *text, mode_t mode)
{
	const char *old = read_optional_file(local_credential(setup, name));
	struct file_change *change;

	if (old != NULL && strcmp(old, text) == 0)
		return false;
	change = find_change(&setup->plan, local_credential(setup, name));
	change->new_text = text;
	change->mode = mode;
	return true;
}

/* A symbolic link stays in place, and its target is changed.  A new file is not for everyone, since settings can be secrets. */
static struct file_change *find_configuration(struct plan *plan, const char *name)
{
	const char *target = keep_text(realpath(name, NULL));
	struct file_change *change = find_change(plan, target != NULL ? target : name);
	struct stat status;

	if (change->shown == NULL)
	{
		change->new_text = change->old_text;
		change->shown = "";
		change->mode = stat(change->path, &status) == 0 ? status.st_mode & 0777 : 0640;
	}
	return change;
}

static bool is_changed(const struct file_change *change)
{
	return change->new_text != change->old_text;
}

const char *plan_text(struct setup *setup, const char *path)
{
	const char *text = find_configuration(&setup->plan, path)->new_text;

	return text != NULL ? text : "";
}

void plan_splice(struct setup *setup, const char *path, const char *start, const char *end, const char *lines)
{
	struct file_change *change = find_configuration(&setup->plan, path);
	int length = change->new_text != NULL ? (int) (start - change->new_text) : 0;

	if ((change->old_text != NULL && eaccess(change->path, W_OK) != 0) ||
		eaccess(directory_of(change->path), W_OK) != 0)
		setup_fail("the server's user cannot replace \"%s\": %s\nHINT:  If another tool manages that file, "
				   "see \"Manual configuration\" in the manual.",
				   path, strerror(errno));
	change->new_text = keep_format("%.*s%s%s%s", length, start - length,
								   length > 0 && start[-1] != '\n' ? "\n" : "", lines, end);
}

void plan_show_line(struct setup *setup, const char *path, char sign, const char *line)
{
	struct file_change *change = find_configuration(&setup->plan, path);
	/* These options of pg_hba.conf are secrets. */
	const char *secret = strstr(line, "ldapbindpasswd") != NULL ? strstr(line, "ldapbindpasswd")
																: strstr(line, "radiussecrets");

	if (secret != NULL)
		line = keep_format("%.*s...", (int) (secret - line), line);
	change->shown = keep_format("%s\n      %c %s", change->shown, sign, line);
}

void plan_line(struct setup *setup, const char *path, const char *line,
			   size_t (*find_offset)(const char *text))
{
	const char *text = plan_text(setup, path);

	text += find_offset(text);
	plan_show_line(setup, path, '+', line);
	plan_splice(setup, path, text, text,
				keep_format("%s%s\n", line, strstr(line, SHARED_RULE_MARK) != NULL ? "" : ADDED_MARK));
}

void plan_signal(struct setup *setup, const char *name)
{
	struct file_change *change = find_configuration(&setup->plan, local_path(setup, name));

	if (change->new_text == NULL)
		change->new_text = "";
}

void plan_removal(struct setup *setup, const char *path)
{
	find_configuration(&setup->plan, path)->new_text = NULL;
}

void plan_restart(struct setup *setup)
{
	if (setup->plan.restart_command == NULL)
		setup->plan.restart_command = local_find_restart_command(setup);
}

/* ---------------------------------------------------------------- showing */

static void show(const struct setup *setup)
{
	const struct plan *plan = &setup->plan;
	const char *credentials = "";

	for (int i = 0; i < plan->n_statements; i++)
		setup_print("  - %s", plan->descriptions[i]);
	for (int i = 0; i < plan->n_files; i++)
		if (plan->files[i].shown == NULL)
			credentials = keep_format("%s %s", credentials, basename(plan->files[i].path));
	if (credentials[0] != '\0')
		setup_print("  - write these files in %s:%s", local_credential(setup, ""), credentials);
	for (const struct file_change *file = plan->files; file < plan->files + plan->n_files; file++)
		if (file->shown != NULL && is_changed(file))
			setup_print("  - %s %s%s",
						file->new_text == NULL   ? "delete"
						: file->old_text == NULL ? "create"
												 : "edit",
						file->path, file->new_text != NULL ? file->shown : "");
	if (plan->restart_command != NULL)
		setup_print("  - restart PostgreSQL, which ends all its sessions: %s", plan->restart_command);
}

static bool user_agrees(const char *question)
{
	char line[64];
	const char *answer = line;

	fprintf(stderr, "%s [y/N] ", question);
	if (wait_until(STDIN_FILENO, POLLIN, NEVER) != WAKE_READY || fgets(line, sizeof line, stdin) == NULL)
		answer = NULL;
	if (answer == NULL || !isatty(STDIN_FILENO))
		fputc('\n', stderr);
	answer = next_item(&answer, '\n');
	return answer != NULL && (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0);
}

bool plan_confirm(struct setup *setup, const char *last_steps, bool must_ask)
{
	const struct plan *plan = &setup->plan;
	bool is_dry = setup->arguments->option[OPTION_DRY_RUN] != NULL;

	setup_print("paxosctl %s:", is_dry ? "would" : "will");
	show(setup);
	for (const char *step; (step = next_item(&last_steps, '\n')) != NULL;)
		setup_print("  - %s", step);
	must_ask |= plan->n_statements > 0 || plan->restart_command != NULL;
	for (int i = 0; i < plan->n_files; i++)
		must_ask |= is_changed(&plan->files[i]);
	if (!is_dry && must_ask && setup->arguments->option[OPTION_YES] == NULL &&
		!user_agrees(plan->restart_command != NULL ? "Make these changes, and restart PostgreSQL?"
												   : "Make these changes?"))
		setup_fail("the changes were not confirmed%s",
				   isatty(STDIN_FILENO) ? "" : "\nHINT:  In a script, use --yes.");
	return !is_dry;
}

/* ---------------------------------------------------------------- applying */

void write_file(const char *path, const char *text, mode_t mode)
{
	const char *temporary = keep_format("%s.%s.tmp", path, random_hex(4));
	int file = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	bool is_written = file >= 0 && dprintf(file, "%s", text) >= 0 && fchmod(file, mode) == 0 &&
					  fsync(file) == 0 && rename(temporary, path) == 0;
	int error = errno;

	if (file >= 0)
		close(file);
	if (!is_written)
	{
		(void) unlink(temporary);
		setup_fail("could not write \"%s\": %s", path, strerror(error));
	}
	if ((file = open(directory_of(path), O_RDONLY | O_CLOEXEC)) >= 0)
	{
		(void) fsync(file);
		close(file);
	}
}

/* The question may have been open for a long time. */
static void check_unchanged(const struct plan *plan)
{
	for (int i = 0; i < plan->n_files; i++)
		if (plan->files[i].old_text != NULL &&
			strcmp(read_required_file(plan->files[i].path), plan->files[i].old_text) != 0)
			setup_fail("file \"%s\" has changed in the meantime", plan->files[i].path);
}

/* Files are deleted last, when no other names them any more.  New credentials stay for the next attempt. */
static void write_files(const struct plan *plan, bool restores)
{
	for (int deletes = 0; deletes <= 1; deletes++)
		for (const struct file_change *file = plan->files; file < plan->files + plan->n_files; file++)
		{
			const char *text = restores ? file->old_text : file->new_text;

			if (is_changed(file) && !deletes && text != NULL)
				write_file(file->path, text, file->mode);
			else if (is_changed(file) && deletes && text == NULL && file->shown != NULL)
				setup_check(unlink(file->path) == 0 || errno == ENOENT, "delete", file->path);
		}
}

/* A reload would only log the error, and the server would fail at its next start. */
static void check_written_files(struct setup *setup)
{
	const char *error = local_find_broken_line(setup);

	if (error[0] == '\0' || setup->must_close)
		return;
	write_files(&setup->plan, true);
	setup_fail("the new configuration would have an error in %s\n"
			   "DETAIL:  The previous files have been restored.\n"
			   "HINT:  Provide what that line needs, or make the changes shown above yourself.",
			   error);
}

static void restart(struct setup *setup)
{
	setup_note_change();
	remark("restarting PostgreSQL");
	if (local_restart(setup))
		return;
	if (setup->must_close)
		setup_fail("the server is closed, but it does not start, or accepts no connections\nHINT:  Its log "
				   "has the reason. Correct that, and start it.");
	complain("the server did not start; restoring its previous configuration");
	write_files(&setup->plan, true);
	setup_fail("%s\nHINT:  Its log has the reason.",
			   local_restart(setup) ? "the server is running again, without the new configuration"
									: "the server does not start with that either, and is down");
}

static void make_directory(const char *path, mode_t mode)
{
	setup_check(mkdir(path, mode) == 0 || errno == EEXIST, "create directory", path);
}

void plan_apply(struct setup *setup)
{
	const struct plan *plan = &setup->plan;

	check_unchanged(plan);
	for (int i = 0; i < plan->n_statements; i++)
	{
		sql_execute(&setup->local, plan->statements[i]);
		setup_note_change();
	}
	for (int i = 0; i < plan->n_files; i++)
	{
		if (plan->files[i].shown == NULL)
		{
			make_directory(local_credential(setup, ""), 0755);
			make_directory(directory_of(plan->files[i].path), 0700);
		}
		if (is_changed(&plan->files[i]))
			setup_note_change();
	}
	write_files(plan, false);
	check_written_files(setup);
	/* An interrupted run may have written its files without a reload. */
	if (plan->restart_command == NULL)
		sql_execute(&setup->local, "SELECT pg_reload_conf()");
	else
		restart(setup);
}
