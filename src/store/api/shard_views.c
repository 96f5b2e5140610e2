/*
 * shard_views.c - the functions behind the views of shards and ranges.  A shard that cannot be reached makes none of them fail.
 */
#include "postgres.h"

#include "access/xact.h"
#include "funcapi.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/shards/admin.h"
#include "store/shards/route.h"
#include "store/shared/clock.h"

#define SHARD_COLUMNS 12
#define RANGE_COLUMNS 7
#define STAT_COLUMNS 14
#define ADDRESS_COLUMNS 4
#define STATUS_ROWS SHARD_INTENT " " SHARD_RECORD " " SHARD_TROUBLE

PG_FUNCTION_INFO_V1(paxos_shard_addresses);
PG_FUNCTION_INFO_V1(paxoskv_owns);
PG_FUNCTION_INFO_V1(paxoskv_read_shards);
PG_FUNCTION_INFO_V1(paxoskv_read_ranges);
PG_FUNCTION_INFO_V1(paxoskv_measure_range);
PG_FUNCTION_INFO_V1(paxoskv_read_stat_shard);

static ShardState *state_if_sharded(void)
{
	return paxos_shared != NULL && client_in_store_database() ? shard_state() : NULL;
}

/* Even this shard is asked over a link, so that its failure is not an error.  A detached shard contacts nobody. */
static bool try_call(const ShardState *state, ShardCall *call)
{
	call->needs_link = true;
	call->deadline = clock_ms() + Min(2 * (uint64) paxoskv_election_timeout, (uint64) paxoskv_commit_timeout);
	call->message = "this node's shard is detached";
	return shard_is_attached(state) && shard_try_call(call);
}

/* Returns the first shard's directory, or else this node's copy. */
static struct shard_directory current_directory(const ShardState *state)
{
	ShardCall call = shard_rows_call(&state->directory->members[0], SHARD_DIRECTORY);
	const struct shard_directory *directory = NULL;

	if (try_call(state, &call))
		directory = shard_directory_decode(
			shard_rows_find(shard_rows_result(&call.reply).rows, SHARD_DIRECTORY).value);
	return directory != NULL ? *directory : *state->directory;
}

/* ---------------------------------------------------------------- shards */

Datum paxos_shard_addresses(PG_FUNCTION_ARGS)
{
	const ShardState *state = state_if_sharded();

	InitMaterializedSRF(fcinfo, 0);
	for (uint32 i = 0; state != NULL && i < state->directory->n_members; i++)
	{
		RowBuilder row = row_begin(ADDRESS_COLUMNS);

		row_add_text_or_null(&row, state->directory->members[i].name);
		row_add_text_or_null(&row, state->directory->members[i].addresses);
		row_add_text_or_null(&row, state->directory->members[i].cluster_id);
		row_add_bool(&row, i == 0);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* Adds columns intents, oldest_intent_at and commit_records. */
static void add_transactions(RowBuilder *row, const List *rows)
{
	TimestampTz oldest = 0;
	uint64 n_intents = 0;
	uint64 n_records = 0;
	ListCell *cell;

	foreach (cell, rows)
	{
		const ShardRow *found = lfirst(cell);

		n_records += shard_row_suffix(found, SHARD_RECORD) != NULL;
		if (shard_row_suffix(found, SHARD_INTENT) != NULL && (n_intents++ == 0 || found->written_at < oldest))
			oldest = found->written_at;
	}
	row_add_int64(row, n_intents);
	row_add_int64_or_null(row, (uint64) oldest); /* a timestamptz is an int64 */
	row_add_int64(row, n_records);
}

static void add_status(RowBuilder *row, const ShardState *state, const struct shard_member *shard)
{
	ShardCall call = shard_rows_call(shard, STATUS_ROWS);
	ShardRows found;

	if (!try_call(state, &call))
	{
		row_add_text_or_null(row, "unreachable");
		while (row->n < SHARD_COLUMNS - 1)
			row_add_null(row);
		row_add_text_or_null(row, call.address != NULL ? psprintf("%s: %s", call.address, call.message)
													   : call.message);
		return;
	}
	found = shard_rows_result(&call.reply);
	row_add_text_or_null(row, shard->is_leaving ? "leaving" : "active");
	row_add_text_or_null(row, call.address);
	row_add_int64(row, found.revision);
	add_transactions(row, found.rows);
	row_add_text_or_null(row, shard_rows_find(found.rows, SHARD_TROUBLE).value.data);
}

Datum paxoskv_read_shards(PG_FUNCTION_ARGS)
{
	const ShardState *state = state_if_sharded();
	struct shard_directory directory = {0};

	InitMaterializedSRF(fcinfo, 0);
	if (state != NULL)
		directory = current_directory(state);
	for (uint32 i = 0; i < directory.n_members; i++)
	{
		RowBuilder row = row_begin(SHARD_COLUMNS);

		row_add_text_or_null(&row, directory.members[i].name);
		row_add_text_or_null(&row, directory.members[i].addresses);
		row_add_text_or_null(&row, directory.members[i].cluster_id);
		row_add_bool(&row, i == 0);
		row_add_bool(&row, strcmp(directory.members[i].name, state->self.name) == 0);
		add_status(&row, state, &directory.members[i]);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* ---------------------------------------------------------------- ranges */

/* Adds columns move_state and copied_keys for the open move, given its destination's row. */
static void add_move(RowBuilder *row, const struct shard_directory *directory, struct shard_move move)
{
	const char *state = shard_directory_is_canceled(directory) ? "canceling" : "copying";

	if (move.number != directory->plan.number)
		move = (struct shard_move){0};
	if (move.state == MOVE_DROPPING || move.state == MOVE_DROPPED)
		state = "canceling";
	row_add_text_or_null(row, move.state == MOVE_TAKEN_OVER ? "purging" : state);
	row_add_int64(row, move.copied_keys);
}

static void add_range(FunctionCallInfo fcinfo, const ShardState *state,
					  const struct shard_directory *directory, const struct shard_range *range)
{
	RowBuilder row = row_begin(RANGE_COLUMNS);
	const struct shard_plan *plan = &directory->plan;
	bool is_open = plan->number != 0 && shard_spans_overlap(&plan->span, &range->span);
	bool is_wanted = strcmp(range->owner, range->target) != 0;
	struct shard_move move = {0};

	if (is_open)
	{
		ShardCall call = shard_rows_call(shard_directory_member(directory, plan->destination), SHARD_MOVE);

		if (try_call(state, &call))
			move = shard_move_decode(shard_rows_find(shard_rows_result(&call.reply).rows, SHARD_MOVE).value);
	}
	row_add_text_or_null(&row, shard_text_copy(range->span.partition));
	row_add_text_or_null(&row, shard_text_copy(range->span.start));
	row_add_text_or_null(&row, shard_text_copy(range->span.end));
	row_add_text_or_null(&row, is_open && move.number == plan->number && move.state == MOVE_TAKEN_OVER
								   ? plan->destination
								   : range->owner);
	row_add_text_or_null(&row, is_open ? plan->destination : is_wanted ? range->target : "");
	if (is_open)
		add_move(&row, directory, move);
	else
	{
		row_add_text_or_null(&row, is_wanted ? "waiting" : "");
		row_add_null(&row);
	}
	row_put(fcinfo, &row);
}

Datum paxoskv_read_ranges(PG_FUNCTION_ARGS)
{
	const ShardState *state = state_if_sharded();
	struct shard_directory directory;
	ShardCall call = {.shard = &directory.members[0], .method = METHOD_PARTITIONS};

	InitMaterializedSRF(fcinfo, 0);
	if (state == NULL)
		PG_RETURN_NULL();
	directory = current_directory(state);
	if (try_call(state, &call))
		shard_add_partitions(&directory.map, &call.reply);
	for (uint32 i = 0; i < directory.map.n; i++)
		add_range(fcinfo, state, &directory, &directory.map.ranges[i]);
	PG_RETURN_NULL();
}

static struct shard_text bound_argument(FunctionCallInfo fcinfo, int position, struct shard_text if_null)
{
	return PG_ARGISNULL(position) ? if_null : shard_text_of(text_to_cstring(PG_GETARG_TEXT_PP(position)));
}

/* The sizes of arbitrary spans would let a monitoring role find the names of all keys. */
static bool is_listed(const ShardState *state, const struct shard_span *span)
{
	struct shard_span listed = shard_map_find(&state->directory->map, span).span;

	return shard_text_compare(listed.start, span->start) == 0 &&
		   shard_text_compare(listed.end, span->end) == 0 &&
		   !is_internal_partition(span->partition.data, span->partition.length);
}

/*
 * The view calls this once for each of two columns, so the last result of a statement is kept.  So is the last shard that has not
 * answered, which may have hundreds of ranges.
 */
Datum paxoskv_measure_range(PG_FUNCTION_ARGS)
{
	static struct
	{
		TimestampTz statement;
		struct state_hash question;
		char silent_shard[SHARD_NAME_MAX + 1];
		Datum size[2];
	} last;
	const ShardState *state = state_if_sharded();
	struct shard_text none = shard_text_of("");
	const char *name = bound_argument(fcinfo, 0, none).data;
	struct shard_span span = {bound_argument(fcinfo, 1, none), bound_argument(fcinfo, 2, none),
							  bound_argument(fcinfo, 3, (struct shard_text){0}), false};
	ShardCall call = shard_measure_call(state != NULL ? shard_directory_member(state->directory, name) : NULL,
										&span, MEASURE_SIZE);
	struct state_hash question = state_hash_bytes(state_hash_bytes(0, name, (uint32) strlen(name)).low,
												  call.arguments.data, (uint32) call.arguments.length);

	if (last.statement != GetCurrentStatementStartTimestamp())
		memset(&last, 0, sizeof(last));
	last.statement = GetCurrentStatementStartTimestamp();
	if (call.shard == NULL || !is_listed(state, &span) || strcmp(last.silent_shard, name) == 0)
		PG_RETURN_NULL();
	if (memcmp(&question, &last.question, sizeof(question)) == 0)
		last.question = (struct state_hash){0}; /* a later query of the same statement measures again */
	else if (try_call(state, &call))
	{
		ShardSize size = shard_measure_result(&call.reply);

		last.question = question;
		last.size[0] = UInt64GetDatum(size.keys);
		last.size[1] = UInt64GetDatum(size.bytes);
	}
	else
	{
		strlcpy(last.silent_shard, name, sizeof(last.silent_shard));
		PG_RETURN_NULL();
	}
	PG_RETURN_ARRAYTYPE_P(construct_array(last.size, lengthof(last.size), INT8OID, sizeof(int64),
										  FLOAT8PASSBYVAL, TYPALIGN_DOUBLE));
}

/* The first call of a query reads the own map in that query's snapshot, so that it fits the rows. */
Datum paxoskv_owns(PG_FUNCTION_ARGS)
{
	struct shard_holdings *shard = fcinfo->flinfo->fn_extra;
	TextArgument partition = sql_text_of_datum(PG_GETARG_DATUM(0));
	TextArgument key = sql_text_of_datum(PG_GETARG_DATUM(1));
	struct shard_span span = shard_span_of_key((struct shard_text){partition.data, partition.length},
											   (struct shard_text){key.data, key.length});

	if (shard == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(fcinfo->flinfo->fn_mcxt);
		const ShardState *state = state_if_sharded();

		shard = palloc0(sizeof(*shard));
		if (state != NULL)
			*shard = (struct shard_holdings){
				pstrdup(state->self.name), shard_is_attached(state),
				shard_own_decode(shard_row_read(SHARD_OWN, GetActiveSnapshot()).value), NULL, 0};
		fcinfo->flinfo->fn_extra = shard;
		MemoryContextSwitchTo(caller);
	}
	PG_RETURN_BOOL(shard->name == NULL || shard_owns(shard, &span));
}

/* ---------------------------------------------------------------- this node's shard */

Datum paxoskv_read_stat_shard(PG_FUNCTION_ARGS)
{
	const ShardState *state = state_if_sharded();
	RowBuilder row = row_begin(STAT_COLUMNS);
	const struct shard_member *self;
	const struct shard_plan *plan;
	List *rows;

	InitMaterializedSRF(fcinfo, 0);
	if (state == NULL)
		PG_RETURN_NULL();
	self = shard_directory_member(state->directory, state->self.name);
	plan = &state->directory->plan;
	rows = shard_rows_read(SHARD_PREFIX, NULL);
	row_add_text_or_null(&row, state->self.name);
	row_add_bool(&row, shard_is_first(state));
	row_add_text_or_null(&row, !shard_is_attached(state) ? "detached"
							   : self == NULL            ? "removed"
							   : self->is_leaving        ? "leaving"
														 : "active");
	row_add_int32(&row, state->directory->n_members);
	add_transactions(&row, rows);
	if (plan->number != 0 && strcmp(plan->destination, state->self.name) == 0)
		add_move(&row, state->directory, shard_move_decode(shard_rows_find(rows, SHARD_MOVE).value));
	else
	{
		row_add_null(&row);
		row_add_null(&row);
	}
	for (int i = 0; i < SHARD_COUNTERS; i++)
		row_add_int64(&row, pg_atomic_read_u64(&paxos_shared->shards.counters[i]));
	row_add_text_or_null(&row, shard_rows_find(rows, SHARD_TROUBLE).value.data);
	row_put(fcinfo, &row);
	PG_RETURN_NULL();
}
