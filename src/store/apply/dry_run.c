/*
 * dry_run.c - runs a command on copies of its rows, so that apply can refuse it as a whole if it would fail or exceed a quota.
 */
#include "postgres.h"

#include "store/apply/dry_run.h"
#include "libs/command/shards.h"

static void delete_if_covered(const struct operation *range, ApplyRow *row)
{
	if (operation_covers_key(range, row->partition, row->partition_length, row->key, row->key_length))
		*row->planned = (struct key_state){0};
}

static enum operation_failure plan_key(Fold *fold, DryRun *run, const struct operation *operation)
{
	ApplyRow *row = fold_find_row(fold, operation);
	struct operation_result result;
	ListCell *cell;

	if (row->plan_number != run->number)
	{
		if (row->planned == NULL)
			row->planned = palloc(sizeof(*row->planned));
		*row->planned = fold_state(row);
		row->plan_number = run->number;
		run->rows = lappend(run->rows, row);
		foreach (cell, run->ranges)
			delete_if_covered(lfirst(cell), row);
	}
	return fold_evaluate(fold, row, operation, (struct write_context){0}, row->planned, &result);
}

static void plan_range(DryRun *run, const struct operation *range)
{
	ListCell *cell;

	foreach (cell, run->rows)
		delete_if_covered(range, lfirst(cell));
	run->ranges = lappend(run->ranges, memcpy(palloc(sizeof(*range)), range, sizeof(*range)));
}

/* A clear is alone in its command, so it has no bearing on any other operation. */
DryRun dry_run(Fold *fold, struct command_reader command, bool succeeds,
			   bool (*is_wanted)(const struct operation *operation))
{
	static uint64 last_number = 0;
	DryRun run = {.number = ++last_number};
	struct operation operation;

	while (command_next(&command, &operation) == DECODE_OK)
	{
		enum operation_failure failure = shard_reported_failure(&operation);

		if (!operation_is_done(&operation, succeeds) || (is_wanted != NULL && !is_wanted(&operation)))
			continue;
		if (operation_is_range_delete(&operation))
			plan_range(&run, &operation);
		else if (operation_is_on_one_key(&operation) && operation_type(&operation)->writes)
			failure = plan_key(fold, &run, &operation);
		if (failure != FAILURE_NONE && run.failure == FAILURE_NONE)
		{
			run.failure = failure;
			run.failed = operation;
		}
	}
	return run;
}
