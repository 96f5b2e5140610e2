/*
 * oracle.c - the invariants.  They rest on the identity of records and on the log's entries, not on what the rules conclude.
 */
#include "sim.h"

#define RESTARTS_MAX 12
#define COPIES_MAX 3

/* A client has seen this WAL's commits. */
void oracle_show(Wal wal)
{
	if (wal == NULL || wal_is_prefix(wal->commit, world.shown))
		return;
	if (!wal_is_prefix(world.shown, wal->commit))
		fail("a commit is lost after a client has seen it");
	world.shown = wal->commit;
}

/* A standby may show a commit of the current primary before a quorum has it, but no other that can be lost. */
void oracle_join(const struct node *node)
{
	Wal wal = node->server.replayed;
	bool is_current = wal->position.timeline == node->server.control.term && wal->writer != node->id;

	if (wal->position.timeline < node->server.control.term)
		fail("relays learn of a term before their node has replayed the fork");
	oracle_show(is_current ? wal->fork : wal);
}

void oracle_promote(const struct node *node, uint32_t timeline)
{
	Wal end = node->server.replayed;

	if (node->data.is_incomplete)
		fail("a node that lacks a file wins an election");
	if (world.begun[timeline]++ != 0)
		fail("a timeline is begun twice");
	if (!wal_is_prefix(node->data.pages, end))
		fail("a primary's data files are ahead of its WAL");
	if (node->data.newest_timeline != end->position.timeline)
		fail("a history file names the wrong parent");
	if (node->server.control.term == timeline &&
		(end->slot < node->server.control.durable_slot || end->slot < node->base.slot))
		fail("a primary lacks rows that the log need not keep");
	for (uint32_t i = 0; world.control.term == timeline && i < world.control.config.n_members; i++)
		if (world.control.nodes[i].report.keep_lsn > lsn_of(end))
			fail("the WAL that a clone needs is not retained");
}

void oracle_receive(const struct node *node, Wal record)
{
	Wal pages = node->data.pages;

	if (record->parent != node->data.written ||
		!(wal_is_prefix(pages, record) || wal_is_prefix(record, pages)))
		fail("a standby mixes two histories");
}

/* Stored WAL counts from the beginning of its history, because oracle_omit() has judged what precedes it. */
void oracle_hold(const struct node *node, Wal wal, bool as_data)
{
	if (has_cluster_data(node) && position_is_before(position_of(world.newest), position_of(wal)))
		world.newest = wal;
	for (; wal != NULL && (world.holders[as_data][wal->number] >> node->id & 1) == 0; wal = wal->parent)
	{
		world.holders[false][wal->number] |= 1u << node->id;
		world.holders[as_data][wal->number] |= 1u << node->id;
	}
}

/* U48, U49: the node does without the WAL up to this record.  That of an abandoned timeline is of no use to anyone. */
void oracle_omit(const struct node *node, Wal wal, bool as_data)
{
	const struct control *control = &node->server.control;
	uint32_t holders = world.holders[as_data][wal_common(wal, world.newest)->number];
	uint32_t places = 0;

	for (uint32_t i = 0; i < control->config.n_members; i++)
		places |= (holders >> control->config.members[i].node_id & 1) << i;
	if (!voters_have_majority(control->voters, places) || !voters_have_majority(control->next_voters, places))
		fail(as_data ? "stored WAL is given up before a majority has had it as data"
					 : "stored WAL begins after WAL that no majority has had");
}

/* U30: a replica shows whatever it has replayed. */
void oracle_fetch(const struct node *node)
{
	const struct control *control = &node->server.control;

	if (((control->voters.places | control->next_voters.places) & control_bit_of(control, node->id)) == 0)
		fail("a replica fetches WAL that the election can abandon");
}

void oracle_clone(const struct node *node)
{
	const struct data *data = &node->data;
	const struct server *server = &node->server;

	if (world.needless_clone != NULL)
		fail(world.needless_clone);
	if (node->is_witness)
		fail("a witness clones");
	if (data->is_replaceable || data->is_incomplete || node->has_stored ||
		position_is_before(position_of(data->flushed), node->lost))
		return;
	if (data->system_id != world.control.system_id)
		fail("another system's data is replaced without an order");
	if (server->verdict_term != server->control.term || server->verdict == VERDICT_NONE)
		fail("a node clones although it could stream");
}

/* Whatever the node has acknowledged, a majority of the others must have had too. */
void oracle_discard(const struct node *node)
{
	const struct control *control = &node->server.control;
	uint32_t places = 0;

	for (uint32_t i = 0; i < control->config.n_members; i++)
	{
		const struct node *other = node_of(control->config.members[i].node_id);

		if (other != node &&
			(other->store != store_of(&control->config, other->id) ||
			 !position_is_before(position_max(other->acknowledged, position_of(other->data.flushed)),
								 node->acknowledged)))
			places |= 1u << i;
	}
	if (!voters_have_majority(control->next_voters, places))
		fail("a node discards WAL that a majority of the others does not have");
}

/* Once the faults have ended, each restart must lead somewhere. */
void oracle_restart(struct node *node)
{
	if (world.is_calm && !world.is_ruinous && ++node->n_restarts > RESTARTS_MAX)
		fail("a node restarts over and over");
}

void oracle_copy(struct node *node)
{
	if (world.is_calm && !world.is_ruinous && ++node->n_copies > COPIES_MAX)
		fail("a node clones over and over");
}

void oracle_vote(const struct node *node)
{
	const struct control *control = &world.control;
	int place = control_place(control, node->id);

	if (control->primary_id == 0 && control->nodes[place].voted_term == control->term &&
		position_is_before(control->nodes[place].floor, node->acknowledged))
	{
		TRACE(node, "votes too low");
		world.hazard = "a vote counts as less than its node has acknowledged";
	}
}

/* U55: node "id" has submitted the command that has just been folded. */
void oracle_pause(const struct control *before, uint32_t id)
{
	uint32_t primary_id = world.control.primary_id;

	if (!before->is_paused || primary_id == before->primary_id)
		return;
	if (primary_id != 0 ? primary_id != before->former_id && primary_id != before->transfer.successor
						: id != before->primary_id && before->transfer.cause != CAUSE_FORCE)
		fail("the primary changes during a pause");
}

/* The primary has ended its term for the request in that slot. */
void oracle_transfer(uint32_t primary_id, uint64_t request_slot)
{
	uint32_t requester_id = log_entry(request_slot)->origin.node_id;

	for (uint64_t slot = request_slot; slot < world.control.slot; slot++)
	{
		const struct entry *entry = log_entry(slot);
		struct control_command command;

		if ((entry->origin.node_id == requester_id || entry->origin.node_id == primary_id) &&
			!entry->is_stale && control_command_decode(&command, entry->bytes, entry->length) &&
			command.kind == CONTROL_TRANSFER && command.transfer.successor == 0 &&
			command.report.term + 1 == world.control.term)
			fail("a withdrawn transfer takes place");
	}
}

/* A frozen server counts too, because it could wake up and answer a query at any moment. */
void oracle_leases(void)
{
	int n_valid = 0;

	EACH_NODE (node)
	{
		if (node->server.life == 0 || !term_lease_is_valid(&node->server.lease, clock_of(node)))
			continue;
		if (++n_valid > 1)
			fail("two primaries hold valid leases");
		if (node->server.lease.term != world.control.term)
			fail("a lease outlasts its term");
		oracle_show(node->server.visible);
		if (!wal_is_prefix(world.shown, node->data.flushed))
			fail("a commit is lost: a primary serves without it");
	}
}
