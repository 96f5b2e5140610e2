/*
 * recovery.c - paxos_recover() for a cluster that has lost its primary while no node could take over (M32).
 *
 * One command vacates the term, and queues a step that no other node gets past without a snapshot.  Only then does this node's replay
 * skip the transactions that fail, so no node that has them can become the primary afterwards, wherever the recovery is interrupted.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "frozen/logical/spool.h"
#include "frozen/logical/keeper/comparison.h"
#include "frozen/logical/keeper/recovery.h"
#include "serving/term/term.h"

#define POLL_US 20000

pg_noreturn static void refuse(const char *detail, const char *hint)
{
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("cannot recover the cluster from this node"), errdetail_internal("%s", detail),
					errhint("%s", hint)));
}

/* Returns PG_UINT64_MAX if there is none. */
static uint64 first_queued_transaction(void)
{
	Relation queue = replay_queue_open(AccessShareLock);
	Snapshot snapshot = RegisterSnapshot(GetLatestSnapshot());
	uint64 slot = replay_queue_first_transaction(queue, 1, snapshot);

	UnregisterSnapshot(snapshot);
	table_close(queue, AccessShareLock);
	return slot;
}

uint64 recovery_stop_slot(void)
{
	if (!primary_cannot_replay() || primary_is_incomplete() || checker_has_found_divergence())
		return 0;
	return first_queued_transaction();
}

/* A lost primary always calls for "force", so that overrides none of this. */
static void check_has_nothing_more(const struct paxos_member *member)
{
	const char *replay = term_node_fact(member->node_id, NODE_REPLAY);
	const char *stop = term_node_fact(member->node_id, NODE_STOP_SLOT);

	if (replay != NULL ? strcmp(replay, "ok") == 0 : !member->learner)
		refuse(psprintf("Replay has not stopped on node %u.", member->node_id),
			   member->learner ? "Make that node a voter. To give up its copy, stop it and use force => true."
							   : "Wait until that node has become the primary. If it shows a replay_error in "
								 "paxos_status(), fix the cause.");
	if (!member->learner && stop != NULL && strtou64(stop, NULL, 10) > first_queued_transaction())
		refuse(psprintf("Node %u has replayed transactions that this node has not.", member->node_id),
			   "Call paxos_recover() on that node.");
}

static void check_members(bool force)
{
	MembersView *view = palloc(sizeof(MembersView));

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const struct paxos_member *member = &view->config.members[i];

		if (member->node_id == (uint32) paxoskv_node_id && member->learner)
			refuse("Only a voter can become the primary.", "Call paxos_recover() on a voter.");
		if (!view->servers[i].live && !force)
			refuse(
				psprintf("Node %u is not reachable, and may have the changes that this node cannot replay.",
						 member->node_id),
				"Start that node. If it is lost, use force => true.");
		if (view->servers[i].live && member->node_id != (uint32) paxoskv_node_id)
			check_has_nothing_more(member);
	}
	pfree(view);
}

static void check_state(const TermView *view)
{
	if (view->primary_id != 0 && pg_atomic_read_u64(&primary_board->expired_renewal) != view->alive)
		refuse(psprintf("Node %u is the primary.", view->primary_id),
			   "Call paxos_resync() to copy its data. If it has just failed, retry after "
			   "paxoskv.primary_timeout.");
	if (primary_is_incomplete())
		refuse("This node has not finished loading a snapshot.", "Call paxos_recover() on another node.");
}

/* As after an adoption, an archive needs a new base backup. */
static CommandFate submit(const TermView *view, uint64 deadline, uint64 *slot)
{
	StringInfo step = step_of_fields(STEP_COPY_NEEDED, list_make2("", psprintf("%d", paxoskv_node_id)));
	const CommandWatch watch = {.keep_waiting = request_is_in_time, .argument = &deadline};
	char operands[2][PRECONDITION_NUMBER_BYTES];
	uint8 key[STEPS_KEY_BYTES];
	struct operation operations[] = {
		term_check(PRIMARY_KEY_TERM, view->term, operands[0]),
		term_check(PRIMARY_KEY_ALIVE, view->alive, operands[1]),
		term_put(PRIMARY_KEY_TERM, psprintf("0 %d", paxoskv_node_id)),
		term_put(PRIMARY_KEY_ADOPTED, ""),
		{.kind = OPERATION_STEPS,
		 .key = (const char *) key,
		 .key_length = sizeof(key),
		 .value_kind = VALUE_STEPS,
		 .value = step->data,
		 .value_length = (uint32) step->len},
	};

	steps_key_encode(key, &(struct steps_key){.term = view->term, .flags = STEPS_LAST});
	return command_submit_watched(operations, lengthof(operations), "", &watch, slot);
}

/* Returns the command's slot.  Commands are refused for a moment whenever this node tries to get a snapshot. */
static uint64 announce(bool force)
{
	uint64 deadline = request_deadline();

	for (;; pg_usleep(POLL_US))
	{
		TermView view = primary_read_view();
		CommandFate fate;
		uint64 slot;

		CHECK_FOR_INTERRUPTS();
		check_state(&view);
		check_members(force);
		if ((fate = submit(&view, deadline, &slot)) == FATE_APPLIED)
			return slot;
		if (fate != FATE_REFUSED || request_time_left(deadline) <= 0)
			ereport(ERROR, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
							errmsg("the cluster has not confirmed the recovery"),
							errhint("Check that a majority is reachable. If there is still no primary, call "
									"paxos_recover() again.")));
	}
}

static void stop_skipping(int code, Datum argument)
{
	pg_atomic_write_u64(&logical_board->recovery_slot, 0);
}

static void replay_through(uint64 slot)
{
	Assert(slot != 0);
	/* This node's copy is the right one from now on. */
	pg_atomic_write_u64(&logical_board->hashed_slot, 0);
	(void) pg_atomic_fetch_and_u32(&logical_board->has_diverged, DIVERGED_IN_REPLAY);
	pg_atomic_write_u64(&logical_board->recovery_slot, slot);
	primary_wake(REPLAY_WORKER);
	while (pg_atomic_read_u64(&logical_board->replayed_slot) < slot)
	{
		if (pg_atomic_read_u64(&logical_board->recovery_slot) != slot)
			ereport(ERROR, (errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
							errmsg("the recovery was interrupted"),
							errhint("See the server log for the cause. If there is still no primary, call "
									"paxos_recover() again.")));
		CHECK_FOR_INTERRUPTS();
		pg_usleep(POLL_US);
	}
}

List *primary_recover(bool force)
{
	uint64 slot = announce(force);

	PG_ENSURE_ERROR_CLEANUP(stop_skipping, (Datum) 0);
	{
		replay_through(slot);
	}
	PG_END_ENSURE_ERROR_CLEANUP(stop_skipping, (Datum) 0);
	stop_skipping(0, (Datum) 0);
	AcceptInvalidationMessages();
	if (!OidIsValid(get_relname_relid("displaced_rows", get_namespace_oid(PAXOSKV_SCHEMA, false))))
		return NIL;
	return catalog_query("SELECT concat(slot, ' ', data ->> 'error') FROM paxoskv.displaced_rows "
						 "WHERE relation IS NULL AND data ->> 'recovery' = $1 ORDER BY slot",
						 psprintf(UINT64_FORMAT, slot));
}
