/*
 * help.c - help, the manual page and the shells' completion, made from the tables of commands and options.
 */
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "ask.h"
#include "command.h"
#include "say.h"

/* Texts that the Makefile makes strings of. */
static const char manual_page[] =
#include "manual.1.h"
	;
static const char completion_bash[] =
#include "completion.bash.h"
	;
static const char completion_zsh[] =
#include "completion.zsh.h"
	;

/* ---------------------------------------------------------------- help */

static void print_options(uint64_t set)
{
	for (int i = 0; i < N_OPTIONS; i++)
	{
		const struct option_info *option = &options[i];
		char name[64];

		if ((set & ONE(i)) == 0)
			continue;
		snprintf(name, sizeof name, "--%s%s%s", option->name, option->argument != NULL ? "=" : "",
				 option->argument != NULL ? option->argument : "");
		if (option->letter != 0)
			printf("  -%c, %-28s %s\n", option->letter, name, option->help);
		else
			printf("      %-28s %s\n", name, option->help);
	}
}

static void print_usage(const struct command *command)
{
	printf("paxosctl %s%s%s", command->name, command->arguments[0] != '\0' ? " " : "", command->arguments);
}

#define NOT_PHYSICAL " (not for physical mode)"

/* Each group extends to the next one in the table of commands. */
static const struct group
{
	const char *first_command;
	const char *title;
} groups[] = {{"init", "Setup"},
			  {"settings", "Configuration"},
			  {"get", "Keys"},
			  {"lock", "Locks and leases"},
			  {"grant", "Privileges and quotas"},
			  {"ui", "Monitoring"},
			  {"members", "Membership and switchover"},
			  {"log", "The replicated log"},
			  {"backup", "Backups" NOT_PHYSICAL},
			  {"transfer-leader", "Leadership and repair" NOT_PHYSICAL},
			  {"shards", "Shards" NOT_PHYSICAL},
			  {"help", "Help"}};

static const struct group *group_of(const struct command *command)
{
	for (;; command--)
		for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++)
			if (strcmp(groups[i].first_command, command->name) == 0)
				return &groups[i];
}

/* Returns what follows a command's summary where there is no heading to say it. */
static const char *mode_note(const struct command *command)
{
	return strstr(group_of(command)->title, NOT_PHYSICAL) != NULL ? NOT_PHYSICAL : "";
}

/* Those of two words that begin with this one; NULL: all. */
static void print_commands(const char *first)
{
	size_t length = first != NULL ? strlen(first) : 0;

	for (int i = 0, found = 0; i < n_commands; i++)
	{
		const char *name = commands[i].name;

		if (commands[i].summary == NULL ||
			(first != NULL && (strncmp(name, first, length) != 0 || name[length] != ' ')))
			continue;
		if (first == NULL && strcmp(group_of(&commands[i])->first_command, name) == 0)
			printf("\n%s:\n", group_of(&commands[i])->title);
		else if (first != NULL && found++ == 0)
			puts("\nSubcommands:");
		printf("  %-17s %s\n", name, commands[i].summary);
	}
}

enum mode
{
	MODE_UNKNOWN,
	MODE_KEYS,
	MODE_PHYSICAL
};

#define MODE_MS 300
#define N_COMMON 10

static const struct
{
	const char *title;
	const char *names[N_COMMON];
} common_commands[] = {
	[MODE_UNKNOWN] = {"Common commands",
					  {"init", "join", "status", "health", "ui", "settings set", "restart",
					   "transfer-primary", "get", "put"}},
	[MODE_KEYS] = {"Common commands for keys",
				   {"get", "put", "delete", "watch", "lock", "status", "health", "ui", "backup", "join"}},
	[MODE_PHYSICAL] = {"Common commands in physical mode",
					   {"status", "health", "transfer-primary", "pause", "resume", "restart", "settings set",
						"rules add", "join", "upgrade"}}};

/* Asks in a child process that a timer ends, because libpq cannot limit the time for looking up a host name. */
static enum mode find_mode(const struct connection *given)
{
	static const struct statement show = {.query = {.text = "SHOW paxoskv.physical"}, .in_transaction = true};
	pid_t child = given->n_nodes > 0 ? fork() : -1; /* --help has no hosts */
	int status;

	if (child == 0)
	{
		struct connection connection = connection_duplicate(given, "");
		PGresult *row;

		ualarm(MODE_MS * 1000, 0);
		connection.ask_password = false;
		connection.accepts_plain_server = true;
		set_quiet(true);
		row = ask_silently(&connection, &show, MODE_MS);
		connection_leave(&connection, NULL);
		_exit(row == NULL                                ? MODE_UNKNOWN
			  : strcmp(PQgetvalue(row, 0, 0), "on") == 0 ? MODE_PHYSICAL
														 : MODE_KEYS);
	}
	if (child < 0 || waitpid(child, &status, 0) != child || !WIFEXITED(status) ||
		WEXITSTATUS(status) > MODE_PHYSICAL)
		return MODE_UNKNOWN;
	return WEXITSTATUS(status);
}

static void print_common_commands(enum mode mode)
{
	printf("%s:\n", common_commands[mode].title);
	for (int i = 0; i < N_COMMON; i++)
		for (const struct command *command = commands; command < commands + n_commands; command++)
			if (strcmp(command->name, common_commands[mode].names[i]) == 0)
				printf("  %-17s %s\n", command->name, command->summary);
}

static void print_summary(enum mode mode)
{
	puts("paxosctl is the command-line client for paxoskv, which gives PostgreSQL\n"
		 "automatic failover (physical mode) and a consistent key store.\n"
		 "\n"
		 "Usage:\n"
		 "  paxosctl [OPTION]... COMMAND [ARGUMENT]...\n"
		 "  paxosctl [OPTION]...                        start an interactive prompt\n");
	print_common_commands(mode);
	puts("\nCommands are described by \"paxosctl help COMMAND\". These are all of them:");
	print_commands(NULL);

	puts("\nGeneral options:");
	print_options(OPTIONS_OF_ALL);
	puts("\nExit status: 0 success; 1 the key does not exist, or a condition was false;\n"
		 "2 error, and the write was not applied; 3 the outcome is unknown.");
}

enum exit_status run_help(struct session *session, const struct arguments *arguments)
{
	int name_words;
	const struct command *command = command_find(arguments->words, arguments->count, &name_words);

	if (arguments->count > 0 && command == NULL)
	{
		complain("unknown command \"%s\"\nHINT:  \"paxosctl help\" lists the commands.", arguments->words[0]);
		return EXIT_NOT_DONE;
	}
	if (command == NULL || command->summary == NULL)
	{
		print_summary(find_mode(&session->connection));
		return EXIT_DONE;
	}
	print_usage(command);
	printf("\n\n%s: %s%s\n", command->name, command->summary, mode_note(command));
	if (command->help != NULL)
		printf("\n%s\n", command->help);
	print_commands(command->name);
	if (command->options != 0)
		puts("\nOptions (see \"paxosctl help\" for the general options):");
	print_options(command->options);
	return EXIT_DONE;
}

/* ---------------------------------------------------------------- the manual page */

/* Text as troff takes it for text: a line must not begin with its control characters. */
static void print_troff(const char *text)
{
	for (const char *at = text; *at != '\0'; at++)
	{
		if ((at == text || at[-1] == '\n') && (*at == '.' || *at == '\''))
			fputs("\\&", stdout);
		if (*at == '-')
			fputs("\\-", stdout);
		else if (*at == '\\')
			fputs("\\e", stdout);
		else if (*at == '\'')
			fputs("\\(aq", stdout);
		else
			putchar(*at);
	}
}

/* Lines that are indented are examples, and stay as they are. */
static void print_troff_help(const char *help)
{
	bool example = false;

	for (const char *line = help; *line != '\0';)
	{
		size_t length = strcspn(line, "\n");
		bool indented = strncmp(line, "    ", 4) == 0;
		char text[256];

		snprintf(text, sizeof text, "%.*s", (int) length, indented ? line + 4 : line);
		if (indented)
			text[length - 4] = '\0';
		if (indented != example && length > 0)
			puts((example = indented) ? ".RS 4\n.nf" : ".fi\n.RE");
		print_troff(text);
		puts("");
		line += length + (line[length] == '\n');
	}
	if (example)
		puts(".fi\n.RE");
}

static void print_troff_option(const struct option_info *option)
{
	fputs(".TP\n", stdout);
	if (option->letter != 0)
		printf("\\fB\\-%c\\fR, ", option->letter);
	fputs("\\fB", stdout);
	print_troff("--");
	print_troff(option->name);
	fputs("\\fR", stdout);
	if (option->argument != NULL)
		printf("=\\fI%s\\fR", option->argument);
	puts("");
	print_troff(option->help);
	puts("");
}

static void print_troff_commands(void)
{
	for (int i = 0; i < n_commands; i++)
	{
		const struct command *command = &commands[i];

		if (command->summary == NULL)
			continue;
		printf(".SS \"");
		print_troff(command->name);
		fputs(command->arguments[0] != '\0' ? " " : "", stdout);
		print_troff(command->arguments);
		puts("\"");
		print_troff(command->summary);
		printf("%s.\n", mode_note(command));
		if (command->help != NULL)
		{
			puts(".PP");
			print_troff_help(command->help);
		}
		for (int option = 0; option < N_OPTIONS; option++)
		{
			if ((command->options & ONE(option)) != 0)
				print_troff_option(&options[option]);
		}
	}
}

/* Its marks are lines of their own. */
enum exit_status run_manual_page(struct session *session, const struct arguments *arguments)
{
	for (const char *line = manual_page; *line != '\0';)
	{
		int length = (int) strcspn(line, "\n");

		if (strncmp(line, "@COMMANDS@", 10) == 0)
			print_troff_commands();
		else if (strncmp(line, "@OPTIONS@", 9) == 0)
		{
			for (int i = 0; i < OPTION_PARTITION; i++)
				print_troff_option(&options[i]);
		}
		else
			printf("%.*s\n", length, line);
		line += length + 1;
	}
	return EXIT_DONE;
}

/* ---------------------------------------------------------------- shells */

enum exit_status run_completion(struct session *session, const struct arguments *arguments)
{
	const char *shell = arguments->words[0];

	if (strcmp(shell, "bash") != 0 && strcmp(shell, "zsh") != 0)
	{
		complain("unsupported shell \"%s\": completion is available for bash and zsh", shell);
		return EXIT_NOT_DONE;
	}
	fputs(strcmp(shell, "bash") == 0 ? completion_bash : completion_zsh, stdout);
	return EXIT_DONE;
}
