/*
 * prompt.c - runs the commands that are typed at the prompt or read from a script.
 */
#include <errno.h>
#include <fcntl.h>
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

/* Enough for the largest command, even if each of its bytes is quoted. */
#define SCRIPT_LINE_MAX (32 << 20)
#define BYTE_ORDER_MARK "\xEF\xBB\xBF"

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
	else if (line.has_unquoted_json)
		complain("unquoted JSON would lose its double quotes\n"
				 "HINT:  Put the whole argument in single quotes, as in '{\"cpu\":4}'.");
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

/* Moves the script away from standard input, so that no command or child process can consume its remaining lines. */
static FILE *open_script(void)
{
	int descriptor = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);

	return descriptor >= 0 && freopen("/dev/null", "r", stdin) != NULL ? fdopen(descriptor, "r") : NULL;
}

/* Returns the next line without its end, which the caller frees, or NULL after reporting why it cannot be run. */
static char *read_script_line(FILE *script)
{
	size_t length = 0, room = 256;
	char *line = resize(NULL, room);

	for (int byte; length <= SCRIPT_LINE_MAX && (byte = getc(script)) != EOF && byte != '\n';)
	{
		line[length++] = (char) byte;
		if (length == room)
			line = resize(line, room *= 2);
	}
	while (length > 0 && length <= SCRIPT_LINE_MAX && line[length - 1] == '\r')
		length--;
	line[length] = '\0';
	if (ferror(script))
		complain("could not read from standard input: %s", strerror(errno));
	else if (length > SCRIPT_LINE_MAX)
		complain("the line is too long\nDETAIL:  A line is limited to %d MB.", SCRIPT_LINE_MAX >> 20);
	else if (strlen(line) != length)
		complain("the line contains a zero byte\nHINT:  Save the script as UTF-8 text.");
	else if (strchr(line, '\r') != NULL)
		complain("the line contains a carriage return\nHINT:  Save the script with LF or CRLF line ends.");
	else
		return line;
	free(line);
	return NULL;
}

static enum exit_status run_script_line(struct session *session, const struct arguments *arguments,
										const char *line)
{
	/* Any line can have one, if the script is a concatenation of files. */
	if (strncmp(line, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0)
		line += strlen(BYTE_ORDER_MARK);
	line += strspn(line, " \t");
	return *line == '\0' || *line == '#' ? EXIT_DONE : run_line(session, arguments, line);
}

/* What depends on an earlier line must not run without it. */
static enum exit_status run_script(struct session *session, const struct arguments *arguments)
{
	enum exit_status status = EXIT_DONE;
	FILE *script = open_script();

	if (script == NULL)
	{
		complain("could not read from standard input: %s", strerror(errno));
		return EXIT_NOT_DONE;
	}
	for (int number = 1; status < EXIT_NOT_DONE && !feof(script); number++)
	{
		char *line = read_script_line(script);

		status = line != NULL ? run_script_line(session, arguments, line) : EXIT_NOT_DONE;
		if (status >= EXIT_NOT_DONE)
			complain("stopped at line %d; the remaining lines were not run", number);
		free(line);
	}
	fclose(script);
	return status >= EXIT_NOT_DONE ? status : EXIT_DONE;
}

enum exit_status prompt_run(struct session *session, const struct arguments *arguments)
{
	session->at_prompt = true;
	return isatty(STDIN_FILENO) ? run_typed(session, arguments) : run_script(session, arguments);
}
