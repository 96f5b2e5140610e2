/*
 * logical.c - the callbacks through which the store and serving use the logical engine.
 */
#include "postgres.h"

#include "frozen/engines.h"
#include "frozen/health_checks.h"
#include "frozen/logical/board.h"
#include "frozen/logical/capture/move.h"
#include "frozen/logical/capture/reads.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/catalogs/type_oids.h"
#include "frozen/logical/copies/snapshot.h"
#include "frozen/logical/keeper/comparison.h"
#include "frozen/logical/keeper/recovery.h"
#include "frozen/logical/login_changes.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/replay/direct.h"
#include "frozen/logical/replay/enqueue.h"
#include "frozen/logical/replay_queue.h"
#include "frozen/term/succession.h"

/* ---------------------------------------------------------------- the store */

/* The only command on multi-writer tables that concerns this engine is the one that hands their schema over. */
static bool execute(uint64 slot, const struct paxos_entry *entry)
{
	if (multiwriter_has_released())
		move_apply();
	return true;
}

const TableEngine logical_engine = {
	.start = steps_note_start,
	.begin_batch = steps_begin_batch,
	.execute = execute,
	.receive = steps_enqueue,
	.end_batch = steps_end_batch,
	.wants_retry = direct_replay_has_failed,
	.publish = steps_publish,
	.wake = steps_wake_replay,

	.lock_copy = primary_snapshot_lock,
	.begin_backup = primary_begin_backup,
	.prepare_copy = primary_snapshot_prepare,
	.send_copy = primary_snapshot_send,
	.begin_load = primary_load_begin,
	.continue_load = primary_load_stream,
	.finish_load = primary_load_finish,
	.note_new_copy = primary_note_new_copy,

	.find_data = primary_find_data,
	.check_manifest = primary_check_manifest,
	.begin_restore = primary_begin_restore,
	.has_unreplayed = replay_queue_has_transaction,
	.replay_restored = primary_replay_restored,
	.end_restore = primary_end_restore,

	.owns_relation = relation_is_replicated,
	.check_use = replay_queue_check_use,

	.is_in_use = objects_are_replicated,
	.progress = logical_progress,
	.replay_error = logical_replay_error,
	.await_replay = primary_wait_for_replay,
	.verify = checker_verify,
	.recover = primary_recover,
};

/* ---------------------------------------------------------------- serving */

static bool role_is_shared(const char *name)
{
	return objects_contain(LISTED_ROLE, name);
}

const Replicator logical_replicator = {
	.has_data = objects_are_replicated,
	.role_is_shared = role_is_shared,
	.role_is_stale = login_changes_are_pending,
	.type_is_shared = type_oid_is_chosen,
	.save_draws = drawn_numbers_save,
	.restore_draws = drawn_numbers_restore,
	.has_draws = drawn_numbers_exist,
	.transfer = succession_transfer,
	.check_health = primary_check_health,
	.describe_successor = primary_describe_successor,
};
