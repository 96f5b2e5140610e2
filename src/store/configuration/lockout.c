/*
 * lockout.c - tests whether a version's rules would lock out a node or an administrator.
 *
 * PostgreSQL parses the rules, but matches them only in a process that is authenticating a client.  So this file does the matching.  If a
 * rule depends on a host name or a regular expression, it assumes the worst: that the old rules admit the login, and the new ones do not.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "common/ip.h"
#include "executor/spi.h"
#include "libpq/crypt.h"
#include "libpq/hba.h"
#include "libpq/ifaddr.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "base/host_port.h"
#include "base/role_names.h"
#include "pg_compat.h"
#include "store/catalog/predefined_roles.h"
#include "store/client/members.h"
#include "store/configuration/document.h"
#include "store/shared/settings.h"

/* Several conditions together are as certain as the least certain one. */
typedef enum Match
{
	MATCH_NO,
	MATCH_MAYBE,
	MATCH_YES
} Match;

typedef struct Login
{
	const char *role;
	const char *database;
	const struct sockaddr_storage *address; /* NULL for a Unix-domain socket */
	bool needs_tls;
	bool uses_tls;
} Login;

typedef struct Change
{
	List *before; /* of HbaLine */
	List *after;
} Change;

/* ---------------------------------------------------------------- matching */

static Match match_if(bool condition)
{
	return condition ? MATCH_YES : MATCH_NO;
}

static Match match_token(const AuthToken *token, const Login *login, bool is_database)
{
	const char *keyword = token->quoted ? "" : token->string;

	if (strcmp(keyword, "all") == 0)
		return MATCH_YES;
	if (token->string[0] == '/')
		return MATCH_MAYBE;
	if (!is_database && keyword[0] == '+')
		return match_if(
			is_member_of_role_nosuper(get_role_oid(login->role, true), get_role_oid(keyword + 1, true)));
	if (is_database && strcmp(keyword, "sameuser") == 0)
		return match_if(strcmp(login->database, login->role) == 0);
	if (is_database && (strcmp(keyword, "samerole") == 0 || strcmp(keyword, "samegroup") == 0))
		return MATCH_MAYBE;
	return match_if(strcmp(token->string, is_database ? login->database : login->role) == 0);
}

static Match match_tokens(const List *tokens, const Login *login, bool is_database)
{
	Match best = MATCH_NO;
	ListCell *cell;

	foreach (cell, tokens)
		best = Max(best, match_token(lfirst(cell), login, is_database));
	return best;
}

static bool is_in_network(const struct sockaddr_storage *address, const void *network, const void *mask)
{
	return address->ss_family == ((const struct sockaddr *) network)->sa_family &&
		   pg_range_sockaddr(address, network, mask);
}

typedef struct InterfaceSearch
{
	const struct sockaddr_storage *address;
	bool is_same_host;
	bool is_found;
} InterfaceSearch;

static void search_interface(struct sockaddr *network, struct sockaddr *mask, void *argument)
{
	InterfaceSearch *search = argument;
	struct sockaddr_storage all_ones;

	(void) pg_sockaddr_cidr_mask(&all_ones, NULL, network->sa_family);
	search->is_found |=
		is_in_network(search->address, network, search->is_same_host ? (void *) &all_ones : mask);
}

static Match match_client(const HbaLine *rule, const Login *login)
{
	InterfaceSearch search = {login->address, rule->ip_cmp_method == ipCmpSameHost, false};

	if (rule->conntype == ctLocal || login->address == NULL)
		return match_if(rule->conntype == ctLocal && login->address == NULL);
	if (rule->conntype == ctHostGSS || rule->conntype == (login->uses_tls ? ctHostNoSSL : ctHostSSL))
		return MATCH_NO;
	if (rule->ip_cmp_method == ipCmpAll)
		return MATCH_YES;
	if (rule->ip_cmp_method != ipCmpMask)
		return match_if(pg_foreach_ifaddr(search_interface, &search) >= 0 && search.is_found);
	return rule->hostname != NULL ? MATCH_MAYBE
								  : match_if(is_in_network(login->address, &rule->addr, &rule->mask));
}

static Match match_rule(const HbaLine *rule, const Login *login)
{
	Match database = match_tokens(rule->databases, login, true);
	Match role = match_tokens(rule->roles, login, false);
	Match client = database != MATCH_NO && role != MATCH_NO ? match_client(rule, login) : MATCH_NO;

	return Min(client, Min(database, role));
}

/* ---------------------------------------------------------------- one login */

/* Whether the rule asks for no more than a password that the role has. */
static bool admits_by_password(const HbaLine *rule, const Login *login)
{
	const char *reason;
	const char *verifier = get_role_password(login->role, &reason);

	if (rule->clientcert != clientCertOff)
		return false;
	if (rule->auth_method == uaSCRAM)
		return verifier != NULL && get_password_type(verifier) == PASSWORD_TYPE_SCRAM_SHA_256;
	return rule->auth_method == uaTrust ||
		   (verifier != NULL && (rule->auth_method == uaMD5 || rule->auth_method == uaPassword));
}

static bool has_same_method(const HbaLine *a, const HbaLine *b)
{
	return a->auth_method == b->auth_method && a->clientcert == b->clientcert &&
		   strcmp(a->usermap != NULL ? a->usermap : "", b->usermap != NULL ? b->usermap : "") == 0;
}

/* Returns NULL if the login certainly fails.  The nodes can only give a password. */
static const HbaLine *find_admitting_rule(const List *rules, const Login *login)
{
	ListCell *cell;

	foreach (cell, rules)
	{
		const HbaLine *rule = lfirst(cell);
		Match match = match_rule(rule, login);

		if (match != MATCH_NO && (strcmp(login->role, RELAY_ROLE) == 0 ? admits_by_password(rule, login)
																	   : rule->auth_method != uaReject))
			return rule;
		if (match == MATCH_YES)
			break;
	}
	return NULL;
}

static bool has_rule(const List *rules, const HbaLine *rule)
{
	ListCell *cell;

	foreach (cell, rules)
		if (strcmp(((HbaLine *) lfirst(cell))->rawline, rule->rawline) == 0)
			return true;
	return false;
}

/* A client that has needed no password so far may know none, even if its role has one. */
static bool works_as_well(const HbaLine *rule, const HbaLine *old, const Login *login)
{
	bool knows_password = strcmp(login->role, RELAY_ROLE) == 0 || old->auth_method == uaSCRAM ||
						  old->auth_method == uaMD5 || old->auth_method == uaPassword;

	return has_same_method(rule, old) ||
		   ((knows_password || rule->auth_method == uaTrust) && admits_by_password(rule, login));
}

/* Whether the login still works, which "old" has admitted so far. */
static bool stays_admitted(const Change *change, const Login *login, const HbaLine *old)
{
	ListCell *cell;

	foreach (cell, change->after)
	{
		const HbaLine *rule = lfirst(cell);
		Match match = match_rule(rule, login);
		bool admits = match != MATCH_NO && works_as_well(rule, old, login);

		if (match == MATCH_YES || (match == MATCH_MAYBE && strcmp(rule->rawline, old->rawline) == 0))
			return admits;
		if (match == MATCH_MAYBE && !admits && !has_rule(change->before, rule))
			break;
	}
	return false;
}

/* Clients try both with and without TLS, so the rules may begin to demand it. */
static void check_login(const Change *change, Login login, const char *origin)
{
	const HbaLine *old = NULL;

	for (int uses_tls = login.needs_tls; old == NULL && uses_tls <= EnableSSL; uses_tls++)
	{
		login.uses_tls = uses_tls;
		old = find_admitting_rule(change->before, &login);
	}
	for (int uses_tls = login.needs_tls; old != NULL && uses_tls <= EnableSSL; uses_tls++)
	{
		login.uses_tls = uses_tls;
		if (stays_admitted(change, &login, old))
			return;
	}
	if (old != NULL)
		ereport(ERROR, (errmsg("the rules would lock out %s, connecting to database \"%s\" from %s",
							   strcmp(login.role, RELAY_ROLE) == 0 ? "the nodes' relay role"
																   : psprintf("role \"%s\"", login.role),
							   login.database, origin)));
}

/* ---------------------------------------------------------------- all logins */

/* An empty host stands for a Unix-domain socket.  A member whose name cannot be resolved cannot connect from there either. */
static void check_from(const Change *change, Login login, const char *host)
{
	struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
	struct addrinfo *addresses = NULL;

	if (!OidIsValid(get_role_oid(login.role, true)))
		return;
	if (host[0] == '\0')
		check_login(change, login, "a Unix-domain socket");
	else if (pg_getaddrinfo_all(host, NULL, &hints, &addresses) != 0)
		return;
	for (const struct addrinfo *address = addresses; address != NULL; address = address->ai_next)
	{
		login.address = (const struct sockaddr_storage *) address->ai_addr;
		check_login(change, login, host);
	}
	pg_freeaddrinfo_all(hints.ai_family, addresses);
}

/* Returns the databases in which the nodes log in at each other. */
static List *list_relayed_databases(void)
{
	Relation catalog = table_open(DatabaseRelationId, AccessShareLock);
	TableScanDesc scan = table_beginscan_catalog(catalog, 0, NULL);
	List *names = NIL;

	for (HeapTuple tuple; HeapTupleIsValid(tuple = heap_getnext(scan, ForwardScanDirection));)
	{
		Form_pg_database database = (Form_pg_database) GETSTRUCT(tuple);

		if (paxoskv_physical ? database->datallowconn
							 : database->oid == MyDatabaseId && paxoskv_relay_roles[0] != '\0')
			names = lappend(names, pstrdup(NameStr(database->datname)));
	}
	table_endscan(scan);
	table_close(catalog, AccessShareLock);
	return names;
}

/* Returns NIL after an error in the file, unless that is to be raised. */
static List *parse_rules(const char *path, bool raises_errors)
{
	FILE *file = compat_open_auth_file(path);
	List *lines = NIL;
	List *rules = NIL;
	const char *error = NULL;
	ListCell *cell;

	if (file == NULL)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not open file \"%s\": %m", path)));
	compat_tokenize_auth_file(path, file, &lines);
	foreach (cell, lines)
	{
		TokenizedAuthLine *line = lfirst(cell);
		HbaLine *rule = line->err_msg == NULL ? parse_hba_line(line, DEBUG3) : NULL;

		/* Monitors can read the message, and a rule's options can have a password. */
		if (rule == NULL && error == NULL)
			error = psprintf("%s, in \"%.*s\"", line->err_msg, (int) strcspn(line->raw_line, "#="),
							 line->raw_line);
		rules = lappend(rules, rule);
	}
	compat_free_auth_file(file);
	if (error != NULL && raises_errors)
		ereport(ERROR, (errmsg("invalid rule: %s", error)));
	return error == NULL ? rules : NIL;
}

/* Other shards choose their roles and addresses themselves, so those are taken from their open connections. */
static void check_other_shards(const Change *change)
{
	static const char text[] = "SELECT DISTINCT usename, pg_catalog.concat(pg_catalog.host(client_addr)) "
							   "FROM pg_catalog.pg_stat_activity"
							   " WHERE client_port IS NOT NULL AND usename IS NOT NULL";
	Oid shard_role = get_role_oid(SHARD_ROLE, true);

	SPI_connect();
	if (SPI_execute(text, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read pg_stat_activity");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		const char *role = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);

		if (OidIsValid(shard_role) && is_member_of_role_nosuper(get_role_oid(role, true), shard_role))
			check_from(change, (Login){role, .database = paxoskv_database},
					   SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2));
	}
	SPI_finish();
}

void lockout_check_present_rules(void)
{
	(void) parse_rules(HbaFileName, true);
}

void lockout_check_rules(const char *path, const Document *document)
{
	Change change = {parse_rules(HbaFileName, false), parse_rules(path, true)};
	bool relay_needs_tls = paxoskv_settings_require_tls();
	MembersView *members = palloc(sizeof(MembersView));
	const List *databases = list_relayed_databases();
	ListCell *cell;

	client_copy_members(members);
	for (uint32 i = 0; i < members->config.n_members; i++)
	{
		struct host_port address = host_port_parse(members->config.members[i].address);
		const char *host = pnstrdup(address.host, address.host_length);

		if (host[0] == '\0')
			continue;
		foreach (cell, databases)
			check_from(&change, (Login){RELAY_ROLE, lfirst(cell), .needs_tls = relay_needs_tls}, host);
		check_from(&change, (Login){DBA_ROLE, paxoskv_database, .needs_tls = true}, host);
	}
	check_other_shards(&change);
	check_from(&change, (Login){document->role, .database = paxoskv_database}, document->client);
	check_from(&change,
			   (Login){GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false), .database = paxoskv_database}, "");
}
