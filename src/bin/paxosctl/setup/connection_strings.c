/*
 * connection_strings.c - prints an application's connection string, in the forms that common drivers need.
 *
 * No single form suits all of them.  test/drivers/failover takes each one through a failover with the real libraries.
 */
#include <ctype.h>
#include <string.h>

#include "base/host_port.h"
#include "setup.h"

/* Without a limit, a driver waits for minutes before it gives up on a machine that is down, and tries the next. */
#define TIMEOUT_SECONDS "2"
/* A superuser is not relayed, so its driver has to skip the standbys.  A relayed session is on the primary, through any node. */
#define ON_PRIMARY "target_session_attrs=primary"

static const char *percent_encode(const char *text)
{
	const char *encoded = "";

	for (const unsigned char *at = (const unsigned char *) text; *at != '\0'; at++)
		encoded =
			keep_format(isascii(*at) && (isalnum(*at) || strchr("-._~", *at) != NULL) ? "%s%c" : "%s%%%02X",
						encoded, *at);
	return encoded;
}

/* General parsers of URLs reject a list of hosts, but pass parameters on to libpq. */
static const char *hosts_as_parameters(const char *hosts)
{
	const char *names = "";
	const char *ports = "";
	const char *comma = "";

	for (const char *item; (item = next_item(&hosts, ',')) != NULL; comma = ",")
	{
		struct host_port address = host_port_parse(item);

		names = keep_format("%s%s%.*s", names, comma, (int) address.host_length, address.host);
		ports = keep_format("%s%s%s", ports, comma, address.port != NULL ? address.port : "5432");
	}
	return keep_format("host=%s&port=%s", names, ports);
}

/* The arguments are percent-encoded.  "login" is USER[:PASSWORD], and "credentials" is USER[&password=PASSWORD]. */
static void print_other_forms(const char *hosts, const char *database, const char *login,
							  const char *credentials, bool has_ssl)
{
	const char *ssl = has_ssl ? "&sslmode=require" : "";
	const char *parameters = keep_format("%s&" ON_PRIMARY "&connect_timeout=" TIMEOUT_SECONDS "%s",
										 hosts_as_parameters(hosts), ssl);

	fprintf(stderr, "Other drivers need it in these forms:\n");
	fprintf(stderr, "  SQLAlchemy, Django: postgresql://%s@/%s?%s\n", login, database, parameters);
	/* If the URL has "//", Rails rejects a user before an empty host, and version 6.1 ignores the parameter "host". */
	fprintf(stderr, "  Rails: postgresql:%s?username=%s&%s\n", database, credentials, parameters);
	fprintf(stderr,
			"  JDBC: jdbc:postgresql://%s/%s?user=%s&targetServerType=primary&connectTimeout=" TIMEOUT_SECONDS
			"%s\n",
			hosts, database, credentials, ssl);
	/* asyncpg would send connect_timeout to the server, as a setting. */
	fprintf(stderr, "  asyncpg: postgresql://%s@%s/%s?" ON_PRIMARY "%s\n", login, hosts, database, ssl);
	/* To node-postgres, "require" means what libpq calls "verify-full". */
	fprintf(stderr, "  node-postgres: postgresql://%s@PROXY/%s%s\n", login, database,
			has_ssl ? "?sslmode=no-verify" : "");
	fprintf(stderr, "node-postgres takes only one host, so it needs a role that is relayed. For that and for "
					"PROXY, see\n\"One address for all nodes\" in the manual.\n");
}

void print_connection_settings(const char *hosts, const char *database, const char *role,
							   const char *password, bool has_ssl)
{
	const char *path = database != NULL ? percent_encode(database) : "DATABASE";
	const char *user = role != NULL ? percent_encode(role) : "USER";
	const char *secret = password != NULL ? percent_encode(password) : role == NULL ? "PASSWORD" : NULL;
	const char *login = secret != NULL ? keep_format("%s:%s", user, secret) : user;

	setup_print("This is the application's connection string, for libpq and pgx%s",
				password != NULL ? ". Save it, because the password is not shown again:"
				: role != NULL   ? ". Its password is unchanged:"
								 : ":");
	printf("postgresql://%s@%s/%s?" ON_PRIMARY "&connect_timeout=" TIMEOUT_SECONDS "%s\n", login, hosts, path,
		   has_ssl ? "&sslmode=require" : "");
	fflush(stdout);
	print_other_forms(hosts, path, login, secret != NULL ? keep_format("%s&password=%s", user, secret) : user,
					  has_ssl);
}
