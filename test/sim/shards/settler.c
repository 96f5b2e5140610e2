/*
 * settler.c - how a shard's worker ends what others have left behind: intents, commit records, a pause and holds.
 *
 * This mirrors src/store/shards/settle.c.
 */
#include "model.h"

/* One command returns the commit record, or else rewrites the generation so that no decision can follow (N7). */
int ask_home(int home, const char *attempt)
{
	const char *key = text_of_number(SHARD_RECORD, value_of(attempt, (uint32_t) strlen(attempt)));
	struct command command = {.n = 0};
	const struct shard *after;
	const struct row *record;

	add_operation(&command, shard_row_operation(OPERATION_CHECK, key));
	command.operations[0].precondition = PRECONDITION_ABSENT;
	if (planted != BUG_generation_unchanged)
		add_operation(&command, shard_row_put(SHARD_GENERATION, shard_text_of("")));
	if ((after = submit(home, &command).shard) == NULL)
		return NOBODY;
	record = find_row(after, key);
	return record != NULL ? record->value.data[0] - '0' : SHARD_ABORTED;
}

/* The worker's own copy of the directory may be too old to know the shard, so only the first shard can tell (N14). */
static bool is_removed(int shard)
{
	if ((members_of(known_directory()) & BIT(shard)) != 0)
		return false;
	return planted == BUG_removal_judged_by_copy ||
		   (read_directory() != NULL && (members_of(known_directory()) & BIT(shard)) == 0);
}

static void settle_intent(int me, const struct intent *intent)
{
	const char *attempt = intent->key + strlen(SHARD_INTENT);
	int branch = SHARD_ABORTED;
	struct operation finish;

	if (planted != BUG_abort_by_timeout && (planted == BUG_removed_home_awaited || !is_removed(intent->home)))
		branch = ask_home(intent->home, attempt);
	if (branch == NOBODY)
		return;
	counts.settled++;
	finish = shard_finish_operation(attempt, (uint8_t) branch);
	(void) call_one(
		(struct call){.shard = me, .command = encode_command(&finish, 1, 0), .known_intent = intent});
}

/* A record is needed until each of its shards has said that it has no such intent (N8), or has been removed. */
static bool is_needed(const struct row *record)
{
	const char *attempt = record->key + strlen(SHARD_RECORD);
	const char *key = text_of_number(SHARD_INTENT, value_of(attempt, (uint32_t) strlen(attempt)));
	struct shard_reader reader = shard_reader_of(record->value);

	(void) shard_read_number(&reader);
	while (shard_reader_has_more(&reader) && planted != BUG_records_expire)
	{
		int shard = shard_number(shard_read_string(&reader));
		const struct shard *seen;

		if (planted != BUG_removed_participant_awaited && is_removed(shard))
			continue;
		if ((seen = look_at(shard)) == NULL || find_intent(seen, key) != NULL)
			return true;
	}
	return false;
}

/* Acting too early costs a coordinator a retry and nothing else, so the age may be tiny. */
void settle_round(int me)
{
	const struct shard old = shards[me];

	if (old.n_intents == 0 && !has_records(&old) && find_row(&old, SHARD_PAUSE) == NULL)
	{
		sleep_for(25);
		return;
	}
	sleep_for(options.intent_age);
	if (find_row(&old, SHARD_PAUSE) != NULL)
		(void) submit_one(me, shard_row_operation(OPERATION_DELETE, SHARD_PAUSE));
	for (int i = 0; i < old.n_intents && planted != BUG_nobody_settles; i++)
		if (find_intent(&shards[me], old.intents[i].key) != NULL)
			settle_intent(me, &old.intents[i]);
	for (int i = 0; i < old.n_rows; i++)
		if (is_record(&old.rows[i]) && !is_needed(&old.rows[i]))
			(void) submit_one(me, shard_row_operation(OPERATION_DELETE, old.rows[i].key));
}

/* Clocks differ, so some holds expire long before their backup expects it (N18). */
void expire_holds_round(int me)
{
	static const char *const keys[] = {SHARD_HOLD_MOVES, SHARD_HOLD_PREPARES};
	struct command command = {.n = 0};

	if (find_row(&shards[me], SHARD_HOLD_MOVES) == NULL)
	{
		sleep_for(20);
		return;
	}
	sleep_for(ONE_OF(10, 60, 300, 300));
	for (int i = 0; i < 2; i++)
	{
		add_operation(&command, shard_row_require(keys[i], row_revision(&shards[me], keys[i])));
		add_operation(&command, shard_row_operation(OPERATION_DELETE, keys[i]));
	}
	(void) submit(me, &command);
}
