/*
 * test_core_watermarks.c - F6: a node whose log says less than it once did is refused, and told so; and what is no such thing.
 */
#include "lone_core.h"
#include "unit.h"

static const struct paxos_ballot three = {3, 0, 2};

/* What node 2 says of its log, in that run. */
static struct paxos_message heartbeat(uint64_t run, struct paxos_ballot accepted, uint64_t end)
{
	struct paxos_message m = message(PAXOS_HEARTBEAT, 2, 0);

	m.ballot = (struct paxos_ballot){0};
	m.run = run;
	m.heartbeat.accepted = accepted;
	m.heartbeat.end = end;
	m.heartbeat.accepting = true;
	return m;
}

/* The same as an answer to the round under way. */
static struct paxos_message answer(uint64_t run, struct paxos_ballot accepted, uint64_t end)
{
	struct paxos_message question = {0};
	struct paxos_message m;

	next_to(PAXOS_HEARTBEAT, 2, &question);
	m = heartbeat(run, accepted, end);
	m.type = PAXOS_HEARTBEAT_REPLY;
	m.heartbeat.round = question.heartbeat.round;
	return m;
}

static bool is_refused(void)
{
	return status().peers[1].forgot;
}

static void test_image_put_back(void)
{
	struct paxos_message m;

	make_node(&fresh);
	m = heartbeat(7, three, 10);
	receive(&m);
	ok(next_to(PAXOS_HEARTBEAT_REPLY, 2, &m) && !is_refused(), "node 2's log ends at 10");
	m = heartbeat(8, three, 9);
	receive(&m);
	ok(is_refused(), "in its next run it ends at 9: it is refused");
	ok(next_to(PAXOS_TWO_RUNS, 2, &m) && m.two_runs.forgot && m.two_runs.run == 8 && m.two_runs.end == 10 &&
		   paxos_ballot_compare(m.two_runs.accepted, three) == 0,
	   "and told how far its log went");
	m = message(PAXOS_PREPARE, 2, 9);
	m.run = 8;
	ok(passed_over(&m), "its Prepare is not heard");
	tick(now_ms() + 300);
	ok(!next_to(PAXOS_HEARTBEAT, 2, &m), "and it is asked nothing");
	m = heartbeat(8, three, 12);
	receive(&m);
	ok(is_refused(), "what it learns from others doesn't bring back what it forgot");
	ok(next_to(PAXOS_TWO_RUNS, 2, &m), "it is told again while it speaks");
	m = message(PAXOS_PREPARE, 2, 9);
	m.run = 9;
	ok(passed_over(&m) && is_refused(), "a restart alone does not readmit it");
	m = heartbeat(9, three, 10);
	m.heartbeat.damage.damaged = true;
	ok(receive(&m) && is_refused(), "neither does a damaged log");
	m = heartbeat(9, three, 10);
	receive(&m);
	ok(!is_refused() && next_to(PAXOS_HEARTBEAT_REPLY, 2, &m), "with the right log back it is heard again");
}

static void test_what_is_less(void)
{
	static const struct
	{
		uint64_t epoch;
		struct paxos_ballot accepted;
		uint64_t end;
		bool less;
	} cases[] = {{1, {3, 0, 2}, 10, false},
				 {1, {3, 0, 2}, 9, true},
				 {1, {2, 0, 3}, 99, true},
				 {1, {4, 0, 1}, 3, false},
				 {2, {1, 0, 1}, 2, false}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		struct paxos_message m = heartbeat(1, three, 10);

		make_node(&fresh);
		receive(&m);
		m = heartbeat(2, cases[i].accepted, cases[i].end);
		m.epoch = cases[i].epoch;
		receive(&m);
		ok(is_refused() == cases[i].less, "epoch %d, round %d, end %d after 1, 3, 10: %s", (int) m.epoch,
		   (int) cases[i].accepted.round, (int) cases[i].end, cases[i].less ? "less" : "not less");
	}
}

/* Messages overtake each other; a damaged log says what is whole of it. */
static void test_no_proof(void)
{
	struct paxos_message m;
	struct paxos_message early;

	make_node(&fresh);
	early = answer(1, three, 9);
	m = heartbeat(1, three, 10);
	receive(&m);
	m = heartbeat(1, three, 8);
	ok(receive(&m) && !is_refused(), "an earlier heartbeat of the same run may come late");
	ok(receive(&early) && !is_refused(), "so may an answer to what was asked before");
	tick(now_ms() + 300);
	m = answer(1, three, 4);
	m.heartbeat.damage = (struct paxos_damage){.damaged = true, .lowest_written = 5};
	ok(receive(&m) && !is_refused(), "a damaged log forgets nothing that it doesn't say (D7)");
	m.heartbeat.damage.damaged = false;
	receive(&m);
	ok(is_refused(), "what answers a later question, and says less, has forgotten, in the same run, too");
}

static void test_promise(void)
{
	struct paxos_message m = heartbeat(1, three, 10);
	struct paxos_ballot own;

	make_node(&fresh);
	receive(&m);
	own = stand();
	m = promise_of(2, own);
	m.promise.accepted = three;
	m.promise.end = 9;
	receive(&m);
	ok(is_refused() && status().role == PAXOS_CANDIDATE,
	   "the Promise of a log that says less counts for nothing");
	m = promise_of(3, own);
	receive(&m);
	is_u64(status().role, PAXOS_LEADER, "another one does");
}

static void test_accepted(void)
{
	struct paxos_watermark vouched[PAXOS_MAX_MEMBERS];
	struct paxos_ballot own;
	struct paxos_message m;
	uint32_t n;

	make_node(&fresh);
	own = lead();
	accepted(2, own, 1);
	n = paxos_watermarks(core, vouched);
	ok(n >= 1 && vouched[0].node_id == 2 && vouched[0].end == 1 &&
		   paxos_ballot_compare(vouched[0].accepted, own) == 0,
	   "what a leader counts is remembered with it");
	m = heartbeat(2, own, 0);
	receive(&m);
	ok(is_refused(), "and missed in the next run");
}

static void test_next_life(void)
{
	struct paxos_watermark vouched[PAXOS_MAX_MEMBERS];
	struct paxos_message m = heartbeat(7, three, 10);
	uint32_t n;

	make_node(&fresh);
	receive(&m);
	n = paxos_watermarks(core, vouched);
	is_u64(n, 1, "of one node something is known");
	make_node(&fresh);
	paxos_recall(core, vouched, n);
	m = answer(7, three, 9);
	receive(&m);
	ok(is_refused(), "the next life knows it, too");
	vouched[0].store_id.bytes[0] = 99;
	make_node(&fresh);
	paxos_recall(core, vouched, n);
	m = heartbeat(8, three, 1);
	receive(&m);
	ok(!is_refused(), "another store under that id is another node (F1)");
}

static void test_being_told(void)
{
	struct paxos_message m = message(PAXOS_TWO_RUNS, 2, 0);
	struct paxos_event event;

	follow_leader();
	m.two_runs.run = LONE_RUN;
	m.two_runs.forgot = true;
	m.two_runs.end = 40;
	receive(&m);
	ok(next_event(PAXOS_EVENT_FORGOT, &event) && event.slot == 40 && event.number == 2,
	   "a node that is told of what it forgot tells its host");
	is_u64(status().role, PAXOS_SHUT_OUT, "and is shut out");
	ok(!next_event(PAXOS_EVENT_SHUT_OUT, &event) && !paxos_next_message(core, &m), "silently");
}

int main(void)
{
	test_image_put_back();
	test_what_is_less();
	test_no_proof();
	test_promise();
	test_accepted();
	test_next_life();
	test_being_told();
	free_node();
	return done();
}
