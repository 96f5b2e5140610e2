/*
 * report.c - measures this node's fitness and replay lag, and reads those of the others.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "miscadmin.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "store/catalog/kv_lookup.h"
#include "store/client/members.h"
#include "frozen/term/report.h"
#include "serving/term/term.h"
#include "frozen/term/transaction_ids.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"
#include "store/shared/storage_faults.h"
#include "store/shared/workers.h"

#define FITNESS_CHECK_MS 200
#define DISK_FULL_BYTES (1024 * 1024)
/* A query's temporary files are deleted as soon as they have filled the disk, which is no reason for a switchover. */
#define DISK_FULL_MS 1000
#define LAG_SAMPLES 256
#define PROBE_INTERVAL_MS 30000
#define PROBE_RETRY_MS 10000

/* ---------------------------------------------------------------- fitness */

static Fitness own_fitness(uint64 now)
{
	static Fitness fitness = FIT;
	static uint64 checked_ms = 0;
	static uint64 usable_ms = 0;

	if (now < checked_ms + FITNESS_CHECK_MS)
		return fitness;
	checked_ms = now;
	if (!disk_has_less_than(DatabasePath, DISK_FULL_BYTES, 1))
		usable_ms = now;
	fitness = server_is_stopping() ? UNFIT_STOPPING : now >= usable_ms + DISK_FULL_MS ? UNFIT_DISK : FIT;
	if (fitness == FIT && storage_is_failing())
		fitness = UNFIT_STORAGE;
	if (fitness == FIT && xids_obstacle() != NULL)
		fitness = UNFIT_XIDS;
	return fitness;
}

/* M34: without the tolerance of a tenth, one short session, such as that of a transfer's caller, could rule out the node. */
static bool is_full(const TermView *view)
{
	VitalsBoard *vitals = &paxos_shared->state.vitals;
	uint32 limit = pg_atomic_read_u32(&vitals->connection_limit);
	uint32 needed = Max(view->n_sessions * 9 / 10, 1);

	/* The last measurement, if there is one, usually saves counting the sessions. */
	return limit != 0 && pg_atomic_read_u32(&vitals->connections) + needed > limit &&
		   server_count_sessions().local + needed > limit;
}

/* ---------------------------------------------------------------- lag */

/* Remembers when the queue had which end.  The longer the lag, the further apart these samples are. */
static uint64 measure_lag_ms(uint64 queued, uint64 replayed, uint64 now)
{
	static struct
	{
		uint64 slot;
		uint64 ms;
	} samples[LAG_SAMPLES];
	static int n = 0;
	int kept = 0;

	for (int i = 0; i < n; i += n == LAG_SAMPLES ? 2 : 1)
		if (samples[i].slot > replayed && samples[i].slot <= queued)
			samples[kept++] = samples[i];
	n = kept;
	if (n == 0 ? queued > replayed
			   : queued > samples[n - 1].slot &&
					 now - samples[n - 1].ms > (now - samples[0].ms) / (LAG_SAMPLES / 4))
	{
		samples[n].slot = queued;
		samples[n++].ms = now;
	}
	return n > 0 ? now - samples[0].ms : 0;
}

/* Replay goes on beside the build of a unique index, but the node cannot claim the term until it is done (M26). */
static uint64 unique_index_lag_ms(bool builds_index, uint64 now)
{
	static uint64 since_ms = 0;

	if (!builds_index)
	{
		since_ms = 0;
		return 0;
	}
	if (since_ms == 0)
		since_ms = now;
	return Max(now - since_ms, REPORTED_LAG_MIN_MS);
}

NodeReport node_report_make(const TermView *view, ReportCosts add_costs)
{
	uint64 now = clock_ms();
	NodeReport report = {.fitness = own_fitness(now),
						 .reload_time = (uint64) PgReloadTime,
						 .is_full = is_full(view),
						 .is_suspect = storage_is_suspect()};
	uint64 applied = pg_atomic_read_u64(&paxos_shared->applied_slot);
	EngineProgress progress;
	uint64 lag_ms;
	uint64 index_lag_ms;

	pg_atomic_write_u64(&paxos_shared->state.vitals.term_keeper_ms, now);
	pg_read_barrier();
	progress = engines_progress();
	if (term_is_ours())
		progress.replayed_slot = progress.received_slot;
	index_lag_ms = unique_index_lag_ms(progress.builds_index, now);
	if ((lag_ms = measure_lag_ms(progress.received_slot, progress.replayed_slot, now)) >= REPORTED_LAG_MIN_MS)
	{
		report.lag_ms = lag_ms;
		add_costs(&report, progress, now);
		report.lag_ms = Max(lag_ms, index_lag_ms);
	}
	/* The node could not take over, so a primary must not take it to have caught up (M34). */
	else if (index_lag_ms != 0 || !primary_replay_is_responsive() || primary_has_old_writers())
		report.lag_ms = Max(index_lag_ms, REPORTED_LAG_MIN_MS);
	else if (view->successor == (uint32) paxoskv_node_id && view->primary_id != view->successor)
		report.ready_slot =
			progress.received_slot > progress.replayed_slot ? progress.replayed_slot : applied;
	return report;
}

/* ---------------------------------------------------------------- reports as text */

char *node_report_text(const NodeReport *report)
{
	StringInfo text = makeStringInfo();

	appendStringInfo(text, "%d " UINT64_FORMAT " " UINT64_FORMAT, (int) report->fitness, report->lag_ms,
					 report->catch_up_ms);
	for (int i = 0; i < PACE_CLASSES; i++)
		appendStringInfo(text, " " UINT64_FORMAT, report->costs_us[i]);
	for (int i = 0; i < SLOW_CHANGES; i++)
		appendStringInfo(text, " %u", report->slow_signatures[i]);
	appendStringInfo(text, " " UINT64_FORMAT " " UINT64_FORMAT " %d %d %u", report->ready_slot,
					 report->reload_time, report->is_full, report->is_suspect, report->blocker);
	return text->data;
}

static char *read_key_of(const char *prefix, uint32 node_id, uint64 *revision)
{
	char *value;

	PushActiveSnapshot(GetLatestSnapshot());
	value = lookup_text(MEMBERS_PARTITION, psprintf("%s%u", prefix, node_id), revision);
	PopActiveSnapshot();
	return value;
}

bool node_report_read(uint32 node_id, NodeReport *report)
{
	uint64 revision;
	char *rest = read_key_of(PRIMARY_KEY_REPORT, node_id, &revision);

	*report = (NodeReport){0};
	if (rest == NULL)
		return false;
	report->fitness = (Fitness) strtou64(rest, &rest, 10);
	report->lag_ms = strtou64(rest, &rest, 10);
	report->catch_up_ms = strtou64(rest, &rest, 10);
	for (int i = 0; i < PACE_CLASSES; i++)
		report->costs_us[i] = strtou64(rest, &rest, 10);
	for (int i = 0; i < SLOW_CHANGES; i++)
		report->slow_signatures[i] = (uint32) strtou64(rest, &rest, 10);
	report->ready_slot = strtou64(rest, &rest, 10);
	report->reload_time = strtou64(rest, &rest, 10);
	report->is_full = strtou64(rest, &rest, 10) != 0;
	report->is_suspect = strtou64(rest, &rest, 10) != 0;
	report->blocker = (uint32) strtou64(rest, &rest, 10);
	return true;
}

/* ---------------------------------------------------------------- probes of the relay */

/* A reason can quote whatever has answered at the target's address, in any encoding. */
static void append_field(StringInfo text, const char *field, char separator)
{
	for (; *field != '\0'; field++)
		appendStringInfoChar(text, (char) (*field >= ' ' && *field <= '~' ? *field : '?'));
	appendStringInfoChar(text, separator);
}

char *relay_problems_text(const List *problems)
{
	StringInfo text = makeStringInfo();
	ListCell *cell;

	foreach (cell, problems)
	{
		const RelayProblem *problem = lfirst(cell);

		appendStringInfo(text, "%u\t%d\t", problem->target, problem->is_unreachable);
		append_field(text, problem->reason, '\t');
		append_field(text, problem->hint, '\n');
	}
	return text->data;
}

static const char *next_field(char **line)
{
	return *line != NULL ? strsep(line, "\t") : "";
}

List *relay_problems_read(uint32 node_id, uint64 *revision)
{
	char *rest = read_key_of(PRIMARY_KEY_RELAY, node_id, revision);
	List *problems = NIL;

	while (rest != NULL && rest[0] != '\0')
	{
		RelayProblem *problem = palloc(sizeof(RelayProblem));
		char *line = strsep(&rest, "\n");

		problem->target = (uint32) strtoul(next_field(&line), NULL, 10);
		problem->is_unreachable = next_field(&line)[0] == '1';
		problem->reason = next_field(&line);
		problem->hint = next_field(&line);
		problems = lappend(problems, problem);
	}
	return problems;
}

const RelayProblem *relay_problem_find(uint32 from, uint32 to, uint64 *revision)
{
	ListCell *cell;

	foreach (cell, relay_problems_read(from, revision))
		if (((RelayProblem *) lfirst(cell))->target == to)
			return lfirst(cell);
	return NULL;
}

/* Changes with the term, and when a member comes, goes or reloads its configuration. */
static uint64 circumstances(void)
{
	MembersView *view = palloc(sizeof(MembersView));
	uint64 hash = pg_atomic_read_u64(&primary_board->term);
	NodeReport report;

	client_copy_members(view);
	for (uint32 i = 0; i < view->config.n_members; i++)
		if (view->servers[i].live && node_report_read(view->config.members[i].node_id, &report))
			hash =
				hash_combine64(hash, report.reload_time + report.fitness + view->config.members[i].learner);
	return hash;
}

void relay_problems_refresh(void)
{
	static uint64 probed = 0;
	static uint64 probed_ms = 0;
	uint64 revision;
	bool has_problems = relay_problems_read((uint32) paxoskv_node_id, &revision) != NIL;
	uint64 current;

	if ((paxoskv_relay_roles[0] == '\0' && !has_problems) || primary_worker_is_running(RELAY_PROBER))
		return;
	current = circumstances();
	if (pg_atomic_exchange_u32(&primary_board->wants_probe, 0) == 0 && current == probed &&
		clock_ms() < probed_ms + (has_problems ? PROBE_RETRY_MS : PROBE_INTERVAL_MS))
		return;
	if (!worker_launch(RELAY_PROBER))
		return;
	probed = current;
	probed_ms = clock_ms();
}
