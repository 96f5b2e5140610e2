/*
 * times.c - see times.h.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "memory.h"
#include "say.h"
#include "times.h"

#define DURATION_MAX_S (100 * 365 * 86400.0)

int64_t time_now(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * SECOND_US + now.tv_nsec / 1000;
}

static const char *skip_spaces(const char *text)
{
	while (isspace((unsigned char) *text))
		text++;
	return text;
}

/* Returns the text after the time of day, or NULL. */
static const char *parse_fields(const char *text, struct tm *fields, int64_t *fraction_us)
{
	if ((text = strptime(text, " %Y-%m-%d", fields)) == NULL ||
		(text = strptime(text + (*text == 'T'), " %H:%M", fields)) == NULL)
		return NULL;
	if (*text != ':' || (text = strptime(text, ":%S", fields)) == NULL || (*text != '.' && *text != ','))
		return text;
	for (int64_t unit = SECOND_US / 10; isdigit((unsigned char) *++text); unit /= 10)
		*fraction_us += (*text - '0') * unit;
	return text;
}

bool time_parse(const char *text, const char *option, int64_t *time_us)
{
	struct tm fields = {.tm_isdst = -1};
	struct tm zone = {0};
	int64_t fraction_us = 0;
	const char *rest = parse_fields(text, &fields, &fraction_us);
	bool is_local = rest != NULL && *(rest = skip_spaces(rest)) == '\0';
	int day = fields.tm_mday;

	if (rest != NULL && !is_local)
		rest = strncasecmp(rest, "UTC", 3) == 0 ? rest + 3 : strptime(rest, "%z", &zone);
	if (rest != NULL && *skip_spaces(rest) == '\0')
	{
		*time_us = (is_local ? mktime(&fields) : timegm(&fields) - zone.tm_gmtoff) * SECOND_US + fraction_us;
		/* Both functions turn February 30 into a day in March. */
		if (fields.tm_mday == day)
			return true;
	}
	complain("%s must be a date and time, not \"%s\"\n"
			 "HINT:  Write \"2026-12-26 14:02\" for local time, or \"2026-12-26 14:02:30.5+01\".",
			 option, text);
	return false;
}

char *time_text(int64_t time_us)
{
	time_t seconds = time_us / SECOND_US;
	struct tm fields = {0};
	char date[40];
	char zone[10];

	localtime_r(&seconds, &fields);
	strftime(date, sizeof date, "%Y-%m-%d %H:%M:%S", &fields);
	strftime(zone, sizeof zone, "%z", &fields);
	return format_text("%s.%06d%s", date, (int) (time_us % SECOND_US), zone);
}

bool duration_parse(const char *text, const char *option, int64_t *duration_us)
{
	static const struct
	{
		const char *name; /* any prefix of it will do */
		double seconds;
	} units[] = {{"seconds", 1}, {"minutes", 60}, {"hours", 3600}, {"days", 86400}, {"weeks", 7 * 86400}};
	char *end;
	double number = strtod(text, &end);
	const char *unit = skip_spaces(end);
	size_t length = strcspn(unit, " \t\r\n");
	/* Somebody who means months would lose nearly all of an archive. */
	bool is_ambiguous = length == 1 && tolower((unsigned char) *unit) == 'm';

	for (size_t i = 0; i < sizeof units / sizeof units[0] && length > 0 && !is_ambiguous; i++)
	{
		double seconds = number * units[i].seconds;

		if (strncasecmp(unit, units[i].name, length) != 0 || *skip_spaces(unit + length) != '\0' ||
			!(seconds >= 1 && seconds <= DURATION_MAX_S))
			continue;
		*duration_us = (int64_t) (seconds * SECOND_US);
		return true;
	}
	complain("%s must be a duration of at least one second, not \"%s\"\n"
			 "HINT:  Write a number and one of the units s, min, h, d or w, for example \"7d\".",
			 option, text);
	return false;
}
