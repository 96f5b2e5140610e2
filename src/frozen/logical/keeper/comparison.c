/*
 * comparison.c - schedules the comparisons of the nodes' replicated tables, and judges their results (M24).
 *
 * Each node's checker (copies/checker.c) publishes a hash of the same state.  A secondary that differs from the primary stops replay, and
 * so cannot be promoted.  It loads a snapshot only if the majority confirms the primary.  Otherwise an operator has to decide: secondaries
 * replay the same steps, so they are no independent witnesses, but a primary's error must not overwrite them either.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "store/catalog/kv_lookup.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/keeper/comparison.h"
#include "serving/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"
#include "store/shared/workers.h"

#define START_TIMEOUT_MS 2000
#define POLL_US 2000
#define VERIFY_POLL_US 20000
#define REQUEST_TIMEOUT_MS 100
/* After a check that did not finish, the next attempt waits for this long, and then for twice as long each time. */
#define RETRY_FIRST_MS 1000
/* Marks a result that is the sum of several rounds. */
#define ROUNDS_PREFIX "from "
#define DISPUTE_HINT                                                                                         \
	"Dump both copies, and compare them. If the primary's is wrong, call paxos_resync() there first. Then "  \
	"call it on each secondary whose replay has stopped."

/* ---------------------------------------------------------------- results */

/* Unlike an ordinary write, this works in a read-only transaction.  Returns the revision, or 0. */
static uint64 put_keys(const struct operation *puts, uint32 n, uint64 deadline)
{
	CommandWatch watch = {.keep_waiting = request_is_in_time, .argument = &deadline};
	uint64 slot;

	return command_submit_watched(puts, n, "", &watch, &slot) == FATE_APPLIED ? slot : 0;
}

static bool put_own_key(const char *prefix, const char *value, uint64 deadline)
{
	struct operation put = term_put(psprintf("%s%d", prefix, paxoskv_node_id), value);

	return put_keys(&put, 1, deadline) != 0;
}

typedef struct CheckResult
{
	uint64 slot;  /* 0: none */
	uint64 start; /* the slot of the first round */
	const char *hash;
} CheckResult;

static CheckResult result_of(uint32 node_id)
{
	char *value = term_read_key(psprintf(PRIMARY_KEY_CHECK "%u", node_id));
	CheckResult result = {.hash = ""};

	if (value == NULL)
		return result;
	if (strncmp(value, ROUNDS_PREFIX, strlen(ROUNDS_PREFIX)) == 0)
		result.start = strtou64(value + strlen(ROUNDS_PREFIX), &value, 10);
	result.slot = strtou64(value, &value, 10);
	result.hash = value;
	if (result.start == 0)
		result.start = result.slot;
	return result;
}

static bool is_same_check(CheckResult a, CheckResult b)
{
	return a.slot == b.slot && a.start == b.start;
}

/* Returns the hash that a majority of the voters has reported for that comparison, or NULL. */
static const char *majority_hash(CheckResult check)
{
	MembersView *view = palloc(sizeof(MembersView));
	const char *hashes[PAXOS_MAX_MEMBERS];
	int n_voters = 0;
	int n = 0;

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		CheckResult result = result_of(view->config.members[i].node_id);

		n_voters += !view->config.members[i].learner;
		if (!view->config.members[i].learner && is_same_check(result, check))
			hashes[n++] = result.hash;
	}
	pfree(view);
	for (int i = 0; i < n; i++)
	{
		int votes = 0;

		for (int j = 0; j < n; j++)
			votes += strcmp(hashes[i], hashes[j]) == 0;
		if (2 * votes > n_voters)
			return hashes[i];
	}
	return NULL;
}

static void warn_of_difference(uint32 node_id, SchemaDifference difference, const char *hint)
{
	ereport(WARNING, (errcode(ERRCODE_DATA_CORRUPTED),
					  errmsg("the replicated schemas of node %u differ from the primary's", node_id),
					  difference.detail != NULL ? errdetail_internal("%s", difference.detail) : 0,
					  hint != NULL ? errhint("%s", hint) : 0));
}

/* Returns by how many votes a node's rows and definitions lead all others in the comparison that had this result there. */
static int lead_of(uint32 candidate_id, CheckResult candidate)
{
	MembersView *view = palloc(sizeof(MembersView));
	int lead = 0;

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 node_id = view->config.members[i].node_id;
		CheckResult result = result_of(node_id);
		bool agrees = is_same_check(result, candidate) && strcmp(result.hash, candidate.hash) == 0 &&
					  summary_compare(node_id, candidate_id, candidate.slot).sum == 0;

		if (!view->config.members[i].learner)
			lead += agrees ? 1 : -1;
	}
	pfree(view);
	return lead;
}

/* M29: a difference in wording alone may be the work of a dump.  If it is the same after a copy, it is only reported. */
static bool is_new_difference(SchemaDifference difference)
{
	const char *last = term_read_key(psprintf(PRIMARY_KEY_DIFFERENCE "%d", paxoskv_node_id));
	bool is_new = difference.sum != (last != NULL ? strtou64(last, NULL, 10) : 0);

	if (is_new)
		(void) put_own_key(PRIMARY_KEY_DIFFERENCE, psprintf(UINT64_FORMAT, difference.sum),
						   clock_ms() + REQUEST_TIMEOUT_MS);
	if (difference.sum != 0)
		warn_of_difference((uint32) paxoskv_node_id, difference,
						   is_new ? NULL
								  : "A snapshot has not repaired this. Create these objects again, or run "
									"paxosctl clone on this node.");
	return is_new && difference.sum != 0;
}

/*
 * A certain difference counts at once.  One in wording may be a false alarm, so it counts only if the primary has a majority, which includes
 * another successor.  The board's slot is reset by a snapshot, after which this node's published result no longer describes its tables.
 */
static void judge_own_result(uint64 slot, uint32 primary_id, CheckResult own, CheckResult primary)
{
	SchemaDifference difference = summary_compare((uint32) paxoskv_node_id, primary_id, slot);
	bool is_certain = difference.is_certain || strcmp(own.hash, primary.hash) != 0;
	const char *majority = majority_hash(own);

	if (!is_certain && (majority == NULL || (difference.sum != 0 && lead_of(primary_id, primary) <= 0)))
		return;
	if (!pg_atomic_compare_exchange_u64(&logical_board->hashed_slot, &slot, 0))
		return;
	if (majority != NULL && strcmp(majority, primary.hash) != 0)
		ereport(
			WARNING,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg(
				 "paxoskv has found that the primary's replicated tables differ from those of the majority"),
			 errhint(DISPUTE_HINT)));
	if (is_certain)
		warn_of_difference((uint32) paxoskv_node_id, difference, NULL);
	else if (!is_new_difference(difference))
		return;
	(void) pg_atomic_fetch_or_u32(&logical_board->has_diverged,
								  DIVERGED_IN_COMPARISON | (is_certain ? DIVERGED_DISPUTED : 0));
	primary_wake(REPLAY_WORKER);
}

static bool is_disputed(void)
{
	return (pg_atomic_read_u32(&logical_board->has_diverged) & DIVERGED_DISPUTED) != 0;
}

static void compare_own_result(void)
{
	uint64 slot = pg_atomic_read_u64(&logical_board->hashed_slot);
	uint32 primary_id;
	CheckResult own;
	CheckResult primary;

	if (slot == 0 && !is_disputed())
		return;
	primary_id = primary_read_view().primary_id;
	own = result_of((uint32) paxoskv_node_id);
	primary = result_of(primary_id);
	if (!is_same_check(primary, own))
		return;
	if (slot != 0 && own.slot == slot)
		judge_own_result(slot, primary_id, own, primary);
	/* A tie, as between two voters, is enough if the copy would lose no row. */
	if (is_disputed() && lead_of(primary_id, primary) + (strcmp(own.hash, primary.hash) == 0) > 0)
		(void) pg_atomic_fetch_and_u32(&logical_board->has_diverged, ~DIVERGED_DISPUTED);
}

bool checker_is_outvoted(uint32 node_id)
{
	MembersView *view = palloc(sizeof(MembersView));
	CheckResult result = result_of(node_id);

	client_copy_members(view);
	for (uint32 i = 0; result.slot != 0 && i < view->config.n_members; i++)
	{
		uint32 other_id = view->config.members[i].node_id;
		CheckResult other = result_of(other_id);

		if (is_same_check(other, result) && other_id != node_id &&
			(strcmp(other.hash, result.hash) != 0 ||
			 summary_compare(node_id, other_id, result.slot).is_certain) &&
			lead_of(other_id, other) > 0)
			return true;
	}
	return false;
}

bool checker_has_found_divergence(void)
{
	return (pg_atomic_read_u32(&logical_board->has_diverged) & DIVERGED_IN_COMPARISON) != 0;
}

void checker_refuse_if_diverged(int sqlstate)
{
	if (is_disputed())
		ereport(ERROR,
				(errcode(sqlstate),
				 errmsg("this node's copy differs from the primary's, which no majority has confirmed"),
				 errhint(DISPUTE_HINT)));
	if ((pg_atomic_read_u32(&logical_board->has_diverged) & DIVERGED_IN_COPY) != 0)
		ereport(ERROR, (errcode(sqlstate), errmsg("this node's copy differs from the source of its snapshot"),
						errhint(INEXACT_COPY_HINT)));
	if (checker_has_found_divergence())
		ereport(ERROR, (errcode(sqlstate),
						errmsg("this node's replicated tables differ from those of the majority")));
}

/* ---------------------------------------------------------------- starting a check */

static uint64 request_check(uint64 deadline)
{
	struct operation put = term_put(PRIMARY_KEY_CHECK_REQUEST, "");

	return put_keys(&put, 1, deadline);
}

static void publish(const Round *round, uint64 deadline)
{
	const char *prefix = round->base != 0 ? psprintf(ROUNDS_PREFIX UINT64_FORMAT " ", round->start) : "";
	const struct operation puts[] = {
		term_put(psprintf(PRIMARY_KEY_ROUND "%d", paxoskv_node_id), round_text(round)),
		term_put(psprintf(PRIMARY_KEY_CHECK "%d", paxoskv_node_id),
				 psprintf("%s" UINT64_FORMAT " %016llx%016llx", prefix, round->slot,
						  (unsigned long long) round->sum.high, (unsigned long long) round->sum.low))};

	(void) put_keys(puts, round->state == ROUND_DONE && round->last == LAST_POSITION ? 2 : 1, deadline);
}

/* The summary comes first, so that whoever sees the result has it too. */
void checker_publish(const Round *round, const SchemaSummary *summary)
{
	if (summary == NULL || put_own_key(PRIMARY_KEY_SCHEMA, summary_text(summary), request_deadline()))
		publish(round, request_deadline());
}

/*
 * The primary waits for each node's report on a round, so the keeper makes it if the checker has failed or was never started.  It looks
 * twice, because replay publishes its position just before it starts the checker.  Returns whether a report was missing.
 */
static bool report_missed_round(void)
{
	static uint64 suspected = 0;
	bool is_primary = primary_active_term() != 0;
	Round round = is_primary ? round_posted() : round_of_node(primary_read_view().primary_id);

	if ((!is_primary && pg_atomic_read_u64(&logical_board->replayed_slot) < round.slot) ||
		pg_atomic_read_u64(&logical_board->check_slot) != 0 || primary_worker_is_running(SCHEMA_CHECKER) ||
		round_of_node((uint32) paxoskv_node_id).slot >= round.slot)
		return false;
	if (suspected == round.slot)
	{
		round_join(&round);
		publish(&round, clock_ms() + REQUEST_TIMEOUT_MS);
	}
	suspected = round.slot;
	return true;
}

bool checker_is_requested(void)
{
	uint64 requested;

	PushActiveSnapshot(GetLatestSnapshot());
	(void) lookup_text(MEMBERS_PARTITION, PRIMARY_KEY_CHECK_REQUEST, &requested);
	PopActiveSnapshot();
	return requested > result_of((uint32) paxoskv_node_id).start;
}

static void launch_if_due(void)
{
	static uint64 retry_ms = 0;
	static uint64 pause_ms = 0;
	static uint64 launched_after = 0;
	uint64 last_slot = round_of_node((uint32) paxoskv_node_id).slot;
	bool is_requested = checker_is_requested();
	Round next;

	if (!round_is_due(&next, is_requested) && pg_atomic_read_u32(&logical_board->needs_cleanup) == 0)
	{
		if (!is_requested)
			retry_ms = pause_ms = 0;
		return;
	}
	if (next.attempt == 0 && last_slot != launched_after)
		retry_ms = pause_ms = 0;
	if (clock_ms() < retry_ms)
		return;
	launched_after = last_slot;
	pause_ms = Min(Max(2 * pause_ms, RETRY_FIRST_MS), 60 * RETRY_FIRST_MS);
	retry_ms = clock_ms() + pause_ms;
	(void) worker_launch(SCHEMA_CHECKER);
}

void checker_schedule(void)
{
	static uint64 requested_ms = 0;
	uint64 now = clock_ms();

	compare_own_result();
	if (requested_ms == 0)
		requested_ms = now;
	if (primary_worker_is_running(SCHEMA_CHECKER) || report_missed_round() || primary_active_term() == 0)
		return;
	if (paxoskv_verify_interval > 0 && now - requested_ms >= (uint64) paxoskv_verify_interval * 1000 &&
		request_check(now + REQUEST_TIMEOUT_MS) != 0)
		requested_ms = now;
	launch_if_due();
}

/* In the replay worker, the round of the last STEP_CHECK. */
static Round replayed_round;

void checker_note_step(const List *fields)
{
	replayed_round = round_parse(fields != NIL ? linitial(fields) : NULL);
}

/* Whoever resets check_slot first decides whether the checker's snapshot was taken in time. */
void checker_start_at(uint64 slot)
{
	uint64 deadline = clock_ms() + START_TIMEOUT_MS;

	if (primary_worker_is_running(SCHEMA_CHECKER) || term_is_ours())
		return;
	round_set_slot(&replayed_round, slot);
	round_post(&replayed_round);
	pg_atomic_write_u64(&logical_board->check_slot, slot);
	if (worker_launch(SCHEMA_CHECKER))
		while (pg_atomic_read_u64(&logical_board->check_slot) != 0 && clock_ms() < deadline)
		{
			CHECK_FOR_INTERRUPTS();
			pg_usleep(POLL_US);
		}
	(void) pg_atomic_exchange_u64(&logical_board->check_slot, 0);
}

/* Returns a comparison that began after "requested", and that all answering nodes have finished or left.  Otherwise its slot is 0. */
static CheckResult finished_check(const ClientVerified *nodes, int n, uint64 requested)
{
	CheckResult check = {0};

	for (int i = 0; i < n; i++)
	{
		const char *replay = term_node_fact(nodes[i].node_id, NODE_REPLAY);
		CheckResult own = result_of(nodes[i].node_id);
		Round round = round_of_node(nodes[i].node_id);

		if (!nodes[i].answered || (replay != NULL && strcmp(replay, "ok") != 0) ||
			(round.state == ROUND_ABSENT && round.start >= requested))
			continue;
		if (own.start < requested || (check.slot != 0 && !is_same_check(own, check)))
			return (CheckResult){0};
		check = own;
	}
	return check;
}

/* Definitions are compared with the primary's, which the application is using, and not by majority. */
static void compare_with_primary(ClientVerified *node, CheckResult result)
{
	uint32 primary_id = primary_read_view().primary_id;
	CheckResult primary = result_of(primary_id);
	SchemaDifference difference = summary_compare(node->node_id, primary_id, result.slot);

	if (difference.sum != 0 || (is_same_check(primary, result) && strcmp(primary.hash, result.hash) != 0))
		warn_of_difference(node->node_id, difference, NULL);
	node->agrees &= difference.sum == 0;
}

#define WAITS_FOR_THIS_SESSION                                                                               \
	"WITH RECURSIVE chain (pid) AS (SELECT $1::int UNION SELECT unnest(pg_blocking_pids(pid)) FROM chain) "  \
	"SELECT pid FROM chain WHERE pid = pg_backend_pid()"

/*
 * The checker can queue behind DDL that waits for CREATE INDEX CONCURRENTLY, which waits for our snapshot.  The table's queries queue there
 * too, and PostgreSQL cannot see the cycle, because we poll.
 */
static void check_for_deadlock(uint64 *checked_ms)
{
	int checker = (int) pg_atomic_read_u32(&primary_board->workers[SCHEMA_CHECKER]);

	if (checker == NO_PROC || clock_ms() - *checked_ms < (uint64) DeadlockTimeout)
		return;
	*checked_ms = clock_ms();
	if (catalog_query(WAITS_FOR_THIS_SESSION, psprintf("%d", GetPGProcByNumber(checker)->pid)) != NIL)
		ereport(
			ERROR,
			(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
			 errmsg("the comparison of the replicated schemas is waiting for this transaction"),
			 errhint("Call paxos_verify() in a transaction of its own after concurrent DDL has finished.")));
}

void checker_verify(ClientVerified *nodes, int n)
{
	uint64 deadline = request_deadline();
	uint64 checked_ms = clock_ms();
	uint64 requested;
	CheckResult check = {0};
	const char *majority;
	bool all_compared = true;

	if (pg_atomic_read_u64(&primary_board->term) == 0)
		return;
	requested = request_check(deadline);
	while (requested != 0 && (check = finished_check(nodes, n, requested)).slot == 0 &&
		   request_time_left(deadline) > 0)
	{
		CHECK_FOR_INTERRUPTS();
		check_for_deadlock(&checked_ms);
		pg_usleep(VERIFY_POLL_US);
		/* Primary mode ends shortly after paxos_stop_replicating(), and no comparison runs after that. */
		if (pg_atomic_read_u64(&primary_board->term) == 0)
			return;
	}
	if (check.slot == 0)
		ereport(WARNING, (errmsg("the replicated schemas were not compared within paxoskv.commit_timeout"),
						  errdetail("The comparison continues in the background."),
						  errhint("Increase paxoskv.commit_timeout for this session to wait for it.")));
	majority = check.slot != 0 ? majority_hash(check) : NULL;
	for (int i = 0; i < n; i++)
		all_compared &= is_same_check(result_of(nodes[i].node_id), check);
	for (int i = 0; i < n; i++)
	{
		CheckResult result = result_of(nodes[i].node_id);

		if (!nodes[i].agrees)
			continue;
		/* A node that waits for its copy or has stopped replaying has no result.  That says nothing about any node's rows. */
		nodes[i].judged =
			check.slot != 0 && is_same_check(result, check) && (majority != NULL || all_compared);
		nodes[i].agrees =
			majority != NULL && is_same_check(result, check) && strcmp(result.hash, majority) == 0;
		if (nodes[i].judged)
			compare_with_primary(&nodes[i], result);
	}
}
