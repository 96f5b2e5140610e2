/*
 * process_ids.c - translates the process IDs that clients know into those of the primary's backends.
 *
 * A client learns one ID at its login, and another from pg_backend_pid() on each primary.  They cannot be made unique in the cluster: the
 * postmaster finds the target of a cancel request by the first, and applications look up the others in pg_locks.  So one number can mean
 * several sessions, and if nothing tells them apart, none is signaled.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/parallel.h"
#include "catalog/pg_authid.h"
#include "libpq/pqformat.h"
#include "storage/ipc.h"
#include "storage/procarray.h"
#include "tcop/pquery.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"

#include "physical/session/builtins.h"
#include "physical/session/process_ids.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

#define ARRIVAL_POLL_MS 20
/* How long an ID stays ambiguous after one of its sessions has ended.  Later on it counts as reused, as it could be on any server. */
#define NAMESAKE_MS 60000

/* The last statements of this backend that have read the IDs of this server's processes, and its own. */
static TimestampTz listing_statement = 0;
static TimestampTz own_id_statement = 0;

/* ---------------------------------------------------------------- a session's IDs */

static bool was_told(PrimaryBackend *backend, uint32 pid)
{
	for (int i = 0; i < TOLD_PIDS; i++)
		if (pg_atomic_read_u32(&backend->told_pids[i]) == pid)
			return true;
	return false;
}

/* Whether the backend runs the session of that process of this server, which therefore is no other session. */
static bool is_relayed_by(PrimaryBackend *backend, uint32 pid)
{
	return pg_atomic_read_u32(&backend->relay_node) == (uint32) paxoskv_node_id &&
		   pg_atomic_read_u32(&backend->told_pids[0]) == pid;
}

/* A signal that is meant for this session may be on its way, and must not hit another one that has the same ID. */
static void warn_namesakes(int code, Datum argument)
{
	PrimaryBackend *own = primary_own_backend();

	for (int place = 0; place < TOLD_PIDS; place++)
	{
		uint32 pid = pg_atomic_read_u32(&own->told_pids[place]);

		for (int i = 0; i < MaxBackends && pid != 0 && !is_relayed_by(own, pid); i++)
		{
			PrimaryBackend *other = &primary_board->backends[i];
			uint32 current = pg_atomic_read_u32(&other->pid);

			if (other != own && current != 0 && (current == pid || was_told(other, pid)))
				pg_atomic_write_u64(&other->namesake_left_ms, boot_clock_ms());
		}
	}
}

void process_ids_begin(void)
{
	pg_atomic_write_u64(&primary_own_backend()->namesake_left_ms, 0);
	before_shmem_exit(warn_namesakes, (Datum) 0);
}

/* A client is most likely to remember the first IDs and the latest one, so a full list replaces its last entry. */
bool process_ids_add(uint32 pid)
{
	PrimaryBackend *own = primary_own_backend();
	int place = 0;

	if (pid == 0 || was_told(own, pid))
		return false;
	while (place < TOLD_PIDS - 1 && pg_atomic_read_u32(&own->told_pids[place]) != 0)
		place++;
	pg_atomic_write_u32(&own->told_pids[place], pid);
	return true;
}

void process_ids_save(StringInfo record)
{
	pq_sendbyte(record, TOLD_PIDS);
	for (int i = 0; i < TOLD_PIDS; i++)
		pq_sendint32(record, pg_atomic_read_u32(&primary_own_backend()->told_pids[i]));
}

void process_ids_restore(StringInfo record)
{
	for (int n = pq_getmsgbyte(record); n > 0; n--)
		(void) process_ids_add(pq_getmsgint(record, 4));
}

/* ---------------------------------------------------------------- finding the session */

/* Returns a number that identifies it.  Its own timestamp changes between Bind and Execute, and is shared by all statements of a message. */
static TimestampTz current_statement(void)
{
	if (ActivePortal == NULL || ActivePortal->stmts == NIL)
		return GetCurrentStatementStartTimestamp();
	return ActivePortal->creation_time ^
		   (int64) Max(linitial_node(PlannedStmt, ActivePortal->stmts)->stmt_location, 0) << 32;
}

/* A parallel worker is not bound to a term, but runs in that of its leader. */
static uint64 current_term(void)
{
	return IsParallelWorker() ? primary_active_term() : term_of_session();
}

void process_ids_note_function(Oid function)
{
	switch (function)
	{
		case F_PG_STAT_GET_ACTIVITY:
		case F_PG_STAT_GET_BACKEND_PID:
		case F_PG_LOCK_STATUS:
		case F_PG_BLOCKING_PIDS:
			listing_statement = current_statement();
			if (primary_is_routed_session())
				pg_atomic_write_u64(&primary_board->listing_term, current_term());
			break;
		case F_PG_BACKEND_PID:
			own_id_statement = current_statement();
			break;
		case F_PG_CANCEL_BACKEND:
		case F_PG_TERMINATE_BACKEND:
			/* Compiled code would call the original function by its name. */
			if (primary_active_term() != 0 && !IsInParallelMode())
				(void) set_config_option("jit", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0,
										 false);
			break;
		default:
			break;
	}
}

static bool may_signal(const PGPROC *process)
{
	return has_privs_of_role(GetUserId(), process->roleId) ||
		   has_privs_of_role(GetUserId(), ROLE_PG_SIGNAL_BACKEND);
}

/* Returns the backends whose sessions know themselves by that ID, apart from the process that really has it and from what that relays. */
static List *find_sessions(int pid)
{
	List *found = NIL;

	for (int i = 0; i < MaxBackends; i++)
	{
		PrimaryBackend *backend = &primary_board->backends[i];
		int current = (int) pg_atomic_read_u32(&backend->pid);

		if (current == 0 || current == pid || !was_told(backend, (uint32) pid) ||
			!may_signal(GetPGProcByNumber(i)))
			continue;
		if (!is_relayed_by(backend, (uint32) pid))
			found = lappend_int(found, current);
	}
	return found;
}

/* Returns the entry of the process that really has the ID, or NULL if there is none that the caller may signal. */
static PrimaryBackend *find_process(int pid)
{
	const PGPROC *process = BackendPidGetProc(pid);

	return process != NULL && may_signal(process) ? &primary_board->backends[process - ProcGlobal->allProcs]
												  : NULL;
}

/*
 * An application that has not listed the processes, on any of its connections, cannot mean the backend of a relayed session that has not
 * asked for its own ID.
 */
static bool may_mean_process(int pid)
{
	PrimaryBackend *backend = find_process(pid);

	return backend != NULL &&
		   (pg_atomic_read_u64(&primary_board->listing_term) == current_term() ||
			!primary_is_routed_session() || has_privs_of_role(GetUserId(), ROLE_PG_SIGNAL_BACKEND) ||
			pg_atomic_read_u32(&backend->relay_node) == 0 || was_told(backend, (uint32) pid));
}

/* A session that is not an application's has no use for the IDs that relays issue. */
static bool may_mean_ended_session(int target)
{
	PrimaryBackend *backend = find_process(target);
	uint64 left_ms = backend != NULL ? pg_atomic_read_u64(&backend->namesake_left_ms) : 0;

	return left_ms != 0 && pg_atomic_read_u32(&backend->pid) != 0 && primary_is_routed_session() &&
		   boot_clock_ms() < left_ms + NAMESAKE_MS;
}

static bool are_sessions_arriving(void)
{
	return boot_clock_ms() < pg_atomic_read_u64(&primary_board->promoted_ms) + SESSIONS_ARRIVE_MS;
}

/*
 * Replaces the ID by that of its session's backend, or returns false if the session has gone.  Idle sessions reach a new primary late, and
 * an application's call waits for all of them, because any could have the ID.
 */
static bool find_target(int *target)
{
	int pid = *target;
	TimestampTz statement = current_statement();
	List *sessions;

	if (pid <= 0 || primary_active_term() == 0 || (pid == MyProcPid && own_id_statement == statement) ||
		(listing_statement == statement && BackendPidGetProc(pid) != NULL))
		return true;
	while (are_sessions_arriving() &&
		   (primary_is_routed_session() || (find_sessions(pid) == NIL && !may_mean_process(pid))))
		term_sleep(ARRIVAL_POLL_MS);
	sessions = find_sessions(pid);
	if (sessions == NIL && find_process(pid) != NULL && !may_mean_process(pid))
	{
		ereport(WARNING, (errmsg("no session has been given process ID %d", pid),
						  errhint("Select the process ID from pg_stat_activity in the same statement.")));
		return false;
	}
	if (sessions != NIL)
		*target = linitial_int(sessions);
	if (list_length(sessions) + may_mean_process(pid) > 1 || may_mean_ended_session(*target))
		ereport(
			ERROR,
			(errcode(ERRCODE_CARDINALITY_VIOLATION), errmsg("process ID %d is ambiguous", pid),
			 errdetail("Several sessions have been given this ID, by different nodes. None was signaled."),
			 errhint("Select the process ID from pg_stat_activity in the same statement, or send a cancel "
					 "request.")));
	return true;
}

/* ---------------------------------------------------------------- replacing the built-in functions */

static Datum cancel_session(PG_FUNCTION_ARGS)
{
	int pid = PG_GETARG_INT32(0);

	return find_target(&pid) ? DirectFunctionCall1(pg_cancel_backend, Int32GetDatum(pid))
							 : BoolGetDatum(false);
}

static Datum terminate_session(PG_FUNCTION_ARGS)
{
	int pid = PG_GETARG_INT32(0);

	return find_target(&pid)
			   ? DirectFunctionCall2(pg_terminate_backend, Int32GetDatum(pid), PG_GETARG_DATUM(1))
			   : BoolGetDatum(false);
}

void process_ids_install(void)
{
	(void) builtin_replace("pg_cancel_backend", cancel_session);
	(void) builtin_replace("pg_terminate_backend", terminate_session);
}
