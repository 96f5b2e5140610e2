/*
  * test_term_lease.c - the lease of the primary's term and its pulses, one rule of M2 at a time.  Node 1 is the primary, node 2 a
 * voter, and node 3 a learner.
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
	struct term_lease lease;
	struct term_pulses pulses;
} nodes[4];
static struct term_pulse sent[PAXOS_MAX_MEMBERS];

static void start(void)
{
	config =
		(struct paxos_config){.epoch = 1,
							  .n_members = 3,
							  .members = {{.node_id = 1}, {.node_id = 2}, {.node_id = 3, .learner = true}}};
	memset(nodes, 0, sizeof(nodes));
	nodes[1].lease = (struct term_lease){
		.term = TERM, .until_ms = START_MS + term_lease_ms(TIMEOUT_MS), .timeout_ms = TIMEOUT_MS};
	for (uint32_t id = 1; id <= 3; id++)
		nodes[id].lease.progress_ms = START_MS;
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
	is_u64(nodes[2].lease.heard_ms, START_MS + 610, "a voter's timer restarts with the pulse");

	start();
	config.members[2].leaving = true;
	is_u64(send_pulses(START_MS + 600), 1, "a node that has been removed is not asked");
	config.epoch++;
	ok(!receive(&sent[0], START_MS + 610, &sent[1]), "a member in another epoch does not echo");

	start();
	for (uint64_t ms = 600; send_pulses(START_MS + ms) > 0; ms += 100)
		(void) receive(&sent[0], START_MS + ms, &sent[2]);
	is_u64(nodes[2].lease.heard_ms, START_MS + 600,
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
	ok(!term_lease_is_valid(&nodes[1].lease, START_MS + 1600), "echoes do not revive a lapsed lease");

	start();
	term_lease_end(&nodes[1].lease);
	is_u64(send_pulses(START_MS + 600), 0, "a primary that has ended its term sends no pulse");

	start();
	for (; term_lease_is_valid(&nodes[1].lease, START_MS + ms) && ms < 100 * TIMEOUT_MS; ms += 50)
		for (uint32_t n = send_pulses(START_MS + ms); n > 0; n--)
			echo(n - 1, START_MS + ms);
	ok(ms > TERM_STALL_TIMEOUTS * TIMEOUT_MS && ms < (TERM_STALL_TIMEOUTS + 1) * TIMEOUT_MS,
	   "without a turn of the steward, pulses keep the term for ten timeouts");

	start();
	term_begin_renewal(&nodes[1].lease, START_MS + 400, 250);
	is_u64(lease_end(), 600, "a shorter timeout applies before its renewal is submitted");
}

static void test_stall_on_slow_log(void)
{
	struct term_lease *lease = &nodes[1].lease;
	uint64_t now_ms = START_MS;

	start();
	for (uint32_t i = 0; i < 100; i++, now_ms += 500)
	{
		term_begin_renewal(lease, now_ms, 3000 + i % 2);
		lease->timeout_ms = 3000 + i % 2;
		lease->until_ms = now_ms + term_lease_ms(lease->timeout_ms);
	}
	ok(term_lease_is_valid(lease, now_ms) &&
		   term_pulses_due_ms(&nodes[1].pulses, lease, now_ms) == UINT64_MAX,
	   "a timeout that varies does not keep a stalled primary in office");
}

/* M34 */
static void test_ignored_pulses(void)
{
	start();
	ok(!term_ignores_pulses(&nodes[2].lease, TIMEOUT_MS, 0, START_MS + 1400),
	   "pulses bridge a short stall of the primary");
	ok(term_ignores_pulses(&nodes[2].lease, TIMEOUT_MS, 0, START_MS + 1500), "but not a long one");
	ok(!term_ignores_pulses(&nodes[2].lease, TIMEOUT_MS, START_MS + 4900, START_MS + 5000),
	   "unless the log stalls too");
}

int main(void)
{
	test_pulses();
	test_late_echoes();
	test_ends();
	test_stall_on_slow_log();
	test_ignored_pulses();
	return done();
}
