/*
 * paxoskv_login_guard.c - refuses logins to a copy of a replicated database that paxoskv does not keep current.
 *
 * The database names this library in local_preload_libraries (see primary/guard_setting.c), so PostgreSQL loads it at the end of each
 * login even if paxoskv is not preloaded or its extension has been dropped.
 */
#include "postgres.h"

#include <sys/socket.h>
#include <unistd.h>

#include "access/xlog.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "pg_compat.h"
#include "client/port.h"
#include "plugin/login_guard.h"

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

/* A physical standby follows its node without paxoskv, so it stays open until it is promoted. */
void _PG_init(void)
{
	const GuardedNode *node = *find_rendezvous_variable(LOGIN_GUARD);
	bool is_superuser;

	if (MyProcPort == NULL || !IsInitProcessingMode() || IsBinaryUpgrade || RecoveryInProgress() ||
		(node != NULL && node->replicates_this_database()))
		return;
	is_superuser = superuser_arg(GetAuthenticatedUserId());
	if (!is_superuser)
		withdraw_authentication();
	ereport(is_superuser ? WARNING : FATAL,
			(errcode(is_superuser ? ERRCODE_WARNING : ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("database \"%s\" is closed to applications because this server no longer replicates it",
					MyProcPort->database_name),
			 node == NULL
				 ? errdetail("Library paxoskv is not in shared_preload_libraries.")
				 : errdetail("Extension paxoskv was dropped, or paxoskv.database names another database."),
			 errhint("Connect to another node. To use this copy apart from its cluster, a superuser can run "
					 "ALTER DATABASE %s RESET local_preload_libraries.",
					 quote_identifier(MyProcPort->database_name))));
}
