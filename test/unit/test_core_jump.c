/*
 * test_core_jump.c - C16: a stop sign whose epoch starts at a later slot.
 */
#include <stdlib.h>

#include "lone_core.h"
#include "paxos/formation.h"
#include "unit.h"

#define JUMP_SLOT 1000

/* A stop sign of node 2 with that start and base; kept until the next call. */
static struct paxos_entry jump_of(uint64_t epoch, uint64_t start, uint64_t base)
{
	static uint8_t bytes[STOP_SIGN_BYTES_MAX];
	struct paxos_config config = *paxos_configuration(core);

	config.epoch = epoch;
	config.start = start;
	config.base = (struct paxos_base){base, config.members[1].store_id};
	return (struct paxos_entry){bytes, stop_sign_encode(bytes, 2, &config)};
}

/* Whether a follower refuses that stop sign in slot 3. */
static bool is_refused(uint64_t start, uint64_t base)
{
	struct paxos_entry entries[2];
	struct paxos_message m;

	follow_leader();
	entries[0] = noop();
	entries[1] = jump_of(2, start, base);
	m = accept_of(1, entries, 2);
	return refused(&m);
}

static void test_unsound_start(void)
{
	ok(is_refused(JUMP_SLOT, JUMP_SLOT - 1), "a later start that is not the epoch's base is refused");
	ok(is_refused(2, 2), "a jump to an earlier slot is refused");
	ok(!is_refused(JUMP_SLOT, JUMP_SLOT) && status().changing, "a jump to a later slot is accepted");
}

static void test_leader_jumps(void)
{
	struct paxos_ballot ballot;
	struct paxos_message m;

	make_node(&fresh);
	ballot = lead();
	accepted(2, ballot, 1);
	accepted(3, ballot, 1);
	paxos_jump(core, JUMP_SLOT, false);
	drain();
	sync_all();
	is_u64(status().epoch, 1, "a jump has no effect until it is chosen");
	accepted(2, ballot, disk.end);
	drain();
	ok(next_to(PAXOS_CHOSEN, 2, &m), "the leader announces that it is chosen");
	ok(!next_to(PAXOS_ACCEPT, 3, &m) || m.n_entries == 0,
	   "but sends no entries, which the host has discarded");
	sync_all();
	ok(status().epoch == 2 && status().first_slot == JUMP_SLOT + 1 && status().end == JUMP_SLOT,
	   "the next epoch's log begins after the jump");
	is_u64(config_restorer(paxos_configuration(core)), 1, "the old leader is the restorer");
	is_u64(status().behind, JUMP_SLOT, "it needs the state at that slot");
	m = message(PAXOS_PREPARE, 3, 2);
	m.epoch = 2;
	receive(&m);
	sync_all();
	ok(next_to(PAXOS_PROMISE, 3, &m) && m.promise.end == JUMP_SLOT, "it votes meanwhile");
	paxos_restored(core, &(struct paxos_restored){.slot = JUMP_SLOT}, NULL);
	ok(status().behind == 0 && status().applied == JUMP_SLOT, "the host provides the state");
}

/* Node 1 has slots 1 to 3 of epoch 1, of which one is chosen, and gets that jump to epoch 4 as History. */
static void miss_jump(uint64_t slot)
{
	struct paxos_entry entries[2] = {noop(), noop()};
	struct paxos_message m = accept_of(1, entries, 2);
	struct paxos_message ask;

	follow_leader();
	receive(&m);
	sync_all();
	m = message(PAXOS_HEARTBEAT, 3, 1);
	m.epoch = 4;
	receive(&m);
	tick(now_ms() + 200);
	if (!next_to(PAXOS_HISTORY_ASK, 3, &ask))
		abort();
	entries[0] = jump_of(4, slot, slot);
	m = message(PAXOS_HISTORY, 3, 0);
	m.epoch = 4;
	m.history = (struct paxos_history){.sequence = ask.history_ask.sequence, .first_slot = slot + 1};
	m.previous_slot = ask.history_ask.after_slot;
	m.entries = entries;
	m.n_entries = 1;
	receive(&m);
	sync_all();
}

static void test_missed_jump(void)
{
	miss_jump(JUMP_SLOT);
	ok(status().epoch == 4 && status().first_slot == JUMP_SLOT + 1,
	   "a node that missed a jump enters its epoch without the entries or epochs in between");
	miss_jump(3);
	ok(status().epoch == 1 && status().behind == 3,
	   "a log that reaches the jump's slot needs a snapshot instead");
}

static void test_snapshot_at_the_stop_sign(void)
{
	struct paxos_config config;
	struct paxos_entry entry;

	follow_leader();
	entry = jump_of(2, JUMP_SLOT, JUMP_SLOT);
	if (stop_sign_decode(&entry, &config) != DECODE_OK)
		abort();
	paxos_restored(core, &(struct paxos_restored){.slot = 5}, &config);
	drain();
	sync_all();
	ok(status().epoch == 2 && status().end == JUMP_SLOT && status().behind == JUMP_SLOT,
	   "after a snapshot at the stop sign, the log still begins after the jump");
}

int main(void)
{
	test_unsound_start();
	test_leader_jumps();
	test_missed_jump();
	test_snapshot_at_the_stop_sign();
	free_node();
	return done();
}
