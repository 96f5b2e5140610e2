/*
 * test_host_port.c - the forms of HOST:PORT.
 */
#include "base/host_port.h"

#include <string.h>

#include "unit.h"

static const struct address_case
{
	const char *text;
	enum host_kind kind;
	const char *host;
	int port;
} cases[] = {
	{"db1", HOST_NAME, "db1", PORT_INVALID},
	{"db1:5432", HOST_NAME, "db1", 5432},
	{"*:0", HOST_NAME, "*", 0},
	{"127.0.0.1:65535", HOST_NAME, "127.0.0.1", 65535},
	{"db1:65536", HOST_NAME, "db1", PORT_INVALID},
	{"db1:4294972728", HOST_NAME, "db1", PORT_INVALID},
	{"[::1]", HOST_IPV6, "::1", PORT_INVALID},
	{"[::1]:5432", HOST_IPV6, "::1", 5432},
	{"[fe80::1%eth0]:1", HOST_IPV6, "fe80::1%eth0", 1},
	{"/run/my db:5433", HOST_DIRECTORY, "/run/my db", 5433},
	{"/run/a:b", HOST_DIRECTORY, "/run/a:b", PORT_INVALID},
	{"", HOST_INVALID, "", PORT_INVALID},
	{":8432", HOST_INVALID, "", 8432},
	{"::1:8432", HOST_INVALID, "::1", 8432},
	{"db1:", HOST_INVALID, "db1:", PORT_INVALID},
	{"db1:-1", HOST_INVALID, "db1:-1", PORT_INVALID},
	{"db 1:5432", HOST_INVALID, "db 1", 5432},
	{"[]:5432", HOST_INVALID, "[]", 5432},
	{"[::1]5432", HOST_INVALID, "[::1]5432", PORT_INVALID},
};

int main(void)
{
	for (const struct address_case *c = cases; c < cases + sizeof(cases) / sizeof(cases[0]); c++)
	{
		struct host_port got = host_port_parse(c->text);

		ok(got.kind == c->kind && got.host_length == strlen(c->host) &&
			   memcmp(got.host, c->host, got.host_length) == 0,
		   "the host of \"%s\"", c->text);
		ok(port_parse(got.port) == c->port, "the port of \"%s\"", c->text);
	}
	return done();
}
