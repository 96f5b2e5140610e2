/*
 * words.c - see words.h.
 */
#include <stdlib.h>
#include <string.h>

#include "terminal.h"
#include "words.h"

#define BLANKS " \t\r\n"

/* Whether a shell starts a construct here that has quoting rules of its own. */
static bool starts_substitution(const char *at)
{
	return at[0] == '`' || (at[0] == '$' && (at[1] == '\0' || strchr("'\"({[", at[1]) != NULL));
}

/* One word, from a character that is no blank; returns what is behind it.  The word may be longer in text than here. */
static const char *take_word(const char *at, char *word, struct line *line)
{
	const char *start = at;
	const char *quoted = at;
	char quote = '\0';
	int depth = 0; /* of unquoted braces and brackets */

	for (; *at != '\0' && (quote != '\0' || strchr(BLANKS, *at) == NULL); at++)
	{
		if (quote != '\'' && (starts_substitution(at) || (at[0] == '\\' && at[1] == '\0')))
			line->is_unclear = true;
		if (quote == '\0')
			depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
		if (quote == '\0' && *at == '"' && depth > 0)
			line->has_unquoted_json = true;
		if (quote == '\0' && (*at == '\'' || *at == '"'))
		{
			quote = *at;
			quoted = at + 1;
		}
		else if (quote != '\0' && *at == quote)
			quote = '\0';
		else if (*at == '\\' && at[1] != '\0' &&
				 (quote == '\0' || (quote == '"' && strchr("\"\\", at[1]) != NULL)))
			*word++ = *++at;
		else
			*word++ = *at;
	}
	*word = '\0';
	line->quote = quote;
	line->tail = quote != '\0' ? quoted : start;
	return at;
}

struct line line_split(const char *text)
{
	struct line line = {0};
	char *word = resize(NULL, strlen(text) + 1);

	while (*(text += strspn(text, BLANKS)) != '\0')
	{
		text = take_word(text, word, &line);
		line.in_word = *text == '\0';
		texts_add(&line.words, copy_text(word));
	}
	if (!line.in_word)
		line.tail = text;
	free(word);
	return line;
}

/*
 * Quotes text for a place outside quotes.  bash also completes a command within backticks without telling us, and there
 * it strips the backslash from \$ and \\ before it parses the command.  Single quotes protect these two in both places.
 */
static char *quote_for_shell(const char *text)
{
	char *quoted = resize(NULL, 3 * strlen(text) + 1);
	char *end = quoted;

	while (*text != '\0')
	{
		size_t length = first_character(text).length;
		bool needs_quotes = *text == '$' || *text == '\\';

		if (needs_quotes)
			*end++ = '\'';
		else if (strchr(" '\"!*?[](){}<>|&;#~^", *text) != NULL)
			*end++ = '\\';
		end = mempcpy(end, text, length);
		if (needs_quotes)
			*end++ = '\'';
		text += length;
	}
	*end = '\0';
	return quoted;
}

/*
 * No spelling of a backtick is safe both inside and outside backticks.  In an open quote, only text that is literal there
 * is accepted: readline drops or adds quotes at either end of a completion, which would undo an attempt to step out.
 */
char *line_continuation(const struct line *line, const char *text)
{
	const char *unsafe = line->quote == '"' ? "`\"$\\!" : line->quote == '\'' ? "`'" : "`";

	if (line->is_unclear || has_controls(text) || strpbrk(text, unsafe) != NULL)
		return NULL;
	return line->quote != '\0' ? copy_text(text) : quote_for_shell(text);
}
