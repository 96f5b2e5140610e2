/*
 * prompt.c - see prompt.h.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "command.h"
#include "complete.h"
#include "editor.h"
#include "prompt.h"
#include "say.h"
#include "wait.h"
#include "words.h"

/* Tab's callback has no argument for it. */
static struct session *session_of_tab;

static struct texts complete_at_prompt(const char *line, const char *tail)
{
	return complete_line(session_of_tab, line, tail);
}

/* Where to and as whom was said when the program began. */
static bool stays_connected(const struct arguments *line)
{
	for (int i = OPTION_HOST; i <= OPTION_PASSWORD; i++)
	{
		if (line->option[i] == NULL)
			continue;
		complain("--%s can only be given when starting paxosctl", options[i].name);
		return false;
	}
	return true;
}

static enum exit_status run_line(struct session *session, const struct arguments *all, const char *text)
{
	struct line line = line_split(text);
	struct texts argv = {0};
	struct arguments own = {0}, merged = *all;
	enum exit_status status = EXIT_NOT_DONE;

	texts_add(&argv, copy_text("paxosctl"));
	for (int i = 0; i < line.words.count; i++)
		texts_add(&argv, copy_text(line.words.item[i]));
	if (line.quote != '\0')
		complain("unterminated quoted string");
	else if (arguments_parse(&own, argv.count, argv.item, true) && stays_connected(&own))
	{
		for (int i = 0; i < N_OPTIONS; i++)
			merged.option[i] = own.option[i] != NULL ? own.option[i] : merged.option[i];
		merged.words = own.words;
		merged.count = own.count;
		merged.behind = own.behind;
		set_quiet(merged.option[OPTION_QUIET] != NULL);
		status = merged.count > 0 ? command_run(session, &merged) : run_help(session, &merged);
	}
	texts_free(&argv);
	texts_free(&line.words);
	return status;
}

static bool is_end(const char *line)
{
	static const char *const words[] = {"quit", "exit", "\\q"};

	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
	{
		if (strcmp(line, words[i]) == 0)
			return true;
	}
	return false;
}

/* Ctrl-C gives up the line that is being typed.  NULL: the input has ended. */
static char *read_typed(void)
{
	char *line;

	if (sigsetjmp(interrupt_jump, 1) != 0)
		puts("");
	interrupt_forget();
	interrupt_jumps(true);
	line = editor_read("paxosctl> ");
	interrupt_jumps(false);
	return line;
}

static enum exit_status run_typed(struct session *session, const struct arguments *arguments)
{
	const char *home = getenv("HOME");
	char *line, *history = home != NULL ? format_text("%s/.paxosctl_history", home) : NULL;

	session_of_tab = session;
	editor_open(complete_at_prompt, history);
	puts("Type \"help\" for a list of commands, or Ctrl-D to quit.");
	while ((line = read_typed()) != NULL && !is_end(line))
	{
		if (line[strspn(line, " \t")] != '\0')
		{
			editor_keep(line);
			run_line(session, arguments, line);
		}
		free(line);
	}
	if (line == NULL)
		puts("");
	free(line);
	free(history);
	return EXIT_DONE;
}

/* What depends on an earlier line must not run without it. */
static enum exit_status run_script(struct session *session, const struct arguments *arguments)
{
	enum exit_status status = EXIT_DONE;
	char *line = NULL;
	size_t size = 0;

	for (int number = 1; status < EXIT_NOT_DONE && getline(&line, &size, stdin) >= 0; number++)
	{
		const char *text = line + strspn(line, " \t\r\n");

		if (*text == '\0' || *text == '#')
			continue;
		status = run_line(session, arguments, text);
		if (status >= EXIT_NOT_DONE)
			complain("stopped at line %d; the remaining lines were not run", number);
	}
	free(line);
	return status >= EXIT_NOT_DONE ? status : EXIT_DONE;
}

enum exit_status prompt_run(struct session *session, const struct arguments *arguments)
{
	session->at_prompt = true;
	return isatty(STDIN_FILENO) ? run_typed(session, arguments) : run_script(session, arguments);
}
