/*
 * history.c - C7: a node that missed the end of its epoch gets what was chosen there from one that is further.
 *
 * It stages the chosen entries through the stop sign beside its own log, and takes them over in one record at the last
 * ballot of its epoch: whoever has that record has the chosen log.  Until then its log stays as it is, for it may be needed:
 * if who is further falls silent, this node goes on in its epoch.
 */
#include "paxos/internal.h"

#include <string.h>

#include "paxos/formation.h"

/* ---------------------------------------------------------------- who is further */

void hear_other_epoch(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	peer->epoch = m->epoch;
	if (m->epoch < p->config.epoch)
	{
		peer->owe_heartbeat = true; /* it says which epoch there is now */
		return;
	}
	peer->heard_ms = p->now_ms;
	if (is_leaving(p))
		hear_leader_chosen(p, UINT64_MAX); /* a quorum of this epoch has ended it */
	hear_successor(p, m);
	if (p->history.since_ms == 0)
		p->history.since_ms = max_u64(p->now_ms, 1);
}

static bool is_further(const struct paxos *p, const struct peer *peer)
{
	return peer->connected && peer->epoch > p->config.epoch &&
		   p->now_ms - peer->heard_ms < p->options.election_timeout_ms;
}

/* The next one behind the one that was asked last; n_peers: there is none. */
static uint32_t find_source(const struct paxos *p)
{
	for (uint32_t i = 1; i <= p->n_peers; i++)
	{
		uint32_t place = (p->history.source + i) % p->n_peers;

		if (place != p->self && is_further(p, &p->peers[place]) &&
			p->now_ms >= p->peers[place].history_pause_until_ms)
			return place;
	}
	return p->n_peers;
}

/* ---------------------------------------------------------------- asking */

static void ask(struct paxos *p)
{
	struct history *h = &p->history;

	h->owe_ask = true;
	h->sequence++;
	backoff_start_large(p, &h->backoff, &p->peers[h->source]);
}

static void give_up(struct paxos *p)
{
	p->history.active = false;
	p->history.since_ms = p->now_ms;
	p->staged.slot = 0;
}

/* From here on nothing else is staged, and nothing promised. */
static void begin(struct paxos *p, uint32_t source)
{
	struct history *h = &p->history;
	uint64_t base = min_u64(p->chosen, p->end);

	if (is_proposing(p))
		step_down(p);
	withdraw_answers(p);
	if (p->damage.damaged)
		base = min_u64(base, p->damage.lowest_written - 1);
	h->active = true;
	h->installed = false;
	h->source = source;
	h->base = h->through = base;
	h->after = p->last_write_id;
	h->progress_ms = p->now_ms;
	p->staged.slot = 0;
	ask(p);
}

void history_tick(struct paxos *p)
{
	struct history *h = &p->history;
	uint32_t source;

	if (h->active)
	{
		if (!h->installed && p->now_ms - h->progress_ms >= 2 * (uint64_t) p->options.election_timeout_ms)
			give_up(p);
		else if (!h->installed && h->through != p->staged.slot && backoff_expired(p, &h->backoff))
			h->owe_ask = true;
		return;
	}
	/* It may be about to enter by itself. */
	if (h->since_ms == 0 || (p->stop.slot != 0 && p->chosen >= p->stop.slot) ||
		p->now_ms - h->since_ms < 2 * (uint64_t) p->options.heartbeat_interval_ms || p->behind > p->chosen ||
		!writes_have_room(p, 1))
		return;
	source = find_source(p);
	if (source < p->n_peers)
		begin(p, source);
}

bool send_history_ask(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	struct history *h = &p->history;

	if (!h->active || !h->owe_ask || peer != &p->peers[h->source])
		return false;
	h->owe_ask = false;
	m->type = PAXOS_HISTORY_ASK;
	m->history_ask.sequence = h->sequence;
	m->history_ask.after_slot = h->through;
	return true;
}

/*
 * C16: a chosen jump is all that a node needs in order to enter its epoch, whatever it has missed.  Entering must empty the log,
 * so a log that reaches the jump's slot takes a snapshot instead.
 */
static bool take_jump(struct paxos *p, struct peer *peer, const struct paxos_entry *entry)
{
	struct paxos_config next;

	if (!is_stop_sign(entry) || stop_sign_decode(entry, &next) != DECODE_OK || !config_has_jumped(&next) ||
		next.epoch <= p->config.epoch || !paxos_id_equal(&next.cluster_id, &p->config.cluster_id))
		return false;
	if (!writes_have_room(p, 1))
		return true; /* asked for again */
	give_up(p);
	if (next.start > p->end)
		enter_by_snapshot(p, &next, next.start);
	else
		fall_behind(p, peer, max_u64(next.start, p->chosen + 1));
	return true;
}

bool recv_history(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	struct history *h = &p->history;
	uint32_t n;

	if (!h->active || h->installed || peer != &p->peers[h->source] || m->history.sequence != h->sequence ||
		m->previous_slot != h->through || p->staged.slot != 0)
		return true; /* late */
	if (m->n_entries == 0)
	{
		/* C7: the table.  C12: a newer one than this node has, where its log is damaged and its own table is far enough. */
		if (m->history.first_slot > h->through + 1)
			fall_behind(p, peer, max_u64(m->history.first_slot - 1, p->chosen + 1));
		else if (h->through <= p->chosen)
			p->contradicted = true; /* that epoch ended behind what is chosen in it */
		/* Its log may be damaged.  Each request interrupts this epoch's elections, so leave time for one. */
		if (m->history.first_slot <= h->through + 1)
			peer->history_pause_until_ms = p->now_ms + 2 * (uint64_t) p->options.election_timeout_ms;
		give_up(p);
		return true;
	}
	if (take_jump(p, peer, &m->entries[0]))
		return true;
	if (!stop_signs_sound(p, m))
		return false;
	n = entries_of_epoch(p, m->previous_slot, m->entries, m->n_entries);
	if (!p->host_accepting || !writes_have_room(p, n))
		return true; /* asked for again */
	write_stage(p, LAST_BALLOT, h->base, h->through + 1, m->entries, n);
	h->through += n;
	h->after = p->last_write_id;
	h->progress_ms = p->now_ms;
	if (p->staged.slot == 0)
		ask(p);
	return true;
}

/* Staged through the stop sign: taken over in one record.  That one durable: this node knows how its epoch ended. */
void history_durable(struct paxos *p)
{
	struct history *h = &p->history;

	if (!h->active || p->durable.id < h->after)
		return;
	if (h->installed)
	{
		h->active = false;
		p->chosen = max_u64(p->chosen, p->end);
		return;
	}
	if (p->staged.slot == 0 || !writes_have_room(p, 1))
		return;
	write_last_install(p, h->base, h->through);
	h->installed = true;
	h->after = p->last_write_id;
}

/* ---------------------------------------------------------------- answering */

void recv_history_ask(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	peer->owe_history = true;
	peer->history_sequence = m->history_ask.sequence;
	peer->history_after = m->history_ask.after_slot;
}

/* What this node knows to be chosen, of whichever epochs. */
bool send_history(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	uint64_t after = peer->history_after;
	uint64_t last = min_u64(p->chosen, p->durable.end);
	uint32_t bytes;

	if (!peer->owe_history)
		return false;
	peer->owe_history = false;
	m->type = PAXOS_HISTORY;
	m->previous_slot = after;
	m->history.sequence = peer->history_sequence;
	m->history.first_slot = p->first_slot;
	/* C16: no log has the stop sign any more, and there may be no snapshot until the asking node has entered the epoch. */
	if (config_has_jumped(&p->config) && after < p->config.start)
	{
		p->message_entries[0] = (struct paxos_entry){
			p->stop_bytes, stop_sign_encode(p->stop_bytes, p->options.node_id, &p->config)};
		m->entries = p->message_entries;
		m->n_entries = 1;
		return true;
	}
	/* D7: a corrupt record may have replaced entries of the intact prefix, so those need not be the chosen ones. */
	if (p->damage.damaged && !p->repair.active)
		last = min_u64(last, p->damage.lowest_written - 1);
	if (after + 1 < p->first_slot || after >= last)
		return true;
	return load_entries(p, after + 1, last, m, &bytes);
}
