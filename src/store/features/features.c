/*
 * features.c - keeps new features from being used before all members support them (X7).
 *
 * The first use records in a key that they do.  From then on, a member that is down does not stand in the way.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "utils/builtins.h"
#include "utils/rel.h"

#include "store/catalog/policy_rows.h"
#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "store/engine/table_support.h"
#include "store/features/features.h"
#include "store/shared/clock.h"
#include "store/shared/shmem.h"

/* A node notices its updated extension within a second, and then tells the others. */
#define UPDATE_WAIT_MS 3000
#define POLL_MS 100

/*
 * Returns a member that is not known to have the SQL objects of 0.4.0, or 0.  Its views would ignore privileges.  The table format
 * is what nodes report about their extension.
 */
static uint32 member_without_update(void)
{
	uint64 deadline = clock_ms() + UPDATE_WAIT_MS;
	enum table_support support;
	uint32 node_id;

	(void) table_support_publish();
	ConditionVariablePrepareToSleep(&paxos_shared->state.heard_cv);
	while ((support = table_support_of_cluster(&node_id)) != TABLES_FORMAT_2 &&
		   support != TABLES_SCHEMA_TAKEN && clock_ms() < deadline)
		(void) ConditionVariableTimedSleep(&paxos_shared->state.heard_cv, POLL_MS,
										   compat_wait_event("PaxoskvMembers"));
	ConditionVariableCancelSleep();
	return support == TABLES_FORMAT_2 || support == TABLES_SCHEMA_TAKEN ? 0 : node_id;
}

static void check_own_extension(const char *since, const char *feature)
{
	if (!store_has_extension_version(since))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("node %u is not known to support %s", (uint32) paxoskv_node_id, feature),
						errdetail("Its extension is older than version %s. Nothing was changed.", since),
						errhint("Run ALTER EXTENSION paxoskv UPDATE on each node, and then retry.")));
}

static void check_members(uint32 bit, const char *feature)
{
	uint32 node_id;

	client_look_at_members(palloc(sizeof(MembersView)));
	if ((node_id = client_member_without(bit)) != 0)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("node %u is not known to support %s", node_id, feature),
			 errdetail("It runs an older version of paxoskv, or has not connected since this node started. "
					   "Nothing was changed."),
			 errhint("Upgrade it, start it, or remove it with paxos_remove_node(), and then retry.")));
	if ((node_id = member_without_update()) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node %u is not known to support %s", node_id, feature),
				 errdetail("It has not reported that its extension is up to date. Nothing was changed."),
				 errhint("Run ALTER EXTENSION paxoskv UPDATE on each node, and then retry.")));
}

static void require_feature(const struct recorded_feature *wanted, const char *feature)
{
	struct operation record = policy_operation(OPERATION_PUT, wanted->key, "");

	if (policy_has_row(wanted->key))
		return;
	(void) client_wait_for_read(READ_LINEARIZABLE);
	if (policy_has_row(wanted->key))
		return;
	check_members(wanted->feature, feature);
	check_own_extension(wanted->since, feature);
	command_submit_preparatory(&record, 1);
}

void enable_feature_if_supported(const struct recorded_feature *wanted)
{
	struct operation record = policy_operation(OPERATION_PUT, wanted->key, "");

	if (policy_has_row(wanted->key) || !store_has_extension_version(wanted->since))
		return;
	client_look_at_members(palloc(sizeof(MembersView)));
	if (client_member_without(wanted->feature) == 0)
		command_submit_preparatory(&record, 1);
}

void require_upgraded_members(const char *feature)
{
	require_feature(&recorded_features[RECORDED_POLICIES], feature);
}

void require_known_operations(const struct operation *operations, uint32 n)
{
	uint32 needed = 0;

	for (uint32 i = 0; i < n; i++)
		needed |= operation_type(&operations[i])->feature;
	for (int i = 0; needed != 0 && i < RECORDED_FEATURES; i++)
		if ((needed & recorded_features[i].feature) != 0)
			require_feature(&recorded_features[i], recorded_features[i].operations);
}
