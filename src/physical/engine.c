/*
 * engine.c - the callbacks through which the store, serving and src/hooks.c use physical mode.
 */
#include "postgres.h"

#include "replication/walsender.h"

#include "base/role_names.h"
#include "physical/archive_gate.h"
#include "physical/archiving.h"
#include "physical/board.h"
#include "physical/commit.h"
#include "physical/condition.h"
#include "physical/copy_verdict.h"
#include "physical/data_files.h"
#include "physical/database_copies.h"
#include "physical/engine.h"
#include "physical/freshness.h"
#include "physical/member_guard.h"
#include "physical/node_file.h"
#include "physical/outcomes.h"
#include "physical/outsiders.h"
#include "physical/postmaster.h"
#include "physical/readers.h"
#include "physical/receiver.h"
#include "physical/rejoin.h"
#include "physical/replay.h"
#include "physical/replay_locks.h"
#include "physical/reserve.h"
#include "physical/senders.h"
#include "physical/statements.h"
#include "physical/switchover.h"
#include "physical/tablespaces.h"
#include "serving/relay/gate.h"
#include "store/client/client.h"
#include "store/client/replies.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- the store */

const TableEngine physical_engine = {.await_wal = physical_await_quorum,
									 .final_outcome = outcomes_find,
									 .replay_error = physical_read_trouble};

const Controller physical_controller = {
	.begin = board_begin,
	.decode = board_decode,
	.encode = board_encode,
	.fold = board_fold,
	.publish = board_publish,
	.next_command = board_next_command,
	.command_is_done = board_command_is_done,
	.adjust_plan = board_adjust_plan,
	.permits = board_permits,
	.folded_slot = board_folded_slot,
	.has_earlier_keys = board_has_earlier_keys,
	.read_term = board_read_term,
};

/* ---------------------------------------------------------------- hooks */

bool physical_stays_inactive(void)
{
	return postmaster_runs_restored_data();
}

static void start_server(void)
{
	client_await_keys = readers_await_keys;
	postmaster_start();
	receiver_install();
	replay_install();
	archiving_install();
	archive_gate_install();
	physical_wrap_redo();
	tablespaces_wrap_redo();
	data_files_wrap_redo();
	data_files_guard_prepared();
	database_copies_wrap_redo();
	replay_locks_wrap_redo();
	physical_watch_builtins();
	outsiders_wrap_builtins();
}

static Size shmem_size(void)
{
	return sizeof(PhysicalBoard) + reserve_shmem_size();
}

static void shmem_attach(void)
{
	physical_board_attach();
	copy_verdict_attach();
	reserve_attach();
	postmaster_start_as_standby();
}

/* U15: the empty database has none of the cluster's roles, and a client tries its next host only after 57P03. */
static void refuse_if_discarded(const char *role)
{
	if (node_file->is_disowned && MyProcPort->raddr.addr.ss_family != AF_UNIX &&
		strcmp(role, RELAY_ROLE) != 0)
		gate_refuse("It has discarded its data, and has yet to clone the primary.");
}

static void login_passed(const char *role)
{
	refuse_if_discarded(role);
	replies_install();
	if (!am_walsender || strcmp(role, RELAY_ROLE) == 0)
		return;
	copy_refuse_if_incomplete();
	reserve_admit_outsider();
}

static void login_failed(const char *role)
{
	refuse_if_discarded(role);
	if (strcmp(role, RELAY_ROLE) == 0)
		senders_repair_role();
}

static void executor_run(QueryDesc *query, RunStatement next, void *argument)
{
	next(argument);
}

static void run_utility(Utility *utility, RunStatement next, void *argument)
{
	physical_run_utility(utility, next, argument);
	if (IsA(utility->statement->utilityStmt, AlterSystemStmt))
		member_guard_after_alter_system();
}

static void submit(XactEvent event)
{
	if (paxoskv_transaction_id[0] != '\0' && physical_needs_quorum(event))
		outcomes_register(paxoskv_transaction_id);
	physical_begin_commit(event);
}

/* The login is a transaction too. */
static void finish(XactEvent event)
{
	if (am_walsender)
		outsiders_hold_back();
	physical_end_transaction(event);
	readers_end_transaction();
}

const EngineHooks physical_hooks = {
	.start_server = start_server,
	.shmem_size = shmem_size,
	.shmem_attach = shmem_attach,
	.login_passed = login_passed,
	.login_failed = login_failed,
	.executor_start = physical_executor_start,
	.executor_run = executor_run,
	.run_utility = run_utility,
	.end_statement = physical_end_statement,
	.object_access = physical_object_access,
	.refuse = physical_check_commit,
	.submit = submit,
	.finish = finish,
};

/* ---------------------------------------------------------------- serving */

/* All nodes have the same roles, types and sequences, and a relay moves only once its node has replayed the earlier terms. */

static bool has_data(void)
{
	return true;
}

static bool role_is_shared(const char *name)
{
	return true;
}

static bool role_is_stale(const char *name)
{
	return false;
}

static bool type_is_shared(Oid type)
{
	return true;
}

static bool has_draws(bool only_changes)
{
	return false;
}

const Replicator physical_replicator = {
	.has_data = has_data,
	.role_is_shared = role_is_shared,
	.role_is_stale = role_is_stale,
	.type_is_shared = type_is_shared,
	.has_draws = has_draws,
	.catch_up = receiver_catch_up,
	.is_within_lag_bound = freshness_is_within_bound,
	.begin_reading = readers_begin_session,
	.mark = physical_mark,
	.admit_peer = senders_admit,
	.transfer = switchover_request,
	.describe_member = condition_of_member,
	.find_awaited = replay_find_awaited,
};
