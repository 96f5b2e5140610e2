/*
 * prober.c - a short-lived worker that logs in at each other voter as a relay would, and publishes what has failed (M34).
 *
 * Otherwise a missing line in pg_hba.conf or a closed port would show only after a failover.  Physical mode has a worker of its own for
 * that, which needs no database (physical/login_prober.c), and shares the receiving side.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/procarray.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "store/client/command.h"
#include "store/client/members.h"
#include "store/client/request.h"
#include "serving/relay/dial.h"
#include "serving/relay/prober.h"
#include "serving/guard/relay_role.h"
#include "serving/term/report.h"
#include "serving/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

#define ATTEMPTS 2
#define RETRY_US 500000
#define ATTEMPT_MIN_MS 1000
/* A test makes at most this many further logins, however many databases there are. */
#define OTHER_DATABASES_MAX 8
#define LIBRARIES "session_preload_libraries="

/* ---------------------------------------------------------------- being probed */

static bool is_probed = false;

/* The body has the null-terminated names of the databases that the other node should test too. */
pg_noreturn static void confirm_login(const List *databases)
{
	StringInfo body = makeStringInfo();

	for (int i = 0; i < Min(list_length(databases), OTHER_DATABASES_MAX); i++)
		appendStringInfo(body, "%s%c", (char *) list_nth(databases, i), 0);
	(void) pq_putmessage(RELAY_MESSAGE, body->data, body->len);
	(void) pq_flush();
	proc_exit(0);
}

/* PostgreSQL exempts superusers from this check. */
static void check_connection_limit(void)
{
	HeapTuple tuple = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(MyDatabaseId));
	int limit = HeapTupleIsValid(tuple) ? ((Form_pg_database) GETSTRUCT(tuple))->datconnlimit : -1;

	if (limit >= 0 && CountDBConnections(MyDatabaseId) > limit)
		ereport(FATAL, (errcode(ERRCODE_TOO_MANY_CONNECTIONS),
						errmsg("too many connections for database \"%s\"", paxoskv_database),
						errhint("Close idle sessions, or increase the database's CONNECTION LIMIT.")));
}

/* Identifies the rules of pg_hba.conf that apply without and with TLS, because the relay tries both.  Leaves this connection's in the port. */
static void append_rules(StringInfo needs, Port *port, char *database)
{
	const HbaLine *rules[2];

	port->database_name = database;
	for (int i = 0; i < (int) lengthof(rules); i++)
	{
		port->ssl_in_use = i == 0 ? !MyProcPort->ssl_in_use : MyProcPort->ssl_in_use;
		hba_getauthmethod(port);
		rules[i] = port->hba->auth_method != uaImplicitReject ? port->hba : NULL;
	}
	appendStringInfo(needs, "%p %p", (const void *) rules[0], (const void *) rules[1]);
}

static void append_libraries(StringInfo needs, Oid database)
{
	Relation catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple tuple;
	bool is_null = true;
	Datum array = 0;
	Datum *settings;
	int n = 0;

	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ, database);
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ, InvalidOid);
	scan = systable_beginscan(catalog, DbRoleSettingDatidRolidIndexId, true, NULL, lengthof(keys), keys);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
		array = heap_getattr(tuple, Anum_pg_db_role_setting_setconfig, RelationGetDescr(catalog), &is_null);
	if (!is_null)
		deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &settings, NULL, &n);
	for (int i = 0; i < n; i++)
		if (strncmp(TextDatumGetCString(settings[i]), LIBRARIES, strlen(LIBRARIES)) == 0)
			appendStringInfo(needs, " %s", TextDatumGetCString(settings[i]));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* Describes what a login to that database needs from this machine: its rules, its locale, and its libraries. */
static String *identify_needs(Port *port, HeapTuple tuple)
{
	static const AttrNumber locales[] = {Anum_pg_database_datcollate, Anum_pg_database_datctype};
	Form_pg_database row = (Form_pg_database) GETSTRUCT(tuple);
	StringInfo needs = makeStringInfo();
	bool is_null;

	append_rules(needs, port, pstrdup(NameStr(row->datname)));
	for (size_t i = 0; i < lengthof(locales); i++)
		appendStringInfo(needs, " %s",
						 TextDatumGetCString(SysCacheGetAttr(DATABASEOID, tuple, locales[i], &is_null)));
	append_libraries(needs, row->oid);
	return makeString(needs->data);
}

/* U34: returns one database for each set of needs that this login has not tested.  Those whose rule has other demands come first. */
static List *find_other_databases(void)
{
	Relation catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	Port port = *MyProcPort;
	List *databases = NIL;
	List *seen;

	port.user_name = pstrdup(RELAY_ROLE);
	seen =
		list_make1(identify_needs(&port, SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(MyDatabaseId))));
	for (HeapTuple tuple; HeapTupleIsValid(tuple = systable_getnext(scan));)
	{
		Form_pg_database row = (Form_pg_database) GETSTRUCT(tuple);
		char *name = pstrdup(NameStr(row->datname));
		String *needs;

		/* A limit below -1 marks a database whose removal was interrupted. */
		if (!row->datallowconn || row->datistemplate || row->datconnlimit < -1 ||
			list_member(seen, needs = identify_needs(&port, tuple)))
			continue;
		seen = lappend(seen, needs);
		if (port.hba->auth_method == MyProcPort->hba->auth_method && port.hba->clientcert == clientCertOff)
			databases = lappend(databases, name);
		else
			databases = lcons(name, databases);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return databases;
}

void prober_finish_login(void)
{
	if (!is_probed)
		return;
	if (paxoskv_physical)
		confirm_login(am_walsender ? NIL : find_other_databases());
	check_connection_limit();
	confirm_login(NIL);
}

/* A probe that hung on a locked catalog would keep its connection slot, and its silence could cause a failover. */
void prober_admit_peer(void)
{
	SetConfigOption("lock_timeout", psprintf("%d", ATTEMPT_MIN_MS / 2), PGC_USERSET, PGC_S_OVERRIDE);
	is_probed = true;
}

void prober_note_client(const Port *port)
{
	if (paxoskv_physical && port->raddr.addr.ss_family != AF_UNIX)
		pg_atomic_write_u64(&paxos_shared->state.vitals.connected_ms, clock_ms());
}

/*
 * Opening the database and loading libraries can fail too.  The relay role may not log in, and an application's role may have no
 * connection to spare, so the probe goes on as the bootstrap superuser, without any option that the other node has sent.
 */
void prober_admit(Port *port)
{
	HeapTuple tuple = SearchSysCacheCopy1(AUTHOID, ObjectIdGetDatum(BOOTSTRAP_SUPERUSERID));
	Form_pg_authid role = HeapTupleIsValid(tuple) ? (Form_pg_authid) GETSTRUCT(tuple) : NULL;

	if (role == NULL || !role->rolcanlogin)
		confirm_login(NIL);
	prober_admit_peer();
	port->cmdline_options = NULL;
	port->guc_options = NIL;
	strlcpy(port->user_name, NameStr(role->rolname), sizeof(RELAY_ROLE));
}

/* ---------------------------------------------------------------- probing */

/* Returns a TermView for each node that could become the primary, and that understands a probe. */
static List *find_targets(void)
{
	MembersView *members = palloc(sizeof(MembersView));
	List *targets = NIL;

	client_copy_members(members);
	for (uint32 i = 0; i < members->config.n_members && paxoskv_relay_roles[0] != '\0'; i++)
	{
		uint32 node_id = members->config.members[i].node_id;
		const char *address = term_node_fact(node_id, NODE_ADDRESS);
		NodeReport report;
		TermView *target;

		/* A node that has just joined may have published its report before its address. */
		if (address == NULL || node_id == (uint32) paxoskv_node_id || members->config.members[i].learner ||
			!members->servers[i].live || !node_report_read(node_id, &report) ||
			report.fitness == UNFIT_STOPPING)
			continue;
		target = palloc0(sizeof(TermView));
		target->primary_id = node_id;
		strlcpy(target->address, address, sizeof(target->address));
		targets = lappend(targets, target);
	}
	return targets;
}

/* Returns NULL if the login works, or if the node has gone down meanwhile. */
static RelayProblem *probe(const TermView *target, uint64 term)
{
	static const Claim claim = {.term = PROBE_TERM, .role = "", .password_hash = "", .authn_id = ""};
	RelayProblem *problem = palloc(sizeof(RelayProblem));
	Link link = {.term = term};

	for (int i = 0; i < ATTEMPTS && link.hint == NULL; i++)
	{
		pg_usleep(i > 0 ? RETRY_US : 0);
		link.deadline = clock_ms() + (uint64) Max(paxoskv_primary_timeout, ATTEMPT_MIN_MS);
		if (dial_primary(&link, target, &claim) || !term_node_is_live(target->primary_id))
		{
			link_close(&link);
			return NULL;
		}
	}
	*problem = (RelayProblem){target->primary_id, link.hint == NULL, link.failure, link.hint};
	if (link.hint == NULL)
		problem->hint = psprintf("Check that node %u accepts connections at %s: see its listen_addresses, "
								 "paxoskv.sql_address and firewall.",
								 target->primary_id, target->address);
	return problem;
}

/* A problem is repeated in each term, because only then does it count against that term's primary. */
static void publish(const List *problems, uint64 term)
{
	const char *text = relay_problems_text(problems);
	struct operation put = term_put(psprintf(PRIMARY_KEY_RELAY "%d", paxoskv_node_id), text);
	uint64 deadline = request_deadline();
	const CommandWatch watch = {.keep_waiting = request_is_in_time, .argument = &deadline};
	uint64 revision;
	const char *published = relay_problems_text(relay_problems_read((uint32) paxoskv_node_id, &revision));

	if (strcmp(text, published) != 0 || revision == 0 || (problems != NIL && revision < term))
		(void) command_submit_watched(&put, 1, "", &watch, &revision);
}

void paxoskv_prober_main(Datum arg)
{
	uint64 term = pg_atomic_read_u64(&primary_board->term);
	List *problems = NIL;
	List *targets;
	ListCell *cell;

	worker_start(NULL);
	if (!primary_worker_attach(RELAY_PROBER))
		return;
	worker_begin_transaction("testing the relay");
	MemoryContextSwitchTo(TopMemoryContext);
	targets = find_targets();
	worker_end_transaction();
	foreach (cell, targets)
	{
		RelayProblem *problem = probe(lfirst(cell), term);

		if (problem != NULL)
			problems = lappend(problems, problem);
	}
	if (pg_atomic_read_u64(&primary_board->term) != term ||
		pg_atomic_read_u32(&paxos_shared->admission) != ADMIT)
		return;
	worker_begin_transaction("testing the relay");
	publish(problems, term);
	worker_end_transaction();
}
