/*
 * worker.c - the background worker that checks a proposed configuration, and installs the latest version on this node.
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
	bool needs_reload;
} Job;

static void read_documents(void *argument)
{
	Job *job = argument;
	List *versions;

	request_check_not_restoring();
	if (!(job->has_caught_up = store_applied_slot() >= job->board.slot))
		return;
	versions = documents_read(&job->proposal);
	job->latest = versions != NIL ? llast(versions) : NULL;
}

static void install(void *argument)
{
	Job *job = argument;

	job->needs_reload = files_install(job->latest);
	job->board.overrides_rules = files_override_rules();
}

static void check_proposal(void *argument)
{
	files_check(((Job *) argument)->proposal);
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

/* Returns the message of an error, or "".  A conflict with recovery or a cancel request is no verdict, and ends the worker. */
static const char *try_step(void (*work)(void *job), Job *job)
{
	ErrorData *error = worker_try(run_in_transaction, &(Step){work, job});

	if (error != NULL && (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK ||
						  error->sqlerrcode == ERRCODE_QUERY_CANCELED))
		ReThrowError(error);
	return error != NULL ? error->message : "";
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
	LWLockRelease(paxos_shared->status_lock);
	configuration_board_announce();
}

void paxoskv_configuration_main(Datum argument)
{
	uint64 deadline = clock_ms() + CATCH_UP_MS;
	Job job = {0};

	worker_start(NULL);
	for (;; pg_usleep(POLL_US))
	{
		CHECK_FOR_INTERRUPTS();
		job.board = configuration_board_read();
		run_in_transaction(&(Step){read_documents, &job});
		if (job.has_caught_up)
			break;
		if (request_time_left(deadline) == 0)
			return;
	}
	if (job.latest != NULL)
		install_latest(&job);
	if (job.proposal != NULL && job.proposal->revision != job.board.checked)
	{
		strlcpy(job.board.refusal, try_step(check_proposal, &job), sizeof(job.board.refusal));
		job.board.checked = job.proposal->revision;
	}
	publish(&job.board);
}
