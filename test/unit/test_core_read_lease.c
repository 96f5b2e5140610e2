/*
 * test_core_read_lease.c - section Q: the interleavings of read leases that random seeds rarely reach.
 */
#include "lone_core.h"
#include "unit.h"

#define LENGTH_MS 200

static const struct paxos_ballot followed = {3, 0, 2};

static struct paxos_read_lease lease(void)
{
	struct paxos_read_lease now;

	paxos_read_lease(core, &now);
	return now;
}

static void introduce(uint32_t from, bool knows_read_leases)
{
	struct paxos_message m = message(PAXOS_HEARTBEAT, from, 0);

	m.ballot = (struct paxos_ballot){0};
	m.heartbeat.knows_read_leases = knows_read_leases;
	repeat_vouched(&m);
	receive(&m);
}

/* ---------------------------------------------------------------- holder */

static struct paxos_message grant_of(uint32_t from, uint64_t asked_ms)
{
	struct paxos_message m = message(PAXOS_LEASE_GRANT, from, 0);

	m.lease_grant = (struct paxos_lease_grant){LONE_RUN, asked_ms, LENGTH_MS, followed, 1};
	return m;
}

static void test_holder(void)
{
	struct paxos_message m;

	follow_leader();
	paxos_want_read_lease(core, LENGTH_MS, 5000);
	is_u64(lease().until_ms, 0, "a voter's own grant is not enough among three");
	m = grant_of(3, 5000);
	m.lease_grant.run--;
	receive(&m);
	is_u64(lease().until_ms, 0, "a grant to an earlier run is ignored");
	m = grant_of(3, 5001);
	ok(refused(&m), "a grant for a time at which it has not asked is refused");
	m = grant_of(3, 5000);
	m.lease_grant.end = 4;
	receive(&m);
	ok(lease().until_ms == 5160 && lease().index == 4 && !lease().in_log,
	   "one more grant makes a lease, with its floor");

	paxos_want_read_lease(core, 0, 5010);
	is_u64(lease().until_ms, 0, "a returned lease ends at once");
	ok(next_to(PAXOS_LEASE_ASK, 3, &m) && m.lease_ask.length_ms == 0, "and the grantors are told");
	paxos_want_read_lease(core, LENGTH_MS, 5020);
	m = grant_of(2, 5000);
	receive(&m);
	is_u64(lease().until_ms, 0, "a grant from before the return does not count for the next lease");
}

static void test_grantor_restarts(void)
{
	struct paxos_message m = grant_of(3, 5000);

	follow_leader();
	paxos_want_read_lease(core, LENGTH_MS, 5000);
	receive(&m);
	m = message(PAXOS_HEARTBEAT, 3, 0);
	m.ballot = (struct paxos_ballot){0};
	m.run++;
	ok(lease().until_ms != 0 && receive(&m) && lease().until_ms == 0,
	   "a grant ends when its grantor's next run is heard");
}

static void test_deposed_tail(void)
{
	struct paxos_message m = grant_of(3, 5000);

	follow_leader();
	paxos_want_read_lease(core, LENGTH_MS, 5000);
	m.lease_grant.accepted.round--;
	m.lease_grant.end = 100;
	receive(&m);
	ok(lease().index == 1 && lease().in_log, "reads do not wait for the tail of a lower ballot");
}

static void test_unheard_holder(void)
{
	struct paxos_message accept = accept_of(1, NULL, 0);
	struct paxos_message m;

	follow_leader();
	for (int round = 0; round < 3; round++)
		tick(now_ms() + 300);
	receive(&accept);
	paxos_want_read_lease(core, LENGTH_MS, now_ms());
	ok(!next(PAXOS_LEASE_ASK, &m), "a node that hears its leader, but gets no answers from it, does not ask");
	tick(now_ms() + 500);
	paxos_want_read_lease(core, LENGTH_MS, now_ms());
	ok(next(PAXOS_LEASE_ASK, &m), "one whose leader is silent does");
}

/* ---------------------------------------------------------------- grantor */

static bool is_granted(uint64_t asked_ms, uint64_t length_ms, struct paxos_ballot ballot, uint64_t slot)
{
	struct paxos_message m = message(PAXOS_LEASE_ASK, 3, 0);

	m.lease_ask = (struct paxos_lease_ask){asked_ms, length_ms, ballot, slot};
	receive(&m);
	return next_to(PAXOS_LEASE_GRANT, 3, &m);
}

static struct paxos_holders holders_in_promise(void)
{
	struct paxos_message m = message(PAXOS_PREPARE, 2, 3);

	receive(&m);
	return next(PAXOS_PROMISE, &m) ? m.promise.holders : (struct paxos_holders){.n = UINT32_MAX};
}

static void test_grantor(void)
{
	struct paxos_event event;

	follow_leader();
	introduce(2, true);
	ok(!is_granted(10, LENGTH_MS, followed, 1), "nothing is granted before its length is durable");
	ok(next_event(PAXOS_EVENT_RECORD_GRANTS, &event) && event.number == LENGTH_MS,
	   "the host is asked to record it");
	paxos_grants_recorded(core, LENGTH_MS);
	ok(!is_granted(20, LENGTH_MS, (struct paxos_ballot){2, 0, 3}, 100),
	   "a long tail of a lower ballot does not keep up");
	ok(is_granted(30, LENGTH_MS, followed, 1), "a holder that keeps up gets a grant");
	is_u64(holders_in_promise().runs[2], 1, "a Promise at the accepted ballot names its run");
	(void) is_granted(25, 0, followed, 1);
	is_u64(holders_in_promise().runs[2], 1, "a return that the request has overtaken changes nothing");

	introduce(2, false);
	is_u64(holders_in_promise().n, UINT32_MAX, "an older version gets no such Promise");
	ok(!is_granted(40, LENGTH_MS, followed, 1), "and nothing more is granted beside it");
	(void) is_granted(50, 0, followed, 1);
	is_u64(holders_in_promise().n, 0, "a return ends the binding");

	tick(now_ms() + 700000);
	ok(next_event(PAXOS_EVENT_RECORD_GRANTS, &event) && event.number == 0,
	   "an unused length is dropped from the record");
}

static void test_late_tick(void)
{
	follow_leader();
	introduce(2, true);
	paxos_grants_recorded(core, LENGTH_MS);
	ok(is_granted(10, LENGTH_MS, followed, 1), "a lease is granted long after the last tick");
	tick(now_ms() + LENGTH_MS - 10);
	tick(now_ms() + LENGTH_MS - 10);
	is_u64(holders_in_promise().runs[2], 1, "its binding counts from the next tick");
}

static void test_restarted_grantor(void)
{
	struct paxos_message m = message(PAXOS_HEARTBEAT_REPLY, 3, 0);
	struct paxos_message question;

	make_node(&(struct paxos_durable_state){
		.promise = followed, .accepted = followed, .first_slot = 1, .longest_grant_ms = LENGTH_MS});
	ok(next_to(PAXOS_HEARTBEAT, 3, &question), "a restarted grantor sends heartbeats");
	introduce(2, true);
	is_u64(holders_in_promise().runs[2], UINT32_MAX, "it is bound to every run of every member");
	m.ballot = (struct paxos_ballot){0};
	m.heartbeat.round = question.heartbeat.round;
	receive(&m);
	is_u64(holders_in_promise().n, 2, "but not to one that has answered it");
	tick(now_ms() + 2 * LENGTH_MS);
	is_u64(holders_in_promise().n, 0, "and to none after the recorded length");
}

/* ---------------------------------------------------------------- leader */

static void hear(struct paxos_ballot ballot, uint64_t run)
{
	struct paxos_message m = from_follower(PAXOS_HEARD, 3, ballot, 1);

	m.run = run;
	receive(&m);
}

static void test_leader(void)
{
	struct paxos_ballot ballot;
	struct paxos_message m;

	make_node(&fresh);
	ballot = lead();
	hear(ballot, 1);
	m = from_follower(PAXOS_ACCEPTED, 2, ballot, 1);
	m.accepted.holders = (struct paxos_holders){4, {0}};
	ok(refused(&m), "more holders than members are refused");
	m.accepted.holders = (struct paxos_holders){3, {0, 0, 2}};
	receive(&m);
	is_u64(status().chosen, 0, "what an earlier run of a holder has heard does not count");
	hear(ballot, 2);
	is_u64(status().chosen, 1, "what the named run has heard does");
}

static void test_notice_of_stop_sign(void)
{
	struct paxos_config config;
	struct paxos_ballot ballot;
	struct paxos_message m;

	make_node(&fresh);
	ballot = lead();
	accepted(2, ballot, 1);
	config = *paxos_configuration(core);
	paxos_change(core, &config);
	sync_all();
	m = from_follower(PAXOS_ACCEPTED, 2, ballot, disk.end);
	m.accepted.holders = (struct paxos_holders){3, {0, 0, 1}};
	receive(&m);
	tick(now_ms() + 100);
	ok(next_to(PAXOS_NOTICE, 3, &m) && m.notice.stops, "a holder is told that the log ends with a stop sign");
}

int main(void)
{
	test_holder();
	test_grantor_restarts();
	test_deposed_tail();
	test_unheard_holder();
	test_grantor();
	test_late_tick();
	test_restarted_grantor();
	test_leader();
	test_notice_of_stop_sign();
	free_node();
	return done();
}
