/*
 * test_term_lease.c - the decisions about the primary's term, one rule of M2 at a time.  Node 1 is the primary, node 2 a voter,
 * and node 3 a learner.  The simulator's theme "primary" runs the same code under faults.
 */
#include "libs/command/term_lease.h"

#include <string.h>

#include "unit.h"

#define TIMEOUT_MS 2000
#define TERM 7
#define START_MS 10000

static struct paxos_config config;
static struct
{
	struct term_keeper keeper;
	struct term_lease lease;
	struct term_pulses pulses;
} nodes[4];
static bool is_outranked;
static struct term_pulse sent[PAXOS_MAX_MEMBERS];

static enum term_action decide(uint32_t id, uint64_t now_ms)
{
	struct term_facts facts = {
		.keys = {.term = TERM, .primary_id = 1, .alive = TERM, .timeout_ms = TIMEOUT_MS},
		.now_ms = now_ms,
		.node_id = id,
		.majors = {.n_voters = 2},
		.has_quorum = true,
		.is_voter = id != 3,
		.leads = true,
		.is_outranked = is_outranked,
		.replay_runs = true};

	return term_decide(&nodes[id].keeper, &nodes[id].lease, &facts);
}

static void start(void)
{
	config =
		(struct paxos_config){.epoch = 1,
							  .n_members = 3,
							  .members = {{.node_id = 1}, {.node_id = 2}, {.node_id = 3, .learner = true}}};
	memset(nodes, 0, sizeof(nodes));
	term_claimed(&nodes[1].keeper, &nodes[1].lease, TERM, START_MS, TIMEOUT_MS, START_MS);
	for (uint32_t id = 1; id <= 3; id++)
		(void) decide(id, START_MS);
}

static uint32_t send_pulses(uint64_t now_ms)
{
	return term_send_pulses(&nodes[1].pulses, &nodes[1].lease, &config, 1, now_ms, sent);
}

static bool receive(const struct term_pulse *pulse, uint64_t now_ms, struct term_pulse *echo)
{
	return term_recv_pulse(&nodes[pulse->to].pulses, &nodes[pulse->to].lease, &config, pulse, now_ms, echo);
}

static void echo(uint32_t index, uint64_t now_ms)
{
	struct term_pulse reply;
	struct term_pulse none;

	if (receive(&sent[index], now_ms, &reply))
		(void) receive(&reply, now_ms, &none);
}

static uint64_t lease_end(void)
{
	return nodes[1].lease.until_ms - START_MS;
}

static void test_pulses(void)
{
	start();
	is_u64(send_pulses(START_MS + 599), 0, "no pulse is sent while a renewal may be on time");
	is_u64(send_pulses(START_MS + 600), 2, "then one goes to each other member");
	echo(0, START_MS + 610);
	is_u64(lease_end(), 1600, "the voters' echoes are not enough");
	ok(send_pulses(START_MS + 700) == 1 && sent[0].to == 3, "the pulse is repeated for the learner");
	echo(0, START_MS + 710);
	is_u64(lease_end(), 2200, "with its echo, the lease counts from the first reading");
	ok(decide(2, START_MS + 2609) == TERM_WAIT && decide(2, START_MS + 2610) == TERM_CLAIM,
	   "a voter claims a timeout after the pulse");
	ok(decide(3, START_MS + 9000) == TERM_WAIT, "a learner never does");

	start();
	config.members[2].leaving = true;
	is_u64(send_pulses(START_MS + 600), 1, "a node that has been removed is not asked");
	config.epoch++;
	ok(!receive(&sent[0], START_MS + 610, &sent[1]), "a member in another epoch does not echo");

	start();
	for (uint64_t ms = 600; send_pulses(START_MS + ms) > 0; ms += 100)
		(void) receive(&sent[0], START_MS + ms, &sent[2]);
	ok(decide(2, START_MS + 2600) == TERM_CLAIM,
	   "a primary that hears no echo delays its successor only once");
}

static void test_late_echoes(void)
{
	struct term_pulse late[2];

	start();
	(void) send_pulses(START_MS + 600);
	for (uint32_t i = 0; i < 2; i++)
	{
		(void) receive(&sent[i], START_MS + 610, &late[i]);
		echo(i, START_MS + 610);
	}
	is_u64(send_pulses(START_MS + 1200), 2, "the next round begins when half a timeout is left again");
	for (uint32_t i = 0; i < 2; i++)
		(void) receive(&late[i], START_MS + 1210, &sent[i]);
	is_u64(lease_end(), 2200, "echoes of the last round do not count for it");
}

static void test_ends(void)
{
	uint64_t ms = 0;

	start();
	(void) send_pulses(START_MS + 600);
	echo(0, START_MS + 1600);
	echo(1, START_MS + 1600);
	term_renewed(&nodes[1].keeper, &nodes[1].lease, START_MS + 400, TIMEOUT_MS, START_MS + 1600);
	ok(decide(1, START_MS + 1600) == TERM_END_LAPSED, "neither echoes nor a renewal revive a lapsed lease");

	start();
	term_lease_end(&nodes[1].lease);
	is_u64(send_pulses(START_MS + 600), 0, "a primary that has ended its term sends no pulse");

	start();
	for (; term_lease_is_valid(&nodes[1].lease, START_MS + ms) && ms < 100 * TIMEOUT_MS; ms += 50)
		for (uint32_t n = send_pulses(START_MS + ms); n > 0; n--)
			echo(n - 1, START_MS + ms);
	ok(ms > TERM_STALL_TIMEOUTS * TIMEOUT_MS && ms < (TERM_STALL_TIMEOUTS + 1) * TIMEOUT_MS,
	   "without a turn of the keeper, pulses keep the term for ten timeouts");

	start();
	term_begin_renewal(&nodes[1].lease, START_MS + 400, 250);
	is_u64(lease_end(), 600, "a shorter timeout applies before its renewal is submitted");
}

static void test_withdrawn_transfer(void)
{
	start();
	ok(!term_is_drained(&nodes[1].keeper, START_MS, 5000, true), "a transfer waits for open transactions");
	(void) decide(1, START_MS + 25);
	is_u64(nodes[1].keeper.drain_until_ms, 0, "once it is no longer requested, writers are admitted again");
}

static void test_leading(void)
{
	struct term_keeper *keeper = &nodes[1].keeper;
	uint32_t attempts = 0;

	start();
	term_renewed(keeper, &nodes[1].lease, START_MS + 400, TIMEOUT_MS, START_MS + 1000);
	ok(!term_should_ask_to_lead(keeper, START_MS + 5000), "the primary does not ask to lead a slow log");
	for (int i = 0; i < 10; i++)
		attempts += term_should_ask_to_lead(keeper, START_MS + 11000);
	is_u64(attempts, 3, "later it asks three times");
}

/* G8 */
static void test_preference(void)
{
	start();
	ok(decide(2, START_MS + TIMEOUT_MS) == TERM_CLAIM,
	   "a leader claims the term when the timeout has passed");
	is_outranked = true;
	ok(decide(2, START_MS + TIMEOUT_MS + 200) == TERM_WAIT, "unless a follower of higher preference can");
	ok(decide(2, START_MS + TIMEOUT_MS + 1000) == TERM_CLAIM, "which gets only a head start");
	is_outranked = false;
}

/* Runs node 1's keeper for a turn, and completes a renewal after that latency. */
static enum term_action hold(struct term_facts *facts, uint64_t latency_ms)
{
	enum term_action action = term_decide(&nodes[1].keeper, &nodes[1].lease, facts);

	if (action == TERM_RENEW)
		term_renewed(&nodes[1].keeper, &nodes[1].lease, facts->now_ms,
					 term_timeout_ms(&nodes[1].keeper, TIMEOUT_MS), facts->now_ms + latency_ms);
	facts->now_ms += latency_ms;
	return action;
}

static struct term_facts facts_of(uint32_t id)
{
	return (struct term_facts){.keys = nodes[id].keeper.keys,
							   .now_ms = START_MS + 400,
							   .node_id = id,
							   .majors = {.n_voters = 2},
							   .has_quorum = true,
							   .is_voter = true,
							   .replay_runs = true};
}

static void test_slow_log(void)
{
	struct term_facts facts;

	start();
	facts = facts_of(1);
	(void) hold(&facts, 700);
	ok(term_timeout_ms(&nodes[1].keeper, TIMEOUT_MS) == TIMEOUT_MS,
	   "one late renewal leaves the timeout alone");
	(void) hold(&facts, 700);
	ok(term_timeout_ms(&nodes[1].keeper, TIMEOUT_MS) == 4200, "two raise it");
	facts.keys.successor = 2;
	ok(hold(&facts, 0) == TERM_TRANSFER, "a transfer gets its turn although a renewal is due");
	ok(hold(&facts, 1) == TERM_RENEW, "and so does the renewal");
	ok(term_timeout_ms(&nodes[1].keeper, TIMEOUT_MS) == TIMEOUT_MS, "a prompt one restores the timeout");
	facts.successor_lags = true;
	ok(hold(&facts, 1) == TERM_WAIT, "a transfer waits for its successor");
	term_claimed(&nodes[1].keeper, &nodes[1].lease, TERM, 0, TIMEOUT_MS, 60000);
	ok(term_timeout_ms(&nodes[1].keeper, TIMEOUT_MS) == 10 * TIMEOUT_MS,
	   "a late claim raises the timeout, within a limit");
}

static void test_stall_on_slow_log(void)
{
	struct term_lease *lease = &nodes[1].lease;
	uint64_t now_ms = START_MS;

	start();
	for (uint32_t i = 0; i < 100; i++, now_ms += 500)
	{
		term_begin_renewal(lease, now_ms, 3000 + i % 2);
		term_renewed(&nodes[1].keeper, lease, now_ms, 3000 + i % 2, now_ms + 500);
	}
	ok(decide(1, now_ms) == TERM_END_STALLED,
	   "a timeout that varies does not keep a stalled primary in office");
}

static bool is_released_in_3_s(bool is_overtaken)
{
	struct term_facts facts;

	start();
	facts = facts_of(1);
	facts.is_overtaken = is_overtaken;
	while (facts.now_ms < START_MS + 3000)
		if (hold(&facts, 10) == TERM_RELEASE_STUCK)
			return true;
	return false;
}

/* M34 */
static void test_fitness(void)
{
	struct term_facts facts;

	ok(is_released_in_3_s(true), "a primary that alone applies nothing releases its term");
	ok(!is_released_in_3_s(false), "but not if all nodes are stuck");
	ok(!term_ignores_pulses(&nodes[2].lease, TIMEOUT_MS, 0, START_MS + 1400),
	   "pulses bridge a short stall of the primary");
	ok(term_ignores_pulses(&nodes[2].lease, TIMEOUT_MS, 0, START_MS + 1500), "but not a long one");
	ok(!term_ignores_pulses(&nodes[2].lease, TIMEOUT_MS, START_MS + 4900, START_MS + 5000),
	   "unless the log stalls too");
	facts = facts_of(2);
	facts.is_unfit = true;
	facts.now_ms = START_MS + 3000;
	ok(term_decide(&nodes[2].keeper, &nodes[2].lease, &facts) == TERM_WAIT,
	   "an unfit node leaves the term to others");
	facts.now_ms = START_MS + 5000;
	ok(term_decide(&nodes[2].keeper, &nodes[2].lease, &facts) == TERM_CLAIM, "unless nobody takes it");
}

static bool claims_at(struct term_facts *facts, uint64_t ms)
{
	facts->now_ms = START_MS + ms;
	return term_decide(&nodes[2].keeper, &nodes[2].lease, facts) == TERM_CLAIM;
}

/* M34 */
static void test_full_node(void)
{
	struct term_facts facts;

	start();
	facts = facts_of(2);
	facts.is_outranked = true;
	ok(claims_at(&facts, TIMEOUT_MS + 500), "a follower of low preference claims the term");
	facts.is_outranked = false;
	facts.leads = facts.is_full = true;
	ok(!claims_at(&facts, TIMEOUT_MS + 600), "before a preferred leader without a free connection slot does");
	ok(claims_at(&facts, TIMEOUT_MS + 700), "which takes over soon if nobody else has");
}

/* M37 */
static void test_early_renewal(void)
{
	struct term_keeper *keeper = &nodes[2].keeper;
	struct term_lease *lease = &nodes[2].lease;
	struct term_facts facts;

	start();
	facts = facts_of(2);
	facts.now_ms = START_MS;
	term_claimed(keeper, lease, TERM, START_MS, TIMEOUT_MS, START_MS);
	ok(term_decide(keeper, lease, &facts) == TERM_WAIT && keeper->is_starting, "a new primary is starting");
	facts.is_serving = true;
	ok(term_decide(keeper, lease, &facts) == TERM_RENEW && !keeper->is_starting,
	   "it renews its term as soon as it serves");
	ok(term_decide(keeper, lease, &facts) == TERM_WAIT, "but only once");
}

/* M44 */
static void test_majors(void)
{
	static const uint32_t most_older[] = {[1] = 0, [2] = 0, [3] = 1, [4] = 1, [5] = 2};
	struct term_facts facts;

	for (uint32_t n = 1; n <= 5; n++)
		ok(!term_is_too_new((struct term_majors){.n_voters = n, .n_older = most_older[n]}) &&
			   term_is_too_new((struct term_majors){.n_voters = n, .n_older = most_older[n] + 1}),
		   "a majority must not be older");
	ok(term_is_too_new((struct term_majors){0}), "a keeper that has just started assumes the worst");

	start();
	facts = facts_of(2);
	facts.leads = true;
	facts.majors = (struct term_majors){.n_voters = 3, .n_older = 1};
	ok(claims_at(&facts, TIMEOUT_MS), "the last older primary is replaced without delay");
	facts.majors.has_older_rival = true;
	ok(!claims_at(&facts, TIMEOUT_MS + 200) && claims_at(&facts, TIMEOUT_MS + 400),
	   "an older secondary gets a head start");

	facts.majors.n_older = 2;
	facts.keys.successor = 2;
	for (facts.keys.primary_id = 0; facts.keys.primary_id <= 2; facts.keys.primary_id++)
		ok(!claims_at(&facts, 10 * TIMEOUT_MS - 1),
		   "a node that is too new claims no term, whether offered, lapsed or its own");
	facts.keys.primary_id = 1;
	ok(claims_at(&facts, 10 * TIMEOUT_MS), "until ten timeouts have passed");
	facts.has_quorum = false;
	ok(!claims_at(&facts, 20 * TIMEOUT_MS), "time without a quorum does not count");
	facts.has_quorum = true;
	ok(!claims_at(&facts, 30 * TIMEOUT_MS - 1) && claims_at(&facts, 30 * TIMEOUT_MS),
	   "the wait begins again when the quorum is back");
}

int main(void)
{
	test_slow_log();
	test_stall_on_slow_log();
	test_fitness();
	test_full_node();
	test_early_renewal();
	test_preference();
	test_majors();
	test_pulses();
	test_late_echoes();
	test_ends();
	test_withdrawn_transfer();
	test_leading();
	return done();
}
