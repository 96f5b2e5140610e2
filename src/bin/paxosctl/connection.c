/*
 * connection.c - see connection.h.
 */
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <pwd.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/host_port.h"
#include "connection.h"
#include "memory.h"
#include "password.h"
#include "query.h"
#include "say.h"
#include "terminal.h"
#include "wait.h"

/* Where several nodes are named, a dead one must not hold up for minutes. */
#define CONNECT_MS_OF_SEVERAL 3000

/* Only PostgreSQL 17 and later accept these options. */
#define WITHOUT_TIMEOUT SESSION_OPTIONS " -c transaction_timeout=0"
#define WITHOUT_LOGIN_TRIGGERS WITHOUT_TIMEOUT " -c event_triggers=off"

/* The user "postgres", if root runs this program without choosing a role, as with sudo.  Otherwise it is 0. */
static uid_t stand_in_uid;

/* ---------------------------------------------------------------- settings */

/* The strings stay the caller's, and have to live as long as the program.  NULL: no such setting. */
static void set(struct settings *settings, const char *keyword, const char *value)
{
	int i = 0;

	while (i < settings->count && strcmp(settings->keyword[i], keyword) != 0)
		i++;
	if (i == MAX_SETTINGS)
		return;
	if (i == settings->count)
		settings->count++;
	settings->keyword[i] = keyword;
	settings->value[i] = value;
}

static const char *setting(const struct settings *settings, const char *keyword)
{
	for (int i = 0; i < settings->count; i++)
	{
		if (strcmp(settings->keyword[i], keyword) == 0)
			return settings->value[i];
	}
	return NULL;
}

const char *connection_setting(const struct connection *connection, const char *keyword)
{
	return setting(&connection->settings, keyword);
}

void connection_set(struct connection *connection, const char *keyword, const char *value)
{
	set(&connection->settings, keyword, value);
}

static bool is_connection_string(const char *text)
{
	return strchr(text, '=') != NULL || strncmp(text, "postgresql://", 13) == 0 ||
		   strncmp(text, "postgres://", 11) == 0;
}

/* -d has a name or, as with psql, a connection string, whose settings count more than the other options. */
static bool add_dbname(struct settings *settings, const char *text)
{
	PQconninfoOption *parsed;
	char *error = NULL;

	if (!is_connection_string(text))
	{
		set(settings, "dbname", text);
		return true;
	}
	parsed = PQconninfoParse(text, &error);
	if (parsed == NULL)
	{
		complain("invalid connection string in --dbname: %s", error != NULL ? error : "out of memory");
		PQfreemem(error);
		return false;
	}
	for (PQconninfoOption *option = parsed; option->keyword != NULL; option++)
	{
		if (option->val != NULL)
			set(settings, copy_text(option->keyword), copy_text(option->val));
	}
	PQconninfoFree(parsed);
	return true;
}

/*
 * What libpq would take where nothing is given: of the environment, or of a service file.  libpq reads that when it
 * connects, but which nodes there are has to be known before.
 */
static void add_defaults(struct settings *settings)
{
	static const char *const wanted[] = {"host",   "hostaddr",        "port",
										 "dbname", "connect_timeout", "client_encoding"};
	const char *service = setting(settings, "service");
	PQconninfoOption *defaults;

	if (service != NULL)
		setenv("PGSERVICE", service, true);
	defaults = PQconndefaults();
	for (PQconninfoOption *option = defaults; option != NULL && option->keyword != NULL; option++)
	{
		for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++)
		{
			if (strcmp(option->keyword, wanted[i]) == 0 && option->val != NULL &&
				setting(settings, option->keyword) == NULL)
				set(settings, wanted[i], copy_text(option->val));
		}
	}
	PQconninfoFree(defaults);
	/* the store's database unless it was changed; the terminal's encoding, as psql has it */
	if (setting(settings, "dbname") == NULL)
		set(settings, "dbname", "postgres");
	if (setting(settings, "client_encoding") == NULL)
		set(settings, "client_encoding", "auto");
	set(settings, "fallback_application_name", "paxosctl");
}

/* ---------------------------------------------------------------- nodes */

static struct texts split_list(const char *list)
{
	struct texts parts = {0};

	while (list != NULL)
	{
		const char *comma = strchr(list, ',');
		size_t length = comma != NULL ? (size_t) (comma - list) : strlen(list);

		while (length > 0 && *list == ' ')
			list++, length--;
		while (length > 0 && list[length - 1] == ' ')
			length--;
		texts_add(&parts, copy_bytes(list, length));
		list = comma != NULL ? comma + 1 : NULL;
	}
	return parts;
}

/* Accepts HOST:PORT and [IPV6][:PORT] where libpq takes only a host.  Socket directories and bare IPv6 addresses stay as they are. */
static void split_port(struct node *node)
{
	struct host_port address = host_port_parse(node->host != NULL ? node->host : "");

	if (address.kind == HOST_DIRECTORY ||
		(address.kind == HOST_INVALID && (address.host_length > 0 || address.port == NULL)))
		return;
	node->host = copy_bytes(address.host, address.host_length);
	if (address.port != NULL)
		node->port = copy_text(address.port);
}

static char *part_of(const struct texts *parts, int i)
{
	char *part = parts->count == 0 ? NULL : parts->item[parts->count == 1 ? 0 : i];

	return part != NULL && part[0] != '\0' ? part : NULL;
}

/* The lists are as libpq has them: as many of each, or one port for all. */
static bool list_nodes(struct connection *connection)
{
	const struct settings *settings = &connection->settings;
	struct texts hosts = split_list(setting(settings, "host"));
	struct texts addresses = split_list(setting(settings, "hostaddr"));
	struct texts ports = split_list(setting(settings, "port"));
	int n = hosts.count > addresses.count ? hosts.count : addresses.count;

	n = n > 0 ? n : 1;
	if ((hosts.count > 0 && addresses.count > 0 && hosts.count != addresses.count) ||
		(ports.count > 1 && ports.count != n))
	{
		complain("could not match %d ports and %d addresses to %d hosts", ports.count, addresses.count,
				 hosts.count);
		return false;
	}
	connection->nodes = resize(NULL, (size_t) n * sizeof *connection->nodes);
	connection->n_nodes = n;
	for (int i = 0; i < n; i++)
	{
		struct node *node = &connection->nodes[i];

		*node = (struct node){
			.host = part_of(&hosts, i), .hostaddr = part_of(&addresses, i), .port = part_of(&ports, i)};
		split_port(node);
	}
	return true; /* the strings are the nodes' now, as long as the program runs */
}

bool connection_prepare(struct connection *connection, const struct arguments *arguments)
{
	static const struct
	{
		enum option_id option;
		const char *keyword;
	} given[] = {{OPTION_HOST, "host"}, {OPTION_PORT, "port"}, {OPTION_USERNAME, "user"}};
	struct settings *settings = &connection->settings;
	const struct passwd *stand_in;
	const char *timeout;

	*connection = (struct connection){0};
	for (size_t i = 0; i < sizeof given / sizeof given[0]; i++)
	{
		if (arguments->option[given[i].option] != NULL)
			set(settings, given[i].keyword, arguments->option[given[i].option]);
	}
	if (arguments->option[OPTION_DBNAME] != NULL && !add_dbname(settings, arguments->option[OPTION_DBNAME]))
		return false;
	add_defaults(settings);
	if (!list_nodes(connection))
		return false;
	if (geteuid() == 0 && setting(settings, "user") == NULL && getenv("PGUSER") == NULL &&
		getenv("PGSERVICE") == NULL && (stand_in = getpwnam("postgres")) != NULL)
		stand_in_uid = stand_in->pw_uid;
	timeout = setting(settings, "connect_timeout");
	if (timeout != NULL && atoi(timeout) > 0)
		connection->connect_ms = (int64_t) atoi(timeout) * 1000;
	else
		connection->connect_ms = connection->n_nodes > 1 && timeout == NULL ? CONNECT_MS_OF_SEVERAL : NEVER;
	connection->ask_password = arguments->option[OPTION_NO_PASSWORD] == NULL;
	if (arguments->option[OPTION_PASSWORD] != NULL)
		set(settings, "password", password_read());
	return true;
}

/* ---------------------------------------------------------------- a server */

void describe_node(const struct node *node, char *text, size_t size)
{
	const char *host = node->host != NULL       ? node->host
					   : node->hostaddr != NULL ? node->hostaddr
												: "the local server";

	snprintf(text, size, node->port != NULL ? "%s:%s" : "%s", host, node->port);
}

const char *connection_probe(const char *host, const char *port)
{
	const struct timeval timeout = {.tv_sec = 3};
	struct addrinfo *all;
	int error = getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &all);

	if (error != 0)
		return gai_strerror(error);
	error = EAFNOSUPPORT;
	for (const struct addrinfo *one = all; one != NULL && error != 0; one = one->ai_next)
	{
		int probe = socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

		if (probe < 0)
			continue;
		(void) setsockopt(probe, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
		error = connect(probe, one->ai_addr, one->ai_addrlen) == 0 ? 0 : errno;
		close(probe);
	}
	freeaddrinfo(all);
	return error == 0 ? NULL : strerror(error == EINPROGRESS ? ETIMEDOUT : error);
}

char *trouble_text(const PGresult *result, const PGconn *server)
{
	static const struct
	{
		int field;
		const char *name;
	} more[] = {{PG_DIAG_MESSAGE_DETAIL, "DETAIL"}, {PG_DIAG_MESSAGE_HINT, "HINT"}};
	const char *message = result != NULL ? PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY) : NULL;
	/* The server's fields can quote a key, whose newline could forge a HINT.  libpq's own messages have several lines. */
	char *text = message != NULL ? escape_controls(message, "") : copy_text(PQerrorMessage(server));

	for (size_t i = 0; message != NULL && i < sizeof more / sizeof more[0]; i++)
	{
		const char *field = PQresultErrorField(result, more[i].field);
		char *shorter = text;
		char *escaped;

		if (field == NULL)
			continue;
		escaped = escape_controls(field, "");
		text = format_text("%s\n%s:  %s", shorter, more[i].name, escaped);
		free(escaped);
		free(shorter);
	}
	for (size_t length = strlen(text); length > 0 && text[length - 1] == '\n'; length--)
		text[length - 1] = '\0';
	return text;
}

struct texts connection_troubles(const struct connection *connection)
{
	struct texts troubles = {0};

	for (int i = 0; i < connection->n_nodes; i++)
	{
		const struct node *node = &connection->nodes[i];
		char name[300];

		describe_node(node, name, sizeof name);
		if (node->trouble != NULL && connection->n_nodes > 1)
			texts_add(&troubles, format_text("%s: %s", name, node->trouble));
		else if (node->trouble != NULL)
			texts_add(&troubles, copy_text(node->trouble));
	}
	return troubles;
}

void connection_blame(struct connection *connection, char *trouble)
{
	struct node *node = &connection->nodes[connection->at];

	free(node->trouble);
	node->trouble = trouble;
}

void connection_forgive(struct connection *connection)
{
	for (int i = 0; i < connection->n_nodes; i++)
	{
		free(connection->nodes[i].trouble);
		connection->nodes[i].trouble = NULL;
	}
}

void connection_leave(struct connection *connection, char *trouble)
{
	connection_blame(connection, trouble);
	PQfinish(connection->server);
	connection->server = NULL;
	if (!connection->pinned)
		connection->at = (connection->at + 1) % connection->n_nodes;
}

void connection_leave_late(struct connection *connection, const char *trouble)
{
	const char *known = connection->nodes[connection->at].trouble;

	connection_leave(connection, copy_text(known != NULL ? known : trouble));
}

void connection_pin(struct connection *connection, int i)
{
	connection->pinned = i >= 0;
	if (i < 0 || i == connection->at)
		return;
	PQfinish(connection->server);
	connection->server = NULL;
	connection->at = i;
}

void connection_avoid_relay(struct connection *connection, bool avoids_relay)
{
	if (connection->avoids_relay == avoids_relay)
		return;
	PQfinish(connection->server);
	connection->server = NULL;
	connection->avoids_relay = avoids_relay;
}

int connection_choices(const struct connection *connection)
{
	return connection->pinned ? 1 : connection->n_nodes;
}

/* Another process does it, as a server that does not answer would hold it up. */
void connection_cancel(const struct connection *connection)
{
	PGcancel *cancel = PQgetCancel(connection->server);
	pid_t child;

	if (cancel == NULL)
		return;
	fflush(NULL);
	child = fork();
	if (child == 0)
	{
		char error[256];

		alarm(10);
		_exit(PQcancel(cancel, error, sizeof error) ? 0 : 1);
	}
	PQfreeCancel(cancel);
	while (waitpid(-1, NULL, WNOHANG) > 0)
		continue; /* earlier ones */
}

/* What the server notices is the user's to read: that a partition is new, or what a call waits for. */
static void on_notice(void *unused, const PGresult *result)
{
	char *text = trouble_text(result, NULL);
	const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY);

	remark("%s:  %s", severity != NULL ? severity : "NOTICE", text);
	free(text);
}

static struct settings settings_for(const struct connection *connection)
{
	const struct node *node = &connection->nodes[connection->at];
	struct settings settings = connection->settings;

	if (node->host != NULL)
		set(&settings, "host", node->host);
	if (node->hostaddr != NULL)
		set(&settings, "hostaddr", node->hostaddr);
	if (node->port != NULL)
		set(&settings, "port", node->port);
	settings.keyword[settings.count] = NULL;
	settings.value[settings.count] = NULL;
	return settings;
}

static const char *given_options(const struct settings *settings)
{
	const char *given = setting(settings, "options");

	if (given == NULL)
		given = getenv("PGOPTIONS");
	return given != NULL ? given : "";
}

/* Returns the new value of "options", which must outlive the settings. */
static char *add_options(struct settings *settings, const char *before, const char *after)
{
	char *options = format_text("%s %s %s", before, given_options(settings), after);

	set(settings, "options", options);
	return options;
}

struct connection connection_duplicate(const struct connection *connection, const char *more_options)
{
	struct connection copy = *connection;

	/* A pooler would reject even blank options. */
	if (more_options[0] != '\0')
		(void) add_options(&copy.settings, "", more_options);
	copy.server = NULL;
	copy.schema = copy.functions = copy.version = NULL;
	return copy;
}

struct connection connection_to_node(const struct connection *model, struct node *node)
{
	struct connection single = {.settings = model->settings,
								.nodes = node,
								.n_nodes = 1,
								.pinned = true,
								.connect_ms = NEVER,
								.keeps_defaults = model->keeps_defaults};

	/* The model's lists name all of its nodes.  An empty value makes libpq use its default. */
	set(&single.settings, "host", "");
	set(&single.settings, "hostaddr", "");
	set(&single.settings, "port", "");
	set(&single.settings, "client_encoding", "UTF8");
	return single;
}

/* Parses HOST[:PORT], [IPV6][:PORT] or /DIRECTORY[:PORT].  The node owns its strings. */
static bool parse_address(const char *text, struct node *node)
{
	struct host_port address = host_port_parse(text);

	*node = (struct node){.host = copy_bytes(address.host, address.host_length),
						  .port = copy_text(address.port != NULL ? address.port : "5432")};
	return address.kind != HOST_INVALID;
}

bool connection_to_addresses(struct connection *connection, const struct connection *model,
							 const char *addresses)
{
	struct texts parts = split_list(addresses);
	bool is_valid = true;

	*connection = (struct connection){.settings = model->settings,
									  .nodes = resize(NULL, (size_t) parts.count * sizeof(struct node)),
									  .n_nodes = parts.count,
									  .connect_ms = model->connect_ms,
									  .ask_password = model->ask_password};
	if (parts.count > 1 && setting(&model->settings, "connect_timeout") == NULL)
		connection->connect_ms = CONNECT_MS_OF_SEVERAL;
	/* It would override the hosts, and lead back to the model's node. */
	set(&connection->settings, "hostaddr", "");
	for (int i = 0; i < parts.count; i++)
		is_valid &= parse_address(parts.item[i], &connection->nodes[i]);
	if (!is_valid)
		complain("invalid shard addresses \"%s\"\n"
				 "HINT:  Write HOST[:PORT], [IPV6][:PORT] or /SOCKET/DIRECTORY[:PORT], separated by commas.",
				 addresses);
	texts_free(&parts);
	return is_valid;
}

void connection_free(struct connection *connection)
{
	PQfinish(connection->server);
	connection_forgive(connection);
	for (int i = 0; i < connection->n_nodes; i++)
	{
		free(connection->nodes[i].host);
		free(connection->nodes[i].port);
	}
	free(connection->nodes);
	free(connection->schema);
	free(connection->functions);
	free(connection->version);
	*connection = (struct connection){0};
}

char *connection_string(const struct connection *connection)
{
	struct settings settings = settings_for(connection);
	char *text = copy_text("");

	for (int i = 0; i < settings.count; i++)
	{
		char *shorter = text;
		char *value;

		if (settings.value[i] == NULL || strstr(settings.keyword[i], "password") != NULL)
			continue;
		value = escape_quotes(settings.value[i], '\'');
		text = format_text("%s%s='%s' ", shorter, settings.keyword[i], value);
		free(value);
		free(shorter);
	}
	return text;
}

/* Its own time out, not libpq's: libpq's call would not end by Ctrl-C. */
static enum wake handshake(PGconn *server, int64_t until)
{
	PostgresPollingStatusType wants = PGRES_POLLING_WRITING;

	while (PQstatus(server) != CONNECTION_BAD && wants != PGRES_POLLING_OK && wants != PGRES_POLLING_FAILED)
	{
		short events = wants == PGRES_POLLING_WRITING ? POLLOUT : POLLIN;
		enum wake wake = wait_until(PQsocket(server), events, until);

		if (wake != WAKE_READY)
			return wake;
		wants = PQconnectPoll(server);
	}
	return WAKE_READY;
}

/* libpq reports no SQLSTATE for a failed connection, but a pooler names the startup parameter that it rejects. */
static bool rejects_options(const PGconn *server)
{
	return strstr(PQerrorMessage(server), "options") != NULL;
}

/* Such a trigger may rely on the search path that we have replaced.  It runs after the server has reported its parameters. */
static bool fails_in_login_trigger(const PGconn *server)
{
	const char *version = PQparameterStatus(server, "server_version");
	const char *is_superuser = PQparameterStatus(server, "is_superuser");

	return version != NULL && atoi(version) >= 17 && is_superuser != NULL &&
		   strcmp(is_superuser, "on") == 0 && strstr(PQoptions(server), "search_path=pg_catalog") != NULL &&
		   strstr(PQoptions(server), "event_triggers=") == NULL;
}

/* libpq gives the SQLSTATE of a failed login only in a verbose message.  This removes it again, with the location in the server's source. */
static char *login_trouble(const PGconn *server)
{
	char *text = trouble_text(NULL, server);
	regex_t verbose;
	regmatch_t match;

	if (regcomp(&verbose, ":  [0-9A-Z]{5}: |\n.*[.][cly]:[0-9]+$", REG_EXTENDED | REG_NEWLINE) != 0)
		return text;
	for (char *rest = text; regexec(&verbose, rest, 1, &match, 0) == 0;)
	{
		const char *end = rest + match.rm_eo;

		rest += match.rm_so + (rest[match.rm_so] == ':' ? strlen(":  ") : 0);
		memmove(rest, end, strlen(end) + 1);
	}
	regfree(&verbose);
	return text;
}

/* The message can be in any language, but it names the role.  A server that asks root for a password may well have that role. */
static bool needs_stand_in(const PGconn *server)
{
	return stand_in_uid != 0 && PQhost(server) != NULL && PQhost(server)[0] == '/' &&
		   strcmp(PQuser(server), "root") == 0 && !PQconnectionUsedPassword(server) &&
		   strstr(PQerrorMessage(server), "root") != NULL;
}

/*
 * libpq takes the default role from the effective user, and opens a Unix socket at once, which is when the kernel records that user for
 * peer authentication.  Unlike seteuid(), the system call does not affect the console's other threads.
 */
static PGconn *start_connection(const struct settings *settings, bool as_stand_in)
{
	bool has_switched = as_stand_in && syscall(SYS_setresuid, -1, stand_in_uid, -1) == 0;
	PGconn *server = PQconnectStartParams(settings->keyword, settings->value, false);

	if (has_switched && syscall(SYS_setresuid, -1, 0, -1) != 0)
		abort();
	return server;
}

/* Connects to one node, and asks once for a password if that needs one.  Sets *defaults to NULL if a pooler rejects startup options. */
static enum reach connect_node(struct connection *connection, const char **defaults, int64_t until)
{
	const char *relay = connection->avoids_relay ? "-c paxoskv.relay=off" : "";
	bool as_stand_in = false;

	while (true)
	{
		struct settings settings = settings_for(connection);
		char *options = *defaults != NULL ? add_options(&settings, *defaults, relay) : NULL;
		int64_t own = connection->connect_ms == NEVER ? NEVER : now_ms() + connection->connect_ms;
		enum wake wake;

		connection->server = start_connection(&settings, as_stand_in);
		free(options);
		PQsetNoticeReceiver(connection->server, on_notice, NULL);
		PQsetErrorVerbosity(connection->server, PQERRORS_VERBOSE);
		wake = handshake(connection->server, own < until ? own : until);
		PQsetErrorVerbosity(connection->server, PQERRORS_DEFAULT);
		if (wake == WAKE_INTERRUPTED)
			return REACH_INTERRUPTED;
		if (wake == WAKE_LATE)
		{
			connection_leave_late(connection, "timed out while connecting");
			return REACH_NO;
		}
		if (PQstatus(connection->server) == CONNECTION_OK)
			return REACH_YES;
		if (*defaults != NULL && rejects_options(connection->server))
			*defaults = NULL;
		else if (*defaults != NULL && fails_in_login_trigger(connection->server))
			*defaults = WITHOUT_LOGIN_TRIGGERS;
		else if (*defaults != NULL && strstr(*defaults, "transaction_timeout") == NULL &&
				 strstr(PQerrorMessage(connection->server), ":  25P04: ") != NULL)
			*defaults = WITHOUT_TIMEOUT;
		else if (!as_stand_in && needs_stand_in(connection->server))
			as_stand_in = true;
		else if (connection->ask_password && PQconnectionNeedsPassword(connection->server) &&
				 setting(&connection->settings, "password") == NULL)
			set(&connection->settings, "password", password_read());
		else
			break;
		PQfinish(connection->server);
		connection->server = NULL;
	}
	connection->nodes[connection->at].has_refused_login = PQconnectionUsedPassword(connection->server);
	connection_leave(connection, login_trouble(connection->server));
	return REACH_NO;
}

/* The extension's schema and functions, and what an error message has to say about this server. */
static const char identity[] =
	"SELECT e.extversion, pg_catalog.quote_ident(n.nspname),"
	" pg_catalog.current_setting('paxoskv.database', true), pg_catalog.current_database(),"
	" pg_catalog.array_to_string(ARRAY("
	"  SELECT p.proname FROM pg_catalog.pg_depend AS d"
	"  JOIN pg_catalog.pg_proc AS p ON p.oid OPERATOR(pg_catalog.=) d.objid"
	"  WHERE d.classid OPERATOR(pg_catalog.=) p.tableoid AND d.deptype OPERATOR(pg_catalog.=) 'e'"
	"  AND d.refclassid OPERATOR(pg_catalog.=) e.tableoid AND d.refobjid OPERATOR(pg_catalog.=) e.oid"
	"  AND p.pronamespace OPERATOR(pg_catalog.=) e.extnamespace), ' ')"
	" FROM (SELECT 1) AS one"
	" LEFT JOIN pg_catalog.pg_extension AS e ON e.extname OPERATOR(pg_catalog.=) 'paxoskv'"
	" LEFT JOIN pg_catalog.pg_namespace AS n ON n.oid OPERATOR(pg_catalog.=) e.extnamespace";

static char *explain_absence(const PGresult *row)
{
	const char *store = PQgetvalue(row, 0, 2);
	const char *here = PQgetvalue(row, 0, 3);

	if (store[0] != '\0' && strcmp(store, here) != 0)
		return format_text("extension paxoskv is not installed in database \"%s\"\n"
						   "HINT:  This server's store is in another database. Use --dbname '%s'",
						   here, store);
	return format_text("extension paxoskv is not installed in database \"%s\"\n"
					   "HINT:  Specify the store's database with --dbname, or run CREATE EXTENSION paxoskv.",
					   here);
}

/* An ordinary role may depend on its default role for its privileges, but a superuser could only lose some. */
#define NO_DEFAULT_ROLE                                                                                      \
	"(SELECT pg_catalog.count(pg_catalog.set_config('role', 'none', false)) FROM pg_catalog.pg_roles WHERE " \
	"rolsuper"                                                                                               \
	" AND rolname OPERATOR(pg_catalog.=) session_user AND rolname OPERATOR(pg_catalog.<>) current_user) "    \
	"OPERATOR(pg_catalog.>=) 0"

/* A longer timeout may be needed for distant nodes, so no startup option can replace it. */
#define NO_SHORT_COMMIT_TIMEOUT                                                                              \
	"(SELECT pg_catalog.count(pg_catalog.set_config('paxoskv.commit_timeout', '5s', false))"                 \
	" WHERE pg_catalog.current_setting('paxoskv.commit_timeout', true) OPERATOR(pg_catalog.~) "              \
	"'^[0-9]{1,3}ms$') OPERATOR(pg_catalog.>=) 0"

/* Unless the session is a pooler's or the user's, this also overrides the defaults that no startup option can. */
static enum reach identify(struct connection *connection, bool overrides, int64_t until)
{
	const char *given = given_options(&connection->settings);
	char *text =
		!overrides ? copy_text(identity)
				   : format_text("%s WHERE " NO_TRANSACTION_TIMEOUT " AND %s AND %s", identity,
								 strstr(given, "role=") == NULL ? NO_DEFAULT_ROLE : "true",
								 strstr(given, "commit_timeout=") == NULL ? NO_SHORT_COMMIT_TIMEOUT : "true");
	const struct query query = {.text = text};
	PGresult *row = NULL;
	enum wake wake = query_send(connection->server, &query, until);

	if (wake == WAKE_READY)
		wake = query_receive(connection->server, &query, until, &row);
	free(text);
	if (wake == WAKE_INTERRUPTED)
		return REACH_INTERRUPTED;
	if (wake == WAKE_LATE)
		connection_leave_late(connection, "timed out waiting for the server");
	else if (PQresultStatus(row) != PGRES_TUPLES_OK)
		connection_leave(connection, trouble_text(row, connection->server));
	else if (PQgetisnull(row, 0, 0) && !connection->accepts_plain_server)
		connection_leave(connection, explain_absence(row));
	else
	{
		free(connection->version);
		free(connection->schema);
		free(connection->functions);
		connection->encoding = PQclientEncoding(connection->server);
		connection->version = copy_text(PQgetvalue(row, 0, 0));
		connection->schema = copy_text(PQgetvalue(row, 0, 1));
		connection->functions = format_text(" %s ", PQgetvalue(row, 0, 4));
	}
	PQclear(row);
	return connection->server != NULL ? REACH_YES : REACH_NO;
}

enum reach connection_open(struct connection *connection, int64_t until)
{
	const char *defaults = connection->keeps_defaults ? NULL : SESSION_OPTIONS;
	int at = connection->at;
	bool may_time_out;
	enum reach reach;

	if (connection->server != NULL)
		return REACH_YES;
	reach = connect_node(connection, &defaults, until);
	may_time_out = reach == REACH_YES && defaults != NULL && PQserverVersion(connection->server) >= 170000;
	if (reach == REACH_YES)
		reach = identify(connection, defaults != NULL, until);
	/* A short transaction_timeout can also end the statement that turns it off.  This server is now known to accept that option. */
	if (reach == REACH_NO && may_time_out && now_ms() < until)
	{
		defaults = WITHOUT_TIMEOUT;
		connection->at = at;
		if ((reach = connect_node(connection, &defaults, until)) == REACH_YES)
			reach = identify(connection, defaults != NULL, until);
	}
	if (reach == REACH_INTERRUPTED)
		connection_leave(connection, NULL);
	return reach;
}

/* ---------------------------------------------------------------- the extension's functions */

char *connection_qualify(const struct connection *connection, const char *text)
{
	char *whole = resize(NULL, strlen(text) * (strlen(connection->schema) + 1) + 1);
	char *end = whole;

	for (; *text != '\0'; text++)
	{
		if (*text == '@')
			end = stpcpy(stpcpy(end, connection->schema), ".");
		else
			*end++ = *text;
	}
	*end = '\0';
	return whole;
}

char *connection_missing_function(const struct connection *connection, const char *text)
{
	for (const char *mark = strchr(text, '@'); mark != NULL; mark = strchr(mark + 1, '@'))
	{
		size_t length = strcspn(mark + 1, "(");
		char *word = format_text(" %.*s ", (int) length, mark + 1);
		bool found = strstr(connection->functions, word) != NULL;

		free(word);
		if (!found)
			return copy_bytes(mark + 1, length);
	}
	return NULL;
}
