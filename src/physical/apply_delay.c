/*
 * apply_delay.c - lets a replica, but no voter, have a "recovery_min_apply_delay".
 *
 * A voter's delay would hold up every election, and a node's role can change while it runs.  So the setting stores its value here, and the
 * WAL keeper decides what the startup process gets.  Until a node knows its role it delays, because replay cannot be undone.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "storage/proc.h"
#include "utils/guc_tables.h"

#include "physical/apply_delay.h"
#include "physical/board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

static int configured_ms;
static void (*next_startup)(void);
static struct sigaction next_reload;

/* PostgreSQL's handler wakes a replay that is waiting, which then reads the variable again. */
static void on_reload(int number)
{
	recovery_min_apply_delay = (int) pg_atomic_read_u32(&physical_board->apply_delay_ms);
	next_reload.sa_handler(number);
}

static void begin_replay(void)
{
	struct sigaction action;

	(void) sigaction(SIGHUP, NULL, &next_reload);
	action = next_reload;
	action.sa_handler = on_reload;
	(void) sigaction(SIGHUP, &action, NULL);
	if (next_startup != NULL)
		next_startup();
	pg_memory_barrier();
	recovery_min_apply_delay = (int) pg_atomic_read_u32(&physical_board->apply_delay_ms);
}

/* This follows replay_install(), whose startup function makes the process known. */
void apply_delay_install(void)
{
	configured_ms = recovery_min_apply_delay;
	((struct config_int *) setting_find("recovery_min_apply_delay"))->variable = &configured_ms;
	next_startup = RmgrTable[RM_XACT_ID].rm_startup;
	RmgrTable[RM_XACT_ID].rm_startup = begin_replay;
}

void apply_delay_attach(void)
{
	pg_atomic_init_u32(&physical_board->apply_delay_ms, (uint32) configured_ms);
	pg_atomic_init_u32(&physical_board->is_delayed, 0);
}

void apply_delay_watch(void)
{
	const struct control *control = physical_read_control();
	uint32 own = control_bit_of(control, (uint32) paxoskv_node_id);
	bool is_replica =
		((control->voters.places | control->next_voters.places) & own) == 0 && RecoveryInProgress();
	uint32 delay_ms = is_replica || !physical_is_current(control) ? (uint32) configured_ms : 0;
	int procno;

	pg_atomic_write_u32(&physical_board->is_delayed, delay_ms != 0 && physical_is_current(control));
	if (pg_atomic_exchange_u32(&physical_board->apply_delay_ms, delay_ms) != delay_ms &&
		RecoveryInProgress() &&
		(procno = (int) pg_atomic_read_u32(&physical_board->replay_procno)) != NO_PROC)
		(void) kill(GetPGProcByNumber(procno)->pid, SIGHUP);
}

bool apply_delay_is_in_effect(void)
{
	return pg_atomic_read_u32(&physical_board->is_delayed) != 0;
}
