/*
 * complete.c - see complete.h.  Keys and nodes are asked of the server, if it answers at once.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ask.h"
#include "command.h"
#include "complete.h"
#include "request.h"
#include "words.h"

#define ANSWER_MS 1000

static void offer(struct texts *candidates, const char *text, size_t length, const char *partial)
{
	if (length >= strlen(partial) && strncmp(text, partial, strlen(partial)) == 0)
		texts_add(candidates, copy_bytes(text, length));
}

static void offer_options(struct texts *candidates, uint64_t set, const char *partial)
{
	for (int i = 0; i < N_OPTIONS; i++)
	{
		char name[64];
		int length = snprintf(name, sizeof name, "--%s", options[i].name);

		if ((set & ONE(i)) != 0)
			offer(candidates, name, (size_t) length, partial);
	}
}

/* The first words of commands, or the second ones of those that begin with this one. */
static void offer_commands(struct texts *candidates, const char *first, const char *partial)
{
	for (int i = 0; i < n_commands; i++)
	{
		const char *name = commands[i].name;
		const char *space = strchr(name, ' ');

		if (commands[i].summary == NULL)
			continue;
		if (first == NULL && space == NULL)
			offer(candidates, name, strlen(name), partial);
		else if (first != NULL && space != NULL && strlen(first) == (size_t) (space - name) &&
				 strncmp(first, name, strlen(first)) == 0)
			offer(candidates, space + 1, strlen(space + 1), partial);
	}
}

/* One column of what a server answers; nothing if it does not. */
static void offer_answers(struct texts *candidates, struct session *session, const struct query *query,
						  const char *partial)
{
	const struct statement statement = {.query = *query};
	PGresult *rows = ask_silently(&session->connection, &statement, ANSWER_MS);

	for (int row = 0; row < PQntuples(rows); row++)
	{
		const char *text = PQgetvalue(rows, row, 0);

		/* Unless the user typed the dash, a key such as --host=... must not turn into an option. */
		if (text[0] != '-' || partial[0] == '-')
			offer(candidates, text, strlen(text), partial);
	}
	PQclear(rows);
}

static void offer_arguments(struct texts *candidates, struct session *session, const struct command *command,
							const struct arguments *before, const char *partial)
{
	const struct query keys = {
		.text = "SELECT key FROM @paxos_prefix($1, 1000::bigint, $2, 'local'::pg_catalog.text)",
		.values = {partial, partition_of(before)},
		.count = 2};
	const struct query nodes = {.text = "SELECT node_id FROM paxoskv.nodes WHERE "
										"pg_catalog.starts_with(node_id::pg_catalog.text, $1) ORDER BY 1",
								.values = {partial},
								.count = 1};
	const struct query shards = {.text = "SELECT name FROM paxoskv.shards ORDER BY 1"};

	if (command->completion == COMPLETE_COMMANDS)
		offer_commands(candidates, before->count > 1 ? before->words[1] : NULL, partial);
	else if (command->completion == COMPLETE_KEYS && before->count == 1)
		offer_answers(candidates, session, &keys, partial);
	else if (command->completion == COMPLETE_NODES)
		offer_answers(candidates, session, &nodes, partial);
	else if (command->completion == COMPLETE_SHARDS && before->count == 1)
		offer_answers(candidates, session, &shards, partial);
}

/* What an option's argument may be, where that is known. */
static void offer_values(struct texts *candidates, struct session *session, enum option_id option,
						 const char *partial)
{
	static const char *const levels[] = {"linearizable", "leader", "local"};
	static const struct command range = {.completion = COMPLETE_KEYS};
	static const struct arguments one = {.count = 1};

	if (option == OPTION_PREFIX || option == OPTION_FROM || option == OPTION_TO)
		offer_arguments(candidates, session, &range, &one, partial);
	for (size_t i = 0; option == OPTION_CONSISTENCY && i < sizeof levels / sizeof levels[0]; i++)
		offer(candidates, levels[i], strlen(levels[i]), partial);
}

/* --OPTION=BEGINNING: the candidates are whole words, too. */
static void offer_joined(struct texts *candidates, struct session *session, char *partial, char *equals)
{
	*equals = '\0';
	offer_values(candidates, session, option_named(partial), equals + 1);
	for (int i = 0; i < candidates->count; i++)
	{
		char *value = candidates->item[i];

		candidates->item[i] = format_text("%s=%s", partial, value);
		free(value);
	}
}

/* Turns whole words, which all begin with the typed bytes, into replacements for the line's tail.  Frees the words. */
static struct texts as_replacements(struct texts *words, size_t typed, const struct line *line,
									const char *tail)
{
	struct texts replacements = {0};

	for (int i = 0; i < words->count; i++)
	{
		char *rest = line_continuation(line, words->item[i] + typed);

		if (rest != NULL)
			texts_add(&replacements, format_text("%s%s", tail, rest));
		free(rest);
	}
	texts_free(words);
	return replacements;
}

struct texts complete_line(struct session *session, const char *line, const char *tail)
{
	struct texts candidates = {0};
	struct line split = line_split(line);
	char *partial = split.in_word ? split.words.item[--split.words.count] : copy_text("");
	size_t typed = strlen(partial);
	struct texts argv = {0};
	struct arguments before = {0};
	const struct command *command;
	enum option_id option = N_OPTIONS;
	int name_words;

	texts_add(&argv, copy_text("paxosctl"));
	for (int i = 0; i < split.words.count; i++)
		texts_add(&argv, copy_text(split.words.item[i]));
	if (argv.count > 1)
		option = option_named(argv.item[argv.count - 1]);
	if (strncmp(partial, "--", 2) == 0 && strchr(partial, '=') != NULL)
		offer_joined(&candidates, session, partial, strchr(partial, '='));
	else if (option < N_OPTIONS && options[option].argument != NULL)
		offer_values(&candidates, session, option, partial);
	else if (arguments_parse(&before, argv.count, argv.item, false))
	{
		command = command_find(before.words, before.count, &name_words);
		if (partial[0] == '-')
			offer_options(&candidates, OPTIONS_OF_ALL | (command != NULL ? command->options : 0), partial);
		else if (before.count <= 1)
			offer_commands(&candidates, before.count == 1 ? before.words[0] : NULL, partial);
		before.words += name_words - (name_words > 0);
		before.count -= name_words - (name_words > 0);
		if (command != NULL && partial[0] != '-')
			offer_arguments(&candidates, session, command, &before, partial);
	}
	free(partial);
	texts_free(&split.words);
	texts_free(&argv);
	return as_replacements(&candidates, typed, &split, tail != NULL ? tail : split.tail);
}

/*
 * For a shell: the line as it was typed up to the cursor, the program's name first, and optionally the tail that the shell
 * replaces.  The line's options count here, too.
 */
enum exit_status run_complete(struct session *session, const struct arguments *arguments)
{
	const char *line = arguments->words[0] + strcspn(arguments->words[0], " \t");
	struct line typed = line_split(arguments->words[0]);
	struct arguments before = {0};
	struct texts candidates;

	/* a mistake is the real call's to report; the connection keeps the words */
	arguments_parse(&before, typed.words.count - (typed.in_word ? 1 : 0), typed.words.item, false);
	before.option[OPTION_NO_PASSWORD] = "";
	before.option[OPTION_PASSWORD] = NULL;
	if (!connection_prepare(&session->connection, &before))
		return EXIT_NOT_DONE;
	candidates = complete_line(session, line, arguments->count > 1 ? arguments->words[1] : NULL);
	for (int i = 0; i < candidates.count; i++)
		puts(candidates.item[i]);
	texts_free(&candidates);
	return EXIT_DONE;
}
