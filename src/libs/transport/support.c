/*
 * support.c - what every file of the transport needs: lines for the log, and chance.
 */
#include <stdarg.h>
#include <stdio.h>

#include "libs/transport/internal.h"

void transport_log(struct transport *t, enum transport_level level, const char *format, ...)
{
	char text[TRANSPORT_ERROR_MAX * 2];
	va_list arguments;

	if (t->options.log == NULL)
		return;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	t->options.log(t->options.log_context, level, text);
}

void transport_log_limited(struct transport *t, struct log_limit *limit, const char *format, ...)
{
	char text[TRANSPORT_ERROR_MAX * 2];
	uint32_t suppressed;
	va_list arguments;

	if (!log_limit_pass(limit, t->now_ms, &suppressed))
		return;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	if (suppressed > 0)
		transport_log(t, TRANSPORT_LOG, "%s (%u similar messages suppressed)", text, suppressed);
	else
		transport_log(t, TRANSPORT_LOG, "%s", text);
}

uint64_t transport_random(struct transport *t, uint64_t bound)
{
	t->random ^= t->random << 13;
	t->random ^= t->random >> 7;
	t->random ^= t->random << 17;
	return t->random % bound;
}

bool transport_chance(struct transport *t, double rate)
{
	return rate > 0 && (double) transport_random(t, 1u << 30) < rate * (double) (1u << 30);
}
