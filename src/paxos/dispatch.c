/*
 * dispatch.c - validates incoming messages, and dispatches them by type.
 */
#include "paxos/internal.h"
#include "paxos/message_fields.h"

/*
 * X1: the sender's run.  Only the highest met is heard.  An answer of a lower run to a question asked after
 * meeting the higher one means that two copies of one log are alive: both are told.
 */
static bool check_run(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	if (m->run > peer->run_met)
	{
		peer->run_met = m->run;
		peer->run_met_round = p->round + 1;
		peer->runs_heard = false;
		forget_grants_of(p, peer);
	}
	if (m->run == peer->run_met)
	{
		if (peer->runs_heard) /* until it is silent: a connection may have taken what was said */
			peer->other_run = m->run;
		return true;
	}
	if (m->type == PAXOS_HEARTBEAT_REPLY && m->heartbeat.round >= peer->run_met_round &&
		m->heartbeat.round <= p->round)
	{
		peer->other_run = m->run;
		peer->tell_both = peer->runs_heard = true;
	}
	return false;
}

static bool recv_two_runs(struct paxos *p, const struct paxos_message *m)
{
	if (m->two_runs.run != p->options.run)
		return true;
	if (m->two_runs.forgot)
	{
		p->forgot_by = m->from;
		p->forgot_end = m->two_runs.end;
	}
	shut_out(p);
	return true;
}

static bool dispatch(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	switch (m->type)
	{
		case PAXOS_HEARTBEAT:
			recv_heartbeat(p, peer, m);
			return true;
		case PAXOS_HEARTBEAT_REPLY:
			recv_heartbeat_reply(p, peer, m);
			return true;
		case PAXOS_PREPARE:
			return recv_prepare(p, peer, m);
		case PAXOS_PROMISE:
			return m->promise.holders.n <= p->n_peers && recv_promise(p, peer, m);
		case PAXOS_PULL:
			return recv_pull(p, peer, m);
		case PAXOS_CHUNK:
			return recv_chunk(p, peer, m);
		case PAXOS_SYNC:
			return recv_sync(p, peer, m);
		case PAXOS_SYNC_PROGRESS:
			return recv_sync_progress(p, peer, m);
		case PAXOS_ACCEPT:
			return recv_accept(p, peer, m);
		case PAXOS_ACCEPTED:
			return m->accepted.holders.n <= p->n_peers && recv_accepted(p, peer, m);
		case PAXOS_GAP:
			return recv_gap(p, peer, m);
		case PAXOS_CHOSEN:
			if (m->ballot.node_id != peer->member.node_id)
				return false;
			hear_chosen(p, m->ballot, m->accept.chosen);
			return true;
		case PAXOS_REFUSE:
			return recv_refuse(p, peer, m);
		case PAXOS_FORWARD:
			return recv_forward(p, peer, m);
		case PAXOS_FORWARD_REPLY:
			return recv_forward_reply(p, peer, m);
		case PAXOS_READ_REQUEST:
			return recv_read_request(p, peer, m);
		case PAXOS_READ_REPLY:
			return recv_read_reply(p, peer, m);
		case PAXOS_READ_ROUND:
			return recv_read_round(p, peer, m);
		case PAXOS_READ_ROUND_REPLY:
			return recv_read_round_reply(p, peer, m);
		case PAXOS_TWO_RUNS:
			return recv_two_runs(p, m);
		case PAXOS_REPAIR_ASK:
			return recv_repair_ask(p, peer, m);
		case PAXOS_REPAIR:
			return recv_repair(p, peer, m);
		case PAXOS_TRIMMED:
			return recv_trimmed(p, peer, m);
		case PAXOS_LEASE_ASK:
			return recv_lease_ask(p, peer, m);
		case PAXOS_LEASE_GRANT:
			return recv_lease_grant(p, peer, m);
		case PAXOS_NOTICE:
			return recv_notice(p, peer, m);
		case PAXOS_HEARD:
			return recv_heard(p, peer, m);
		case PAXOS_HISTORY_ASK: /* of any epoch: paxos_recv() */
		case PAXOS_HISTORY:
			break;
	}
	return false;
}

/* C7: what does not depend on the epoch.  False: the sender lied. */
static bool recv_any_epoch(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
	if (m->type == PAXOS_HISTORY_ASK)
		recv_history_ask(p, peer, m);
	else if (!p->entering.active && m->type == PAXOS_HISTORY)
		return recv_history(p, peer, m);
	return true;
}

/* While this node enters another epoch, or learns how its own ended, it takes no part in its own. */
static bool is_deaf(const struct paxos *p, const struct paxos_message *m)
{
	if (p->entering.active)
		return true;
	return p->history.active && m->type != PAXOS_HEARTBEAT && m->type != PAXOS_HEARTBEAT_REPLY;
}

/* What no message may claim, whatever its type. */
static bool plausible(const struct paxos *p, const struct peer *peer, const struct paxos_message *m)
{
	if (peer == NULL || peer == &p->peers[p->self] || m->to != p->options.node_id)
		return false;
	if (m->n_entries > PAXOS_MAX_BATCH || message_number(m, FIELD_SLOT) > UINT64_MAX / 2 ||
		message_number(m, FIELD_END) > UINT64_MAX / 2 || message_number(m, FIELD_FIRST_SLOT) > UINT64_MAX / 2)
		return false;
	for (uint32_t i = 0; i < m->n_entries; i++)
		if (m->entries[i].length < ENTRY_HEADER_BYTES || m->entries[i].length > PAXOS_MAX_ENTRY_BYTES)
			return false;
	if ((m->type == PAXOS_HEARTBEAT || m->type == PAXOS_HEARTBEAT_REPLY) && !ballot_none(m->ballot) &&
		m->ballot.node_id != peer->member.node_id)
		return false; /* E1: its own, or none */
	return m->ballot.round < PAXOS_LAST_ROUND && message_ballot(m, FIELD_FOLLOWED).round < PAXOS_LAST_ROUND;
}

bool paxos_recv(struct paxos *p, const struct paxos_message *m)
{
	struct peer *peer = find_peer(p, m->from);

	if (p->role == PAXOS_SHUT_OUT || p->released)
		return true;
	if (!plausible(p, peer, m))
	{
		p->refused++;
		return false;
	}
	if (has_forgotten(p, peer, m))
	{
		p->refused++;
		return true;
	}
	if (m->epoch != p->config.epoch && !p->entering.active)
	{
		hear_other_epoch(p, peer, m);
		remember_watermark(p, peer, m);
	}
	if (m->type == PAXOS_HISTORY_ASK || m->type == PAXOS_HISTORY)
		return recv_any_epoch(p, peer, m);
	if (m->epoch != p->config.epoch || is_deaf(p, m) || !check_run(p, peer, m))
	{
		p->refused++;
		return true; /* C1: another configuration's, or X1: an earlier run's */
	}
	if (m->epoch > 1 && peer->epoch < m->epoch) /* C6: it may have been asked before it had entered */
		peer->owe_heartbeat = true;
	peer->epoch = m->epoch;
	if (!writes_have_room(p, 1))
		return true; /* the host drains after each input; as if lost */
	peer->heard_ms = p->now_ms;
	if (!dispatch(p, peer, m))
	{
		p->refused++;
		return false;
	}
	remember_watermark(p, peer, m);
	advance_chosen(p);
	return true;
}
