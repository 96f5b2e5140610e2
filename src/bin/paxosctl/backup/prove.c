/*
 * prove.c - "paxosctl backup --verify --restore": restores a backup into a scratch server, which checks the keys against the state hash.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backup.h"
#include "say.h"
#include "scratch.h"
#include "wait.h"

static void print_proof(const struct restore_plan *plan)
{
	backup_print_verified(plan_base(plan));
	printf("restored into a temporary server\n");
	printf("compared by state hash: keys (%" PRIu64 ")\n", plan_base(plan)->users_keys);
	if (plan->revision > plan->base_revision)
		printf("replayed, but not compared: the archived log through revision %" PRIu64 "\n", plan->revision);
	if (plan->archive.bases.count > 1)
		printf("not checked: older base backups (%d), and the log before revision %" PRIu64 "\n",
			   plan->archive.bases.count - 1, plan->base_revision);
}

/* A server that cannot be started says nothing about the backup. */
static enum exit_status prove_cluster(const struct restore_plan *plan)
{
	enum exit_status status = scratch_restore(plan, NULL);

	if (status == EXIT_DONE)
		print_proof(plan);
	else if (plan->shard != NULL)
		complain("could not verify shard \"%s\"", plan->shard);
	return status;
}

enum exit_status backup_prove(const struct arguments *arguments)
{
	struct restore_plan plan = {0};
	enum exit_status status;

	if (!is_directory(arguments->words[0]) && !is_regular_file(arguments->words[0]))
	{
		complain("\"%s\" is not a file or directory", arguments->words[0]);
		return EXIT_NOT_DONE;
	}
	interrupt_on_termination(true);
	status = plan_restore(&plan, arguments) ? EXIT_DONE : EXIT_NOT_SO;
	if (status == EXIT_DONE && plan.contents.n_shards == 0)
		status = prove_cluster(&plan);
	for (int i = 0; status == EXIT_DONE && i < plan.contents.n_shards; i++)
	{
		plan_select_shard(&plan, &plan.contents.shards[i]);
		status = prove_cluster(&plan);
	}
	plan_free(&plan);
	interrupt_on_termination(false);
	return interrupt_came() ? EXIT_NOT_DONE : status;
}
