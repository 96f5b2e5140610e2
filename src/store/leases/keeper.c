/*
 * keeper.c - the lease keeper: it keeps the leases of this node's connections alive and ends those whose connection is gone,
 * and on the leader's node it ends those that have run out.  There it also expires keys, and trims their history.
 *
 * It knows all leases, from the table at first and from the ring of changes then.  Whatever it submits takes effect only if the
 * leases are as it knows them (command/leases.h).  The first lease wakes it.  From then on it has a turn ten times a
 * second, and when a connection here lets go of one; a wake for each sign of life would cost more than all else.  A turn looks at
 * all leases only where the node leads, or its connections have some.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg_compat.h"
#include "base/log_limit.h"
#include "store/catalog/policy_rows.h"
#include "store/client/command.h"
#include "store/features/features.h"
#include "store/leases/commands.h"
#include "store/leases/expiry.h"
#include "store/leases/history_trim.h"
#include "store/leases/old_requests.h"
#include "store/leases/holds.h"
#include "store/leases/keeper_cache.h"
#include "store/leases/lease.h"
#include "store/leases/wait.h"
#include "store/shards/state/state.h"
#include "store/shared/clock.h"
#include "store/shared/expiry_board.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define DATABASE_POLL_MS 250
/* How often it looks at least; DISCARD ALL wakes nobody. */
#define BUSY_MS 100
#define IDLE_MS 1000
/* Changes come in crowds: one that it wakes for is looked at at once, the next ones together. */
#define COLLECT_US 2000
/* In election timeouts; a lease of a connection lasts 10. */
#define RENEW_AFTER 3
#define CUT_OFF_AFTER 8
/* So many leases are ended in one command, and none more once it has so many bytes: the last one may add 2.5 MB. */
#define BATCH 100
#define BATCH_BYTES (1u << 20)
/* K1: the clock takes a step this often, also while the keeper waits.  Keys with a TTL need finer marks. */
#define PULSE_MS (LEASE_STEP_MAX_MS / 2)
#define MARK_PULSE_MS 100
#define PULSE_MARKS 16
/*
 * K17: how many small rows a command of cleanup may delete.  The least delays other writes by a few milliseconds.  If these make the turns
 * long, cleanup keeps its rate by deleting more in each.
 */
#define CLEANUP_ROWS_MIN 1000
#define CLEANUP_ROWS_MAX 10000
#define CLEANUP_ROWS_PER_MS 10

typedef struct LeaseWorker
{
	KnownLeases known;
	struct lease_clock clock;
	uint64 start_ms;   /* boot_clock_ms() when this process started, */
	uint64 start_slot; /* and the chosen slot at that time */
	uint64 turn_ms;    /* boot_clock_ms() of the last turn */
	uint64 asked_ms;   /* when it asked to keep this node's connections alive; 0: it has its answer */
	uint64 chosen_ms;  /* the last such time whose command was chosen */
	uint64 cut_off_ms; /* what "renewed" was when the holders were ended */
	uint64 swept_ms;   /* turn_ms of the last sweep of the holds */
	uint64 sampled_ms;
	uint64 sampled_slot; /* the applied slot at that time */
	uint64 old_slot;     /* the sample before that one */
	uint64 turn_took_ms; /* the last one, without the pause that followed */
	bool leads;          /* in this turn, with a majority */
	bool has_holders;
	bool has_long; /* in this turn, where it leads */
	bool has_more; /* to end than one command does */
	bool has_ended_restored_keys;
	struct log_limit errors;
} LeaseWorker;

/* ---------------------------------------------------------------- time */

/* The clock as it has gone on since the last turn began.  A timer advances it, so a long turn differs from a pause of the process. */
static struct
{
	TimeoutId timer;
	struct lease_clock clock;
	bool leads;
	uint32 generation; /* of the expiry board, before the first of these marks */
	int n_marks;
	struct lease_mark marks[PULSE_MARKS];
} pulse;

/* K12: without these marks, a TTL would begin only with the next turn. */
static void handle_pulse(void)
{
	uint64 applied = client_applied_revision();

	lease_turn(&pulse.clock, clock_ms(),
			   pulse.leads && pg_atomic_read_u32(&paxos_shared->admission) != ADMIT_NO_QUORUM);
	if (pulse.n_marks < PULSE_MARKS)
		pulse.marks[pulse.n_marks++] = (struct lease_mark){applied, pulse.clock.time_ms};
}

static void advance_clock(LeaseWorker *worker)
{
	int every_ms = expiry_board_is_in_use() ? MARK_PULSE_MS : PULSE_MS;
	int n_marks;

	disable_timeout(pulse.timer, false);
	n_marks = pulse.generation == expiry_board_generation() ? pulse.n_marks : 0;
	pulse.n_marks = 0;
	pulse.generation = expiry_board_generation();
	for (int i = 0; i < n_marks; i++)
		expiry_add_mark(pulse.marks[i]);
	pulse.clock.tick_revision = worker->clock.tick_revision;
	pulse.clock.ticked_ms = worker->clock.ticked_ms;
	lease_turn(&pulse.clock, clock_ms(), worker->leads);
	worker->clock = pulse.clock;
	pulse.leads = worker->leads;
	enable_timeout_every(pulse.timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), every_ms), every_ms);
}

/* ---------------------------------------------------------------- connections of this node */

static uint64 renewed_ms(const LeaseWorker *worker)
{
	return Max(known_node(&worker->known, (uint32) paxoskv_node_id).clock_ms, worker->chosen_ms);
}

/*
 * Others may soon have what the connections here hold, or have it already.  So this comes before it is known what has become
 * of the leases.
 */
static void end_cut_off(LeaseWorker *worker)
{
	uint64 now = boot_clock_ms();
	uint64 limit = CUT_OFF_AFTER * (uint64) paxoskv_election_timeout;
	uint64 renewed = renewed_ms(worker);
	bool paused = worker->turn_ms != 0 && now - worker->turn_ms > limit;
	int n;

	worker->turn_ms = now;
	if (!paused && (!worker->has_holders || now < renewed + limit || worker->cut_off_ms == renewed))
		return;
	worker->cut_off_ms = renewed;
	n = lease_end_holders();
	if (n > 0)
		ereport(
			LOG,
			(errmsg("paxoskv is terminating %d connections whose leases could not be renewed", n),
			 errdetail("This node could not reach a majority, or was stalled, for %d election timeouts.",
					   CUT_OFF_AFTER),
			 errhint(
				 "Other clients may now hold their locks. The clients should reconnect to another node.")));
}

/* Runs between end_cut_off() and the next turn: a holder whose lease ended during a pause must be terminated first (K8). */
static void sweep_holds(LeaseWorker *worker)
{
	if (worker->turn_ms < worker->swept_ms + IDLE_MS)
		return;
	worker->swept_ms = worker->turn_ms;
	lease_sweep_holds(&worker->known);
}

static void renew_node(LeaseWorker *worker)
{
	LeaseChange change = {0};

	/* K8: the sessions of a deposed primary have ended, although its last turn may still have seen them. */
	if (paxoskv_physical && primary_active_term() == 0)
		return;
	if (!worker->has_holders ||
		boot_clock_ms() < renewed_ms(worker) + RENEW_AFTER * (uint64) paxoskv_election_timeout)
		return;
	worker->asked_ms = boot_clock_ms();
	lease_change_renew_node(&change);
	if (lease_change_submit(&change).verdict == SHARD_DONE)
		worker->chosen_ms = worker->asked_ms;
	worker->asked_ms = 0;
}

/* ---------------------------------------------------------------- ending */

/* Adds what ends it, if the table has it as it is known. */
static void add_end(LeaseChange *change, const LeaseWorker *worker, const KnownLease *known, bool run_out)
{
	char key[LEASE_KEY_MAX];
	Lease lease;

	if (!lease_find_named(known->name, &lease) || lease.revision != known->revision)
		return;
	lease_change_end(change, &lease, true);
	if (!run_out || known->node_id == 0)
		return;
	lease_node_key(key, known->node_id);
	lease_change_require(lease_change_add(change, OPERATION_CHECK, key), PRECONDITION_REVISION,
						 known_node(&worker->known, known->node_id).revision);
}

/* As many as one command holds.  False: another one of them has changed meanwhile, and none has ended. */
static bool end_leases(LeaseWorker *worker, KnownLease *const *leases, const bool *run_out, int n)
{
	LeaseChange change = {0};
	int i = 0;

	PushActiveSnapshot(GetLatestSnapshot());
	for (; i < n && (change.n == 0 || command_size(0, change.operations, change.n) < BATCH_BYTES); i++)
		add_end(&change, worker, leases[i], run_out[i]);
	worker->has_more |= i < n;
	PopActiveSnapshot();
	return change.n == 0 || lease_change_submit(&change).succeeded;
}

static bool leads(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	bool result;

	client_status(status);
	result = strcmp(status->role, "leader") == 0 && status->quorum;
	pfree(status);
	return result;
}

static bool has_run_out(LeaseWorker *worker, KnownLease *lease)
{
	uint64 revision = lease->revision;

	if (lease->node_id != 0)
		revision = Max(revision, known_node(&worker->known, lease->node_id).revision);
	lease_see(&worker->clock, &lease->life, revision);
	return lease_has_run_out(&worker->clock, &lease->life, lease->ttl_ms);
}

/* Returns the intents that are older than half an election timeout.  Their shards may be down, whereas newer ones are about to end. */
static struct shard_holdings lasting_intents(LeaseWorker *worker)
{
	struct shard_holdings lasting = {0};

	if (clock_ms() >= worker->sampled_ms + (uint64) paxoskv_election_timeout / 2)
	{
		worker->old_slot = worker->sampled_slot;
		worker->sampled_slot = pg_atomic_read_u64(&paxos_shared->applied_slot);
		worker->sampled_ms = clock_ms();
	}
	if (shards_use() == SHARDS_PRESENT && pg_atomic_read_u64(&paxos_shared->shards.intents) % 2 != 0)
		shard_intents_read(&lasting, NULL, worker->old_slot);
	return lasting;
}

/* N1: apply would refuse the end of such a lease, and with it the ends of all others in the same command. */
static bool is_held_by_intent(const LeaseWorker *worker, const KnownLease *lease,
							  const struct shard_holdings *intents)
{
	LeaseChange change = {0};

	if (intents->n_intents == 0)
		return false;
	PushActiveSnapshot(GetLatestSnapshot());
	add_end(&change, worker, lease, false);
	PopActiveSnapshot();
	for (uint32 i = 0; i < change.n; i++)
	{
		struct shard_span span = shard_span_of_operation(&change.operations[i]);

		if (shard_holds(intents, &span, false))
			return true;
	}
	return false;
}

/* K8: a restart has lost the holds, but the clients of relayed sessions may not have heard of it. */
static bool may_have_former_holder(const LeaseWorker *worker, const KnownLease *lease)
{
	return paxoskv_physical && lease->revision <= worker->start_slot &&
		   worker->turn_ms < worker->start_ms + lease->ttl_ms && !lease_has_holds(lease->name);
}

/* Those that have ended by now, up to BATCH, except those that the intents hold; notes whether connections here have any that live. */
static int find_ended(LeaseWorker *worker, const struct shard_holdings *intents, KnownLease **ended,
					  bool *run_out)
{
	HASH_SEQ_STATUS all;
	KnownLease *lease;
	bool has_own = false;
	bool has_holders = false;
	int n = 0;

	worker->leads = leads();
	advance_clock(worker);
	worker->has_long = false;
	if (!worker->leads && !worker->known.may_have_own)
		return 0;
	hash_seq_init(&all, worker->known.leases);
	while ((lease = hash_seq_search(&all)) != NULL)
	{
		bool is_here = lease->node_id == (uint32) paxoskv_node_id;
		bool is_held = is_here && lease_is_held(lease->name);
		bool is_given_up = is_here && !is_held && !may_have_former_holder(worker, lease);
		bool is_over = worker->leads && has_run_out(worker, lease);

		has_own |= is_here;
		has_holders |= is_held;
		worker->has_long |= lease_is_long(lease->ttl_ms);
		if (n == BATCH || !(is_over || is_given_up) || is_held_by_intent(worker, lease, intents))
			continue;
		run_out[n] = is_over;
		ended[n++] = lease;
	}
	/* Not before: after an error above, this node would neither renew its holders nor end them (K7, K8). */
	worker->known.may_have_own = has_own;
	worker->has_holders = has_holders;
	return n;
}

static void end_unless_held(LeaseWorker *worker, const struct shard_holdings *intents)
{
	KnownLease *ended[BATCH];
	bool run_out[BATCH];
	int n = find_ended(worker, intents, ended, run_out);
	bool done;

	if (n == 0)
		return;
	known_distrust(&worker->known);
	done = end_leases(worker, ended, run_out, n);
	worker->has_more = done && (worker->has_more || n == BATCH);
	if (done || n == 1)
		return;
	/* one by one, not for so long that this node's own ones are not kept alive meanwhile */
	for (int i = 0; i < n && boot_clock_ms() < worker->turn_ms + (uint64) paxoskv_election_timeout; i++)
		(void) end_leases(worker, &ended[i], &run_out[i], 1);
}

/* Free leases end first, in their own command, because even a new intent may never finish. */
static void end_those(LeaseWorker *worker)
{
	struct shard_holdings lasting = lasting_intents(worker);
	struct shard_holdings all = {0};

	if (shards_use() == SHARDS_PRESENT && pg_atomic_read_u64(&paxos_shared->shards.intents) % 2 != 0)
		shard_intents_read(&all, NULL, PG_UINT64_MAX);
	end_unless_held(worker, &all);
	if (all.n_intents > lasting.n_intents && !worker->has_more)
		end_unless_held(worker, &lasting);
}

/* K5: a dump leaves this to the new cluster, because only a command also corrects the usage of quotas. */
static void end_restored_keys(LeaseWorker *worker)
{
	LeaseChange change = {0};

	if (worker->has_ended_restored_keys)
		return;
	PushActiveSnapshot(GetLatestSnapshot());
	lease_change_end_restored_keys(&change);
	PopActiveSnapshot();
	if (change.n == 0)
		worker->has_ended_restored_keys = true;
	else
		worker->has_more |= lease_change_submit(&change).succeeded;
}

/* ---------------------------------------------------------------- turns */

static void tick(LeaseWorker *worker)
{
	bool was_foreign = worker->known.tick.revision != worker->clock.tick_revision;
	uint64 keys_for_ms = expiry_has_keys_for_ms();
	uint64 histories_for_ms = history_is_kept_for_ms();
	Marks marks;

	keys_for_ms = Max(keys_for_ms, histories_for_ms);
	if ((worker->has_long || worker->known.tick.revision != 0 || keys_for_ms > 0) &&
		cluster_clock_tick(&worker->known, &worker->clock, keys_for_ms, &marks))
		expiry_credit(marks, was_foreign);
}

/* H12: after paxos_recover(), watchers wait until there is a new revision. */
static void reach_line_start(uint64 applied)
{
	struct operation nothing = policy_operation(OPERATION_DELETE, "no such key", NULL);

	if (watch_ring() != NULL && applied < pg_atomic_read_u64(&watch_ring()->line_start))
		(void) command_submit_here(&(Command){.operations = &nothing, .n_operations = 1});
}

static void do_turn(void *state)
{
	LeaseWorker *worker = state;
	uint64 applied = client_applied_revision(); /* K1: before the turn reads the clock */
	int64 budget =
		Min(Max(CLEANUP_ROWS_PER_MS * (int64) worker->turn_took_ms, CLEANUP_ROWS_MIN), CLEANUP_ROWS_MAX);

	worker->has_more = false;
	worker_begin_transaction("maintaining leases");
	known_follow(&worker->known);
	renew_node(worker);
	end_those(worker);
	expiry_mark((struct lease_mark){applied, worker->clock.time_ms}, worker->leads);
	if (worker->leads)
	{
		tick(worker);
		raise_cluster_version_after_upgrade();
		reach_line_start(applied);
		old_requests_declare(applied);
		end_restored_keys(worker);
		worker->has_more |= expiry_delete_keys(budget);
		worker->has_more |= history_trim(budget);
	}
	worker_end_transaction();
}

/* What can't be done now, mostly for want of a majority, is tried again at the next turn. */
static void try_turn(LeaseWorker *worker)
{
	ErrorData *error = worker_try(do_turn, worker);

	pg_atomic_write_u32(&paxos_shared->keeper_fails, error != NULL);
	if (error == NULL)
		return;
	/* somebody may have locked the table here, which is no reason to end connections */
	if (worker->asked_ms != 0 && error->sqlerrcode == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN &&
		command_will_be_applied())
		worker->chosen_ms = worker->asked_ms;
	worker->asked_ms = 0;
	if (log_limit_pass(&worker->errors, clock_ms(), NULL))
		ereport(LOG, (errcode(error->sqlerrcode),
					  errmsg("paxoskv could not maintain leases and will retry: %s", error->message)));
}

/* Before there are tables and a cluster there are no leases. */
static void wait_for_database(Datum argument)
{
	for (;;)
	{
		bool ready;

		LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
		ready = paxos_shared->member && paxos_shared->report.database == DATABASE_READY;
		LWLockRelease(paxos_shared->status_lock);
		if (ready)
			return;
		lease_nap(DATABASE_POLL_MS);
	}
}

static bool is_busy(const LeaseWorker *worker)
{
	return hash_get_num_entries(worker->known.leases) > 0 || expiry_board_is_in_use() ||
		   (worker->leads && history_is_kept());
}

/* A cancel is for statements.  In a turn it ends what is under way, as lock_timeout does, and here nothing. */
static void wait_for_next(const LeaseWorker *worker, LeaseWait *wait, uint64 begun_ms)
{
	uint64 pause = worker->has_more ? 0 : is_busy(worker) ? BUSY_MS : IDLE_MS;

	HOLD_CANCEL_INTERRUPTS();
	lease_wait(wait, clock_ms() + pause);
	lease_wait_end(wait);
	/*
	 * On a removed node, a turn fails immediately and the wait returns immediately.  Space such turns BUSY_MS apart.  A slow
	 * failure gets no extra pause, which would delay the termination of lock holders (K8).
	 */
	for (uint64 now = clock_ms();
		 pg_atomic_read_u32(&paxos_shared->keeper_fails) != 0 && now < begun_ms + BUSY_MS; now = clock_ms())
		lease_nap(begun_ms + BUSY_MS - now);
	RESUME_CANCEL_INTERRUPTS();
}

/* The turn does its own waiting, because it has to watch the leases from before it reads them. */
static long take_turn(void *state, bool has_new_settings)
{
	LeaseWorker *worker = state;
	uint64 begun_ms = clock_ms();
	LeaseWait wait;

	/* The command that ends a lease with many keys may be larger than what clients may submit. */
	paxoskv_max_command_size = Max(paxoskv_max_command_size, 4 * 1024 * 1024);
	lease_wait_begin(&wait, is_busy(worker) ? LEASES_LET_GO : "");
	end_cut_off(worker);
	sweep_holds(worker);
	try_turn(worker);
	worker->turn_took_ms = clock_ms() - begun_ms;
	/* On a node that is cut off, each of the two waits for an election timeout, and K8 has no room for both. */
	end_cut_off(worker);
	vitals_measure();
	pg_usleep(COLLECT_US);
	wait_for_next(worker, &wait, begun_ms);
	return 0;
}

void paxoskv_lease_main(Datum arg)
{
	LeaseWorker worker = {0};

	worker_start(wait_for_database);
	/* K8: the keeper must not wait long for an intent, because it renews no leases meanwhile. */
	command_retry_limit_ms = 2 * BUSY_MS;
	worker.start_ms = boot_clock_ms();
	worker.start_slot = pg_atomic_read_u64(&paxos_shared->chosen_slot);
	pulse.timer = RegisterTimeout(USER_TIMEOUT, handle_pulse);
	known_create(&worker.known);
	lease_keeper_announce();
	worker_loop(take_turn, &worker);
}
