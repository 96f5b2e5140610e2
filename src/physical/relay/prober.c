/*
 * prober.c - the receiving side of a test login between two nodes (M34, U34).
 *
 * The other node's worker is physical/login_prober.c.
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
#include "utils/syscache.h"

#include "physical/link/dial.h"
#include "physical/relay/prober.h"
#include "physical/guard/relay_role.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* A test makes at most this many further logins, however many databases there are. */
#define OTHER_DATABASES_MAX 8
#define LIBRARIES "session_preload_libraries="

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
	if (is_probed)
		confirm_login(am_walsender ? NIL : find_other_databases());
}

/* A probe that hung on a locked catalog would keep its connection slot, and its silence could cause a failover. */
void prober_admit_peer(void)
{
	SetConfigOption("lock_timeout", psprintf("%d", PROBE_MIN_MS / 2), PGC_USERSET, PGC_S_OVERRIDE);
	is_probed = true;
}

void prober_note_client(const Port *port)
{
	if (port->raddr.addr.ss_family != AF_UNIX)
		pg_atomic_write_u64(&paxos_shared->state.vitals.connected_ms, clock_ms());
}
