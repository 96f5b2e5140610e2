/*
 * server.c - hosts the steward: gathers its facts, performs its actions, and starts and stops the server.
 */
#include "sim.h"

static const char *const state_names[STEWARD_STATES] = {
	"starting",  "fencing",    "fenced",  "withdrawing", "fetching",  "following", "storing", "cloning",
	"promoting", "recounting", "serving", "draining",    "releasing", "resigned",  "deposed", "restarting"};

void server_describe(const struct node *node)
{
	const struct data *data = &node->data;
	int place = control_place(&world.control, node->id);
	struct wal_position floor = place >= 0 ? world.control.nodes[place].floor : (struct wal_position){0};

	trace(node,
		  "is %s, place %d: system %" PRIu64 ", history %u, WAL %u/%" PRIu64 ", needed %" PRIu64
		  ", floor %u/%" PRIu64 ", noted %" PRIu64 ", excused %" PRIu64 ", stored %" PRIu64 " to %u/%" PRIu64
		  "%s",
		  node->server.life != 0 ? state_names[node->server.steward.state] : "down", place, data->system_id,
		  data->newest_timeline, data->flushed->position.timeline, lsn_of(data->flushed),
		  lsn_of(data->needed), floor.timeline, floor.lsn, node->notes.acknowledged.lsn,
		  node->notes.excused.lsn, node->notes.stored.first_lsn,
		  position_of(node->notes.stored.last).timeline, lsn_of(node->notes.stored.last),
		  node->is_witness ? ", a witness" : "");
}

/* ---------------------------------------------------------------- starting and stopping */

void server_stop(struct node *node, uint32_t down_ms)
{
	memset(&node->server, 0, sizeof(node->server));
	node->start_ms = world.now_ms + down_ms;
}

/* The note must show that the node has lost WAL, even if a power loss has set it back. */
static void disown(struct node *node)
{
	node->notes.synced = position_max(node->notes.acknowledged, node->data.flushed->position);
	node->notes.acknowledged = node->notes.synced;
	node->data = data_of_new_system();
}

static void start(struct node *node)
{
	struct server *server = &node->server;

	if (node->data.is_rogue)
		disown(node);
	flush_wal(node);
	server->life = ++world.last_id;
	server->origin = (struct control_origin){node->id, ++world.last_id, 0};
	server->replayed = node->data.checkpoint;
	log_load_base(node, &node->base);
	/* Knowing that a slot is chosen is not durable. */
	if (node->learned_slot > node->base.slot)
		node->learned_slot -= below((uint32_t) (node->learned_slot - node->base.slot));
	if (is_tracing)
		server_describe(node);
}

/* ---------------------------------------------------------------- facts */

static void gather_senders(struct node *node, struct steward_facts *facts)
{
	struct server *server = &node->server;

	EACH_SENDER (sender, server)
	{
		int place = sender->standby != NULL ? control_place(&server->control, sender->standby->id) : -1;

		if (place < 0 || store_of(&server->control.config, sender->standby->id) != sender->store)
			continue;
		facts->senders |= 1u << place;
		if (sender->standby->id == server->control.transfer.successor)
			facts->successor_lsn = sender->acknowledged_lsn;
	}
	facts->position = node->data.flushed->position;
	facts->flushed_lsn = lsn_of(node->data.flushed);
	facts->quorum_lsn = server->quorum_lsn;
	facts->applied_slot = node->data.flushed->slot;
	facts->has_commits = lsn_of(node->data.written->commit) > lsn_of(server->visible);
	facts->has_sessions = server->steward.state == STEWARD_DEPOSED && chance(80);
	facts->drain = server->drain;
	log_plan_members(node, facts);
}

static void gather(struct node *node, struct steward_facts *facts, struct wal_stock *stock)
{
	const struct server *server = &node->server;
	const struct control *control = &server->control;

	*facts = (struct steward_facts){
		.control = control,
		.now_ms = clock_of(node),
		.node_id = node->id,
		.life = server->life,
		.timeout_ms = node->timeout_ms,
		.address = "host:5432",
		.has_quorum = log_has_quorum(node),
		.has_log = node->base.slot <= control->durable_slot,
		.is_unfit = is_stalled(node, STALL_UNFIT) || node->data.is_incomplete,
		.is_incomplete = node->data.is_incomplete,
		.is_witness = node->is_witness,
		.can_store = world.now_ms >= world.upgrade_ms,
		.is_stopping = server->stop_ms != 0,
		.is_in_recovery = !server->is_primary && !node->data.is_rogue,
		.position = server->replayed->position,
		.keep_lsn = lsn_of(server->is_primary ? node->data.checkpoint : server->replayed),
		.verdict = server->verdict_term == control->term ? server->verdict : VERDICT_NONE,
		.is_streaming = server->receiver == RECEIVER_STREAMING,
		.stored = server->stored,
		.received = node->is_witness ? server->stored : node->data.flushed->position,
		.received_ms = server->received_ms,
		.clone = server->clone,
		.needs_room = lacks_room(node)};
	for (uint32_t i = 0; i < control->config.n_members; i++)
		facts->live |= (uint32_t) log_connects(node, node_of(control->config.members[i].node_id)) << i;
	if (!server->has_parked && has_cluster_data(node) &&
		node->data.flushed->position.timeline == node->led_term)
		facts->unreplayed = node->data.flushed->position;
	if (server->is_primary)
		gather_senders(node, facts);
	else if (server->receiver == RECEIVER_PARKED)
	{
		*stock = stock_of(node);
		facts->stock = stock;
	}
}

/* ---------------------------------------------------------------- actions */

static void count_voters(struct server *server)
{
	const struct control *control = &server->control;

	EACH_SENDER (sender, server)
		if (sender->standby != NULL && server->counted[sender->standby->id] == sender->store &&
			(control_place(control, sender->standby->id) < 0 ||
			 (control->next_voters.places >> control_place(control, sender->standby->id) & 1) == 0))
			fail("a former voter's sender still counts");
	memset(server->counted, 0, sizeof(server->counted));
	for (uint32_t i = 0; i < control->config.n_members; i++)
	{
		uint32_t id = control->config.members[i].node_id;

		if ((control->next_voters.places >> i & 1) != 0)
			server->counted[id] = store_of(&control->config, id);
	}
	server->n_counted = control->next_voters.size;
	server->quorum_lsn = 0;
	server->only_successor = 0;
	server->is_admitting = true;
}

static void terminate_senders(struct server *server, uint32_t spared_id)
{
	EACH_SENDER (sender, server)
		sender->is_exiting |= sender->standby != NULL && sender->standby->id != spared_id;
}

static void install(struct node *node, const struct steward_facts *facts)
{
	struct notes *notes = &node->notes;

	oracle_copy(node);
	notes->excused = steward_excuse(&node->server.steward, facts);
	notes->synced = notes->acknowledged = position_max(notes->acknowledged, notes->excused);
	node->data = node->server.staged;
	node->has_stored = false;
	node->led_term = 0;
}

static void restart(struct node *node, enum steward_action action, const struct steward_facts *facts)
{
	const struct control *control = &node->server.control;

	/* A server that is being stopped anyway gets its chance to do that cleanly. */
	if (action == ACTION_RESTART && node->server.stop_ms != 0)
		return;
	oracle_restart(node);
	if (action == ACTION_DISCARD)
		oracle_discard(node);
	if (action == ACTION_DISCARD && !steward_has_lost_wal(&node->server.steward, facts))
		node->notes.excused = control->nodes[control_place(control, node->id)].floor;
	if (action == ACTION_FORGET)
		node->data.newest_timeline = node->server.steward.stock.needed.timeline;
	else if (action == ACTION_INSTALL)
		install(node, facts);
	else if (action == ACTION_DISOWN || action == ACTION_DISCARD)
		disown(node);
	server_stop(node, 100 + below(200));
}

static void release_receiver(struct node *node, enum steward_action errand, const struct steward_facts *facts)
{
	struct server *server = &node->server;

	if (server->receiver != RECEIVER_PARKED)
		fail("a receiver gets an errand although it is not parked");
	if (errand != ACTION_FOLLOW && !facts->can_store)
		fail("a node stores or fetches WAL before all members can");
	server->is_fencing = false;
	server->receiver = RECEIVER_CONNECTING;
	server->errand = errand;
	server->has_lost_wal = steward_has_lost_wal(&server->steward, facts);
	if (errand == ACTION_FETCH)
		TRACE(node, "fetches from node %u", server->steward.donor_id);
	else
		node->led_term = 0;
}

static void perform(struct node *node, enum steward_action action, const struct steward_facts *facts)
{
	struct server *server = &node->server;

	if (action == ACTION_FOLLOW || action == ACTION_STORE || action == ACTION_CLONE)
	{
		server->source = node_of(server->control.primary_id);
		server->source_term = server->control.term;
	}
	switch (action)
	{
		case ACTION_NONE:
		case ACTION_END_TERM:
			break;
		case ACTION_FENCE:
			server->is_fencing = true;
			break;
		case ACTION_FOLLOW:
		case ACTION_STORE:
		case ACTION_FETCH:
			if (action == ACTION_FETCH)
				oracle_fetch(node);
			release_receiver(node, action, facts);
			break;
		case ACTION_CLONE:
			oracle_clone(node);
			server->is_cloning = true;
			server->clone = JOB_PENDING;
			server->staged.system_id = 0;
			break;
		case ACTION_STOP_CLONE:
			server->is_cloning = false;
			break;
		case ACTION_PROMOTE:
			server->term = server->control.term;
			server->promoted_ms = world.now_ms + world.promotion_ms;
			break;
		case ACTION_RECOUNT:
			server->is_admitting = server->is_draining = false;
			terminate_senders(server, 0);
			break;
		case ACTION_COUNT:
			count_voters(server);
			break;
		case ACTION_BEGIN_DRAIN:
		case ACTION_END_DRAIN:
			server->is_draining = action == ACTION_BEGIN_DRAIN;
			server->drain = JOB_PENDING;
			break;
		case ACTION_DRAIN:
			if (server->drain == JOB_PENDING)
				server->drain = !world.is_calm && chance(2) ? JOB_FAILED
								: facts->has_commits        ? JOB_PENDING
															: JOB_DONE;
			break;
		case ACTION_ISOLATE:
			server->only_successor = server->control.transfer.successor;
			terminate_senders(server, server->only_successor);
			break;
		case ACTION_HAND_OVER:
			server->stop_ms = world.now_ms + 1 + below(world.is_calm ? 200 : 2 * world.timeout_ms);
			break;
		case ACTION_FORGET:
		case ACTION_INSTALL:
		case ACTION_DISCARD:
		case ACTION_DISOWN:
		case ACTION_RESTART:
			restart(node, action, facts);
	}
}

/* ---------------------------------------------------------------- a turn */

/* Returns whether the steward has changed its state. */
static bool run_steward(struct node *node)
{
	struct server *server = &node->server;
	enum steward_state first = server->steward.state;
	enum steward_state before;
	struct steward_facts facts;
	struct wal_stock stock;
	struct control_command command;
	int n_steps = 0;

	do
	{
		enum steward_action action;

		if (++n_steps > 20)
			fail("the steward does not come to rest");
		before = server->steward.state;
		gather(node, &facts, &stock);
		action = steward_step(&server->steward, &server->lease, &facts);
		if (server->steward.state != before)
			TRACE(node, "is %s (action %d)", state_names[server->steward.state], action);
		perform(node, action, &facts);
	} while (server->life != 0 && server->steward.state != before);
	if (server->life == 0)
		return true;
	if (!server->has_joined && !server->is_primary && steward_has_joined_term(&server->steward, &facts))
	{
		server->has_joined = true;
		oracle_join(node);
	}
	if (!server->is_in_flight && server->request.kind != 0)
	{
		log_submit(node, &server->request);
		server->request.kind = 0;
	}
	if (!server->is_in_flight && steward_command(&server->steward, &server->lease, &facts, &command))
		log_submit(node, &command);
	return server->steward.state != first;
}

static void exchange_pulses(struct node *node)
{
	struct server *server = &node->server;
	struct term_pulse pulses[PAXOS_MAX_MEMBERS];
	struct term_pulse echo;
	uint32_t n =
		term_send_pulses(&server->pulses, &server->lease, &node->config, node->id, clock_of(node), pulses);

	for (uint32_t i = 0; i < n; i++)
	{
		struct node *peer = node_of(pulses[i].to);

		if (log_connects(node, peer) && term_recv_pulse(&peer->server.pulses, &peer->server.lease,
														&peer->config, &pulses[i], clock_of(peer), &echo))
			term_recv_pulse(&server->pulses, &server->lease, &node->config, &echo, clock_of(node),
							&pulses[i]);
	}
}

void server_tick(struct node *node)
{
	struct server *server = &node->server;

	if (node->store == 0 || is_stalled(node, STALL_ALL))
		return;
	if (server->life == 0)
	{
		if (world.now_ms >= node->start_ms)
			start(node);
		return;
	}
	if (server->stop_ms != 0 && world.now_ms >= server->stop_ms && has_shut_down(node))
	{
		server_stop(node, below(server->steward.state == STEWARD_RESTARTING ? 300 : 2 * world.timeout_ms));
		return;
	}
	log_follow(node);
	if (server->is_primary)
		run_primary(node);
	else if (!node->data.is_rogue)
		run_standby(node);
	if (server->is_primary && world.has_pulses)
		exchange_pulses(node);
	/* The narrowest windows follow a transition. */
	if (proceeds(node, STALL_STEWARD) && run_steward(node) && !world.is_calm && chance(world.ambush_percent))
		inject_fault(chance(50) ? node : NULL);
}
