/*
 * sites.c - a backend sets a node's options or the write quorum, and waits until the cluster has followed (G8 to G12).
 *
 * Like the members themselves, these are declarations that whichever node leads carries out.  The checks here only spare the caller
 * a wait that could not end; safety rests on the leader's own (command/reconfiguration.c).
 */
#include "postgres.h"

#include "store/client/sites.h"
#include "libs/command/placement.h"
#include "store/shared/shmem.h"

/* ---------------------------------------------------------------- checks */

/* Returns the ID of a node that has options although it is not wanted, or 0. */
static uint32 find_unused_options(const MembersView *view)
{
	for (uint32 i = 0; i < view->declared.n_options; i++)
		if (!declared_wanted(&view->declared, &view->config, view->declared.options[i].node_id))
			return view->declared.options[i].node_id;
	return 0;
}

static void check_room(const MembersView *view, uint32 node_id)
{
	if (view->declared.n_options < DECLARED_MAX || declared_options(&view->declared, node_id)->node_id != 0)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("cannot set options for more than %d nodes", DECLARED_MAX),
			 errdetail("Nothing was changed."),
			 errhint("Reset those of a node that is not a member: SELECT paxos_alter_node(%u, '', 0, true).",
					 find_unused_options(view))));
}

/* Demotions that are still pending count too, or the last of them would wait forever. */
static void check_voter_remains(const MembersView *view, uint32 node_id)
{
	struct placement wanted;

	placement_wanted(&wanted, &view->config, &view->declared, NULL);
	if (wanted.quorums.voters == 1 && declared_voter(&view->declared, &view->config, node_id))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot make the last voter of a cluster a replica"),
						errdetail("Nothing was changed."), errhint("Add another node first.")));
}

static void check_write_quorum(const MembersView *view, uint32 size)
{
	struct placement wanted;
	struct quorums then = quorum_sizes(quorums_of(&view->config).voters, size);
	uint32 n_live = 0;

	placement_wanted(&wanted, &view->config, &view->declared, NULL);
	if (size > quorum_majority(wanted.quorums.voters))
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("the write quorum cannot be larger than a majority"),
						errdetail("A majority of this cluster's voters is %u of %u.",
								  quorum_majority(wanted.quorums.voters), wanted.quorums.voters),
						errhint("Pass NULL for a majority.")));
	for (uint32 i = 0; i < view->config.n_members; i++)
		n_live += !view->config.members[i].learner && view->servers[i].live;
	if (n_live < then.election && then.write != quorums_of(&view->config).write)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("too few voters are reachable for a write quorum of %u", then.write),
				 errdetail("An election would need %u of %u voters, and %u can be reached. Nothing was "
						   "changed.",
						   then.election, then.voters, n_live),
				 errhint("Start the nodes that paxoskv.nodes shows as not connected, or remove them.")));
}

/* ---------------------------------------------------------------- warnings */

static void warn_about_zone(const struct placement *placement, const struct zone *zone)
{
	bool commits_alone = zone_commits_alone(placement, zone);
	uint32 tolerated = placement->quorums.voters - placement->quorums.election;

	ereport(
		WARNING,
		(errmsg("the cluster would not survive the loss of zone \"%s\"", zone->name),
		 errdetail("That zone has %u of %u voters, and an election needs %u.%s", zone->voters,
				   placement->quorums.voters, placement->quorums.election,
				   commits_alone ? " It is also a write quorum, so acknowledged writes may exist only there."
								 : ""),
		 tolerated == 0 ? errhint("Use at least three voters, in three zones.")
						: errhint_plural("Place at most %u voter in each zone.",
										 "Place at most %u voters in each zone.", tolerated, tolerated)));
}

void client_warn_about_zones(void)
{
	MembersView *view = palloc(sizeof(MembersView));
	struct placement wanted;

	client_copy_members(view);
	placement_wanted(&wanted, &view->config, &view->declared, NULL);
	/* Nodes without a zone are left out, since an administrator names them one at a time. */
	for (uint32 i = 0; i < wanted.n_zones; i++)
		if (wanted.zones[i].name[0] != '\0' && !zone_is_dispensable(&wanted, &wanted.zones[i]))
			warn_about_zone(&wanted, &wanted.zones[i]);
}

/* ---------------------------------------------------------------- declaring */

/* A repeated call skips the checks, which its own effect could fail.  Submitting it again returns the first call's slot. */
static bool was_applied(const char *request_id, uint32 length)
{
	uint64 slot;

	return length > 0 && client_outcome(request_id, length, &slot) == CLIENT_APPLIED;
}

static void prepare_alteration(const MembersChange *change, MembersView *view,
							   const struct node_options *options)
{
	uint32 node_id = options->node_id;

	members_forget_removed(view, node_id);
	check_room(view, node_id);
	if (options->preference > 0 && shmem_is_witness(node_id))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u cannot be preferred as the primary", node_id),
						errdetail("It is a witness. Nothing was changed."),
						errhint("Set the preference of a data node.")));
	if (change->altered != 0)
		members_check_layout(change, view);
	if (!change->demotes)
		return;
	check_voter_remains(view, node_id);
	members_check_quorum(change, view);
}

uint64 client_alter_node(const NodeAlteration *alteration, const char *request_id, uint32 request_id_length)
{
	MembersView *view = palloc(sizeof(MembersView));
	MembersChange *change = palloc0(sizeof(MembersChange));
	uint32 node_id = alteration->options.node_id;
	struct operation operations[NODE_OPTIONS + 1];
	uint32 n = 0;

	change->altered = alteration->sets[NODE_OPTION_REPLICA] ? node_id : 0;
	change->demotes = alteration->options.replica;
	client_read_members(view);
	if (!was_applied(request_id, request_id_length))
		prepare_alteration(change, view, &alteration->options);
	for (enum node_option option = 0; option < NODE_OPTIONS; option++)
		if (alteration->sets[option])
			operations[n++] = members_option_row(view, &alteration->options, option);
	/* G9: an earlier transfer must not keep a new preference from taking effect. */
	if (alteration->sets[NODE_OPTION_PREFERENCE])
		operations[n++] = members_delete_row("leader");
	members_wait_for_change(change, client_submit_own(operations, n, request_id, request_id_length).revision,
							view);
	if (!declared_wanted(&view->declared, &view->config, node_id))
		ereport(NOTICE, (errmsg("node %u is not a member of the cluster", node_id),
						 errdetail("The options take effect when it is added.")));
	return view->config.epoch;
}

uint64 client_set_write_quorum(uint32 size, const char *request_id, uint32 request_id_length)
{
	MembersView *view = palloc(sizeof(MembersView));
	MembersChange *change = palloc0(sizeof(MembersChange));
	char value[MEMBERS_VALUE_MAX];
	struct operation row = members_delete_row("write_quorum");

	change->sets_write_quorum = true;
	client_read_members(view);
	if (!was_applied(request_id, request_id_length))
		check_write_quorum(view, size);
	if (size != 0)
		row = members_put_row("write_quorum", value, declared_setting(&view->config.cluster_id, size, value));
	members_wait_for_change(change, client_submit_own(&row, 1, request_id, request_id_length).revision, view);
	return view->config.epoch;
}
