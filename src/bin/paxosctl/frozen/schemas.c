/*
 * schemas.c - commands about replicated schemas.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "command.h"
#include "memory.h"
#include "output.h"
#include "request.h"
#include "say.h"
#include "schemas.h"

#define POLL_MS 250
/* How long the copies may make no progress, unless --timeout is given.  A node pauses between its requests for a snapshot. */
#define STALL_MS 60000

/* One run of "replicate". */
typedef struct Adoption
{
	struct session *session;
	const struct arguments *arguments;
	const char *names;       /* the arguments, as an SQL array */
	enum exit_status status; /* of the last statement */
} Adoption;

/* ---------------------------------------------------------------- the transaction on the primary */

/* Without a primary, only the first host will do: another one would replicate its own, empty schema. */
bool schemas_pin_primary(struct session *session, const struct arguments *arguments)
{
	const struct statement question = {.query = {.text = "SELECT term IS NULL, primary_id" IS
														 "node_id, primary_id"
														 " FROM @paxos_status()"}};
	struct connection *connection = &session->connection;
	long primary_id = -1;

	for (int i = 0; i < connection->n_nodes; i++)
	{
		PGresult *row;
		bool is_found;

		connection_pin(connection, i);
		row = request(session, arguments, &question, NULL);
		if (row == NULL && interrupt_came())
			break;
		if (row == NULL)
			continue;
		is_found = PQgetvalue(row, 0, 1)[0] == 't' || (i == 0 && PQgetvalue(row, 0, 0)[0] == 't');
		primary_id = atol(PQgetvalue(row, 0, 2));
		PQclear(row);
		if (is_found)
			return true;
	}
	if (primary_id > 0)
		complain(
			"could not find the primary among the given hosts\nHINT:  Add the host of node %ld to --host.",
			primary_id);
	else if (primary_id == 0)
		complain("the cluster has no primary at present\n"
				 "HINT:  If no schema is replicated yet, the first host must be the one that has the data.");
	return false;
}

static PGresult *fetch(Adoption *adoption, struct query query, enum effect effect)
{
	const struct statement statement = {
		.query = query, .effect = effect, .no_limit = true, .in_transaction = true};

	return request(adoption->session, adoption->arguments, &statement, &adoption->status);
}

static bool execute(Adoption *adoption, struct query query, enum effect effect)
{
	PQclear(fetch(adoption, query, effect));
	return adoption->status == EXIT_DONE;
}

/* On a schema that is already replicated, paxos_replicate() only takes the DDL lock, so that no DDL comes between the next two statements. */
static bool begin(Adoption *adoption)
{
	static const char settings[] = "SELECT pg_catalog.set_config('lock_timeout', $1, true),"
								   " pg_catalog.set_config('statement_timeout', '0', true),"
								   " pg_catalog.set_config('idle_in_transaction_session_timeout', '0', true)";
	static const char lock[] =
		"SELECT @paxos_replicate(name, NULL::pg_catalog.text) FROM paxoskv.schemas LIMIT 1";
	char timeout[32];

	snprintf(timeout, sizeof timeout, "%" PRId64, timeout_of(adoption->arguments));
	return execute(adoption, (struct query){.text = "BEGIN ISOLATION LEVEL READ COMMITTED"}, EFFECT_NONE) &&
		   execute(adoption, (struct query){.text = settings, .values = {timeout}, .count = 1},
				   EFFECT_NONE) &&
		   execute(adoption, (struct query){.text = lock}, EFFECT_NONE);
}

/* Has a row for each named schema that is replicated or has objects. */
static const char schemas_to_copy[] =
	"SELECT FROM pg_catalog.pg_namespace AS n JOIN pg_catalog.pg_extension AS x ON x.extname" IS "'paxoskv'"
	" LEFT JOIN paxoskv.schemas AS s ON s.name" IS "n.nspname"
	" WHERE n.nspname" IS "ANY ($1::pg_catalog.name[]) AND (s.name IS NOT NULL OR EXISTS ("
	"  SELECT FROM pg_catalog.pg_depend AS d WHERE d.refclassid" IS "n.tableoid AND d.refobjid" IS "n.oid"
	"  AND NOT d.objid" IS "x.oid AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend AS m"
	"   WHERE m.classid" IS "d.classid AND m.objid" IS "d.objid AND m.refobjid" IS "x.oid)))";

/* Returns false after reporting an error.  Release 0.4.0 would expect a dump, and take an empty one for the schema's definition. */
static bool check_copies(Adoption *adoption, bool *has_copies)
{
	PGresult *schemas =
		fetch(adoption, (struct query){.text = schemas_to_copy, .values = {adoption->names}, .count = 1},
			  EFFECT_NONE);

	*has_copies = PQntuples(schemas) > 0;
	PQclear(schemas);
	if (*has_copies && strcmp(adoption->session->connection.version, "0.4.0") == 0)
	{
		complain("replicating existing objects needs paxoskv 0.5.0 or later on the server\n"
				 "HINT:  Upgrade the server and run ALTER EXTENSION paxoskv UPDATE, or use paxosctl 0.4.0.");
		adoption->status = EXIT_NOT_DONE;
	}
	return adoption->status == EXIT_DONE;
}

/* Returns whether the other nodes may have rows to copy. */
static bool replicate(Adoption *adoption, bool prints_term)
{
	static const char call[] = "SELECT @paxos_replicate($1::pg_catalog.name[], $2) AS term";
	PGresult *term = NULL;
	bool has_copies = false;

	if (begin(adoption) && check_copies(adoption, &has_copies))
		term = fetch(
			adoption,
			(struct query){.text = call, .values = {adoption->names, has_copies ? "" : NULL}, .count = 2},
			EFFECT_NONE);
	if (term == NULL || !execute(adoption, (struct query){.text = "COMMIT"}, EFFECT_ONCE))
		connection_leave(&adoption->session->connection, NULL); /* This rolls back. */
	else if (prints_term)
		print_value(adoption->arguments, &adoption->session->connection, term);
	PQclear(term);
	return has_copies && adoption->status == EXIT_DONE;
}

/* ---------------------------------------------------------------- waiting for the copies */

/* What is known about one of the given hosts. */
typedef struct Copy
{
	long node_id; /* 0 until the host has answered */
	bool is_complete;
	bool is_unreachable;
	int64_t seconds; /* the longest that it has worked on any snapshot; a failing one does not get older */
	char *error;     /* its replay_error */
} Copy;

/* Returns whether the node has made progress. */
static bool poll_copy(const Adoption *adoption, int host, Copy *copy)
{
	static const char text[] =
		"SELECT node_id, replay_error IS NULL AND "
		"pg_catalog.arraycontains(ARRAY(SELECT name FROM paxoskv.schemas), $1::pg_catalog.name[]),"
		" (SELECT pg_catalog.max(EXTRACT(epoch FROM pg_catalog.age(pg_catalog.now(), started_at)))"
		" FROM paxoskv.snapshot_progress WHERE role" IS "'receiving'), replay_error FROM "
		"@paxos_status()";
	const struct statement question = {.query = {.text = text, .values = {adoption->names}, .count = 1}};
	int64_t before = copy->seconds;
	PGresult *row;

	connection_pin(&adoption->session->connection, host);
	row = request(adoption->session, adoption->arguments, &question, NULL);
	copy->is_unreachable = row == NULL;
	if (row == NULL)
		return false;
	copy->node_id = atol(PQgetvalue(row, 0, 0));
	copy->is_complete = PQgetvalue(row, 0, 1)[0] == 't';
	if (atoll(PQgetvalue(row, 0, 2)) > before)
		copy->seconds = atoll(PQgetvalue(row, 0, 2));
	free(copy->error);
	copy->error = copy_text(PQgetvalue(row, 0, 3));
	PQclear(row);
	return copy->is_complete || copy->seconds > before;
}

static void poll_copies(const Adoption *adoption, Copy *copies)
{
	const struct arguments *arguments = adoption->arguments;
	int64_t stall_ms = arguments->option[OPTION_TIMEOUT] != NULL ? timeout_of(arguments) : STALL_MS;
	int64_t until = now_ms() + stall_ms;
	bool is_pending;

	connection_avoid_relay(&adoption->session->connection, true);
	do
	{
		is_pending = false;
		for (int i = 0; i < adoption->session->connection.n_nodes; i++)
		{
			if (copies[i].is_complete || copies[i].is_unreachable)
				continue;
			if (poll_copy(adoption, i, &copies[i]))
				until = now_ms() + stall_ms;
			is_pending |= !copies[i].is_complete && !copies[i].is_unreachable;
		}
	} while (is_pending && now_ms() < until && wait_until(-1, 0, now_ms() + POLL_MS) != WAKE_INTERRUPTED);
}

static void report_copy(long node_id, const Copy *copies, int n_copies)
{
	const Copy *copy = copies;

	while (copy < copies + n_copies && copy->node_id != node_id)
		copy++;
	if (copy == copies + n_copies)
		complain("WARNING:  the existing rows may not be redundant yet: node %ld was not asked, or did not "
				 "answer\n"
				 "HINT:  It has them once its view paxoskv.schemas lists the schemas.",
				 node_id);
	else if (!copy->is_complete)
		complain("WARNING:  the existing rows are not yet redundant on node %ld%s%s\n"
				 "HINT:  It keeps trying to copy them. See \"paxosctl snapshots\" and the server log on that "
				 "node.",
				 node_id, copy->error[0] != '\0' ? "\nDETAIL:  " : "", copy->error);
}

static void wait_for_copies(const Adoption *adoption)
{
	const struct statement question = {
		.query = {.text = "SELECT node_id FROM paxoskv.nodes WHERE NOT self ORDER BY 1"}};
	int n_copies = adoption->session->connection.n_nodes;
	Copy *copies = require_memory(calloc((size_t) n_copies, sizeof(Copy)));
	PGresult *others = request(adoption->session, adoption->arguments, &question, NULL);

	if (others == NULL)
		complain("WARNING:  could not check whether the existing rows are redundant yet");
	else if (PQntuples(others) == 0)
		complain("WARNING:  the existing rows are not yet redundant, because the cluster has no other node\n"
				 "HINT:  Add two nodes with \"paxosctl join\" or \"paxosctl members add\".");
	else
		poll_copies(adoption, copies);
	for (int row = 0; row < PQntuples(others); row++)
		report_copy(atol(PQgetvalue(others, row, 0)), copies, n_copies);
	for (int i = 0; i < n_copies; i++)
		free(copies[i].error);
	free(copies);
	PQclear(others);
}

/* ---------------------------------------------------------------- commands */

/* A text search object has been changed if its row is newer than initdb's last extension, or than its membership in another. */
static const char known_issues[] =
	"WITH s AS (SELECT oid FROM pg_namespace WHERE nspname = ANY ($1::name[])),"
	" c AS (SELECT * FROM pg_class WHERE relnamespace IN (TABLE s) AND NOT relispartition)"
	" SELECT problem, string_agg(DISTINCT name, ', ') FROM ("
	"SELECT 'the values of these columns can mean something else on another node',"
	" format('%s.%I', c.oid::regclass, attname) FROM c JOIN pg_attribute ON attrelid = c.oid"
	" WHERE relkind IN ('r', 'p') AND attnum > 0 AND atttypid = ANY ('{oid,oid[],xid}'::regtype[])"
	" UNION ALL SELECT 'these publications also carry the tables of paxoskv', quote_ident(pubname)"
	" FROM pg_publication WHERE puballtables"
	" UNION ALL SELECT 'no node can copy these views, which refer to themselves', c.oid::regclass::text"
	" FROM c JOIN pg_rewrite AS r ON ev_class = c.oid AND ev_type = '1' JOIN pg_depend ON refobjsubid > 0"
	" AND (classid, objid, refclassid, refobjid) = (r.tableoid, r.oid, 'pg_class'::regclass, c.oid)"
	" UNION ALL SELECT 'no node can copy calls of these functions, which an overload has made ambiguous',"
	" p.oid::regprocedure::text FROM pg_proc AS p JOIN pg_proc AS q USING (proname, pronamespace)"
	" WHERE pronamespace IN (TABLE s) AND q.pronargs - p.pronargs BETWEEN 1 AND q.pronargdefaults"
	" AND (q.proargtypes::oid[])[:p.pronargs - 1] = (p.proargtypes::oid[])[:]"
	" AND EXISTS (SELECT FROM pg_depend WHERE (refclassid, refobjid) = (p.tableoid, p.oid))"
	" UNION ALL SELECT 'no node can copy these event triggers, which no superuser owns', quote_ident(evtname)"
	" FROM pg_event_trigger JOIN pg_roles AS r ON r.oid = evtowner WHERE NOT rolsuper"
	" UNION ALL SELECT 'other nodes will lack the changes to these text search objects', name FROM ("
	"SELECT xmin, 'pg_ts_config'::regclass, mapcfg, mapcfg::regconfig::text FROM pg_ts_config_map UNION ALL"
	" SELECT xmin, tableoid, oid, oid::regdictionary::text FROM pg_ts_dict) AS t (version, catalog, id, name)"
	" WHERE version::text::bigint > (SELECT xmin FROM pg_extension WHERE extname = 'plpgsql' AND id < 16384"
	" UNION ALL SELECT xmin FROM pg_depend WHERE (classid, objid, deptype) = (catalog, id, 'e')"
	")::text::bigint) AS issues (problem, name) GROUP BY 1 ORDER BY 1";

void schemas_warn(struct session *session, const struct arguments *arguments, const char *names)
{
	const struct statement question = {.query = {known_issues, {names}, 1}, .keeps_interrupt = true};
	struct connection connection =
		connection_duplicate(&session->connection, "-c search_path=pg_catalog,pg_temp");
	PGresult *rows = ask_silently(&connection, &question, timeout_of(arguments));

	for (int i = 0; i < PQntuples(rows); i++)
		complain("WARNING:  %s: %s\nHINT:  See \"Known issues\" in the manual.", PQgetvalue(rows, i, 0),
				 PQgetvalue(rows, i, 1));
	PQclear(rows);
	connection_leave(&connection, NULL);
}

enum exit_status schemas_replicate(struct session *session, const struct arguments *arguments,
								   const char *names)
{
	Adoption adoption = {.session = session, .arguments = arguments, .names = names};

	(void) replicate(&adoption, false);
	return adoption.status;
}

enum exit_status schemas_replicate_named(struct session *session, const struct arguments *arguments)
{
	char *names = array_of(arguments->words, arguments->count);
	Adoption adoption = {.session = session, .arguments = arguments, .names = names, .status = EXIT_NOT_DONE};

	if (arguments->count == 0)
		complain("usage: paxosctl replicate SCHEMA... | --role ROLE [SCHEMA...]");
	else if (schemas_pin_primary(session, arguments))
	{
		schemas_warn(session, arguments, names);
		if (replicate(&adoption, true))
			wait_for_copies(&adoption);
	}
	connection_pin(&session->connection, -1);
	free(names);
	return adoption.status;
}

enum exit_status run_stop_replicating(struct session *session, const struct arguments *arguments)
{
	static const char text[] = "SELECT @paxos_stop_replicating($1::pg_catalog.name) AS term"
							   " FROM pg_catalog.set_config('lock_timeout', $2, true)";
	const char *schema = arguments->count > 0 ? arguments->words[0] : NULL;
	char timeout[32];
	const struct statement stop = {
		.query = {text, {schema, timeout}, 2}, .effect = EFFECT_ONCE, .no_limit = true};

	if ((schema != NULL) == (arguments->option[OPTION_ALL] != NULL))
	{
		complain("usage: paxosctl stop-replicating SCHEMA | --all");
		return EXIT_NOT_DONE;
	}
	snprintf(timeout, sizeof timeout, "%" PRId64, timeout_of(arguments));
	return request_value(session, arguments, &stop);
}
