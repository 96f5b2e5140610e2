/*
 * move.c - the destination's worker takes the open move one step further (N9 to N13).  rules/moves.c says which step is next.
 */
#include "postgres.h"

#include "utils/snapmgr.h"

#include "base/bytes.h"
#include "store/catalog/history_rows.h"
#include "store/shards/directory.h"
#include "store/shards/rules/moves.h"
#include "store/shards/worker.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"

/* Calls wait for the step after the release, so that should be small.  But writers must not be able to put it off forever. */
#define CAUGHT_UP_CHANGES 500
#define CATCH_UP_STEPS_MAX 20
#define PAUSE_MS 100
#define PAUSE_POLL_US 1000L
/* An intent that outlasts a pause is waiting to be settled. */
#define RELEASE_RETRY_MS 1000
/* The other duties wait while the worker calls a shard that does not answer. */
#define CANCEL_RETRY_MS 2000
#define RESTARTS_REPORTED 3
/* What advance() adds to a command. */
#define ADVANCE_OPERATIONS 5

/* This worker's experience with the open move. */
static struct
{
	uint64 number;
	uint32 n_catch_up_steps;
	uint32 n_restarts;
	struct shard_purge_cursor purged;
} progress;

/* A shard's rows "move" and "own", of one snapshot. */
typedef struct Side
{
	const struct shard_member *shard;
	struct shard_move move;
	uint64 move_revision;
	struct shard_map own;
	uint64 own_revision;
	/* N10: a destination whose copy was never complete cannot have asked for the release. */
	bool was_never_complete;
} Side;

typedef struct Move
{
	const struct shard_directory *directory;
	const struct shard_plan *plan;
	const struct shard_member *source;
	Side here;
} Move;

static Side side_of(const struct shard_member *shard, const List *rows)
{
	ShardRow move = shard_rows_find(rows, SHARD_MOVE);
	ShardRow own = shard_rows_find(rows, SHARD_OWN);

	return (Side){shard,         shard_move_decode(move.value),
				  move.revision, shard_own_decode(own.value),
				  own.revision,  shard_rows_find(rows, SHARD_INCOMPLETE).revision == move.revision};
}

static Side fetch_side(const struct shard_member *shard)
{
	return side_of(shard, shard_fetch_rows(shard, SHARD_MOVE " " SHARD_OWN).rows);
}

/*
 * Submits operations together with a new row "move", provided that the side's rows are unchanged.  There must be room for five more
 * operations.  The row is read back, because its revision is a slot, which the result of a command on keys does not tell.
 */
static ClientResult advance(Side *side, const struct shard_move *move, struct operation *operations, uint32 n)
{
	ClientResult result;
	struct operation_result detail;
	uint32 at = 0;

	side->was_never_complete &= shard_move_has_copy(move) && !move->is_complete;
	if (side->was_never_complete)
		operations[n++] = shard_row_put(SHARD_INCOMPLETE, shard_text_of(""));
	operations[n++] = shard_row_require(SHARD_MOVE, side->move_revision);
	operations[n++] = shard_row_require(SHARD_OWN, side->own_revision);
	operations[n++] = shard_row_put(SHARD_MOVE, shard_move_encode(move));
	operations[n++] = shard_row_operation(OPERATION_GET, SHARD_MOVE);
	result = shard_submit(side->shard, operations, n);
	while (client_next_detail(&result, &at, &detail))
		side->move_revision = detail.row.revision;
	if (result.verdict == SHARD_DONE)
		side->move = *move;
	return result;
}

static bool set_state(Side *side, enum shard_move_state state, bool has_failed)
{
	struct shard_move move = {.number = side->move.number,
							  .state = state,
							  .span = side->move.span,
							  .has_failed = has_failed,
							  .next = side->move.span.start};
	struct operation operations[ADVANCE_OPERATIONS];

	return advance(side, &move, operations, 0).verdict == SHARD_DONE;
}

static struct operation assign(const Side *side, const struct shard_span *span, const char *owner,
							   uint64 since)
{
	struct shard_map own = side->own;

	shard_map_assign(&own, span, owner, since);
	shard_map_merge(&own, false);
	return shard_row_put(SHARD_OWN, shard_own_encode(&own));
}

/* Returns whether the range is empty now. */
static bool purge_part(Side *side, const struct shard_move *move)
{
	const char *cluster_id = side->shard->cluster_id;
	struct shard_span rest = shard_purge_rest(&progress.purged, cluster_id, side->move_revision, move->span);
	struct operation operations[1 + ADVANCE_OPERATIONS] = {shard_span_operation(OPERATION_PURGE, &rest)};
	ClientResult result = advance(side, move, operations, 1);
	struct operation_result purge;
	uint32 at = 0;

	if (result.verdict != SHARD_DONE || !client_next_detail(&result, &at, &purge))
		return false;
	shard_purge_advance(&progress.purged, cluster_id, side->move_revision,
						(struct shard_text){purge.row.value, purge.row.value_length});
	return result.rows_removed < SHARD_PURGE_KEYS;
}

/* ---------------------------------------------------------------- beginning and ending */

/* The own map gets the source's name, so that a call that comes here too early is sent straight back. */
static void begin(Move *move)
{
	const struct shard_plan *plan = move->plan;
	struct shard_move row = {.number = plan->number, .state = MOVE_CLEARING, .span = plan->span};
	struct operation operations[1 + ADVANCE_OPERATIONS] = {assign(&move->here, &plan->span, plan->source, 0)};

	if (shard_map_owns_any(&move->here.own, plan->destination, &plan->span))
		elog(ERROR, "shard \"%s\" already owns keys of move " UINT64_FORMAT, plan->destination, plan->number);
	move->here.was_never_complete = true;
	(void) advance(&move->here, &row, operations, 1);
}

/* A reattached shard may own the range of a copy that it never completed (N14). */
static void clear(Side *here)
{
	bool is_dropping = here->move.state == MOVE_DROPPING;

	if ((is_dropping && shard_map_owns_any(&here->own, here->shard->name, &here->move.span)) ||
		purge_part(here, &here->move))
		if (set_state(here, is_dropping ? MOVE_DROPPED : MOVE_COPYING, here->move.has_failed))
			injection_point("cleared");
}

/* Closes the move as that side's row says, unless the side's cluster has since been replaced (N14). */
static void close_move(const Move *move, const Side *side)
{
	const struct shard_move *row = &side->move;
	DirectoryEdit edit;

	do
	{
		edit = directory_fetch(&move->directory->members[0]);
		if (edit.directory->plan.number != row->number ||
			strcmp(directory_require_member(edit.directory, side->shard->name)->cluster_id,
				   side->shard->cluster_id) != 0)
			return;
		shard_directory_close_move(edit.directory, row->state == MOVE_TAKEN_OVER, row->has_failed);
	} while (!directory_store(&edit));
	ereport(LOG, (errmsg("paxoskv has %s move %llu from shard \"%s\" to shard \"%s\"",
						 row->state == MOVE_TAKEN_OVER ? "completed" : "canceled",
						 (unsigned long long) row->number, move->plan->source, move->plan->destination)));
}

/* N11.  Returns whether there is more to do. */
static bool purge_source(const Move *move)
{
	Side source = fetch_side(move->source);
	struct shard_move row = {
		.number = move->plan->number, .state = MOVE_RELEASED, .span = move->plan->span, .is_complete = true};

	if (source.move.number <= row.number && !purge_part(&source, &row))
		return true;
	injection_point("purged");
	close_move(move, &move->here);
	return false;
}

/* ---------------------------------------------------------------- the source's decision (N10) */

static enum shard_verdict try_release(const Move *move, Side *source)
{
	const struct shard_plan *plan = move->plan;
	struct shard_move row = {.number = plan->number, .state = MOVE_RELEASED, .span = plan->span};
	struct operation operations[3 + ADVANCE_OPERATIONS] = {
		shard_span_operation(OPERATION_RELEASE, &plan->span), shard_row_require(SHARD_HOLD_MOVES, 0),
		assign(source, &plan->span, plan->destination, 0)};

	return (enum shard_verdict) advance(source, &row, operations, 3).verdict;
}

/*
 * Before the source decides, both ends get the policy (N17), and a directory that has this move, which a first shard that loses its
 * latest changes can then recover from them (N14).  Returns false while the source's row describes a copy that it has yet to drop.
 */
static bool prepare_source(const Move *move, Side *source)
{
	directory_sync(&move->directory->members[0], move->here.shard);
	directory_sync(&move->directory->members[0], move->source);
	*source = fetch_side(move->source);
	return !shard_move_has_copy(&source->move);
}

static enum shard_verdict release(const Move *move)
{
	struct operation operation = shard_span_operation(OPERATION_RELEASE, &move->plan->span);
	enum shard_verdict verdict;
	Side source;

	if (!prepare_source(move, &source) || source.move.number >= move->plan->number)
		return SHARD_REQUIRED;
	if ((verdict = try_release(move, &source)) != SHARD_BUSY || !shard_can_drain(move->source, &operation, 1))
		return verdict;
	shard_set_pause(move->source, true); /* N3 */
	for (uint64 until = clock_ms() + PAUSE_MS;
		 (verdict = try_release(move, &source)) == SHARD_BUSY && clock_ms() < until;)
		shard_sleep(PAUSE_POLL_US);
	shard_set_pause(move->source, false);
	return verdict;
}

/* Returns false if the source has released the range, or may still do so. */
static bool keep(const struct shard_plan *plan, Side *source)
{
	if (source->move.number >= plan->number)
		return source->move.number == plan->number && source->move.state == MOVE_KEPT;
	source->move = (struct shard_move){.number = plan->number, .span = plan->span};
	return set_state(source, MOVE_KEPT, false);
}

/*
 * A shard that was reattached during the move may have lost the record of its complete copy.  Version 0.4.0 rewrites the row "self"
 * without recording which move is open, so it could have been this one.  Adding a removed shard also rewrites it, but only
 * a reattachment writes the row "floor" first.
 */
static bool may_have_asked_for_release(const Move *move)
{
	ShardRow self = shard_row_read(SHARD_SELF, NULL);
	ShardRow reattached = shard_row_read(SHARD_REATTACHED, NULL);

	return !move->here.was_never_complete ||
		   strtou64(reattached.value.data, NULL, 10) == move->plan->number ||
		   (self.revision != self.create_revision && self.revision != reattached.revision &&
			shard_row_read(SHARD_FLOOR, NULL).revision != 0);
}

/* Returns whether the copy is being dropped now. */
static bool cancel(Move *move, bool has_failed)
{
	bool skips_source = !may_have_asked_for_release(move) &&
						directory_try_sync(&move->directory->members[0], move->source) != NULL;
	Side source;

	return (skips_source || (prepare_source(move, &source) && keep(move->plan, &source))) &&
		   set_state(&move->here, MOVE_DROPPING, has_failed);
}

/* A detached source may have lost its release, which only the reattachment can tell (N14). */
long shard_cancel_stalled_move(ShardState *state, const struct shard_member *self)
{
	Move move = {.directory = state->directory, .plan = &state->directory->plan};
	List *rows;
	Side source;

	if (!shard_is_first(state) || move.plan->number == 0 || !shard_directory_is_canceled(move.directory) ||
		directory_try_sync(self, shard_directory_member(move.directory, move.plan->destination)) == NULL)
		return SHARD_IDLE_MS;
	move.source = shard_directory_member(move.directory, move.plan->source);
	directory_sync(self, move.source);
	rows = shard_fetch_rows(move.source, SHARD_MOVE " " SHARD_OWN " " SHARD_SELF).rows;
	source = side_of(move.source, rows);
	if (strcmp(shard_self_decode(shard_rows_find(rows, SHARD_SELF).value).cluster_id,
			   move.source->cluster_id) == 0 &&
		!shard_move_has_copy(&source.move) && keep(move.plan, &source))
		close_move(&move, &source);
	return CANCEL_RETRY_MS;
}

/* ---------------------------------------------------------------- copying */

static struct operation raise_above(const ShardExport *export)
{
	uint8 *operand = palloc(SHARD_RAISE_BYTES);

	put_u64(operand, export->move.through + 1);
	operand[8] = export->have_ids_expired;
	return (struct operation){
		.kind = OPERATION_RAISE, .operand = (const char *) operand, .operand_length = SHARD_RAISE_BYTES};
}

/* O7: the source has released the range by now, so it cannot have applied a request ID that has this revision or a later one. */
static struct operation record_takeover(void)
{
	(void) client_wait_for_read(READ_LINEARIZABLE);
	return shard_row_put(SHARD_TAKEOVER,
						 shard_text_of(psprintf(UINT64_FORMAT, client_applied_revision() + 1)));
}

/* Returns the operations of one of the source's commands, with room for a takeover's. */
static struct operation *decode_imports(struct shard_text entry, uint32 *n)
{
	const uint32 room = 5 + ADVANCE_OPERATIONS;
	Command command = {0};
	struct operation *operations =
		entry.length > 0 ? shard_decode_command(entry, room, &command) : palloc(room * sizeof(*operations));

	*n = command.n_operations;
	return operations;
}

/* The histories of this shard's policy, before an export. */
typedef struct Histories
{
	uint64 policy_revision;
	List *kept; /* the KeptHistories that have keys in the range */
	List *sent; /* the same for the floors that the source has sent */
} Histories;

static Histories read_histories(const struct shard_span *span)
{
	Relation table = shard_begin_snapshot();
	Histories histories = {shard_row_read(POLICY_VERSION_KEY, GetActiveSnapshot()).revision, NIL, NIL};
	ListCell *cell;

	foreach (cell, history_kept(shard_text_copy(span->partition), GetActiveSnapshot(), CurrentMemoryContext))
	{
		KeyRange keys = shard_key_range(span);

		if (history_narrow(lfirst(cell), &keys))
			histories.kept = lappend(histories.kept, lfirst(cell));
	}
	shard_end_snapshot(table);
	return histories;
}

static const KeptHistory *find_history(List *histories, const KeptHistory *wanted)
{
	ListCell *cell;

	foreach (cell, histories)
		if (strcmp(((KeptHistory *) lfirst(cell))->keys.start, wanted->keys.start) == 0)
			return lfirst(cell);
	return NULL;
}

static bool has_keys_of(const Side *here, const KeptHistory *kept)
{
	struct shard_span span = shard_span_of_range(&kept->keys);

	return shard_map_owns_any(&here->own, here->shard->name, &span);
}

/* Notes the source's floors.  It takes out those of histories with keys in this shard, which go on with their own until the takeover. */
static uint32 note_floors(const Side *here, Histories *histories, struct operation *imports, uint32 n)
{
	uint32 n_left = 0;

	for (uint32 i = 0; i < n; i++)
	{
		if (history_is_floor(&imports[i]))
		{
			KeptHistory *sent = palloc(sizeof(*sent));

			*sent = history_of_floor(imports[i].key, imports[i].key_length, imports[i].value,
									 imports[i].value_length);
			histories->sent = lappend(histories->sent, sent);
			if (find_history(histories->kept, sent) != NULL && has_keys_of(here, sent))
				continue;
		}
		imports[n_left++] = imports[i];
	}
	return n_left;
}

/*
 * K13: gives the floors a new create revision, from which the retention counts, because this shard's marks say nothing about the source's
 * revisions.  The source has recorded nothing for a history that it does not know yet, so that one begins with the range as it was exported.
 * K18: if a history has keys here already, no revision stands for an earlier time in both ranges, so its floor is dated now.
 */
static bool renew_floors(Side *here, const Histories *histories, uint64 exported)
{
	List *all = read_histories(&here->move.span).kept;
	struct operation *operations = palloc((list_length(all) + ADVANCE_OPERATIONS) * sizeof(*operations));
	uint64 newest = client_applied_revision();
	ListCell *cell;
	uint32 n = 0;

	newest = Max(newest, exported);
	foreach (cell, all)
	{
		KeptHistory *kept = lfirst(cell);
		const KeptHistory *sent = find_history(histories->sent, kept);
		uint64 floor = sent != NULL ? sent->floor : exported;
		bool merges = has_keys_of(here, kept);

		kept->floor = merges ? Max(kept->floor, floor) : floor;
		kept->floor_revision = Max(newest, kept->floor_revision + 1);
		kept->create_revision = newest;
		if (merges || sent == NULL)
			kept->floor_date_us = GetCurrentTimestamp() + UNIX_EPOCH_US;
		operations[n++] = history_import_of_floor(kept);
	}
	if (n > 0 && advance(here, &here->move, operations, n).verdict != SHARD_DONE)
		return false;
	/* Apply ignores the import of a floor that a trim has raised meanwhile. */
	foreach (cell, read_histories(&here->move.span).kept)
		if (((KeptHistory *) lfirst(cell))->create_revision != newest)
			return false;
	return true;
}

/*
 * A takeover also rewrites the generation.  Otherwise the decision of a coordinator that was suspended while this shard was removed
 * and added again could commit what the other shards have aborted.
 */
static bool import(Side *here, ShardExport *export, Histories *histories, bool takes_over)
{
	struct operation *operations;
	ListCell *cell;
	uint32 n;

	foreach (cell, export->commands)
	{
		operations = decode_imports(*(struct shard_text *) lfirst(cell), &n);
		n = note_floors(here, histories, operations, n);
		if (advance(here, &here->move, operations, n).verdict != SHARD_DONE)
			return false;
	}
	operations = decode_imports(export->page, &n);
	if (takes_over)
	{
		if (!renew_floors(here, histories, export->move.through))
			return false;
		export->move.state = MOVE_TAKEN_OVER;
		operations[n++] = shard_row_require(POLICY_VERSION_KEY, histories->policy_revision);
		operations[n++] = raise_above(export);
		operations[n++] = record_takeover();
		operations[n++] = assign(here, &here->move.span, here->shard->name, export->move.through + 1);
		operations[n++] = shard_row_put(SHARD_GENERATION, shard_text_of(""));
	}
	return advance(here, &export->move, operations, n).verdict == SHARD_DONE;
}

static void start_over(Side *here)
{
	(void) set_state(here, MOVE_CLEARING, false);
	if (++progress.n_restarts % RESTARTS_REPORTED == 0)
		ereport(ERROR, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
						errmsg("move %llu has started over %u times, because the source's "
							   "paxoskv.watch_buffer did not hold all changes",
							   (unsigned long long) progress.number, progress.n_restarts),
						errdetail("Clearing the partition has the same effect.")));
}

bool shard_move_is_stuck(void)
{
	return progress.n_restarts >= RESTARTS_REPORTED;
}

/* Exports and imports once.  Returns whether the range should be released now. */
static bool copy_once(Move *move)
{
	Histories histories = read_histories(&move->plan->span);
	ShardExport export = shard_export(move->source, &move->here.move);
	bool has_everything = export.move.is_complete && export.has_all_ids;
	bool takes_over = has_everything && export.source_state == MOVE_RELEASED;

	if (export.verdict == SHARD_GAP)
		start_over(&move->here);
	else if (export.verdict != SHARD_DONE)
		elog(ERROR, "shard \"%s\" does not have the range of move " UINT64_FORMAT, move->source->name,
			 move->plan->number);
	else if (export.source_state == MOVE_KEPT)
		(void) set_state(&move->here, MOVE_DROPPING, false);
	else
	{
		injection_point("exported");
		if (!import(&move->here, &export, &histories, takes_over))
			return false;
		injection_point(takes_over ? "taken_over" : "imported");
		return has_everything && !takes_over &&
			   (export.n_changes <= CAUGHT_UP_CHANGES || ++progress.n_catch_up_steps > CATCH_UP_STEPS_MAX);
	}
	return false;
}

/* Calls on the range wait from the release to the takeover, so no other duty comes in between. */
static long copy(Move *move)
{
	enum shard_verdict verdict;

	if (!copy_once(move))
		return 0;
	if ((verdict = release(move)) == SHARD_LEASED)
		(void) cancel(move, true);
	if (verdict != SHARD_DONE)
		return verdict == SHARD_BUSY ? RELEASE_RETRY_MS : PAUSE_MS;
	injection_point("released");
	(void) copy_once(move);
	return 0;
}

long shard_move(ShardState *state, const struct shard_member *self)
{
	Relation table = shard_begin_snapshot();
	Snapshot snapshot = GetActiveSnapshot();
	List *rows = list_concat(shard_rows_read(SHARD_MOVE, snapshot), shard_rows_read(SHARD_OWN, snapshot));
	Move move = {state->directory, &state->directory->plan, NULL,
				 side_of(self, list_concat(rows, shard_rows_read(SHARD_INCOMPLETE, snapshot)))};
	enum shard_step step = shard_next_step(state->directory, self->name, &move.here.move);

	shard_end_snapshot(table);
	if (move.plan->number != 0)
		move.source = shard_directory_member(state->directory, move.plan->source);
	if (progress.number != move.plan->number)
		memset(&progress, 0, sizeof(progress));
	progress.number = move.plan->number;
	switch (step)
	{
		case MOVE_STEP_BEGIN:
			begin(&move);
			return 0;
		case MOVE_STEP_CLEAR:
			clear(&move.here);
			return 0;
		case MOVE_STEP_CANCEL:
			return cancel(&move, false) ? 0 : copy(&move);
		case MOVE_STEP_COPY:
			return copy(&move);
		case MOVE_STEP_DROP:
			(void) set_state(&move.here, MOVE_DROPPING, false);
			return 0;
		case MOVE_STEP_PURGE:
			progress.n_restarts = 0;
			return purge_source(&move) ? 0 : SHARD_IDLE_MS;
		case MOVE_STEP_CLOSE:
			close_move(&move, &move.here);
			break;
		case MOVE_STEP_NONE:
			break;
	}
	return SHARD_IDLE_MS;
}
