/*
 * outcome.c - paxos_outcome(): what became of a command whose answer was lost, and giving it up for good.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "store/api/arguments.h"
#include "store/api/result.h"
#include "store/client/request_history.h"
#include "store/shards/request_id.h"
#include "store/shards/route.h"

PG_FUNCTION_INFO_V1(paxos_outcome);
PG_FUNCTION_INFO_V1(paxos_request_id);

static const char *const outcome_names[] = {
	[CLIENT_APPLIED] = "applied", [CLIENT_NOT_APPLIED] = "not applied", [CLIENT_UNKNOWN] = "unknown"};

/* O4: after it the command of that number or id takes effect no more, unless it has. */
static void give_up(TextArgument id)
{
	struct fence fence = {0};

	if (!parse_command_name(id.data, id.length, &fence.session, &fence.number))
	{
		fence.request_id = id.data;
		fence.request_id_length = id.length;
	}
	else if (!superuser() && !client_may_be_abandoned(fence.session, fence.number))
		return;
	client_give_up(&fence);
}

/* Removes this shard's tag from a command's name, and refuses the name of another shard's command. */
static TextArgument untagged(TextArgument id)
{
	const ShardState *state;
	uint64 session;
	uint64 number;
	char *name;

	if (!parse_command_name(id.data, id.length, &session, &number) || (session & SESSION_TAG_MASK) == 0 ||
		(state = shard_state()) == NULL)
		return id;
	for (uint32 i = 0; i < state->directory->n_members; i++)
	{
		const char *shard = state->directory->members[i].name;

		if ((session & SESSION_TAG_MASK) == session_tag_of_shard(shard) &&
			strcmp(shard, state->self.name) != 0)
			ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
							errmsg("command %.*s belongs to shard \"%s\"", (int) id.length, id.data, shard),
							errdetail("Only that shard knows its outcome."),
							errhint("Call paxos_outcome() on a node of that shard. A request ID can be "
									"looked up in any shard.")));
	}
	if ((session & SESSION_TAG_MASK) != session_tag_of_shard(state->self.name))
		return id;
	name = palloc(COMMAND_NAME_MAX);
	command_name(session & ~SESSION_TAG_MASK, number, name);
	return (TextArgument){name, (uint32) strlen(name)};
}

static ClientOutcome confirm_outcome(TextArgument id, bool gives_up, uint64 *revision)
{
	ClientOutcome outcome =
		client_final_outcome != NULL ? client_final_outcome(id.data, id.length, gives_up) : CLIENT_APPLIED;

	if (outcome != CLIENT_APPLIED)
		*revision = 0;
	return outcome;
}

/* Whether this cluster is a shard is certain only after the wait.  A command's name always means a command of this cluster. */
static ClientOutcome find_outcome(TextArgument id, bool gives_up, uint64 *revision)
{
	ClientOutcome outcome;
	uint64 number;
	uint64 unused_after;

	if (gives_up)
		give_up(id);
	client_wait_for_read(READ_LINEARIZABLE);
	outcome = client_outcome(id.data, id.length, revision);
	if (parse_command_name(id.data, id.length, &number, &number))
		return outcome;
	if (outcome == CLIENT_APPLIED)
		return confirm_outcome(id, gives_up, revision);
	unused_after = client_request_unused_after(id.data, id.length);
	if (shard_state() != NULL)
		return shard_outcome(id, gives_up, revision);
	return request_id_is_made_after(id, NULL, 0, unused_after) ? CLIENT_NOT_APPLIED : outcome;
}

Datum paxos_outcome(PG_FUNCTION_ARGS)
{
	TextArgument id = sql_text_argument(fcinfo, 0, "request_id");
	ClientOutcome outcome;
	uint64 revision;
	RowBuilder row = row_begin(2);

	sql_require_argument(fcinfo, 1, "give_up");
	if (id.length == 0 || id.length > COMMAND_REQUEST_ID_MAX)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("request ID must be 1 to %d bytes long", COMMAND_REQUEST_ID_MAX)));
	client_require_database();
	if (PG_GETARG_BOOL(1))
		client_check_may_write("paxos_outcome()");
	outcome = find_outcome(untagged(id), PG_GETARG_BOOL(1), &revision);
	row_add_text_or_null(&row, outcome_names[outcome]);
	row_add_int64_or_null(&row, revision);
	return row_as_result(&row, fcinfo);
}

Datum paxos_request_id(PG_FUNCTION_ARGS)
{
	client_require_preloaded();
	client_require_database();
	if (PG_NARGS() > 0)
		sql_require_argument(fcinfo, 0, "expires");
	PG_RETURN_TEXT_P(cstring_to_text(request_id_make(PG_NARGS() == 0 || PG_GETARG_BOOL(0))));
}
