/*
 * test_log_move.c - a log is moved to another directory: that one, by nobody else's leave, whole or not at all.  A copy of its
 * files is not it, unless somebody vouches for that.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "libs/log/log.h"
#include "unit.h"

static const struct plog_options options = {.segment_bytes = 1 << 16, .cache_bytes = 1 << 16};
static const struct paxos_id id = {{1, 2, 3}};
static const struct paxos_id other = {{3, 2, 1}};

static char top[] = "/tmp/test_log_move.XXXXXX";
static char old[64];
static char new[64];

static enum plog_code move(const struct paxos_id *store_id, struct plog_error *error)
{
	*error = (struct plog_error){0};
	return plog_move(old, new, file_ops_posix(), store_id, error);
}

static void refused(void)
{
	struct plog_state state;
	struct plog_error error;
	struct plog *log;

	ok(!plog_is_there(old, file_ops_posix()) && !plog_is_used(old, file_ops_posix()), "nothing is there");
	ok(move(&id, &error) == PLOG_IO && error.saved_errno == ENOENT, "so nothing is moved");
	ok(plog_open(&log, old, file_ops_posix(), &options, &id, &state, &error) == PLOG_OK, "a log");
	ok(plog_is_there(old, file_ops_posix()) && plog_is_used(old, file_ops_posix()), "is there, and used");
	ok(move(&id, &error) == PLOG_LOCKED, "so it stays");
	plog_close(log);
	ok(!plog_is_used(old, file_ops_posix()), "closed, it is used by nobody");
	ok(move(&other, &error) == PLOG_NOT_EMPTY, "another one than was asked for stays");
	mkdir(new, 0700);
	snprintf(new, sizeof new, "%s/new/file", top);
	fclose(fopen(new, "w"));
	snprintf(new, sizeof new, "%s/new", top);
	ok(move(&id, &error) == PLOG_IO && error.saved_errno == ENOTEMPTY, "and where something else is");
	ok(plog_is_there(old, file_ops_posix()) && !plog_is_there(new, file_ops_posix()), "as it was");
}

static void moved(void)
{
	struct plog_state state;
	struct plog_error error;
	struct plog *log;

	snprintf(new, sizeof new, "%s/another", top);
	ok(move(&id, &error) == PLOG_OK, "it is moved %s", error.message);
	ok(!plog_is_there(old, file_ops_posix()) && plog_is_there(new, file_ops_posix()), "from there to here");
	ok(plog_open(&log, new, file_ops_posix(), &options, &other, &state, &error) == PLOG_OK &&
		   state.run == 2 && memcmp(&state.store_id, &id, sizeof id) == 0,
	   "and goes on as the log that it was");
	plog_close(log);
}

static void copied(void)
{
	struct plog_options adopting = options;
	struct plog_state state;
	struct plog_error error;
	struct plog *log;
	char command[160];

	/* Nothing of the log itself: the way that programs for copying take. */
	snprintf(command, sizeof command, "cp -a %s %s", new, old);
	ok(system(command) == 0, "its files are copied, with their times");
	ok(plog_open(&log, old, file_ops_posix(), &options, &other, &state, &error) == PLOG_COPY && log == NULL,
	   "the copy is none: %s", error.message);
	adopting.adopt_copy = true;
	ok(plog_open(&log, old, file_ops_posix(), &adopting, &other, &state, &error) == PLOG_OK && state.run == 3,
	   "until somebody vouches for it; the refusal left no trace");
	plog_close(log);
	ok(plog_open(&log, old, file_ops_posix(), &options, &other, &state, &error) == PLOG_OK && state.run == 4,
	   "from then on it is the log");
	plog_close(log);
	snprintf(command, sizeof command,
			 "printf x | dd conv=notrunc status=none of=%s/metadata.birth bs=1 seek=99", new);
	ok(system(command) == 0, "half of what it says of itself is torn");
	ok(plog_open(&log, new, file_ops_posix(), &options, &other, &state, &error) == PLOG_OK,
	   "nothing follows from that");
	plog_close(log);
}

/* Programs that restore a backup leave alone what is the same in both. */
static void restored_in_place(void)
{
	struct plog_state state;
	struct plog_error error;
	struct plog *log;
	char command[300];

	snprintf(command, sizeof command, "cp -a %s %s/backup", new, top);
	ok(system(command) == 0, "a backup is made");
	ok(plog_open(&log, new, file_ops_posix(), &options, &other, &state, &error) == PLOG_OK,
	   "the log goes on");
	plog_close(log);
	snprintf(command, sizeof command,
			 "cd %s/backup && to=%s && for file in *; do cmp -s $file $to/$file || "
			 "{ cp -a $file $to/half && mv $to/half $to/$file; } || exit 1; done",
			 top, new);
	ok(system(command) == 0, "the files that differ from the backup are put back");
	ok(plog_open(&log, new, file_ops_posix(), &options, &other, &state, &error) == PLOG_COPY,
	   "that makes it a copy, too");
	plog_close(log);
}

int main(void)
{
	char command[64];

	if (mkdtemp(top) == NULL)
		abort();
	snprintf(old, sizeof old, "%s/old", top);
	snprintf(new, sizeof new, "%s/new", top);
	refused();
	moved();
	copied();
	restored_in_place();
	snprintf(command, sizeof command, "rm -r %s", top);
	return system(command) != 0 || done();
}
