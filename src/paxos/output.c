/*
 * output.c - what the host pulls from the core: writes, messages, events and the status.
 */
#include <string.h>

#include "paxos/internal.h"

/* ---------------------------------------------------------------- outputs */

bool paxos_next_write(struct paxos *p, struct paxos_write *write)
{
	if (p->n_writes == 0)
	{
		p->n_write_entries = 0;
		return false;
	}
	*write = p->writes[p->write_head];
	p->write_head = (p->write_head + 1) % OUTBOX_WRITES;
	p->n_writes--;
	return true;
}

/* X1, F6 */
static bool send_two_runs(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	if (peer->other_run == 0)
		return send_forgot(p, peer, m);
	m->type = PAXOS_TWO_RUNS;
	m->two_runs.run = peer->other_run;
	peer->other_run = peer->tell_both ? peer->run_met : 0;
	peer->tell_both = false;
	return true;
}

/* A shortcut, so that a cluster without read leases does not pay for them at every message. */
static bool may_owe_lease_message(const struct paxos *p, const struct peer *peer)
{
	return p->holder.asked_ms != 0 || p->holder.owe_heard || peer->lease.owe_grant;
}

/* Control messages to one peer: small, they may overtake the others. */
static bool next_control(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	if (peer->owe_heartbeat_reply)
	{
		peer->owe_heartbeat_reply = false;
		send_heartbeat(p, peer, true, m);
		return true;
	}
	if (peer->owe_heartbeat)
	{
		peer->owe_heartbeat = false;
		send_heartbeat(p, peer, false, m);
		return true;
	}
	if (send_history_ask(p, peer, m))
		return true;
	if (peer->member.leaving || is_leaving(p)) /* C10: it hears how far the others are, and no more */
		return false;
	return send_phase1(p, peer, m) || send_repair_ask(p, peer, m) || send_accepted(p, peer, m) ||
		   send_sync_progress(p, peer, m) || send_trimmed(p, peer, m) || send_reads(p, peer, m) ||
		   send_forward_reply(p, peer, m) || (may_owe_lease_message(p, peer) && send_read_lease(p, peer, m));
}

static bool next_bulk(struct paxos *p, struct peer *peer, struct paxos_message *m)
{
	if (send_history(p, peer, m))
		return true;
	if (peer->member.leaving || is_leaving(p))
		return false;
	return send_forward(p, peer, m) || send_accept(p, peer, m) || send_sync(p, peer, m) ||
		   send_chunk(p, peer, m) || send_repair(p, peer, m) ||
		   (p->named_holders != 0 && send_notice(p, peer, m));
}

/* A message without content yet; the makers fill in their own fields. */
static void begin_message(const struct paxos *p, const struct peer *peer, struct paxos_message *m)
{
	memset(m, 0, sizeof(*m));
	m->from = p->options.node_id;
	m->to = peer->member.node_id;
	m->epoch = p->config.epoch;
	m->run = p->options.run;
}

bool paxos_next_message(struct paxos *p, struct paxos_message *message)
{
	PAXOS_ASSERT(p, p->n_writes == 0); /* entries are read from what the host was handed */
	if (p->role == PAXOS_SHUT_OUT || p->released)
		return false;
	reader_ask(p); /* R2: after the reads that came in */
	for (uint32_t i = 0; i < p->n_peers; i++)
	{
		struct peer *peer = &p->peers[i];

		if (i == p->self || !peer->connected)
			continue;
		begin_message(p, peer, message);
		if (send_two_runs(p, peer, message))
			return true;
		if (peer->forgot_run != 0) /* F6: nor does it hear anything else */
			continue;
		if (p->entering.active) /* C6: the leader's last words: that the stop sign is chosen */
		{
			if (send_accept(p, peer, message))
				return true;
			continue;
		}
		if (next_control(p, peer, message))
			return true;
		begin_message(p, peer, message);
		if (next_bulk(p, peer, message))
			return true;
	}
	return false;
}

bool paxos_next_event(struct paxos *p, struct paxos_event *event)
{
	struct reader *r = &p->reader;

	PAXOS_ASSERT(p, p->n_writes == 0);
	*event = (struct paxos_event){0};
	if (p->owe_shut_out_event)
	{
		p->owe_shut_out_event = false;
		event->type = p->forgot_by != 0 ? PAXOS_EVENT_FORGOT : PAXOS_EVENT_SHUT_OUT;
		event->slot = p->forgot_end;
		event->number = p->forgot_by;
		return true;
	}
	if (p->unrecoverable_slot != 0)
	{
		event->type = PAXOS_EVENT_UNRECOVERABLE;
		event->slot = p->unrecoverable_slot;
		p->unrecoverable_slot = 0;
		return true;
	}
	if (snapshot_needed(p) > p->behind_told)
	{
		event->type = PAXOS_EVENT_BEHIND;
		event->slot = p->behind_told = snapshot_needed(p);
		return true;
	}
	p->behind_told = snapshot_needed(p); /* less, if it got one: what it lacks then is news again */
	if (p->event_chosen < p->chosen)
	{
		event->type = PAXOS_EVENT_CHOSEN;
		event->ok = true;
		event->slot = p->event_chosen = p->chosen;
		return true;
	}
	if (proposer_scan(p, event))
		return true;
	if (p->owe_entered_event)
	{
		p->owe_entered_event = false;
		*event = (struct paxos_event){
			.type = PAXOS_EVENT_ENTERED, .ok = true, .slot = p->config.start, .number = p->config.epoch};
		return true;
	}
	if (p->owe_released_event)
	{
		p->owe_released_event = false;
		event->type = PAXOS_EVENT_RELEASED;
		return true;
	}
	if (r->owe_event)
	{
		r->owe_event = false;
		r->answered_token = r->event_token;
		*event = (struct paxos_event){
			.type = PAXOS_EVENT_READ, .ok = true, .slot = r->event_index, .number = r->event_token};
		return true;
	}
	if (p->grantor.owe_record)
	{
		p->grantor.owe_record = false;
		*event = (struct paxos_event){.type = PAXOS_EVENT_RECORD_GRANTS, .number = p->grantor.to_record_ms};
		return true;
	}
	if (p->owe_role_event)
	{
		p->owe_role_event = false;
		event->type = PAXOS_EVENT_ROLE;
		return true;
	}
	return false;
}

/* ---------------------------------------------------------------- status */

static void fill_peer_status(const struct paxos *p, uint32_t i, struct paxos_peer_status *status)
{
	const struct peer *peer = &p->peers[i];
	bool self = i == p->self;

	*status =
		(struct paxos_peer_status){.node_id = peer->member.node_id,
								   .connected = self || peer->connected,
								   .answers = answers_heartbeats(p, i),
								   .accepting = self ? self_accepting(p) : peer->accepting,
								   .accepted = self ? p->durable.accepted : peer->log.ballot,
								   .epoch = self ? p->config.epoch : peer->epoch,
								   .match = self ? p->durable.end : peer->follower.match,
								   .last_heard_ms = self ? p->now_ms : peer->heard_ms,
								   .end = self ? p->durable.end : peer->log.slot,
								   .applied = self ? p->applied : peer->applied,
								   .damaged = self ? p->durable.damage.damaged : peer->damage.damaged,
								   .forgot = peer->forgot_run != 0,
								   .behind = p->role == PAXOS_LEADER && lacks_trimmed(p, &peer->follower)};
}

/* G13: a write quorum is of no use to a node that has no working leader and cannot elect one. */
static bool can_serve(const struct paxos *p)
{
	return p->quorum_connected && (p->can_elect || p->content || is_proposing(p));
}

void paxos_status(const struct paxos *p, struct paxos_status *status)
{
	*status =
		(struct paxos_status){.role = p->role,
							  .leader_id = p->proposer.usable ? p->proposer.ballot.node_id : 0,
							  .quorum = can_serve(p),
							  .forming_view = !p->round_seen,
							  .ballot = is_proposing(p) ? p->own : p->followed,
							  .promise = p->durable.promise,
							  .accepted = p->durable.accepted,
							  .epoch = p->config.epoch,
							  .settled = p->chosen > p->config.start || p->config.epoch == 1 || p->released,
							  .changing = p->stop.slot != 0 || p->entering.active,
							  .session = p->proposer.session,
							  .first_slot = p->first_slot,
							  .end = p->end,
							  .durable_end = p->durable.end,
							  .chosen = p->chosen,
							  .contradicted = p->contradicted,
							  .applied = p->applied,
							  .behind = snapshot_needed(p),
							  .damage = p->durable.damage,
							  .elections = p->elections,
							  .messages_refused = p->refused,
							  .round_trip_max_ms = p->round_trip_max_ms,
							  .n_peers = p->n_peers};
	if (p->repair.active && p->repair.holes.n > 0)
	{
		status->missing_from = p->repair.holes.at[0].first;
		status->missing_through = p->repair.holes.at[p->repair.holes.n - 1].last;
		status->missing_everywhere = p->repair.nowhere;
	}
	for (uint32_t i = 0; i < p->n_peers; i++)
		fill_peer_status(p, i, &status->peers[i]);
}
