/*
 * test_log_sync.c - a sync in two halves: what is written between them is durable with the next one, and what needs the disk
 * for itself waits for the end.
 */
#include "unit.h"

#include "libs/log/file_ops.h"
#include "log_scene.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct paxos_ballot one = {1, 0, 1};

/* Ends the sync; the last write that is durable then. */
static uint64_t end(struct model *model)
{
	uint64_t durable = 0;
	bool ended = false;

	ok(plog_end_sync(model->log, true, &ended, &durable, &model->error) == PLOG_OK && ended &&
		   !plog_syncing(model->log),
	   "it ends");
	return durable;
}

static void between_the_halves(void)
{
	struct scene scene = open_scene(1, 65536, 0);
	struct model *model = scene.model;

	ok(model_append(model, one, 3, 300) == PLOG_OK && plog_begin_sync(model->log, NULL) == PLOG_OK &&
		   plog_syncing(model->log) && !plog_dirty(model->log),
	   "a sync of one write is under way");
	ok(model_append(model, one, 2, 300) == PLOG_OK && plog_dirty(model->log) &&
		   model_reads_back(model, &model->after[model->last]),
	   "another write is taken and read");
	is_u64(end(model), 1, "the first one is durable, the second is not");
	ok(reopen_crashed(&scene) == PLOG_OK && model->state.paxos.end == 3, "which the power failure shows");
	close_scene(&scene);
}

/* Whatever the disk kept of the second write, which was never synced. */
static void crash_before_the_end(void)
{
	unsigned wrong = 0;

	for (uint64_t seed = 1; seed <= 200; seed++)
	{
		struct scene scene = open_scene(seed, 65536, 0);
		struct model *model = scene.model;

		wrong += model_append(model, one, 3, 300) != PLOG_OK || model_sync(model) != PLOG_OK ||
				 model_append(model, one, 4, 900) != PLOG_OK ||
				 plog_begin_sync(model->log, NULL) != PLOG_OK || model_append(model, one, 4, 900) != PLOG_OK;
		wrong += reopen_crashed(&scene) != PLOG_OK || model->state.paxos.end < 3 ||
				 (!model->state.paxos.damage.damaged && !model_check_recovered(model, false));
		close_scene(&scene);
	}
	is_u64(wrong, 0, "a power failure before the end: what was durable is there");
}

/* C4: a trim syncs what waits, before the sync that was to write the metadata. */
static void trim_while_entering(void)
{
	struct scene scene = open_scene(1, 65536, 0);
	struct model *model = scene.model;
	struct paxos_entry config = {(const uint8_t *) "next", 4};
	struct paxos_write enter = {.type = PAXOS_WRITE_ENTER,
								.id = 2,
								.epoch = 2,
								.ballot = one,
								.base = 3,
								.end = 3,
								.n_entries = 1,
								.entries = &config};

	ok(model_append(model, one, 3, 300) == PLOG_OK && model_sync(model) == PLOG_OK &&
		   plog_write(model->log, &enter, NULL) == PLOG_OK && plog_trim(model->log, 2, NULL) == PLOG_OK,
	   "a log is trimmed while it enters an epoch");
	ok(reopen_crashed(&scene) == PLOG_OK && model->state.paxos.epoch == 2 && model->state.config_length == 4,
	   "the epoch's first record is not there without its configuration");
	close_scene(&scene);
}

static void others_wait(void)
{
	struct scene scene = open_scene(1, 65536, 0);
	struct model *model = scene.model;

	ok(model_append(model, one, 5, 300) == PLOG_OK && plog_begin_sync(model->log, NULL) == PLOG_OK &&
		   model_append(model, one, 1, 300) == PLOG_OK,
	   "a sync is under way, and a write waits");
	ok(model_trim(model, 3) == PLOG_OK && !plog_syncing(model->log), "a trim waits for the sync");
	is_u64(end(model), 1, "whose end is told as if nothing had been between");
	ok(model_sync(model) == PLOG_OK && reopen_crashed(&scene) == PLOG_OK &&
		   model->state.paxos.first_slot == 3 && model->state.paxos.end == 6,
	   "all of it is there");
	close_scene(&scene);
}

static void failed(void)
{
	struct scene scene = open_scene(1, 65536, 0);
	struct model *model = scene.model;
	uint64_t durable;
	bool ended;

	ok(model_append(model, one, 1, 300) == PLOG_OK && model_sync(model) == PLOG_OK &&
		   model_append(model, one, 1, 300) == PLOG_OK && plog_begin_sync(model->log, NULL) == PLOG_OK,
	   "a sync that is to fail");
	fake_disk_fail_sync(scene.disk, 1);
	ok(plog_end_sync(model->log, true, &ended, &durable, &model->error) == PLOG_IO && durable == 1,
	   "credits nothing");
	ok(plog_begin_sync(model->log, NULL) == PLOG_IO && plog_sync(model->log, &durable, NULL) == PLOG_IO &&
		   durable == 1,
	   "and no later one does (D4)");
	close_scene(&scene);
}

/* With real files, and the thread that waits for them. */
static void by_thread(void)
{
	static const struct plog_options options = {.segment_bytes = 1 << 16, .cache_bytes = 1 << 16};
	static const struct paxos_id id = {{1}};
	char directory[] = "/tmp/test_log_sync.XXXXXX";
	char command[64];
	uint8_t bytes[100] = {1};
	struct paxos_entry entry = {bytes, sizeof bytes};
	struct paxos_write write = {
		.type = PAXOS_WRITE_APPEND, .epoch = 1, .ballot = one, .n_entries = 1, .entries = &entry};
	struct plog_error error;
	struct plog_state state;
	struct plog *log;
	uint64_t durable = 0;
	unsigned wrong = 0;
	unsigned early = 0;
	int fd;
	const struct file_ops *ops = sync_thread_start(&fd);

	ok(ops != NULL && mkdtemp(directory) != NULL &&
		   plog_open(&log, directory, ops, &options, &id, &state, &error) == PLOG_OK,
	   "a log whose syncs a thread waits for");
	for (uint64_t i = 1; i <= 200; i++)
	{
		struct pollfd ready = {.fd = fd, .events = POLLIN};
		bool ended = false;

		write.id = write.first_slot = i;
		wrong += plog_write(log, &write, &error) != PLOG_OK || plog_begin_sync(log, &error) != PLOG_OK;
		wrong += plog_end_sync(log, false, &ended, &durable, &error) != PLOG_OK;
		early += ended;
		if (!ended)
			wrong += poll(&ready, 1, 10000) != 1 ||
					 plog_end_sync(log, false, &ended, &durable, &error) != PLOG_OK || !ended;
		wrong += durable != i || poll(&ready, 1, 0) != 0;
	}
	ok(wrong == 0, "200 syncs: its file says when each has ended (%u had before anybody waited)", early);
	plog_close(log);
	ok(plog_open(&log, directory, ops, &options, &id, &state, &error) == PLOG_OK && state.paxos.end == 200,
	   "and all is there");
	plog_close(log);
	snprintf(command, sizeof command, "rm -r %s", directory);
	ok(system(command) == 0, "cleaned up");
}

int main(void)
{
	between_the_halves();
	crash_before_the_end();
	trim_while_entering();
	others_wait();
	failed();
	by_thread();
	return done();
}
