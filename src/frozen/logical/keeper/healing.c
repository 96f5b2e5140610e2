/*
 * healing.c - remembers that this node's copy differs, and replaces such copies one at a time (M24).
 *
 * A node that loads a snapshot may serve no keys meanwhile, and may have to drop its old copy first.  The nodes therefore take turns, by
 * a key.  A turn lasts for one attempt, so that a node whose loads keep failing holds up no other.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "store/catalog/kv_lookup.h"
#include "store/client/command.h"
#include "store/client/relation_locks.h"
#include "store/client/request.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/keeper/healing.h"
#include "serving/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"

/* ---------------------------------------------------------------- across restarts */

uint32 healing_saved_divergence(void)
{
	List *names = objects_names(LISTED_DIVERGED);

	return names == NIL ? 0 : (uint32) atoi(linitial(names)) & DIVERGED_ALL;
}

void healing_save_divergence(uint32 divergence)
{
	objects_unlist(LISTED_DIVERGED);
	if (divergence != 0)
		objects_change(LIST_ADD, LISTED_DIVERGED, psprintf("%u", divergence), NULL);
	Assert(healing_saved_divergence() == divergence);
}

/* The snapshot loader clears the row and then the flag, and holds the replay lock until it has done both. */
void healing_remember(void)
{
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, LOCK_SCHEMA_REPLAY);
	if (healing_saved_divergence() == pg_atomic_read_u32(&logical_board->has_diverged) ||
		LockAcquire(&tag, ShareLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return;
	AcceptInvalidationMessages();
	PushActiveSnapshot(GetTransactionSnapshot());
	healing_save_divergence(pg_atomic_read_u32(&logical_board->has_diverged));
	PopActiveSnapshot();
	ForceSyncCommit();
}

/* ---------------------------------------------------------------- taking turns */

void healing_request_copy(void)
{
	ereport(LOG, (errmsg("paxoskv is requesting a snapshot from another node, because replay has stopped")));
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	paxos_shared->snapshot.asked++;
	LWLockRelease(paxos_shared->status_lock);
	shmem_wake_consensus();
}

static bool is_copy_requested(void)
{
	bool is_requested;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	is_requested = paxos_shared->snapshot.asked != paxos_shared->snapshot.answered;
	LWLockRelease(paxos_shared->status_lock);
	return is_requested;
}

/* A node loses its turn if it goes down or leaves the cluster. */
static bool may_have_turn(uint32 node_id)
{
	const char *replay = term_node_fact(node_id, NODE_REPLAY);

	return replay != NULL && strcmp(replay, "ok") != 0 && term_node_is_live(node_id);
}

/* The next call of healing_take_turn() sees the outcome. */
static void replace_key(const char *key, uint64 revision, const char *value)
{
	char operand[PRECONDITION_NUMBER_BYTES];
	struct operation operations[] = {term_check(key, revision, operand), term_put(key, value)};
	uint64 until_ms = clock_ms() + (uint64) paxoskv_primary_timeout / 10;
	const CommandWatch watch = {.keep_waiting = request_is_in_time, .argument = &until_ms};
	uint64 slot;

	(void) command_submit_watched(operations, lengthof(operations), "", &watch, &slot);
}

/* Z5: the transaction that has stopped replay would stop a restore too, so archivers have to take a base backup after it. */
static void announce_healing(bool is_wanted)
{
	static bool is_due = false;
	static uint64 old_loads;
	static uint64 old_revision;
	uint64 loads = pg_atomic_read_u64(&paxos_shared->snapshot.loads);
	uint64 revision;

	if (!is_due && !is_wanted)
		return;
	PushActiveSnapshot(GetLatestSnapshot());
	(void) lookup_text(MEMBERS_PARTITION, PRIMARY_KEY_HEALED, &revision);
	PopActiveSnapshot();
	if (!is_due)
		old_loads = loads;
	is_due = true;
	if (is_wanted || primary_cannot_replay())
		old_revision = revision;
	else if (loads != old_loads && revision == old_revision)
		replace_key(PRIMARY_KEY_HEALED, revision, "");
	else
		is_due = false;
}

void healing_take_turn(void)
{
	static uint64 used_turn = 0;
	uint32 self = (uint32) paxoskv_node_id;
	const char *value;
	uint64 revision;
	uint32 holder;
	bool is_wanted;

	if (is_copy_requested())
		return;
	is_wanted =
		pg_atomic_read_u32(&logical_board->wants_copy) != 0 &&
		pg_atomic_read_u64(&logical_board->recovery_slot) == 0 &&
		(pg_atomic_read_u32(&logical_board->has_diverged) & (DIVERGED_DISPUTED | DIVERGED_IN_COPY)) == 0;
	announce_healing(is_wanted);
	PushActiveSnapshot(GetLatestSnapshot());
	value = lookup_text(MEMBERS_PARTITION, PRIMARY_KEY_HEALING, &revision);
	PopActiveSnapshot();
	holder = value != NULL ? (uint32) strtoul(value, NULL, 10) : 0;
	if (holder == self && is_wanted && revision != used_turn)
	{
		used_turn = revision;
		pg_atomic_write_u32(&logical_board->wants_copy, 0);
		healing_request_copy();
	}
	else if (holder == self)
		replace_key(PRIMARY_KEY_HEALING, revision, NULL);
	else if (is_wanted && may_have_turn(self) && !may_have_turn(holder))
		replace_key(PRIMARY_KEY_HEALING, revision, psprintf("%u", self));
}
