/*
 * network.c - tests a new node's address and ports, in both directions.
 *
 * Two nodes need only one of them to be reachable, so a node with a wrong address would join, and fail much later.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/host_port.h"
#include "setup.h"

#define DEFAULT_PORT "7432"
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:"

/* ---------------------------------------------------------------- addresses */

struct address address_parse(const char *text)
{
	struct host_port parsed = host_port_parse(text);
	struct address address = {keep_text(copy_bytes(parsed.host, parsed.host_length)),
							  parsed.port != NULL ? parsed.port : DEFAULT_PORT};

	if (parsed.kind == HOST_INVALID || address.host[strspn(address.host, HOST_CHARACTERS)] != '\0' ||
		address.host[strspn(address.host, "0.:")] == '\0' || port_parse(address.port) <= 0)
		setup_fail("invalid address \"%s\"\nHINT:  Write HOST[:PORT] or [IPV6][:PORT].", text);
	address.port = keep_format("%d", port_parse(address.port));
	return address;
}

struct address address_of_node(const struct setup *setup, const char *fallback)
{
	char name[HOST_NAME_MAX + 1] = "";

	if (setup->arguments->count > 1)
		return address_parse(setup->arguments->words[1]);
	(void) gethostname(name, sizeof name - 1);
	return address_parse(fallback[0] != '\0' ? fallback : name);
}

const char *address_text(struct address address)
{
	return keep_format(strchr(address.host, ':') != NULL ? "[%s]:%s" : "%s:%s", address.host, address.port);
}

struct address address_for_sql(struct setup *setup, const char *host)
{
	const char *configured = sql_setting(&setup->local, "paxoskv.sql_address");

	return configured[0] != '\0' ? address_parse(configured)
								 : (struct address){host, sql_setting(&setup->local, "port")};
}

/* ---------------------------------------------------------------- probes */

void network_check_member(struct address address)
{
	const char *error = connection_probe(address.host, address.port);

	if (error != NULL)
		setup_fail("could not reach the member at \"%s\": %s\nHINT:  Check that this machine can resolve "
				   "that name, and open port %s in that machine's firewall.",
				   address_text(address), error, address.port);
}

/* Applications still list a restored server as one of its former nodes.  Its configuration may name only some of the others. */
void network_check_former_members(struct setup *setup)
{
	static const char last_members[] =
		"SELECT concat(voters, ',', copying) FROM paxoskv.configurations ORDER BY epoch DESC LIMIT 1";
	const char *members = keep_format("%s,%s,%s", local_configured(setup, "paxoskv.join"),
									  local_configured(setup, "paxoskv.peers"),
									  first_value(sql_try(&setup->local, last_members)));

	if (setup->arguments->option[OPTION_FORCE] != NULL)
		return;
	for (const char *item; (item = next_item(&members, ',')) != NULL;)
	{
		const char *member = strchr(item, '=') != NULL ? strchr(item, '=') + 1 : item;

		if (member[0] != '\0' &&
			connection_probe(address_parse(member).host, address_parse(member).port) == NULL)
			setup_fail(
				"a node of this server's former cluster is still running at \"%s\"\n"
				"DETAIL:  An application that lists both servers could write to both.\n"
				"HINT:  Stop all of that cluster's servers. If no application knows this one, add --force.",
				member);
	}
}

/* SQL cannot open a connection, so the member runs its own pg_isready.  Returns whether a PostgreSQL server has answered. */
static bool ping_from_member(struct connection *member, struct address address)
{
	const char *program =
		sql_value(member, "SELECT setting || '/pg_isready' FROM pg_config WHERE name = 'BINDIR'");
	const char *command =
		keep_format("%s -q -t 3 -d postgres -h %s -p %s", quote_word(program), address.host, address.port);

	return sql_try_execute(
		member, sql_value(member, "SELECT format('COPY (SELECT WHERE false) TO PROGRAM %L', $1)", command));
}

/* Returns -1 with errno set if it fails. */
static int listen_on(const char *host, const char *port)
{
	struct addrinfo *found;
	int listener;

	if (getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found) != 0)
		return -1;
	if ((listener = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0)) >= 0)
	{
		(void) setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
		(void) setsockopt(listener, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof(int));
		if (bind(listener, found->ai_addr, found->ai_addrlen) != 0 || listen(listener, 8) != 0)
		{
			close(listener);
			listener = -1;
		}
	}
	freeaddrinfo(found);
	return listener;
}

static bool is_reached(struct setup *setup, struct address address, int listener)
{
	bool has_caller;

	if (setup->member.server != NULL)
		(void) ping_from_member(&setup->member, address);
	else
		(void) connection_probe(address.host, address.port);
	has_caller = poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, 100) > 0;
	close(listener);
	return has_caller;
}

/* After an earlier run, the server itself has the port, so we can only tell whether anything answers there. */
static bool is_own_port(struct setup *setup, const char *port)
{
	const char *own = strrchr(sql_setting(&setup->local, "paxoskv.listen"), ':');

	return local_is_preloaded(setup) && own != NULL && strcmp(own + 1, port) == 0;
}

void network_check_own(struct setup *setup, struct address address)
{
	bool has_own_port = is_own_port(setup, address.port);
	int listener = listen_on(host_is_loopback(address.host) ? address.host : "::", address.port);

	if (listener < 0 && errno != EADDRINUSE && !host_is_loopback(address.host))
		listener = listen_on("0.0.0.0", address.port);
	if (listener < 0 && !has_own_port)
		setup_fail("could not listen on port %s: %s\nHINT:  The nodes need a port of their own, besides "
				   "PostgreSQL's. To choose another, give HOST:PORT after the file name.",
				   address.port, strerror(errno));
	if (listener >= 0 ? !is_reached(setup, address, listener)
					  : connection_probe(address.host, address.port) != NULL)
		setup_fail("this machine cannot be reached at \"%s\"%s\nHINT:  Open port %s in its firewall. If the "
				   "address is wrong, or unknown to other machines, give the right one after the file name.",
				   address_text(address),
				   setup->member.server != NULL ? keep_format(" from \"%s\"", PQhost(setup->member.server))
												: "",
				   address.port);
}

/* Debian maps a machine's name to a loopback address, on which the server need not listen to be reachable by others. */
static bool resolves_differently_here(const char *host)
{
	struct addrinfo *found;
	char number[INET_ADDRSTRLEN] = "";

	if (host_is_loopback(host) ||
		getaddrinfo(host, NULL, &(struct addrinfo){.ai_family = AF_INET}, &found) != 0)
		return false;
	(void) getnameinfo(found->ai_addr, found->ai_addrlen, number, sizeof number, NULL, 0, NI_NUMERICHOST);
	freeaddrinfo(found);
	return host_is_loopback(number);
}

const char *network_listen_address(struct setup *setup, const char *host)
{
	int listener = resolves_differently_here(host) ? -1 : listen_on(host, "0");
	struct sockaddr_storage own;
	socklen_t length = sizeof own;
	char number[NI_MAXHOST];

	if (listener >= 0 && close(listener) == 0)
		return host;
	setup_check(getsockname(PQsocket(setup->member.server), (struct sockaddr *) &own, &length) == 0 &&
					getnameinfo((struct sockaddr *) &own, length, number, sizeof number, NULL, 0,
								NI_NUMERICHOST) == 0,
				"find the address of", host);
	return keep_format("%s", number);
}

void network_check_sql_port(struct setup *setup, const char *host)
{
	struct address address = address_for_sql(setup, host);

	if (setup->member.n_nodes > 0 ? !ping_from_member(&setup->member, address)
								  : !resolves_differently_here(address.host) &&
										connection_probe(address.host, address.port) != NULL)
		setup_fail("PostgreSQL cannot be reached at \"%s\", so other nodes could not relay sessions to "
				   "it\nHINT:  Open port %s in this machine's firewall, and check listen_addresses.",
				   address_text(address), address.port);
}
