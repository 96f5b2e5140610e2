/*
 * shards.c - asks each other shard for its verdict on itself, over the links that clients' calls use.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "health/shards.h"
#include "store/shards/submit.h"
#include "store/shared/settings.h"

#define INTENT_AGE_MS 60000

static void report(Health *health, HealthVerdict verdict, const char *problem, const char *remedy)
{
	health_add(health, (HealthProblem){verdict, 0, "shard", problem, remedy});
}

static bool has_old_intent(void)
{
	ListCell *cell;

	foreach (cell, shard_rows_read(SHARD_INTENT, NULL))
		if (TimestampDifferenceExceeds(((ShardRow *) lfirst(cell))->written_at, GetCurrentTimestamp(),
									   INTENT_AGE_MS))
			return true;
	return false;
}

/* Returns NULL unless this cluster is a shard that may contact the others. */
static const ShardState *check_own_shard(Health *health)
{
	const ShardState *state = health->is_current && !paxoskv_physical ? shard_state() : NULL;
	ShardRow trouble;

	if (state == NULL)
		return NULL;
	if (!shard_is_attached(state))
	{
		report(health, UNAVAILABLE, "The shard is detached, and serves no keys.",
			   "Reattach it with paxos_add_shard(), or finish the restore of all shards.");
		return NULL;
	}
	if (shard_directory_member(state->directory, state->self.name) == NULL)
		report(health, DEGRADED, "The shard was removed from the store.",
			   "Point its clients at another shard, and shut it down.");
	trouble = shard_row_read(SHARD_TROUBLE, NULL);
	if (trouble.value.length > 0)
		report(health, DEGRADED, psprintf("The shard's worker keeps failing: %s", trouble.value.data),
			   "See the server log on the shard's leader.");
	if (has_old_intent())
		report(health, DEGRADED, "A transaction across shards has held its keys for over a minute.",
			   "It is finished automatically once all shards answer; see paxoskv.shards.");
	return state;
}

/* A node that is cut off cannot speak for its shard.  This error makes the caller try the next one. */
void shard_serve_health(struct shard_reader *arguments, ShardReply *reply)
{
	Health health = health_of_cluster();
	ListCell *cell;

	if (!health.is_current)
		ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
						errmsg_internal("%s", ((HealthProblem *) linitial(health.problems))->problem)));
	(void) check_own_shard(&health);
	foreach (cell, health.problems)
	{
		const HealthProblem *problem = lfirst(cell);

		shard_write_number(&reply->fields, problem->verdict);
		shard_write_string(&reply->fields, problem->check);
		shard_write_string(&reply->fields, problem->problem);
		shard_write_string(&reply->fields, problem->remedy);
	}
}

static void add_answer(Health *health, ShardCall *call)
{
	if (call->status != CALL_ANSWERED)
		report(health, UNAVAILABLE,
			   psprintf("Shard \"%s\" is unavailable at %s: %s", call->shard->name, call->address,
						call->message),
			   "Start its nodes. If they are running, check its addresses in paxoskv.shards, "
			   "paxoskv.shard_conninfo here, and pg_hba.conf there.");
	while (call->status == CALL_ANSWERED && shard_reader_has_more(&call->reply))
	{
		HealthProblem problem = {.verdict =
									 shard_read_number(&call->reply) == UNAVAILABLE ? UNAVAILABLE : DEGRADED};

		problem.check = shard_read_string(&call->reply);
		problem.problem = psprintf("In shard \"%s\": %s", call->shard->name, shard_read_string(&call->reply));
		problem.remedy = shard_read_string(&call->reply);
		shard_check_message(&call->reply);
		health_add(health, problem);
	}
}

Health health_of_store(void)
{
	Health health = health_of_cluster();
	const ShardState *state = check_own_shard(&health);
	ShardCall *calls;
	int n = 0;

	if (state == NULL)
		return health;
	calls = palloc(state->directory->n_members * sizeof(ShardCall));
	for (uint32 i = 0; i < state->directory->n_members; i++)
		if (strcmp(state->directory->members[i].name, state->self.name) != 0)
			calls[n++] = (ShardCall){.shard = &state->directory->members[i],
									 .method = METHOD_HEALTH,
									 .probe_ms = health_patience_ms()};
	shard_try_calls(calls, n);
	for (int i = 0; i < n; i++)
		add_answer(&health, &calls[i]);
	return health;
}
