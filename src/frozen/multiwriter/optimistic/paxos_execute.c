/*
 * paxos_execute.c - paxos_execute(), which runs SQL on replicated tables as one transaction and retries it on
 * conflict.
 *
 * The SQL runs through SPI inside an attempt (attempt.c).  With a request ID, the result is stored with the
 * command, so that a retry by the client gets the first call's result and changes nothing (W14).
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/params.h"
#include "parser/parse_param.h"
#include "parser/parser.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "store/client/client.h"
#include "store/client/errors.h"
#include "frozen/multiwriter/optimistic/attempt.h"
#include "frozen/multiwriter/optimistic/paxos_execute.h"

/* ---------------------------------------------------------------- parameters */

/* The parameter types that the parser infers. */
typedef struct Types
{
	Oid *types;
	int n;
} Types;

static void set_up_parser(ParseState *parser, void *argument)
{
	Types *types = argument;

	setup_parse_variable_parameters(parser, &types->types, &types->n);
}

/* Converts a parameter from text to its inferred type. */
static Datum convert_parameter(Datum value, Oid type)
{
	Oid input;
	Oid io_parameter;

	if (type == TEXTOID)
		return value;
	getTypeInputInfo(type, &input, &io_parameter);
	return OidInputFunctionCall(input, TextDatumGetCString(value), io_parameter, -1);
}

/* A parameter whose type the parser could not infer is text. */
static ParamListInfo make_parameter_list(const TextParameters *parameters, const Types *types)
{
	ParamListInfo list = makeParamList(parameters->n);

	for (int i = 0; i < parameters->n; i++)
	{
		Oid type = i < types->n && types->types[i] != UNKNOWNOID ? types->types[i] : TEXTOID;

		list->params[i].ptype = OidIsValid(type) ? type : TEXTOID;
		list->params[i].pflags = PARAM_FLAG_CONST;
		list->params[i].isnull = parameters->nulls[i];
		list->params[i].value = parameters->nulls[i]
									? (Datum) 0
									: convert_parameter(parameters->values[i], list->params[i].ptype);
	}
	return list;
}

static void run_with_parameters(const char *sql, const TextParameters *parameters, ReturnedRows *rows)
{
	/*
	 * The parser grows this array with repalloc(), so it stays in our context.  One that the parser allocated
	 * itself would be freed when SPI has prepared the statement.
	 */
	Types types = {.types = palloc0(sizeof(Oid))};
	SPIPrepareOptions prepare = {.parserSetup = set_up_parser, .parserSetupArg = &types};
	SPIExecuteOptions execute = {.dest = returned_receiver(rows)};
	SPIPlanPtr plan = SPI_prepare_extended(sql, &prepare);
	int result;

	if (plan == NULL)
		elog(ERROR, "could not prepare \"%s\": %s", sql, SPI_result_code_string(SPI_result));
	if (types.n > parameters->n)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("statement requires %d parameters, but %d were supplied", types.n, parameters->n)));
	execute.params = make_parameter_list(parameters, &types);
	result = SPI_execute_plan_extended(plan, &execute);
	if (result < 0)
		elog(ERROR, "could not run \"%s\": %s", sql, SPI_result_code_string(result));
	/* These codes mean no RETURNING, so any collected rows came from an earlier statement of the text. */
	if (result == SPI_OK_INSERT || result == SPI_OK_UPDATE || result == SPI_OK_DELETE ||
		result == SPI_OK_MERGE)
		returned_discard(rows);
}

typedef struct Execution
{
	const char *sql;
	bool has_parameters;
	TextParameters parameters;
	/*
	 * The result to store with the request ID, as members of a JSON object, or NULL without an ID.  It begins
	 * with the caller's role, so that no other role is given the result.
	 */
	StringInfo remembered;
	const char *role_member;
	MemoryContext context; /* of the rows */
	ReturnedRows *rows;    /* of the last statement */
} Execution;

/*
 * The prefix of the member that holds the role.  Nodes of version 0.3.0 return the stored result unchanged
 * and must not show the role.  So it has the same key as the next member, and jsonb keeps only the last of
 * duplicate keys.  For compatibility with those nodes, the role is not part of the digest either.
 */
#define ROLE_MEMBER "\"rows\": \""

/* ---------------------------------------------------------------- running */

static void run_statements(const char *sql, DestReceiver *receiver)
{
	SPIExecuteOptions options = {.dest = receiver};
	int result = SPI_execute_extended(sql, &options);

	if (result < 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("paxos_execute() cannot run this statement: %s", SPI_result_code_string(result)),
				 errhint("Pass only statements that read or modify rows, without BEGIN or COMMIT.")));
}

/* Returns the offset of the last statement, the only one whose rows are returned. */
static int find_last_statement(const char *sql)
{
	List *statements = strchr(sql, ';') != NULL ? raw_parser(sql, RAW_PARSE_DEFAULT) : NIL;

	return list_length(statements) > 1 ? llast_node(RawStmt, statements)->stmt_location : 0;
}

/* Reports the position of a syntax error relative to the argument, and not to the client's query. */
static void on_syntax_error(void *sql)
{
	int position = geterrposition();

	errposition(0);
	internalerrposition(position);
	internalerrquery(sql);
}

static void run_text(const char *sql, DestReceiver *receiver)
{
	ErrorContextCallback callback = {error_context_stack, on_syntax_error, unconstify(char *, sql)};
	int last;

	error_context_stack = &callback;
	last = find_last_statement(sql);
	error_context_stack = callback.previous;
	if (last > 0)
		run_statements(pnstrdup(sql, (Size) last), None_Receiver);
	run_statements(sql + last, receiver);
}

static void run(void *argument)
{
	Execution *execution = argument;
	MemoryContext context = MemoryContextSwitchTo(execution->context);

	MemoryContextReset(execution->context);
	execution->rows = returned_create(execution->remembered != NULL);
	MemoryContextSwitchTo(context);
	SPI_connect();
	if (execution->has_parameters)
		run_with_parameters(execution->sql, &execution->parameters, execution->rows);
	else
		run_text(execution->sql, returned_receiver(execution->rows));
	returned_finish(execution->rows, SPI_processed);
	SPI_finish();
	if (execution->remembered == NULL)
		return;
	resetStringInfo(execution->remembered);
	appendStringInfoString(execution->remembered, execution->role_member);
	returned_append_text(execution->rows, execution->remembered);
}

/* ---------------------------------------------------------------- request IDs and the result */

/* A request ID is bound to the SQL and its parameters, not to the rows that they produce (W14). */
static void make_digest(const Execution *execution, uint8 digest[STATEMENT_DIGEST_BYTES])
{
	StringInfoData asked;

	initStringInfo(&asked);
	appendStringInfo(&asked, "%zu:%s", strlen(execution->sql), execution->sql);
	for (int i = 0; i < execution->parameters.n; i++)
		if (execution->parameters.nulls[i])
			appendStringInfoString(&asked, "-:");
		else
		{
			const char *value = TextDatumGetCString(execution->parameters.values[i]);

			appendStringInfo(&asked, "%zu:%s", strlen(value), value);
		}
	state_hash_to_bytes(state_hash_bytes(STATEMENT_DIGEST_BYTES, asked.data, (uint32) asked.len), digest);
	pfree(asked.data);
}

/* The role is identified by name, because its OID differs between nodes. */
static const char *make_role_member(void)
{
	StringInfoData member;

	initStringInfo(&member);
	appendStringInfoString(&member, "\"rows\": ");
	escape_json(&member, GetUserNameFromId(GetUserId(), false));
	appendStringInfoString(&member, ", ");
	return member.data;
}

static bool begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/*
 * The stored result may be that of an earlier call, and reflect the privileges and row security policies of
 * its role.  For another role, the request ID therefore counts as used by a different command.
 */
static void take_remembered_rows(Execution *execution, TextArgument request_id)
{
	const char *members = execution->remembered->data;
	MemoryContext context;

	Assert(execution->remembered != NULL);
	Assert(execution->role_member != NULL);

	if (begins_with(members, execution->role_member))
		members += strlen(execution->role_member);
	else if (begins_with(members, ROLE_MEMBER))
		client_raise_conflict(request_id.data, request_id.length);
	MemoryContextReset(execution->context);
	context = MemoryContextSwitchTo(execution->context);
	execution->rows = returned_from_text(members);
	MemoryContextSwitchTo(context);
}

Jsonb *execute_replicated(const char *sql, const TextParameters *parameters, TextArgument request_id)
{
	Execution execution = {.sql = sql, .has_parameters = parameters != NULL};
	uint8 digest[STATEMENT_DIGEST_BYTES];
	Attempt attempt = {.run = run,
					   .argument = &execution,
					   .one_snapshot = true,
					   .request_id = request_id,
					   .digest = (const char *) digest};
	uint64 revision;
	Jsonb *answer;

	if (parameters != NULL)
		execution.parameters = *parameters;
	execution.context = AllocSetContextCreate(CurrentMemoryContext, "paxoskv rows", ALLOCSET_DEFAULT_SIZES);
	if (request_id.length > 0)
	{
		attempt.answer = execution.remembered = makeStringInfo();
		execution.role_member = make_role_member();
		make_digest(&execution, digest);
	}
	if (!attempt_find_answer(&attempt, &revision))
		revision = attempt_until_done(&attempt);
	if (execution.remembered != NULL)
		take_remembered_rows(&execution, request_id);
	answer = returned_as_jsonb(execution.rows, revision);
	MemoryContextDelete(execution.context);
	return answer;
}
