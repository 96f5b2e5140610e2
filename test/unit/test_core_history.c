/*
 * test_core_history.c - C7: a node that missed the end of its epoch and catches up by History.
 */
#include <stdlib.h>

#include "lone_core.h"
#include "unit.h"

/* Node 1 follows node 2 and has applied slots 1 to 3. */
static void follow_through_three(void)
{
	struct paxos_entry entries[2] = {noop(), noop()};
	struct paxos_message m = accept_of(1, entries, 2);

	follow_leader();
	m.accept.chosen = 3;
	receive(&m);
	sync_all();
	paxos_applied(core, 3);
	drop_messages();
}

static void hear_of_epoch_two(void)
{
	struct paxos_message m = message(PAXOS_HEARTBEAT, 3, 1);

	m.epoch = 2;
	receive(&m);
}

/* Node 3 turns out to be in epoch 2.  Returns the request for History that node 1 then sends. */
static struct paxos_history_ask start_history(void)
{
	struct paxos_message m;

	hear_of_epoch_two();
	tick(now_ms() + 200);
	if (!next_to(PAXOS_HISTORY_ASK, 3, &m))
		abort();
	return m.history_ask;
}

/* The answer of node 3, with one entry or (NULL) none. */
static struct paxos_message history_of(struct paxos_history_ask ask, const struct paxos_entry *entry)
{
	struct paxos_message m = message(PAXOS_HISTORY, 3, 0);

	m.epoch = 2;
	m.history = (struct paxos_history){.sequence = ask.sequence, .first_slot = 1};
	m.previous_slot = ask.after_slot;
	m.entries = entry;
	m.n_entries = entry != NULL;
	return m;
}

static bool is_staged(const struct paxos_message *m)
{
	int n_writes = disk.n_writes;

	return receive(m) && disk.n_writes == n_writes + 1 && disk.last.type == PAXOS_WRITE_STAGE;
}

/* Node 3 answers with one entry.  Returns whether node 1 stages it. */
static bool answer(struct paxos_history_ask ask, struct paxos_entry entry)
{
	struct paxos_message m = history_of(ask, &entry);

	return is_staged(&m);
}

static void test_named_leader_follows(void)
{
	struct paxos_message m;

	follow_through_three();
	ok(answer(start_history(), stop_sign_of(4, 1)),
	   "History brings a stop sign that names this node as leader");
	sync_all();
	ok(status().epoch == 2 && status().end == 4, "the node enters the next epoch");
	ok(status().role == PAXOS_FOLLOWER && !next(PAXOS_PREPARE, &m), "it is too late to lead that epoch (C5)");
}

/* Until History is installed, the node still votes in its epoch but promises nothing more. */
static void test_owed_answers(void)
{
	struct paxos_entry entry = noop();
	struct paxos_message m = accept_of(3, &entry, 1);

	follow_through_three();
	receive(&m);
	start_history();
	sync_all();
	ok(next(PAXOS_ACCEPTED, &m) && m.accepted.through == 4,
	   "an entry accepted before History is acknowledged");

	follow_through_three();
	m = message(PAXOS_PREPARE, 2, 4);
	receive(&m);
	start_history();
	sync_all();
	ok(!next(PAXOS_PROMISE, &m), "a Promise that was waiting for the disk is withdrawn");
	m = message(PAXOS_PREPARE, 2, 5);
	ok(receive(&m) && status().promise.round == 4 && disk.last.ballot.round == 4, "a new Prepare is ignored");
}

static void test_leader_steps_down(void)
{
	make_node(&fresh);
	lead();
	start_history();
	is_u64(status().role, PAXOS_FOLLOWER, "a leader that starts History steps down");
}

static void test_trim_during_history(void)
{
	struct paxos_history_ask ask;

	follow_through_three();
	ask = start_history();
	is_u64(ask.after_slot, 3, "History starts after the last slot known to be chosen");
	paxos_trimmed(core, 4);
	ok(answer(ask, stop_sign_of(4, 2)), "it continues after a trim of exactly those slots");
	sync_all();
	is_u64(status().epoch, 2, "and the node enters the next epoch");
}

static void test_snapshot_during_history(void)
{
	struct paxos_history_ask ask;

	follow_through_three();
	ask = start_history();
	disk.end = 4;
	paxos_restored(core, &(struct paxos_restored){.slot = 4}, NULL);
	drain();
	ok(!answer(ask, noop()), "a snapshot beyond the base of History cancels it");
	ask = start_history();
	is_u64(ask.after_slot, 4, "the next attempt starts after the snapshot");
}

static void test_when_history_starts(void)
{
	struct paxos_message m;

	follow_through_three();
	hear_of_epoch_two();
	tick(now_ms() + 199);
	ok(!next(PAXOS_HISTORY_ASK, &m), "a node waits two heartbeat intervals, since it may enter by itself");
	hear_of_epoch_two();
	tick(now_ms() + 1);
	ok(next(PAXOS_HISTORY_ASK, &m), "hearing of the epoch again does not extend the wait");

	follow_through_three();
	hear_of_epoch_two();
	tick(now_ms() + 1000);
	m = message(PAXOS_PREPARE, 2, 4);
	ok(receive(&m) && disk.last.ballot.round == 4, "History does not start from a peer that has gone silent");
}

static void test_silent_source(void)
{
	struct paxos_history_ask ask;
	struct paxos_message m;

	follow_through_three();
	ask = start_history();
	tick(now_ms() + 999);
	ok(!next(PAXOS_HISTORY_ASK, &m), "an answer may take an election timeout");
	tick(now_ms() + 1);
	ok(next(PAXOS_HISTORY_ASK, &m) && m.history_ask.sequence == ask.sequence, "then the request is repeated");
	tick(now_ms() + 1000);
	m = message(PAXOS_PREPARE, 2, 4);
	ok(receive(&m) && disk.last.ballot.round == 4,
	   "after two timeouts the node takes part in its epoch again");
}

static void test_stray_answers(void)
{
	struct paxos_entry entry = noop();
	struct paxos_message good;
	struct paxos_message m;

	follow_through_three();
	m = good = history_of(start_history(), &entry);
	m.from = 2;
	ok(!is_staged(&m), "an answer from another peer is ignored");
	m = good;
	m.history.sequence--;
	ok(!is_staged(&m), "so is one to an earlier request");
	m = good;
	m.previous_slot++;
	ok(!is_staged(&m), "one that leaves a gap");
	paxos_set_accepting(core, false);
	ok(!is_staged(&good), "and any while the disk is full");
	paxos_set_accepting(core, true);
	ok(is_staged(&good) && next(PAXOS_HISTORY_ASK, &m) && m.history_ask.after_slot == 4,
	   "a matching answer is staged, and the next entries are requested");
	entry = stop_sign_of(9, 2);
	m = history_of(m.history_ask, &entry);
	ok(!receive(&m), "a stop sign that names another slot is refused");
}

static void test_each_step_waits_for_the_disk(void)
{
	struct paxos_history_ask ask;
	struct paxos_message m;

	follow_through_three();
	ask = start_history();
	ok(answer(ask, stop_sign_of(4, 2)) && !next(PAXOS_HISTORY_ASK, &m),
	   "nothing is requested after a stop sign");
	ask.after_slot++;
	ok(!answer(ask, noop()), "or staged");
	paxos_durable(core, disk.last_id - 1);
	drain();
	is_u64(disk.last.type, PAXOS_WRITE_STAGE, "History is not installed before it is durable");
	sync_disk();
	paxos_durable(core, disk.last_id - 1);
	drain();
	ok(disk.last.type == PAXOS_WRITE_INSTALL && status().chosen == 3,
	   "it is not applied before the install is");
	tick(now_ms() + 5000);
	sync_all();
	is_u64(status().epoch, 2, "a slow install does not time out");
}

static void test_empty_answers(void)
{
	struct paxos_message m;

	follow_through_three();
	m = history_of(start_history(), NULL);
	m.history.first_slot = 5;
	ok(receive(&m) && status().behind == 4 && !status().contradicted,
	   "if the source has trimmed the next slot, the node needs a snapshot");

	follow_through_three();
	m = history_of(start_history(), NULL);
	m.history.first_slot = 4;
	ok(receive(&m) && status().behind == 0 && status().contradicted,
	   "if the source has no stop sign after what is chosen here, the logs contradict each other (F6)");
}

static void test_pause_after_empty_answer(void)
{
	struct paxos_message m;

	follow_through_three();
	m = history_of(start_history(), NULL);
	receive(&m);
	hear_of_epoch_two();
	tick(now_ms() + 200);
	ok(!next(PAXOS_HISTORY_ASK, &m), "a node that had no entries is not asked again at once");
	tick(now_ms() + 2000);
	(void) start_history();
}

static void test_damaged_log(void)
{
	struct paxos_durable_state state = {.promise = {3, 0, 2},
										.accepted = {3, 0, 2},
										.first_slot = 1,
										.end = 5,
										.applied = 5,
										.damage = {.damaged = true, .lowest_written = 3}};

	make_node(&state);
	is_u64(start_history().after_slot, 2, "History replaces every slot that a bad record may have written");
}

/* How many entries node 3 is sent after that slot; -1 if it gets no answer. */
static int served_after(uint64_t slot)
{
	struct paxos_message m = message(PAXOS_HISTORY_ASK, 3, 0);

	m.history_ask.after_slot = slot;
	return receive(&m) && next_to(PAXOS_HISTORY, 3, &m) ? (int) m.n_entries : -1;
}

static void test_serving_history(void)
{
	struct paxos_entry entry = noop();
	struct paxos_message m = accept_of(3, &entry, 1);

	follow_through_three();
	receive(&m);
	sync_all();
	paxos_trimmed(core, 2);
	ok(served_after(1) == 2, "a node serves chosen entries from the start of its log");
	ok(served_after(0) == 0, "none if the first requested slot is trimmed");
	ok(served_after(3) == 0, "and none that is only accepted");
}

int main(void)
{
	test_named_leader_follows();
	test_owed_answers();
	test_leader_steps_down();
	test_trim_during_history();
	test_snapshot_during_history();
	test_when_history_starts();
	test_silent_source();
	test_stray_answers();
	test_each_step_waits_for_the_disk();
	test_empty_answers();
	test_pause_after_empty_answer();
	test_damaged_log();
	test_serving_history();
	free_node();
	return done();
}
