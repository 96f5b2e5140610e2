/*
 * timelines.c - timeline history files, and promotion.
 */
#include "postgres.h"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "physical/timelines.h"

#define FILLER "# unused\n"

static TimeLineID newest_history(void)
{
	DIR *directory = AllocateDir(XLOGDIR);
	TimeLineID newest = 1;

	for (struct dirent *entry; (entry = ReadDir(directory, XLOGDIR)) != NULL;)
		if (IsTLHistoryFileName(entry->d_name))
			newest = Max(newest, (TimeLineID) strtoul(entry->d_name, NULL, 16));
	(void) FreeDir(directory);
	return newest;
}

/* A real entry has a timeline, a position and a reason, which makes it longer. */
void timelines_drop_last_fillers(void)
{
	char path[MAXPGPATH];
	struct stat status;

	do
		TLHistoryFilePath(path, newest_history());
	while (stat(path, &status) == 0 && status.st_size == strlen(FILLER) && durable_unlink(path, FATAL) == 0);
}

/* The history files go last, so that the next start gets here again after a crash. */
void timelines_forget_after(TimeLineID timeline)
{
	DIR *directory = AllocateDir(XLOGDIR);
	char path[MAXPGPATH];
	TimeLineID found;

	for (struct dirent *entry; (entry = ReadDir(directory, XLOGDIR)) != NULL;)
	{
		XLogSegNo segment;

		if (!IsXLogFileName(entry->d_name))
			continue;
		XLogFromFileName(entry->d_name, &found, &segment, wal_segment_size);
		if (found > timeline)
			(void) durable_unlink(psprintf(XLOGDIR "/%s", entry->d_name), FATAL);
	}
	(void) FreeDir(directory);
	while ((found = newest_history()) > Max(timeline, 1))
	{
		TLHistoryFilePath(path, found);
		(void) durable_unlink(path, FATAL);
	}
}

/* Each line begins with an ancestor.  PostgreSQL puts an empty line between them, which belongs to the later file. */
char *timelines_derive_history(const char *history, TimeLineID timeline)
{
	for (const char *line = history; *line != '\0'; line += strspn(line, "\n"))
	{
		if (line > history && strtoul(line, NULL, 10) == timeline)
			return pnstrdup(history, line - history - (line[-2] == '\n' ? 1 : 0));
		line += strcspn(line, "\n");
	}
	return pstrdup(FILLER);
}

List *timelines_parse_history(const char *text, TimeLineID timeline)
{
	TimeLineHistoryEntry *newest = palloc0(sizeof(*newest));
	List *history = NIL;

	for (const char *line = text; *line != '\0'; line += strspn(line, "\n"))
	{
		TimeLineHistoryEntry *entry = palloc(sizeof(*entry));
		uint32 high;
		uint32 low;

		if (sscanf(line, "%u\t%X/%X", &entry->tli, &high, &low) == 3)
		{
			entry->begin = newest->begin;
			entry->end = newest->begin = (uint64) high << 32 | low;
			history = lcons(entry, history);
		}
		line += strcspn(line, "\n");
	}
	newest->tli = timeline;
	return lcons(newest, history);
}

/* The segment that contains a fork is complete only on the new timeline, so the last byte decides. */
TimeLineID timelines_of_segment(XLogSegNo segment, List *history)
{
	return tliOfPointInHistory((segment + 1) * wal_segment_size - 1, history);
}

char *timelines_segment_name(XLogSegNo segment, List *history)
{
	char *name = palloc(MAXFNAMELEN);

	XLogFileName(name, timelines_of_segment(segment, history), segment, wal_segment_size);
	return name;
}

bool timelines_contain(List *history, struct wal_position position)
{
	struct wal_position *ends = palloc(list_length(history) * sizeof(*ends));
	ListCell *cell;

	foreach (cell, history)
	{
		const TimeLineHistoryEntry *entry = lfirst(cell);

		ends[foreach_current_index(cell)] =
			(struct wal_position){entry->tli, entry->end != 0 ? entry->end : PG_UINT64_MAX};
	}
	return position_is_in_history(position, ends, (uint32) list_length(history));
}

/*
 * Both ways of promoting create a signal file, which a link into a missing directory prevents.  pg_ctl reports only the file's name and
 * errno, so the link's target has the explanation, for whoever looks at that file.
 */
void timelines_block_promotion(void)
{
	(void) unlink(PROMOTE_SIGNAL_FILE);
	if (symlink("refused by paxoskv/use paxosctl transfer-primary", PROMOTE_SIGNAL_FILE) != 0)
		ereport(LOG, (errcode_for_file_access(),
					  errmsg("could not create symbolic link \"%s\": %m", PROMOTE_SIGNAL_FILE)));
}

void timelines_skip_to(TimeLineID parent, TimeLineID timeline)
{
	/* Stray files, which the seed's data may have brought along, would lead PostgreSQL to another number. */
	if (newest_history() >= timeline)
		timelines_forget_after(parent);
	for (TimeLineID skipped = parent + 1; skipped < timeline; skipped++)
		writeTimeLineHistoryFile(skipped, FILLER, strlen(FILLER));
}

void timelines_promote(void)
{
	int file;

	(void) unlink(PROMOTE_SIGNAL_FILE);
	if ((file = BasicOpenFile(PROMOTE_SIGNAL_FILE, O_WRONLY | O_CREAT)) < 0)
		ereport(FATAL,
				(errcode_for_file_access(), errmsg("could not create file \"%s\": %m", PROMOTE_SIGNAL_FILE)));
	(void) close(file);
	(void) kill(PostmasterPid, SIGUSR1);
}
