/*
 * relay_role.c - keeps the relay role in existence on this node, and tells which roles are relayed.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "commands/user.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "utils/acl.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "physical/guard/login_guard.h"
#include "physical/guard/relay_role.h"
#include "store/shared/settings.h"

/* RELAY_PASSWORD with RELAY_SALT.  One iteration keeps logins cheap, and there is nothing to guess. */
#define VERIFIER                                                                                             \
	"SCRAM-SHA-256$1:" RELAY_SALT_BASE64 "$pW+P98czOVFLkEfbxB4G4BU8dMl1sDbFMDcZTunpMMU="                     \
	":z83zxdGNi7gbgOU8ZsUUG/JHnFj1r9E91lSYOcXjIiM="
#define ATTRIBUTES " NOLOGIN NOSUPERUSER NOCREATEDB NOCREATEROLE NOREPLICATION NOBYPASSRLS"

StaticAssertDecl(sizeof(RELAY_ROLE) == NAMEDATALEN, "every role name must fit in place of the relay role's");

static bool is_intact(Form_pg_authid role)
{
	const char *reason;
	const char *verifier = get_role_password(RELAY_ROLE, &reason);

	return !role->rolcanlogin && !role->rolsuper && !role->rolcreatedb && !role->rolcreaterole &&
		   !role->rolreplication && !role->rolbypassrls && verifier != NULL &&
		   strcmp(verifier, VERIFIER) == 0;
}

void relay_role_maintain(void)
{
	HeapTuple tuple = SearchSysCacheCopy1(AUTHNAME, CStringGetDatum(RELAY_ROLE));
	const char *statement;
	Node *parsed;

	if (HeapTupleIsValid(tuple) && is_intact((Form_pg_authid) GETSTRUCT(tuple)))
		return;
	statement = psprintf("%s ROLE " RELAY_ROLE ATTRIBUTES " PASSWORD '" VERIFIER "' VALID UNTIL 'infinity'",
						 HeapTupleIsValid(tuple) ? "ALTER" : "CREATE");
	PushActiveSnapshot(GetTransactionSnapshot());
	parsed = linitial_node(RawStmt, raw_parser(statement, RAW_PARSE_DEFAULT))->stmt;
	if (HeapTupleIsValid(tuple))
		(void) AlterRole(NULL, castNode(AlterRoleStmt, parsed));
	else
		(void) CreateRole(NULL, castNode(CreateRoleStmt, parsed));
	CommandCounterIncrement();
	PopActiveSnapshot();
}

/* ---------------------------------------------------------------- paxoskv.relay_roles */

/*
 * PostgreSQL caches the memberships of the last role that it was asked about.  Until the database is open, they lack
 * pg_database_owner and are never invalidated, so the session must not inherit them.  Only asking about another role evicts them.
 */
void forget_early_memberships(void)
{
	if (OidIsValid(MyDatabaseId))
		return;
	(void) has_privs_of_role(ROLE_PG_DATABASE_OWNER, ROLE_PG_MONITOR);
	(void) is_member_of_role_nosuper(ROLE_PG_DATABASE_OWNER, ROLE_PG_MONITOR);
}

bool is_in_relay_roles(const char *name)
{
	/* U24: a standby can serve neither writes nor keys, so by default only superusers stay on it. */
	bool is_listed = paxoskv_relay_roles[0] == '\0' ? !superuser_arg(get_role_oid(name, true))
													: role_matches_list(name, paxoskv_relay_roles);

	forget_early_memberships();
	return is_listed;
}
