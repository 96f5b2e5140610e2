/*
 * define.c - paxos_define(): definitions in schema "replicated", the same on all nodes.
 *
 * A definition is first run here and rolled back: what PostgreSQL refuses, or what nodes would not do alike (W11, W12), is
 * refused before any node has heard of it.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "client/members.h"
#include "shared/settings.h"
#include "shared/shmem.h"
#include "sql/arguments.h"
#include "sql/tables/change.h"
#include "sql/tables/define.h"
#include "sql/tables/locks.h"
#include "sql/tables/same_everywhere.h"
#include "tables/definition.h"
#include "tables/errors.h"
#include "tables/replicated.h"
#include "tables/table_state.h"

PG_FUNCTION_INFO_V1(paxos_define);

/* ---------------------------------------------------------------- whether all nodes can */

/* The first definition waits for all nodes to know what it is, and each for them to run the same major version (X7). */
static void check_nodes(void)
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
	if (!OidIsValid(replicated_schema()))
		ereport(
			ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this database has no schema \"%s\" of paxoskv", REPLICATED_SCHEMA),
			 errhint(
				 "ALTER EXTENSION paxoskv UPDATE makes it; a schema of that name that is yours has to get "
				 "another name first.")));
}

/* ---------------------------------------------------------------- trying it */

static pg_noinline void run_and_check(const char *sql)
{
	struct state_hash hash = {0, 0};
	int settings = definition_pin_settings();
	const Node *statement = same_everywhere_parse(sql);

	replicated_unpin_settings(settings);
	replicated_limit_stack(); /* until the subtransaction ends */
	PushActiveSnapshot(GetTransactionSnapshot());
	definition_run(sql, 1, &hash);
	CommandCounterIncrement();
	PopActiveSnapshot();
	/* one that sees what the definition has made, and those before it */
	PushActiveSnapshot(GetLatestSnapshot());
	same_everywhere_check(statement);
	PopActiveSnapshot();
}

/* Runs it in a subtransaction and takes it back, with its locks.  Returns its error; NULL: none. */
static ErrorData *try_here(const char *sql, bool *changes)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		run_and_check(sql);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	/* A row of a catalog that is written takes one. */
	*changes = TransactionIdIsValid(GetCurrentTransactionIdIfAny());
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	/* PostgreSQL keeps a sequence that was looked at locked until the transaction ends, and apply needs it. */
	locks_release(replicated_relations(RELKIND_SEQUENCE), RowExclusiveLock);
	return error;
}

/* Whether a word begins there, behind another character, that PostgreSQL reads as a time by its clock. */
static bool is_clock_word(const char *at)
{
	static const char *const words[] = {"now", "today", "tomorrow", "yesterday"};
	size_t length = 0;

	if (isalpha((unsigned char) at[-1]))
		return false;
	while (isalpha((unsigned char) at[length]))
		length++;
	for (int i = 0; i < (int) lengthof(words); i++)
		if (strlen(words[i]) == length && pg_strncasecmp(at, words[i], length) == 0)
			return at[length] != '(';
	return false;
}

/*
 * The parser makes a constant of 'now', on each node another one, and leaves no trace of the word.  Whether such a word is read as
 * a time shows when it is misspelled.
 */
static void check_clock_words(const char *sql)
{
	for (const char *at = strpbrk(sql, "'$"); at != NULL && *++at != '\0';)
	{
		ErrorData *error;
		char *misspelled;
		bool changes;

		if (!is_clock_word(at))
			continue;
		misspelled = pstrdup(sql);
		misspelled[at - sql] = 'q';
		error = try_here(misspelled, &changes);
		if (error != NULL && table_error_judge(error->sqlerrcode) == TABLE_ERROR_PASSES)
			ReThrowError(error);
		if (error != NULL && error->sqlerrcode == ERRCODE_INVALID_DATETIME_FORMAT)
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
							errmsg("a definition cannot have 'now' or 'today' as a time"),
							errdetail("Each node would read it by its own clock; the same holds for "
									  "'tomorrow' and 'yesterday'."),
							errhint("Write the time, or use now() or current_date.")));
		pfree(misspelled);
	}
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

static uint64 submit(struct operation check, TextArgument sql, TextArgument request_id)
{
	char digest[STATEMENT_DIGEST_BYTES];
	struct operation operations[3] = {
		check,
		{.kind = OPERATION_DEFINE, .value_kind = VALUE_SQL, .value = sql.data, .value_length = sql.length},
		statement_of(sql, digest)};
	ClientResult result = sql_submit_operations(operations, request_id.length > 0 ? 3 : 2, request_id);

	if (!result.succeeded)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
						errmsg("the definition did not take effect, because of another one or of new rows"),
						errdetail("Nothing was changed."), errhint("Try again.")));
	return result.revision;
}

/* Returns the revision; 0: it would change nothing, and is to be left out then. */
static uint64 define(TextArgument sql, TextArgument request_id, bool only_if_it_changes)
{
	const char *text = pnstrdup(sql.data, sql.length);
	char bytes[PRECONDITION_SLOT_BYTES];
	struct operation check;
	ErrorData *error;
	uint64 revision;
	bool changes;

	check_caller();
	client_wait_for_read(READ_LINEARIZABLE);
	check_nodes();
	if (find_revision(sql, request_id, &revision))
		return revision;
	/* Before it is tried: behind a definition that comes meanwhile it could fail on all nodes, and stop them. */
	check = change_check_definition(bytes);
	error = try_here(text, &changes);
	/* It may have met what its own first call has made. */
	if (error != NULL && find_revision(sql, request_id, &revision))
		return revision;
	if (error != NULL)
		ReThrowError(error);
	if (only_if_it_changes && !changes)
		return 0;
	check_clock_words(text);
	return submit(check, sql, request_id);
}

void define_on_all(const char *sql)
{
	(void) define((TextArgument){.data = sql, .length = (uint32) strlen(sql)}, (TextArgument){0}, true);
}

Datum paxos_define(PG_FUNCTION_ARGS)
{
	TextArgument sql;

	sql_check_may_write("paxos_define()");
	sql = sql_text_argument(fcinfo, 0, "sql");
	PG_RETURN_INT64((int64) define(sql, sql_request_id_argument(fcinfo, 1), false));
}
