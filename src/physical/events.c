/*
 * events.c - passes the events of the server on to the parts of physical mode.
 */
#include "postgres.h"

#include "physical/control_host.h"
#include "replication/walsender.h"
#include "storage/ipc.h"

#include "base/role_names.h"
#include "physical/apply_delay.h"
#include "physical/archive_gate.h"
#include "physical/archiving.h"
#include "physical/board.h"
#include "physical/commit.h"
#include "physical/copy_verdict.h"
#include "physical/data_files.h"
#include "physical/events.h"
#include "physical/member_guard.h"
#include "physical/outcomes.h"
#include "physical/outsiders.h"
#include "physical/postmaster.h"
#include "physical/readers.h"
#include "physical/receiver.h"
#include "physical/redo.h"
#include "physical/replay.h"
#include "physical/reserve.h"
#include "physical/senders.h"
#include "physical/slots.h"
#include "physical/statements.h"
#include "physical/session/effects.h"
#include "physical/session/process_ids.h"
#include "physical/session/session.h"
#include "physical/term/term.h"
#include "store/client/client.h"
#include "store/client/replies.h"
#include "store/client/request_history.h"
#include "store/commit/commit.h"
#include "store/shared/settings.h"

/* ---------------------------------------------------------------- the server */

bool physical_stays_inactive(void)
{
	if (!paxoskv_physical || !postmaster_runs_restored_data())
		return false;
	redo_install(REDO_ON_RESTORED);
	return true;
}

void physical_start_server(void)
{
	if (!paxoskv_physical)
		return;
	state_machine = &control_machine;
	client_await_keys = readers_await_keys;
	client_final_outcome = outcomes_find;
	commit_await_wal = term_await_quorum;
	postmaster_start();
	receiver_install();
	replay_install();
	apply_delay_install();
	archiving_install();
	archive_gate_install();
	redo_install(REDO_ON_NODE);
	data_files_guard_prepared();
	slots_install();
	physical_watch_builtins();
	outsiders_wrap_builtins();
	process_ids_install();
	session_watch_messages();
	session_watch_seed();
}

void physical_request_shmem(void)
{
	if (paxoskv_physical)
		RequestAddinShmemSpace(sizeof(PhysicalBoard) + reserve_shmem_size());
}

void physical_attach_shmem(void)
{
	if (!paxoskv_physical)
		return;
	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	physical_board_attach();
	copy_verdict_attach();
	apply_delay_attach();
	slots_attach();
	reserve_attach();
	postmaster_start_as_standby();
	LWLockRelease(AddinShmemInitLock);
}

/* ---------------------------------------------------------------- logins */

void physical_login_passed(const char *role)
{
	replies_install();
	if (!am_walsender || strcmp(role, RELAY_ROLE) == 0)
		return;
	copy_refuse_if_incomplete();
	reserve_admit_outsider();
}

void physical_login_failed(const char *role)
{
	if (strcmp(role, RELAY_ROLE) == 0)
		senders_repair_role();
}

/* ---------------------------------------------------------------- statements */

void physical_before_executor(const PlannedStmt *plan, int flags)
{
	if (paxoskv_physical)
		statements_check_plan(plan, flags);
}

void physical_run_utility(Utility *utility, RunStatement run, void *argument)
{
	if (!paxoskv_physical)
	{
		run(argument);
		return;
	}
	statements_run_utility(utility, run, argument);
	if (IsA(utility->statement->utilityStmt, AlterSystemStmt))
		member_guard_after_alter_system();
}

void physical_end_statement(void)
{
	if (paxoskv_physical)
		statements_check_server();
}

void physical_note_function(Oid function)
{
	if (paxoskv_physical)
		statements_check_function(function);
}

void physical_note_error(ErrorData *error)
{
	if (paxoskv_physical)
		replies_limit_last_error(error);
}

/* ---------------------------------------------------------------- transactions */

void physical_refuse(XactEvent event)
{
	if (paxoskv_physical)
		physical_check_commit(event);
}

void physical_submit(XactEvent event)
{
	if (!paxoskv_physical)
		return;
	if (paxoskv_transaction_id[0] != '\0' && physical_needs_quorum(event))
		outcomes_register(paxoskv_transaction_id);
	physical_begin_commit(event);
}

/* The login is a transaction too. */
void physical_finish(XactEvent event)
{
	if (!paxoskv_physical)
		return;
	if (am_walsender)
		outsiders_hold_back();
	physical_end_transaction(event);
	readers_end_transaction();
}
