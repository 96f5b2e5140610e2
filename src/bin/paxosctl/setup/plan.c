/*
 * plan.c - collects the changes to the local server, shows them, and makes them.
 *
 * Configuration files only gain lines.  If the server rejects them or does not start, the old files are put back.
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

/* A symbolic link stays in place, and its target is changed. */
static struct file_change *find_configuration(struct plan *plan, const char *name)
{
	const char *path = keep_text(realpath(name, NULL));
	struct file_change *change;
	struct stat status;

	if (path == NULL || stat(path, &status) != 0 || eaccess(path, W_OK) != 0 ||
		eaccess(directory_of(path), W_OK) != 0)
		setup_fail("the server's user cannot replace \"%s\": %s\nHINT:  If another tool manages that file, "
				   "see \"Manual configuration\" in the manual.",
				   name, strerror(errno));
	change = find_change(plan, path);
	if (change->added == NULL)
	{
		change->new_text = change->old_text = read_required_file(path);
		change->added = "";
		change->mode = status.st_mode & 0777;
	}
	return change;
}

void plan_line(struct setup *setup, const char *path, const char *line,
			   size_t (*find_offset)(const char *text))
{
	struct file_change *change = find_configuration(&setup->plan, path);
	const char *shown = keep_format("\n      %s", line);
	const char *text = change->new_text;
	int place = (int) find_offset(text);
	bool lacks_newline = place > 0 && text[place - 1] != '\n';

	if (strstr(change->added, shown) != NULL)
		return;
	change->added = keep_format("%s%s", change->added, shown);
	change->new_text = keep_format("%.*s%s%s\t# added by paxosctl\n%s", place, text,
								   lacks_newline ? "\n" : "", line, text + place);
}

/* ---------------------------------------------------------------- showing */

static void show(const struct setup *setup)
{
	const struct plan *plan = &setup->plan;
	const char *credentials = "";

	for (int i = 0; i < plan->n_statements; i++)
		setup_print("  - %s", plan->descriptions[i]);
	for (int i = 0; i < plan->n_files; i++)
		if (plan->files[i].added == NULL)
			credentials = keep_format("%s %s", credentials, basename(plan->files[i].path));
	if (credentials[0] != '\0')
		setup_print("  - write these files in %s:%s", local_credential(setup, ""), credentials);
	for (int i = 0; i < plan->n_files; i++)
		if (plan->files[i].added != NULL)
			setup_print("  - add to %s:%s", plan->files[i].path, plan->files[i].added);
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
	must_ask |= plan->n_statements > 0 || plan->n_files > 0 || plan->restart_command != NULL;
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

static void restore_files(const struct plan *plan)
{
	for (int i = 0; i < plan->n_files; i++)
		if (plan->files[i].old_text != NULL)
			write_file(plan->files[i].path, plan->files[i].old_text, plan->files[i].mode);
}

/* A reload would only log the error, and the server would fail at its next start. */
static void check_written_files(struct setup *setup)
{
	const char *error = local_find_broken_line(setup);

	if (error[0] == '\0')
		return;
	restore_files(&setup->plan);
	setup_fail("the new configuration would have an error in %s\n"
			   "DETAIL:  The previous files have been restored.\n"
			   "HINT:  Add the lines shown above to that file yourself.",
			   error);
}

static void restart(struct setup *setup)
{
	setup_note_change();
	remark("restarting PostgreSQL");
	if (local_restart(setup))
		return;
	complain("the server did not start; restoring its previous configuration");
	restore_files(&setup->plan);
	setup_fail("%s\nHINT:  Its log has the reason.",
			   local_restart(setup) ? "the server is running again, without the new configuration"
									: "the server does not start with that either, and is down");
}

void plan_apply(struct setup *setup)
{
	const struct plan *plan = &setup->plan;
	const char *credentials = local_credential(setup, "");

	check_unchanged(plan);
	for (int i = 0; i < plan->n_statements; i++)
	{
		sql_execute(&setup->local, plan->statements[i]);
		setup_note_change();
	}
	for (int i = 0; i < plan->n_files; i++)
	{
		setup_check(plan->files[i].added != NULL || mkdir(credentials, 0755) == 0 || errno == EEXIST,
					"create directory", credentials);
		write_file(plan->files[i].path, plan->files[i].new_text, plan->files[i].mode);
		setup_note_change();
	}
	check_written_files(setup);
	/* An interrupted run may have written its files without a reload. */
	if (plan->restart_command == NULL)
		sql_execute(&setup->local, "SELECT pg_reload_conf()");
	else
		restart(setup);
}
