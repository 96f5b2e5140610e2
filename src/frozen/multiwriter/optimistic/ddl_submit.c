/*
 * ddl_submit.c - submits DDL on schema "replicated" to the log, for paxos_define() and for plain statements.
 *
 * The statement first runs on this node and is rolled back (ddl_trial.c).  Anything that PostgreSQL rejects,
 * or that could give different results on different nodes, thus fails before it reaches the log (W11, W12).
 */
#include "postgres.h"

#include <ctype.h>

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_func.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "tcop/utility.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "base/bytes.h"
#include "store/client/client.h"
#include "store/client/command.h"
#include "store/client/members.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/ddl_validate.h"
#include "frozen/multiwriter/format_support.h"
#include "frozen/multiwriter/optimistic/ddl_submit.h"
#include "frozen/multiwriter/optimistic/ddl_trial.h"
#include "frozen/multiwriter/release.h"
#include "frozen/multiwriter/write_set.h"
#include "frozen/rows/table.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* A node notices its updated extension within a second, and then tells the others. */
#define SUPPORT_WAIT_MS 3000

/* ---------------------------------------------------------------- preconditions */

/* DDL requires that all members run the same PostgreSQL major version (X7). */
static void check_versions(void)
{
	uint32 unable = client_member_without(0, FEATURE_MAJOR(PG_MAJORVERSION_NUM));

	if (unable != 0)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot run replicated DDL because node %u is not known to support it", unable),
			 errdetail("The node runs a different major version of PostgreSQL, or has not been connected "
					   "since this node started."),
			 errhint("Start or upgrade the node, or remove it with paxos_remove_node(), and then retry.")));
}

/*
 * Returns whether all members can apply table format 2 (W22).  Raises 55000 if one of them cannot have
 * replicated tables at all.
 */
static bool all_support_format_2(void)
{
	uint64 until = clock_ms() + SUPPORT_WAIT_MS;
	enum table_support support;
	uint32 node_id;

	(void) table_support_publish();
	ConditionVariablePrepareToSleep(&paxos_shared->state.heard_cv);
	while ((support = table_support_of_cluster(&node_id)) < TABLES_FORMAT_1 && clock_ms() < until)
		(void) ConditionVariableTimedSleep(&paxos_shared->state.heard_cv, 100,
										   compat_wait_event("PaxoskvDefine"));
	ConditionVariableCancelSleep();
	if (support != TABLES_UNKNOWN && support < TABLES_FORMAT_1)
		table_support_refuse(node_id, support);
	return support == TABLES_FORMAT_2;
}

static void check_caller(void)
{
	if (!superuser())
		ereport(
			ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied for paxos_define()"),
			 errdetail("Only superusers can run replicated DDL, because it runs with superuser privileges on"
					   " every node.")));
	if (IsTransactionBlock())
		ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
						errmsg("paxos_define() cannot run inside a transaction block"),
						errdetail("The statement would wait for locks that the transaction itself holds."),
						errhint("Call it outside a transaction block.")));
	table_support_require(false);
	release_refuse("paxos_define()", "Run the statement as ordinary DDL on the primary.");
}

/* ---------------------------------------------------------------- submitting */

/* Returns the operation that binds a request ID to this statement (W14).  It points into "digest". */
static struct operation statement_operation(TextArgument sql, char digest[STATEMENT_DIGEST_BYTES])
{
	state_hash_to_bytes(state_hash_bytes(OPERATION_DEFINE, sql.data, sql.length), (uint8 *) digest);
	return (struct operation){.kind = OPERATION_STATEMENT,
							  .value_kind = VALUE_TEXT,
							  .key = digest,
							  .key_length = STATEMENT_DIGEST_BYTES};
}

/* Returns true, with its revision, if a call with this request ID has already run the statement. */
static bool find_revision(TextArgument sql, TextArgument request_id, uint64 *revision)
{
	char digest[STATEMENT_DIGEST_BYTES];
	struct operation statement = statement_operation(sql, digest);
	ClientResult result = {0};

	if (request_id.length == 0 ||
		!client_is_remembered(&statement, 1, request_id.data, request_id.length, &result))
		return false;
	*revision = result.revision;
	return true;
}

static struct operation define_operation(TextArgument sql, StringInfoData inputs)
{
	return (struct operation){.kind = OPERATION_DEFINE,
							  .value_kind = VALUE_SQL,
							  .value = sql.data,
							  .value_length = sql.length,
							  .operand = inputs.data,
							  .operand_length = (uint32) inputs.len};
}

void ddl_switch_format(void)
{
	DdlCheck check = write_set_ddl_check();
	struct operation operations[] = {
		check.operation,
		define_operation((TextArgument){.data = ""}, trial_empty_inputs(GetCurrentTimestamp()))};

	if (!check.is_format_2 && command_submit(operations, lengthof(operations), NULL, 0).succeeded)
		ereport(LOG, (errmsg("paxoskv switched multi-writer tables to format 2"),
					  errdetail("All members have updated the extension.")));
}

/* Returns whether the statement uses table format 2.  A cluster with tables in format 1 is switched first. */
static bool choose_format(void)
{
	DdlCheck check = write_set_ddl_check();

	if (check.is_format_2 || !all_support_format_2())
		return check.is_format_2;
	if (check.definition != 0)
		ddl_switch_format();
	return true;
}

/*
 * Submits the statement.  "applied" is a slot that this node had applied before the trial; if rows travel with
 * the statement, the command checks that their tables have not changed since.
 */
static ClientResult submit(const DdlCall *call, const Trial *trial, struct operation check, uint64 applied)
{
	struct operation *operations = palloc((list_length(trial->relies_on) + 3) * sizeof(struct operation));
	char digest[STATEMENT_DIGEST_BYTES];
	uint8 slot[PRECONDITION_SLOT_BYTES];
	uint32 n = 0;
	ListCell *cell;

	Assert(trial->relies_on == NIL || trial->is_format_2);

	put_u64(slot, applied);
	operations[n++] = check;
	foreach (cell, trial->relies_on)
		operations[n++] = (struct operation){.kind = OPERATION_CHECK,
											 .precondition = PRECONDITION_TABLE,
											 .partition = lfirst(cell),
											 .partition_length = (uint16) strlen(lfirst(cell)),
											 .operand = (const char *) slot,
											 .operand_length = sizeof(slot)};
	operations[n++] = define_operation(call->sql, trial->inputs);
	if (call->request_id.length > 0)
		operations[n++] = statement_operation(call->sql, digest);
	return client_submit(operations, n, call->request_id.data, call->request_id.length);
}

pg_noreturn static void refuse_conflict(void)
{
	ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					errmsg("could not apply DDL because of concurrent DDL or conflicting rows"),
					errdetail("Nothing was changed."), errhint("Retry the statement.")));
}

/*
 * Runs the trial and submits the statement until it takes effect.
 *
 * If the statement rewrites a small table, the first attempt sends the new rows along (W21), and has no
 * effect if the table is written in the meantime.  The second attempt therefore lets each node do the
 * rewrite, which tolerates concurrent writes.  If validation refuses that, further attempts send the rows
 * again, until paxoskv.commit_timeout.
 */
static uint64 try_until_done(const DdlCall *call, Trial trial)
{
	/*
	 * The schema version must be read before the trial.  Otherwise concurrent DDL could invalidate the trial
	 * unnoticed, and this statement would fail during apply and stop all nodes.
	 */
	DdlCheck check = write_set_ddl_check();
	uint64 until = clock_ms() + (uint64) paxoskv_commit_timeout;

	Assert(!IsTransactionBlock());

	/* Another node may have switched the format since it was chosen, and it never goes back. */
	trial.is_format_2 |= check.is_format_2;
	for (int attempt = 0;; attempt++)
	{
		uint64 applied = pg_atomic_read_u64(&paxos_shared->applied_slot);
		ClientResult result;
		ErrorData *error;

		trial.may_send_rows = attempt != 1;
		error = trial_run(&trial);
		/* The error may come from objects that an earlier call with the same request ID has created. */
		if (error != NULL && find_revision(call->sql, call->request_id, &result.revision))
			return result.revision;
		if (error != NULL && attempt == 1 && error->sqlerrcode == ERRCODE_FEATURE_NOT_SUPPORTED)
			continue;
		if (error != NULL)
			ReThrowError(error);
		if (call->only_if_it_changes && !trial.changes)
			return 0;
		result = submit(call, &trial, check.operation, applied);
		if (result.succeeded)
			return result.revision;
		if (trial.relies_on == NIL || write_set_ddl_check().definition != check.definition ||
			(attempt > 0 && clock_ms() >= until))
			refuse_conflict();
		pfree(trial.inputs.data);
	}
}

uint64 ddl_submit(DdlCall call)
{
	Trial trial = {
		.sql = pnstrdup(call.sql.data, call.sql.length), .clock = call.clock, .is_restore = call.is_restore};
	uint64 revision;

	check_caller();
	client_wait_for_read(READ_LINEARIZABLE);
	check_versions();
	if (find_revision(call.sql, call.request_id, &revision))
		return revision;
	trial.is_format_2 = choose_format();
	return try_until_done(&call, trial);
}

static void submit_plain_statement(const char *sql)
{
	(void) ddl_submit((DdlCall){.sql = {.data = sql, .length = (uint32) strlen(sql)},
								.clock = GetCurrentTransactionStartTimestamp(),
								.only_if_it_changes = true});
}

/* ---------------------------------------------------------------- plain DDL statements */

/*
 * With paxoskv.replicate_definitions on, plain CREATE, ALTER and DROP statements take the same path as
 * paxos_define().  There, unqualified names always mean schema "replicated".  So the target of a statement is
 * first resolved as the session sees it, and the statement is replicated only if the target is, or will be,
 * in that schema.  Temporary tables and objects in other schemas stay local.
 */

static Oid schema_of(Oid catalog, Oid object)
{
	const ObjectAddress address = {.classId = catalog, .objectId = object};

	return OidIsValid(object) ? get_object_namespace(&address) : InvalidOid;
}

static Oid schema_of_relation(const RangeVar *name)
{
	return get_rel_namespace(RangeVarGetRelid(name, NoLock, true));
}

static Oid schema_of_names(List *names)
{
	return schema_of_relation(makeRangeVarFromNameList(names));
}

static Oid schema_of_type(Node *name)
{
	TypeName *type = IsA(name, TypeName) ? (TypeName *) name : makeTypeNameFromNameList((List *) name);

	return schema_of(TypeRelationId, LookupTypeNameOid(NULL, type, true));
}

/* Returns InvalidOid if the object does not exist. */
static Oid schema_of_object(ObjectType type, Node *object)
{
	switch (type)
	{
		case OBJECT_TABLE:
		case OBJECT_INDEX:
		case OBJECT_SEQUENCE:
		case OBJECT_VIEW:
			return schema_of_names((List *) object);
		case OBJECT_COLUMN:
		case OBJECT_TABCONSTRAINT:
		case OBJECT_TRIGGER:
		case OBJECT_POLICY:
			return schema_of_names(list_copy_head((List *) object, list_length((List *) object) - 1));
		case OBJECT_TYPE:
		case OBJECT_DOMAIN:
			return schema_of_type(object);
		case OBJECT_DOMCONSTRAINT:
			/* COMMENT has a type name and the constraint's name; RENAME has the domain's name alone. */
			return schema_of_type(IsA(linitial((List *) object), TypeName) ? linitial((List *) object)
																		   : object);
		case OBJECT_FUNCTION:
		case OBJECT_PROCEDURE:
		case OBJECT_ROUTINE:
			return schema_of(ProcedureRelationId,
							 LookupFuncWithArgs(type, castNode(ObjectWithArgs, object), true));
		case OBJECT_STATISTIC_EXT:
			return schema_of(StatisticExtRelationId, get_statistics_object_oid((List *) object, true));
		default:
			return InvalidOid;
	}
}

/* Returns whether a name that the session cannot resolve would be found in schema "replicated". */
static bool is_hidden(ObjectType type, Node *object)
{
	int settings = ddl_pin_settings();
	bool found = OidIsValid(schema_of_object(type, object));

	replicated_unpin_settings(settings);
	return found;
}

/*
 * Raises 0A000 if DROP mixes replicated objects with others, whose names apply would resolve differently from
 * the session.  Objects that exist nowhere are ignored.
 */
static Oid schema_of_dropped(const DropStmt *drop)
{
	Oid schema = InvalidOid;
	int n = 0;
	int n_missing = 0;
	ListCell *cell;

	foreach (cell, drop->objects)
	{
		Oid found = schema_of_object(drop->removeType, lfirst(cell));

		if (found == replicated_schema())
			n++;
		else if (OidIsValid(found))
			schema = found;
		else if (!is_hidden(drop->removeType, lfirst(cell)))
			n_missing++;
	}
	if (n > 0 && n + n_missing < list_length(drop->objects))
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot drop replicated and local objects in one statement"),
			 errdetail("Objects in schema \"%s\" are dropped on all nodes, and other objects only on this "
					   "node.",
					   REPLICATED_SCHEMA),
			 errhint("Use separate statements.")));
	return n > 0 ? replicated_schema() : schema;
}

/* Returns the relation that the statement creates, or NULL. */
static const RangeVar *created_relation(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_CreateStmt:
			return ((const CreateStmt *) command)->relation;
		case T_CreateSeqStmt:
			return ((const CreateSeqStmt *) command)->sequence;
		case T_ViewStmt:
			return ((const ViewStmt *) command)->view;
		default:
			return NULL;
	}
}

/* Returns the qualified name of the type or function that the statement creates, or NIL. */
static List *created_names(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_CreateEnumStmt:
			return ((const CreateEnumStmt *) command)->typeName;
		case T_CreateDomainStmt:
			return ((const CreateDomainStmt *) command)->domainname;
		case T_CreateFunctionStmt:
			return ((const CreateFunctionStmt *) command)->funcname;
		default:
			return NIL;
	}
}

/* Returns InvalidOid if the target does not exist, or is of a kind that cannot be replicated. */
static Oid schema_of_other(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_AlterEnumStmt:
			return schema_of_type((Node *) ((const AlterEnumStmt *) command)->typeName);
		case T_AlterDomainStmt:
			return schema_of_type((Node *) ((const AlterDomainStmt *) command)->typeName);
		case T_RenameStmt:
			return schema_of_object(((const RenameStmt *) command)->renameType,
									((const RenameStmt *) command)->object);
		case T_CommentStmt:
			return schema_of_object(((const CommentStmt *) command)->objtype,
									((const CommentStmt *) command)->object);
		case T_DropStmt:
			return schema_of_dropped((const DropStmt *) command);
		default:
			return InvalidOid;
	}
}

static Oid schema_of_command(const Node *command)
{
	char *name;

	if (created_relation(command) != NULL)
		return RangeVarGetCreationNamespace(created_relation(command));
	if (created_names(command) != NIL)
		return QualifiedNameGetCreationNamespace(created_names(command), &name);
	if (ddl_target_relation(command) != NULL)
		return schema_of_relation(ddl_target_relation(command));
	return schema_of_other(command);
}

/* Returns whether a missing target could be a replicated object that another node has just created. */
static bool may_be_replicated(const char *text)
{
	List *path = fetch_search_path(false);
	bool result = list_member_oid(path, replicated_schema()) || strstr(text, REPLICATED_SCHEMA) != NULL;

	list_free(path);
	return result;
}

bool ddl_is_replicated(const PlannedStmt *command, const char *text)
{
	Oid schema;

	if (!paxoskv_replicate_definitions || !OidIsValid(replicated_schema()) ||
		!ddl_is_supported(command->utilityStmt))
		return false;
	schema = schema_of_command(command->utilityStmt);
	/* This node may not have applied the DDL that created the target yet, so catch up and look again. */
	if (!OidIsValid(schema) && !IsTransactionBlock() && may_be_replicated(text))
	{
		client_wait_for_read(READ_LINEARIZABLE);
		AcceptInvalidationMessages();
		schema = schema_of_command(command->utilityStmt);
	}
	return schema == replicated_schema();
}

/* ---------------------------------------------------------------- running a plain statement */

/* Extracts the statement from a query string that may contain several. */
static char *statement_text(const PlannedStmt *command, const char *text)
{
	const char *begin = text + Max(command->stmt_location, 0);
	size_t length = command->stmt_len > 0 ? (size_t) command->stmt_len : strlen(begin);

	for (; length > 0 && isspace((unsigned char) *begin); length--)
		begin++;
	return pnstrdup(begin, length);
}

/* Apply parses the text with standard_conforming_strings on, whatever the session uses (ddl_execute.c). */
static void check_backslashes(const char *name, const char *sql)
{
	if (!standard_conforming_strings && strchr(sql, '\\') != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s in schema \"%s\" cannot contain backslashes while standard_conforming_strings is "
						"off",
						name, REPLICATED_SCHEMA),
				 errdetail("Replicated DDL is parsed with that setting on, which changes the meaning of "
						   "backslashes."),
				 errhint("Set standard_conforming_strings to on.")));
}

void ddl_run_replicated(const PlannedStmt *command, const char *text)
{
	const char *name = CreateCommandName(command->utilityStmt);
	char *sql = statement_text(command, text);

	client_check_may_write(name);
	if (IsInTransactionBlock(true))
		ereport(
			ERROR,
			(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
			 errmsg("%s in schema \"%s\" cannot run inside a transaction block", name, REPLICATED_SCHEMA),
			 errdetail("Replicated DDL takes effect on all nodes and cannot be rolled back. Multiple "
					   "statements in one query string also form a transaction block."),
			 errhint("Send the statement separately, outside BEGIN and COMMIT. For Django and Alembic, see"
					 " docs/frozen/migrations.md." PHYSICAL_MODE_HINT)));
	check_backslashes(name, sql);
	submit_plain_statement(sql);
	/* Commit now, so that later statements of a pipeline start a new transaction. */
	MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT;
}
