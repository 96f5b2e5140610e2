/*
 * membership.c - the SQL functions that change which nodes the cluster has, and who leads them; views paxoskv.changes and
 * paxoskv.configurations.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/client/sites.h"
#include "paxos/formation.h"
#include "store/shared/primary_board.h"
#include "store/shared/settings.h"

PG_FUNCTION_INFO_V1(paxos_add_node);
PG_FUNCTION_INFO_V1(paxos_remove_node);
PG_FUNCTION_INFO_V1(paxos_replace_node);
PG_FUNCTION_INFO_V1(paxos_move_node);
PG_FUNCTION_INFO_V1(paxos_set_nodes);
PG_FUNCTION_INFO_V1(paxos_transfer_leader);
PG_FUNCTION_INFO_V1(paxos_force_new_cluster);
PG_FUNCTION_INFO_V1(paxoskv_read_changes);
PG_FUNCTION_INFO_V1(paxoskv_read_configuration);

#define CHANGES_COLUMNS 6
#define CONFIGURATION_COLUMNS 5

/* ---------------------------------------------------------------- arguments */

static void address_argument(FunctionCallInfo fcinfo, int position, char address[PAXOS_ADDRESS_MAX + 1])
{
	TextArgument text = sql_text_argument(fcinfo, position, "address");
	char *given = pnstrdup(text.data, text.length);

	if (!paxoskv_settings_parse_address(given, address))
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid address: \"%s\"", given),
						errhint("Use the form 'host:port', with the port of paxoskv.listen.")));
}

/* Without line breaks, as the log and a view show it. */
static void reason_argument(FunctionCallInfo fcinfo, int position, const char *name,
							char reason[PAXOS_REASON_MAX + 1])
{
	TextArgument text;

	reason[0] = '\0';
	if (PG_ARGISNULL(position))
		return;
	text = sql_text_of_datum(PG_GETARG_DATUM(position));
	if (text.length == 0 || text.length > PAXOS_REASON_MAX)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("parameter \"%s\" must be 1 to %d bytes long", name, PAXOS_REASON_MAX),
						errhint("It is written to the log and kept in view paxoskv.configurations.")));
	for (uint32 i = 0; i < text.length; i++)
		reason[i] = (unsigned char) text.data[i] < ' ' ? ' ' : text.data[i];
	reason[text.length] = '\0';
}

/* ---------------------------------------------------------------- checks */

static const struct paxos_member *find_member(const MembersView *view, uint32 node_id)
{
	int place = config_find(&view->config, node_id);

	return place < 0 || view->config.members[place].leaving ? NULL : &view->config.members[place];
}

static bool is_wanted(const MembersView *view, uint32 node_id)
{
	return declared_wanted(&view->declared, &view->config, node_id);
}

static void check_known(const MembersView *view, uint32 node_id)
{
	if (find_member(view, node_id) == NULL && !is_wanted(view, node_id))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("the cluster has no node %u", node_id),
				 errhint("See paxoskv.nodes for the cluster's nodes.")));
}

/* The old disk goes in the step in which the new one comes (G3), and nobody would be left to vote. */
static void check_not_only_voter(const MembersView *view, const struct paxos_member *member)
{
	for (uint32 i = 0; i < view->config.n_members; i++)
		if (!view->config.members[i].learner && &view->config.members[i] != member)
			return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot replace the only voting node under the same ID"),
			 errdetail("Nothing was changed."), errhint("Give the new server a different paxoskv.node_id.")));
}

/* Where others reach a member is changed by a call that says so. */
static void check_not_elsewhere(const MembersView *view, uint32 node_id, const char *address)
{
	const struct paxos_member *member = find_member(view, node_id);

	if (member != NULL && is_wanted(view, node_id) && strcmp(member->address, address) != 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("node %u is already a member, with address \"%s\"", node_id, member->address),
						errhint("Use paxos_move_node() to change its address, or paxos_replace_node() to "
								"replace it with an empty server.")));
}

static bool declares(const MembersChange *change, uint32 node_id)
{
	return declared_find(&change->declared, node_id) != NULL;
}

/* The member, or node that is to come, which has that address and which the change leaves alone; 0: none. */
static uint32 find_owner(const MembersChange *change, const MembersView *view, const char *address)
{
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const struct paxos_member *member = &view->config.members[i];

		if (!member->leaving && is_wanted(view, member->node_id) && !declares(change, member->node_id) &&
			strcmp(member->address, address) == 0)
			return member->node_id;
	}
	for (uint32 i = 0; i < view->declared.n; i++)
	{
		const struct declared_node *node = &view->declared.nodes[i];

		if (node->wanted && find_member(view, node->node_id) == NULL && !declares(change, node->node_id) &&
			strcmp(node->address, address) == 0)
			return node->node_id;
	}
	return 0;
}

static void check_address_free(const MembersChange *change, const MembersView *view, const char *address)
{
	uint32 owner = find_owner(change, view, address);

	if (owner != 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("address \"%s\" is already used by node %u", address, owner),
						errdetail("Nothing was changed."),
						errhint("Each node needs a distinct address. See paxoskv.nodes and paxoskv.changes "
								"for those in use.")));
}

static void check_number(const MembersChange *change, const MembersView *view)
{
	uint32 n = 0;

	for (uint32 i = 0; i < change->declared.n; i++)
		n += change->declared.nodes[i].wanted;
	for (uint32 i = 0; i < view->declared.n; i++)
		n += view->declared.nodes[i].wanted && !declares(change, view->declared.nodes[i].node_id);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 node_id = view->config.members[i].node_id;

		n += !view->config.members[i].leaving && declared_find(&view->declared, node_id) == NULL &&
			 !declares(change, node_id);
	}
	if (n > PAXOS_MAX_MEMBERS)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("a cluster cannot have more than %d nodes", PAXOS_MAX_MEMBERS),
						errhint("Five nodes are enough to tolerate two failures.")));
}

static void check_may_change(const char *function_name)
{
	client_require_database();
	client_check_may_write(function_name);
}

static Datum change_members(const MembersChange *change, MembersView *view, TextArgument request_id)
{
	uint64 epoch;

	check_number(change, view);
	epoch = client_change_members(change, view, request_id.data, request_id.length);
	client_warn_about_zones();
	PG_RETURN_INT64((int64) epoch);
}

/* ---------------------------------------------------------------- one node */

Datum paxos_add_node(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc(sizeof(MembersView));
	MembersChange *change = palloc0(sizeof(MembersChange));
	struct declared_node *node = &change->declared.nodes[change->declared.n++];
	TextArgument request_id;

	check_may_change("paxos_add_node()");
	node->node_id = sql_node_argument(fcinfo, 0, "node_id");
	node->wanted = true;
	address_argument(fcinfo, 1, node->address);
	request_id = sql_request_id_argument(fcinfo, 2);
	client_read_members(view);
	check_not_elsewhere(view, node->node_id, node->address);
	check_address_free(change, view, node->address);
	return change_members(change, view, request_id);
}

Datum paxos_remove_node(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc(sizeof(MembersView));
	MembersChange *change = palloc0(sizeof(MembersChange));
	struct declared_node *node = &change->declared.nodes[change->declared.n++];
	TextArgument request_id;

	check_may_change("paxos_remove_node()");
	node->node_id = sql_node_argument(fcinfo, 0, "node_id");
	reason_argument(fcinfo, 1, "force_reason", node->force);
	request_id = sql_request_id_argument(fcinfo, 2);
	client_read_members(view);
	if (declared_find(&view->declared, node->node_id) == NULL)
		check_known(view, node->node_id);
	return change_members(change, view, request_id);
}

/*
 * Which disk of that node is lost: the one that it has.  Who repeats the call, after a cancel perhaps, means the same as
 * before: another disk has that place by then, and answers.
 */
static struct paxos_id lost_store(const MembersView *view, const struct paxos_member *member)
{
	const struct declared_node *declared = declared_find(&view->declared, member->node_id);
	bool answers = view->servers[member - view->config.members].live;

	if (answers && declared != NULL && declared->wanted && !paxos_id_is_none(&declared->not_store))
		return declared->not_store;
	return member->store_id;
}

Datum paxos_replace_node(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc(sizeof(MembersView));
	MembersChange *change = palloc0(sizeof(MembersChange));
	struct declared_node *node = &change->declared.nodes[change->declared.n++];
	uint32 old_id;
	const struct paxos_member *old;
	TextArgument request_id;

	check_may_change("paxos_replace_node()");
	old_id = sql_node_argument(fcinfo, 0, "old_id");
	node->node_id = sql_node_argument(fcinfo, 1, "new_id");
	node->wanted = true;
	address_argument(fcinfo, 2, node->address);
	request_id = sql_request_id_argument(fcinfo, 3);
	client_read_members(view);
	old = find_member(view, old_id);
	if (request_id.length == 0 || old != NULL)
		check_known(view, old_id);
	if (old_id == node->node_id && old != NULL)
	{
		node->not_store = lost_store(view, old);
		if (paxos_id_equal(&node->not_store, &old->store_id))
			check_not_only_voter(view, old);
	}
	else if (old_id != node->node_id)
	{
		check_not_elsewhere(view, node->node_id, node->address);
		change->declared.nodes[change->declared.n++] = (struct declared_node){.node_id = old_id};
		change->heir_of = old_id;
	}
	check_address_free(change, view, node->address);
	return change_members(change, view, request_id);
}

/* A new address undoes neither a removal nor the replacement of a disk. */
static void keep_declared(const MembersView *view, struct declared_node *node)
{
	const struct declared_node *declared = declared_find(&view->declared, node->node_id);

	if (declared == NULL)
		return;
	if (!declared->wanted)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u is being removed", node->node_id), errdetail("Nothing was changed."),
						errhint("To keep the node, call paxos_add_node() with its new address.")));
	node->not_store = declared->not_store;
}

Datum paxos_move_node(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc(sizeof(MembersView));
	MembersChange *change = palloc0(sizeof(MembersChange));
	struct declared_node *node = &change->declared.nodes[change->declared.n++];
	TextArgument request_id;
	int place;

	check_may_change("paxos_move_node()");
	node->node_id = sql_node_argument(fcinfo, 0, "node_id");
	node->wanted = true;
	address_argument(fcinfo, 1, node->address);
	request_id = sql_request_id_argument(fcinfo, 2);
	client_read_members(view);
	check_known(view, node->node_id);
	keep_declared(view, node);
	check_address_free(change, view, node->address);
	place = config_find(&view->config, node->node_id);
	if (place >= 0 && view->servers[place].address[0] != '\0' &&
		strcmp(view->servers[place].address, node->address) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node %u advertises a different address, \"%s\"", node->node_id,
						view->servers[place].address),
				 errdetail("A node's own entry in its paxoskv.peers takes precedence. Nothing was changed."),
				 errhint("Correct the setting on node %u and restart it. The other nodes learn the new "
						 "address automatically.",
						 node->node_id)));
	return change_members(change, view, request_id);
}

/* ---------------------------------------------------------------- all of them */

static void declare_listed(MembersChange *change, const char *list)
{
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	char item[PAXOS_ADDRESS_MAX + 32];
	const char *why = "there is none";
	int n = paxoskv_settings_parse_peers(list, peers, item, &why);

	if (n <= 0)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						n < 0 ? errmsg("invalid list of nodes: item \"%s\": %s", item, why)
							  : errmsg("the list of nodes is empty"),
						errhint("Use the format of paxoskv.peers: '1=host:port,2=host:port,3=host:port'.")));
	for (int i = 0; i < n; i++)
	{
		struct declared_node *node = &change->declared.nodes[change->declared.n++];

		node->node_id = peers[i].node_id;
		node->wanted = true;
		strlcpy(node->address, peers[i].address, sizeof(node->address));
	}
}

/* Whoever is not in the list goes. */
static void declare_unlisted(MembersChange *change, const MembersView *view)
{
	for (uint32 i = 0; i < view->config.n_members; i++)
		if (!view->config.members[i].leaving && !declares(change, view->config.members[i].node_id))
			change->declared.nodes[change->declared.n++].node_id = view->config.members[i].node_id;
	for (uint32 i = 0; i < view->declared.n && change->declared.n < DECLARED_MAX; i++)
		if (view->declared.nodes[i].wanted && !declares(change, view->declared.nodes[i].node_id))
			change->declared.nodes[change->declared.n++].node_id = view->declared.nodes[i].node_id;
}

static uint32 seconds_argument(FunctionCallInfo fcinfo, int position)
{
	Interval *interval;
	double seconds;

	if (PG_ARGISNULL(position))
		return 0;
	interval = PG_GETARG_INTERVAL_P(position);
	seconds = (double) interval->time / USECS_PER_SEC +
			  ((double) interval->day + (double) interval->month * DAYS_PER_MONTH) * SECS_PER_DAY;
	if (seconds < 10 || seconds > 100.0 * 365 * SECS_PER_DAY)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("parameter \"%s\" must be between 10 seconds and 100 years", "replace_lost_after"),
				 errhint("Pass NULL to disable automatic replacement.")));
	return (uint32) seconds;
}

Datum paxos_set_nodes(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc(sizeof(MembersView));
	MembersChange *change = palloc0(sizeof(MembersChange));
	TextArgument nodes;
	TextArgument request_id;

	check_may_change("paxos_set_nodes()");
	nodes = sql_text_argument(fcinfo, 0, "nodes");
	change->is_whole_list = true;
	change->declared.replace_lost_after_s = seconds_argument(fcinfo, 1);
	request_id = sql_request_id_argument(fcinfo, 2);
	declare_listed(change, pnstrdup(nodes.data, nodes.length));
	client_read_members(view);
	declare_unlisted(change, view);
	return change_members(change, view, request_id);
}

Datum paxos_transfer_leader(PG_FUNCTION_ARGS)
{
	uint32 leader_id;

	check_may_change("paxos_transfer_leader()");
	leader_id = client_transfer_leader(PG_ARGISNULL(0) ? 0 : sql_node_argument(fcinfo, 0, "node_id"),
									   TRANSFER_ON_REQUEST);
	PG_RETURN_INT32((int32) leader_id);
}

/* The cluster's name is asked for, and a reason, so that nobody does it for another cluster, or by a slip. */
Datum paxos_force_new_cluster(PG_FUNCTION_ARGS)
{
	char reason[PAXOS_REASON_MAX + 1];
	struct paxos_id cluster_id;
	TextArgument name;

	check_may_change("paxos_force_new_cluster()");
	name = sql_text_argument(fcinfo, 0, "cluster_name");
	(void) sql_text_argument(fcinfo, 1, "reason");
	reason_argument(fcinfo, 1, "reason", reason);
	sql_check_cluster_name(name);
	cluster_id = client_force_new_cluster(reason);
	PG_RETURN_TEXT_P(cstring_to_text(show_hex(cluster_id.bytes, sizeof(cluster_id.bytes))));
}

/* ---------------------------------------------------------------- views */

static const char *state_name(const MembersView *view, const MemberWait *wait)
{
	const struct paxos_member *member = find_member(view, wait->node_id);

	if (member == NULL)
		return "absent";
	if (!member->learner)
		return "voter";
	return declared_options(&view->declared, wait->node_id)->replica && wait->wait != WAIT_COPY ? "replica"
																								: "copying";
}

static void add_change(RowBuilder *row, const MembersView *view, const MemberWait *wait)
{
	row_add_int32(row, wait->node_id);
	row_add_bool(row, wait->wanted);
	row_add_text_or_null(row, state_name(view, wait));
	row_add_text_or_null(row, wait->text);
	if (wait->lag_bytes >= 0)
		row_add_int64(row, (uint64) wait->lag_bytes);
	else
		row_add_null(row);
	if (wait->since != 0)
		row_add_int64(row, (uint64) wait->since); /* a timestamptz is an int64 */
	else
		row_add_null(row);
}

static void add_standby_wait(MembersView *view, const struct plan_view *plan, uint32 node_id)
{
	MemberWait wait = {.node_id = node_id,
					   .wanted = is_wanted(view, node_id),
					   .wait = plan_wait(plan, node_id),
					   .text = "the primary, which shows the details",
					   .lag_bytes = -1};

	if (wait.wait != WAIT_NOTHING && view->n_waits < DECLARED_MAX)
		view->waits[view->n_waits++] = wait;
}

/* U25: a standby's consensus worker knows no declarations, so these waits replace the ones that it has found. */
static void find_standby_waits(MembersView *view)
{
	struct plan_view plan = {
		.config = &view->config, .declared = &view->declared, .n_servers = view->config.n_members};

	memcpy(plan.servers, view->servers, sizeof(view->servers));
	view->n_waits = 0;
	for (uint32 i = 0; i < view->declared.n; i++)
		add_standby_wait(view, &plan, view->declared.nodes[i].node_id);
	for (uint32 i = 0; i < view->config.n_members; i++)
		if (declared_find(&view->declared, view->config.members[i].node_id) == NULL)
			add_standby_wait(view, &plan, view->config.members[i].node_id);
}

/* The rows of view paxoskv.changes. */
Datum paxoskv_read_changes(PG_FUNCTION_ARGS)
{
	MembersView *view = palloc0(sizeof(MembersView));

	InitMaterializedSRF(fcinfo, 0);
	client_copy_members(view);
	if (client_read_declared_on_standby(&view->config.cluster_id, &view->declared))
		find_standby_waits(view);
	for (int i = 0; i < view->n_waits; i++)
	{
		RowBuilder row = row_begin(CHANGES_COLUMNS);

		add_change(&row, view, &view->waits[i]);
		Assert(row.n == CHANGES_COLUMNS);
		row_put(fcinfo, &row);
	}
	PG_RETURN_NULL();
}

/* As paxoskv.peers has them; those that only copy are in "copying". */
static void list_nodes(const struct paxos_config *config, bool learners, StringInfo list)
{
	for (uint32 i = 0; i < config->n_members; i++)
	{
		const struct paxos_member *member = &config->members[i];

		if (!member->leaving && member->learner == learners)
			appendStringInfo(list, "%s%u=%s", list->len > 0 ? "," : "", member->node_id, member->address);
	}
}

/* What a row of the store's own partition says of a configuration: one row of view paxoskv.configurations. */
Datum paxoskv_read_configuration(PG_FUNCTION_ARGS)
{
	TextArgument text = sql_text_argument(fcinfo, 0, "value");
	uint8 *bytes = palloc(text.length / 2 + 1);
	struct paxos_config config;
	StringInfoData voters;
	StringInfoData learners;
	RowBuilder row = row_begin(CONFIGURATION_COLUMNS);

	if (!config_decode(&config, bytes, (uint32) hex_decode(text.data, text.length, (char *) bytes)))
		PG_RETURN_NULL();
	initStringInfo(&voters);
	initStringInfo(&learners);
	list_nodes(&config, false, &voters);
	list_nodes(&config, true, &learners);
	row_add_int64(&row, config.epoch);
	row_add_int64(&row, config.start);
	row_add_text_or_null(&row, voters.data);
	row_add_text_or_null(&row, learners.data);
	row_add_text_or_null(&row, config.reason);
	return row_as_result(&row, fcinfo);
}
