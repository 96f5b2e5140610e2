/*
 * test_leases.c - rows of leases, and that no lease ends before its time: in a small world where the one who ends them reads
 * late, is paused, and submits commands that arrive later still.
 */
#include "libs/command/leases.h"

#include <stdlib.h>

#include "unit.h"

/* ---------------------------------------------------------------- rows */

static bool same_terms(const struct lease_terms *terms)
{
	char value[LEASE_VALUE_MAX];
	uint32_t length = lease_value(value, terms);
	struct lease_terms read;

	return lease_read_value(value, length, &read) && read.ttl_ms == terms->ttl_ms &&
		   read.node_id == terms->node_id && read.lock_length == terms->lock_length &&
		   memcmp(read.lock, terms->lock_length > 0 ? terms->lock : "", read.lock_length) == 0;
}

static void test_rows(void)
{
	static const char *const wrong[] = {"", "1", "1 ", "x 1", "1 x", "1 2x", "1 99999999999"};
	char name[LEASE_NAME_LENGTH + 1];
	char key[LEASE_KEY_MAX];
	struct lease_terms terms;

	is_u64(lease_name(name, UINT64_MAX, 1), LEASE_NAME_LENGTH, "a name has one length");
	ok(same_terms(&(struct lease_terms){.ttl_ms = 1}), "a lease by its ttl");
	ok(same_terms(&(struct lease_terms){.ttl_ms = 10000, .node_id = 3}), "one of a connection");
	ok(same_terms(&(struct lease_terms){.ttl_ms = 5, .node_id = 3, .lock = "a b 1", .lock_length = 5}),
	   "a lock whose name has blanks");
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
		ok(!lease_read_value(wrong[i], (uint32_t) strlen(wrong[i]), &terms), "\"%s\" is none", wrong[i]);
	lease_lock_key(key, "a", 1, "");
	ok(strcmp(key, "lock/1/a/") == 0, "keys of lock a begin with %s, and those of a/b do not", key);
}

/* ---------------------------------------------------------------- a world */

/* What is wrong in it on purpose. */
enum bug
{
	NO_BUG,
	ENDS_ANYWAY,    /* the command does not look at the revision */
	SEES_TOO_EARLY, /* the time is from before the reading */
	FORGETS_SIGNS   /* a later sign of life changes nothing */
};

#define TTL 3000
#define STEPS 4000

struct world
{
	enum bug bug;
	uint64_t now;
	/* the lease in the store */
	uint64_t revision;
	bool ended;
	/* its holder: a keep-alive under way, and when the last acknowledged one was called */
	uint64_t called;
	uint64_t arrives; /* 0: none is under way */
	uint64_t kept;
	/* who ends it */
	struct lease_clock clock;
	struct lease_life life;
	uint64_t wakes;
	uint64_t end_arrives; /* 0: no command is under way */
	uint64_t end_revision;
};

/* Mostly short, now and then very long. */
static uint64_t some_time(uint64_t usual)
{
	return 1 + (uint64_t) rand() % (rand() % 20 == 0 ? 5 * TTL : usual);
}

static void step_holder(struct world *w)
{
	if (w->arrives == 0 && rand() % 50 == 0)
	{
		w->called = w->now;
		w->arrives = w->now + some_time(300);
	}
	if (w->arrives == 0 || w->now < w->arrives)
		return;
	w->arrives = 0;
	if (w->ended)
		return;
	w->revision++;
	w->kept = w->called;
}

/* A turn of who ends it, as the lease keeper does it: it reads, and then it looks at the clock. */
static void take_turn(struct world *w)
{
	uint64_t revision = w->revision;

	w->now += w->bug == SEES_TOO_EARLY ? 0 : (uint64_t) (rand() % 20);
	lease_turn(&w->clock, w->now, rand() % 200 != 0);
	if (w->bug == SEES_TOO_EARLY &&
		revision > w->life.revision) /* as if it had been paused between the two */
		w->life = (struct lease_life){revision, w->clock.time_ms > TTL ? w->clock.time_ms - TTL / 2 : 0, 0};
	if (w->bug == FORGETS_SIGNS && w->life.revision != 0)
		w->life.revision = revision;
	lease_see(&w->clock, &w->life, revision);
	if (w->end_arrives != 0 || !lease_has_run_out(&w->clock, &w->life, TTL))
		return;
	w->end_arrives = w->now + some_time(300);
	w->end_revision = w->life.revision;
}

static void step_ender(struct world *w)
{
	if (w->end_arrives != 0 && w->now >= w->end_arrives)
	{
		w->ended |= w->bug == ENDS_ANYWAY || w->end_revision == w->revision;
		w->end_arrives = 0;
	}
	if (w->now < w->wakes)
		return;
	take_turn(w);
	w->wakes = w->now + some_time(100);
}

/* How many leases of 2,000 ended before their time; *ended: at all. */
static unsigned run_worlds(enum bug bug, unsigned *ended)
{
	unsigned early = 0;

	*ended = 0;
	for (unsigned seed = 1; seed <= 2000; seed++)
	{
		struct world w = {.bug = bug, .now = 1, .revision = 1, .kept = 1};

		srand(seed);
		for (int i = 0; i < STEPS && !w.ended; i++)
		{
			w.now += 10;
			step_holder(&w);
			step_ender(&w);
		}
		*ended += w.ended;
		early += w.ended && w.now < w.kept + TTL;
	}
	return early;
}

static void test_time(void)
{
	static const char *const bugs[] = {"", "a command that ends it anyway", "a time from before the reading",
									   "signs of life that are not counted"};
	unsigned ended;

	is_u64(run_worlds(NO_BUG, &ended), 0, "no lease ends before its time");
	ok(ended > 100, "... and %u of 2000 do end", ended);
	for (enum bug bug = ENDS_ANYWAY; bug <= FORGETS_SIGNS; bug++)
		ok(run_worlds(bug, &ended) > 0, "found: %s", bugs[bug]);
}

static void test_pauses(void)
{
	struct lease_clock clock = {0};
	struct lease_life life = {0};
	uint64_t now = 5000;

	lease_turn(&clock, now, true);
	lease_see(&clock, &life, 7);
	while (now < 7500)
		lease_turn(&clock, now += 500, true);
	ok(!lease_has_run_out(&clock, &life, 2500), "in time");
	ok(lease_has_run_out(&clock, &life, 2400), "too late");
	lease_turn(&clock, now += 60000, true);
	ok(!lease_has_run_out(&clock, &life, 2500), "a pause of a minute counts for nothing");
	lease_see(&clock, &life, 7);
	ok(lease_has_run_out(&clock, &life, 2400), "... and what was seen before is no news");
	lease_turn(&clock, now += 500, false);
	ok(!lease_has_run_out(&clock, &life, 10), "where this node does not lead nothing runs out");
	lease_turn(&clock, now += 500, true);
	ok(!lease_has_run_out(&clock, &life, 500) && lease_has_run_out(&clock, &life, 400),
	   "... and then its time begins anew");
}

/* ---------------------------------------------------------------- long leases */

#define DAY_MS UINT64_C(86400000)
#define TICK_MS 10000
#define TURN_MS 700

/* How long a lease lasts whose leaders each stay so long, and know only what the rows say; 0: over twice its ttl. */
static uint64_t lasts(uint64_t ttl_ms, uint64_t reign_ms)
{
	const struct lease_mark mark = {.through = 7};
	struct lease_tick tick = {.revision = 8};

	for (uint64_t now = 0; now < 2 * ttl_ms;)
	{
		struct lease_clock clock = {0};
		struct lease_life life = {0};

		for (uint64_t up = 1; up < reign_ms; up += TURN_MS, now += TURN_MS)
		{
			lease_turn(&clock, up, true);
			lease_see(&clock, &life, 7);
			if (lease_has_run_out(&clock, &life, ttl_ms))
				return now;
			if (!lease_tick_is_due(&clock, tick, TICK_MS))
				continue;
			tick = (struct lease_tick){tick.revision + 1, lease_cluster_time(&clock, tick)};
			lease_ticked(&clock, tick.revision);
			lease_credit(&clock, &life, &mark, 1, tick.time_ms);
		}
	}
	return 0;
}

static void test_long(void)
{
	uint64_t alone = lasts(30 * DAY_MS, 40 * DAY_MS);
	uint64_t weekly = lasts(30 * DAY_MS, 7 * DAY_MS);

	ok(alone >= 30 * DAY_MS, "a lease of 30 days lasts as long");
	ok(weekly >= alone, "... and ends, no sooner, where the leader changes each week");
	ok(weekly <= alone + 4 * (TICK_MS + TURN_MS), "... later by a tick at most for each change");
}

int main(void)
{
	test_rows();
	test_pauses();
	test_time();
	test_long();
	return done();
}
