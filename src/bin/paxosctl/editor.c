/*
 * editor.c - see editor.h.  readline and libedit have the same functions, which are declared here as both do.
 */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "editor.h"

typedef char *generator(const char *text, int state);

static struct
{
	char *(*readline)(const char *prompt);
	void (*add_history)(const char *line);
	int (*read_history)(const char *file);
	int (*write_history)(const char *file);
	char **(*completion_matches)(const char *text, generator *next);
	char **line_buffer;
	int *completion_over;
} library;

static completer complete_line;
static const char *history;
static struct texts candidates;

/* One after the other; readline frees them. */
static char *next_candidate(const char *text, int state)
{
	static int next;

	next = state == 0 ? 0 : next + 1;
	return next < candidates.count ? copy_text(candidates.item[next]) : NULL;
}

static char **on_tab(const char *text, int start, int end)
{
	char *line = copy_bytes(*library.line_buffer, (size_t) end);
	char **matches;

	candidates = complete_line(line, text);
	free(line);
	*library.completion_over = 1; /* no names of files */
	matches = library.completion_matches(text, next_candidate);
	texts_free(&candidates);
	return matches;
}

/* A blank behind a backslash is no end of a word. */
static int is_quoted(char *line, int at)
{
	int backslashes = 0;

	while (at > backslashes && line[at - backslashes - 1] == '\\')
		backslashes++;
	return backslashes % 2;
}

static bool load(const char *name)
{
	static const struct
	{
		const char *symbol;
		void *place;
	} symbols[] = {
		{"readline", &library.readline},
		{"add_history", &library.add_history},
		{"read_history", &library.read_history},
		{"write_history", &library.write_history},
		{"rl_completion_matches", &library.completion_matches},
		{"rl_line_buffer", &library.line_buffer},
		{"rl_attempted_completion_over", &library.completion_over},
	};
	void *handle = dlopen(name, RTLD_NOW | RTLD_GLOBAL);
	char ***completion, **breaks, **quotes;
	int (**quoted)(char *line, int at);

	if (handle == NULL)
		return false;
	for (size_t i = 0; i < sizeof symbols / sizeof symbols[0]; i++)
	{
		void *found = dlsym(handle, symbols[i].symbol);

		if (found == NULL)
			return false;
		memcpy(symbols[i].place, &found, sizeof found);
	}
	completion = dlsym(handle, "rl_attempted_completion_function");
	breaks = dlsym(handle, "rl_completer_word_break_characters");
	quotes = dlsym(handle, "rl_completer_quote_characters");
	quoted = dlsym(handle, "rl_char_is_quoted_p");
	if (completion == NULL || breaks == NULL || quotes == NULL)
		return false;
	*completion = (char **) on_tab;
	*breaks = (char *) " \t\n";
	*quotes = (char *) "'\"";
	if (quoted != NULL)
		*quoted = is_quoted;
	return true;
}

void editor_open(completer complete, const char *history_file)
{
	static const char *const names[] = {"libreadline.so.8", "libreadline.so.7", "libedit.so.2",
										"libedit.so.0"};

	complete_line = complete;
	history = history_file;
	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
	{
		if (load(names[i]))
		{
			if (history != NULL)
				library.read_history(history);
			return;
		}
	}
	memset(&library, 0, sizeof library);
}

char *editor_read(const char *prompt)
{
	char *line = NULL;
	size_t size = 0;
	ssize_t length;

	if (library.readline != NULL)
		return library.readline(prompt);
	fputs(prompt, stdout);
	fflush(stdout);
	length = getline(&line, &size, stdin);
	if (length < 0)
	{
		free(line);
		return NULL;
	}
	line[strcspn(line, "\n")] = '\0';
	return line;
}

void editor_keep(const char *line)
{
	if (library.readline == NULL)
		return;
	library.add_history(line);
	if (history != NULL)
		library.write_history(history);
}
