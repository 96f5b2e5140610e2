/*
 * test_log_watermarks.c - what a node knows of its peers' logs (F6) goes from life to life, and a disk that lost or changed some
 * of it costs that knowledge and nothing else.
 */
#include "unit.h"

#include "log_scene.h"

#include <string.h>

#define FILE_NAME "/log/metadata.peers"

static const struct paxos_watermark two = {
	.node_id = 2, .store_id = {{7, 8}}, .run = 3, .epoch = 4, .accepted = {5, 6, 2}, .end = 70};

/* What is known of node 2, its log ending there. */
static bool write_end(struct scene *scene, uint64_t end)
{
	struct paxos_watermark vouched = two;

	vouched.end = end;
	return plog_write_watermarks(scene->model->log, &vouched, 1) == 0;
}

/* Where node 2's log ends, as the next life knows; 0: nothing is known. */
static uint64_t read_end(struct scene *scene)
{
	struct paxos_watermark vouched[PAXOS_MAX_MEMBERS];

	return plog_read_watermarks(scene->model->log, vouched) == 1 ? vouched[0].end : 0;
}

static void from_life_to_life(void)
{
	struct scene scene = open_scene(1, 65536, 0);
	struct paxos_watermark vouched[PAXOS_MAX_MEMBERS];

	is_u64(plog_read_watermarks(scene.model->log, vouched), 0, "a new log knows of nobody");
	ok(write_end(&scene, 70) && reopen_killed(&scene) == PLOG_OK, "the process dies behind the write");
	ok(plog_read_watermarks(scene.model->log, vouched) == 1 && memcmp(&vouched[0], &two, sizeof(two)) == 0,
	   "the next life knows all of it");
	ok(write_end(&scene, 71) && write_end(&scene, 72) && reopen_killed(&scene) == PLOG_OK, "it goes on");
	is_u64(read_end(&scene), 72, "the newest counts");
	close_scene(&scene);
}

static void rotten_blocks(void)
{
	struct scene scene = open_scene(2, 65536, 0);

	write_end(&scene, 71);
	write_end(&scene, 72);
	fake_disk_flip(scene.disk, FILE_NAME, 100, 1); /* the second writing's */
	ok(reopen_killed(&scene) == PLOG_OK && read_end(&scene) == 71, "one block is bad: the other one counts");
	fake_disk_flip(scene.disk, FILE_NAME, 4096 + 100, 1);
	ok(reopen_killed(&scene) == PLOG_OK && read_end(&scene) == 0,
	   "both are: nothing is known, and the log opens");
	close_scene(&scene);
}

/* Nothing was synced: any of the sectors may be gone. */
static void power_losses(void)
{
	unsigned wrong = 0;
	unsigned lost = 0;

	for (uint64_t seed = 1; seed <= 100; seed++)
	{
		struct scene scene = open_scene(seed, 65536, 0);
		uint64_t end;

		write_end(&scene, 71);
		write_end(&scene, 72);
		wrong += reopen_crashed(&scene) != PLOG_OK;
		end = read_end(&scene);
		lost += end != 72;
		wrong += end != 0 && end != 71 && end != 72;
		close_scene(&scene);
	}
	is_u64(wrong, 0, "after a power loss it is what was written, or nothing");
	ok(lost > 0, "and some of it is lost (%u of 100)", lost);
}

int main(void)
{
	from_life_to_life();
	rotten_blocks();
	power_losses();
	return done();
}
