/*
 * progress.c - draws the progress bar, and estimates the remaining time.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "progress.h"
#include "say.h"
#include "wait.h"

#define REDRAW_MS 200
#define ESTIMATE_AFTER_MS 2000
#define BAR "=============================="
#define BAR_WIDTH ((int) sizeof BAR - 1)

/* The activity whose bar is shown, or NULL, and when it was first drawn. */
static const char *shown;
static int64_t first_ms;
static uint64_t first_bytes;

static void show_remaining_time(uint64_t bytes, uint64_t total)
{
	int64_t elapsed_ms = now_ms() - first_ms;
	long long seconds;

	if (elapsed_ms < ESTIMATE_AFTER_MS || bytes <= first_bytes || bytes >= total)
		return;
	seconds = 1 + (long long) ((double) elapsed_ms / 1000 * (double) (total - bytes) /
							   (double) (bytes - first_bytes));
	fprintf(stderr, " %lld:%02lld:%02lld left", seconds / 3600, seconds / 60 % 60, seconds % 60);
}

void progress_show(const char *activity, uint64_t bytes, uint64_t total)
{
	static int64_t next_ms;
	int percent;

	if (now_ms() < next_ms)
		return;
	next_ms = now_ms() + REDRAW_MS;
	if (get_quiet() || !isatty(STDERR_FILENO))
		return;
	if (shown == NULL || strcmp(shown, activity) != 0)
	{
		shown = activity;
		first_ms = now_ms();
		first_bytes = bytes;
	}
	fprintf(stderr, "\r%-10s %9.1f MB\033[K", activity, (double) bytes / (1 << 20));
	if (total == 0)
		return;
	percent = bytes >= total ? 99 : (int) (100.0 * (double) bytes / (double) total);
	fprintf(stderr, " [%-*.*s] %2d%%", BAR_WIDTH, percent * BAR_WIDTH / 100, BAR, percent);
	show_remaining_time(bytes, total);
}

void progress_end(void)
{
	if (shown != NULL)
		fputs("\r\033[K", stderr);
	shown = NULL;
}
