/*
 * ddl_submit.c - paxos_define(): definitions in schema "replicated", the same on all nodes.
 *
 * A definition is first run here and rolled back: what PostgreSQL refuses, or what nodes would not do alike (W11, W12), is
 * refused before any node has heard of it.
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
#include "client/client.h"
#include "client/members.h"
#include "replicated/ddl_execute.h"
#include "replicated/ddl_validate.h"
#include "replicated/format_support.h"
#include "replicated/optimistic/ddl_submit.h"
#include "replicated/optimistic/ddl_trial.h"
#include "replicated/table.h"
#include "replicated/write_set.h"
#include "shared/clock.h"
#include "shared/settings.h"
#include "shared/shmem.h"

/* A node notices its updated extension within a second, and then tells the others. */
#define SUPPORT_WAIT_MS 3000

/* ---------------------------------------------------------------- whether all nodes can */

/* The first definition waits for all nodes to know what it is, and each for them to run the same major version (X7). */
static void check_versions(void)
{
	uint32 unable = client_member_without(FEATURE_TABLES | FEATURE_MAJOR(PG_MAJORVERSION_NUM));

	if (unable != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node %u cannot take part in this definition now", unable),
				 errdetail(
					 "It has an older version of paxoskv, another major version of PostgreSQL, or it has not "
					 "been connected since this node started."),
				 errhint("Bring it back, upgrade it, or remove it by paxos_remove_node(); then try again.")));
}

/* W22: whether all members can apply table format 2.  Raises 55000 if one of them cannot have replicated tables at all. */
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
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied for paxos_define()"),
				 errdetail("It runs on each node with a superuser's rights.")));
	if (IsTransactionBlock())
		ereport(ERROR, (errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
						errmsg("paxos_define() cannot run inside a transaction block"),
						errdetail("It would wait for the tables that the transaction has locked."),
						errhint("Call it outside of a transaction block.")));
	table_support_require(false);
}

/* ---------------------------------------------------------------- on all nodes */

/* W14: what a repeated call is known by. */
static struct operation statement_of(TextArgument sql, char digest[STATEMENT_DIGEST_BYTES])
{
	state_hash_to_bytes(state_hash_bytes(OPERATION_DEFINE, sql.data, sql.length), (uint8 *) digest);
	return (struct operation){.kind = OPERATION_STATEMENT,
							  .value_kind = VALUE_TEXT,
							  .key = digest,
							  .key_length = STATEMENT_DIGEST_BYTES};
}

/* Whether a call with that request id has defined it already. */
static bool find_revision(TextArgument sql, TextArgument request_id, uint64 *revision)
{
	char digest[STATEMENT_DIGEST_BYTES];
	struct operation statement = statement_of(sql, digest);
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

	if (!check.is_format_2 && client_submit_now(operations, lengthof(operations), NULL, 0).succeeded)
		ereport(LOG, (errmsg("paxoskv switched replicated tables to format 2"),
					  errdetail("All members support it. Nodes of version 0.3.0 can no longer take part.")));
}

/* Whether the next definition is of format 2.  A cluster that has tables of format 1 is switched first. */
static bool choose_format(void)
{
	DdlCheck check = write_set_ddl_check();

	if (check.is_format_2 || !all_support_format_2())
		return check.is_format_2;
	if (check.definition != 0)
		ddl_switch_format();
	return true;
}

/* applied: a slot that this node had applied before the trial. */
static ClientResult submit(const DdlCall *call, const Trial *trial, struct operation check, uint64 applied)
{
	struct operation *operations = palloc((list_length(trial->relies_on) + 3) * sizeof(struct operation));
	char digest[STATEMENT_DIGEST_BYTES];
	uint8 slot[PRECONDITION_SLOT_BYTES];
	uint32 n = 0;
	ListCell *cell;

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
		operations[n++] = statement_of(call->sql, digest);
	return client_submit(operations, n, call->request_id.data, call->request_id.length);
}

pg_noreturn static void refuse_conflict(void)
{
	ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					errmsg("the definition did not take effect, because of another one or of new rows"),
					errdetail("Nothing was changed."), errhint("Try again.")));
}

/*
 * Rows that travel are outdated if their table is written before the command is applied.  The next attempt leaves the rewrite to
 * each node, which does not mind writes.  Where that is refused, rows are sent again until they get through.
 */
static uint64 try_until_done(const DdlCall *call, Trial trial)
{
	/* Taken before the trial: after a definition that comes meanwhile, this one could fail on all nodes and stop them. */
	DdlCheck check = write_set_ddl_check();
	uint64 until = clock_ms() + (uint64) paxoskv_commit_timeout;

	/* Another node may have switched the format since it was chosen, and it never goes back. */
	trial.is_format_2 |= check.is_format_2;
	for (int attempt = 0;; attempt++)
	{
		uint64 applied = pg_atomic_read_u64(&paxos_shared->applied_slot);
		ClientResult result;
		ErrorData *error;

		trial.may_send_rows = attempt != 1;
		error = trial_run(&trial);
		/* It may have met what its own first call has made. */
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

static void define_on_all(const char *sql)
{
	(void) ddl_submit((DdlCall){.sql = {.data = sql, .length = (uint32) strlen(sql)},
								.clock = GetCurrentTransactionStartTimestamp(),
								.only_if_it_changes = true});
}

/* ---------------------------------------------------------------- plain DDL statements */

/*
 * CREATE, ALTER and DROP in schema "replicated" as programs send them.
 *
 * With paxoskv.replicate_definitions they are done as paxos_define() does its text, where names without a schema mean
 * "replicated".  So what a statement names is looked up first, as the session sees it: only what is there, or will be, is done on
 * all nodes.  Temporary tables and those of other schemas stay this node's.
 */

/* ---------------------------------------------------------------- what a statement names */

static Oid schema_of(Oid catalog, Oid object)
{
	const ObjectAddress address = {.classId = catalog, .objectId = object};

	return OidIsValid(object) ? get_object_namespace(&address) : InvalidOid;
}

static Oid schema_of_relation(const RangeVar *name)
{
	Oid relation = RangeVarGetRelid(name, NoLock, true);

	return OidIsValid(relation) ? get_rel_namespace(relation) : InvalidOid;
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

/* InvalidOid: it is not there. */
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

/* Whether a name that the session does not find would mean something once names mean what is in schema "replicated". */
static bool is_hidden(ObjectType type, Node *object)
{
	int settings = ddl_pin_settings();
	bool found = OidIsValid(schema_of_object(type, object));

	replicated_unpin_settings(settings);
	return found;
}

/* 0A000 where only some are there: others could mean something else than the session does.  Missing ones do not count. */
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
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("one statement cannot drop replicated and other objects"),
						errdetail("What is in schema \"%s\" is dropped on all nodes, the rest on this one.",
								  REPLICATED_SCHEMA),
						errhint("Drop each in a statement of its own.")));
	return n > 0 ? replicated_schema() : schema;
}

/* The relation that it makes; NULL: none. */
static const RangeVar *made_relation(const Node *command)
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

/* Likewise a type or function. */
static List *made_names(const Node *command)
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

/* InvalidOid: it is not there, or the statement defines nothing that could be. */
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

	if (made_relation(command) != NULL)
		return RangeVarGetCreationNamespace(made_relation(command));
	if (made_names(command) != NIL)
		return QualifiedNameGetCreationNamespace(made_names(command), &name);
	if (ddl_target_relation(command) != NULL)
		return schema_of_relation(ddl_target_relation(command));
	return schema_of_other(command);
}

/* Whether another node could just have made what it names in that schema. */
static bool may_be_made(const char *text)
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
	if (!OidIsValid(schema) && !IsTransactionBlock() && may_be_made(text))
	{
		client_wait_for_read(READ_LINEARIZABLE);
		AcceptInvalidationMessages();
		schema = schema_of_command(command->utilityStmt);
	}
	return schema == replicated_schema();
}

/* ---------------------------------------------------------------- running it */

/* Without what stands before and behind it. */
static char *own_text(const PlannedStmt *command, const char *text)
{
	const char *begin = text + Max(command->stmt_location, 0);
	size_t length = command->stmt_len > 0 ? (size_t) command->stmt_len : strlen(begin);

	for (; length > 0 && isspace((unsigned char) *begin); length--)
		begin++;
	return pnstrdup(begin, length);
}

/* Nodes read the text by settings of their own (ddl_execute.c). */
static void check_reads_alike(const char *name, const char *sql)
{
	if (!standard_conforming_strings && strchr(sql, '\\') != NULL)
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("%s in schema \"%s\" cannot have backslashes while standard_conforming_strings is off",
					name, REPLICATED_SCHEMA),
			 errdetail("The other nodes would read them in another way."),
			 errhint("SET standard_conforming_strings = on.")));
}

void ddl_run_replicated(const PlannedStmt *command, const char *text)
{
	const char *name = CreateCommandName(command->utilityStmt);
	char *sql = own_text(command, text);

	client_check_may_write(name);
	if (IsInTransactionBlock(true))
		ereport(
			ERROR,
			(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
			 errmsg("%s in schema \"%s\" cannot run inside a transaction block", name, REPLICATED_SCHEMA),
			 errdetail("All nodes do it at once, and ROLLBACK could not undo it. Several statements in one "
					   "message are a transaction block, too."),
			 errhint("Send it by itself, outside of BEGIN and COMMIT. docs/using/tables.md says how "
					 "migrations of "
					 "Django and Alembic do that.")));
	check_reads_alike(name, sql);
	define_on_all(sql);
	/* Others' statements that come in the same pipeline are another transaction. */
	MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT;
}
