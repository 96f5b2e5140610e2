/*
 * test_log_starts.c - starts that die half way: what a later one says it also finds again, and never more; and a start
 * that is told to wait, to end, or how far it is.
 */
#include "unit.h"

#include "log_scene.h"

#include <stdlib.h>
#include <string.h>

static const struct paxos_ballot one = {1, 0, 1};

/* Whether two starts in a row, nothing written between them, say the same. */
static bool says_the_same(const struct plog_state *first, const struct plog_state *second)
{
	return first->paxos.first_slot == second->paxos.first_slot && first->paxos.end == second->paxos.end &&
		   paxos_ballot_compare(first->paxos.accepted, second->paxos.accepted) == 0 &&
		   first->paxos.damage.damaged == second->paxos.damage.damaged && second->tail_bytes_cut == 0;
}

/* Five entries that were synced, three that were not; a file is prepared for the next segment. */
static struct scene unsynced_tail(uint64_t seed)
{
	struct scene scene = open_scene(seed, 65536, 0);
	struct model *model = scene.model;

	if (model_append(model, one, 5, 600) != PLOG_OK || model_sync(model) != PLOG_OK ||
		plog_write_completion(model->log, &model->error) != PLOG_OK ||
		model_append(model, one, 3, 600) != PLOG_OK)
		abort();
	fake_disk_fail_sync(scene.disk, 1);
	if (model_sync(model) != PLOG_IO)
		abort();
	fake_disk_fail_sync(scene.disk, 0);
	if (plog_prepare_segments("/log", fake_disk_ops(scene.disk), &model->options, &model->error) != PLOG_OK)
		abort();
	return scene;
}

/*
 * The first start sees in the page cache what the disk has not got, copies it into its new segment and dies before that
 * has its name.  The power fails.  The next start takes the same file again.
 */
static void half_a_start(void)
{
	unsigned wrong = 0;
	unsigned died = 0;

	for (uint64_t at = 0; at < 60; at++)
	{
		for (uint64_t seed = 1; seed <= 8; seed++)
		{
			struct scene scene = unsynced_tail(at * 8 + seed);
			struct plog_state said;

			model_close(scene.model);
			fake_disk_kill(scene.disk);
			fake_disk_stop_after(scene.disk, at);
			died += model_open(scene.model, fake_disk_ops(scene.disk)) != PLOG_OK;
			if (reopen_crashed(&scene) != PLOG_OK)
				abort();
			said = scene.model->state;
			if (reopen_killed(&scene) != PLOG_OK || !says_the_same(&said, &scene.model->state))
			{
				printf("# stopped after %" PRIu64 " calls, seed %" PRIu64 ": end %" PRIu64 ", then %" PRIu64
					   " with %" PRIu64 " bytes cut\n",
					   at, seed, said.paxos.end, scene.model->state.paxos.end,
					   scene.model->state.tail_bytes_cut);
				wrong++;
			}
			close_scene(&scene);
		}
	}
	ok(wrong == 0, "a start that died at any call changes nothing for two later ones (%u wrong)", wrong);
	ok(died > 100, "many died (%u)", died);
}

/* ---------------------------------------------------------------- what takes long */

static unsigned looks;
static uint64_t last_done;
static uint64_t last_total;
static bool fell;

static void look_up(uint64_t done, uint64_t total)
{
	looks++;
	if (total == 0)
		return;
	fell |= total == last_total && done < last_done;
	last_done = done;
	last_total = total;
}

/* A host that has heartbeats, signals and people waiting hears of a start that reads much, and how far it is. */
static void long_start(void)
{
	struct scene scene = open_scene(1, 1 << 20, 0);

	for (int i = 0; i < 200; i++)
		if (model_append(scene.model, one, 1, 30000) != PLOG_OK || model_sync(scene.model) != PLOG_OK)
			abort();
	scene.model->options.at_work = look_up;
	if (reopen_killed(&scene) != PLOG_OK)
		abort();
	ok(looks >= 200 * 30000 / (256 << 10), "a start looks up at every 256 KiB that it reads (%u times)",
	   looks);
	ok(!fell && last_total >= 200 * 30000 && last_done > last_total * 3 / 4 && last_done <= last_total,
	   "and says how far it is");
	close_scene(&scene);
}

static int64_t size_of_first(const struct fake_disk *disk, const char *prefix)
{
	for (size_t i = 0; fake_disk_name(disk, i) != NULL; i++)
		if (strncmp(fake_disk_name(disk, i), prefix, strlen(prefix)) == 0)
			return fake_disk_size(disk, fake_disk_name(disk, i));
	return -1;
}

/* The log's holder zeroes little at once; large files are made by who has the time. */
static void large_segments(void)
{
	const uint64_t segment_bytes = 40 << 20;
	struct scene scene;
	struct plog_preparation preparation = {0};
	unsigned pieces = 0;
	bool more = true;

	looks = 0;
	scene = open_scene(1, segment_bytes, 0);
	is_u64((uint64_t) size_of_first(scene.disk, "/log/segment."), 16 << 20,
		   "a segment that nobody has prepared is a small one");
	for (; more; pieces++)
		if (plog_prepare_piece("/log", fake_disk_ops(scene.disk), &scene.model->options, &preparation, &more,
							   &scene.model->error) != PLOG_OK)
			abort();
	ok(pieces >= segment_bytes / (2 << 20) && !preparation.under_way, "a file is prepared in %u pieces",
	   pieces);
	is_u64((uint64_t) size_of_first(scene.disk, "/log/prepared."), segment_bytes, "and has the wanted size");
	if (model_append(scene.model, one, 1, 30000) != PLOG_OK || model_sync(scene.model) != PLOG_OK ||
		reopen_killed(&scene) != PLOG_OK)
		abort();
	ok(size_of_first(scene.disk, "/log/segment.") == (int64_t) segment_bytes &&
		   model_check_recovered(scene.model, false),
	   "the next segment is in it");
	close_scene(&scene);
}

/* The log's holder starts meanwhile, and takes it for a leftover; the disk gets full. */
static void preparation_disturbed(void)
{
	struct scene scene = open_scene(1, 8 << 20, 0);
	const struct file_ops *ops = fake_disk_ops(scene.disk);
	struct plog_options *options = &scene.model->options;
	struct plog_preparation preparation = {0};
	struct plog_error error;
	bool more;

	ok(plog_prepare_piece("/log", ops, options, &preparation, &more, &error) == PLOG_OK && more,
	   "a file is being prepared");
	model_close(scene.model);
	if (model_open(scene.model, ops) != PLOG_OK)
		abort();
	ok(size_of_first(scene.disk, "/log/preparing.") == -1, "a start removes it");
	while (more && plog_prepare_piece("/log", ops, options, &preparation, &more, &error) == PLOG_OK)
		;
	ok(!more && size_of_first(scene.disk, "/log/prepared.") == 8 << 20, "another one takes its place");
	fake_disk_remove(scene.disk, fake_disk_name(scene.disk, 0));
	options->min_free_segments = 2;
	fake_disk_set_capacity(scene.disk, 19 << 20);
	do
		more = plog_prepare_piece("/log", ops, options, &preparation, &more, &error) == PLOG_OK && more;
	while (more);
	ok(error.code == PLOG_NO_SPACE && size_of_first(scene.disk, "/log/preparing.") == -1,
	   "without room nothing is left of it: %s", error.message);
	close_scene(&scene);
}

/* D4: after a failed sync, the page cache has what the disk lacks. */
static void start_after_failed_sync(void)
{
	unsigned wrong = 0;

	for (uint64_t seed = 1; seed <= 20; seed++)
	{
		struct scene scene = unsynced_tail(seed);
		uint64_t end;

		if (reopen_killed(&scene) != PLOG_OK)
			abort();
		end = scene.model->state.paxos.end;
		wrong += reopen_crashed(&scene) != PLOG_OK || scene.model->state.paxos.end != end ||
				 scene.model->state.paxos.damage.damaged;
		close_scene(&scene);
	}
	is_u64(wrong, 0, "what a start finds after a failed sync survives a power failure");
}

static void longest_grant_survives(void)
{
	struct scene scene = open_scene(1, 65536, 0);

	if (plog_set_longest_grant(scene.model->log, 250, &scene.model->error) != PLOG_OK ||
		reopen_crashed(&scene) != PLOG_OK)
		abort();
	is_u64(scene.model->state.paxos.longest_grant_ms, 250,
		   "the length of the longest read lease survives a crash");
	close_scene(&scene);
}

int main(void)
{
	start_after_failed_sync();
	longest_grant_survives();
	half_a_start();
	long_start();
	large_segments();
	preparation_disturbed();
	return done();
}
