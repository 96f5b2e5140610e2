/*
 * shared_configuration.c - the consensus worker's part in the shared configuration: it launches the worker that applies that, passes on what
 * the nodes have to tell each other, and carries out an order to restart.
 *
 * A standby does not apply the log, so it learns from the other nodes' State messages that its tables will have a new version.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/physical_files.h"
#include "store/consensus/consensus.h"
#include "store/shared/restart.h"
#include "store/shared/restart_drain.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

#define RETRY_MIN_MS 1000
#define RETRY_MAX_MS 60000
/* A shutdown waits for the archive command and for logical WAL senders, which can hang. */
#define SHUTDOWN_LIMIT_S 300

void shared_configuration_describe(const ConsensusWorker *consensus, struct configuration_report *report)
{
	ConfigurationBoard board = configuration_board_read();

	report->slot = board.slot;
	report->version = board.version;
	report->checked = board.checked;
	report->started_at = PgStartTime;
	/* CF7: a report without a port counts as no answer.  The shutdown can outlast the lock. */
	report->port = restart_is_draining() ? 0 : (uint32) PostPortNumber;
	strlcpy(report->refusal, board.refusal, sizeof(report->refusal));
	strlcpy(report->problem, board.problem, sizeof(report->problem));
	strlcpy(report->ineffective, board.ineffective, sizeof(report->ineffective));
	strlcpy(report->start_problem, board.start_problem, sizeof(report->start_problem));
	if (board.overrides_rules)
		configuration_add_name(report->overridden, "pg_hba.conf");
	/*
	 * If the promotion for which it was restarted does not come, another restart lets it accept connections again.  The name
	 * "hot_standby" replaces the list, which might have no room for another.
	 */
	if (paxoskv_physical && !EnableHotStandby && RecoveryInProgress())
	{
		strlcpy(report->pending, "hot_standby", sizeof(report->pending));
		report->only_lowers = false;
	}
	if (consensus->now_ms < board.order_until_ms)
	{
		report->order = board.order;
		report->restore = board.restore_order;
	}
}

/* The order names one run of the server, so it cannot take effect twice. */
static void follow_order(struct restart_order order)
{
	int file;

	if (restart_is_draining() || order.node_id != (uint32) paxoskv_node_id || order.started_at != PgStartTime)
		return;
	if (order.lowers && paxoskv_physical &&
		(file = BasicOpenFile(LOWER_SIGNAL_FILE, O_WRONLY | O_CREAT)) >= 0)
		(void) close(file);
	ereport(LOG, (errmsg("paxoskv is restarting the server at an administrator's request")));
	restart_drain_begin();
}

static void restart_when_drained(void)
{
	static bool is_requested = false;

	if (is_requested || !restart_is_draining() || !restart_drain_is_done())
		return;
	is_requested = true;
	restart_request(SIGINT, SHUTDOWN_LIMIT_S);
}

void shared_configuration_heard(const struct configuration_report *report)
{
	if (report->slot != 0)
		configuration_board_note(report->slot, false);
	if (report->restore.version != 0)
		configuration_board_request_restore(report->restore);
	follow_order(report->order);
}

/*
 * A node that is about to be cloned may have another system's tables, or none.  One that has read a version since its start has the right
 * ones.  A restore cannot wait for a stream, and a witness reads no version.
 */
static bool has_tables(const ConfigurationBoard *board)
{
	if (RecoveryInProgress())
		return HotStandbyActive() && (board->version != 0 || board->restore.version != 0 ||
									  shmem_is_witness((uint32) paxoskv_node_id) ||
									  (pg_atomic_read_u32(&paxos_shared->state.vitals.physical) &
									   (VITAL_STREAMS | VITAL_DELAYS)) != 0);
	return paxos_shared->report.database == DATABASE_READY &&
		   pg_atomic_read_u32(&paxos_shared->backup.lacks_state) == 0;
}

/* The handle of a worker that has published its results may not show yet that it has exited, but it no longer touches any file. */
void shared_configuration_step(const ConsensusWorker *consensus)
{
	static BackgroundWorkerHandle *worker = NULL;
	static uint64 launched_for = 0;
	static uint64 pause_ms = 0;
	static uint64 retry_ms = 0;
	ConfigurationBoard board = configuration_board_read();
	MemoryContext caller;
	pid_t pid;

	if (consensus->now_ms < board.order_until_ms)
		follow_order(board.order);
	restart_when_drained();
	if (board.n_done == board.n_wanted || (board.n_wanted == launched_for && consensus->now_ms < retry_ms) ||
		!has_tables(&board) || ending_is_asked())
		return;
	if (worker != NULL && board.n_done < launched_for && GetBackgroundWorkerPid(worker, &pid) != BGWH_STOPPED)
		return;
	pause_ms = board.n_wanted == launched_for ? Min(2 * pause_ms, RETRY_MAX_MS) : RETRY_MIN_MS;
	retry_ms = consensus->now_ms + pause_ms;
	launched_for = board.n_wanted;
	if (worker != NULL)
		pfree(worker);
	caller = MemoryContextSwitchTo(TopMemoryContext);
	worker = worker_launch_job(CONFIGURATION_WORKER, 0);
	MemoryContextSwitchTo(caller);
	if (worker == NULL)
		ereport(LOG, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					  errmsg("paxoskv could not start the configuration worker"), errhint_worker_slots()));
}
