/*
 * paxoskv_login_guard.c - refuses logins to a copy of a replicated database that paxoskv does not keep current.
 *
 * The table engines of 0.7.0 named this library in the database's local_preload_libraries, so PostgreSQL loads it at the end of each
 * login even if paxoskv is not preloaded or its extension has been dropped.  The update of the extension to 0.8.0 removes that setting.
 * Until then, every login would fail without this library.
 */
#include "postgres.h"

#include <sys/socket.h>
#include <unistd.h>

#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "pg_compat.h"
#include "store/client/port.h"
#include "physical/guard/login_guard.h"

PG_MODULE_MAGIC;

extern PGDLLEXPORT void _PG_init(void);

/*
 * libpq tries its next host after 57P03 only if the error precedes AuthenticationOk.  That message is still in the server's private send
 * buffer, which we can only empty by flushing it to another socket.
 */
static void withdraw_authentication(void)
{
	Port *client = MyProcPort;
	Port sink = {0};
	int sockets[2];

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, sockets) != 0)
		return;
	sink.sock = sockets[0];
	HOLD_INTERRUPTS();
	MyProcPort = &sink;
	(void) pq_flush();
	MyProcPort = client;
	RESUME_INTERRUPTS();
	close(sockets[0]);
	close(sockets[1]);
}

/*
 * A superuser may be an application, if it comes over the network or paxoskv would have relayed its session.  Without the library, its settings
 * remain as placeholders.  The bootstrap superuser can always use the Unix socket.
 */
static bool is_administrator(Oid role)
{
	const char *relay_roles = GetConfigOption("paxoskv.relay_roles", true, false);
	const char *relay = GetConfigOption("paxoskv.relay", true, false);
	bool wants_relay;

	if (!superuser_arg(role))
		return false;
	if (relay != NULL && parse_bool(relay, &wants_relay) && !wants_relay)
		return true;
	return MyProcPort->raddr.addr.ss_family == AF_UNIX &&
		   (role == BOOTSTRAP_SUPERUSERID || relay_roles == NULL ||
			!role_matches_list(MyProcPort->user_name, relay_roles));
}

/* A physical standby follows its node without paxoskv, so it stays open until it is promoted. */
void _PG_init(void)
{
	const GuardedNode *node = *find_rendezvous_variable(LOGIN_GUARD);
	bool is_admitted;

	if (MyProcPort == NULL || !IsInitProcessingMode() || IsBinaryUpgrade || RecoveryInProgress() ||
		(node != NULL && node->replicates_this_database()))
		return;
	is_admitted = is_administrator(GetAuthenticatedUserId());
	if (!is_admitted)
		withdraw_authentication();
	ereport(
		is_admitted ? WARNING : FATAL,
		(errcode(is_admitted ? ERRCODE_WARNING : ERRCODE_CANNOT_CONNECT_NOW),
		 errmsg("database \"%s\" is closed to applications because this server no longer replicates it",
				MyProcPort->database_name),
		 node == NULL
			 ? errdetail("Library paxoskv is not in shared_preload_libraries.")
			 : errdetail("Extension paxoskv was dropped, or paxoskv.database names another database."),
		 errhint("Connect to another node. To use this copy apart from its cluster, a superuser can connect "
				 "with the option paxoskv.relay=off and run ALTER DATABASE %s RESET local_preload_libraries.",
				 quote_identifier(MyProcPort->database_name))));
}
