/*
 * recovery.c - what a start makes of the segments it finds (D4 to D7).
 *
 * The segments form a chain: each header says where it continues from, and everything before that place is
 * durable.  Records are replayed along it until the first bad one; markers alone judge that one.  Where they say
 * exactly what it was, replay steps over it and goes on: it leaves a hole, and the chain stays.
 *
 * Then a new segment takes what lies behind the last sync known completed, because after a failed sync the page cache
 * may show what the disk has not got (D4), and, if there is damage, a record that says so.  The new segment
 * gets its name when it is durable, so a crash before that repeats all of this from the same files.
 */
#include "libs/log/recovery.h"

#include <string.h>

/* Room for the records that recovery itself adds: damage and begin. */
#define JUDGEMENT_BYTES (256 + PLOG_BEGIN_ROOM)

/* ---------------------------------------------------------------- the new segment */

/*
 * D7: holes are left as they are only where nothing else is wrong; and not with a Sync among what is copied, of which a
 * part may be missing.  The beginning of an epoch takes nothing over, so nothing of it is.  C12: nor where that beginning is
 * in the metadata alone.
 */
static bool is_unsure(const struct recovery *r)
{
	const struct plog *log = r->log;

	if (log->state.holes.n == 0)
		return false;
	if (log->metadata.promise_epoch > 1 && log->metadata.promise_epoch > log->state.at.epoch)
		return true;
	for (const struct log_item *item = log->pending_first; item != NULL; item = item->next_pending)
		if (item->record.type == PLOG_RECORD_INSTALL && item->record.end > item->record.base)
			return true;
	return r->unsure || r->damaged || log->state.damage.damaged ||
		   log_index_complete_from(&log->index, log->placed.at.end, &log->placed.holes) >
			   log->placed.at.first_slot;
}

/* Where the new segment continues from; the segments behind that place leave the chain. */
static struct plog_position continue_from(struct recovery *r)
{
	struct plog *log = r->log;
	struct plog_position from = r->copy_from;
	size_t keep = log->chain_length;

	if (r->stopped_early || plog_position_compare(r->stop, from) < 0)
	{
		from = r->stop;
		keep = r->stop_index + 1;
		/* Nothing of a segment whose header is lost is in the log. */
		if (log->chain[r->stop_index]->bad)
		{
			keep = r->stop_index;
			from = r->good_end;
		}
	}
	else if (r->replace_last)
	{
		keep--;
		from = log->chain[keep]->header.previous;
	}
	while (log->chain_length > keep)
		log_segment_free(log, log->chain[--log->chain_length]);
	return from;
}

static enum plog_code start_segment(struct recovery *r)
{
	struct plog *log = r->log;
	struct plog_position from = continue_from(r);
	struct log_segment *segment;
	enum plog_code code;

	if (!log_chain_reserve(log))
		return log_fail_memory(r->error);
	code = log_segment_make(log, log->pending_bytes + JUDGEMENT_BYTES, from, &segment, r->error);
	if (code != PLOG_OK)
		return code;
	log_segment_use(log, segment);
	log->synced = (struct plog_position){segment->header.identity.segment, segment->header.data_offset};
	log->completed = log->synced;
	code = log_place_pending(log, r->error);
	if (code == PLOG_OK)
		code = recovery_judge_missing(r);
	if (code == PLOG_OK)
		code = log_sync_segment(log, r->error);
	/* D6: else one more bad record in it would turn damage into doubt. */
	if (code == PLOG_OK && log->placed.damage.damaged)
		code = log_sync_completion(log, r->error);
	if (code == PLOG_OK)
		code = log_segment_publish(log, segment, r->error);
	return code;
}

/* ---------------------------------------------------------------- all of it */

static void note_completed(void *argument, const struct plog_marker *marker)
{
	struct recovery *r = argument;

	if (plog_position_compare(marker->completed, r->completed) > 0)
		r->completed = marker->completed;
}

/* What is known completed, and so what must be copied; a small last segment is copied whole. */
static enum plog_code plan_copy(struct recovery *r)
{
	struct plog *log = r->log;
	struct log_segment *last = log_current(log);
	enum plog_code code;

	r->completed = (struct plog_position){last->header.identity.segment, last->header.data_offset};
	if (last->bad)
	{
		r->copy_from = (struct plog_position){UINT64_MAX, 0};
		return PLOG_OK;
	}
	code = scan_markers(&r->scan, last, note_completed, r);
	r->copy_from = r->completed;
	/* So that many short lives don't leave a segment each. */
	r->replace_last = r->completed.offset - last->header.data_offset <= log->options.segment_bytes / 4;
	if (r->replace_last)
		r->copy_from.offset = last->header.data_offset;
	return code;
}

/* Replays and judges from the begin, whatever an earlier attempt has found. */
static enum plog_code attempt(struct recovery *r, uint64_t *tail_bytes_cut)
{
	struct plog *log = r->log;
	enum plog_code code;

	while (log->pending_first != NULL)
	{
		struct log_item *item = log->pending_first;

		log->pending_first = item->next_pending;
		log_item_release(item);
	}
	log->pending_last = NULL;
	log->pending_bytes = 0;
	log->pending_installs = 0;
	log_window_clear(&log->cache);
	log_window_clear(&log->staged_cache);
	log->index.count = log->staged_index.count = 0;
	log->n_lost = 0;
	memset(&log->placed, 0, sizeof log->placed);
	r->damaged = r->stopped_early = r->unsure = r->again = false;
	r->damage = (struct paxos_damage){0};
	*tail_bytes_cut = 0;
	code = recovery_replay(r);
	return code == PLOG_OK ? recovery_judge(r, tail_bytes_cut) : code;
}

static enum plog_code recover(struct recovery *r, const struct log_names *names, uint64_t *tail_bytes_cut)
{
	enum plog_code code = recovery_build_chain(r, names);

	if (code == PLOG_OK)
		code = plan_copy(r);
	if (code == PLOG_OK)
		code = attempt(r, tail_bytes_cut);
	if (code == PLOG_OK && r->again)
	{
		r->replace_last = false;
		r->copy_from = r->completed;
		code = attempt(r, tail_bytes_cut);
	}
	if (code == PLOG_OK && is_unsure(r))
	{
		r->step_over = false;
		code = plan_copy(r);
		if (code == PLOG_OK)
			code = attempt(r, tail_bytes_cut);
	}
	if (code != PLOG_OK)
		return code;
	if (r->damaged)
		code = recovery_take_damage(r);
	if (code == PLOG_OK)
		code = start_segment(r);
	if (code == PLOG_OK && r->log->state.damage.damaged)
		r->log->damage_place = r->place;
	return code;
}

enum plog_code log_recover(struct plog *log, const struct log_names *names, uint64_t *tail_bytes_cut,
						   struct plog_error *error)
{
	struct recovery r = {.log = log, .error = error, .step_over = true};
	enum plog_code code;

	*tail_bytes_cut = 0;
	if (!scan_begin(&r.scan, log, error))
		return log_fail_memory(error);
	code = recover(&r, names, tail_bytes_cut);
	scan_end(&r.scan);
	return code;
}
