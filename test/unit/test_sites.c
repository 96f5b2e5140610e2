/*
 * test_sites.c - preferences, replicas, zones and the write quorum, as the planner handles them (G8 to G14).
 */
#include "libs/command/placement.h"
#include "libs/command/preference.h"
#include "paxos/formation.h"

#include "planned.h"

#define TIMEOUT_MS 1000

static struct node_options *options(uint32_t node_id)
{
	struct node_options *found = (struct node_options *) declared_options(&declared, node_id);

	if (found->node_id != 0)
		return found;
	declared.options[declared.n_options] = (struct node_options){.node_id = node_id};
	return &declared.options[declared.n_options++];
}

/* One letter for each node, from 1 on. */
static void set_zones(const char *zones)
{
	for (uint32_t i = 0; zones[i] != '\0'; i++)
		options(i + 1)->zone[0] = zones[i];
}

/* ---------------------------------------------------------------- formats */

static void test_rows(void)
{
	const struct node_options given = {
		.node_id = 2147483647, .preference = -7, .replica = true, .zone = "it's 東 1"};
	const struct node_options defaults = {.node_id = 1};
	struct declared_set set = {0};
	char key[MEMBERS_KEY_MAX];
	char value[MEMBERS_VALUE_MAX];

	for (enum node_option option = 0; option < NODE_OPTIONS; option++)
	{
		uint32_t length = declared_option(&cluster, &given, option, value);

		declared_option_key(given.node_id, option, key);
		declared_take(&set, &cluster, key, (uint32_t) strlen(key), value, length);
		is_u64(declared_option(&cluster, &defaults, option, value), 0, "a default has no row");
	}
	ok(set.n_options == 1 && set.options[0].preference == -7 && set.options[0].replica,
	   "options are read back");
	is_text(declared_options(&set, given.node_id)->zone, given.zone, "... with the whole name of the zone");
}

static void test_configuration(void)
{
	uint8_t bytes[CONFIG_BYTES_MAX];
	struct paxos_config decoded;
	uint32_t length;

	begin(5);
	config.epoch = config.start = 2;
	ok(config_encode(&config, bytes, sizeof(bytes)) > 0 && bytes[0] == 3,
	   "a majority keeps the released format");
	config.write_quorum = 2;
	length = config_encode(&config, bytes, sizeof(bytes));
	ok(bytes[0] == 4 && config_decode(&decoded, bytes, length) && decoded.write_quorum == 2,
	   "a write quorum is read back from version 4");
	ok(!config_decode(&decoded, bytes, length - 1), "it cannot be left out");
	for (uint8_t size = 0; size < 7; size++)
	{
		bytes[length - 1] = size;
		ok(config_decode(&decoded, bytes, length) == (size == 2), "of five voters, %u is checked", size);
	}
}

/* ---------------------------------------------------------------- replicas */

static void test_replicas(void)
{
	begin(3);
	options(4)->replica = true;
	declare(4, true);
	server(4, 4)->applied = 0;
	is_text(step(), "1 2 3 4l led by 1", "a replica joins as a learner");
	ok(plan_wait(&view, 4) == WAIT_COPY, "and waits for its copy");
	view.servers[3].applied = 1;
	is_text(step(), "nothing", "it is not promoted");
	view.servers[3].live = view.servers[3].caught_up = false;
	ok(plan_wait(&view, 4) == WAIT_NOTHING, "while it is down, no change is pending");
	declare(5, true);
	server(5, 5);
	step();
	is_text(step(), "1 2 3 4l 5 led by 1", "nor does a new voter wait for it");

	begin(4);
	options(1)->replica = true;
	options(3)->preference = 1;
	is_text(step(), "1l 2 3 4 led by 3", "a leader that becomes a replica hands over, by preference");
	declared.n_options = 0;
	view.leader_id = 3;
	view.outdated = true;
	is_text(step(), "nothing", "a leader that has not read the declarations promotes nobody");
	view.outdated = false;
	is_text(step(), "1 2 3 4 led by 3", "a replica can get its vote back");

	begin(3);
	options(2)->replica = true;
	view.servers[2].live = false;
	is_text(step(), "nothing", "a voter that is needed for the quorum keeps its vote");
	ok(plan_wait(&view, 2) == WAIT_MAJORITY, "which is reported");
}

/* ---------------------------------------------------------------- the write quorum */

static void test_write_quorum(void)
{
	begin(5);
	declared.write_quorum = 2;
	view.servers[3].live = view.servers[4].live = false;
	is_text(step(), "nothing", "three of five could not elect a leader with a write quorum of two");
	ok(plan_write_quorum_is_pending(&config, &declared), "so the change is pending");
	view.servers[3].live = true;
	step();
	is_text(config.reason, "the write quorum is 2 of 5", "four can");
	declare(2, false);
	is_text(step(), "1 2x 3 4 5 led by 1", "three of four are an election quorum too");
	declare(3, false);
	is_text(step(), "1 2x 3x 4 5 led by 1", "another one goes");
	ok(config_valid(&config) && config.write_quorum == 0, "and two of three are simply a majority");

	begin(5);
	declared.write_quorum = 2;
	step();
	for (uint32_t id = 3; id <= 5; id++)
	{
		view.servers[id - 1].live = false;
		declare(id, false);
	}
	is_text(step(), "1 2 3x 4x 5x led by 1", "a leader and one follower can remove the three that died");

	begin(5);
	declared.write_quorum = 2;
	step();
	view.servers[3].live = view.servers[4].live = false;
	view.preferred = 2;
	is_text(step(), "nothing", "without an election quorum, a preferred node does not take over");
	declared.write_quorum = 0;
	step();
	is_u64(config.write_quorum, 0, "but three can return to a majority");
}

/* ---------------------------------------------------------------- zones */

/* "a:2ad b:1 ": the voters of each zone; "a" if it commits alone, "d" if the cluster depends on it. */
static const char *describe_zones(void)
{
	static char line[200];
	struct placement placement;
	size_t used = 0;

	placement_of(&placement, &config, &declared, NULL);
	for (uint32_t i = 0; i < placement.n_zones; i++)
	{
		const struct zone *zone = &placement.zones[i];

		used += (size_t) snprintf(line + used, sizeof(line) - used, "%s:%u%s%s ", zone->name, zone->voters,
								  zone_commits_alone(&placement, zone) ? "a" : "",
								  zone_is_dispensable(&placement, zone) ? "" : "d");
	}
	return line;
}

static void test_zones(void)
{
	begin(5);
	set_zones("aAbbc");
	is_text(describe_zones(), "a:2 b:2 c:1 ", "2 + 2 + 1 depend on no zone, however it is spelled");
	config.write_quorum = 2;
	is_text(describe_zones(), "a:2ad b:2ad c:1 ", "with a write quorum of two they do");
	begin(4);
	set_zones("aabb");
	is_text(describe_zones(), "a:2d b:2d ", "2 + 2 commit in both zones, and depend on both");

	begin(5);
	set_zones("abcde");
	view.patient = false;
	view.servers[4].live = false;
	options(4)->replica = true;
	is_text(step(), "1 2 3 4l 5 led by 1", "a voter that is down does not hold up the last step of a change");

	/* Node 4 replaces node 3, and node 5 replaces node 1. */
	begin(3);
	set_zones("abcac");
	declare(1, false);
	declare(3, false);
	declare(4, true);
	declare(5, true);
	server(4, 4);
	server(5, 5)->caught_up = false;
	step();
	is_text(step(), "1x 2 3 4 5l led by 2", "a node is replaced within its zone at once");

	begin(3);
	set_zones("abcca");
	declare(1, false);
	declare(3, false);
	declare(4, true);
	declare(5, true);
	server(4, 4);
	server(5, 5)->caught_up = false;
	step();
	is_text(step(), "nothing", "but not in favor of one in another voter's zone");
	view.patient = false;
	is_text(step(), "nothing", "however long that takes");
	ok(plan_wait(&view, 4) == WAIT_ZONES, "which is reported");
	declared.leader = 2;
	declared.leader_epoch = config.epoch;
	is_text(step(), "1 2 3 4l 5l led by 2", "that holds up no transfer");
	view.leader_id = 2;
	view.servers[4].caught_up = true;
	is_text(step(), "1x 2 3x 4 5 led by 2", "both are replaced in one step");
}

/* ---------------------------------------------------------------- witnesses */

static void begin_with_witness(void)
{
	begin(3);
	view.patient = false;
	view.servers[2].lacks_data = true;
}

static void test_witnesses(void)
{
	begin_with_witness();
	strcpy(declare(2, false)->force, "lost");
	is_text(step(), "nothing", "one of two data nodes cannot leave a witness behind, even by force");
	ok(plan_wait(&view, 2) == WAIT_DATA, "which is reported");
	declare(3, false);
	is_text(step(), "1 2x 3x led by 1", "but both can go at once");

	begin_with_witness();
	declare(4, true);
	server(4, 4)->lacks_data = true;
	step();
	is_text(step(), "nothing", "a second witness gets no vote");
	declare(5, true);
	server(5, 5);
	step();
	is_text(step(), "1 2 3 4 5 led by 1", "until there is a third data node");

	begin_with_witness();
	view.servers[1].live = false;
	declare(2, false);
	declare(4, true);
	server(4, 4)->caught_up = false;
	step();
	is_text(step(), "nothing", "a lost data node stays while its replacement copies");
	view.servers[3].caught_up = true;
	is_text(step(), "1 2x 3 4 led by 1", "and then goes in the same step");
}

/* ---------------------------------------------------------------- preferences */

static struct preference preference;
static uint64_t now_ms;
static uint64_t round_of_leader;

static void begin_preferring(void)
{
	begin(3);
	options(3)->preference = 2;
	options(2)->preference = 1;
	preference = (struct preference){0};
	now_ms = 5000;
	round_of_leader = 2;
}

/* Lets time pass until the leader takes a step, and returns the seconds that it took; 0 if it takes none within ten minutes. */
static uint64_t seconds_to_step(void)
{
	for (uint64_t seconds = 0; seconds < 600; seconds++, now_ms += 1000)
	{
		uint64_t due_ms;

		preference_observe(&preference, &view, (struct paxos_ballot){.round = round_of_leader}, TIMEOUT_MS,
						   now_ms);
		view.preferred = preference_choose(&preference, &view, TIMEOUT_MS, now_ms, &due_ms);
		if (strcmp(step(), "nothing") == 0)
			continue;
		view.leader_id = config.first_leader;
		round_of_leader = 1;
		preference_observe(&preference, &view, (struct paxos_ballot){.round = 1}, TIMEOUT_MS, now_ms);
		return seconds;
	}
	return 0;
}

static void elect(uint32_t node_id)
{
	view.leader_id = node_id;
	round_of_leader++;
}

static void transfer(uint32_t node_id)
{
	declared.leader = node_id;
	declared.leader_epoch = config.epoch;
	seconds_to_step();
}

static void test_preference(void)
{
	begin_preferring();
	is_u64(seconds_to_step(), 10, "a preferred node takes over after ten timeouts");
	is_u64(view.leader_id, 3, "the one with the highest preference");
	is_u64(seconds_to_step(), 0, "and stays");
	elect(1);
	is_u64(seconds_to_step(), 20, "after it was deposed, the wait starts again and is twice as long");
	elect(1);
	is_u64(seconds_to_step(), 40, "and so on");
	now_ms += PREFERENCE_MEMORY_MS;
	elect(1);
	is_u64(seconds_to_step(), 10, "after a quiet hour it is short again");

	begin_preferring();
	view.servers[2].caught_up = false;
	ok(seconds_to_step() == 10 && view.leader_id == 2, "a node that lags is passed over");
	is_u64(seconds_to_step(), 0, "for as long as it does");
	view.servers[2].caught_up = true;
	is_u64(seconds_to_step(), 20, "and its wait begins when it has caught up");

	begin_preferring();
	view.chosen = view.servers[1].applied = 2;
	ok(seconds_to_step() == 10 && view.leader_id == 2 && seconds_to_step() == 0,
	   "so is one that lacks little, but has stopped applying");
}

static void test_override(void)
{
	begin_preferring();
	transfer(2);
	ok(view.leader_id == 2 && seconds_to_step() == 0, "a transfer overrides preferences");
	declare(4, true);
	server(4, 4);
	seconds_to_step();
	seconds_to_step();
	ok(config.n_members == 4 && seconds_to_step() == 0, "also through a membership change");
	declared.leader = 0;
	seconds_to_step();
	is_u64(view.leader_id, 3, "until the request is deleted");

	begin_preferring();
	transfer(1);
	ok(config.epoch == 2 && seconds_to_step() == 0, "the leader itself can be named");
	preference = (struct preference){0};
	elect(1);
	is_u64(seconds_to_step(), 10, "an election ends the override, even if the same node wins");

	begin_preferring();
	declared.leader_is_automatic = true;
	transfer(2);
	is_u64(seconds_to_step(), 10, "the primary's own request overrides nothing");
}

int main(void)
{
	test_rows();
	test_configuration();
	test_replicas();
	test_write_quorum();
	test_zones();
	test_witnesses();
	test_preference();
	test_override();
	return done();
}
