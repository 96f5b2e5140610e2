/*
 * store.c - the WAL receiver's other errands: storing the primary's WAL beside the data (U48), and fetching a donor's WAL (U50).
 */
#include "sim.h"

bool has_cluster_data(const struct node *node)
{
	return node->data.system_id == world.control.system_id && !node->data.is_replaceable;
}

/* ---------------------------------------------------------------- storing */

void remove_replayable_wal(struct node *node)
{
	if (has_cluster_data(node) &&
		!position_is_before(position_of(node->data.flushed), position_of(node->notes.stored.last)))
		node->notes.stored = (struct run){0};
	node->server.stored = position_of(node->notes.stored.last);
}

/* Returns where a stream from that data has to begin, or 0 if no majority is known to have had any WAL. */
uint64_t find_start(const struct node *node, const struct control *control, const struct data *source)
{
	Wal last = node->notes.stored.last;
	uint64_t common_lsn = lsn_of(wal_common(last, source->flushed));
	uint64_t lsn = control_majority_lsn(control, last != NULL);

	return lsn > common_lsn ? lsn : common_lsn;
}

/* The primary does not judge the node's position, and the receiver tries until it is admitted or fenced. */
void connect_to_store(struct node *node)
{
	struct server *server = &node->server;
	const struct data *source = &server->source->data;
	const struct run *stored = &node->notes.stored;
	uint64_t first_lsn;

	if (!serves_term(server->source, server->source_term, node) ||
		(server->upstream = admit(server->source, node)) == NULL)
		return;
	server->connection = server->upstream->connection;
	if (server->has_lost_wal)
	{
		node->notes.acknowledged = position_max(node->notes.acknowledged, position_of(source->flushed));
		node->lost = node->notes.synced = node->notes.acknowledged;
	}
	first_lsn = find_start(node, &server->control, source);
	server->receiver = RECEIVER_ABSENT;
	if (first_lsn == 0 || first_lsn < source->oldest_lsn || first_lsn > lsn_of(source->flushed))
		return;
	server->receiver = RECEIVER_STREAMING;
	server->incoming = (struct run){first_lsn, wal_at(source->flushed, first_lsn)};
	server->flushed = NULL;
	if (first_lsn > lsn_of(wal_common(stored->last, source->flushed)))
		oracle_omit(node, server->incoming.last, stored->last != NULL);
	else if (stored->first_lsn < first_lsn)
		server->incoming.first_lsn = stored->first_lsn;
}

/* An end on an abandoned timeline stays until the stream has passed it. */
void flush_stored_wal(struct node *node)
{
	struct server *server = &node->server;

	server->flushed = server->incoming.last;
	oracle_hold(node, server->flushed, false);
	if (position_is_before(position_of(node->notes.stored.last), position_of(server->flushed)))
		node->notes.stored = server->incoming;
	node->has_stored = true;
}

static void trim(struct node *node)
{
	struct run *stored = &node->notes.stored;
	uint64_t lsn = control_majority_lsn(&node->server.control, true);

	if (lsn > lsn_of(stored->last))
		lsn = lsn_of(stored->last);
	if (lsn <= stored->first_lsn)
		return;
	oracle_omit(node, wal_at(stored->last, lsn), true);
	stored->first_lsn = lsn;
	if (stored->last == node->server.flushed)
		node->server.incoming.first_lsn = lsn;
}

/* Each step takes a turn, so that a crash or a fence can come between any two. */
void store_stream(struct node *node, bool is_open)
{
	struct server *server = &node->server;

	if (is_open && server->upstream->in_transit_lsn != lsn_of(server->flushed))
	{
		acknowledge(node, server->flushed);
		server->stored = position_of(node->notes.stored.last);
	}
	if (server->flushed != server->incoming.last && proceeds(node, STALL_FLUSH))
		flush_stored_wal(node);
	if (chance(5))
		trim(node);
}

/* ---------------------------------------------------------------- fetching */

/* Returns the record that the donor has offered, if it can still send all that this node lacks of it. */
static Wal find_offer(const struct node *node)
{
	const struct steward *steward = &node->server.steward;
	const struct node *donor = node_of(steward->donor_id);
	struct run run = donor->notes.stored;
	Wal last;

	if (!steward->is_offer_stored)
		run = (struct run){donor->data.oldest_lsn, has_cluster_data(donor) ? donor->data.flushed : NULL};
	last = wal_at(run.last, steward->offered.lsn);
	if (!position_equals(position_of(last), steward->offered) || lsn_of(node->data.written) < run.first_lsn ||
		!wal_has_position(last, position_of(node->data.written)))
		return NULL;
	return last;
}

/* A donor that is down or out of reach may refuse the connection, or just be silent. */
void fetch_wal(struct node *node)
{
	struct server *server = &node->server;
	struct data *data = &node->data;
	Wal last = find_offer(node);

	if (server->is_fencing || !log_connects(node, node_of(server->steward.donor_id)))
	{
		server->is_fencing |= chance(1);
		return;
	}
	for (uint32_t n = 1 + below(world.is_calm ? 200 : 20); n > 0 && lsn_of(data->written) < lsn_of(last); n--)
	{
		Wal record = wal_at(last, lsn_of(data->written) + 1);

		server->received_ms = clock_of(node);
		if (record->position.timeline > data->newest_timeline)
		{
			data->newest_timeline = record->position.timeline;
			return;
		}
		oracle_receive(node, record);
		data->written = record;
	}
	server->is_fencing = lsn_of(data->written) >= lsn_of(last);
}
