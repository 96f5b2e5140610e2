/*
 * settle.c - ends the intents of dead coordinators, and deletes commit records, pauses and holds (N3, N7, N8, N18).
 *
 * Ages only decide when to act.  Acting too early costs somebody a retry, and nothing else.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "store/shards/directory.h"
#include "store/shards/worker.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/settings.h"

#define PAUSE_MS 100
#define BUSY_POLL_MS 50
#define RECORDS_PER_COMMAND 2000
#define RECORDS_POLL_MS 500

/*
 * Tells old rows by their revisions, which are slots: a row is at least as old as a sample of the applied slot that is not below
 * it.  Each duty keeps one sample until it has reached the age in question.
 */
typedef struct Age
{
	uint64 sampled_ms;
	uint64 sampled_slot;
	uint64 old_slot; /* rows up to this revision are old */
} Age;

static void sample_age(Age *age, const List *rows, uint64 age_ms)
{
	ListCell *cell;

	if (age->sampled_ms != 0 && clock_ms() < age->sampled_ms + age_ms)
	{
		/* A sample that no row is waiting for would only delay the next one. */
		foreach (cell, rows)
			if (((ShardRow *) lfirst(cell))->revision > age->old_slot &&
				((ShardRow *) lfirst(cell))->revision <= age->sampled_slot)
				return;
	}
	else if (age->sampled_ms != 0)
		age->old_slot = age->sampled_slot;
	age->sampled_ms = clock_ms();
	age->sampled_slot = pg_atomic_read_u64(&paxos_shared->applied_slot);
}

/* ---------------------------------------------------------------- pauses and holds */

/* All rows with the prefix go once one is old.  Returns whether there are any. */
static bool expire(const struct shard_member *self, const char *prefix, Age *age, uint64 age_ms)
{
	List *rows = shard_rows_read(prefix, NULL);
	struct operation *operations = palloc(2 * list_length(rows) * sizeof(*operations));
	bool is_old = false;
	ListCell *cell;
	uint32 n = 0;

	sample_age(age, rows, age_ms);
	foreach (cell, rows)
	{
		const ShardRow *row = lfirst(cell);

		is_old |= row->revision <= age->old_slot;
		operations[n++] = shard_row_require(row->key, row->revision);
		operations[n++] = shard_row_operation(OPERATION_DELETE, row->key);
	}
	if (is_old)
		(void) shard_submit(self, operations, n);
	return rows != NIL;
}

long shard_expire_rows(ShardState *state, const struct shard_member *self)
{
	static Age pause;
	static Age hold;

	(void) expire(self, SHARD_HOLD, &hold, SHARD_HOLD_MS);
	return expire(self, SHARD_PAUSE, &pause, PAUSE_MS) ? BUSY_POLL_MS : SHARD_IDLE_MS;
}

/* ---------------------------------------------------------------- other shards */

/*
 * The other shards of one turn.  One that does not answer is not asked again, and does not hold up the rest.  The directory must
 * be read after the rows that name them, or a name could still mean a removed shard.
 */
typedef struct Others
{
	const struct shard_directory *directory;
	bool is_current; /* the directory is the first shard's own */
	bool has_failed[SHARDS_MAX];
	ShardCall failure;
} Others;

/* Returns NULL if the shard has been removed (N14).  This shard's copy of the directory could also be too old to know it. */
static const struct shard_member *find_shard(Others *others, const char *name)
{
	if (shard_directory_member(others->directory, name) == NULL && !others->is_current)
	{
		others->directory = directory_fetch(&others->directory->members[0]).directory;
		others->is_current = true;
		memset(others->has_failed, 0, sizeof(others->has_failed));
	}
	return shard_directory_member(others->directory, name);
}

static bool try_call(Others *others, ShardCall *call)
{
	bool *has_failed = &others->has_failed[shard_directory_index(others->directory, call->shard->name)];

	if (!*has_failed && (*has_failed = !shard_try_call(call)))
		others->failure = *call;
	return !*has_failed;
}

static void report_failure(const Others *others)
{
	if (others->failure.shard != NULL)
		shard_raise_failure(&others->failure);
}

/* ---------------------------------------------------------------- intents */

/* N7: one command either finds the decision, or rules it out.  Returns false if the home does not answer. */
static bool ask_home(Others *others, const struct shard_member *home, const char *attempt, uint8 *branch)
{
	const char *record = psprintf(SHARD_RECORD "%s", attempt);
	struct operation operations[] = {shard_row_operation(OPERATION_CHECK, record),
									 shard_row_put(SHARD_GENERATION, shard_text_of("")),
									 shard_row_operation(OPERATION_GET, record)};
	ClientResult result;
	struct operation_result detail;
	ShardCall call;
	uint32 at = 0;

	operations[0].precondition = PRECONDITION_ABSENT;
	operations[1].branch = BRANCH_THEN;
	operations[2].branch = BRANCH_ELSE;
	call = shard_submit_call(home, &(Command){.operations = operations, .n_operations = lengthof(operations)},
							 EFFECT_NONE);
	if (!try_call(others, &call))
		return false;
	result = shard_submit_result(&call.reply);
	if (result.verdict != SHARD_DONE || !client_next_detail(&result, &at, &detail))
		return false;
	if (!result.succeeded)
	{
		struct shard_reader reader =
			shard_reader_of((struct shard_text){detail.row.value, detail.row.value_length});

		*branch = (uint8) shard_read_small(&reader, BRANCH_ELSE);
		shard_check_message(&reader);
	}
	return true;
}

long shard_settle_intents(ShardState *state, const struct shard_member *self)
{
	static Age age;
	List *intents = shard_rows_read(SHARD_INTENT, NULL);
	Others others = {.directory = shard_require_state()->directory};
	ListCell *cell;

	sample_age(&age, intents, (uint64) paxoskv_election_timeout);
	foreach (cell, intents)
	{
		const ShardRow *intent = lfirst(cell);
		const char *attempt = shard_row_suffix(intent, SHARD_INTENT);
		const struct shard_member *home;
		struct operation finish;
		uint8 branch = SHARD_ABORTED;

		if (intent->revision > age.old_slot)
			continue;
		if ((home = find_shard(&others, intent->value.data)) != NULL &&
			!ask_home(&others, home, attempt, &branch))
			continue;
		injection_point("settled");
		finish = shard_finish_operation(attempt, branch);
		(void) shard_submit(self, &finish, 1);
	}
	report_failure(&others);
	return intents != NIL ? BUSY_POLL_MS : SHARD_IDLE_MS;
}

/* ---------------------------------------------------------------- commit records */

typedef struct Participant
{
	const char *name;
	bool has_answered;
	List *intents;
} Participant;

/* N8.  Each shard is asked once in a turn, after the records have been read. */
static bool may_have_intent(Others *others, List **participants, const char *name, const char *attempt)
{
	Participant *participant = NULL;
	ListCell *cell;

	foreach (cell, *participants)
		if (strcmp(((Participant *) lfirst(cell))->name, name) == 0)
			participant = lfirst(cell);
	if (participant == NULL)
	{
		const struct shard_member *shard = find_shard(others, name);
		ShardCall call = shard_rows_call(shard, SHARD_INTENT);

		participant = palloc0(sizeof(*participant));
		participant->name = name;
		participant->has_answered = shard == NULL || try_call(others, &call);
		if (shard != NULL && participant->has_answered)
			participant->intents = shard_rows_result(&call.reply).rows;
		*participants = lappend(*participants, participant);
	}
	return !participant->has_answered ||
		   shard_rows_find(participant->intents, psprintf(SHARD_INTENT "%s", attempt)).revision != 0;
}

long shard_forget_records(ShardState *state, const struct shard_member *self)
{
	List *records = shard_rows_read(SHARD_RECORD, NULL);
	struct operation *deletes = palloc(RECORDS_PER_COMMAND * sizeof(*deletes));
	Others others = {.directory = shard_require_state()->directory};
	List *participants = NIL;
	uint32 n = 0;

	for (int i = 0; i < list_length(records); i++)
	{
		const ShardRow *record = list_nth(records, i);
		struct shard_reader reader = shard_reader_of(record->value);
		bool is_needed = false;

		(void) shard_read_number(&reader);
		while (!is_needed && shard_reader_has_more(&reader))
			is_needed = may_have_intent(&others, &participants, shard_read_string(&reader),
										shard_row_suffix(record, SHARD_RECORD));
		if (!is_needed)
			deletes[n++] = shard_row_operation(OPERATION_DELETE, record->key);
		if (n == RECORDS_PER_COMMAND || (n > 0 && i == list_length(records) - 1))
		{
			(void) shard_submit(self, deletes, n);
			n = 0;
		}
	}
	report_failure(&others);
	return RECORDS_POLL_MS;
}
