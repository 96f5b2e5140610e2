/*
 * join_file.c - writes and reads the file with which a server joins.  docs/internals/paxosctl.md describes its format.
 *
 * It has only the members' addresses and the administrator's login.  Everything else is fetched from a member, so the file does not go
 * stale when the secret or the CA changes.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "say.h"
#include "setup.h"

#define MAGIC "# paxoskv join file, format "
#define FORMAT 1
#define BYTE_ORDER_MARK "\xEF\xBB\xBF"

/* Returns 0 if the text is not that of a join file. */
static int format_of(const char *text)
{
	text += strspn(text, BYTE_ORDER_MARK " \t\r\n");
	return strncmp(text, MAGIC, strlen(MAGIC)) == 0 ? atoi(text + strlen(MAGIC)) : 0;
}

static void prepare_login(struct connection *connection, const char *addresses, const char *database,
						  const char *password)
{
	struct connection model = {.connect_ms = NEVER};

	connection_set(&model, "dbname", database);
	connection_set(&model, "password", password);
	connection_set(&model, "user", DBA_ROLE);
	connection_set(&model, "options", SETUP_OPTIONS NO_SESSION_LIBRARIES);
	connection_set(&model, "client_encoding", "UTF8");
	/* We have no CA yet.  Channel binding proves that the other end of the TLS connection knows the password. */
	connection_set(&model, "sslmode", "require");
	connection_set(&model, "channel_binding", "require");
	connection_set(&model, "gssencmode", "disable");
	(void) connection_to_addresses(connection, &model, addresses);
}

void prepare_admin_login(struct connection *connection, struct address address, const char *database,
						 const char *password)
{
	connection_free(connection);
	prepare_login(connection, address_text(address_parse(address_text(address))), database, password);
}

/* The port of a member that is down, or whose extension predates 0.7.0, may be unknown.  It is then taken to be that of this one. */
const char *list_sql_addresses(struct connection *member)
{
	return sql_value(
		member,
		keep_format(
			"SELECT string_agg(address, ',' ORDER BY id) FROM (SELECT min(node_id) AS id, "
			"coalesce(nullif((%s), ''),"
			" regexp_replace(n.address, '\\d+$', coalesce((%s), current_setting('port')))) AS "
			"address FROM paxoskv.nodes AS n"
			" WHERE state <> 'leaving'%s GROUP BY 2) AS members",
			sql_is_physical(member)
				? "SELECT sql_address FROM paxoskv.stat_physical WHERE node_id = n.node_id"
				: "SELECT split_part(value, E'\\n', 1) FROM paxoskv.kv WHERE partition = "
				  "'paxoskv:cluster' AND key = 'primary/node/' || n.node_id",
			sql_is_true(member, "SELECT to_regclass('paxoskv.stat_configuration') IS NOT NULL")
				? "SELECT port::text FROM paxoskv.stat_configuration WHERE node_id = n.node_id"
				: "NULL",
			sql_is_physical(member)
				? " AND node_id NOT IN (SELECT node_id FROM paxoskv.stat_physical AS p WHERE " IS_WITNESS ")"
				: ""));
}

/* ---------------------------------------------------------------- writing */

/* As a service file, it may have got other services or options. */
static bool has_users_lines(const char *text)
{
	static const char ours[] =
		" [paxoskv] [paxoskv_primary] host port dbname password connect_timeout user=" DBA_ROLE
		" sslmode=require channel_binding=require target_session_attrs=read-write options=-c "
		"paxoskv.relay=off ";

	text += strspn(text, BYTE_ORDER_MARK);
	for (const char *line; (line = next_item(&text, '\n')) != NULL;)
		if (line[0] != '\0' && line[0] != '#' && strstr(ours, keep_format(" %s ", line)) == NULL &&
			strstr(ours, keep_format(" %s ", next_item(&line, '='))) == NULL)
			return true;
	return false;
}

bool join_file_is_writable(const char *path)
{
	struct stat status;

	return lstat(path, &status) == 0 && S_ISREG(status.st_mode) && eaccess(path, W_OK) == 0 &&
		   eaccess(directory_of(path), W_OK) == 0 && !has_users_lines(read_required_file(path));
}

void join_file_check_path(const char *path)
{
	const char *old;
	struct stat status;

	if (lstat(path, &status) == 0 &&
		(!S_ISREG(status.st_mode) || ((old = read_required_file(path))[0] != '\0' && format_of(old) == 0)))
		setup_fail("\"%s\" exists, and is not a join file\nHINT:  Choose another name.", path);
	if (lstat(path, &status) == 0 && has_users_lines(read_required_file(path)))
		complain("WARNING:  \"%s\" has lines of your own, which will be lost", path);
	setup_check(eaccess(directory_of(path), W_OK) == 0, "create", path);
}

/* We do not set the stored password again, because it may have been changed after a leak. */
void join_file_check_login(struct setup *setup, struct address sql_address, const char *database,
						   const char *password)
{
	const char *trouble;

	prepare_admin_login(&setup->member, sql_address, database, password);
	if (sql_try(&setup->member, "SELECT") != NULL)
		return;
	trouble = setup->member.nodes[0].trouble;
	if (trouble != NULL && strstr(trouble, DBA_ROLE) != NULL && strstr(trouble, "pg_hba.conf") == NULL)
		setup_fail("the join file would not work: %s\n"
				   "DETAIL:  ALTER ROLE or a restore may have changed the password.\n"
				   "HINT:  Write the current password into \"%s\", or set the one in that file with "
				   "\"\\password " DBA_ROLE "\" in psql.",
				   trouble, local_credential(setup, "password"));
}

/* With the option, a secondary's session is read-only as a standby's is, so that libpq can tell it from the primary's. */
void join_file_write(const char *path, const char *addresses, const char *database, const char *password)
{
	const char *user = getenv("SUDO_UID");
	const char *group = getenv("SUDO_GID");
	const char *hosts = "";
	const char *ports = "";
	const char *common_port = NULL;
	const char *login;

	for (const char *item; (item = next_item(&addresses, ',')) != NULL;)
	{
		const char *port = address_parse(item).port;

		/* A list of ports would not match the single host of "psql -h". */
		common_port =
			ports[0] == '\0' || (common_port != NULL && strcmp(common_port, port) == 0) ? port : NULL;
		hosts = keep_format("%s,%s", hosts, address_parse(item).host);
		ports = keep_format("%s,%s", ports, port);
	}
	login = keep_format("host=%s\nport=%s\ndbname=%s\nuser=" DBA_ROLE "\npassword=%s\nsslmode=require\n"
						"channel_binding=require\nconnect_timeout=5\n",
						hosts + 1, common_port != NULL ? common_port : ports + 1, database, password);
	local_act_as_caller(true);
	write_file(
		path,
		keep_format(MAGIC
					"%d\n# Keep it secret: it grants superuser access to the cluster.\n[paxoskv]\n%s\n"
					"[paxoskv_primary]\n%starget_session_attrs=read-write\noptions=-c paxoskv.relay=off\n",
					FORMAT, login, login),
		0600);
	/* Whoever has used sudo must be able to copy the file. */
	if (getuid() == 0 && user != NULL && group != NULL)
		setup_check(lchown(path, (uid_t) atol(user), (gid_t) atol(group)) == 0, "change the owner of", path);
	local_act_as_caller(false);
}

/* ---------------------------------------------------------------- reading */

static const char *find_field(const char *path, const char *text, const char *name)
{
	for (const char *line; (line = next_item(&text, '\n')) != NULL;)
		if (line[0] != '\0' && strcmp(next_item(&line, '='), name) == 0 && line[0] != '\0')
			return next_item(&line, '\n');
	setup_fail("join file \"%s\" has no line for \"%s\"\nHINT:  Copy the whole file again.", path, name);
}

void join_file_read(struct setup *setup, const char *path)
{
	const char *text = read_required_file(path);
	const char *addresses = "";
	const char *hosts;
	const char *ports;

	if (format_of(text) == 0)
		setup_fail("\"%s\" is not a join file\nHINT:  \"paxosctl init FILE\" writes one, on any member.",
				   path);
	if (format_of(text) != FORMAT)
		setup_fail("join file \"%s\" is from another version of paxoskv\nHINT:  Install the same version on "
				   "all servers.",
				   path);
	hosts = find_field(path, text, "host");
	ports = find_field(path, text, "port");
	for (const char *host, *port = NULL; (host = next_item(&hosts, ',')) != NULL;)
	{
		/* As in libpq, one port can stand for all. */
		port = ports[0] != '\0' ? next_item(&ports, ',') : port;
		addresses = keep_format("%s,%s", addresses,
								address_text(address_parse(address_text((struct address){host, port}))));
	}
	prepare_login(&setup->member, addresses + 1, find_field(path, text, "dbname"),
				  find_field(path, text, "password"));
}
