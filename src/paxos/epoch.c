/*
 * epoch.c - from one configuration to the next (PROTOCOL section C).
 *
 * An epoch ends with a stop sign, an entry that names the next configuration (C2).  A node that knows it to be chosen, and
 * holds it durably, enters the next epoch (C4): the host writes that down, and everything that belongs to the old one is
 * dropped.  What does not belong to an epoch stays: this node's session, its unresolved commands, its waiting reads.
 */
#include "paxos/internal.h"

#include <string.h>

#include "paxos/formation.h"

bool is_leaving(const struct paxos *p)
{
	return p->peers[p->self].member.leaving;
}

bool is_jumping(const struct paxos *p)
{
	return p->entering.active && config_has_jumped(&p->entering.config);
}

/* ---------------------------------------------------------------- stop signs */

/* One that ends the present epoch; an older one may come again, where a damaged log is healed. */
static bool ends_epoch(const struct paxos *p, uint64_t slot, const struct paxos_entry *entry)
{
	return slot > p->config.start && is_stop_sign(entry);
}

/* C2: the entries through the first stop sign.  Behind one there is nothing, whatever an older version put there. */
uint32_t entries_of_epoch(const struct paxos *p, uint64_t previous_slot, const struct paxos_entry *entries,
						  uint32_t n_entries)
{
	for (uint32_t i = 0; i < n_entries; i++)
		if (ends_epoch(p, previous_slot + 1 + i, &entries[i]))
			return i + 1;
	return n_entries;
}

/* An epoch starts at its stop sign's slot, or at a later one that is also its base (C16). */
static bool may_start_after(const struct paxos_config *next, uint64_t slot)
{
	return next->start == slot || (next->start > slot && config_has_jumped(next));
}

/* Whether a message's first stop sign can be the one of this epoch. */
bool stop_signs_sound(const struct paxos *p, const struct paxos_message *m)
{
	uint32_t n = entries_of_epoch(p, m->previous_slot, m->entries, m->n_entries);
	struct paxos_config next;

	if (n == 0 || !ends_epoch(p, m->previous_slot + n, &m->entries[n - 1]))
		return true;
	return stop_sign_decode(&m->entries[n - 1], &next) == DECODE_OK && next.epoch == p->config.epoch + 1 &&
		   may_start_after(&next, m->previous_slot + n) &&
		   paxos_id_equal(&next.cluster_id, &p->config.cluster_id);
}

void note_stop_sign(const struct paxos *p, struct stop_sign *stop, uint64_t slot,
					const struct paxos_entry *entry)
{
	if (ends_epoch(p, slot, entry) && stop_sign_decode(entry, &stop->next) == DECODE_OK)
		stop->slot = slot;
}

/* ---------------------------------------------------------------- proposing a change */

bool paxos_can_change(const struct paxos *p)
{
	return p->role == PAXOS_LEADER && !p->entering.active && p->stop.slot == 0 &&
		   p->leader_chosen >= p->noop_slot && ballot_equal(p->leader_chosen_ballot, p->own) &&
		   writes_have_room(p, 1);
}

static void propose_stop_sign(struct paxos *p, struct paxos_config *config)
{
	struct paxos_entry entry = {p->stop_bytes, 0};

	PAXOS_ASSERT(p, paxos_can_change(p));
	config->epoch = p->config.epoch + 1;
	config->cluster_id = p->config.cluster_id;
	config->first_members = config->same_members && (p->config.epoch == 1 || p->config.first_members);
	PAXOS_ASSERT(p, config_valid(config));
	entry.length = stop_sign_encode(p->stop_bytes, p->options.node_id, config);
	write_append(p, &entry, 1);
}

void paxos_change(struct paxos *p, const struct paxos_config *next)
{
	struct paxos_config config = *next;

	config.start = p->end + 1;
	config.base = p->config.base;
	propose_stop_sign(p, &config);
}

void paxos_jump(struct paxos *p, uint64_t slot, bool keeps_state)
{
	static const char reason[] = "a backup is being restored";
	struct paxos_config config = p->config;

	PAXOS_ASSERT(p, slot > p->end + 1);
	config.start = slot;
	config.base = (struct paxos_base){slot, p->peers[p->self].member.store_id};
	config.first_leader = 0; /* every node is about to restart */
	config.same_members = !keeps_state;
	if (!keeps_state)
		memcpy(config.reason, reason, sizeof(reason));
	propose_stop_sign(p, &config);
}

/* ---------------------------------------------------------------- entering */

/* C5: nothing is accepted below it, so who owns it needs no phase 1. */
static struct paxos_ballot first_ballot(const struct paxos_config *config)
{
	return (struct paxos_ballot){.round = 1, .node_id = config->first_leader};
}

static void begin_entering(struct paxos *p, const struct paxos_config *next, uint64_t slot, bool leads)
{
	struct entering *e = &p->entering;
	struct paxos_entry bytes = {e->bytes, 0};

	e->active = true;
	e->leads = leads;
	e->slot = slot;
	e->config = *next;
	/* C16: entering discards the log, so the entries that have not been scanned yet can no longer be read. */
	if (config_has_jumped(next))
		p->scanned = max_u64(p->scanned, next->start);
	bytes.length = config_blob(next, false, e->bytes, sizeof(e->bytes));
	write_enter(p, next->epoch, first_ballot(next), slot, &bytes);
	e->after = p->last_write_id;
}

/* C10: nobody needs this node's log any more.  From now on it is quiet. */
static void release(struct paxos *p)
{
	if (p->released)
		return;
	if (is_proposing(p))
		step_down(p);
	p->released = true;
	p->owe_released_event = true;
}

/* C3: the stop sign is chosen, known to be, and durable here. */
void enter_if_ended(struct paxos *p)
{
	const struct paxos_config *next = &p->stop.next;
	int place;

	if (p->stop.slot == 0 || p->chosen < p->stop.slot || p->entering.active || p->released ||
		p->role == PAXOS_SHUT_OUT || !writes_have_room(p, 1))
		return;
	place = config_find(next, p->options.node_id);
	if (place < 0)
	{
		if (is_leaving(p)) /* a quorum of this epoch has chosen its end */
			release(p);
		return; /* who leaves is listed, but there may have been no room: it waits to hear of the next epoch */
	}
	/* Who had to be told how its epoch ended comes too late to lead the next one. */
	begin_entering(p, next, next->start,
				   next->first_leader == p->options.node_id && !next->members[place].learner &&
					   !ballot_is_last(p->accepted));
}

void enter_by_snapshot(struct paxos *p, const struct paxos_config *config, uint64_t slot)
{
	if (config->epoch <= p->config.epoch || (p->entering.active && config->epoch <= p->entering.config.epoch))
		return;
	if (config_find(config, p->options.node_id) < 0) /* it was listed as long as anybody needed it */
	{
		release(p);
		return;
	}
	/* C16: a snapshot at a jump's stop sign has the new configuration, but lies before the epoch's start. */
	begin_entering(p, config, max_u64(slot, config->start), false);
}

/* What is known of a node that stays. */
struct acquaintance
{
	struct paxos_member member;
	bool connected;
	uint64_t run_met;
	uint64_t run_met_round;
	uint64_t connected_ms;
	uint64_t round_trip_ms;
	uint64_t heard_ms;
	uint64_t applied;
	struct paxos_watermark watermark;
	uint64_t watermark_round;
	uint64_t forgot_run;
	uint64_t forgot_epoch;
};

static void remember_peer(struct acquaintance *a, const struct peer *peer)
{
	*a = (struct acquaintance){.member = peer->member,
							   .connected = peer->connected,
							   .run_met = peer->run_met,
							   .run_met_round = peer->run_met_round,
							   .connected_ms = peer->connected_ms,
							   .round_trip_ms = peer->round_trip_ms,
							   .heard_ms = peer->heard_ms,
							   .applied = peer->applied,
							   .watermark = peer->watermark,
							   .watermark_round = peer->watermark_round,
							   .forgot_run = peer->forgot_run,
							   .forgot_epoch = peer->forgot_epoch};
}

static void recognize_peer(struct peer *peer, const struct acquaintance *a)
{
	if (peer->member.node_id != a->member.node_id ||
		!paxos_id_equal(&peer->member.store_id, &a->member.store_id))
		return;
	peer->connected = a->connected;
	peer->run_met = a->run_met;
	peer->run_met_round = a->run_met_round;
	peer->connected_ms = a->connected_ms;
	peer->round_trip_ms = a->round_trip_ms;
	peer->heard_ms = a->heard_ms;
	peer->applied = a->applied;
	peer->watermark = a->watermark;
	peer->watermark_round = a->watermark_round;
	peer->forgot_run = a->forgot_run;
	peer->forgot_epoch = a->forgot_epoch;
}

/* Another store under a node's id is another peer. */
static void replace_peers(struct paxos *p)
{
	struct acquaintance known[PAXOS_MAX_MEMBERS];
	uint32_t n = p->n_peers;

	for (uint32_t i = 0; i < n; i++)
		remember_peer(&known[i], &p->peers[i]);
	memset(p->peers, 0, sizeof(p->peers));
	set_peers(p);
	for (uint32_t i = 0; i < p->n_peers; i++)
		for (uint32_t k = 0; k < n; k++)
			recognize_peer(&p->peers[i], &known[k]);
}

/* C4: the log is the first ballot's through the slot, and ends there; or begins behind it. */
static void begin_log_of_epoch(struct paxos *p, uint64_t slot)
{
	struct paxos_ballot first = first_ballot(&p->config);

	if (slot > p->end || p->damage.damaged)
		p->first_slot = slot + 1;
	p->promise = p->accepted = p->durable.promise = p->durable.accepted = first;
	p->end = p->durable.end = slot;
	p->damage = p->durable.damage = (struct paxos_damage){0};
	p->repair.active = false;
	p->chosen = max_u64(p->chosen, slot);
	p->leader_chosen_ballot = no_ballot;
	p->leader_chosen = 0;
	p->adopted = (struct log_position){first, slot};
	p->stop.slot = p->staged.slot = 0;
	p->history = (struct history){.sequence = p->history.sequence};
}

/* C5: the first leader hears at once who has entered; it may not be there yet, and asks then. */
static void tell_first_leader(struct paxos *p)
{
	struct peer *leader = find_peer(p, p->config.first_leader);

	if (leader != NULL && leader != &p->peers[p->self] && !is_leaving(p))
		owe_promise(p, leader, p->promise);
}

void entering_durable(struct paxos *p)
{
	struct entering *e = &p->entering;

	if (!e->active || p->durable.id < e->after)
		return;
	if (is_proposing(p))
		step_down(p);
	e->active = false;
	p->config = e->config;
	replace_peers(p);
	begin_log_of_epoch(p, max_u64(e->slot, p->first_slot - 1));
	read_lease_enter(p);
	p->owe_entered_event = true;
	enter_as(p, e->leads && p->end == p->config.start);
	tell_first_leader(p);
	begin_round(p);
}

/* ---------------------------------------------------------------- starting, leaving */

/* A stop sign in the log that the database has not applied: behind those that it has, the host names a later epoch. */
void find_stop_sign(struct paxos *p)
{
	uint64_t from = max_u64(max_u64(p->applied + 1, p->first_slot), p->config.start + 1);
	struct paxos_entry entry;

	for (uint64_t slot = from; slot <= p->end && p->stop.slot == 0; slot++)
		if (p->host.read_entry(p->host.context, slot, &entry))
			note_stop_sign(p, &p->stop, slot, &entry);
}

/*
 * C12: this node was in the epoch already when its log was damaged, and what it accepted there may be what is lost: the log
 * counts for nothing until a Sync of this epoch heals it.  Where only what was never surely synced is bad, that may be the
 * entry itself, of which nobody had heard: that stays a matter of doubt (D8).
 */
static void stay_damaged(struct paxos *p)
{
	p->accepted = p->durable.accepted = no_ballot;
	p->end = p->durable.end = min_u64(p->end, max_u64(p->config.start, p->first_slot - 1));
	/* C7: it entered with what was chosen, and may be the only one that can tell those who have not. */
	if (!config_has_jumped(&p->config)) /* C16: a jump is entered with any log */
		p->chosen =
			max_u64(p->chosen, min_u64(min_u64(p->end, p->config.start), p->damage.lowest_written - 1));
	if (p->end < p->config.start)
		p->damage.doubtful = p->durable.damage.doubtful = false;
	p->repair.active = false;
	p->damage.repairing = p->durable.damage.repairing = false;
}

/* C4: another's table may hold more than the epoch's beginning, and all of that is chosen: the log begins behind it. */
static uint64_t known_through(const struct paxos *p)
{
	return max_u64(max_u64(p->config.start, p->applied), p->first_slot - 1);
}

void epoch_create(struct paxos *p, const struct paxos_durable_state *state)
{
	if (p->config.epoch > 1 && state->epoch < p->config.epoch)
	{
		if (state->damage.damaged && state->promise_epoch == p->config.epoch)
			stay_damaged(p);
		else
			begin_entering(p, &p->config, known_through(p), false);
		return;
	}
	/* C4: it was known when this epoch was entered, and nothing written since has changed it, damaged or not */
	p->chosen = max_u64(p->chosen, min_u64(p->config.start, p->end));
	find_stop_sign(p);
	if (ballot_is_last(p->accepted) && !p->damage.damaged)
		p->chosen = max_u64(p->chosen, p->end); /* C7 */
	enter_if_ended(p);
}

/* C10: a node that the next configuration doesn't list hears that a quorum has entered that, or a later one. */
void hear_successor(struct paxos *p, const struct paxos_message *m)
{
	const struct stop_sign *stop = &p->stop;
	bool beats = m->type == PAXOS_HEARTBEAT || m->type == PAXOS_HEARTBEAT_REPLY;

	if (stop->slot == 0 || p->chosen < stop->slot || config_find(&stop->next, p->options.node_id) >= 0)
		return;
	if (m->epoch > stop->next.epoch || (beats && m->heartbeat.ready && m->heartbeat.chosen > stop->slot))
		release(p);
}

/* C10: an entry of this epoch is chosen, so a quorum has entered it. */
void hear_leader_chosen(struct paxos *p, uint64_t chosen)
{
	if (is_leaving(p) && chosen > p->config.start)
		release(p);
}

const struct paxos_config *paxos_configuration(const struct paxos *p)
{
	return &p->config;
}
