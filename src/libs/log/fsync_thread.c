/*
 * fsync_thread.c - one thread that does nothing but fdatasync.
 *
 * It blocks all signals, which are for the thread that started it, and calls nothing but what is here.
 *
 * No lock is shared: whoever is woken while the other still holds one sleeps again at once, twice for each sync.  A sync's
 * handle and result belong to the thread from "asked" to "ended", and to its caller otherwise.
 */
#include "libs/log/file_ops.h"
#include "libs/os/thread.h"

#include <errno.h>
#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define STACK_BYTES (256u << 10)

struct sync_thread
{
	struct file_ops ops;
	int fd;         /* eventfd: 1 from the end of a sync until its result is taken */
	bool under_way; /* the caller's: until it has taken the result */
	sem_t asked;
	atomic_bool ended;
	int handle;
	int result;
};

static void *thread_main(void *argument)
{
	struct sync_thread *t = argument;
	uint64_t one = 1;

	for (;;)
	{
		while (sem_wait(&t->asked) < 0)
			;
		t->result = fdatasync(t->handle) < 0 ? -errno : 0;
		atomic_store(&t->ended, true);
		if (write(t->fd, &one, sizeof(one)) < 0)
			one = 1; /* it can't be full */
	}
	return NULL;
}

static int begin_sync(void *context, int handle)
{
	struct sync_thread *t = context;

	t->handle = handle;
	t->under_way = true;
	sem_post(&t->asked);
	return 0;
}

/* Its end is taken when the eventfd says so, too: else that would speak of it during the next one. */
static bool take_end(struct sync_thread *t)
{
	uint64_t count;

	if (!atomic_load(&t->ended) || read(t->fd, &count, sizeof(count)) < 0)
		return false;
	atomic_store(&t->ended, false);
	t->under_way = false;
	return true;
}

static int end_sync(void *context, bool wait)
{
	struct sync_thread *t = context;
	struct pollfd end = {.fd = t->fd, .events = POLLIN};

	if (!t->under_way)
		return -EINPROGRESS;
	while (!take_end(t))
	{
		if (!wait)
			return -EINPROGRESS;
		(void) poll(&end, 1, -1);
	}
	return t->result;
}

const struct file_ops *sync_thread_start(int *fd)
{
	struct sync_thread *t = calloc(1, sizeof(*t));

	if (t == NULL)
		return NULL;
	t->ops = *file_ops_posix(); /* which need no context */
	t->ops.context = t;
	t->ops.begin_sync = begin_sync;
	t->ops.end_sync = end_sync;
	sem_init(&t->asked, 0, 0);
	t->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (t->fd >= 0 && thread_start(thread_main, t, STACK_BYTES))
	{
		*fd = t->fd;
		return &t->ops;
	}
	if (t->fd >= 0)
		close(t->fd);
	sem_destroy(&t->asked);
	free(t);
	return NULL;
}
