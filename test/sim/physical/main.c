/*
 * main.c - runs seeds.  A run forms a cluster, injects faults, lets the cluster recover, and then times one more fault or a handover.
 *
 *	sim FIRST COUNT		runs these seeds, and stops at the first failure
 *	sim trace SEED		prints the events of one run
 *	sim scenario NAME	runs that directed scenario, or "all"
 */
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>

#include "sim.h"

#define FAULTY_TIMEOUTS 30
/* Most of the seeds in "conditions" and "planted-bugs" are below this. */
#define FIRST_PAUSING_SEED 100000
/* A failed clone pauses for up to 30 s, and a leaving primary for 10 s between its transfers. */
#define RECOVERY_MAX_MS 90000
/* This is how long a cluster with too much damage gets to elect a primary that it should not. */
#define RUIN_CALM_MS 10000

struct world world;
bool is_tracing;

uint32_t below(uint32_t limit)
{
	uint64_t z = world.random += UINT64_C(0x9e3779b97f4a7c15);

	z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
	return (uint32_t) ((z >> 32) * limit >> 32);
}

bool chance(uint32_t percent)
{
	return percent >= 100 || below(100) < percent;
}

void trace(const struct node *node, const char *format, ...)
{
	va_list arguments;

	printf("%6" PRIu64 " ", world.now_ms);
	if (node != NULL)
		printf("node %u ", node->id);
	va_start(arguments, format);
	vprintf(format, arguments);
	va_end(arguments);
	putchar('\n');
}

void fail(const char *what)
{
	EACH_NODE (node)
		if (is_tracing && node->store != 0)
			server_describe(node);
	if (world.scenario != NULL)
		printf("not ok - scenario %s: %s\n", world.scenario, what);
	else
		printf("not ok - seed %" PRIu64 ": %s\n", world.seed, what);
	exit(1);
}

/* A mutant may crash, and its script needs to know in which run. */
static void report_crash(int signal_number)
{
	fail(strsignal(signal_number));
}

void control_assert_failed(const char *condition, const char *file, int line)
{
	char what[500];

	snprintf(what, sizeof(what), "%s (%s:%d)", condition, file, line);
	fail(what);
}

static void tick(void)
{
	uint32_t first = below(NODES);

	world.now_ms += TICK_MS;
	if (!world.is_calm && below(world.fault_interval_ms) < TICK_MS)
		inject_fault(NULL);
	for (uint32_t i = 0; i < NODES; i++)
		server_tick(&world.nodes[(first + i) % NODES]);
	log_advance();
	oracle_leases();
}

/* ---------------------------------------------------------------- the phases of a run */

static void choose_theme(uint64_t seed)
{
	memset(&world, 0, sizeof(world));
	world.seed = seed;
	world.random = seed * UINT64_C(0xd6e8feb86659fd93);
	world.timeout_ms = chance(75) ? DEFAULT_TIMEOUT_MS / 2 : DEFAULT_TIMEOUT_MS;
	choose_faults();
	world.fault_interval_ms = 20u << below(4);
	world.ambush_percent = below(4) * 25;
	world.pace_percent = 100 - 25 * below(4);
	world.write_percent = 5u << below(5);
	world.has_pauses = seed >= FIRST_PAUSING_SEED && seed % 2 == 1;
	world.has_pulses = chance(50);
	world.has_witnesses = chance(50);
	if (chance(world.has_witnesses ? 5 : 40))
		world.upgrade_ms =
			world.has_witnesses || chance(50) ? below(FAULTY_TIMEOUTS * world.timeout_ms) : UINT64_MAX;
	/* PostgreSQL resets all unlogged tables before it ends recovery. */
	world.promotion_ms = seed % 32 == 31 ? 5 * DEFAULT_TIMEOUT_MS : 0;
	world.cramped = seed % 8 == 5 ? &world.nodes[seed / 8 % 3] : NULL;
}

/* The voters with data are a majority. */
static void choose_witnesses(uint32_t n_voters, const struct node *seed)
{
	for (uint32_t n = world.has_witnesses ? (n_voters - 1) / 2 : 0; n > 0; n--)
	{
		struct node *node = &world.nodes[(seed->id + below(n_voters - 1)) % n_voters];

		node->is_witness = true;
	}
}

/* The seed's data may have a history of its own, and the others may begin as copies of it. */
static void form_cluster(void)
{
	static const uint32_t sizes[] = {1, 2, 3, 3, 3, 3, 3, 4, 5, 5};
	uint32_t n_voters = sizes[below(10)];
	struct node *seed = &world.nodes[below(n_voters)];
	struct paxos_config config = {.epoch = 1, .cluster_id = {{1}}};
	struct record *commit;

	EACH_NODE (node)
	{
		node->id = (uint32_t) (node - world.nodes) + 1;
		node->clock_percent = 90 + 10 * below(3);
		node->timeout_ms = world.timeout_ms;
		node->weakness = chance(30) ? STALL_RECEIVE : chance(30) ? below(STALLS) : STALLS;
		if (node->id > n_voters)
			continue;
		provision(node);
		config_add(&config, node->id, node->store, false);
		world.declared |= 1u << node->id;
	}
	choose_witnesses(n_voters, seed);
	commit = wal_append(seed->data.written, 1 + below(4), 0);
	world.shown = commit->commit = commit;
	control_init(&world.control, &config);
	EACH_NODE (node)
	{
		node->base = world.control;
		if (node == seed)
			node->data = data_at(seed->data.system_id, commit->checkpoint, commit);
		else if (node->store != 0 && !node->is_witness && chance(10))
			node->data.system_id = seed->data.system_id, node->data.written = node->data.flushed =
															 node->data.checkpoint = node->data.needed =
																 node->data.pages = commit->checkpoint;
	}
	/* The operator is late in marking one of the others as replaceable. */
	EACH_NODE (node)
		if (node != seed && node->store != 0 && !node->is_witness && chance(10))
		{
			node->data.is_replaceable = false;
			for (uint32_t i = below(100); i > 0; i--)
				tick();
			node->data.is_replaceable = true;
			break;
		}
}

static bool has_recovered(void)
{
	const struct control *control = &world.control;

	if (!control->is_established || control_voters_are_changing(control) ||
		control->renewal.timeout_ms != DEFAULT_TIMEOUT_MS || control->transfer.successor != 0 ||
		control->is_paused || control->config.n_members != (uint32_t) __builtin_popcount(world.declared) ||
		control->voters.size != control->config.n_members ||
		position_of(world.acknowledged).timeline != control->term)
		return false;
	EACH_NODE (node)
	{
		const struct server *server = &node->server;

		if ((world.declared >> node->id & 1) == 0)
			continue;
		if (store_of(&control->config, node->id) != node->store || server->stop_ms != 0 ||
			node->data.is_incomplete)
			return false;
		if (node->id == control->primary_id
				? !term_lease_is_valid(&server->lease, clock_of(node))
				: !(server->has_joined || node->is_witness) || server->receiver != RECEIVER_STREAMING ||
					  !control_has_flag(control, control_place(control, node->id), REPORT_IS_READY))
			return false;
	}
	return true;
}

static void end_faults(void)
{
	TRACE(NULL, "the faults end");
	world.is_calm = true;
	world.pace_percent = 100;
	world.write_percent = 50;
	EACH_NODE (node)
	{
		node->timeout_ms = DEFAULT_TIMEOUT_MS;
		node->weakness = STALLS;
		memset(node->stalled_ms, 0, sizeof(node->stalled_ms));
	}
}

/* If the primary lacks a file, and no other node can catch up with it, only an operator can decide which data to keep. */
static void accept_loss_if_needed(void)
{
	const struct control *control = &world.control;
	struct node *primary = control->primary_id != 0 ? node_of(control->primary_id) : NULL;

	if (primary == NULL || !primary->data.is_incomplete)
		return;
	EACH_NODE (node)
		if (node->server.verdict_term == control->term && node->server.verdict != VERDICT_NONE)
			primary->data.is_incomplete = false;
}

/* U48: a witness cannot skip WAL that no majority has had.  If the others are no majority either, only an operator can help. */
static void help_stranded_witnesses(void)
{
	const struct control *control = &world.control;
	struct data *source = control->primary_id != 0 ? &node_of(control->primary_id)->data : NULL;

	EACH_NODE (node)
	{
		if (source == NULL || !node->is_witness || control_place(control, node->id) < 0 ||
			find_start(node, control, source) >= source->oldest_lsn)
			continue;
		world.cramped = NULL;
		if (!control->is_established || control_voters_are_changing(control))
			source->oldest_lsn = 1;
	}
}

static void await_recovery(void)
{
	uint64_t deadline_ms = world.now_ms + RECOVERY_MAX_MS + 5 * world.promotion_ms;

	for (uint32_t good_ms = 0; good_ms < DEFAULT_TIMEOUT_MS;
		 good_ms = has_recovered() ? good_ms + TICK_MS : 0)
	{
		if (world.now_ms > deadline_ms)
			fail("the cluster does not recover");
		EACH_NODE (node)
			if (world.control.is_paused)
				node->server.request = (struct control_command){.kind = CONTROL_RESUME};
		if (world.now_ms > deadline_ms - RECOVERY_MAX_MS / 2)
		{
			accept_loss_if_needed();
			help_stranded_witnesses();
		}
		tick();
	}
}

/* Waits for the acknowledgment of a commit that is written from now on, in that term or a later one. */
static void await_write(uint64_t term, uint32_t limit_ms)
{
	uint64_t deadline_ms = world.now_ms + limit_ms;
	Wal before = node_of(world.control.primary_id)->data.written;

	world.promotion_ms = 0;
	while (world.acknowledged->position.timeline < term ||
		   !position_is_before(before->position, world.acknowledged->position))
	{
		if (world.now_ms > deadline_ms)
			fail("writes do not resume in time");
		tick();
	}
}

/* Writes must resume within 3 s of a kill, and within 5 s of any other fault of one node. */
static void time_failover(void)
{
	static const enum stall stalls[] = {STALL_ALL, STALL_WAL_LINK, STALL_LOG_LINK};
	const struct control *control = &world.control;
	struct node *victim = node_of(chance(80) ? control->primary_id : control->config.members[0].node_id);
	bool kills = chance(50);

	TRACE(victim, "has the last fault");
	if (kills)
		server_stop(victim, chance(50) ? below(3000) : 10000);
	else
		victim->stalled_ms[stalls[below(3)]] = UINT64_MAX;
	await_write(control->term + (victim->id == control->primary_id), kills ? 3000 : 5000);
}

/* A sender whose standby has gone holds up a shutdown until it notices that. */
static bool has_orphaned_sender(struct node *primary)
{
	EACH_SENDER (sender, &primary->server)
		if (sender->standby != NULL && (sender->standby->server.connection != sender->connection ||
										sender->standby->server.receiver != RECEIVER_STREAMING))
			return true;
	return false;
}

/* U23: an undisturbed transfer or stop takes one term and less than a timeout, and no node has to clone. */
static void time_handover(void)
{
	const struct control *control = &world.control;
	struct node *primary = node_of(control->primary_id);
	uint32_t successor = control->config.members[below(control->config.n_members)].node_id;
	uint64_t term = control->term + 1;

	if (node_of(successor)->is_witness)
		successor = primary->id;
	while (has_orphaned_sender(primary))
		tick();
	TRACE(primary, "hands over to node %u, or stops if that is itself", successor);
	world.needless_clone = "a node clones after a clean handover";
	if (successor == primary->id)
		primary->server.stop_ms = world.now_ms + 200 + below(800);
	else
		primary->server.request = (struct control_command){
			.kind = CONTROL_TRANSFER, .report.term = control->term, .transfer = {successor, CAUSE_REQUEST}};
	await_write(term, DEFAULT_TIMEOUT_MS);
	await_recovery();
	if (control->term != term)
		fail("a clean handover takes more than one term");
	if (successor != primary->id && control->primary_id != successor)
		fail("the successor does not win after a clean handover");
}

/* U51: a primary that crashes or resigns, and restarts promptly, does not diverge, however long its replay takes. */
static void time_restart(void)
{
	struct node *primary = node_of(world.control.primary_id);
	uint64_t term = world.control.term + 1;

	TRACE(primary, "restarts");
	world.needless_clone = "a node clones after a prompt restart of the primary";
	if (world.control.voters.size >= 3 && chance(30))
		primary->stalled_ms[STALL_UNFIT] = world.now_ms + 100;
	else
		server_stop(primary, below(500));
	if (world.control.voters.size >= 3 && chance(50))
		primary->stalled_ms[STALL_REPLAY] = world.now_ms + below(chance(50) ? 1000 : 10000);
	await_write(term, 2 * DEFAULT_TIMEOUT_MS);
	await_recovery();
}

static void pass_time(uint32_t duration_ms)
{
	for (uint32_t ms = 0; ms < duration_ms; ms += TICK_MS)
		tick();
}

/* Returns a voter that is neither of these, and a witness if possible. */
static struct node *third_voter(const struct node *a, const struct node *b)
{
	struct node *third = NULL;

	EACH_NODE (node)
		if ((world.declared >> node->id & 1) != 0 && node != a && node != b &&
			(third == NULL || node->is_witness))
			third = node;
	return third;
}

/* U50: the primary is killed when only the witness has its last commits. */
static void time_fetch(void)
{
	struct node *primary = node_of(world.control.primary_id);
	struct node *standby = third_voter(primary, third_voter(primary, NULL));
	uint32_t lag_ms = 100 + below(1500);

	TRACE(standby, "falls behind, and then the primary is killed");
	standby->stalled_ms[STALL_RECEIVE] = world.now_ms + lag_ms;
	pass_time(lag_ms - TICK_MS);
	server_stop(primary, 10000);
	await_write(world.control.term + 1, 3000);
}

/* U48, U52: a former primary has diverged, and commits depend on it during its clone.  One clone must do. */
static void time_clone(void)
{
	struct node *former = node_of(world.control.primary_id);

	TRACE(former, "diverges");
	former->stalled_ms[STALL_WAL_LINK] = world.now_ms + 500;
	former->stalled_ms[STALL_CLONE] = UINT64_MAX;
	pass_time(400);
	server_stop(former, 60000);
	await_write(world.control.term + 1, 3000);
	pass_time(below(3000));
	former->start_ms = world.now_ms;
	pass_time(chance(50) ? below(3000) : 0);
	server_stop(third_voter(former, node_of(world.control.primary_id)), 20000);
	await_write(world.control.term, 5000);
	former->stalled_ms[STALL_CLONE] = former->n_copies = former->n_restarts = 0;
	await_recovery();
	if (former->n_copies > 1)
		fail("a node that has stored WAL clones twice");
}

/* U55, U56: a paused cluster waits for its primary, until that is back or a transfer is forced. */
static void time_pause(void)
{
	const struct control *control = &world.control;
	struct node *primary = node_of(control->primary_id);
	struct node *successor = third_voter(primary, third_voter(primary, NULL));
	bool returns = chance(50);

	successor->server.request = (struct control_command){.kind = CONTROL_PAUSE};
	pass_time(DEFAULT_TIMEOUT_MS);
	server_stop(primary, returns ? 5000 : 60000);
	pass_time(5000);
	if (!returns)
		successor->server.request = (struct control_command){
			.kind = CONTROL_TRANSFER, .report.term = control->term, .transfer = {successor->id, CAUSE_FORCE}};
	await_write(control->term + 1, 3000);
	if (control->primary_id != (returns ? primary : successor)->id)
		fail("the wrong node takes over during a pause");
}

static void time_last_fault(void)
{
	uint32_t n_voters = world.control.voters.size;
	bool can_store = world.now_ms >= world.upgrade_ms;

	if (world.has_pauses && can_store && n_voters == 3 && chance(50))
		time_pause();
	else if (can_store && chance(20))
		time_restart();
	else if (can_store && n_voters == 3 && chance(25))
		time_clone();
	else if (n_voters == 3 && control_witnesses(&world.control) != 0 && chance(30))
		time_fetch();
	else if (n_voters >= 3 && chance(60))
		time_failover();
	else
		time_handover();
}

/* A reload reaches the nodes one by one, and at any moment between two renewals. */
static void change_timeouts(uint32_t timeout_ms)
{
	uint64_t term = world.control.term;

	EACH_NODE (node)
	{
		node->timeout_ms = timeout_ms;
		for (uint32_t n = below(DEFAULT_TIMEOUT_MS / 4 / TICK_MS); n > 0; n--)
			tick();
	}
	pass_time(2 * DEFAULT_TIMEOUT_MS);
	if (world.control.term != term)
		fail("a change of the timeout costs a term");
}

static void run(uint64_t seed)
{
	choose_theme(seed);
	form_cluster();
	while (world.now_ms < FAULTY_TIMEOUTS * world.timeout_ms)
		tick();
	end_faults();
	if (world.is_ruinous)
		pass_time(RUIN_CALM_MS);
	else
		await_recovery();
	if (world.hazard != NULL)
		fail(world.hazard);
	if (world.is_ruinous)
		return;
	if (seed % 4 == 2)
	{
		change_timeouts(20 * DEFAULT_TIMEOUT_MS);
		change_timeouts(DEFAULT_TIMEOUT_MS);
	}
	time_last_fault();
}

int main(int argc, char **argv)
{
	uint64_t first;
	uint64_t count;

	if (argc != 3)
	{
		fprintf(stderr, "usage: %s {FIRST COUNT | trace SEED | scenario NAME}\n", argv[0]);
		return 2;
	}
	signal(SIGSEGV, report_crash);
	signal(SIGBUS, report_crash);
	signal(SIGILL, report_crash);
	signal(SIGTRAP, report_crash);
	if (strcmp(argv[1], "scenario") == 0)
		return run_scenarios(argv[2]) ? 0 : 2;
	is_tracing = strcmp(argv[1], "trace") == 0;
	first = strtoull(argv[is_tracing ? 2 : 1], NULL, 10);
	count = is_tracing ? 1 : strtoull(argv[2], NULL, 10);
	for (uint64_t seed = first; seed < first + count; seed++)
		run(seed);
	check_formats();
	printf("ok - %" PRIu64 " seeds from %" PRIu64 ", and the formats\n", count, first);
	return 0;
}
