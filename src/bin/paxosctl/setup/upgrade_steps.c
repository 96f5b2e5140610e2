/*
 * upgrade_steps.c - runs the steps of upgrade_steps.sh, which is compiled in.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "child.h"
#include "upgrade.h"

static const char script[] =
#include "setup/upgrade_steps.sh.h"
	;

/*
 * A step has a session of its own, so that neither Ctrl-C nor the death of paxosctl ends it halfway.  flock makes the next run wait for it,
 * and does not pass its lock on to the servers that the step starts.  PGOPTIONS overrides the defaults of roles and databases.
 */
const char *step_try(const struct upgrade *upgrade, const char *step, const char *argument)
{
	const char *words[] = {"/usr/bin/env",
						   "PGOPTIONS=" SETUP_OPTIONS,
						   "/usr/bin/flock",
						   "--close",
						   upgrade->old_directory,
						   "/bin/bash",
						   "-c",
						   script,
						   "paxosctl",
						   upgrade->old_version,
						   upgrade->new_version,
						   upgrade->name,
						   step,
						   argument,
						   NULL};
	bool needs_root = strncmp(step, "root_", strlen("root_")) == 0;
	FILE *file = tmpfile();
	char output[BUFSIZ] = "";
	ssize_t length;
	pid_t child;
	bool has_succeeded;

	setup_check(file != NULL, "create a file in", P_tmpdir);
	if (needs_root)
		local_act_as_caller(true);
	child = child_spawn((char *const *) words, fileno(file), STDERR_FILENO, true);
	if (needs_root)
		local_act_as_caller(false);
	has_succeeded = child_succeeds(child);
	length = pread(fileno(file), output, sizeof output - 1, 0);
	if (length > 0 && output[length - 1] == '\n')
		output[length - 1] = '\0';
	fclose(file);
	return has_succeeded ? keep_format("%s", output) : NULL;
}

const char *step_run(const struct upgrade *upgrade, const char *step, const char *argument)
{
	const char *output = step_try(upgrade, step, argument);

	if (output == NULL)
		setup_fail("step \"%s\" of the upgrade has failed\nHINT:  The lines above have the reason.", step);
	return output;
}
