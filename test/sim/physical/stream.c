/*
 * stream.c - PostgreSQL's part: recovery, the WAL receiver, base backups, promotion, senders, commits and checkpoints.
 */
#include "sim.h"

static bool is_linked(const struct node *a, const struct node *b)
{
	return is_running(b) && is_stalled(a, STALL_WAL_LINK) == is_stalled(b, STALL_WAL_LINK);
}

/* Streams and clones both name the term whose primary they want. */
bool serves_term(const struct node *source, uint64_t term, const struct node *client)
{
	return is_linked(client, source) && source->server.is_primary && source->server.term == term;
}

struct wal_stock stock_of(const struct node *node)
{
	const struct data *data = &node->data;
	struct wal_position replayed = position_of(node->server.replayed);

	return (struct wal_stock){.system_id = data->system_id,
							  .replayed = replayed,
							  .needed = position_max(replayed, position_of(data->needed)),
							  .acknowledged = node->notes.acknowledged,
							  .excused = node->notes.excused,
							  .newest_timeline = data->newest_timeline,
							  .is_consistent = replayed.lsn >= lsn_of(data->needed),
							  .is_replaceable = data->is_replaceable};
}

void flush_wal(struct node *node)
{
	node->data.flushed = node->data.written;
	oracle_hold(node, node->data.flushed, true);
}

static void note_acknowledgment(struct node *node, Wal flushed)
{
	node->acknowledged = position_max(node->acknowledged, position_of(flushed));
	node->notes.acknowledged = position_max(node->notes.acknowledged, position_of(flushed));
	if (chance(5))
		node->notes.synced = node->notes.acknowledged;
}

/* U19 */
static void complete_checkpoint(struct node *node, Wal checkpoint)
{
	uint64_t keep_lsn = control_keep_lsn(&node->server.control);

	node->data.checkpoint = checkpoint;
	if (keep_lsn > lsn_of(checkpoint))
		keep_lsn = lsn_of(checkpoint);
	if (keep_lsn > node->data.oldest_lsn)
		node->data.oldest_lsn = keep_lsn;
}

/* ---------------------------------------------------------------- a standby */

static enum stream_verdict judge(const struct node *primary, const struct wal_stock *stock)
{
	if (!wal_has_position(primary->data.flushed, stock->needed))
		return VERDICT_DIVERGED;
	return stock->replayed.lsn < primary->data.oldest_lsn ? VERDICT_TOO_OLD : VERDICT_NONE;
}

struct sender *admit(struct node *primary, struct node *node)
{
	struct server *server = &primary->server;
	struct sender *vacant = NULL;

	if (!server->is_admitting || store_of(&server->control.config, node->id) != node->store ||
		(server->only_successor != 0 && server->only_successor != node->id))
		return NULL;
	EACH_SENDER (sender, server)
	{
		if (sender->standby == node)
		{
			sender->is_exiting = true;
			return NULL;
		}
		if (sender->standby == NULL)
			vacant = sender;
	}
	if (vacant != NULL)
		*vacant = (struct sender){.standby = node, .store = node->store, .connection = ++world.last_id};
	return vacant;
}

void acknowledge(struct node *node, Wal flushed)
{
	note_acknowledgment(node, flushed);
	node->server.upstream->in_transit_lsn = lsn_of(flushed);
}

static void connect_receiver(struct node *node)
{
	struct server *server = &node->server;
	struct node *primary = server->source;
	struct wal_stock stock = stock_of(node);
	struct wal_position reach = stock.needed;

	server->receiver = RECEIVER_ABSENT;
	if (!serves_term(primary, server->source_term, node) || primary->data.system_id != stock.system_id ||
		(reach.timeline == primary->server.term && reach.lsn > lsn_of(primary->data.flushed)))
		return;
	server->verdict = judge(primary, &stock);
	server->verdict_term = server->verdict != VERDICT_NONE ? server->source_term : 0;
	/* The receiver fetches the history files before it asks for WAL. */
	if (server->verdict == VERDICT_TOO_OLD)
		node->data.newest_timeline = primary->data.newest_timeline;
	if (server->verdict != VERDICT_NONE || (server->upstream = admit(primary, node)) == NULL)
		return;
	server->receiver = RECEIVER_STREAMING;
	server->connection = server->upstream->connection;
	node->data.newest_timeline = primary->data.newest_timeline;
	acknowledge(node, node->data.flushed);
}

static void follow_stream(struct node *node, bool is_open)
{
	struct data *data = &node->data;

	if (is_open && data->flushed != data->written && proceeds(node, STALL_FLUSH))
		flush_wal(node);
	if (is_open && node->server.upstream->in_transit_lsn != lsn_of(data->flushed))
		acknowledge(node, data->flushed);
	remove_replayable_wal(node);
}

static void receive(struct node *node)
{
	struct server *server = &node->server;
	Wal *written = is_storing(server) ? &server->incoming.last : &node->data.written;
	const struct data *source = &server->source->data;
	bool is_open = server->upstream->connection == server->connection;

	if (is_storing(server))
		store_stream(node, is_open);
	else
		follow_stream(node, is_open);
	if (is_stalled(node, STALL_WAL_LINK) != is_stalled(server->source, STALL_WAL_LINK) ||
		!proceeds(node, STALL_RECEIVE))
		return;
	if (!is_open || lsn_of(*written) < source->oldest_lsn)
	{
		/* A machine that dies does not close its connections. */
		server->is_fencing |= is_running(server->source) || chance(1);
		return;
	}
	for (uint32_t n = 1 + below(world.is_calm ? 50 : 6);
		 n > 0 && is_running(server->source) && lsn_of(*written) < lsn_of(source->flushed); n--)
	{
		Wal record = wal_at(source->flushed, lsn_of(*written) + 1);

		if (!is_storing(server))
			oracle_receive(node, record);
		*written = record;
		server->received_ms = clock_of(node);
	}
}

static void replay(struct node *node)
{
	struct server *server = &node->server;
	struct data *data = &node->data;

	server->replayed = wal_at(data->flushed, lsn_of(server->replayed) + 1 + below(50));
	server->received_ms = clock_of(node);
	if (chance(20) && lsn_of(server->replayed) >= lsn_of(data->needed))
	{
		data->needed = server->replayed;
		if (lsn_of(data->pages) < lsn_of(data->needed))
			data->pages = data->needed;
		complete_checkpoint(node, server->replayed->checkpoint);
	}
}

static void promote(struct node *node)
{
	struct server *server = &node->server;
	struct data *data = &node->data;
	uint32_t timeline = (uint32_t) server->term;

	/* A crash can leave the history file without the timeline's first record. */
	if (!server->is_primary && server->visible == NULL)
	{
		oracle_promote(node, timeline);
		data->newest_timeline = timeline;
		server->visible = server->replayed;
		return;
	}
	data->written = wal_append(server->replayed, timeline, node->id);
	flush_wal(node);
	node->led_term = timeline;
	server->is_primary = true;
}

/* With fewer than three voters, only an operator can help such a node, and is taken to have done so when the faults end. */
bool lacks_room(const struct node *node)
{
	return node == world.cramped && node->data.system_id == world.control.system_id &&
		   (!world.is_calm || (world.control.voters.size >= 3 && world.control.next_voters.size >= 3));
}

static void copy_primary(struct node *node)
{
	struct server *server = &node->server;
	const struct data *source = &server->source->data;

	if (!serves_term(server->source, server->source_term, node) || source->is_incomplete || lacks_room(node))
		server->clone = JOB_FAILED;
	else if (chance(10) && !is_stalled(node, STALL_CLONE))
		server->staged = data_at(source->system_id, source->checkpoint, source->flushed);
}

static void run_receiver(struct node *node)
{
	struct server *server = &node->server;

	if (server->receiver == RECEIVER_STREAMING)
		receive(node);
	else if (server->receiver != RECEIVER_CONNECTING || !proceeds(node, STALL_RECEIVE))
		return;
	else if (server->errand == ACTION_FOLLOW)
		connect_receiver(node);
	else if (server->errand == ACTION_STORE)
		connect_to_store(node);
	else
		fetch_wal(node);
}

void run_standby(struct node *node)
{
	struct server *server = &node->server;

	run_receiver(node);
	if (server->is_fencing && server->receiver > RECEIVER_PARKED && proceeds(node, STALL_FLUSH))
	{
		if (is_storing(server))
			flush_stored_wal(node);
		flush_wal(node);
		server->receiver = RECEIVER_ABSENT;
	}
	if (server->replayed != node->data.flushed && proceeds(node, STALL_REPLAY))
		replay(node);
	if (server->receiver == RECEIVER_ABSENT && server->replayed == node->data.flushed)
	{
		server->receiver = RECEIVER_PARKED;
		server->has_parked = true;
		remove_replayable_wal(node);
	}
	/* The copy's WAL ends a while before it is complete. */
	if (server->is_cloning && server->clone == JOB_PENDING && server->staged.system_id == 0)
		copy_primary(node);
	else if (server->is_cloning && server->clone == JOB_PENDING && chance(20))
		server->clone = JOB_DONE;
	if (server->term != 0 && world.now_ms >= server->promoted_ms && proceeds(node, STALL_FLUSH))
		promote(node);
}

/* ---------------------------------------------------------------- a primary */

static void run_senders(struct node *node)
{
	EACH_SENDER (sender, &node->server)
	{
		const struct node *standby = sender->standby;
		bool is_closed;

		if (standby == NULL || !chance(world.pace_percent))
			continue;
		is_closed = standby->server.connection != sender->connection ||
					standby->server.receiver != RECEIVER_STREAMING;
		if (is_stalled(node, STALL_WAL_LINK) == is_stalled(standby, STALL_WAL_LINK))
			sender->acknowledged_lsn = sender->in_transit_lsn;
		if (sender->is_exiting || (is_closed && chance(1)))
			*sender = (struct sender){0};
	}
}

static bool has_majority_at(const struct node *node, uint64_t lsn)
{
	const struct server *server = &node->server;
	uint32_t votes = server->counted[node->id] == node->store;

	for (const struct sender *sender = server->senders; sender < server->senders + SENDERS; sender++)
		votes += sender->standby != NULL && server->counted[sender->standby->id] == sender->store &&
				 sender->acknowledged_lsn >= lsn;
	return 2 * votes > server->n_counted;
}

static void release_commits(struct node *node)
{
	struct server *server = &node->server;
	Wal commit;

	if (server->n_counted != 0 && has_majority_at(node, UINT64_MAX))
		server->quorum_lsn = UINT64_MAX;
	EACH_SENDER (sender, server)
		if (sender->acknowledged_lsn > server->quorum_lsn && has_majority_at(node, sender->acknowledged_lsn))
			server->quorum_lsn = sender->acknowledged_lsn;
	if (server->quorum_lsn <= lsn_of(server->visible))
		return;
	commit = wal_at(node->data.flushed, server->quorum_lsn)->commit;
	if (lsn_of(commit) > lsn_of(server->visible))
	{
		oracle_show(commit);
		world.acknowledged = server->visible = commit;
	}
}

void run_primary(struct node *node)
{
	struct server *server = &node->server;
	struct data *data = &node->data;
	bool commits = term_lease_is_valid(&server->lease, clock_of(node)) && !server->is_draining &&
				   chance(world.write_percent);

	/* The apply worker and the checkpointer need no lease. */
	if (!server->has_last_checkpoint && (commits || chance(4)))
	{
		struct record *record = wal_append(data->written, data->written->position.timeline, node->id);

		if (commits)
			record->commit = record;
		else if (chance(25))
			record->checkpoint = record;
		else if (server->control.slot > record->slot)
			record->slot = server->control.slot;
		data->written = record;
	}
	if (data->flushed != data->written && proceeds(node, STALL_FLUSH))
	{
		flush_wal(node);
		note_acknowledgment(node, data->flushed);
		if (chance(20))
			data->pages = data->flushed;
		if (data->flushed->checkpoint != data->checkpoint)
		{
			data->needed = data->pages = data->flushed;
			complete_checkpoint(node, data->flushed->checkpoint);
		}
	}
	run_senders(node);
	release_commits(node);
}

/* A primary completes its shutdown checkpoint, and each sender ends its stream once the standby has acknowledged that. */
bool has_shut_down(struct node *node)
{
	struct server *server = &node->server;
	bool has_senders = false;

	if (!server->is_primary)
		return true;
	if (!server->has_last_checkpoint)
	{
		struct record *record =
			wal_append(node->data.written, node->data.written->position.timeline, node->id);

		node->data.written = record->checkpoint = record;
	}
	server->has_last_checkpoint = true;
	server->is_admitting = false;
	EACH_SENDER (sender, server)
	{
		sender->is_exiting |= sender->acknowledged_lsn == lsn_of(node->data.written);
		has_senders |= sender->standby != NULL;
	}
	for (struct node *standby = world.nodes; standby < world.nodes + NODES; standby++)
		if (standby->server.receiver == RECEIVER_STREAMING && standby->server.source == node &&
			standby->server.upstream->connection != standby->server.connection)
			standby->server.is_fencing = true;
	return (!has_senders && node->data.checkpoint == node->data.written) ||
		   world.now_ms > server->stop_ms + world.timeout_ms;
}
