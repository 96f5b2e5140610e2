/*
 * words.h - a line taken apart into words, as a shell does: quotes of both kinds, and backslashes.
 */
#ifndef WORDS_H
#define WORDS_H

#include <stdbool.h>

#include "memory.h"

struct line
{
	struct texts words;
	bool in_word; /* the line ends in its last word, not after it */
	char quote;   /* the quote that is open at its end, or '\0' */
	const char *
		tail; /* points into the text: what follows that quote, or else the unfinished word as it was typed */
	bool
		is_unclear; /* a shell may read the end differently: after $'...', a substitution or a lone backslash */
	bool has_unquoted_json; /* a double quote opens inside unquoted braces or brackets */
};

/* The words are the caller's, who frees them. */
struct line line_split(const char *text);

/*
 * Returns what to type at the end of the line to add exactly this text to its last word, or NULL if there is no safe way.
 * The caller frees the result.
 */
char *line_continuation(const struct line *line, const char *text);

#endif /* WORDS_H */
