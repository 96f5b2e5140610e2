/*
 * members.c - a backend declares which nodes the cluster is to have, and waits until it has them (PROTOCOL G).
 *
 * What is declared is replicated, and whoever leads works towards it: nothing depends on who asked, or on his waiting.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/elog.h"

#include "pg_compat.h"
#include "store/catalog/policy_rows.h"
#include "store/client/members.h"
#include "store/client/probe.h"
#include "store/client/request.h"
#include "libs/command/preference.h"
#include "paxos/formation.h"
#include "paxos/quorum.h"
#include "store/shared/clock.h"
#include "store/shared/injection.h"
#include "store/shared/settings.h"

/* Of libpq/libpq.h, which can't be included where the headers of GSSAPI are not installed. */
extern bool pq_check_connection(void);

/* How often to look whether the workers answer at all; when a wait is long enough to say what it is for. */
#define LOOK_MS 500
#define NOTICE_MS 2000

/* ---------------------------------------------------------------- rows of the store's own partition */

struct operation members_put_row(const char *key, const char *value, uint32 length)
{
	return (struct operation){.kind = OPERATION_PUT,
							  .partition = MEMBERS_PARTITION,
							  .partition_length = strlen(MEMBERS_PARTITION),
							  .key = key,
							  .key_length = (uint32) strlen(key),
							  .value_kind = VALUE_TEXT,
							  .value = value,
							  .value_length = length};
}

struct operation members_delete_row(const char *key)
{
	return policy_operation(OPERATION_DELETE, key, NULL);
}

struct operation members_option_row(const MembersView *view, const struct node_options *options,
									enum node_option option)
{
	char *key = palloc(MEMBERS_KEY_MAX);
	char *value = palloc(MEMBERS_VALUE_MAX);
	uint32 length = declared_option(&view->config.cluster_id, options, option, value);

	declared_option_key(options->node_id, option, key);
	return length > 0 ? members_put_row(key, value, length) : members_delete_row(key);
}

/* ---------------------------------------------------------------- looking */

void client_sleep_on_members(uint64 deadline)
{
	long left = request_time_left(deadline);

	if (left > 0)
		(void) ConditionVariableTimedSleep(&paxos_shared->members.changed_cv, left,
										   compat_wait_event("PaxoskvMembers"));
}

void client_copy_members(MembersView *view)
{
	client_require_preloaded();
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	*view = paxos_shared->members.view;
	LWLockRelease(paxos_shared->status_lock);
}

/* A removed node can stay listed long after its server is gone (C10). */
static uint32 find_member_without(uint32 version)
{
	const MembersView *view = &paxos_shared->members.view;
	uint32 node_id = 0;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < view->config.n_members && node_id == 0; i++)
		if (version_in_features(view->servers[i].features) < version &&
			(!view->config.members[i].leaving || view->servers[i].live))
			node_id = view->config.members[i].node_id;
	LWLockRelease(paxos_shared->status_lock);
	return node_id;
}

/* One that changes nothing. */
static void submit_nothing(void)
{
	struct operation operation = members_delete_row("node/0");

	(void) client_submit_own(&operation, 1, "", 0);
}

/* As of now: who has just come back may be what is in the way. */
static void wait_for_view(MembersView *view)
{
	uint64 asked = pg_atomic_add_fetch_u64(&paxos_shared->members.asked, 1);
	uint64 deadline = request_deadline();

	shmem_wake_consensus();
	ConditionVariablePrepareToSleep(&paxos_shared->members.changed_cv);
	for (client_copy_members(view); view->config.n_members == 0 || view->looked < asked;
		 client_copy_members(view))
	{
		if (request_time_left(deadline) <= 0)
			client_refuse_late(REFUSED_COMMAND);
		client_sleep_on_members(clock_ms() + LOOK_MS);
	}
	ConditionVariableCancelSleep();
}

void client_look_at_members(MembersView *view)
{
	client_require_workers();
	request_check_answered(REFUSED_COMMAND);
	client_copy_members(view);
	if (view->config.n_members == 0)
		submit_nothing(); /* F4: a cluster of one forms at its first command */
	wait_for_view(view);
}

/* Apply publishes the declarations before their slot, so a view that is made after the read has them. */
void client_read_members(MembersView *view)
{
	client_look_at_members(view);
	(void) client_wait_for_read(READ_LINEARIZABLE);
	wait_for_view(view);
}

uint32 client_member_without(uint32 version)
{
	if (find_member_without(version) == 0)
		return 0;
	/* That can be a second old, and the node may just have come back. */
	client_look_at_members(palloc(sizeof(MembersView)));
	return find_member_without(version);
}

/* ---------------------------------------------------------------- what can't be */

static bool is_removed(const MembersChange *change, uint32 node_id)
{
	const struct declared_node *node = declared_find(&change->declared, node_id);

	return node != NULL && !node->wanted;
}

static bool is_replica(const MembersView *view, uint32 node_id)
{
	return declared_options(&view->declared, node_id)->replica;
}

/* A list of all nodes also names those that vote already. */
static bool adds_voter(const MembersChange *change, const MembersView *view)
{
	for (uint32 i = 0; i < change->declared.n; i++)
	{
		const struct declared_node *node = &change->declared.nodes[i];
		int place = config_find(&view->config, node->node_id);

		if (node->wanted && !is_replica(view, node->node_id) &&
			(place < 0 || view->config.members[place].learner))
			return true;
	}
	return false;
}

/* How many of the remaining voters must be reachable.  A leader without an election quorum may still remove dead ones. */
static uint32 voters_needed(const MembersView *view, uint32 n_remaining, uint32 n_live)
{
	struct quorums then = quorum_sizes(n_remaining, view->config.write_quorum);
	uint32 missing = quorums_of(&view->config).election;

	for (uint32 i = 0; i < view->config.n_members && missing > 0; i++)
		missing -= !view->config.members[i].learner && view->servers[i].live;
	return n_live + missing >= then.election ? then.write : then.election;
}

static void refuse_without_quorum(const MembersChange *change, const MembersView *view, uint32 n_voters,
								  uint32 n_live, const char *absent)
{
	if (n_voters == 0)
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						change->demotes ? errmsg("cannot make the last voter of a cluster a replica")
										: errmsg("cannot remove the last node of a cluster"),
						errdetail("Nothing was changed."), errhint("Add another node first.")));
	ereport(
		ERROR,
		(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
		 view->config.write_quorum == 0 ? errmsg("the remaining nodes would have no reachable majority")
										: errmsg("the remaining nodes could not elect a leader"),
		 errdetail("Of %u remaining voters, only %u can be reached (unreachable: %s). Nothing was changed.",
				   n_voters, n_live, absent),
		 change->demotes
			 ? errhint("Start node %d, or remove it from the cluster.", atoi(absent))
			 : errhint("Start node %d, or call paxos_remove_node() with a \"force_reason\".", atoi(absent))));
}

/* This goes by what this node sees now; the leader looks again before each step. */
void members_check_quorum(const MembersChange *change, const MembersView *view)
{
	StringInfoData absent;
	uint32 n_voters = 0;
	uint32 n_live = 0;
	bool removes = false;

	initStringInfo(&absent);
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const struct plan_server *server = &view->servers[i];

		if (view->config.members[i].learner)
			continue;
		if (change->demotes && change->altered == server->node_id)
			removes = true;
		else if (is_removed(change, server->node_id))
			removes |= declared_find(&change->declared, server->node_id)->force[0] == '\0';
		else
		{
			n_voters++;
			n_live += server->live;
			if (!server->live)
				appendStringInfo(&absent, "%s%u", absent.len == 0 ? "" : ", ", server->node_id);
		}
	}
	if (!adds_voter(change, view) &&
		(n_voters == 0 || (removes && n_live < voters_needed(view, n_voters, n_live))))
		refuse_without_quorum(change, view, n_voters, n_live, absent.data);
}

static bool will_vote(const MembersChange *change, const MembersView *view, uint32 node_id)
{
	const struct declared_node *node = declared_find(&change->declared, node_id);

	return (node != NULL ? node->wanted : declared_wanted(&view->declared, &view->config, node_id)) &&
		   !(change->altered == node_id ? change->demotes : is_replica(view, node_id));
}

/* G14: a server counts as a data node until it has joined, and reported that it is a witness. */
void members_check_layout(const MembersChange *change, const MembersView *view)
{
	List *ids = NIL;
	ListCell *cell;
	int n_data = 0;
	int n_witnesses = 0;

	for (uint32 i = 0; i < view->config.n_members; i++)
		ids = lappend_oid(ids, view->config.members[i].node_id);
	for (uint32 i = 0; i < view->declared.n; i++)
		ids = list_append_unique_oid(ids, view->declared.nodes[i].node_id);
	for (uint32 i = 0; i < change->declared.n; i++)
		ids = list_append_unique_oid(ids, change->declared.nodes[i].node_id);
	foreach (cell, ids)
	{
		const struct declared_node *node = declared_find(&change->declared, lfirst_oid(cell));
		const struct plan_server *server = &view->servers[foreach_current_index(cell)];
		bool is_witness = foreach_current_index(cell) < (int) view->config.n_members && server->is_witness &&
						  (node == NULL || !paxos_id_equal(&node->not_store, &server->store_id));

		*(is_witness ? &n_witnesses : &n_data) += will_vote(change, view, lfirst_oid(cell));
	}
	if (n_witnesses > 0 && n_data <= n_witnesses)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the voters with data must outnumber the witnesses"),
			 errdetail("Only %d of %d voters would have data. Nothing was changed.", n_data,
					   n_data + n_witnesses),
			 errhint(
				 "Add a data node, or remove a witness. paxos_set_nodes() makes several changes at once.")));
	list_free(ids);
}

/* ---------------------------------------------------------------- declaring */

static struct operation declare_node(const struct paxos_id *cluster_id, const struct declared_node *node)
{
	char *key = palloc(MEMBERS_KEY_MAX);
	char *value = palloc(MEMBERS_VALUE_MAX);

	declared_key(node->node_id, key);
	return members_put_row(key, value, declared_value(cluster_id, node, value));
}

static struct operation declare_replace_lost_after(const struct paxos_id *cluster_id, uint32 seconds)
{
	char *value = palloc(MEMBERS_VALUE_MAX);

	return members_put_row("replace_lost_after", value, declared_setting(cluster_id, seconds, value));
}

/* Adds the deletion of the node's declaration and options, and returns the new number of operations. */
static uint32 forget_node(const MembersView *view, uint32 node_id, struct operation *operations, uint32 n)
{
	const struct node_options defaults = {.node_id = node_id};
	char *key = palloc(MEMBERS_KEY_MAX);

	declared_key(node_id, key);
	operations[n++] = members_delete_row(key);
	for (enum node_option option = 0; option < NODE_OPTIONS; option++)
		if (declared_options(&view->declared, node_id)->node_id != 0)
			operations[n++] = members_option_row(view, &defaults, option);
	return n;
}

/* Nodes that have left, and of which nothing more is wanted: there is room for so many declarations. */
static void forget_gone(const MembersView *view)
{
	struct operation operations[DECLARED_MAX * (1 + NODE_OPTIONS)];
	uint32 n = 0;

	for (uint32 i = 0; i < view->declared.n; i++)
	{
		const struct declared_node *node = &view->declared.nodes[i];

		if (!node->wanted && config_find(&view->config, node->node_id) < 0)
			n = forget_node(view, node->node_id, operations, n);
	}
	if (n > 0)
		(void) client_submit_own(operations, n, "", 0);
}

void members_forget_removed(MembersView *view, uint32 node_id)
{
	const struct declared_node *node = declared_find(&view->declared, node_id);
	struct operation operations[1 + NODE_OPTIONS];
	uint64 slot;

	if (node == NULL || node->wanted || config_keeps(&view->config, node_id))
		return;
	if (declared_options(&view->declared, node_id)->replica)
		ereport(
			NOTICE,
			(errmsg("node %u is no longer a replica, because its options ended with its removal", node_id),
			 errhint("To make it one again, call paxos_alter_node(%u, voter => false).", node_id)));
	slot = client_submit_own(operations, forget_node(view, node_id, operations, 0), "", 0).revision;
	do
		wait_for_view(view);
	while (view->declared_slot < slot);
}

/* The replacement of a replica is to be a replica, and so on. */
static uint32 inherit_options(const MembersChange *change, const MembersView *view,
							  struct operation *operations)
{
	struct node_options options = *declared_options(&view->declared, change->heir_of);
	uint32 heir = change->declared.nodes[0].node_id;
	uint32 n = 0;

	if (options.node_id == 0 || config_keeps(&view->config, heir))
		return 0;
	options.node_id = heir;
	for (enum node_option option = 0; option < NODE_OPTIONS; option++)
		if (members_option_row(view, declared_options(&view->declared, heir), option).kind ==
			OPERATION_DELETE)
			operations[n++] = members_option_row(view, &options, option);
	return n;
}

static uint64 declare(const MembersChange *change, const MembersView *view, const char *request_id,
					  uint32 request_id_length)
{
	struct operation operations[NODE_OPTIONS + DECLARED_MAX + 1];
	uint32 n = inherit_options(change, view, operations);

	for (uint32 i = 0; i < change->declared.n; i++)
		operations[n++] = declare_node(&view->config.cluster_id, &change->declared.nodes[i]);
	if (change->is_whole_list)
		operations[n++] =
			declare_replace_lost_after(&view->config.cluster_id, change->declared.replace_lost_after_s);
	return client_submit_own(operations, n, request_id, request_id_length).revision;
}

/* ---------------------------------------------------------------- waiting */

typedef struct PendingChange
{
	uint64 slot;
	const char *view_name;
} PendingChange;

/* What the wait is for: told in the error that ends it. */
static void add_detail(void *arg)
{
	const PendingChange *pending = arg;

	if (request_is_reporting_error())
		errdetail("The membership change was recorded in slot %llu and continues. View %s shows "
				  "its progress.",
				  (unsigned long long) pending->slot, pending->view_name);
}

static const MemberWait *find_wait(const MembersChange *change, const MembersView *view)
{
	for (int i = 0; i < view->n_waits; i++)
		if (declared_find(&change->declared, view->waits[i].node_id) != NULL ||
			(view->waits[i].node_id == change->altered && config_keeps(&view->config, change->altered)))
			return &view->waits[i];
	return NULL;
}

/* A replica that has just been listed is not heard yet, and looks like one that is down, for which nobody waits. */
static uint32 find_new_replica(const MembersChange *change, const MembersView *view,
							   const struct paxos_config *before)
{
	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		const struct paxos_member *member = &view->config.members[i];
		int place = config_find(before, member->node_id);

		if (member->learner && !member->leaving && view->servers[i].applied == 0 &&
			declared_find(&change->declared, member->node_id) != NULL &&
			(place < 0 || !paxos_id_equal(&before->members[place].store_id, &member->store_id)))
			return member->node_id;
	}
	return 0;
}

/* Returns whether the call has to wait, and describes for what.  The node ID is 0 for the write quorum. */
static bool describe_wait(const MembersChange *change, const MembersView *view,
						  const struct paxos_config *before, MemberWait *wait)
{
	const MemberWait *listed = find_wait(change, view);
	uint32 replica = find_new_replica(change, view, before);

	if (listed != NULL)
		*wait = *listed;
	else if (replica != 0)
		*wait = (MemberWait){.node_id = replica, .wait = WAIT_COPY, .text = "a copy of the data"};
	else if (change->sets_write_quorum && plan_write_quorum_is_pending(&view->config, &view->declared))
		*wait = (MemberWait){.wait = WAIT_MAJORITY, .text = "more voters to join or to catch up"};
	else
		return false;
	return true;
}

/* Once it takes long, and whenever the reason is another one. */
static void say_reason(const MemberWait *wait, uint64 begun_ms, char said[MEMBER_TEXT_MAX])
{
	if (clock_ms() < begun_ms + NOTICE_MS || wait->wait == WAIT_STEP || strcmp(said, wait->text) == 0)
		return;
	strlcpy(said, wait->text, MEMBER_TEXT_MAX);
	ereport(
		NOTICE,
		(wait->node_id != 0 ? errmsg("node %u is waiting for %s", wait->node_id, wait->text)
							: errmsg("the new write quorum is waiting for %s", wait->text),
		 wait->wait == WAIT_CALL
			 ? errdetail("A former node counts as empty once its log directory is removed. If it belonged to "
						 "another cluster, its extension must also be dropped and created again.")
			 : 0,
		 errhint("Canceling the statement ends the wait, but the change continues.")));
}

/* C10: one that removes itself waits until it is released, and hears no more after that. */
static bool is_gone(const MembersChange *change, const MembersView *view)
{
	return view->released && is_removed(change, (uint32) paxoskv_node_id);
}

/* It may take days: nobody would end the wait of a client that has gone. */
static void check_client_is_there(void)
{
	if (MyProcPort == NULL || pq_check_connection())
		return;
	ClientConnectionLost = true;
	InterruptPending = true;
	CHECK_FOR_INTERRUPTS();
}

void members_wait_for_change(const MembersChange *change, uint64 slot, MembersView *view)
{
	PendingChange pending = {slot, change->sets_write_quorum ? "paxoskv.quorums" : "paxoskv.changes"};
	ErrorContextCallback callback = {error_context_stack, add_detail, &pending};
	char said[MEMBER_TEXT_MAX] = "";
	uint64 begun_ms = clock_ms();
	struct paxos_config before = view->config;

	error_context_stack = &callback;
	ConditionVariablePrepareToSleep(&paxos_shared->members.changed_cv);
	for (;;)
	{
		MemberWait wait;
		Admission admission;
		bool waits;

		client_copy_members(view);
		waits = describe_wait(change, view, &before, &wait);
		if (is_gone(change, view) || (view->declared_slot >= slot && view->settled && !waits))
			break;
		if (waits && wait.wait == WAIT_DATA)
			members_check_layout(change, view);
		if (waits && view->declared_slot >= slot)
			say_reason(&wait, begun_ms, said);
		admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);
		if (admission != ADMIT_REMOVED || !is_removed(change, (uint32) paxoskv_node_id))
			request_check_answered_in(REFUSED_READ, admission);
		check_client_is_there();
		client_sleep_on_members(clock_ms() + LOOK_MS);
	}
	ConditionVariableCancelSleep();
	error_context_stack = callback.previous;
}

/* The first call of that request id has declared what this one says, and nobody anything else since. */
static void check_same(const MembersChange *change, const MembersView *view, const char *request_id,
					   uint32 length)
{
	for (uint32 i = 0; i < change->declared.n; i++)
	{
		const struct declared_node *ours = &change->declared.nodes[i];
		const struct declared_node *there = declared_find(&view->declared, ours->node_id);

		if (there == NULL || there->wanted != ours->wanted || strcmp(there->address, ours->address) != 0)
			client_raise_conflict(request_id, length);
	}
}

static bool is_so(const struct declared_node *declared, const MembersView *view)
{
	int place = config_find(&view->config, declared->node_id);
	const struct paxos_member *member = place < 0 ? NULL : &view->config.members[place];

	if (member == NULL || member->leaving)
		return !declared->wanted;
	return declared->wanted && (!member->learner || is_replica(view, member->node_id)) &&
		   !paxos_id_equal(&member->store_id, &declared->not_store);
}

/* A node that has left can't see the rest happen.  Who took its answer for "all is done" would wipe servers that are needed. */
static void check_others_reached(const MembersChange *change, const MembersView *view)
{
	for (uint32 i = 0; i < change->declared.n; i++)
	{
		const struct declared_node *node = &change->declared.nodes[i];

		if (node->node_id != (uint32) paxoskv_node_id && !is_so(node, view))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this node left the cluster before the membership change completed"),
					 errdetail("The change to node %u is still pending, and continues.", node->node_id),
					 errhint("Repeat the call on a remaining node, and do not stop any other server until it "
							 "returns.")));
	}
}

/* Nothing is waited for any more also where somebody else has declared the opposite meanwhile. */
static void check_reached(const MembersChange *change, const MembersView *view)
{
	for (uint32 i = 0; i < change->declared.n; i++)
		if (!is_so(&change->declared.nodes[i], view))
			ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
							errmsg("the membership change for node %u was superseded by another call",
								   change->declared.nodes[i].node_id),
							errdetail("The change that this call requested for that node no longer applies."),
							errhint("See paxoskv.configurations for the resulting membership.")));
}

/* The call has removed the unlisted nodes that it knew of, so only a concurrent call can have added this one. */
static void check_no_others(const MembersChange *change, const MembersView *view)
{
	for (uint32 i = 0; i < view->declared.n; i++)
	{
		const struct declared_node *node = &view->declared.nodes[i];

		if (node->wanted && declared_find(&change->declared, node->node_id) == NULL)
			ereport(
				ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node %u was added by a concurrent call", node->node_id),
				 errdetail(
					 "It is not in the list, but was not removed. The rest of the list has been recorded."),
				 errhint("To remove it, repeat the call, with a new request ID if it had one.")));
	}
}

/* J1: of nodes that are yet to come. */
static void check_servers(const MembersChange *change, const MembersView *view)
{
	for (uint32 i = 0; i < change->declared.n; i++)
		if (change->declared.nodes[i].wanted && !is_so(&change->declared.nodes[i], view))
			client_probe_server(&change->declared.nodes[i]);
}

/* Of the nodes that have come or moved since that view. */
static void check_addresses(const MembersChange *change, const MembersView *before)
{
	for (uint32 i = 0; i < change->declared.n; i++)
	{
		const struct declared_node *node = &change->declared.nodes[i];
		int place = config_find(&before->config, node->node_id);

		if (node->wanted && node->node_id != (uint32) paxoskv_node_id && node->address[0] != '\0' &&
			(!is_so(node, before) || strcmp(before->config.members[place].address, node->address) != 0))
			client_probe_member(node);
	}
}

uint64 client_change_members(const MembersChange *change, MembersView *view, const char *request_id,
							 uint32 request_id_length)
{
	MembersView *now = memcpy(palloc(sizeof(MembersView)), view, sizeof(MembersView));
	uint64 slot = 0;

	if (request_id_length > 0 && client_outcome(request_id, request_id_length, &slot) == CLIENT_APPLIED)
	{
		members_wait_for_change(change, slot, now);
		check_same(change, now, request_id, request_id_length);
		if (is_gone(change, now))
			check_others_reached(change, now);
		return now->config.epoch;
	}
	for (uint32 i = 0; i < change->declared.n; i++)
		if (change->declared.nodes[i].wanted &&
			declared_options(&view->declared, change->declared.nodes[i].node_id)->node_id != 0)
			members_forget_removed(view, change->declared.nodes[i].node_id);
	members_check_quorum(change, view);
	members_check_layout(change, view);
	if (view->declared.n > DECLARED_MAX / 2) /* while the view is fresh */
		forget_gone(view);
	check_servers(change, view);
	injection_point("members_checked");
	slot = declare(change, view, request_id, request_id_length);
	members_wait_for_change(change, slot, now);
	if (change->is_whole_list)
		check_no_others(change, now);
	if (is_gone(change, now))
		check_others_reached(change, now);
	else
	{
		check_reached(change, now);
		check_addresses(change, view);
	}
	return now->config.epoch;
}

/* ---------------------------------------------------------------- who leads */

static uint32 present_leader(void)
{
	uint32 leader_id;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	leader_id = paxos_shared->status.leader_id;
	LWLockRelease(paxos_shared->status_lock);
	return leader_id;
}

static bool can_lead(const MembersView *view, int place)
{
	return !view->config.members[place].learner && view->servers[place].live &&
		   view->servers[place].caught_up;
}

/* 0: nobody. */
static uint32 find_leader(const MembersView *view, uint32 leader_id)
{
	uint32 best = 0;

	for (uint32 i = 0; i < view->config.n_members; i++)
	{
		uint32 node_id = view->config.members[i].node_id;

		if (node_id != leader_id && can_lead(view, (int) i) &&
			(best == 0 || preference_outranks(&view->declared, node_id, best)))
			best = node_id;
	}
	return best;
}

/* After a change it takes a moment until the leader knows how far the others are. */
static void wait_for_candidate(MembersView *view, uint32 node_id, uint32 leader_id)
{
	uint64 until = Min(request_deadline(), clock_ms() + NOTICE_MS);

	ConditionVariablePrepareToSleep(&paxos_shared->members.changed_cv);
	while (clock_ms() < until)
	{
		int place = config_find(&view->config, node_id);

		if (node_id == 0 ? find_leader(view, leader_id) != 0 : place < 0 || can_lead(view, place))
			break;
		client_sleep_on_members(clock_ms() + LOOK_MS);
		client_copy_members(view);
	}
	ConditionVariableCancelSleep();
}

static uint32 choose_leader(const MembersView *view, uint32 leader_id)
{
	uint32 node_id = find_leader(view, leader_id);

	if (node_id != 0)
		return node_id;
	ereport(
		ERROR,
		(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("no other node can become the leader now"),
		 errdetail("No other voter is both reachable and caught up with the leader. Nothing was changed."),
		 errhint("See paxoskv.nodes for the state and lag of each node.")));
}

static void check_target(const MembersView *view, uint32 node_id)
{
	int place = config_find(&view->config, node_id);

	if (place < 0 || view->config.members[place].learner)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("node %u is not a voting member of this cluster", node_id),
						errhint("See paxoskv.nodes for the cluster's nodes.")));
	if (!can_lead(view, place))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u cannot become the leader now", node_id),
						errdetail("%s Nothing was changed.", view->servers[place].live
																 ? "It is lagging behind the leader."
																 : "It is not reachable."),
						errhint("Retry when paxoskv.nodes shows that it has caught up.")));
}

/* It counts for the present epoch alone; where that has passed without it, nothing happens later. */
static void declare_leader(const MembersView *view, uint32 node_id, bool is_automatic)
{
	char value[MEMBERS_VALUE_MAX];
	struct operation operation = members_put_row(
		"leader", value,
		declared_leader(&view->config.cluster_id, node_id, view->config.epoch, is_automatic, value));

	(void) client_submit_own(&operation, 1, "", 0);
}

/* Whether a later epoch has a leader. */
static bool is_over(const MembersView *view, uint64 epoch)
{
	bool over;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	over = view->config.epoch > epoch && paxos_shared->status.epoch > epoch &&
		   paxos_shared->status.leader_id != 0;
	LWLockRelease(paxos_shared->status_lock);
	return over;
}

/* G9: a leader that is outranked stays only if it is named in a new epoch. */
static bool leads_for_good(const MembersView *view, uint32 node_id, bool is_automatic)
{
	return present_leader() == node_id && (is_automatic || view->overrides_preferences ||
										   !preference_is_outranked(&view->declared, &view->config, node_id));
}

void client_mark_transfer_unknown(void *detail)
{
	int code = geterrcode();

	if (!request_is_reporting_error())
		return;
	/* Drivers recognize a terminated session by its SQLSTATE. */
	if (code != ERRCODE_ADMIN_SHUTDOWN)
		errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN);
	errdetail_internal("%s", (const char *) detail);
	errhint("See leader_id and primary_id in paxos_status(). It is safe to repeat the call.");
}

/* Until that node leads, or another one in the next epoch; or the time has passed. */
static bool wait_for_leader(MembersView *view, uint32 node_id, bool is_automatic, uint64 deadline)
{
	uint64 epoch = view->config.epoch;

	ConditionVariablePrepareToSleep(&paxos_shared->members.changed_cv);
	while (!leads_for_good(view, node_id, is_automatic) && !is_over(view, epoch) &&
		   request_time_left(deadline) > 0)
	{
		request_check_answered(REFUSED_READ);
		client_sleep_on_members(clock_ms() + LOOK_MS);
		client_copy_members(view);
	}
	ConditionVariableCancelSleep();
	return present_leader() == node_id;
}

/* Installs the error callback once an administrator's request is in the log, because the leader may act on it even after its withdrawal. */
static uint32 transfer_leader(uint32 node_id, TransferCause cause, ErrorContextCallback *unknown_outcome)
{
	bool is_automatic = cause != TRANSFER_ON_REQUEST;
	MembersView *view = palloc(sizeof(MembersView));
	uint64 deadline = request_deadline();
	uint32 leader_id;
	struct operation forget = members_delete_row("leader");

	if (is_automatic)
		client_look_at_members(view);
	else
		client_read_members(view);
	leader_id = present_leader();
	if (node_id != 0 && leads_for_good(view, node_id, is_automatic))
		return node_id;
	wait_for_candidate(view, node_id, leader_id);
	if (node_id == 0)
		node_id = choose_leader(view, leader_id);
	do /* another change may come first, and end the epoch */
	{
		check_target(view, node_id);
		declare_leader(view, node_id, is_automatic);
		unknown_outcome->arg = psprintf(
			"The transfer could not be withdrawn for certain, so node %u may still take over.", node_id);
		if (!is_automatic)
			error_context_stack = unknown_outcome;
		if (wait_for_leader(view, node_id, is_automatic, deadline))
			return node_id;
		wait_for_candidate(view, node_id, present_leader());
	} while (request_time_left(deadline) > 0);
	(void) client_submit_own(&forget, 1, "", 0);
	if (present_leader() == node_id)
		return node_id;
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					errmsg("node %u did not become the leader within paxoskv.commit_timeout", node_id),
					errhint("See paxoskv.nodes for the state and lag of each node.")));
}

uint32 client_transfer_leader(uint32 node_id, TransferCause cause)
{
	ErrorContextCallback unknown_outcome = {error_context_stack, client_mark_transfer_unknown, NULL};
	uint32 leader_id = transfer_leader(node_id, cause, &unknown_outcome);

	error_context_stack = unknown_outcome.previous;
	return leader_id;
}

/* ---------------------------------------------------------------- a new cluster */

static uint64 ask_for_new_cluster(const char *reason)
{
	MembersBoard *board = &paxos_shared->members;
	uint64 number;

	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(board->force_reason, reason, sizeof(board->force_reason));
	number = pg_atomic_add_fetch_u64(&board->force_asked, 1);
	board->force_callers++;
	LWLockRelease(paxos_shared->status_lock);
	shmem_wake_consensus();
	return number;
}

/* A worker that stood still or was down must not carry out, hours later, what its caller has given up. */
static void stop_asking(int code, Datum arg)
{
	LWLockAcquire(paxos_shared->status_lock, LW_EXCLUSIVE);
	paxos_shared->members.force_callers--;
	LWLockRelease(paxos_shared->status_lock);
}

static bool is_answered(uint64 number, char refusal[MEMBER_TEXT_MAX], struct paxos_id *cluster_id)
{
	const MembersBoard *board = &paxos_shared->members;
	bool answered;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	answered = board->force_answered >= number;
	strlcpy(refusal, board->force_refusal, MEMBER_TEXT_MAX);
	*cluster_id = board->forced_cluster;
	LWLockRelease(paxos_shared->status_lock);
	return answered;
}

/* Its worker begins anew, enters the new cluster and leads it, and the tables have followed the jump. */
static bool leads_cluster(const struct paxos_id *cluster_id)
{
	bool leads;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	leads = paxos_shared->status.leader_id == (uint32) paxoskv_node_id &&
			paxos_id_equal(&paxos_shared->members.table_config.cluster_id, cluster_id) &&
			pg_atomic_read_u64(&paxos_shared->applied_slot) >= paxos_shared->members.table_config.base.slot &&
			pg_atomic_read_u32(&paxos_shared->admission) != ADMIT_RESTORING;
	LWLockRelease(paxos_shared->status_lock);
	return leads;
}

static void check_goes_on(void)
{
	Admission admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);

	if (admission == ADMIT_DORMANT || admission == ADMIT_APPLY_STOPPED || admission == ADMIT_DIVERGED)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the new cluster was started, but this node cannot serve requests"),
				 errhint("See column \"detail\" of paxos_status() and the server log for the cause.")));
}

static void wait_for_answer(uint64 number, char refusal[MEMBER_TEXT_MAX], struct paxos_id *cluster_id)
{
	PG_ENSURE_ERROR_CLEANUP(stop_asking, (Datum) 0);
	{
		while (!is_answered(number, refusal, cluster_id))
		{
			request_check_answered(REFUSED_COMMAND);
			client_sleep_on_members(clock_ms() + LOOK_MS);
		}
	}
	PG_END_ENSURE_ERROR_CLEANUP(stop_asking, (Datum) 0);
	stop_asking(0, (Datum) 0);
}

struct paxos_id client_force_new_cluster(const char *reason)
{
	char refusal[MEMBER_TEXT_MAX];
	struct paxos_id cluster_id;

	client_require_workers();
	request_check_answered(REFUSED_COMMAND);
	ConditionVariablePrepareToSleep(&paxos_shared->members.changed_cv);
	wait_for_answer(ask_for_new_cluster(reason), refusal, &cluster_id);
	while (refusal[0] == '\0' && !leads_cluster(&cluster_id))
	{
		check_goes_on();
		client_sleep_on_members(clock_ms() + LOOK_MS);
	}
	ConditionVariableCancelSleep();
	if (refusal[0] != '\0')
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot start a new cluster from this node"), errdetail("%s", refusal),
						errhint("See paxoskv.nodes for the state and lag of each node.")));
	return cluster_id;
}
