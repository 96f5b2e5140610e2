/*
 * restore_plan.c - see restore_plan.h.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libs/command/command.h"
#include "paxos/entry.h"

#include "backup_contents.h"
#include "request.h"
#include "restore_plan.h"
#include "say.h"
#include "times.h"

#define NO_REVISION UINT64_MAX
#define NO_TIME INT64_MAX

struct target
{
	uint64_t revision;
	int64_t time_us;
	struct restore_plan *plan;
};

/* ---------------------------------------------------------------- the log */

enum visit plan_walk_log(const struct restore_plan *plan, entry_visitor visitor, void *context)
{
	return archive_walk(&plan->archive, plan->contents.cluster_id, plan->base_revision + 1, visitor, context);
}

/* As in PostgreSQL's recovery, the first command that is later than the target time ends the replay. */
static enum visit advance(void *context, uint64_t revision, const struct paxos_entry *entry)
{
	struct target *target = context;
	struct entry_header header;

	if (interrupt_came())
	{
		complain("canceled");
		return VISIT_FAILED;
	}
	if (entry_decode_header(entry, &header) && header.kind == ENTRY_COMMAND)
	{
		if (header.origin_time_us > target->time_us)
			return VISIT_STOP;
		/* A command that trims a history has the date of the changes that it deletes. */
		if (header.origin_time_us > target->plan->time_us)
			target->plan->time_us = header.origin_time_us;
	}
	if (entry_needs_engine(entry))
	{
		complain_of_tables("the archive");
		return VISIT_FAILED;
	}
	target->plan->revision = revision;
	target->plan->log_bytes += entry->length;
	return revision == target->revision ? VISIT_STOP : VISIT_CONTINUE;
}

/* Returns the first revision that the archive has after this one, or 0. */
static uint64_t revision_after(const struct archive *archive, uint64_t revision)
{
	const struct archive_files *lists[] = {&archive->logs, &archive->bases};
	uint64_t found = 0;

	for (int list = 0; list < 2; list++)
	{
		for (int i = 0; i < lists[list]->count; i++)
		{
			const struct archive_file *file = &lists[list]->item[i];
			/* A crash can tear the first chunk of a partial file.  One that would come next has been read in vain. */
			bool is_empty =
				archive_partial_is_empty(file) || (file->last == LAST_UNKNOWN && file->first == revision + 1);

			if (file->first > revision && (found == 0 || file->first < found) && !is_empty)
				found = file->first;
		}
	}
	return found;
}

static bool find_end(struct restore_plan *plan, struct target *target)
{
	enum visit visit = plan->revision == target->revision ? VISIT_STOP : plan_walk_log(plan, advance, target);
	uint64_t resumes;
	char *time;

	if (visit != VISIT_CONTINUE)
		return visit == VISIT_STOP;
	resumes = revision_after(&plan->archive, plan->revision);
	if (resumes == 0 && target->revision == NO_REVISION && target->time_us == NO_TIME)
		return true;
	time = time_text(plan->time_us);
	if (resumes != 0)
		complain("the archive lacks the log after revision %" PRIu64 " (%s)\n"
				 "DETAIL:  It resumes at revision %" PRIu64 ". A file is missing, or the archive has a gap.\n"
				 "HINT:  Put the file back, or use --to-revision %" PRIu64 ".",
				 plan->revision, time, resumes, plan->revision);
	else
		complain("the archive ends before the target, at revision %" PRIu64 " (%s)\n"
				 "HINT:  Omit --to-revision and --to-time to restore everything that it has.",
				 plan->revision, time);
	free(time);
	return false;
}

/* ---------------------------------------------------------------- the base backup */

static bool choose_base(struct restore_plan *plan, const char *directory, const struct target *target)
{
	const struct archive_files *bases = &plan->archive.bases;
	const struct archive_files *logs = &plan->archive.logs;
	char *time;

	if (!archive_scan_existing(&plan->archive, directory))
		return false;
	plan->highest = bases->item[bases->count - 1].first;
	for (int i = 0; i < logs->count; i++)
	{
		uint64_t last = logs->item[i].last != LAST_UNKNOWN ? logs->item[i].last : logs->item[i].first;

		plan->highest = last > plan->highest ? last : plan->highest;
	}
	for (int i = 0; i < bases->count; i++)
	{
		if (bases->item[i].first <= target->revision && bases->item[i].time_us <= target->time_us)
			plan->base_path = bases->item[i].path;
	}
	if (plan->base_path != NULL)
		return true;
	time = time_text(bases->item[0].time_us);
	complain("the target precedes the oldest base backup\nDETAIL:  That backup is of revision %" PRIu64
			 " (%s).",
			 bases->item[0].first, time);
	free(time);
	return false;
}

static void describe_base(struct restore_plan *plan, const struct contents *contents)
{
	plan->revision = plan->base_revision = contents->header.slot;
	plan->time_us = contents_time(contents);
}

static bool verify_base(struct restore_plan *plan)
{
	bool is_correct = contents_verify(&plan->contents, plan->base_path);

	describe_base(plan, &plan->contents);
	if (is_correct && plan->contents.n_shards > 0 && plan->archive.bases.count > 0)
	{
		complain("file \"%s\" is the backup of a sharded store, and does not belong in an archive",
				 plan->base_path);
		return false;
	}
	if (!is_correct && !interrupt_came() && !plan->contents.has_tables && plan->archive.bases.count > 1 &&
		plan->base_path != plan->archive.bases.item[0].path)
		complain("the base backup cannot be used\nHINT:  Move that file out of the directory to restore from "
				 "an older one and the log after it.");
	return is_correct;
}

static bool parse_target(const struct arguments *arguments, struct target *target)
{
	const char *revision = arguments->option[OPTION_TO_REVISION];
	const char *time = arguments->option[OPTION_TO_TIME];

	if (revision != NULL && time != NULL)
		complain("--to-revision and --to-time cannot be used together");
	else if ((revision != NULL || time != NULL) && !is_directory(arguments->words[0]))
		complain("--to-revision and --to-time need an archive, but \"%s\" is not a directory",
				 arguments->words[0]);
	else if (revision == NULL)
		return time == NULL || time_parse(time, "--to-time", &target->time_us);
	else if (check_number(revision, "--to-revision"))
	{
		target->revision = strtoull(revision, NULL, 10);
		return true;
	}
	return false;
}

bool plan_restore(struct restore_plan *plan, const struct arguments *arguments)
{
	struct target target = {NO_REVISION, NO_TIME, plan};
	const char *source = arguments->words[0];

	if (!parse_target(arguments, &target))
		return false;
	if (is_directory(source))
		return choose_base(plan, source, &target) && verify_base(plan) && find_end(plan, &target);
	plan->base_path = source;
	return (!is_regular_file(source) && arguments->option[OPTION_DRY_RUN] == NULL) || verify_base(plan);
}

void plan_free(struct restore_plan *plan)
{
	archive_free(&plan->archive);
	contents_free(&plan->contents);
}

/* ---------------------------------------------------------------- shards */

void plan_select_shard(struct restore_plan *plan, const struct contents *shard)
{
	plan->shard = shard->shard_name;
	describe_base(plan, shard);
}

const struct contents *plan_base(const struct restore_plan *plan)
{
	return plan->shard != NULL ? contents_find_shard(&plan->contents, plan->shard) : &plan->contents;
}

char *plan_shard_names(const struct contents *store, const char *suffix, const char *separator)
{
	char *text = copy_text("");

	for (int i = 0; i < store->n_shards; i++)
	{
		char *shorter = text;

		text = format_text("%s%s%s%s", shorter, i > 0 ? separator : "", store->shards[i].shard_name, suffix);
		free(shorter);
	}
	return text;
}

const struct contents *plan_find_shard(const struct contents *store, const char *name)
{
	const struct contents *shard = contents_find_shard(store, name);
	char *names = plan_shard_names(store, "", ", ");

	if (store->n_shards == 0)
		complain("cannot select shard \"%s\", because this is the backup of a single cluster\n"
				 "HINT:  Name no shard, and give the cluster to restore into with --host.",
				 name);
	else if (shard == NULL)
		complain("the backup has no shard \"%s\"\nDETAIL:  Its shards are %s.", name, names);
	free(names);
	return shard;
}
