/*
 * move.c - moves schema "replicated" from the multi-writer mode to primary mode.
 *
 * All nodes have the same rows at the same slot, so one command does it.  Apply runs its first half, the release (../release.c),
 * and starts to capture the tables.  Its second half is an ordinary transaction of the primary, which lists the schema as
 * replicated, and replaces each node's own grants with the primary's.  That transaction must lock none of the
 * schema's objects, because it waits for apply, which locks them all.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/namespace.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/replay_queue.h"
#include "store/catalog/store_tables.h"
#include "store/client/relation_locks.h"
#include "libs/command/ddl_inputs.h"
#include "libs/command/row.h"
#include "frozen/multiwriter/release.h"
#include "frozen/multiwriter/write_set.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/move.h"
#include "frozen/logical/roles.h"
#include "frozen/logical/spool.h"
#include "frozen/rows/table.h"

#define THE_SCHEMA "'" REPLICATED_SCHEMA "'::regnamespace"

/* ---------------------------------------------------------------- privileges */

/* Revoking a privilege on a table also revokes it on the columns, so tables come first. */
#define OBJECTS                                                                                              \
	"(SELECT 1, CASE relkind WHEN 'S' THEN 'SEQUENCE ' ELSE 'TABLE ' END || oid::regclass, '', relowner, "   \
	"relacl "                                                                                                \
	"FROM pg_class WHERE relnamespace = " THE_SCHEMA " UNION ALL "                                           \
	"SELECT 2, 'TABLE ' || c.oid::regclass, format(' (%I)', attname), relowner, attacl FROM pg_class AS c "  \
	"JOIN pg_attribute ON attrelid = c.oid WHERE relnamespace = " THE_SCHEMA                                 \
	" AND NOT attisdropped UNION ALL "                                                                       \
	"SELECT 3, 'ROUTINE ' || oid::regprocedure, '', proowner, coalesce(proacl, acldefault('f', proowner)) "  \
	"FROM pg_proc WHERE pronamespace = " THE_SCHEMA " UNION ALL "                                            \
	"SELECT 4, 'TYPE ' || oid::regtype, '', typowner, coalesce(typacl, acldefault('T', typowner)) FROM "     \
	"pg_type "                                                                                               \
	"WHERE typnamespace = " THE_SCHEMA " AND (typtype IN ('d', 'e') OR typrelid IN "                         \
	"(SELECT oid FROM pg_class WHERE relkind = 'c'))) AS o (position, object, columns, owner, acl)"
#define PRIVILEGES OBJECTS ", aclexplode(acl) WITH ORDINALITY AS a WHERE a.grantee <> owner"

#define GRANTEES                                                                                             \
	"SELECT a.grantee FROM " PRIVILEGES                                                                      \
	" UNION SELECT datdba FROM pg_database WHERE datname = current_database() "                              \
	"UNION SELECT defaclrole FROM pg_default_acl WHERE defaclnamespace = " THE_SCHEMA " UNION "              \
	"SELECT (aclexplode(acl)).grantee FROM (SELECT nspacl FROM pg_namespace WHERE oid = " THE_SCHEMA         \
	" UNION ALL "                                                                                            \
	"SELECT defaclacl FROM pg_default_acl WHERE defaclnamespace = " THE_SCHEMA " UNION ALL "                 \
	"SELECT datacl FROM pg_database WHERE datname = current_database()) AS others (acl)"

List *move_roles(void)
{
	List *roles = NIL;
	ListCell *cell;

	foreach (cell, catalog_query(GRANTEES, NULL))
		roles = lappend_oid(roles, (Oid) strtoul(lfirst(cell), NULL, 10));
	return roles;
}

/* Not history_record_object(): apply lists the schema on this node too, and would wait for our row. */
static void record_action(ListAction action)
{
	step_send_object(history_write, action, LISTED_SCHEMA, REPLICATED_SCHEMA, NULL);
}

/* Each node first revokes its own grants: see move_replay(). */
static void record_privileges(void)
{
	record_action(LIST_MOVE);
	history_record_generated(
		"SELECT format('GRANT %s%s ON %s TO %s%s', a.privilege_type, columns, object, " GRANTEE
		", " GRANT_OPTION ") FROM " PRIVILEGES " ORDER BY position, object, columns, a.ordinality",
		NULL);
	privileges_record_for_schema(REPLICATED_SCHEMA);
}

void move_replay(void)
{
	run_generated("SELECT DISTINCT format('REVOKE ALL ON %s FROM %s CASCADE', object, " GRANTEE
				  ") FROM " PRIVILEGES,
				  NULL);
	run_generated("SELECT DISTINCT format('ALTER DEFAULT PRIVILEGES FOR ROLE %s IN SCHEMA " REPLICATED_SCHEMA
				  " REVOKE ALL ON %s FROM %s', "
				  "defaclrole::regrole, " DEFAULT_PRIVILEGES_KIND ", " GRANTEE
				  ") FROM pg_default_acl, aclexplode(defaclacl) AS a "
				  "WHERE defaclnamespace = " THE_SCHEMA,
				  NULL);
	privileges_reset_for_schema(REPLICATED_SCHEMA);
}

/* ---------------------------------------------------------------- the transaction */

/* The command ID with which the move ended.  Any later write increases it. */
static CommandId recorded_through;

void move_refuse_company(void)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("cannot move schema \"%s\" to primary mode together with other changes",
						   REPLICATED_SCHEMA),
					errhint("Call paxos_replicate() for this schema alone, in a transaction of its own.")));
}

/* The transaction would not see the schema as replicated, so its other changes could not be captured, and might block apply. */
static void check_commit(void)
{
	ListCell *cell;

	CommandCounterIncrement();
	if (GetCurrentCommandId(false) != recorded_through)
		move_refuse_company();
	foreach (cell, replicated_relations(0))
		if (locks_held(lfirst_oid(cell), RowShareLock))
			move_refuse_company();
}

void move_record(void)
{
	/* The inputs of a statement that has computed nothing: zeros, except for the length of an empty row. */
	static const char inputs[DDL_INPUTS_HEAD_BYTES + ROW_HEADER_BYTES] = {[8] = ROW_HEADER_BYTES};
	MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);
	CommitExtension *extension = palloc(sizeof(*extension));

	/* The schema's version is read first, so that the command has no effect if DDL makes the grants outdated. */
	*extension = (CommitExtension){.check = check_commit,
								   .operations = {write_set_ddl_check().operation,
												  {.kind = OPERATION_DEFINE,
												   .value_kind = VALUE_SQL,
												   .value = RELEASE_SQL,
												   .value_length = strlen(RELEASE_SQL),
												   .operand = inputs,
												   .operand_length = sizeof(inputs)}}};
	MemoryContextSwitchTo(context);
	primary_commit_extend(extension);
	history_is_passive = true;
	record_action(LIST_ADOPT);
	history_is_passive = false;
	record_privileges();
	CommandCounterIncrement();
	recorded_through = GetCurrentCommandId(false);
}

/* ---------------------------------------------------------------- on every node */

void move_apply(void)
{
	ListCell *cell;

	objects_change(LIST_ADOPT, LISTED_SCHEMA, REPLICATED_SCHEMA, NULL);
	foreach (cell, relations_of_schema(get_namespace_oid(REPLICATED_SCHEMA, false), RELKIND_RELATION))
		capture_trigger_ensure(lfirst_oid(cell));
	/* The nodes' sequences are at different positions, until the primary sends its own. */
	pg_atomic_write_u32(&logical_board->needs_cleanup, CLEANUP_ALL);
}

bool move_is_incomplete(void)
{
	return replay_queue_has(release_slot());
}
