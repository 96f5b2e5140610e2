/*
 * gate.c - answers with 57P03 wherever this node's verdict on a login could be out of date.
 *
 * Drivers try their next host after that error, but not after "password authentication failed".  libpq does so only before
 * AuthenticationOk, so that message is held back until the session has been routed.
 */
#include "postgres.h"

#include <openssl/sha.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "common/string.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/proc.h"
#include "storage/sinvaladt.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "physical/node_file.h"
#include "physical/receiver.h"
#include "store/client/replies.h"
#include "store/client/request.h"
#include "physical/relay/gate.h"
#include "physical/guard/relay_role.h"
#include "physical/term/term.h"
#include "store/shared/clock.h"
#include "store/shared/settings.h"

/* A node that is further behind sends the client on, which is faster than waiting. */
#define CATCH_UP_MS 1000
#define MAY_BE_OUTDATED "The login has failed, but this node may not have the current roles and passwords."

static const char *password_hash = "";

/* ---------------------------------------------------------------- roles */

/* Returns "" if the role has no valid password. */
char *hash_password(const char *role)
{
	const char *reason;
	const char *verifier = get_role_password(role, &reason);
	uint8 hash[SHA256_DIGEST_LENGTH];
	char *text = palloc0(2 * sizeof(hash) + 1);

	if (verifier == NULL)
		return text;
	if (SHA256((const uint8 *) verifier, strlen(verifier), hash) == NULL)
		elog(FATAL, "could not compute a hash");
	(void) hex_encode((const char *) hash, sizeof(hash), text);
	return text;
}

bool is_password_method(int method)
{
	return method == uaPassword || method == uaMD5 || method == uaSCRAM;
}

/*
 * Looks the client's database up before it is open.  The system cache would fetch a long list of privileges from the TOAST table, which is
 * fatal until then, so *is_inline tells whether they can be read.
 */
static Oid find_database_early(bool *is_inline)
{
	Relation catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	Oid database = InvalidOid;
	HeapTuple tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_database row = (Form_pg_database) GETSTRUCT(tuple);

		if (strcmp(NameStr(row->datname), MyProcPort->database_name) != 0)
			continue;
		database = row->oid;
		*is_inline = !HeapTupleHasExternal(tuple);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return database;
}

/* True if it is too early to tell.  PostgreSQL checks the privilege itself when it opens the database. */
static bool may_connect(Oid role)
{
	bool is_inline = true;
	Oid database = OidIsValid(MyDatabaseId) ? MyDatabaseId : find_database_early(&is_inline);
	AclResult result;

	/* U21: a standby may not have replayed CREATE DATABASE yet. */
	if (!OidIsValid(database))
		return false;
	if (!is_inline)
		return true;
	result = compat_database_aclcheck(database, role, ACL_CONNECT);
	forget_early_memberships();
	return result == ACLCHECK_OK;
}

/* This uses only shared catalogs, so it works before the database is opened. */
static bool may_log_in(const char *name)
{
	HeapTuple tuple = SearchSysCacheCopy1(AUTHNAME, CStringGetDatum(name));
	Form_pg_authid role = HeapTupleIsValid(tuple) ? (Form_pg_authid) GETSTRUCT(tuple) : NULL;

	return role != NULL && role->rolcanlogin && may_connect(role->oid);
}

/* ---------------------------------------------------------------- waiting (U4) */

/*
 * Replay waits for a virtual transaction whose snapshot or lock it has seen, and an election cancels all of them.  The login's transaction
 * cannot be committed yet, because PostgreSQL still uses its memory.  Its lock on the database has served its purpose.
 */
void gate_begin_wait(void)
{
	InvalidateCatalogSnapshot();
	if (!RecoveryInProgress() || IsNormalProcessingMode())
		return;
	MyProc->xmin = InvalidTransactionId;
	compat_local_transaction_id(MyProc) = InvalidLocalTransactionId;
	LockReleaseAll(DEFAULT_LOCKMETHOD, false);
}

void gate_end_wait(void)
{
	LocalTransactionId next;

	if (!IsTransactionState() || LocalTransactionIdIsValid(compat_local_transaction_id(MyProc)))
		return;
	next = GetNextLocalTransactionId();
	VirtualXactLockTableInsert(compat_own_virtual_transaction(next));
	compat_local_transaction_id(MyProc) = next;
	AcceptInvalidationMessages();
}

/* ---------------------------------------------------------------- what this node knows */

/* Whether the node belongs to a cluster, or is meant to join one. */
static bool has_cluster(void)
{
	Admission admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);

	return paxos_shared->member || paxoskv_join[0] != '\0' ||
		   (admission != ADMIT && admission != ADMIT_STARTING && admission != ADMIT_UNFORMED);
}

/* The store of a node that has just been promoted is still starting. */
bool gate_is_cut_off(void)
{
	Admission admission = (Admission) pg_atomic_read_u32(&paxos_shared->admission);

	return admission != ADMIT && (admission != ADMIT_STARTING || RecoveryInProgress());
}

/* A server that waits for its peers may be the empty replacement of a member. */
static bool may_have_cluster(void)
{
	return has_cluster() || strchr(paxoskv_peers, ',') != NULL;
}

static bool has_current_roles(void)
{
	bool has_caught_up;

	if (primary_active_term() != 0 || !may_have_cluster())
		return true;
	gate_begin_wait();
	has_caught_up = receiver_catch_up(clock_ms() + (uint64) Max(CATCH_UP_MS, paxoskv_election_timeout));
	gate_end_wait();
	return has_caught_up;
}

/* U24: apply does not wait for the standbys, so a new primary's tables can lack writes of keys that the session has already seen. */
void gate_await_keys(void)
{
	uint64 slot = pg_atomic_read_u64(&paxos_shared->chosen_slot);

	if (strcmp(MyProcPort->database_name, paxoskv_database) == 0 &&
		!client_try_await_applied(slot, request_deadline()))
		ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN),
						errmsg("terminating connection because the new primary has not applied the log"),
						errdetail("The session could miss keys that it has already seen."),
						errhint("Reconnect to any node, and see paxos_health().")));
}

/* ---------------------------------------------------------------- refusing */

void gate_refuse(const char *detail)
{
	ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
					errmsg("node %d cannot accept a login of role \"%s\" now", paxoskv_node_id,
						   MyProcPort->user_name),
					errdetail_internal("%s", detail),
					errhint("Connect to another node. To administer this one, connect as a local superuser "
							"with the option paxoskv.relay=off.")));
}

/* U15, U48: the empty database has none of the cluster's roles, and a client tries its next host only after 57P03. */
void gate_refuse_without_data(const Port *port)
{
	if (port->raddr.addr.ss_family == AF_UNIX || strcmp(port->user_name, RELAY_ROLE) == 0)
		return;
	if (paxoskv_witness)
		gate_refuse("It is a witness, which has no data.");
	if (node_file->is_disowned)
		gate_refuse("It has discarded its data, and has yet to clone the primary.");
}

static bool sends_client_on(char type, const char *body)
{
	return type == REPLY_ERROR && strcmp(reply_field(body, PG_DIAG_SQLSTATE), "57P03") == 0;
}

/*
 * The only authentication message that can follow the hook is AuthenticationOk.  Notices, such as one about the database's collation
 * version, must not overtake it.
 */
static bool hold_back_authentication(char type, const char *body, size_t length)
{
	static const char authentication_ok[4] = {0};
	static bool is_held = false;
	static List *notices = NIL;
	ListCell *cell;

	if (type == 'R')
	{
		is_held = true;
		return false;
	}
	/* An immediate shutdown sends its warning from a signal handler, even in a critical section. */
	if (is_held && type == 'N' && strcmp(reply_field(body, PG_DIAG_SOURCE_FUNCTION), "quickdie") == 0)
		return false;
	if (is_held && type == 'N')
	{
		MemoryContext context = MemoryContextSwitchTo(TopMemoryContext);

		notices = lappend(notices, makeStringInfo());
		appendBinaryStringInfo(llast(notices), body, (int) length);
		MemoryContextSwitchTo(context);
		return false;
	}
	replies_set_gate(NULL);
	if (!is_held || sends_client_on(type, body))
		return true;
	replies_send('R', authentication_ok, sizeof(authentication_ok));
	foreach (cell, notices)
	{
		const StringInfoData *notice = lfirst(cell);

		replies_send('N', notice->data, (size_t) notice->len);
	}
	return true;
}

/* PostgreSQL has already used the roles by now, so a node that catches up with DDL only at this point was too late. */
static bool was_rejected_by_current_roles(const Port *port)
{
	const char *verifier = hash_password(port->user_name);

	return get_role_oid(port->user_name, true) == BOOTSTRAP_SUPERUSERID ||
		   (has_current_roles() && strcmp(verifier, hash_password(port->user_name)) == 0);
}

static bool is_rejected_by_hba(const Port *port)
{
	return port->hba != NULL &&
		   (port->hba->auth_method == uaReject || port->hba->auth_method == uaImplicitReject);
}

/* The parsed lines are private to the server.  Whatever refers to another file may name a group there. */
static bool hba_may_name_groups(void)
{
	FILE *file = AllocateFile(HbaFileName, "r");
	StringInfo line = makeStringInfo();
	bool is_found = false;

	if (file == NULL)
		return true;
	while (!is_found && pg_get_line_buf(file, line))
	{
		char *first = strpbrk(line->data, "#\"");

		/* After a quote, "#" may be part of a name. */
		if (first != NULL && *first == '#')
			*first = '\0';
		is_found = strpbrk(line->data, "+@") != NULL || strstr(line->data, "samerole") != NULL ||
				   strstr(line->data, "samegroup") != NULL || strstr(line->data, "include") != NULL;
	}
	(void) FreeFile(file);
	return is_found;
}

/* With sslmode=prefer or allow, libpq retries this node with other encryption after 28000, but not after 57P03. */
static bool is_rejected_with_any_encryption(const Port *port)
{
	Port other = *port;

	other.gss = NULL;
	for (int uses_tls = 0; uses_tls <= 1; uses_tls++)
	{
		other.ssl_in_use = uses_tls;
		hba_getauthmethod(&other);
		if (!is_rejected_by_hba(&other))
			return false;
	}
	return true;
}

/* A line of pg_hba.conf can name a group, and PostgreSQL rejects the others without calling the authentication hook. */
void gate_correct_rejection(const Port *port, ErrorData *error)
{
	if (!is_rejected_by_hba(port) || !hba_may_name_groups() || !is_rejected_with_any_encryption(port) ||
		was_rejected_by_current_roles(port))
		return;
	error->sqlerrcode = ERRCODE_CANNOT_CONNECT_NOW;
	error->detail = pstrdup(MAY_BE_OUTDATED);
}

void gate_begin(const Port *port, bool is_authenticated)
{
	if (is_authenticated && is_password_method(port->hba->auth_method))
		password_hash = MemoryContextStrdup(TopMemoryContext, hash_password(port->user_name));
	replies_set_gate(hold_back_authentication);
	if (is_authenticated ? may_log_in(port->user_name) || has_current_roles()
						 : !is_password_method(port->hba->auth_method) || was_rejected_by_current_roles(port))
		return;
	/* Tools that detect password guessing look for PostgreSQL's own message. */
	if (!is_authenticated)
		ereport(LOG_SERVER_ONLY, (errcode(ERRCODE_INVALID_PASSWORD),
								  errmsg("password authentication failed for user \"%s\"", port->user_name)));
	gate_refuse(MAY_BE_OUTDATED);
}

const char *gate_password_hash(void)
{
	return password_hash;
}

void gate_recheck_role(void)
{
	const char *role = MyProcPort->user_name;

	AcceptInvalidationMessages();
	if (!may_log_in(role) || (password_hash[0] != '\0' && strcmp(password_hash, hash_password(role)) != 0))
		gate_refuse("The role has just been changed.");
}

/* ---------------------------------------------------------------- logins that are used later (M38) */

/* PostgreSQL reads this only during the login. */
static bool was_superuser = false;

void gate_note_role(const Port *port)
{
	was_superuser = superuser_arg(get_role_oid(port->user_name, true));
}

bool gate_login_is_current(void)
{
	MemoryContext context = CurrentMemoryContext;
	const char *name = MyProcPort->user_name;
	Oid role = GetAuthenticatedUserId();
	bool is_current;

	StartTransactionCommand();
	is_current = get_role_oid(name, true) == role && superuser_arg(role) == was_superuser &&
				 get_database_oid(MyProcPort->database_name, true) == MyDatabaseId && may_log_in(name) &&
				 is_in_relay_roles(name);
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	return is_current;
}
