/*
 * What is declared of a cluster's nodes, and the steps to it (PROTOCOL G): rows there and back, single steps, and random
 * requests, deaths, lost disks and slow copies, each of which must come to an end without a step that bears less than
 * before and after.
 */
#include "libs/command/members.h"
#include "paxos/formation.h"
#include "paxos/quorum.h"

#include <stdlib.h>
#include <string.h>

#include "planned.h"

#define IDS 12

/* ---------------------------------------------------------------- rows */

static void take(struct declared_set *set, const char *key, const char *value)
{
	declared_take(set, &cluster, key, (uint32_t) strlen(key), value, (uint32_t) strlen(value));
}

static void test_rows(void)
{
	struct declared_set set = {0};
	struct declared_node node = {
		.node_id = 4, .wanted = true, .address = "db4:7432", .force = "its disk is \"gone\""};
	struct paxos_id other = {{8}};
	char key[MEMBERS_KEY_MAX];
	char value[MEMBERS_VALUE_MAX];
	uint32_t length;

	node.not_store = store(77);
	declared_key(4, key);
	length = declared_value(&cluster, &node, value);
	declared_take(&set, &cluster, key, (uint32_t) strlen(key), value, length);
	ok(set.n == 1 && memcmp(&set.nodes[0], &node, sizeof(node)) == 0, "what is declared comes back");
	node = (struct declared_node){.node_id = 2};
	length = declared_value(&cluster, &node, value);
	declared_take(&set, &cluster, "node/2", 6, value, length);
	ok(set.n == 2 && memcmp(&set.nodes[0], &node, sizeof(node)) == 0, "by rising id");
	declared_take(&set, &other, "node/3", 6, value, length);
	is_u64(set.n, 2, "another cluster's row means nothing");
	take(&set, "node/0", value);
	take(&set, "node/x", value);
	take(&set, "epoch/00000000000000000002", "0102");
	take(&set, "node/5", "07070700000000000000000000000000 maybe db5:7432 - ");
	take(&set, "node/5", "07070700000000000000000000000000 in db5:7432 77 ");
	take(&set, "node/5", "");
	is_u64(set.n, 2, "nor does what is no row of this kind");
	take(&set, "leader", "07070700000000000000000000000000 3 17");
	take(&set, "replace_lost_after", "07070700000000000000000000000000 600");
	ok(set.leader == 3 && set.leader_epoch == 17 && set.replace_lost_after_s == 600,
	   "who is to lead, and how long to wait");
	for (uint32_t id = 100; id < 200; id++)
	{
		char name[16];

		snprintf(name, sizeof(name), "node/%u", id);
		declared_take(&set, &cluster, name, (uint32_t) strlen(name), value, length);
	}
	is_u64(set.n, DECLARED_MAX, "there is an end to them");
}

/* ---------------------------------------------------------------- one step */

static void test_steps(void)
{
	begin(3);
	is_text(step(), "nothing", "where nothing is declared nothing is done");
	strcpy(declare(4, true)->address, "db4:7432");
	is_text(step(), "nothing", "a server that is wanted has to call");
	ok(plan_wait(&view, 4) == WAIT_CALL && plan_wait(&view, 1) == WAIT_NOTHING, "which is said");
	server(4, 4)->caught_up = false;
	is_text(step(), "1 2 3 4l led by 1", "then it learns");
	is_text(config.members[3].address, "db4:7432", "at the address that was declared");
	is_text(step(), "nothing", "until it has what the others have");
	ok(plan_wait(&view, 4) == WAIT_COPY, "which is said");
	view.servers[3].caught_up = true;
	is_text(step(), "1 2 3 4 led by 1", "then it votes");
	is_text(config.reason, "node 4 votes", "and the configuration says why");
	declare(1, false);
	is_text(step(), "1x 2 3 4 led by 2", "the leader itself can go");
	view.servers[0].live = false;
	view.leader_id = 2;
	declare(2, false);
	view.servers[2].live = false;
	is_text(step(), "nothing", "nobody goes where two of three would be left, one of them dead");
	ok(plan_wait(&view, 2) == WAIT_MAJORITY, "which is said");
	strcpy(declare(3, false)->force, "burnt");
	is_text(step(), "2 3x 4 led by 2", "but for a reason");
	is_text(config.reason, "node 3 leaves: burnt", "which is kept");
	is_text(step(), "2x 4 led by 4", "and then the other one can go");
}

static void begin_with_primary(uint32_t primary_id)
{
	begin(5);
	view.patient = false;
	view.needs_primary = true;
	view.primary_id = primary_id;
	declare(2, false);
}

static void test_primary(void)
{
	begin_with_primary(2);
	declared.options[declared.n_options++] = (struct node_options){.node_id = 3, .replica = true};
	is_text(step(), "nothing", "no live voter loses its vote while the primary is to leave");
	ok(plan_wait(&view, 2) == WAIT_PRIMARY && plan_wait(&view, 3) == WAIT_PRIMARY, "which is reported");
	view.primary_id = 3;
	is_text(step(), "nothing", "nor while it is to become a replica");
	view.primary_id = 0;
	is_text(step(), "nothing", "nor while the term is vacant");
	view.primary_id = 5;
	view.servers[4].live = false;
	is_text(step(), "nothing", "nor while the primary is down");
	view.servers[4].live = true;
	is_text(step(), "1 2x 3l 4 5 led by 1", "they go once a voter that stays is the primary");

	begin_with_primary(2);
	strcpy(declare(2, false)->force, "stuck");
	is_text(step(), "1 2x 3 4 5 led by 1", "the primary can be removed by force");

	begin_with_primary(2);
	view.servers[1].live = false;
	is_text(step(), "1 2x 3 4 5 led by 1", "a dead one needs no force");

	begin(3);
	view.needs_primary = true;
	view.primary_id = 1;
	declare(2, false);
	declare(4, true);
	view.servers[1].live = false;
	view.servers[1].may_return = true;
	is_text(step(), "nothing", "a voter that is restarting stays until its replacement votes");
	view.servers[1].may_return = false;
	is_text(step(), "1 2x 3 led by 1", "but not after a long silence");

	begin_with_primary(0);
	config.members[4].learner = true;
	is_text(step(), "1 2 3 4 5 led by 1", "a possible successor gets its vote without a primary");
}

static void test_room_for_successor(void)
{
	begin(9);
	view.needs_primary = true;
	view.primary_id = 9;
	for (uint32_t id = 1; id <= 12; id++)
		declare(id, id > 9);
	is_text(step(), "nothing", "no voter makes room for a server that has not called");
	for (uint32_t id = 10; id <= 12; id++)
		server(id, id)->caught_up = false;
	view.primary_id = 0;
	is_text(step(), "nothing", "nor while the term is vacant");
	view.primary_id = 9;
	is_text(step(), "1 2 3 4 5 6 7 8x 9 led by 1", "one voter makes room, and not the primary");
	is_text(step(), "1 2 3 4 5 6 7 9 10l led by 1", "a successor takes its place");
	view.patient = false;
	is_text(step(), "nothing", "no other voter goes, however long the copy takes");
	view.servers[9].caught_up = true;
	is_text(step(), "1 2 3 4 5 6 7 9 10 led by 1", "the successor votes");
	is_text(step(), "nothing", "and the others wait until it has the term");
	ok(plan_wait(&view, 1) == WAIT_PRIMARY && plan_wait(&view, 11) == WAIT_ROOM, "which is reported");
}

/* "node 3 leaves: " has 15 bytes, and a euro sign has three. */
static void test_long_reason(void)
{
	for (size_t letters = 0; letters < 3; letters++)
	{
		char *force;

		begin(3);
		force = memset(declare(3, false)->force, 'x', letters);
		while (strlen(force) + 3 <= PAXOS_REASON_MAX)
			strcat(force, "\xe2\x82\xac");
		step();
		is_u64(strlen(config.reason), PAXOS_REASON_MAX - (PAXOS_REASON_MAX - 15 - letters) % 3,
			   "a long reason ends with the last whole character that fits");
	}
}

static void test_replacing(void)
{
	begin(3);
	declare(2, false);
	declare(7, true);
	is_text(step(), "nothing", "one that is to be replaced stays until the other one is there");
	ok(plan_wait(&view, 2) == WAIT_OTHERS, "which is said");
	view.patient = false;
	is_text(step(), "nothing", "however long that takes");
	view.servers[1].live = false;
	is_text(step(), "1 2x 3 led by 1", "but for one that is dead");

	begin(3);
	view.servers[2].live = false;
	declare(3, true)->not_store = store(3);
	is_text(step(), "nothing", "a lost disk is waited for");
	server(3, 33)->caught_up = false;
	is_text(step(), "1 2 3l led by 1", "an empty one takes its place");
	ok(memcmp(&config.members[2].store_id, &view.servers[3].store_id, 16) == 0, "and is another store");
	view.servers[3].caught_up = true;
	is_text(step(), "1 2 3 led by 1", "and votes");

	begin(3);
	view.servers[2].live = false;
	server(3, 33);
	is_text(step(), "nothing", "without a word from anybody nobody takes a place");
	view.replace = 3;
	is_text(step(), "1 2 3l led by 1", "unless its store was silent for long (G6)");

	begin(3);
	declare(4, true);
	declare(5, true);
	server(4, 4);
	server(5, 5)->caught_up = false;
	is_text(step(), "1 2 3 4l 5l led by 1", "two come at once");
	is_text(step(), "nothing", "and vote together");
	ok(plan_wait(&view, 4) == WAIT_OTHERS, "so one waits for the other");
	view.servers[4].live = false;
	is_text(step(), "nothing", "also where that is not heard as a member yet");
	view.patient = false;
	is_text(step(), "1 2 3 4 5l led by 1", "but not for ever");
}

/* J1: it still calls with the store that is listed. */
static void test_removed_before_it_joined(void)
{
	begin(3);
	declare(4, true);
	server(4, 4)->caught_up = false;
	is_text(step(), "1 2 3 4l led by 1", "a server is to learn");
	view.servers[3].live = false;
	declare(4, false);
	is_text(step(), "1 2 3 4x led by 1", "and is removed before it has heard of that");
	is_text(step(), "nothing", "it stays listed");
	declare(4, true);
	is_text(step(), "nothing",
			"also when it is wanted again: one that had joined is to hear that it has left");
	view.servers[3].live = true;
	is_text(step(), "nothing", "and does not come back");
	view.servers[3].empty = true;
	is_text(step(), "1 2 3 4l led by 1", "one that had not is an empty server like any other");
}

static void test_others(void)
{
	begin(3);
	strcpy(view.servers[1].address, "new2:7432");
	is_text(step(), "1 2 3 led by 1", "a node that says it has moved");
	is_text(config.members[1].address, "new2:7432", "has its new address in the configuration");
	declared.leader = 3;
	declared.leader_epoch = 2;
	is_text(step(), "1 2 3 led by 3", "leadership is handed on");
	view.leader_id = 3;
	is_text(step(), "nothing", "once");

	begin(9);
	declare(10, true);
	server(10, 10);
	is_text(step(), "nothing", "nine are as many as there can be");
	ok(plan_wait(&view, 10) == WAIT_ROOM, "which is said");
}

/* ---------------------------------------------------------------- many steps */

static uint64_t state;

static int random_below(int n)
{
	uint64_t z = (state += 0x9e3779b97f4a7c15u);

	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
	return (int) ((z ^ (z >> 31)) % (uint64_t) n);
}

static struct world
{
	uint32_t store[IDS + 1]; /* of the server of that id; 0: there is none */
	bool live[IDS + 1];
	bool caught_up[IDS + 1];
	uint32_t n_stores;
} world;

static void look(void)
{
	view.n_servers = 0;
	for (uint32_t id = 1; id <= IDS; id++)
		if (world.store[id] != 0 && world.live[id])
			server(id, world.store[id])->caught_up = world.caught_up[id];
}

static uint32_t count(const struct paxos_config *c, bool good)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < c->n_members; i++)
	{
		uint32_t id = c->members[i].node_id;
		struct paxos_id own = store(world.store[id]);

		n += !c->members[i].learner && (!good || (world.live[id] && world.caught_up[id] &&
												  memcmp(&own, &c->members[i].store_id, 16) == 0));
	}
	return n;
}

static int slack(const struct paxos_config *c)
{
	return (int) count(c, true) - (int) quorum_majority(count(c, false));
}

static void new_server(uint32_t id)
{
	world.store[id] = ++world.n_stores;
	world.live[id] = true;
	world.caught_up[id] = false;
}

static const struct paxos_member *member_of(uint32_t id)
{
	int place = config_find(&config, id);

	return place < 0 || config.members[place].leaving ? NULL : &config.members[place];
}

static uint32_t n_wanted(void)
{
	uint32_t n = 0;

	for (uint32_t id = 1; id <= IDS; id++)
		n += declared_wanted(&declared, &config, id);
	return n;
}

/* Somebody declares something, or a server dies, loses its disk, or comes back. */
static void disturb(void)
{
	uint32_t id = 1 + (uint32_t) random_below(IDS);
	uint32_t other = 1 + (uint32_t) random_below(IDS);
	bool wanted = declared_wanted(&declared, &config, id);
	int kind = random_below(100);
	const struct paxos_member *member = member_of(id);

	if (kind < 15 && !wanted && member == NULL && n_wanted() < 7)
	{
		declare(id, true);
		new_server(id);
	}
	else if (kind < 25 && wanted && n_wanted() > 1)
		declare(id, false);
	else if (kind < 35 && wanted && !declared_wanted(&declared, &config, other) && member_of(other) == NULL)
	{
		declare(id, false);
		declare(other, true);
		new_server(other);
	}
	else if (kind < 42 && member != NULL && !member->learner)
	{
		bool was = world.live[id];

		world.live[id] = false;
		if (slack(&config) < 0)
			world.live[id] = was;
		else if (random_below(2) == 0)
		{
			if (wanted)
				declare(id, true)->not_store = member->store_id;
			new_server(id);
		}
	}
	else if (kind < 50)
		world.live[id] = world.store[id] != 0;
}

static const char *try_step(bool patient)
{
	static struct paxos_config next;
	int before = slack(&config);
	uint32_t wanted = n_wanted();

	view.patient = patient;
	look();
	view.leader_id = 0;
	for (uint32_t i = 0; i < config.n_members && view.leader_id == 0; i++)
		if (!config.members[i].learner && world.live[config.members[i].node_id])
			view.leader_id = config.members[i].node_id;
	if (before < 0 || !plan_step(&view, &next))
		return NULL;
	next.epoch = config.epoch + 1;
	next.start = next.epoch;
	if (!config_valid(&next))
		return "it is no configuration";
	if (slack(&next) < 0)
		return "it leaves no live quorum";
	if (patient && slack(&next) < before && slack(&next) < (int) wanted - (int) quorum_majority(wanted))
		return "it bears fewer failures than before and after";
	config = next;
	return NULL;
}

static const char *run_to_the_end(uint64_t seed)
{
	uint32_t n = 1 + 2 * (uint32_t) random_below(3);
	const char *bad = NULL;

	state = seed * 77777;
	begin(n);
	memset(&world, 0, sizeof(world));
	for (uint32_t id = 1; id <= n; id++)
	{
		new_server(id);
		world.caught_up[id] = true;
	}
	for (int i = 0; i < 80 && bad == NULL; i++)
	{
		if (i < 40)
			disturb();
		for (uint32_t id = 1; id <= IDS; id++)
		{
			if (i >= 40)
				world.live[id] = world.store[id] != 0;
			if (member_of(id) != NULL && world.live[id] && (i >= 40 || random_below(3) == 0))
				world.caught_up[id] = true;
		}
		bad = try_step(i % 12 != 11);
	}
	for (uint32_t id = 1; id <= IDS && bad == NULL; id++)
	{
		const struct paxos_member *member = member_of(id);

		if (slack(&config) >= 0 &&
			(member != NULL && !member->learner) != declared_wanted(&declared, &config, id))
			bad = "it does not come to an end";
	}
	return bad;
}

static void test_many(void)
{
	unsigned n_seeds = getenv("PAXOSKV_TEST_FEW_SEEDS") != NULL ? 2000 : 20000;
	uint64_t seed = 0;
	const char *bad = NULL;

	while (bad == NULL && seed < n_seeds)
		bad = run_to_the_end(++seed);
	ok(bad == NULL, "%u times members are declared, die and lose their disks%s%s", n_seeds,
	   bad != NULL ? ": " : "", bad != NULL ? bad : "");
	if (bad != NULL)
		printf("# seed %llu, members %s\n", (unsigned long long) seed, text(&config));
	for (uint32_t id = 1; id <= IDS && bad != NULL; id++)
		printf("# node %u: wanted %d, not %u, member %u, server %u, live %d, caught up %d, waits %d\n", id,
			   declared_wanted(&declared, &config, id),
			   declared_find(&declared, id) != NULL ? declared_find(&declared, id)->not_store.bytes[0] : 0,
			   member_of(id) != NULL ? member_of(id)->store_id.bytes[0] : 0, world.store[id], world.live[id],
			   world.caught_up[id], plan_wait(&view, id));
}

/* ---------------------------------------------------------------- many steps in primary mode (M34) */

static bool votes_in(const struct paxos_config *c, uint32_t id)
{
	int place = config_find(c, id);

	return place >= 0 && !c->members[place].learner;
}

static bool is_live_voter(uint32_t id)
{
	return votes_in(&config, id) && view.servers[id - 1].live;
}

static bool is_successor(uint32_t id)
{
	return is_live_voter(id) && declared_voter(&declared, &config, id);
}

/* Returns 0 if no node qualifies. */
static uint32_t random_node(bool (*qualifies)(uint32_t id))
{
	uint32_t first = (uint32_t) random_below((int) view.n_servers);

	for (uint32_t i = 0; i < view.n_servers; i++)
		if (qualifies(1 + (first + i) % view.n_servers))
			return 1 + (first + i) % view.n_servers;
	return 0;
}

/* Most plans replace every voter, since only those can lack a successor. */
static void draw_plan(uint64_t seed)
{
	uint32_t n_old, n_new;
	int n_zones;
	bool keeps_some, is_spread;

	state = seed * 77777;
	n_old = 1 + (uint32_t) random_below(PAXOS_MAX_MEMBERS);
	n_new = 1 + (uint32_t) random_below(PAXOS_MAX_MEMBERS);
	n_zones = 1 + random_below(5);
	keeps_some = random_below(4) == 0;
	is_spread = random_below(2) == 0;
	begin(n_old);
	declared.write_quorum = random_below(2) == 0 ? 0 : 2 + (uint32_t) random_below(3);
	config.write_quorum = declared.write_quorum < quorum_majority(n_old) ? declared.write_quorum : 0;
	for (uint32_t id = 1; id <= n_old + n_new; id++)
	{
		struct node_options *options = &declared.options[declared.n_options++];

		*options = (struct node_options){.node_id = id, .replica = random_below(10) == 0};
		options->zone[0] = (char) ('a' + (is_spread ? (int) id % n_zones : random_below(n_zones)));
		declare(id, id > n_old || options->replica || (keeps_some && random_below(3) == 0));
		if (id > n_old)
			server(id, id)->caught_up = false;
		else if (id != view.leader_id)
			view.servers[id - 1].live = random_below(12) != 0;
	}
	view.primary_id = (uint32_t) random_below((int) n_old + 1);
}

/* As in keeper.c, an unwanted voter claims or keeps the term only while no voter that stays could take over. */
static void move_term(void)
{
	uint32_t successor = random_node(is_successor);

	if (!is_live_voter(view.primary_id))
		view.primary_id = successor != 0 ? successor : random_node(is_live_voter);
	else if (successor != 0 && !is_successor(view.primary_id))
		view.primary_id = 0;
}

static const char *check_copies(const struct paxos_config *next)
{
	uint32_t n_lost = 0, n_promoted = 0, n_kept = 0, n_copying = 0;

	for (uint32_t id = 1; id <= view.n_servers; id++)
	{
		n_lost += is_live_voter(id) && !votes_in(next, id);
		n_promoted += !votes_in(&config, id) && votes_in(next, id);
		n_kept += member_of(id) != NULL;
		n_copying += member_of(id) != NULL && declared_voter(&declared, &config, id) &&
					 !view.servers[id - 1].caught_up;
	}
	if (n_lost == 0 || is_successor(view.primary_id))
		return NULL;
	if (!is_live_voter(view.primary_id))
		return "a live voter goes while there is no live primary";
	if (!votes_in(next, view.primary_id))
		return "the primary loses its vote";
	if (random_node(is_successor) != 0)
		return "a live voter goes although a successor already votes";
	if (n_promoted == 0 && (n_kept < PAXOS_MAX_MEMBERS || n_copying > 0))
		return "a live voter goes although no successor needs its place";
	return NULL;
}

/* Returns whether the plan completes.  Copies and changes of the term take a random time. */
static bool carry_out(const char **bad)
{
	static struct paxos_config next;

	for (int idle = 0; idle < 6 && *bad == NULL; idle++)
	{
		if (idle > 1 || random_below(3) == 0)
			move_term();
		for (uint32_t id = 1; id <= view.n_servers; id++)
			if (member_of(id) != NULL && (idle > 1 || random_below(2) == 0))
				view.servers[id - 1].caught_up = true;
		view.patient = idle < 5;
		if (!plan_step(&view, &next))
			continue;
		if (view.needs_primary)
			*bad = check_copies(&next);
		config = next;
		view.leader_id = next.first_leader;
		idle = -1;
	}
	for (uint32_t id = 1; id <= view.n_servers; id++)
		if (plan_wait(&view, id) != WAIT_NOTHING)
			return false;
	return true;
}

static bool some_wait_for(enum plan_wait reason)
{
	for (uint32_t id = 1; id <= view.n_servers; id++)
		if (plan_wait(&view, id) == reason)
			return true;
	return false;
}

static const char *check_stall(bool is_feasible)
{
	bool has_handed_over = is_successor(view.primary_id);

	if (some_wait_for(WAIT_STEP) || (has_handed_over && some_wait_for(WAIT_PRIMARY)))
		return "the reason for a wait is wrong";
	/* A full configuration may have gained a guarantee on the way that G11 does not give up to make room. */
	if (has_handed_over && some_wait_for(WAIT_ROOM) && some_wait_for(WAIT_ZONES))
		return NULL;
	return is_feasible ? "the plan stalls only in primary mode" : NULL;
}

static void test_many_with_primary(void)
{
	unsigned n_seeds = getenv("PAXOSKV_TEST_FEW_SEEDS") != NULL ? 500 : 5000;
	unsigned n_failed = 0;

	for (unsigned seed = 1; seed <= n_seeds; seed++)
	{
		const char *bad = NULL;
		bool is_feasible;

		draw_plan(seed);
		is_feasible = carry_out(&bad);
		draw_plan(seed);
		view.needs_primary = true;
		if (!carry_out(&bad) && bad == NULL)
			bad = check_stall(is_feasible);
		if (bad != NULL && n_failed++ < 10)
			printf("# seed %u: %s: %s, primary %u\n", seed, bad, text(&config), view.primary_id);
	}
	is_u64(n_failed, 0, "random plans complete in primary mode too, and keep the copies that may be needed");
}

int main(void)
{
	test_rows();
	test_steps();
	test_primary();
	test_room_for_successor();
	test_long_reason();
	test_replacing();
	test_removed_before_it_joined();
	test_others();
	test_many();
	test_many_with_primary();
	return done();
}
