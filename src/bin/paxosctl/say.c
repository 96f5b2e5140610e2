/*
 * say.c - see say.h.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "say.h"
#include "terminal.h"

static bool is_quiet, is_silent;

void set_quiet(bool quiet)
{
	is_quiet = quiet;
}

bool get_quiet(void)
{
	return is_quiet;
}

void set_silent(bool silent)
{
	is_silent = silent;
}

static void __attribute__((format(printf, 1, 0))) say(const char *format, va_list arguments)
{
	char *text, *escaped;

	if (is_silent)
		return;
	fflush(stdout);
	if (vasprintf(&text, format, arguments) < 0)
	{
		fputs("paxosctl: out of memory\n", stderr);
		return;
	}
	escaped = escape_controls(text, "\n\t");
	fprintf(stderr, "paxosctl: %s\n", escaped);
	free(escaped);
	free(text);
}

void complain(const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	say(format, arguments);
	va_end(arguments);
}

void remark(const char *format, ...)
{
	va_list arguments;

	if (is_quiet)
		return;
	va_start(arguments, format);
	say(format, arguments);
	va_end(arguments);
}
