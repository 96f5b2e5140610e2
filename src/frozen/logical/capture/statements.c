/*
 * statements.c - primary mode's view of a session's statements.
 *
 * This runs for every statement of the server, so each entry point first checks whether any schema is replicated.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/catalog.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_subscription.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "store/client/request.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/ddl_capture.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/index_check.h"
#include "frozen/logical/capture/local_roles.h"
#include "frozen/logical/capture/reads.h"
#include "frozen/logical/capture/rebuilds.h"
#include "frozen/logical/capture/row_notes.h"
#include "frozen/logical/capture/script_checks.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/capture/sequences.h"
#include "frozen/logical/capture/statements.h"
#include "frozen/logical/capture/write_counts.h"
#include "frozen/logical/catalogs/type_oids.h"
#include "frozen/logical/database_objects.h"
#include "frozen/logical/local_objects.h"
#include "frozen/logical/roles.h"
#include "frozen/rows/table.h"
#include "serving/session/effects.h"
#include "serving/term/term.h"
#include "store/shared/workers.h"

/* ---------------------------------------------------------------- queries */

/* An identity column calls no function that we could see. */
static bool may_have_identity_column(Oid id)
{
	Relation relation = table_open(id, NoLock);
	bool found = false;

	for (int i = 0; i < RelationGetNumberOfAttributes(relation); i++)
		found |= TupleDescAttr(RelationGetDescr(relation), i)->attidentity != '\0';
	table_close(relation, NoLock);
	return found;
}

static void begin_write(const char *what)
{
	/* An extension's script does run on secondaries.  The rows of its tables are replaced afterwards. */
	if (worker_kind != WORKER_SCHEMA_REPLAY || !creating_extension)
		(void) term_begin_write(what);
}

#define LOCAL_HINT                                                                                           \
	"To make the change on this node only, a superuser can set paxoskv.new_objects to \"local\"."

static void refuse_unless_local(const char *what, const char *detail, const char *hint)
{
	if (pg_atomic_read_u64(&primary_board->term) != 0 && paxoskv_new_objects != NEW_OBJECTS_LOCAL)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("cannot replicate %s", what),
						errdetail_internal("%s", detail), errhint("%s" PHYSICAL_MODE_HINT, hint)));
}

static void check_new_database_object(const char *what, const char *hint)
{
	refuse_unless_local(
		what, psprintf("Only schemas and roles of database \"%s\" are replicated.", paxoskv_database), hint);
}

/* Only DDL is replicated.  The exceptions hold the planner's statistics, which are each node's own. */
static void check_catalog_change(Oid relation)
{
	bool has_roles =
		relation == AuthIdRelationId || relation == AuthMemRelationId || relation == DbRoleSettingRelationId;

	if (IsCatalogRelationOid(relation) && relation != RelationRelationId && relation != StatisticRelationId &&
		!creating_extension && superuser())
		refuse_unless_local(
			"a direct change to a system catalog", "Only the changes that DDL makes are replicated.",
			has_roles ? "Use ALTER ROLE, ALTER DATABASE, GRANT or REVOKE instead." : LOCAL_HINT);
}

static void note_target(Oid relation)
{
	script_check_write(relation);
	if (!relation_is_replicated(relation))
	{
		check_catalog_change(relation);
		if (get_rel_persistence(relation) == RELPERSISTENCE_PERMANENT)
			primary_commit_note_local_change();
		return;
	}
	begin_write("change a replicated table");
	session_mark_target(relation);
	if (may_have_identity_column(relation))
		moved_sequences_expect();
}

void primary_executor_start(QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;
	ListCell *cell;

	term_check_session();
	if (IsParallelWorker())
		reads_check_worker_query(query);
	if (IsParallelWorker() || am_state_writer() || !objects_are_replicated())
		return;
	foreach (cell, plan->rtable)
	{
		reads_check_is_loaded(RelationRelationId, lfirst_node(RangeTblEntry, cell)->relid);
		script_check_read(lfirst_node(RangeTblEntry, cell)->relid);
	}
	counts_begin_statement(plan);
	type_oids_refresh_cache();
	foreach (cell, plan->resultRelations)
		note_target(rt_fetch(lfirst_int(cell), plan->rtable)->relid);
	foreach (cell, plan->rowMarks)
	{
		const PlanRowMark *mark = lfirst(cell);

		if (RowMarkRequiresRowShareLock(mark->markType) &&
			relation_is_replicated(rt_fetch(mark->rti, plan->rtable)->relid))
			begin_write("lock rows of a replicated table");
	}
	reads_check_query(query);
}

void primary_statement_end(bool is_finished)
{
	if (worker_kind != WORKER_OTHER || IsParallelWorker() || !IsTransactionState())
		return;
	reads_statement_end();
	moved_sequences_publish();
	if (is_finished)
		row_notes_end_statement();
}

/* ---------------------------------------------------------------- utility statements */

static void check_copy(const CopyStmt *copy)
{
	Oid relation = copy->relation != NULL ? RangeVarGetRelid(copy->relation, NoLock, true) : InvalidOid;

	reads_check_is_loaded(RelationRelationId, relation);
	if (copy->is_from && relation_is_replicated(relation))
	{
		begin_write("change a replicated table");
		session_mark_target(relation);
		moved_sequences_expect();
	}
	else if (copy->is_from)
		primary_commit_note_local_change();
	else if (relation_is_replicated(relation))
		reads_check_copy(copy->relation);
}

/* COPY only locks its table when it runs, and a load may have replaced the table by then. */
static void recheck_copy(const CopyStmt *copy)
{
	Oid relation = copy->relation != NULL ? RangeVarGetRelid(copy->relation, NoLock, true) : InvalidOid;

	reads_check_is_loaded(RelationRelationId, relation);
	if (relation_is_replicated(relation))
		reads_check_sees_load(GetActiveSnapshot());
}

static void check_lock(const LockStmt *lock)
{
	ListCell *cell;

	foreach (cell, lock->relations)
	{
		Oid relation = RangeVarGetRelid(lfirst(cell), NoLock, true);

		reads_check_is_loaded(RelationRelationId, relation);
		if (lock->mode > AccessShareLock && relation_is_replicated(relation))
			begin_write("lock a replicated table");
		else if (relation_is_replicated(relation))
			reads_check_lock();
	}
}

static bool has_option(const List *options, const char *name)
{
	ListCell *cell;

	foreach (cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0 && defGetBoolean(lfirst(cell)))
			return true;
	return false;
}

/* See storage_lock().  NULL stands for all tables. */
static void lock_storage_of(const RangeVar *name)
{
	if (name == NULL || relation_is_replicated(RangeVarGetRelid(name, NoLock, true)))
		(void) storage_lock(RowExclusiveLock, true);
}

static void lock_storage_for(const Node *statement)
{
	ListCell *cell;

	if (IsA(statement, TruncateStmt))
		foreach (cell, ((const TruncateStmt *) statement)->relations)
			lock_storage_of(lfirst(cell));
	else if (IsA(statement, RefreshMatViewStmt) && !((const RefreshMatViewStmt *) statement)->concurrent)
		lock_storage_of(((const RefreshMatViewStmt *) statement)->relation);
	else if (IsA(statement, ClusterStmt))
		lock_storage_of(((const ClusterStmt *) statement)->relation);
	else if (IsA(statement, VacuumStmt) && has_option(((const VacuumStmt *) statement)->options, "full"))
		lock_storage_of(NULL);
}

pg_noreturn static void refuse_explain(void)
{
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					errmsg("cannot create a replicated relation with EXPLAIN ANALYZE"),
					errhint("Explain the query alone, or create a temporary table." PHYSICAL_MODE_HINT)));
}

/* EXPLAIN ANALYZE runs CREATE TABLE AS without passing it to the utility hook. */
static void check_explain(const ExplainStmt *explain)
{
	const Query *query = (const Query *) explain->query;

	if (IsA(query, Query) && query->utilityStmt != NULL && IsA(query->utilityStmt, CreateTableAsStmt) &&
		has_option(explain->options, "analyze") &&
		statement_placement(query->utilityStmt) == PLACED_REPLICATED)
		refuse_explain();
}

/* This catches a prepared SELECT INTO, and any other way of creating a table that is not captured. */
static void check_new_relation(Oid id)
{
	Relation relation = RelationIdGetRelation(id);
	char kind = relation->rd_rel->relkind;
	Oid schema = RelationGetNamespace(relation);

	RelationClose(relation);
	if ((kind == RELKIND_RELATION || kind == RELKIND_MATVIEW) &&
		object_placement(NamespaceRelationId, schema) == PLACED_REPLICATED)
		refuse_explain();
}

/* Rebuilding an invalid index would make it valid on this node, which alone has it.  InvalidOid stands for all relations. */
static void check_rebuild(Oid relation)
{
	ListCell *cell;

	foreach (cell, catalog_query("SELECT indexrelid FROM pg_index WHERE NOT indisvalid", NULL))
	{
		Oid index = (Oid) strtoul(lfirst(cell), NULL, 10);
		Oid table = IndexGetRelation(index, true);

		if (get_rel_relkind(index) == RELKIND_INDEX && relation_is_replicated(index) &&
			(!OidIsValid(relation) || relation == index || relation == table ||
			 list_member_oid(get_partition_ancestors(index), relation) ||
			 list_member_oid(get_partition_ancestors(table), relation)))
			refuse_invalid_index(get_rel_name(index));
	}
}

static void check_rebuild_of(const RangeVar *name)
{
	Oid relation = name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

	if (name == NULL || OidIsValid(relation))
		check_rebuild(relation);
}

/* With CONCURRENTLY, PostgreSQL skips invalid indexes unless one is named. */
static void check_reindex(const ReindexStmt *reindex)
{
	if (reindex->kind == REINDEX_OBJECT_INDEX || !has_option(reindex->params, "concurrently"))
		check_rebuild_of(reindex->relation);
}

static void check_vacuum(const VacuumStmt *vacuum)
{
	ListCell *cell;

	if (vacuum->rels == NIL)
		check_rebuild(InvalidOid);
	foreach (cell, vacuum->rels)
		check_rebuild_of(lfirst_node(VacuumRelation, cell)->relation);
}

static void check_other_statement(const Node *statement)
{
	if (IsA(statement, CopyStmt))
		check_copy((const CopyStmt *) statement);
	else if (IsA(statement, LockStmt))
		check_lock((const LockStmt *) statement);
	else if (IsA(statement, ExplainStmt))
		check_explain((const ExplainStmt *) statement);
}

static bool rebuilds_indexes(const Node *statement)
{
	return IsA(statement, ReindexStmt) || IsA(statement, ClusterStmt) ||
		   (IsA(statement, VacuumStmt) && has_option(((const VacuumStmt *) statement)->options, "full"));
}

static void run_rebuild(const Node *statement, RunStatement run, void *argument)
{
	char *before;

	if (IsA(statement, ReindexStmt))
		check_reindex((const ReindexStmt *) statement);
	else if (IsA(statement, VacuumStmt))
		check_vacuum((const VacuumStmt *) statement);
	else
		check_rebuild_of(((const ClusterStmt *) statement)->relation);
	before = rebuilds_begin();
	if (IsA(statement, ClusterStmt))
		ddl_capture_cluster((const ClusterStmt *) statement, run, argument);
	else
		run(argument);
	rebuilds_send(before);
}

PlannedStmt *primary_spare_capture_trigger(PlannedStmt *plan)
{
	AlterTableStmt *alter = (AlterTableStmt *) plan->utilityStmt;
	bool is_for_all = false;
	ListCell *cell;
	Oid table;

	if (IsA(alter, AlterTableStmt))
		foreach (cell, alter->cmds)
			is_for_all |= lfirst_node(AlterTableCmd, cell)->subtype == AT_EnableTrigAll ||
						  lfirst_node(AlterTableCmd, cell)->subtype == AT_DisableTrigAll;
	if (!is_for_all || superuser())
		return plan;
	table = statement_relation((Node *) alter);
	/* The triggers of constraints are left for PostgreSQL to refuse, unless the primary has accepted the statement. */
	if (!relation_is_replicated(table) || get_rel_relkind(table) != RELKIND_RELATION ||
		(worker_kind == WORKER_OTHER && list_length(internal_triggers_of(table)) > 1))
		return plan;
	plan = copyObjectImpl(plan);
	foreach (cell, ((AlterTableStmt *) plan->utilityStmt)->cmds)
	{
		AlterTableCmd *command = lfirst(cell);

		if (command->subtype == AT_EnableTrigAll)
			command->subtype = AT_EnableTrigUser;
		else if (command->subtype == AT_DisableTrigAll)
			command->subtype = AT_DisableTrigUser;
	}
	return plan;
}

/* Users' functions can run during replay.  What they changed would be changed on this node alone (M16). */
static bool is_allowed_in_replay(const Node *statement)
{
	return IsA(statement, VariableSetStmt) || IsA(statement, VariableShowStmt) || IsA(statement, DoStmt) ||
		   IsA(statement, CallStmt);
}

static void check_statement_in_replay(const Node *statement)
{
	bool is_expected = replay_expects_statement;

	replay_expects_statement = false;
	if (!is_expected && !is_allowed_in_replay(statement))
		(void) term_begin_write("run a utility statement in a function");
}

/* Returns the names of the databases whose settings, options, owner or privileges the statement changes. */
static List *altered_databases(Node *statement)
{
	if (IsA(statement, AlterDatabaseSetStmt))
		return list_make1(makeString(((AlterDatabaseSetStmt *) statement)->dbname));
	if (IsA(statement, AlterDatabaseStmt))
		return list_make1(makeString(((AlterDatabaseStmt *) statement)->dbname));
	if (IsA(statement, AlterOwnerStmt) && ((AlterOwnerStmt *) statement)->objectType == OBJECT_DATABASE)
		return list_make1(((AlterOwnerStmt *) statement)->object);
	if (IsA(statement, GrantStmt) && ((GrantStmt *) statement)->objtype == OBJECT_DATABASE)
		return ((GrantStmt *) statement)->objects;
	return NIL;
}

/* Where no existing role decides, the statement would be replicated in the store's database, so it must not silently stay local. */
static void check_in_other_database(Node *statement)
{
	const AlterRoleSetStmt *alter = (const AlterRoleSetStmt *) statement;

	local_roles_check_statement(statement);
	if (IsA(statement, CreateRoleStmt))
		check_new_database_object("a role that is created in another database",
								  "Connect to that database on the primary. " LOCAL_HINT);
	else if (IsA(statement, AlterRoleSetStmt) && alter->role == NULL && alter->database != NULL &&
			 strcmp(alter->database, paxoskv_database) == 0)
		check_new_database_object("a setting that is changed in another database",
								  "Connect to that database on the primary.");
	/* This is no error, because it may be the only way to repair a database that refuses logins. */
	else if (paxoskv_new_objects != NEW_OBJECTS_LOCAL &&
			 list_member(altered_databases(statement), makeString(paxoskv_database)))
		ereport(WARNING,
				(errmsg("this statement changes database \"%s\" on this node only", paxoskv_database),
				 errhint("To replicate its settings, owner, privileges or connection limit, run the "
						 "statement in that database on the primary.")));
}

void primary_utility(const PlannedStmt *plan, const char *text, ProcessUtilityContext context,
					 RunStatement run, void *argument)
{
	const Node *statement = plan->utilityStmt;
	/* IMPORT FOREIGN SCHEMA is replicated as the statements that it has generated. */
	bool is_part_of_other = creating_extension || (context == PROCESS_UTILITY_SUBCOMMAND &&
												   !IsA(statement, CreateForeignTableStmt));
	bool starts_transaction = (IsA(statement, TransactionStmt) &&
							   ((const TransactionStmt *) statement)->kind <= TRANS_STMT_START) ||
							  IsA(statement, VariableSetStmt);

	term_check_session();
	if (worker_kind == WORKER_SCHEMA_REPLAY && !is_part_of_other)
		check_statement_in_replay(statement);
	if (is_rehearsing_replay() && !is_allowed_in_replay(statement))
		ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
						errmsg("cannot run a utility statement in a function that other nodes have to call"),
						errhint("Remove the statement from the function of the index or domain.")));
	/* ROLLBACK may run in an aborted transaction, where catalogs cannot be read. */
	if (is_part_of_other || worker_kind != WORKER_OTHER ||
		(IsA(statement, TransactionStmt) && !starts_transaction))
	{
		if (creating_extension && context != PROCESS_UTILITY_SUBCOMMAND)
			script_run_statement(statement, run, argument);
		else
			run(argument);
		return;
	}
	if (IsA(statement, CreatedbStmt))
		check_new_database_object("a new database", LOCAL_HINT);
	if (pg_atomic_read_u64(&primary_board->term) != 0 && !client_in_store_database())
		check_in_other_database(plan->utilityStmt);
	/* The first paxos_replicate() has to wait for DDL that nobody has captured. */
	if (!objects_are_replicated() && statement_is_ddl(statement) && client_in_store_database() &&
		!RecoveryInProgress())
		(void) ddl_lock(ShareLock, true);
	if (objects_are_replicated() && !RecoveryInProgress())
	{
		counts_begin_statement(plan);
		lock_storage_for(statement);
	}
	if (!objects_are_replicated())
		run(argument);
	else if (statement_is_ddl(statement))
		ddl_capture(plan, text, run, argument);
	else if (IsA(statement, TruncateStmt) || IsA(statement, RefreshMatViewStmt))
		ddl_capture_refill(statement, run, argument);
	else if (rebuilds_indexes(statement))
		run_rebuild(statement, run, argument);
	else
	{
		bool is_copy = IsA(statement, CopyStmt);

		check_other_statement(statement);
		run(argument);
		if (is_copy)
			recheck_copy((const CopyStmt *) statement);
		if (starts_transaction)
			reads_before_transaction_snapshot();
	}
}

void primary_object_access(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument)
{
	/* Parsing and planning use types too, and these are the first signs of them. */
	if (access == OAT_NAMESPACE_SEARCH || access == OAT_FUNCTION_EXECUTE)
		type_oids_refresh_cache();
	if (access == OAT_FUNCTION_EXECUTE)
		send_changes_before_call(object);
	script_check_access(access, object, argument);
	effects_note_access(access, catalog, object, column, argument);
	if (access == OAT_DROP && worker_kind == WORKER_SCHEMA_REPLAY)
		local_objects_check_drop(catalog, object, column);
	if (am_state_writer() || (worker_kind == WORKER_SCHEMA_REPLAY && creating_extension))
		return;
	if (access == OAT_FUNCTION_EXECUTE)
	{
		reads_check_is_loaded(catalog, object);
		moved_sequences_note_function(object);
	}
	else if (access == OAT_POST_CREATE && catalog == LargeObjectRelationId && objects_are_replicated())
		check_new_database_object("a large object", LOCAL_HINT);
	else if (access == OAT_POST_CREATE &&
			 (catalog == PublicationRelationId || catalog == SubscriptionRelationId) &&
			 objects_are_replicated())
		warn_unless_local(catalog == PublicationRelationId ? "the publication" : "the subscription",
						  "Logical replication is set up on each node.");
	else if (access == OAT_POST_CREATE && catalog == RelationRelationId && column == 0 &&
			 !((ObjectAccessPostCreate *) argument)->is_internal && effects_observed() == NULL &&
			 objects_are_replicated())
		check_new_relation(object);
}
