/*
 * corruption.c - tells a torn write from corruption, and records what a corrupt log may have lost (D6, D7).
 */
#include "libs/log/recovery.h"

static struct log_named get_named(const struct paxos_damage *damage)
{
	return (struct log_named){damage->named_epoch, damage->named_ballot, damage->named_slot};
}

static void set_named(struct paxos_damage *damage, const struct log_named *named)
{
	damage->named_epoch = named->epoch;
	damage->named_ballot = named->ballot;
	damage->named_slot = named->slot;
}

/*
 * D7: good records behind all that the markers of the last segment cover.  Their own marker may be lost, so they say what it
 * would have.  Of anything but entries it is not worked out which slots it wrote.
 */
static enum plog_code hear_unmarked(struct recovery *r, const struct testimony *t, struct log_named *named)
{
	struct log_segment *segment = log_current(r->log);
	uint64_t offset = t->highest_to > t->from ? t->highest_to : t->from;
	enum plog_code code = PLOG_OK;
	struct plog_record record;

	while (!segment->bad && offset < t->to &&
		   scan_record(&r->scan, segment, offset, t->to, &record, &code) != NULL)
	{
		if (record.type == PLOG_RECORD_ENTRY)
			log_name_higher(named, record.epoch, record.ballot, record.slot);
		else if (record.type == PLOG_RECORD_INSTALL || record.type == PLOG_RECORD_DAMAGED)
			log_name_higher(named, record.epoch, record.ballot, record.end);
		else if (record.type == PLOG_RECORD_BEGIN && record.slot > 0)
			log_name_higher(named, named->epoch, named->ballot, record.slot - 1);
		if (record.type != PLOG_RECORD_ENTRY)
			r->damage.lowest_written = 1;
		r->damage.doubtful = false; /* D4: it was written when the sync before it had completed */
		offset += format_padded(record.length);
	}
	return code;
}

/* D7: what is named, and the lowest slot written, from the bad place on. */
static enum plog_code measure_damage(struct recovery *r)
{
	struct plog *log = r->log;
	struct paxos_damage *damage = &r->damage;
	struct log_named named = {log->state.at.epoch, log->state.at.accepted, log->state.at.end};

	damage->lowest_written = log->state.at.end + 1;
	for (size_t i = r->stop_index; i < log->chain_length; i++)
	{
		struct log_segment *segment = log->chain[i];
		struct testimony t = {.from = i == r->stop_index ? r->stop.offset : segment->header.data_offset,
							  .to = log_chain_limit(log, i)};
		enum plog_code code = scan_testimony(&r->scan, segment, &t);
		uint64_t must_cover = i + 1 < log->chain_length ? t.to : t.highest_to;

		if (code != PLOG_OK)
			return code;
		if (r->completed.segment == segment->header.identity.segment && r->completed.offset > must_cover)
			must_cover = r->completed.offset;
		log_name_higher(&named, t.named.epoch, t.named.ballot, t.named.slot);
		if (!segment->bad)
			log_name_higher(&named, segment->header.begin.epoch, segment->header.begin.accepted,
							segment->header.begin.end);
		if (t.lowest < damage->lowest_written)
			damage->lowest_written = t.lowest;
		if (t.covered < must_cover || segment->bad)
			damage->lowest_written = 1;
		if (i + 1 == log->chain_length)
			code = hear_unmarked(r, &t, &named);
		if (code != PLOG_OK)
			return code;
	}
	set_named(damage, &named);
	return PLOG_OK;
}

/* D6: torn, doubtful or damage. */
enum plog_code recovery_judge(struct recovery *r, uint64_t *tail_bytes_cut)
{
	struct plog *log = r->log;
	struct log_segment *segment = log->chain[r->stop_index];
	struct testimony t = {.from = r->stop.offset, .to = segment->header.size};
	struct plog_record record;
	enum plog_code code = PLOG_OK;
	const uint8_t *bytes;

	if (r->stopped_early || plog_position_compare(r->stop, r->completed) < 0)
		r->damaged = true;
	else
	{
		code = scan_testimony(&r->scan, segment, &t);
		if (code != PLOG_OK)
			return code;
		r->damaged = t.any;
		r->damage.doubtful = t.any;
	}
	r->damage.damaged = r->damaged;
	if (r->damaged)
	{
		r->place = r->stop;
		return measure_damage(r);
	}
	/* What begins there and is no whole record is the torn tail. */
	if (segment->header.recycled || segment->header.size - r->stop.offset < PLOG_RECORD_HEADER)
		return PLOG_OK;
	bytes = scan_bytes(&r->scan, segment, r->stop.offset, PLOG_RECORD_HEADER, &code);
	if (bytes == NULL)
		return code;
	format_get_record(bytes, &record);
	if (format_length_possible(record.length, segment->header.size - r->stop.offset))
		*tail_bytes_cut = format_padded(record.length);
	return PLOG_OK;
}

/* Damage of an earlier life and of this one together, as a record that keeps it. */
enum plog_code recovery_take_damage(struct recovery *r)
{
	struct plog *log = r->log;
	struct paxos_damage *damage = &r->damage;
	struct plog_record record = {.type = PLOG_RECORD_DAMAGED};
	uint8_t place[FORMAT_PLACE_BYTES];

	if (log->state.damage.damaged)
	{
		struct log_named named = get_named(damage);
		struct log_named before = get_named(&log->state.damage);

		log_name_higher(&named, before.epoch, before.ballot, before.slot);
		set_named(damage, &named);
		if (log->state.damage.lowest_written < damage->lowest_written)
			damage->lowest_written = log->state.damage.lowest_written;
		damage->doubtful = damage->doubtful && log->state.damage.doubtful;
	}
	record.flags = damage->doubtful ? PLOG_FLAG_DOUBTFUL : 0;
	record.ballot = damage->named_ballot;
	record.epoch = damage->named_epoch;
	record.slot = damage->lowest_written;
	record.end = damage->named_slot;
	record.base = log->state.at.end;
	format_put_place(place, r->place);
	return log_take_record(log, &record, place, sizeof place, r->error);
}

/*
 * Entries that no file holds: a segment is missing, or the record that said where the log begins is lost.
 * The log then begins behind them, damaged.
 */
enum plog_code recovery_judge_missing(struct recovery *r)
{
	struct plog *log = r->log;
	uint64_t from = log_index_complete_from(&log->index, log->placed.at.end, &log->placed.holes);
	struct plog_record begin = {.type = PLOG_RECORD_BEGIN, .slot = from};
	enum plog_code code;

	if (log->placed.at.first_slot >= from)
		return PLOG_OK;
	if (!r->damaged)
	{
		set_named(&r->damage,
				  &(struct log_named){log->state.at.epoch, log->state.at.accepted, log->state.at.end});
		r->place = log->chain[0]->header.previous;
	}
	r->damaged = true;
	r->damage.damaged = true;
	r->damage.doubtful = false;
	r->damage.lowest_written = 1;
	code = log_take_record(log, &begin, NULL, 0, r->error);
	if (code == PLOG_OK) /* behind it: that the log begins there proves nothing */
		code = recovery_take_damage(r);
	if (code == PLOG_OK)
		code = log_place_pending(log, r->error);
	return code;
}
