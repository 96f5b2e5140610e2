/*
 * relay_role.c - keeps the relay role in existence on this node.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "executor/spi.h"
#include "libpq/crypt.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "primary/relay_role.h"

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

	if (HeapTupleIsValid(tuple) && is_intact((Form_pg_authid) GETSTRUCT(tuple)))
		return;
	statement = psprintf("%s ROLE " RELAY_ROLE ATTRIBUTES " PASSWORD '" VERIFIER "' VALID UNTIL 'infinity'",
						 HeapTupleIsValid(tuple) ? "ALTER" : "CREATE");
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	if (SPI_execute(statement, false, 0) != SPI_OK_UTILITY)
		elog(ERROR, "could not set up the relay role");
	SPI_finish();
	PopActiveSnapshot();
}
