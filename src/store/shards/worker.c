/*
 * worker.c - the shard worker's main loop, and what only the first shard's worker does.
 */
#include "postgres.h"

#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/proc.h"

#include "base/log_limit.h"
#include "store/client/request.h"
#include "store/shards/admin.h"
#include "store/shards/directory.h"
#include "store/shards/rules/moves.h"
#include "store/shards/worker.h"
#include "store/shared/clock.h"
#include "store/shared/workers.h"

#define ERROR_RETRY_MS 500
#define URGENT_POLL_MS 100
/* A failover makes a duty fail for a moment, which is not worth reporting. */
#define TROUBLE_AFTER_MS 3000
#define TROUBLE_MAX 512
#define REPLACEMENT_CHECK_MS 10000

/* ---------------------------------------------------------------- every shard */

/*
 * N14: the nodes of a replaced cluster must stay down.  If they come back anyway, this limits how long they serve old keys.  It asks
 * one other shard at a time, and only briefly, because the other duties wait meanwhile.
 */
static long detach_if_replaced(ShardState *state, const struct shard_member *self)
{
	static uint64 due_ms = 0;
	static uint32 turn = 0;
	const struct shard_directory *directory = state->directory;
	const struct shard_member *listed = NULL;
	ShardCall call;
	ShardRow row;

	if (directory->n_members == 1 || clock_ms() < due_ms)
		return SHARD_IDLE_MS;
	due_ms = clock_ms() + REPLACEMENT_CHECK_MS;
	row = shard_row_read(SHARD_SELF, NULL);
	call = shard_rows_call(
		&directory->members[shard_is_first(state) ? 1 + turn++ % (directory->n_members - 1) : 0],
		SHARD_DIRECTORY);
	call.deadline = clock_ms() + (uint64) paxoskv_election_timeout;
	if (shard_try_call(&call))
		directory = shard_directory_decode(
			shard_rows_find(shard_rows_result(&call.reply).rows, SHARD_DIRECTORY).value);
	if (directory != NULL && directory->version >= state->directory->version)
		listed = shard_directory_member(directory, self->name);
	if (listed != NULL && strcmp(listed->cluster_id, state->self.cluster_id) != 0)
	{
		ereport(
			LOG,
			(errmsg(
				"paxoskv is detaching this cluster, because the one at %s has replaced it as shard \"%s\"",
				listed->addresses, self->name)));
		shard_detach(&(struct shard_member){self->name, self->addresses, state->self.cluster_id, false}, row);
	}
	return SHARD_IDLE_MS;
}

/* ---------------------------------------------------------------- the first shard */

/* Copies the directory and the policy to each shard that this worker has not yet seen with their current revisions. */
static long distribute(ShardState *state, const struct shard_member *self)
{
	static struct
	{
		uint64 version;
		uint64 policy;
	} synced[SHARDS_MAX];
	uint64 policy = shard_row_read(POLICY_VERSION_KEY, NULL).revision;
	const ShardCall *failure = NULL;

	for (uint32 i = 1; shard_is_first(state) && i < state->directory->n_members; i++)
	{
		const ShardCall *failed;

		if (synced[i].version == state->directory->version && synced[i].policy == policy)
			continue;
		if ((failed = directory_try_sync(self, &state->directory->members[i])) != NULL)
			failure = failed;
		else
		{
			synced[i].version = state->directory->version;
			synced[i].policy = policy;
		}
	}
	if (failure != NULL)
		shard_raise_failure(failure);
	return SHARD_IDLE_MS;
}

/* N14.  A shard without ranges gets no new intents or records.  It may still be dropping the copy of a canceled move. */
static bool is_drained(const struct shard_member *shard)
{
	List *rows = shard_fetch_rows(shard, SHARD_MOVE " " SHARD_INTENT " " SHARD_RECORD).rows;
	ShardRow row = shard_rows_find(rows, SHARD_MOVE);
	struct shard_move move = shard_move_decode(row.value);

	return !shard_move_has_copy(&move) && list_length(rows) == (row.revision != 0 ? 1 : 0);
}

static long remove_vacant_shards(ShardState *state, const struct shard_member *self)
{
	for (uint32 i = 1; shard_is_first(state) && i < state->directory->n_members; i++)
	{
		const struct shard_member *shard = &state->directory->members[i];
		DirectoryEdit edit;

		if (!shard->is_leaving || !shard_directory_is_vacant(state->directory, shard->name))
			continue;
		edit = directory_fetch(self);
		if (edit.directory->version != state->directory->version || !is_drained(shard))
			continue;
		shard_directory_remove(edit.directory, shard->name);
		edit.absent_row = SHARD_HOLD_MOVES; /* N18 */
		if (directory_store(&edit))
			directory_sync(self, shard);
	}
	return SHARD_IDLE_MS;
}

/* Measuring a large store takes minutes, and clients cannot wait that long for these.  An error ends this round of rebalancing. */
static void run_urgent_duties(void)
{
	static uint64 due_ms = 0;
	const struct shard_member *self;
	ShardState *state;

	if (clock_ms() < due_ms)
		return;
	state = shard_require_state();
	self = shard_directory_member(state->directory, state->self.name);
	(void) shard_expire_rows(state, self);
	(void) shard_settle_intents(state, self);
	(void) distribute(state, self);
	due_ms = clock_ms() + URGENT_POLL_MS;
}

/* A new leader counts the interval from its own start. */
static long rebalance_if_due(ShardState *state, const struct shard_member *self)
{
	static uint64 last_ms = 0;

	if (last_ms == 0 || !shard_is_first(state) || state->directory->rebalance_ms == 0 ||
		state->directory->plan.number != 0)
		last_ms = clock_ms();
	else if (clock_ms() >= last_ms + state->directory->rebalance_ms)
	{
		last_ms = clock_ms();
		(void) shard_declare_balance(run_urgent_duties);
		last_ms = clock_ms(); /* measuring may have taken longer than the interval */
	}
	return SHARD_IDLE_MS;
}

/* ---------------------------------------------------------------- duties */

typedef struct Duty
{
	const char *activity;
	long (*run)(ShardState *state, const struct shard_member *self);
	bool (*is_stuck)(void); /* optional: whether its last error still stands, even if its runs succeed */
	uint64 due_ms;
	uint64 failing_since_ms; /* 0 if its last run succeeded */
	uint64 yields_until_ms;  /* after a failure, it gives way to a busy duty until then */
	bool is_busy;            /* its last run has left more to do at once */
	char error[TROUBLE_MAX];
	struct log_limit errors;
} Duty;

static long report_trouble(ShardState *state, const struct shard_member *self);

static Duty duties[] = {
	{.activity = "checking whether this shard was replaced", .run = detach_if_replaced},
	{.activity = "deleting expired pauses and holds", .run = shard_expire_rows},
	{.activity = "settling transactions across shards", .run = shard_settle_intents},
	{.activity = "copying the directory to other shards", .run = distribute},
	{.activity = "moving a range", .run = shard_move, .is_stuck = shard_move_is_stuck},
	{.activity = "canceling a move", .run = shard_cancel_stalled_move},
	{.activity = "deleting commit records", .run = shard_forget_records},
	{.activity = "removing a shard", .run = remove_vacant_shards},
	{.activity = "rebalancing shards", .run = rebalance_if_due},
	{.activity = "recording its own errors", .run = report_trouble},
};

static bool is_in_trouble(const Duty *duty)
{
	return (duty->failing_since_ms != 0 && clock_ms() >= duty->failing_since_ms + TROUBLE_AFTER_MS) ||
		   (duty->is_stuck != NULL && duty->is_stuck());
}

/* The error is kept in a row, so that the views show it on every node.  It is written once, however its text varies. */
static long report_trouble(ShardState *state, const struct shard_member *self)
{
	ShardRow row = shard_row_read(SHARD_TROUBLE, NULL);
	struct operation operation = shard_row_operation(OPERATION_DELETE, SHARD_TROUBLE);

	for (const Duty *duty = duties; duty < duties + lengthof(duties); duty++)
	{
		const char *prefix = psprintf("Error while %s: ", duty->activity);

		if (!is_in_trouble(duty))
			continue;
		if (strncmp(row.value.data, prefix, strlen(prefix)) == 0)
			return SHARD_IDLE_MS;
		operation = shard_row_put(SHARD_TROUBLE, shard_text_of(psprintf("%s%s", prefix, duty->error)));
	}
	if (operation_type(&operation)->stores || row.revision != 0)
		(void) shard_submit(self, &operation, 1);
	return SHARD_IDLE_MS;
}

static void note_error(Duty *duty, const ErrorData *error)
{
	const char *text = psprintf("%s.%s%s", error->message, error->detail != NULL ? " " : "",
								error->detail != NULL ? error->detail : "");

	strlcpy(duty->error, text, pg_mbcliplen(text, (int) strlen(text), TROUBLE_MAX - 1) + 1);
	if (duty->failing_since_ms == 0)
		duty->failing_since_ms = clock_ms();
	duty->due_ms = clock_ms() + ERROR_RETRY_MS;
	if (log_limit_pass(&duty->errors, clock_ms(), NULL))
		ereport(LOG, (errcode(error->sqlerrcode),
					  errmsg("paxoskv failed while %s, and will retry: %s", duty->activity, error->message),
					  error->detail != NULL ? errdetail_internal("%s", error->detail) : 0));
}

/* A shard that is detached or removed does nothing, and contacts nobody. */
static void run_in_transaction(void *argument)
{
	Duty *duty = argument;
	const struct shard_member *self = NULL;
	ShardState *state;
	long pause_ms = SHARD_IDLE_MS;

	worker_begin_transaction(duty->activity);
	if ((state = shard_state()) != NULL && shard_is_attached(state))
		self = shard_directory_member(state->directory, state->self.name);
	if (self != NULL)
		pause_ms = duty->run(state, self);
	worker_end_transaction();
	duty->due_ms = clock_ms() + (uint64) pause_ms;
	duty->failing_since_ms = duty->yields_until_ms = 0;
	duty->is_busy = pause_ms == 0;
}

static void run_duty(Duty *duty)
{
	uint64 begun_ms = clock_ms();
	ErrorData *error = worker_try(run_in_transaction, duty);

	if (error == NULL)
		return;
	note_error(duty, error);
	duty->yields_until_ms = clock_ms() + 2 * (clock_ms() - begun_ms);
	duty->is_busy = false;
}

/* ---------------------------------------------------------------- the main loop */

static bool is_leader(void)
{
	bool leads;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	leads = strcmp(paxos_shared->status.role, "leader") == 0;
	LWLockRelease(paxos_shared->status_lock);
	return leads;
}

/* Each call to a silent shard takes seconds, which would leave almost no time for a move between two others. */
static bool must_yield(const Duty *duty)
{
	for (const Duty *other = duties; other < duties + lengthof(duties); other++)
		if (other->is_busy)
			return clock_ms() < duty->yields_until_ms;
	return false;
}

/* Returns the milliseconds until the next duty is due.  A new directory makes all of them due that are not failing. */
static long run_due_duties(void)
{
	static uint64 seen_layout = 0;
	uint64 layout = pg_atomic_read_u64(&paxos_shared->shards.layout);
	uint64 next_ms = PG_UINT64_MAX;

	for (Duty *duty = duties; duty < duties + lengthof(duties); duty++)
	{
		if ((clock_ms() >= duty->due_ms && !must_yield(duty)) ||
			(layout != seen_layout && duty->failing_since_ms == 0))
			run_duty(duty);
		next_ms = Min(next_ms, duty->due_ms);
	}
	seen_layout = layout;
	return layout != pg_atomic_read_u64(&paxos_shared->shards.layout) ? 0 : request_time_left(next_ms);
}

static void detach(int code, Datum argument)
{
	pg_atomic_write_u32(&paxos_shared->shards.worker, 0);
	shmem_wake_consensus();
}

static void attach(Datum argument)
{
	uint32 none = 0;

	if (!pg_atomic_compare_exchange_u32(&paxos_shared->shards.worker, &none, (uint32) compat_my_procno() + 1))
		proc_exit(0);
	before_shmem_exit(detach, (Datum) 0);
}

static long take_turn(void *state, bool has_new_settings)
{
	if (shards_use() == SHARDS_ABSENT)
		return WORKER_DONE;
	return is_leader() ? run_due_duties() : SHARD_IDLE_MS;
}

void paxoskv_shard_main(Datum arg)
{
	worker_start(attach);
	worker_loop(take_turn, NULL);
}
