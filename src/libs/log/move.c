/*
 * move.c - a log that lies somewhere else than it should: whether there is one, and moving it.
 */
#include "libs/log/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* A name that only a log has. */
static void note_log(void *argument, const char *name)
{
	bool *found = argument;

	*found = *found || strncmp(name, "metadata.", 9) == 0 || strncmp(name, "segment.", 8) == 0;
}

bool plog_is_there(const char *directory, const struct file_ops *ops)
{
	bool found = false;
	int result = ops->list(ops->context, directory, note_log, &found);

	/* What can't be read is for plog_open() to complain of. */
	return result < 0 ? result != -ENOENT : found;
}

bool plog_is_used(const char *directory, const struct file_ops *ops)
{
	char path[PLOG_PATH_MAX + PLOG_NAME_MAX];
	int handle;
	int result;

	log_path_in(directory, "lock", path);
	handle = ops->open(ops->context, path, false, false);
	if (handle < 0)
		return false;
	result = ops->lock(ops->context, handle);
	ops->close(ops->context, handle);
	return result == -EWOULDBLOCK;
}

static void sync_parent(const char *directory, const struct file_ops *ops)
{
	char parent[PLOG_PATH_MAX];
	char *slash;

	snprintf(parent, sizeof parent, "%s", directory);
	slash = strrchr(parent, '/');
	if (slash == NULL || slash == parent)
		return;
	*slash = '\0';
	ops->sync_directory(ops->context, parent);
}

/* Whether the log, whose lock is held, is that one. */
static enum plog_code check_store(struct plog *log, const struct paxos_id *store_id, struct plog_error *error)
{
	bool found;
	enum plog_code code = log_metadata_read(log, &found, error);

	if (code == PLOG_OK && (!found || memcmp(&log->metadata.store_id, store_id, sizeof *store_id) != 0))
		code =
			log_fail(error, PLOG_NOT_EMPTY, 0, "directory \"%s\" contains a different log", log->directory);
	return code;
}

enum plog_code plog_move(const char *from, const char *to, const struct file_ops *ops,
						 const struct paxos_id *store_id, struct plog_error *error)
{
	struct plog *log;
	enum plog_code code;
	int result;

	if (!plog_is_there(from, ops))
		return log_fail(error, PLOG_IO, ENOENT, "there is no log in directory \"%s\"", from);
	log = log_new(from, ops);
	if (log == NULL)
		return log_fail_memory(error);
	code = log_take_lock(log, error);
	if (code == PLOG_OK)
		code = check_store(log, store_id, error);
	if (code == PLOG_OK && (result = ops->rename(ops->context, from, to)) < 0)
		code = log_fail(error, PLOG_IO, -result, "could not move directory \"%s\" to \"%s\": %s", from, to,
						strerror(-result));
	if (code == PLOG_OK)
	{
		sync_parent(to, ops);
		sync_parent(from, ops);
	}
	plog_close(log);
	return code;
}
