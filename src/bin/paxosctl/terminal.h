/*
 * terminal.h - makes stored text safe to display.
 *
 * Keys, values and names come from whoever may write them.  A control character in them could forge a line of output, or
 * send commands to the reader's terminal.
 */
#ifndef TERMINAL_H
#define TERMINAL_H

#include <stdbool.h>
#include <stddef.h>

struct character
{
	size_t length; /* in bytes; at least 1 */
	int control;   /* its code point if it is a control character (C0, DEL or C1), otherwise 0 */
};

/* Returns the first character of a text that is not empty, in the locale's encoding. */
struct character first_character(const char *text);

bool has_controls(const char *text);

/*
 * Returns a copy with \n, \r, \t or \xNN in place of each control character that is not in "keep".  Backslashes stay as
 * they are, so text without control characters is unchanged.  The caller frees the result.
 */
char *escape_controls(const char *text, const char *keep);

bool stdout_is_terminal(void);

#endif /* TERMINAL_H */
