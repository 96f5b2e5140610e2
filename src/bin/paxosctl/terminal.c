/*
 * terminal.c - see terminal.h.
 */
#include <langinfo.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

#include "memory.h"
#include "terminal.h"

static int control_code(unsigned int code)
{
	return code < 0x20 || (code >= 0x7F && code <= 0x9F) ? (int) code : 0;
}

struct character first_character(const char *text)
{
	const unsigned char *bytes = (const unsigned char *) text;
	mbstate_t state = {0};
	wchar_t wide;
	size_t length;

	if (bytes[0] < 0x80)
		return (struct character){1, control_code(bytes[0])};
	/* The C locale says nothing about these bytes, and the terminal most likely reads them as UTF-8. */
	if (MB_CUR_MAX == 1 && bytes[0] == 0xC2 && bytes[1] >= 0x80 && bytes[1] <= 0x9F)
		return (struct character){2, bytes[1]};
	length = mbrtowc(&wide, text, strnlen(text, MB_CUR_MAX), &state);
	if (length == (size_t) -1 || length == (size_t) -2)
		return (struct character){1, MB_CUR_MAX > 1 ? control_code(bytes[0]) : 0};
	/* Some C libraries map each byte of the C locale to the same code point; that must not split UTF-8 either. */
	if (MB_CUR_MAX == 1 && strcmp(nl_langinfo(CODESET), "ANSI_X3.4-1968") == 0)
		return (struct character){1, 0};
	return (struct character){length, control_code((unsigned int) wide)};
}

bool has_controls(const char *text)
{
	while (*text != '\0')
	{
		struct character character = first_character(text);

		if (character.control != 0)
			return true;
		text += character.length;
	}
	return false;
}

char *escape_controls(const char *text, const char *keep)
{
	char *escaped = resize(NULL, 4 * strlen(text) + 1);
	char *end = escaped;

	while (*text != '\0')
	{
		struct character character = first_character(text);

		if (character.control == 0 || strchr(keep, character.control) != NULL)
			end = mempcpy(end, text, character.length);
		else if (character.control == '\n')
			end = stpcpy(end, "\\n");
		else if (character.control == '\r')
			end = stpcpy(end, "\\r");
		else if (character.control == '\t')
			end = stpcpy(end, "\\t");
		else
			end += sprintf(end, "\\x%02X", (unsigned char) character.control);
		text += character.length;
	}
	*end = '\0';
	return escaped;
}

bool stdout_is_terminal(void)
{
	static int is_terminal = -1;

	if (is_terminal < 0)
		is_terminal = isatty(STDOUT_FILENO);
	return is_terminal != 0;
}
