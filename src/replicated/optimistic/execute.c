/*
 * execute.c - paxos_execute(): SQL that changes replicated tables, all or nothing, on all nodes.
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
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/json.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg_compat.h"
#include "client/client.h"
#include "client/errors.h"
#include "replicated/optimistic/attempt.h"
#include "replicated/optimistic/execute.h"

/* ---------------------------------------------------------------- parameters */

/* What the parser finds out. */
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

/* A type that nothing says is text. */
static Datum value_of(Datum value, Oid type)
{
	Oid input;
	Oid io_parameter;

	if (type == TEXTOID)
		return value;
	getTypeInputInfo(type, &input, &io_parameter);
	return OidInputFunctionCall(input, TextDatumGetCString(value), io_parameter, -1);
}

static ParamListInfo make_list(const TextParameters *parameters, const Types *types)
{
	ParamListInfo list = makeParamList(parameters->n);

	for (int i = 0; i < parameters->n; i++)
	{
		Oid type = i < types->n && types->types[i] != UNKNOWNOID ? types->types[i] : TEXTOID;

		list->params[i].ptype = OidIsValid(type) ? type : TEXTOID;
		list->params[i].pflags = PARAM_FLAG_CONST;
		list->params[i].isnull = parameters->nulls[i];
		list->params[i].value =
			parameters->nulls[i] ? (Datum) 0 : value_of(parameters->values[i], list->params[i].ptype);
	}
	return list;
}

static void parameters_run(const char *sql, const TextParameters *parameters, ReturnedRows *rows)
{
	/* The parser enlarges it where it is.  One that the parser made would be freed when the text is prepared. */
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
				 errmsg("the statement needs %d parameters, and %d were given", types.n, parameters->n)));
	execute.params = make_list(parameters, &types);
	result = SPI_execute_plan_extended(plan, &execute);
	if (result < 0)
		elog(ERROR, "could not run \"%s\": %s", sql, SPI_result_code_string(result));
	/* Any rows are then those of an earlier statement of the text. */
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
	 * With a request id: what is remembered of the call, as members of a JSON object.  It begins with the caller's role, so that
	 * no other role is given the answer.  NULL without one.
	 */
	StringInfo remembered;
	const char *role_member;
	MemoryContext context; /* of the rows */
	ReturnedRows *rows;    /* of the last statement */
} Execution;

/*
 * How the member with the role begins.  Nodes of 0.3.0 pass on what is remembered as it is, and must not show it: so it has the
 * key of the next member, and jsonb keeps the last of equal keys.  For their sake, too, the role is no part of the digest.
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
				 errmsg("paxos_execute() cannot run this: %s", SPI_result_code_string(result)),
				 errhint("It runs statements that read and change rows; BEGIN and COMMIT are its own.")));
}

/* Where the last of several statements begins; else 0.  Only its rows are kept. */
static int find_last_statement(const char *sql)
{
	List *statements = strchr(sql, ';') != NULL ? raw_parser(sql, RAW_PARSE_DEFAULT) : NIL;

	return list_length(statements) > 1 ? llast_node(RawStmt, statements)->stmt_location : 0;
}

/* A syntax error has its position in that text, and not in the client's. */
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
		parameters_run(execution->sql, &execution->parameters, execution->rows);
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

/* ---------------------------------------------------------------- arguments and answer */

/* W14: what was asked, and not what came of it. */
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

/* By name, as roles are each node's own. */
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

/* It may be the answer of an earlier call, whose privileges and row security policies were those of its role. */
static void take_remembered_rows(Execution *execution, TextArgument request_id)
{
	const char *members = execution->remembered->data;
	MemoryContext context;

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
