/*
 * run.c - one run: the seed draws a world, clients work under faults, the faults end, and the store must come to rest.
 */
#include "model.h"

/* How long the store may take to come to rest. */
#define CALM_TIME 10000

struct options options;
struct counts counts;
enum bug planted;
bool is_tracing;

static const char *violation;
static const struct shard *backup[SHARDS];

void fail(const char *what)
{
	if (violation == NULL)
		violation = what;
}

bool has_failed(void)
{
	return violation != NULL;
}

/* ---------------------------------------------------------------- what the seed draws */

static void draw_options(enum theme theme)
{
	options = (struct options){.theme = theme, .calls_per_client = 14, .ids_kept = REQUEST_IDS};
	options.n_keys = ONE_OF(2, 3, 4, 6);
	options.second_partition = options.n_keys - ONE_OF(0, 0, 1, 2);
	options.n_moving_keys = options.n_keys;
	options.slow_chance = ONE_OF(1, 5, 12);
	options.drop_chance = ONE_OF(0, 2, 5);
	options.crash_chance = ONE_OF(0, 2);
	options.delete_chance = ONE_OF(10, 40);
	options.id_chance = ONE_OF(0, 50, 100);
	options.give_up_chance = ONE_OF(0, 70);
	options.orphan_chance = ONE_OF(0, 20);
	options.cancel_chance = ONE_OF(0, 3, 10);
	options.timeout = ONE_OF(10, 25, 100);
	options.intent_age = ONE_OF(1, 10, 40);
	options.lag_chance = ONE_OF(0, 50, 90);
	options.admin_interval = ONE_OF(10, 40, 400);
}

/* A theme makes the rare coincidences that its rules guard against likely. */
static void apply_theme(void)
{
	switch (options.theme)
	{
		case THEME_MOVES:
			options.admin_interval = 10;
			options.lag_chance = 0;
			options.stall_chance = ONE_OF(0, 3);
			options.crash_chance = ONE_OF(0, 2, 8);
			break;
		case THEME_SLOW_READS:
			options.n_keys = options.second_partition = options.n_moving_keys = 4;
			options.drop_chance = options.timeout = 10;
			options.intent_age = 100;
			options.slow_chance = 1;
			options.id_chance = options.orphan_chance = 0;
			break;
		case THEME_MEMBERS:
		case THEME_EXPIRY:
			options.n_keys = options.second_partition = ONE_OF(2, 2, 3);
			options.n_moving_keys = ONE_OF(0, 0, 1, 2);
			options.may_leave = options.n_moving_keys == 0 ? BIT(2) : BIT(1) | BIT(2);
			options.lag_chance = ONE_OF(0, 97);
			options.calls_per_client = 7;
			options.id_chance = options.theme == THEME_EXPIRY ? 100 : ONE_OF(0, 100);
			options.ids_kept = options.theme == THEME_EXPIRY ? ONE_OF(2, 4, 8) : REQUEST_IDS;
			options.give_up_chance = 70;
			options.stall_chance = ONE_OF(10, 40);
			options.slow_chance = 1;
			options.drop_chance = ONE_OF(0, 5, 10);
			options.timeout = options.admin_interval = 10;
			options.intent_age = ONE_OF(10, 40, 300);
			break;
		case THEME_FORCED:
			options.calls_per_client = 6;
			options.stall_chance = ONE_OF(0, 40);
			options.id_chance = options.orphan_chance = 0;
			options.admin_interval = 10;
			options.lag_chance = ONE_OF(0, 0, 70);
			break;
		case THEME_BACKUP:
			options.slow_chance = ONE_OF(1, 5);
			options.drop_chance = ONE_OF(0, 2);
			options.timeout = 100;
			options.admin_interval = ONE_OF(10, 40);
			break;
		default:
			break;
	}
}

/* A forced first shard cannot know of a shard whose addition it has lost, so that theme begins with all of them. */
static void draw_store(void)
{
	struct shard_directory directory = {.version = 1, .map = {.first_shard = shard_name(FIRST_SHARD)}};
	int n_shards = options.theme == THEME_FORCED ? SHARDS : ONE_OF(1, 2, 3, 3);

	for (int shard = 0; shard < SHARDS; shard++)
	{
		create_shard(shard);
		if (shard < n_shards)
			add_member(&directory, shard);
	}
	for (int key = 0; key < options.n_keys; key++)
	{
		struct shard_span from_here = span_of_key(key);

		from_here.is_key = false;
		if (key == 0 || key == options.second_partition)
			from_here = shard_span_of_partition(from_here.partition);
		shard_map_assign(&directory.map, &from_here, shard_name(random_below(n_shards)), 0);
	}
	shard_map_merge(&directory.map, options.n_moving_keys < options.n_keys || random_below(2) == 0);
	for (int shard = 0; shard < SHARDS; shard++)
	{
		put_row(&shards[shard], SHARD_OWN, shard_own_encode(&directory.map));
		put_row(&shards[shard], SHARD_DIRECTORY, shard_directory_encode(&directory));
	}
}

/* ---------------------------------------------------------------- workers and faults */

enum duty
{
	DUTY_SETTLE,
	DUTY_MOVE,
	DUTY_EXPIRE_HOLDS,
	DUTY_COPY_DIRECTORY,
	DUTY_REMOVE,
	DUTY_REATTACH
};

/* The argument is the duty times SHARDS, plus the shard. */
static void worker_main(int argument)
{
	static void (*const rounds[])(int me) = {
		[DUTY_SETTLE] = settle_round,
		[DUTY_MOVE] = move_round,
		[DUTY_EXPIRE_HOLDS] = expire_holds_round,
		[DUTY_COPY_DIRECTORY] = copy_directory_round,
		[DUTY_REMOVE] = remove_round,
		[DUTY_REATTACH] = reattach_round,
	};
	enum duty duty = argument / SHARDS;
	int me = argument % SHARDS;

	for (;;)
	{
		bool may_work = !shards[me].is_removed && (shards[me].is_attached || duty == DUTY_REATTACH);

		process_begin(me, shards[me].directory);
		if (may_work)
			rounds[duty](me);
		if (!process_end() || !may_work)
			sleep_for(may_work ? 1 : 25);
	}
}

static void start_duty(enum duty duty, unsigned where)
{
	foreach (shard, where)
		spawn(worker_main, (int) duty * SHARDS + shard);
}

/* With two of each, the worker of a deposed leader goes on beside its successor. */
static void start_workers(void)
{
	for (int n = ONE_OF(1, 2); n > 0; n--)
	{
		start_duty(DUTY_SETTLE, ALL_SHARDS);
		start_duty(DUTY_MOVE, ALL_SHARDS);
		if (options.theme == THEME_FORCED || backup[FIRST_SHARD] != NULL)
			start_duty(DUTY_REATTACH, BIT(FIRST_SHARD));
	}
	start_duty(DUTY_COPY_DIRECTORY, BIT(FIRST_SHARD));
	if (options.may_leave != 0)
		start_duty(DUTY_REMOVE, BIT(FIRST_SHARD));
	if (options.theme == THEME_BACKUP)
		start_duty(DUTY_EXPIRE_HOLDS, ALL_SHARDS);
}

static void administrator_main(int unused)
{
	for (; has_faults; sleep_for(random_below(options.admin_interval)))
	{
		int what = random_below(100);

		if (what < 8)
			empty_ring(&shards[random_below(SHARDS)]);
		else if (what < 10)
			take_down(random_below(SHARDS), 10 + random_below(70));
		else if (shards[FIRST_SHARD].is_attached)
			administer();
	}
}

/* A forced cluster has lost a suffix of its log. */
static void forcer_main(int unused)
{
	for (int i = 0; i < 3; i++)
	{
		int shard = random_below(SHARDS);
		struct shard earlier;

		sleep_for(random_below(250));
		earlier = shards[shard];
		sleep_for(ONE_OF(5, 20, 60, 200));
		if (!has_faults)
			return;
		counts.forced++;
		replace_cluster(shard, &earlier);
	}
}

static void backup_main(int unused)
{
	const struct shard *snapshots[SHARDS];
	bool is_valid = false;

	for (sleep_for(random_below(200)); has_faults && !is_valid; sleep_for(10))
	{
		process_begin(NOBODY, shards[FIRST_SHARD].directory);
		is_valid = take_backup(snapshots);
		if ((is_valid &= process_end()))
			memcpy(backup, snapshots, sizeof(backup));
	}
}

/* ---------------------------------------------------------------- the phases */

static void wait_for_clients(void)
{
	while (n_busy_clients > 0 && !has_failed())
		sleep_for(20);
}

/* The store must be at rest for long enough that no delayed call or suspended process is left. */
static void wait_for_rest(double quiet_time)
{
	double deadline = now + CALM_TIME;

	has_faults = false;
	sleep_for(quiet_time);
	while (!has_failed() && oracle_find_unfinished() != NULL)
	{
		if (now > deadline)
			fail(oracle_find_unfinished());
		sleep_for(20);
	}
}

static void restore(void)
{
	counts.restored++;
	world_clear();
	oracle_begin_restore(backup);
	for (int shard = 0; shard < SHARDS; shard++)
	{
		if (backup[shard] != NULL)
			replace_cluster(shard, backup[shard]);
		else
			shards[shard].is_attached = false;
	}
	start_workers();
	wait_for_rest(0);
	oracle_check_restore();
}

const char *run_seed(long seed)
{
	violation = NULL;
	memset(backup, 0, sizeof(backup));
	world_begin(seed);
	history_begin();
	oracle_begin();
	movers_begin();
	draw_options((enum theme)(seed % N_THEMES));
	options.shares_holds = seed / N_THEMES % 4 != 0;
	apply_theme();
	draw_store();

	start_clients();
	start_workers();
	spawn(administrator_main, 0);
	for (int i = 0; i < 2 && options.theme == THEME_FORCED; i++)
		spawn(forcer_main, 0);
	if (options.theme == THEME_BACKUP)
		spawn(backup_main, 0);
	wait_for_clients();

	wait_for_rest(DELAY_MAX + 100 + (options.stall_chance > 0 ? STALL_MAX : 0));
	start_last_reader();
	wait_for_clients();
	/* A forced cluster loses acknowledged writes, so all that can be asked of it is one owner for each key. */
	if (!has_failed() && options.theme != THEME_FORCED)
		history_check();
	if (!has_failed() && backup[FIRST_SHARD] != NULL)
		restore();
	return violation;
}
