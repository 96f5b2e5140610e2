/*
 * statements.c - keeps statements from reading what the cluster may not keep, and refuses what physical mode lacks.
 *
 * A primary without its lease may have been replaced.  A server that has just started may have replayed commits that never had a quorum.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/parallel.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "pgstat.h"
#include "replication/slot.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/fmgrtab.h"
#include "utils/lsyscache.h"

#include "physical/board.h"
#include "physical/commit.h"
#include "physical/copy_verdict.h"
#include "physical/database_copies.h"
#include "physical/disk_space.h"
#include "physical/node_file.h"
#include "physical/postmaster.h"
#include "physical/readers.h"
#include "physical/runaways.h"
#include "physical/statements.h"
#include "physical/session/builtins.h"
#include "physical/session/effects.h"
#include "physical/session/session.h"
#include "physical/term/term.h"
#include "store/api/extension.h"
#include "store/client/command.h"
#include "store/client/request.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

#define POLL_MS 10

/* The session has used advisory locks or large objects, so it is no monitor, whatever its privileges. */
static bool is_application = false;

/* ---------------------------------------------------------------- the gate */

static bool is_subject_to_gate(void)
{
	return IsNormalProcessingMode() && !IsParallelWorker() && !physical_commits_locally();
}

static bool may_serve(void)
{
	if (pg_atomic_read_u32(&physical_board->copy.is_incomplete) != 0)
		return false;
	return RecoveryInProgress() ? pg_atomic_read_u32(&physical_board->may_read) != 0
								: primary_active_term() != 0;
}

/* The keys are durable in the log, whatever becomes of this node's WAL. */
static bool is_users_relation(Oid relation)
{
	return relation >= FirstNormalObjectId && get_rel_relkind(relation) != RELKIND_VIEW &&
		   get_rel_namespace(relation) != get_namespace_oid("paxoskv", true);
}

/* Monitoring and our own workers have to run when the cluster does not.  A function that reads a table comes here again. */
static bool is_exempt(const PlannedStmt *plan)
{
	ListCell *cell;

	if (is_application || plan == NULL || plan->commandType != CMD_SELECT || plan->hasModifyingCTE ||
		primary_is_routed_session() || !has_privs_of_role(GetSessionUserId(), ROLE_PG_MONITOR))
		return false;
	/* A dump, which empties the search path, would succeed on the empty database of a witness, or of a node that has discarded its data. */
	if ((paxoskv_witness || node_file->is_disowned) && namespace_search_path[0] == '\0')
		return false;
	foreach (cell, plan->rtable)
		if (is_users_relation(lfirst_node(RangeTblEntry, cell)->relid))
			return false;
	return true;
}

static pg_noinline void await_term(const PlannedStmt *plan)
{
	uint64 deadline = request_deadline();

	if (is_exempt(plan))
		return;
	term_check_session();
	while (!may_serve())
	{
		if (pg_atomic_read_u32(&primary_board->is_retiring) != 0)
			ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN),
							errmsg("terminating connection because this node is no longer the primary"),
							errhint("Reconnect, and repeat the transaction.")));
		/* A primary is about to hand over, and its sessions can then move. */
		if (copy_is_incomplete() && (RecoveryInProgress() || request_time_left(deadline) == 0))
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
					 errmsg("node %d lacks data that another node has", paxoskv_node_id),
					 errdetail("It runs no queries until it has cloned a primary. Nothing was changed."),
					 errhint("Connect to another node, and see paxos_health().")));
		if (request_time_left(deadline) == 0)
			ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_RESOURCES),
							errmsg("node %d cannot tell whether its data is the cluster's", paxoskv_node_id),
							errdetail("It has not reached a primary or a majority, or has not caught up "
									  "since it started, within paxoskv.commit_timeout. "
									  "Nothing was changed."),
							errhint("Connect to another node, or see paxos_status() on this one.")));
		term_sleep(POLL_MS);
	}
}

/* The statement may have its snapshot already.  If the wait ends, this node's WAL has turned out to be the cluster's, so that is safe. */
static void pass_gate(const PlannedStmt *plan)
{
	statements_check_server();
	if (may_serve())
		term_check_session();
	else
		await_term(plan);
	if (paxoskv_standby_reads != STANDBY_READS_OFF)
		readers_check_statement();
}

void physical_check_may_read(void)
{
	pass_gate(NULL);
}

/* The death of the postmaster ends the waits of all commits, which this statement may then have seen. */
void statements_check_server(void)
{
	if (!postmaster_is_alive())
		ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN),
						errmsg("terminating connection due to unexpected postmaster exit")));
	if (paxoskv_standby_reads != STANDBY_READS_OFF)
		readers_follow_setting();
}

/* A transfer waits for the transactions that are registered.  On a standby, PostgreSQL refuses the statement itself. */
static void begin_write(void)
{
	if (RecoveryInProgress() || XactReadOnly)
		return;
	physical_prepare_signals();
	runaways_check_statement();
	term_begin_write("write");
	/* SET outranks the server's override.  Without the counts, commit.c cannot tell whether the rows have gone to an unlogged table. */
	if (!pgstat_track_counts)
		session_note_local_rows();
}

/* ---------------------------------------------------------------- statements */

/* A parallel worker has no ticket, but belongs to the session of its leader. */
static inline bool may_be_relayed(void)
{
	return session_status.ticket != 0 || IsParallelWorker();
}

/*
 * The client has chosen a server, and would take the primary's files or configuration for that server's.    An application that means the
 * primary can say so with a setting.  A backup with the wrong label is never meant.
 */
static void check_server_access(const char *what, const char *suffix)
{
	uint32 node_id = may_be_relayed() ? pg_atomic_read_u32(&primary_leader_backend()->relay_node) : 0;
	bool is_backup = strncmp(what, "pg_backup_", strlen("pg_backup_")) == 0;

	if (node_id == 0 || node_id == (uint32) paxoskv_node_id || (!is_backup && paxoskv_relay_server_access))
		return;
	ereport(
		ERROR,
		(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
		 errmsg("cannot execute %s%s in a relayed session", what, suffix),
		 errdetail("It would act on the primary, node %d, but the client is connected to node %u.",
				   paxoskv_node_id, node_id),
		 errhint("To act on node %u, connect with the option paxoskv.relay=off. To act on the primary, %s.",
				 node_id, is_backup ? "connect to that" : "set paxoskv.relay_server_access to on")));
}

/* A logical slot belongs to a database, and so to the primary. */
static void check_slot_access(FunctionCallInfo fcinfo)
{
	ReplicationSlot *slot = SearchNamedReplicationSlot(NameStr(*PG_GETARG_NAME(0)), true);

	if (slot != NULL && SlotIsPhysical(slot))
		check_server_access("this function on a physical slot", "");
}

static Datum drop_slot(PG_FUNCTION_ARGS)
{
	check_slot_access(fcinfo);
	return pg_drop_replication_slot(fcinfo);
}

static Datum advance_slot(PG_FUNCTION_ARGS)
{
	check_slot_access(fcinfo);
	return pg_replication_slot_advance(fcinfo);
}

/* On the primary, PostgreSQL has its own error. */
static Datum promote(PG_FUNCTION_ARGS)
{
	if (RecoveryInProgress())
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("pg_promote() is not supported in physical mode"),
						errdetail("The voters elect the primary."),
						errhint("Use paxos_transfer_primary(), or \"paxosctl transfer-primary\".")));
	return pg_promote(fcinfo);
}

void physical_watch_builtins(void)
{
	(void) builtin_replace("pg_promote", promote);
	(void) builtin_replace("pg_drop_replication_slot", drop_slot);
	(void) builtin_replace("pg_replication_slot_advance", advance_slot);
}

void statements_check_plan(const PlannedStmt *plan, int flags)
{
	ListCell *cell;

	if (!is_subject_to_gate())
		return;
	pass_gate(plan);
	if ((flags & EXEC_FLAG_EXPLAIN_ONLY) != 0 || (plan->resultRelations == NIL && plan->rowMarks == NIL))
		return;
	client_check_archive_space();
	begin_write();
	foreach (cell, plan->resultRelations)
		session_mark_target(rt_fetch(lfirst_int(cell), plan->rtable)->relid);
}

/* ALTER SYSTEM changes only this node's file, and may be what the node needs to get going. */
static bool changes_data(Node *statement)
{
	return !IsA(statement, AlterSystemStmt) && !IsA(statement, ExecuteStmt) && !IsA(statement, PrepareStmt) &&
		   GetCommandLogLevel(statement) <= LOGSTMT_MOD;
}

/* U38: DROP and TRUNCATE free more space than their WAL takes. */
static bool takes_space(Node *statement)
{
	return IsA(statement, VacuumStmt) || IsA(statement, ReindexStmt) ||
		   (changes_data(statement) && !IsA(statement, DropStmt) && !IsA(statement, DropdbStmt) &&
			!IsA(statement, TruncateStmt));
}

void statements_run_utility(Utility *utility, RunStatement next, void *argument)
{
	Node *statement = utility->statement->utilityStmt;
	const CopyStmt *copy = IsA(statement, CopyStmt) ? (const CopyStmt *) statement : NULL;

	readers_note_utility(utility);
	if (IsA(statement, AlterSystemStmt))
		check_server_access("ALTER SYSTEM", "");
	if (copy != NULL && copy->filename != NULL)
		check_server_access("COPY", copy->is_program ? " with a program" : " with a file");
	if (IsA(statement, TransactionStmt) &&
		(((TransactionStmt *) statement)->kind == TRANS_STMT_COMMIT_PREPARED ||
		 ((TransactionStmt *) statement)->kind == TRANS_STMT_ROLLBACK_PREPARED))
	{
		physical_finish_prepared(next, argument);
		return;
	}
	if (IsA(statement, CreatedbStmt))
		utility->statement = database_copies_choose_strategy(utility->statement);
	if (disk_refuses_writes() && is_subject_to_gate() && takes_space(statement))
		client_check_archive_space();
	if (is_subject_to_gate() && (copy != NULL || changes_data(statement)))
	{
		pass_gate(NULL);
		if (changes_data(statement))
			begin_write();
		if (copy != NULL && copy->is_from)
			session_mark_target(RangeVarGetRelid(copy->relation, NoLock, true));
	}
	next(argument);
}

/* ---------------------------------------------------------------- functions */

/* U28 */
static const struct
{
	const char *hint;
	const char *names; /* each with a space on both sides */
} refusals[] = {
	{"Back up and restore the whole server with PostgreSQL's own tools.",
	 " paxos_backup paxos_archive_read paxos_archive_report paxos_restore_begin paxos_restore_write "
	 "paxos_restore_finish "},
	{"Standbys are physical copies of the primary, and rejoin by themselves.",
	 " paxos_verify paxos_resync paxos_recover "},
	{"The primary leads the log. Use paxos_transfer_primary() instead.", " paxos_transfer_leader "},
	{NULL,
	 " paxos_add_shard paxos_link_shards paxos_split paxos_move_range paxos_rebalance paxos_remove_shard "
	 "paxos_reattach_shards shard_call paxos_set_write_quorum paxos_force_new_cluster "}};

static void check_function(Oid function)
{
	char *name = get_func_name(function);
	char word[NAMEDATALEN + 2];

	if (name == NULL)
		return;
	snprintf(word, sizeof(word), " %s ", name);
	for (size_t i = 0; i < lengthof(refusals); i++)
		if (strstr(refusals[i].names, word) != NULL && extension_has_function(function))
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
							errmsg("%s() is not supported in physical mode", name),
							refusals[i].hint != NULL ? errhint("%s", refusals[i].hint) : 0));
	pfree(name);
}

static bool writes_large_object(const char *name)
{
	return strstr(" be_lo_creat be_lo_create be_lo_from_bytea be_lo_import be_lo_import_with_oid be_lo_put "
				  "be_lowrite "
				  "be_lo_truncate be_lo_truncate64 be_lo_unlink ",
				  psprintf(" %s ", name)) != NULL;
}

/* Advisory locks and large objects need no table, and with the fast path not even a statement. */
static void check_builtin(Oid function)
{
	uint16 index =
		function <= fmgr_last_builtin_oid ? fmgr_builtin_oid_index[function] : InvalidOidBuiltinMapping;
	const char *name = index != InvalidOidBuiltinMapping ? fmgr_builtins[index].funcName : "";
	bool is_lock = strstr(name, "_advisory_") != NULL && strstr(name, "unlock") == NULL;

	if ((!is_lock && strncmp(name, "be_lo", strlen("be_lo")) != 0) || !is_subject_to_gate())
		return;
	is_application = true;
	pass_gate(NULL);
	if (disk_refuses_writes() && writes_large_object(name))
		client_check_archive_space();
	if (is_lock && RecoveryInProgress())
		ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
						errmsg("cannot take an advisory lock on a standby"),
						errdetail("It would exclude no session on the primary."),
						errhint("Connect to the primary, or as a relayed role.")));
}

/* PostgreSQL calls this when it prepares an expression, so a function that acts on the server is refused even if no row reaches it. */
void statements_check_function(Oid object)
{
	if (object == F_PG_BACKUP_START)
		copy_refuse_if_incomplete();
	if (may_be_relayed() && (builtin_traits(object) & BUILTIN_ACTS_ON_SERVER) != 0)
		check_server_access(get_func_name(object), "()");
	(object >= FirstNormalObjectId ? check_function : check_builtin)(object);
}
