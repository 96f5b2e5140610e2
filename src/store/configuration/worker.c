/*
 * worker.c - the background worker that checks a proposed configuration, installs the latest version on this node, and makes trial starts.
 *
 * The consensus worker launches it whenever the log has written one of those rows, and after each reload, because a configuration manager may
 * have overwritten the files.  It reports through that worker's State messages, because a standby can write nothing.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/snapmgr.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "store/client/request.h"
#include "store/configuration/document.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define POLL_US 20000
/* If the tables are still behind then, the consensus worker launches this one again later. */
#define CATCH_UP_MS 10000

typedef struct Job
{
	ConfigurationBoard board; /* a copy, in which the results are collected */
	bool has_caught_up;
	Document *latest;
	Document *proposal;
	List *changed;   /* the settings that the proposal would change */
	bool is_restore; /* the proposal equals an earlier version than the latest */
	bool needs_reload;
} Job;

/* CF8: without a primary, the tables may never catch up. */
static void read_documents(void *argument)
{
	Job *job = argument;
	struct restore_order restore = job->board.restore;
	List *versions;
	ListCell *cell;

	request_check_not_restoring();
	if (!(job->has_caught_up = store_applied_slot() >= job->board.slot || restore.version != 0))
		return;
	versions = documents_read(&job->proposal);
	job->latest = versions != NIL ? llast(versions) : NULL;
	foreach (cell, versions)
	{
		Document *earlier = lfirst(cell);

		job->is_restore |= job->proposal != NULL && earlier != llast(versions) &&
						   documents_are_equal(earlier, job->proposal);
		if (earlier->version != restore.version || job->latest->version > restore.replaces)
			continue;
		earlier->version = restore.replaces;
		earlier->is_provisional = true;
		job->latest = earlier;
	}
}

static void install(void *argument)
{
	Job *job = argument;

	job->needs_reload = files_install(job->latest);
	job->board.overrides_rules = files_override_rules();
	if (files_read()->is_provisional)
		ereport(ERROR, (errmsg("it keeps an earlier version, until \"paxosctl config-restore\" is repeated "
							   "and the cluster can record that")));
}

static void check_restart(void *argument)
{
	files_check_restart();
}

static void check_change(void *argument)
{
	Job *job = argument;
	const Document *installed = files_read();
	ListCell *cell;

	/* CF8: any other change is made from the version that has been undone, and would bring that back. */
	if (installed->is_provisional && !job->is_restore && !job->proposal->is_forced &&
		!documents_are_equal(installed, job->proposal))
		ereport(ERROR, (errmsg("a restore has not been recorded yet, so first repeat \"paxosctl "
							   "config-restore\"" FORCEABLE)));
	job->changed = settings_changed(job->proposal->settings, installed->settings);
	foreach (cell, job->changed)
		if (trial_find_override(job->proposal->settings, setting_name(lfirst(cell))) != NULL)
			configuration_add_name(job->board.ineffective, setting_name(lfirst(cell)));
	files_check(job->proposal, !job->proposal->is_forced);
}

static void check_without_overrides(void *argument)
{
	(void) trial_check_settings(((Job *) argument)->proposal->settings, TRIAL_WITHOUT_OVERRIDES);
}

typedef struct Step
{
	void (*work)(void *job);
	Job *job;
} Step;

static void run_in_transaction(void *argument)
{
	const Step *step = argument;
	MemoryContext caller = CurrentMemoryContext;

	worker_begin_transaction("applying the shared configuration");
	PushActiveSnapshot(GetTransactionSnapshot());
	MemoryContextSwitchTo(caller);
	step->work(step->job);
	PopActiveSnapshot();
	worker_end_transaction();
}

/*
 * Returns the message of an error, or "".  A conflict with recovery or a cancel request is no verdict, and ends the worker.  A disk that is too
 * full for the trial must not keep a primary from handing over.
 */
static const char *try_step(void (*work)(void *job), Job *job)
{
	ErrorData *error = worker_try(run_in_transaction, &(Step){work, job});

	if (error != NULL && (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK ||
						  error->sqlerrcode == ERRCODE_QUERY_CANCELED))
		ReThrowError(error);
	return error == NULL || (work == check_restart && error->sqlerrcode == ERRCODE_DISK_FULL)
			   ? ""
			   : error->message;
}

static void install_latest(Job *job)
{
	const char *problem = try_step(install, job);

	if (problem[0] != '\0')
		ereport(WARNING, (errcode(ERRCODE_CONFIG_FILE_ERROR),
						  errmsg("paxoskv could not apply version %llu of the shared configuration: %s",
								 (unsigned long long) job->latest->version, problem)));
	else if (job->needs_reload)
		ereport(LOG, (errmsg("paxoskv has written version " UINT64_FORMAT " of the shared configuration",
							 job->latest->version)));
	/* The reload launches this worker again.  Waiting for that ensures that a node which reports a version also reports its effects. */
	if (problem[0] == '\0' && !job->needs_reload)
		job->board.version = job->latest->version;
	strlcpy(job->board.problem, problem, sizeof(job->board.problem));
}

static const char *judge_proposal(Job *job)
{
	const char *refusal = try_step(job->proposal->is_restart ? check_restart : check_change, job);

	if (refusal[0] != '\0' || job->changed == NIL || job->proposal->is_forced)
		return refusal;
	refusal = try_step(check_without_overrides, job);
	return refusal[0] != '\0' ? psprintf("without its own overrides" FORCEABLE ", %s", refusal) : "";
}

/* U57 */
static bool is_delayed(void)
{
	return (pg_atomic_read_u32(&paxos_shared->state.vitals.physical) & VITAL_DELAYS) != 0;
}

/* Returns false if the tables are still behind at the deadline.  A delayed replica goes on without them, and remains due for another run. */
static bool await_documents(Job *job)
{
	uint64 deadline = clock_ms() + CATCH_UP_MS;

	for (;; pg_usleep(POLL_US))
	{
		CHECK_FOR_INTERRUPTS();
		job->board = configuration_board_read();
		if (shmem_is_witness((uint32) paxoskv_node_id) ||
			(job->board.slot == 0 && job->board.restore.version == 0))
			return true;
		run_in_transaction(&(Step){read_documents, job});
		if (!job->has_caught_up && is_delayed())
		{
			job->board.n_wanted = job->board.n_done;
			return true;
		}
		if (job->has_caught_up || request_time_left(deadline) == 0)
			return job->has_caught_up;
	}
}

static void publish(const ConfigurationBoard *results)
{
	ConfigurationBoard *board = &paxos_shared->state.configuration;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	board->n_done = results->n_wanted;
	board->version = results->version;
	board->overrides_rules = results->overrides_rules;
	board->checked = results->checked;
	strlcpy(board->refusal, results->refusal, sizeof(board->refusal));
	strlcpy(board->problem, results->problem, sizeof(board->problem));
	strlcpy(board->ineffective, results->ineffective, sizeof(board->ineffective));
	strlcpy(board->start_problem, results->start_problem, sizeof(board->start_problem));
	if (board->restore.version == results->restore.version)
		board->restore.version = 0;
	LWLockRelease(paxos_shared->status_lock);
	configuration_board_announce();
}

void paxoskv_configuration_main(Datum argument)
{
	Document restart = {.is_restart = true};
	Job job = {0};
	ConfigurationBoard *board = &job.board;

	worker_start(NULL);
	if (!await_documents(&job))
		return;
	if (job.latest != NULL)
		install_latest(&job);
	if (board->trial_wanted > board->n_done)
		strlcpy(board->start_problem, try_step(check_restart, &job), sizeof(board->start_problem));
	/* CF6: a witness or a delayed replica cannot read a proposal, and takes each for that of a restart. */
	restart.revision = board->slot;
	if (shmem_is_witness((uint32) paxoskv_node_id) || (!job.has_caught_up && board->slot != 0))
		job.proposal = &restart;
	if (job.proposal != NULL && job.proposal->revision != board->checked)
	{
		board->ineffective[0] = '\0';
		strlcpy(board->refusal, judge_proposal(&job), sizeof(board->refusal));
		board->checked = job.proposal->revision;
	}
	publish(board);
}
