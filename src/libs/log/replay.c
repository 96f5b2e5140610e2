/*
 * replay.c - finds the chain of segments, and replays its records up to the first bad one that cannot be skipped (D5, D7).
 */
#include "libs/log/recovery.h"

#include <string.h>

/* No log gets there; a stray file with a higher number would make the next numbers wrap around. */
#define SEGMENT_NUMBER_MAX (UINT64_MAX / 2)

/* ---------------------------------------------------------------- the chain */

static bool number_listed(const struct log_names *names, uint64_t number)
{
	for (size_t i = 0; i < names->count; i++)
	{
		if (names->numbers[i] == number)
			return true;
	}
	return false;
}

/* The highest below number, where a lost header can't say. */
static uint64_t number_below(const struct log_names *names, uint64_t number)
{
	uint64_t below = 0;

	for (size_t i = 0; i < names->count && names->numbers[i] < number; i++)
		below = names->numbers[i];
	return below;
}

/* From the newest back by "continues from"; log->chain in rising order. */
enum plog_code recovery_build_chain(struct recovery *r, const struct log_names *names)
{
	struct plog *log = r->log;
	uint64_t number = names->numbers[names->count - 1];
	char name[PLOG_NAME_MAX];

	log_segment_name(number, name);
	if (number == 0 || number > SEGMENT_NUMBER_MAX)
		return log_fail(r->error, PLOG_CORRUPT, 0,
						"file \"%s/%s\" does not belong to this log, whose segments are numbered from 1",
						log->directory, name);
	log->next_number = number + 1;
	while (number != 0 && number_listed(names, number))
	{
		struct log_segment *segment;
		enum plog_code code;

		if (!log_chain_reserve(log))
			return log_fail_memory(r->error);
		code = log_segment_open(log, number, &segment, r->error);
		if (code != PLOG_OK)
			return code;
		memmove(log->chain + 1, log->chain, log->chain_length * sizeof *log->chain);
		log->chain[0] = segment;
		log->chain_length++;
		r->scan.total += segment->header.size;
		log_at_work(log, 0, r->scan.total);
		if (!segment->bad && segment->header.previous.segment >= number)
			return log_fail(r->error, PLOG_CORRUPT, 0,
							"file \"%s/%s\" continues a segment that does not precede it", log->directory,
							segment->name);
		number = segment->bad ? number_below(names, number) : segment->header.previous.segment;
	}
	return PLOG_OK;
}

/* ---------------------------------------------------------------- replaying */

/* One good record: kept where it lies, or waiting to be copied. */
static enum plog_code replay_record(struct recovery *r, const uint8_t *bytes,
									const struct plog_record *record, struct plog_position place, bool *fits)
{
	struct plog *log = r->log;

	*fits = true;
	if (plog_position_compare(place, r->copy_from) >= 0)
	{
		struct log_state before = log->state;

		*fits = log_state_apply(&log->state, record);
		log->state = before;
		if (!*fits)
			return PLOG_OK;
		return log_take_record(log, record, bytes + PLOG_RECORD_HEADER, record->length - PLOG_RECORD_HEADER,
							   r->error);
	}
	if (!log_placed_reserve(log, record))
		return log_fail_memory(r->error);
	*fits = log_placed_apply(log, record, place);
	log->state = log->placed;
	return PLOG_OK;
}

/* ---------------------------------------------------------------- stepping over what is bad (D7) */

/* The marker whose bytes a place lies in. */
struct cover
{
	uint64_t place;
	struct plog_marker marker; /* .to 0: none */
};

static void note_cover(void *argument, const struct plog_marker *marker)
{
	struct cover *c = argument;

	if (marker->from <= c->place && c->place < marker->to)
		c->marker = *marker;
}

/*
 * Whether the marker says exactly what its bytes were: entries of the ballot that the log had accepted before and has
 * after, one behind the other, each slot once; and that the sync of all that completed.
 */
static bool tells_entries(const struct recovery *r, const struct plog_marker *m, struct plog_position to,
						  bool last)
{
	const struct log_state *state = &r->log->state;

	return m->kinds == 1u << PLOG_RECORD_ENTRY &&
		   log_ballot_compare(m->epoch, m->accepted, state->at.epoch, state->at.accepted) == 0 &&
		   m->highest == m->end && m->lowest <= state->at.end + 1 && m->lowest >= state->at.first_slot &&
		   m->end > state->at.end && !state->damage.damaged &&
		   (!last || plog_position_compare(to, r->completed) <= 0);
}

/* Where a good record of one of the slots behind the bad one begins, and its slot; "to": nowhere before. */
static enum plog_code next_entry(struct recovery *r, struct log_segment *segment, uint64_t to, uint64_t end,
								 uint64_t *offset, uint64_t *slot)
{
	const struct plog_snapshot *now = &r->log->state.at;
	enum plog_code code = PLOG_OK;

	for (uint64_t at = *offset + PLOG_RECORD_HEADER; at + PLOG_RECORD_HEADER <= to; at += 8)
	{
		const uint8_t *bytes = scan_bytes(&r->scan, segment, at, PLOG_RECORD_HEADER, &code);
		struct plog_record record;

		if (bytes == NULL)
			break;
		format_get_record(bytes, &record);
		if (record.type != PLOG_RECORD_ENTRY || record.version != 1 || record.slot <= now->end + 1 ||
			record.slot > end || record.epoch != now->epoch ||
			paxos_ballot_compare(record.ballot, now->accepted) != 0 ||
			!format_length_possible(record.length, to - at))
			continue;
		bytes = scan_bytes(&r->scan, segment, at, record.length, &code);
		if (code != PLOG_OK)
			break;
		if (bytes == NULL || !format_record_good(bytes, record.length, &segment->header.identity, at))
			continue;
		*offset = at;
		*slot = record.slot;
		return PLOG_OK;
	}
	*offset = to;
	*slot = end + 1;
	return code;
}

static bool lose_slots(struct plog *log, uint64_t first, uint64_t last, struct plog_position place)
{
	if (log->n_lost == PAXOS_MAX_HOLES || !holes_add(&log->state.holes, first, last) ||
		!holes_add(&log->placed.holes, first, last))
		return false;
	log->lost[log->n_lost++] = (struct log_lost){first, last, place};
	log->state.at.end = log->placed.at.end = last;
	return true;
}

/*
 * The record at *offset is bad: moves *offset behind it where the markers tell what it was.  Repaired entries that are
 * bad, whether their sync completed or not, leave the holes as they were.
 */
static enum plog_code step_over(struct recovery *r, struct log_segment *segment, uint64_t limit,
								uint64_t *offset)
{
	bool last = segment == log_current(r->log);
	uint64_t number = segment->header.identity.segment;
	struct plog_position place = {number, *offset};
	struct cover cover = {.place = *offset};
	enum plog_code code = scan_markers(&r->scan, segment, note_cover, &cover);
	struct plog_position to = {number, cover.marker.to};
	uint64_t next = *offset;
	uint64_t slot;

	if (code != PLOG_OK || cover.marker.to == 0 || cover.marker.to > limit || cover.marker.to % 8 != 0)
		return code;
	if (cover.marker.kinds == 1u << PLOG_RECORD_REPAIRED)
	{
		*offset = cover.marker.to;
		return PLOG_OK;
	}
	if (!tells_entries(r, &cover.marker, to, last))
		return PLOG_OK;
	if (plog_position_compare(place, r->copy_from) >= 0)
	{
		r->again = r->replace_last;
		return PLOG_OK;
	}
	code = next_entry(r, segment, cover.marker.to, cover.marker.end, &next, &slot);
	if (code == PLOG_OK && lose_slots(r->log, r->log->state.at.end + 1, slot - 1, place))
		*offset = next;
	return code;
}

/* Replays chain[i]; r->stop is where it ended. */
static enum plog_code replay_segment(struct recovery *r, size_t i)
{
	struct log_segment *segment = r->log->chain[i];
	uint64_t limit = log_chain_limit(r->log, i);
	uint64_t offset = segment->header.data_offset;

	r->scan.length = 0;
	r->stop_index = i;
	r->stop = (struct plog_position){segment->header.identity.segment, offset};
	while (!segment->bad && offset < limit)
	{
		enum plog_code code = PLOG_OK;
		struct plog_record record;
		bool fits = true;
		const uint8_t *bytes = scan_record(&r->scan, segment, offset, limit, &record, &code);

		if (code == PLOG_OK && bytes != NULL)
			code = replay_record(r, bytes, &record, r->stop, &fits);
		if (code != PLOG_OK)
			return code;
		if (bytes == NULL && r->step_over)
		{
			uint64_t next = offset;

			code = step_over(r, segment, limit, &next);
			if (code != PLOG_OK)
				return code;
			if (next > offset)
			{
				r->stop.offset = offset = next;
				continue;
			}
		}
		if (bytes == NULL || !fits)
			break;
		if (record.type == PLOG_RECORD_DAMAGED && record.length >= PLOG_RECORD_HEADER + 16)
			r->place = format_get_place(bytes + PLOG_RECORD_HEADER);
		offset += format_padded(record.length);
		r->stop.offset = offset;
	}
	return PLOG_OK;
}

/* Whether the state in a segment's header is the one that replay found there. */
static bool continues(const struct plog *log, const struct log_segment *segment)
{
	const struct plog_snapshot *begin = &segment->header.begin;

	return segment->bad || (begin->end == log->state.at.end && begin->epoch == log->state.at.epoch &&
							paxos_ballot_compare(begin->accepted, log->state.at.accepted) == 0);
}

enum plog_code recovery_replay(struct recovery *r)
{
	struct plog *log = r->log;

	log->placed.at = log->chain[0]->header.begin;
	if (log->chain[0]->bad)
		log->placed.at = (struct plog_snapshot){.first_slot = 1};
	log->placed.highest = log->placed.at.accepted;
	log->placed.highest_epoch = log->placed.at.epoch;
	log->state = log->placed;
	r->scan.before = 0;
	for (size_t i = 0; i < log->chain_length; i++)
	{
		enum plog_code code = replay_segment(r, i);

		if (code != PLOG_OK)
			return code;
		r->scan.before += log->chain[i]->header.size;
		if (!log->chain[i]->bad)
			r->good_end = r->stop;
		if (i + 1 < log->chain_length && !continues(log, log->chain[i + 1]))
			r->unsure = true;
		/* Before a segment whose header is lost, the end is wherever records end. */
		if (log->chain[i]->bad || (i + 1 < log->chain_length && !log->chain[i + 1]->bad &&
								   r->stop.offset < log_chain_limit(log, i)))
		{
			r->stopped_early = true;
			break;
		}
	}
	return PLOG_OK;
}
