/*
 * progress.c - see progress.h.
 */
#include <stdio.h>
#include <unistd.h>

#include "progress.h"
#include "say.h"
#include "wait.h"

#define REDRAW_MS 200
#define BAR "=============================="
#define BAR_WIDTH ((int) sizeof BAR - 1)

static bool is_shown;

void progress_show(const char *activity, uint64_t bytes, uint64_t total)
{
	static int64_t next_ms;
	int percent;

	if (now_ms() < next_ms)
		return;
	next_ms = now_ms() + REDRAW_MS;
	if (get_quiet() || !isatty(STDERR_FILENO))
		return;
	is_shown = true;
	fprintf(stderr, "\r%-10s %9.1f MB", activity, (double) bytes / (1 << 20));
	if (total == 0)
		return;
	percent = bytes >= total ? 99 : (int) (100.0 * (double) bytes / (double) total);
	fprintf(stderr, " [%-*.*s] %2d%%", BAR_WIDTH, percent * BAR_WIDTH / 100, BAR, percent);
}

void progress_end(void)
{
	if (is_shown)
		fputs("\r\033[K", stderr);
	is_shown = false;
}
