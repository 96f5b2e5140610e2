/*
 * mover.c - how the worker of a move's destination carries out the step that shard_next_step() has chosen (N9 to N13).
 *
 * This mirrors src/store/shards/move.c and export.c.
 */
#include <stdlib.h>

#include "base/bytes.h"
#include "model.h"

/* What one step works with. */
struct step
{
	int me;
	const struct shard *own;    /* as the step's last command left it, or else as the step read it */
	const struct shard *source; /* the snapshot of the export */
	struct shard_plan plan;
	struct shard_move move;
};

/* All workers share the cursor of a shard, which makes it more likely that one of them finds it outdated. */
static struct shard_purge_cursor purge_cursors[SHARDS];

void movers_begin(void)
{
	memset(purge_cursors, 0, sizeof(purge_cursors));
}

static bool was_never_complete(const struct shard *shard)
{
	return row_revision(shard, SHARD_INCOMPLETE) == row_revision(shard, SHARD_MOVE);
}

/* Every change of a shard's part in a move requires its rows to be unchanged, and rewrites the row "move" (N9). */
void add_move_row(struct command *command, const struct shard *seen, const struct shard_move *move)
{
	add_operation(command, shard_row_require(SHARD_MOVE, row_revision(seen, SHARD_MOVE)));
	add_operation(command, shard_row_require(SHARD_OWN, row_revision(seen, SHARD_OWN)));
	add_operation(command, shard_row_put(SHARD_MOVE, shard_move_encode(move)));
	if (shard_move_has_copy(move) && !move->is_complete &&
		(move->number > seen->move.number || was_never_complete(seen) ||
		 planted == BUG_restart_forgets_release))
		add_operation(command, shard_row_put(SHARD_INCOMPLETE, shard_text_of("")));
}

static void add_own_row(struct command *command, const struct shard *seen, const struct shard_span *span,
						const char *owner, uint64_t since)
{
	struct shard_map own = seen->own;

	shard_map_assign(&own, span, owner, since);
	shard_map_merge(&own, false);
	add_operation(command, shard_row_put(SHARD_OWN, shard_own_encode(&own)));
}

/* Records a state in which nothing is copied. */
static void enter_state(const struct step *step, enum shard_move_state state)
{
	struct shard_move move = {.number = step->move.number,
							  .state = state,
							  .span = step->move.span,
							  .has_failed = step->move.has_failed,
							  .next = step->move.span.start};
	struct command command = {.n = 0};

	add_move_row(&command, step->own, &move);
	(void) submit(step->me, &command);
}

/* Deletes a part of the move's range in that shard.  Returns its state afterwards, or NULL, and whether the range is empty. */
static const struct shard *purge(const struct shard *seen, const struct shard_move *move,
								 bool is_unconditional, bool *is_empty)
{
	struct command command = {.n = 0};
	struct shard_purge_cursor *cursor = &purge_cursors[shard_number(seen->name)];
	uint64_t revision =
		planted == BUG_purge_cursor_kept ? cursor->move_revision : row_revision(seen, SHARD_MOVE);
	struct shard_span rest = shard_purge_rest(cursor, seen->cluster_id, revision, move->span);
	struct answer answer;

	add_operation(&command, shard_span_operation(OPERATION_PURGE, &rest));
	if (!is_unconditional)
		add_move_row(&command, seen, move);
	if (options.theme == THEME_MOVES || (options.theme == THEME_FORCED && move->is_complete))
		maybe_stall();
	answer = submit(shard_number(seen->name), &command);
	*is_empty = answer.status == STATUS_DONE && answer.purged_key.length == 0;
	if (answer.status != STATUS_DONE)
		return NULL;
	shard_purge_advance(cursor, answer.shard->cluster_id, row_revision(answer.shard, SHARD_MOVE),
						answer.purged_key);
	return answer.shard;
}

/* ---------------------------------------------------------------- the source's decision */

/*
 * Proposes MOVE_RELEASED or MOVE_KEPT to the source, where the first of the two decides the move (N10).  Returns STATUS_DONE if the
 * move is decided that way.  Both ends first get a directory that has the move, from which a forced first shard can recover it (N14).
 */
static enum status decide_at_source(const struct step *step, enum shard_move_state state)
{
	struct shard_move move = {.number = step->plan.number, .state = state, .span = step->plan.span};
	enum bug untold = state == MOVE_RELEASED ? BUG_released_untold : BUG_kept_untold;
	int number = shard_number(step->plan.source);
	struct command command = {.n = 0};
	const struct shard *source;

	if (planted != untold && !(sync_directory(step->me) && sync_directory(number)))
		return STATUS_LOST;
	if ((source = look_at(number)) == NULL)
		return STATUS_LOST;
	if (source->move.number >= move.number)
		return has_move_state(source, move.number, state) ? STATUS_DONE : STATUS_REQUIRED;
	if (!source->is_attached && strcmp(step->own->name, step->plan.destination) != 0)
		return STATUS_REQUIRED;
	/* It must drop the copy of an earlier move before its row is replaced. */
	if (shard_move_has_copy(&source->move) && planted != BUG_abandoned_copy_forgotten)
		return STATUS_REQUIRED;
	add_move_row(&command, source, &move);
	if (state == MOVE_RELEASED)
	{
		if (planted != BUG_hold_allows_releases)
			add_operation(&command, shard_row_require(SHARD_HOLD_MOVES, 0));
		if (planted != BUG_release_with_intents)
			add_operation(&command, shard_span_operation(OPERATION_RELEASE, &move.span));
		add_own_row(&command, source, &move.span, step->plan.destination, 0);
	}
	return submit(number, &command).status;
}

static bool may_have_asked_for_release(const struct step *step)
{
	const struct row *row = find_row(step->own, SHARD_REATTACHED);

	return !was_never_complete(step->own) ||
		   (row != NULL && planted != BUG_reattached_cancels_alone &&
			strtoull(shard_text_copy(row->value), NULL, 10) == step->plan.number);
}

/* A shard is taken for unreachable much more often than it is. */
static bool seems_down(const char *shard)
{
	return fault_happens(50) || !sync_directory(shard_number(shard));
}

/* Returns whether the source keeps the range. */
static bool cancel(const struct step *step)
{
	bool skips_source = planted == BUG_cancel_without_source ||
						(!may_have_asked_for_release(step) && seems_down(step->plan.source));

	if (!skips_source && decide_at_source(step, MOVE_KEPT) != STATUS_DONE)
		return false;
	enter_state(step, MOVE_DROPPING);
	return true;
}

static void release(struct step *step)
{
	int source = shard_number(step->plan.source);
	enum status status = decide_at_source(step, MOVE_RELEASED);

	if (status == STATUS_DONE && planted == BUG_purge_at_release)
		(void) submit_one(source, shard_span_operation(OPERATION_PURGE, &step->plan.span));
	if (status == STATUS_BUSY)
		(void) submit_one(source, shard_row_put(SHARD_PAUSE, shard_text_of("")));
	if (status == STATUS_LEASED)
	{
		step->move.has_failed = true;
		(void) cancel(step);
	}
}

/* ---------------------------------------------------------------- copying */

static unsigned copied_keys(const struct shard_move *move)
{
	struct shard_span copied = move->span;

	if (!move->is_complete)
		copied.end = move->next;
	return keys_in(&copied);
}

/* Returns the rows of the next page, which has only keys that exist, and records in the move where it ends. */
static unsigned export_page(const struct shard *source, struct shard_move *move)
{
	unsigned left = keys_in(&move->span) & ~copied_keys(move);
	unsigned rows = 0;

	for (int n = 1 + random_below(2); n > 0 && left != 0; n--)
	{
		if (source->values[LOWEST(left)] != 0)
			rows |= BIT(LOWEST(left));
		left &= left - 1;
	}
	move->is_complete = left == 0;
	if (left != 0)
		move->next = span_of_key(LOWEST(left)).start;
	move->through = move->ids_through = source->revision;
	return rows;
}

static void add_rows(struct command *command, const struct shard *source, unsigned keys)
{
	foreach (key, keys)
	{
		struct operation import = key_operation(OPERATION_IMPORT, key, source->values[key]);
		uint8_t *operand = shard_alloc(SHARD_IMPORT_BYTES);

		put_u64(operand, source->revisions[key]);
		import.operand = (const char *) operand;
		import.operand_length = SHARD_IMPORT_BYTES;
		add_operation(command, import);
	}
}

/* An ID moves with its key, and one without a key goes with every move (N13). */
static bool moves_along(const struct remembered *remembered, const struct shard_move *move)
{
	if (remembered->slot <= move->ids_through)
		return false;
	if (remembered->partition_length == 0)
		return planted != BUG_fences_stay;
	return planted != BUG_ids_stay &&
		   shard_span_contains(&move->span,
							   (struct shard_text){remembered->partition, remembered->partition_length},
							   (struct shard_text){remembered->key, remembered->key_length});
}

static void add_request_ids(struct command *command, const struct shard *source,
							const struct shard_move *move)
{
	for (int i = 0; i < source->n_requests; i++)
	{
		const struct request *request = &source->requests[i];
		struct shard_text id = text_of_value(request->id);
		size_t size = remembered_size(&request->remembered);
		uint8_t *bytes;

		if (!moves_along(&request->remembered, move))
			continue;
		remembered_encode(bytes = shard_alloc(size), &request->remembered);
		add_operation(command, (struct operation){.kind = OPERATION_REMEMBER,
												  .key = id.data,
												  .key_length = id.length,
												  .value_kind = VALUE_BYTES,
												  .value = (const char *) bytes,
												  .value_length = (uint32_t) size});
	}
}

/*
 * The takeover raises the revision above the source's (N12), and passes on that IDs have expired (N13).  It also rewrites the
 * generation, because a participant may have aborted an attempt while this shard was removed from the store (N14).
 */
static void add_takeover(struct command *command, const struct step *step)
{
	uint64_t least = step->source->revision + 1;
	uint64_t after_release = planted == BUG_takeover_dated_by_source ? least : shards[step->me].revision + 1;
	uint8_t *operand = shard_alloc(SHARD_RAISE_BYTES);

	put_u64(operand, planted == BUG_revision_not_raised ? 0 : least);
	operand[8] = step->source->has_expired_ids && planted != BUG_expiry_not_passed_on;
	add_operation(command, (struct operation){.kind = OPERATION_RAISE,
											  .operand = (const char *) operand,
											  .operand_length = SHARD_RAISE_BYTES});
	add_own_row(command, step->own, &step->move.span, step->own->name, least);
	/* Every third takeover is that of version 0.6.0, which does not record it. */
	if (least % 3 != 0)
		add_operation(command, shard_row_put(SHARD_TAKEOVER, text_of_value((int) after_release)));
	if (planted != BUG_takeover_keeps_generation)
		add_operation(command, shard_row_put(SHARD_GENERATION, shard_text_of("")));
}

/* Submits one command of a step, and empties it for the next. */
static bool import(struct step *step, struct command *command, const struct shard_move *progress)
{
	struct answer answer;

	if (planted == BUG_import_unconditional)
		add_operation(command, shard_row_put(SHARD_MOVE, shard_move_encode(progress)));
	else
		add_move_row(command, step->own, progress);
	answer = submit(step->me, command);
	command->n = 0;
	if (answer.status == STATUS_DONE)
		step->own = answer.shard;
	return answer.status == STATUS_DONE;
}

/* A step may need several commands.  Only the last has the page, and only it records progress (N9). */
static bool import_step(struct step *step, unsigned changed, unsigned page, const struct shard_move *progress)
{
	struct shard_move meanwhile = step->move;
	unsigned left = changed | page;
	struct command command = {.n = 0};

	if (planted == BUG_progress_in_any_command)
		meanwhile.through = progress->through;
	add_request_ids(&command, step->source, &step->move);
	foreach (key, planted == BUG_page_in_any_command ? left : changed)
	{
		if (random_below(2) == 0)
			continue;
		add_rows(&command, step->source, BIT(key));
		left &= ~BIT(key);
		if (!import(step, &command, &meanwhile))
			return false;
	}
	add_rows(&command, step->source, left);
	if (progress->state == MOVE_TAKEN_OVER)
		add_takeover(&command, step);
	return import(step, &command, progress);
}

/* The row must say that the copy starts over before any of it is deleted, or another worker would continue it (N9). */
static void start_over(struct step *step)
{
	bool is_empty = planted != BUG_clear_before_recording;

	while (!is_empty && step->own != NULL)
		step->own = purge(step->own, &step->move, false, &is_empty);
	if (step->own != NULL)
		enter_state(step, MOVE_CLEARING);
}

/* Returns the copied keys that the ring names as changed.  Sets *has_gap if it cannot tell them all. */
static unsigned export_changes(const struct shard *source, const struct shard_move *move, bool *has_gap)
{
	unsigned changed = 0;

	*has_gap = move->through != 0 && move->through < source->ring_start && planted != BUG_ring_gap_ignored;
	/* Each node has its own ring, so the next export may not see a gap that this one sees. */
	if (move->through != 0 && options.theme == THEME_MOVES)
		*has_gap |= fault_happens(10);
	foreach (key, copied_keys(move))
		changed |= source->ring_revisions[key] > move->through ? BIT(key) : 0;
	return changed;
}

static void copy(struct step *step)
{
	const struct shard *source = step->source = look_at(shard_number(step->plan.source));
	bool is_released = source != NULL && has_move_state(source, step->plan.number, MOVE_RELEASED);
	struct shard_move progress = step->move;
	bool has_gap = false;
	unsigned changed = 0;
	unsigned page;

	if (source == NULL || source->move.number > step->plan.number ||
		(!is_released && !shard_map_owns_all(&source->own, source->name, &step->move.span)))
		return;
	/* Only a destination that has lost its takeover sees a purge that has begun.  Its own copy is then the best there is. */
	if (is_released && source->move.is_complete)
		progress.is_complete = true;
	else
		changed = export_changes(source, &step->move, &has_gap);
	if (has_gap)
	{
		start_over(step);
		return;
	}
	/* The directory may have lost the cancellation, in a restore. */
	if (has_move_state(source, step->plan.number, MOVE_KEPT) && planted != BUG_kept_range_ignored)
	{
		enter_state(step, MOVE_DROPPING);
		return;
	}
	page = export_page(source, &progress);
	if (progress.is_complete && planted == BUG_no_export_after_release)
		is_released = decide_at_source(step, MOVE_RELEASED) == STATUS_DONE;
	/* Only an export that shows the release has the last writes (N11). */
	if (progress.is_complete && is_released)
		progress.state = MOVE_TAKEN_OVER;
	if (progress.state == MOVE_TAKEN_OVER && options.theme == THEME_FORCED)
		maybe_stall();
	if (!import_step(step, changed, page, &progress))
		return;
	if (progress.state == MOVE_TAKEN_OVER)
		counts.moves++;
	else if (progress.is_complete)
		release(step);
}

/* ---------------------------------------------------------------- the beginning and the end */

/* The own map gets the source's name, so that a call that comes too early is sent back there. */
static void begin(const struct step *step)
{
	struct shard_move move = {.number = step->plan.number, .state = MOVE_CLEARING, .span = step->plan.span};
	struct command command = {.n = 0};

	if (shard_map_owns_any(&step->own->own, step->own->name, &move.span))
	{
		sleep_for(15);
		return;
	}
	add_own_row(&command, step->own, &move.span, step->plan.source, 0);
	add_move_row(&command, step->own, &move);
	(void) submit(step->me, &command);
}

/* A reattached shard may own the range of a copy that it never completed (N14). */
static void clear(struct step *step)
{
	bool is_dropping = step->move.state == MOVE_DROPPING;
	bool is_empty = is_dropping && planted != BUG_owned_copy_dropped &&
					shard_map_owns_any(&step->own->own, step->own->name, &step->move.span);

	if (!is_empty)
		step->own = purge(step->own, &step->move, planted == BUG_clear_unconditional, &is_empty);
	if (is_empty)
		enter_state(step, is_dropping ? MOVE_DROPPED : MOVE_COPYING);
}

static void close_move(const struct step *step)
{
	const struct shard *first = look_at(FIRST_SHARD);
	struct shard_directory *directory;

	if (first == NULL || first->directory->plan.number != step->move.number)
		return;
	directory = editable_directory(first);
	if (strcmp(shard_directory_member(directory, step->own->name)->cluster_id, step->own->cluster_id) != 0)
		return;
	shard_directory_close_move(directory, step->move.state == MOVE_TAKEN_OVER, step->move.has_failed);
	if (write_directory(first, directory, false))
		counts.dropped += step->move.state == MOVE_DROPPED;
}

/* The source's row records that the purge has begun. */
static void purge_source(const struct step *step)
{
	const struct shard *source = look_at(shard_number(step->plan.source));
	struct shard_move move = {
		.number = step->plan.number, .state = MOVE_RELEASED, .span = step->plan.span, .is_complete = true};
	bool is_empty = source != NULL && source->move.number > move.number;

	if (source != NULL && !is_empty)
		(void) purge(source, &move, planted == BUG_purge_unconditional, &is_empty);
	if (is_empty)
		close_move(step);
}

/* The first shard ends a canceled move whose destination does not answer (N10). */
static void cancel_stalled_move(struct step *step)
{
	const struct shard_member *source;

	if (step->me != FIRST_SHARD || step->plan.number == 0 ||
		!shard_directory_is_canceled(step->own->directory) ||
		strcmp(step->plan.destination, step->own->name) == 0 || !seems_down(step->plan.destination))
		return;
	if (planted != BUG_closed_without_source && decide_at_source(step, MOVE_KEPT) != STATUS_DONE)
		return;
	source = shard_directory_member(step->own->directory, step->plan.source);
	close_move(&(struct step){.own = &(struct shard){.name = source->name, .cluster_id = source->cluster_id},
							  .move = {.number = step->plan.number, .state = MOVE_DROPPED}});
}

void move_round(int me)
{
	const struct shard *own = copy_of(&shards[me], sizeof(*own));
	struct step step = {.me = me, .own = own, .plan = own->directory->plan, .move = own->move};

	switch (shard_next_step(own->directory, own->name, &own->move))
	{
		case MOVE_STEP_NONE:
			cancel_stalled_move(&step);
			sleep_for(15);
			break;
		case MOVE_STEP_BEGIN:
			begin(&step);
			break;
		case MOVE_STEP_CLEAR:
			clear(&step);
			break;
		case MOVE_STEP_CANCEL:
			if (!cancel(&step))
				copy(&step);
			break;
		case MOVE_STEP_COPY:
			copy(&step);
			break;
		case MOVE_STEP_DROP:
			enter_state(&step, MOVE_DROPPING);
			break;
		case MOVE_STEP_PURGE:
			purge_source(&step);
			break;
		case MOVE_STEP_CLOSE:
			close_move(&step);
			break;
	}
}
