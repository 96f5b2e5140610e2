/*
 * lockout.c - tests whether a version's rules would lock out a node or an administrator, or could never match.
 *
 * PostgreSQL parses the rules, but matches them only in a process that is authenticating a client.  So this file does the matching.  It
 * cannot know what a client would answer, and objects only if a login that may work now would certainly fail.
 */
#include "postgres.h"

#include <netdb.h>
#include <pwd.h>
#include <unistd.h>

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "common/ip.h"
#include "libpq/crypt.h"
#include "libpq/hba.h"
#include "libpq/ifaddr.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "regex/regex.h"
#include "storage/fd.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "base/host_port.h"
#include "base/role_names.h"
#include "base/shared_files.h"
#include "pg_compat.h"
#include "store/catalog/predefined_roles.h"
#include "store/catalog/system_catalogs.h"
#include "store/client/members.h"
#include "store/configuration/document.h"
#include "store/shared/settings.h"

typedef struct Login
{
	const char *role;
	const char *database;
	const struct sockaddr_storage *address; /* NULL for a Unix-domain socket */
	const char *system_user;                /* NULL if it is unknown */
	bool needs_tls;
	bool uses_tls;
} Login;

typedef struct Files
{
	List *rules; /* of HbaLine */
	List *maps;  /* of IdentLine */
} Files;

typedef struct Change
{
	Files before;
	Files after;
} Change;

/* ---------------------------------------------------------------- matching */

static bool is_keyword(const AuthToken *token, const char *keyword)
{
	return !token->quoted && strcmp(token->string, keyword) == 0;
}

static bool is_member(const Login *login, const char *group)
{
	return is_member_of_role_nosuper(get_role_oid(login->role, true), get_role_oid(group, true));
}

static bool match_pattern(const char *pattern, const char *name)
{
	return RE_compile_and_execute(cstring_to_text(pattern), (char *) name, (int) strlen(name), REG_ADVANCED,
								  C_COLLATION_OID, 0, NULL);
}

static bool match_token(const AuthToken *token, const Login *login, bool is_database)
{
	const char *name = is_database ? login->database : login->role;

	if (is_keyword(token, "all"))
		return true;
	if (COMPAT_RULES_HAVE_PATTERNS && token->string[0] == '/')
		return match_pattern(token->string + 1, name);
	if (!is_database && !token->quoted && token->string[0] == '+')
		return is_member(login, token->string + 1);
	if (is_database && is_keyword(token, "sameuser"))
		return strcmp(name, login->role) == 0;
	if (is_database && (is_keyword(token, "samerole") || is_keyword(token, "samegroup")))
		return is_member(login, name);
	return strcmp(token->string, name) == 0;
}

static bool match_tokens(const List *tokens, const Login *login, bool is_database)
{
	ListCell *cell;

	foreach (cell, tokens)
		if (match_token(lfirst(cell), login, is_database))
			return true;
	return false;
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

/* A name that begins with a dot stands for a whole domain. */
static bool has_host_name(const struct sockaddr_storage *address, const char *wanted)
{
	char name[NI_MAXHOST];

	if (pg_getnameinfo_all(address, sizeof(*address), name, sizeof(name), NULL, 0, NI_NAMEREQD) != 0 ||
		strlen(name) < strlen(wanted))
		return false;
	return pg_strcasecmp(name + (wanted[0] == '.' ? strlen(name) - strlen(wanted) : 0), wanted) == 0;
}

static bool match_client(const HbaLine *rule, const Login *login)
{
	InterfaceSearch search = {login->address, rule->ip_cmp_method == ipCmpSameHost, false};

	if (rule->conntype == ctLocal || login->address == NULL)
		return rule->conntype == ctLocal && login->address == NULL;
	if (rule->conntype == ctHostGSS || rule->conntype == (login->uses_tls ? ctHostNoSSL : ctHostSSL))
		return false;
	if (rule->ip_cmp_method == ipCmpAll)
		return true;
	if (rule->ip_cmp_method != ipCmpMask)
		return pg_foreach_ifaddr(search_interface, &search) >= 0 && search.is_found;
	return rule->hostname != NULL ? has_host_name(login->address, rule->hostname)
								  : is_in_network(login->address, &rule->addr, &rule->mask);
}

/* ---------------------------------------------------------------- one login */

/* A line's role may be made from the client's name. */
static bool has_mapping(const List *maps, const HbaLine *rule, const Login *login)
{
	const char *user = rule->auth_method == uaPeer ? login->system_user : NULL;
	ListCell *cell;

	foreach (cell, maps)
	{
		const IdentLine *line = lfirst(cell);
		const AuthToken *role = compat_ident_role(line);
		const char *mapped = compat_ident_system_user(line);

		if (strcmp(line->usermap, rule->usermap) == 0 &&
			(user == NULL ||
			 (mapped[0] == '/' ? match_pattern(mapped + 1, user) : strcmp(mapped, user) == 0)) &&
			(strstr(role->string, "\\1") != NULL || match_token(role, login, false)))
			return true;
	}
	return false;
}

/* The nodes and paxosctl can give only a password for paxoskv's own roles. */
static bool may_admit(const HbaLine *rule, const List *maps, const Login *login)
{
	bool has_only_password = strcmp(login->role, RELAY_ROLE) == 0 || strcmp(login->role, DBA_ROLE) == 0;
	const char *reason;
	const char *verifier = get_role_password(login->role, &reason);

	if (rule->auth_method == uaReject || (has_only_password && rule->clientcert != clientCertOff))
		return false;
	if (rule->auth_method == uaSCRAM)
		return verifier != NULL && get_password_type(verifier) == PASSWORD_TYPE_SCRAM_SHA_256;
	if (rule->auth_method == uaMD5 || rule->auth_method == uaPassword)
		return verifier != NULL;
	if (rule->auth_method == uaTrust || has_only_password)
		return rule->auth_method == uaTrust;
	if (rule->usermap != NULL && rule->usermap[0] != '\0')
		return has_mapping(maps, rule, login);
	return rule->auth_method != uaPeer || getpwnam(login->role) != NULL;
}

static const HbaLine *find_rule(const List *rules, const Login *login)
{
	ListCell *cell;

	foreach (cell, rules)
	{
		const HbaLine *rule = lfirst(cell);

		if (match_tokens(rule->databases, login, true) && match_tokens(rule->roles, login, false) &&
			match_client(rule, login))
			return rule;
	}
	return NULL;
}

/* Clients try both with and without TLS, so the rules may begin to demand it. */
static bool may_work(const Files *files, Login login)
{
	for (int uses_tls = login.needs_tls; uses_tls <= EnableSSL; uses_tls++)
	{
		const HbaLine *rule;

		login.uses_tls = uses_tls;
		if ((rule = find_rule(files->rules, &login)) != NULL && may_admit(rule, files->maps, &login))
			return true;
	}
	return false;
}

static void check_login(const Change *change, Login login, const char *origin)
{
	if (may_work(&change->before, login) && !may_work(&change->after, login))
		ereport(ERROR, (errmsg("the rules would lock out %s, connecting to database \"%s\" from %s" FORCEABLE,
							   strcmp(login.role, RELAY_ROLE) == 0 ? "the nodes' relay role"
																   : psprintf("role \"%s\"", login.role),
							   login.database, origin)));
}

/* ---------------------------------------------------------------- rules that can never match */

static bool covers_tokens(const List *wide, const List *narrow)
{
	int n_covered = 0;

	for (int i = 0; i < list_length(narrow); i++)
	{
		const AuthToken *token = list_nth(narrow, i);
		bool is_covered = false;

		for (int k = 0; k < list_length(wide); k++)
		{
			const AuthToken *other = list_nth(wide, k);

			is_covered |= (is_keyword(other, "all") && !is_keyword(token, "replication")) ||
						  (other->quoted == token->quoted && strcmp(other->string, token->string) == 0);
		}
		n_covered += is_covered;
	}
	return n_covered == list_length(narrow);
}

/* Whether each login that matches the narrow rule certainly matches the wide one too. */
static bool covers(const HbaLine *wide, const HbaLine *narrow)
{
	bool are_networks = wide->ip_cmp_method == ipCmpMask && narrow->ip_cmp_method == ipCmpMask &&
						wide->hostname == NULL && narrow->hostname == NULL;

	return (wide->conntype == narrow->conntype ||
			(wide->conntype == ctHost && narrow->conntype != ctLocal)) &&
		   covers_tokens(wide->databases, narrow->databases) && covers_tokens(wide->roles, narrow->roles) &&
		   (wide->conntype == ctLocal || wide->ip_cmp_method == ipCmpAll ||
			(are_networks && is_in_network(&narrow->addr, &wide->addr, &wide->mask) &&
			 is_in_network(&narrow->mask, &wide->mask, &wide->mask)));
}

/* Monitors can read a message, and a rule's options can have a password. */
static char *describe_rule(const char *line)
{
	int length = (int) strcspn(line, "#=");

	while (length > 0 && isspace((unsigned char) line[length - 1]))
		length--;
	return pnstrdup(line, length);
}

/* Compares the options as text, so that it needs no list of them. */
static bool authenticate_alike(const HbaLine *a, const HbaLine *b)
{
	return a->auth_method == b->auth_method &&
		   strcmp(a->rawline + strcspn(a->rawline, "="), b->rawline + strcspn(b->rawline, "=")) == 0;
}

/* Only a new rule counts.  A node's own rule may precede it on purpose, and one that authenticates alike does what it was meant to. */
static void check_effect(const Change *change, const HbaLine *rule)
{
	ListCell *cell;

	foreach (cell, change->before.rules)
		if (strcmp(((HbaLine *) lfirst(cell))->rawline, rule->rawline) == 0)
			return;
	if (rule->conntype == ctHostSSL && !EnableSSL)
		ereport(ERROR, (errmsg("the rule \"%s\" would have no effect, because ssl is off" FORCEABLE,
							   describe_rule(rule->rawline))));
	for (cell = list_head(change->after.rules); lfirst(cell) != rule; cell = lnext(change->after.rules, cell))
	{
		const HbaLine *earlier = lfirst(cell);

		if (!covers(earlier, rule))
			continue;
		if (strstr(earlier->rawline, SHARED_RULE_MARK) != NULL && !authenticate_alike(earlier, rule))
			ereport(
				ERROR,
				(errmsg(
					"the rule \"%s\" would have no effect, unless its position is before \"%s\"" FORCEABLE,
					describe_rule(rule->rawline), describe_rule(earlier->rawline))));
		return;
	}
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

/* Returns the valid lines of pg_hba.conf or pg_ident.conf, and describes the first other one in *error. */
static List *parse_file(const char *path, bool has_maps, const char **error)
{
	FILE *file = compat_open_auth_file(path);
	List *lines = NIL;
	List *parsed = NIL;
	ListCell *cell;

	if (file == NULL)
	{
		*error = psprintf("could not open file \"%s\": %m", path);
		return NIL;
	}
	compat_tokenize_auth_file(path, file, &lines);
	foreach (cell, lines)
	{
		TokenizedAuthLine *line = lfirst(cell);
		void *entry = line->err_msg != NULL ? NULL
					  : has_maps            ? (void *) parse_ident_line(line, DEBUG3)
											: parse_hba_line(line, DEBUG3);

		/* After a colon, the message may quote a part of a password. */
		if (entry == NULL && line->err_msg != NULL && strchr(line->raw_line, '=') != NULL)
			line->err_msg = pnstrdup(line->err_msg, strcspn(line->err_msg, ":"));
		if (entry != NULL)
			parsed = lappend(parsed, entry);
		else if (*error == NULL)
			*error = psprintf("invalid rule: %s, in \"%s\"", line->err_msg, describe_rule(line->raw_line));
	}
	compat_free_auth_file(file);
	return parsed;
}

static Files parse_files(const char *rules_path, const char *maps_path)
{
	const char *ignored = NULL;

	return (Files){parse_file(rules_path, false, &ignored), parse_file(maps_path, true, &ignored)};
}

/* Other shards choose their roles and addresses themselves, so those are taken from their open connections. */
static void check_other_shards(const Change *change)
{
	static const char text[] = "SELECT DISTINCT concat(host(client_addr), ' ', usename) FROM pg_stat_activity"
							   " WHERE client_port IS NOT NULL AND usename IS NOT NULL";
	Oid shard_role = get_role_oid(SHARD_ROLE, true);
	ListCell *cell;

	foreach (cell, catalog_query(text, NULL))
	{
		char *role = strchr(lfirst(cell), ' ');

		*role++ = '\0';
		if (OidIsValid(shard_role) && is_member_of_role_nosuper(get_role_oid(role, true), shard_role))
			check_from(change, (Login){role, .database = paxoskv_database}, lfirst(cell));
	}
}

void lockout_check_syntax(const char *rules_path, const char *maps_path)
{
	const char *error = NULL;

	if (parse_file(rules_path, false, &error) == NIL && error == NULL)
		error = "pg_hba.conf would have no rules";
	if (maps_path != NULL)
		(void) parse_file(maps_path, true, &error);
	if (error != NULL)
		ereport(ERROR, (errmsg_internal("%s", error)));
}

void lockout_check_rules(const char *rules_path, const char *maps_path, const Document *document)
{
	Change change = {parse_files(HbaFileName, IdentFileName),
					 parse_files(rules_path, maps_path != NULL ? maps_path : IdentFileName)};
	bool relay_needs_tls = paxoskv_settings_require_tls();
	MembersView *members = palloc(sizeof(MembersView));
	const List *databases = list_relayed_databases();
	const struct passwd *owner = getpwuid(geteuid());
	const char *system_user = owner != NULL ? pstrdup(owner->pw_name) : NULL;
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
	/* Under sudo, paxosctl logs in as the server's user.  With --dbname, it needs no other database than this one. */
	check_from(&change,
			   (Login){GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false), paxoskv_database,
					   .system_user = system_user},
			   "");
	foreach (cell, change.after.rules)
		check_effect(&change, lfirst(cell));
}
