/*
 * host_port.h - the parser of HOST[:PORT], [IPV6][:PORT] and /SOCKET/DIRECTORY[:PORT].
 *
 * Callers decide which of these forms they accept, and what the default port is.
 */
#ifndef PAXOSKV_BASE_HOST_PORT_H
#define PAXOSKV_BASE_HOST_PORT_H

#include <stdbool.h>
#include <stddef.h>

#define PORT_INVALID (-1)

enum host_kind
{
	HOST_INVALID, /* empty, or with a space, a stray bracket or a colon, as in an IPv6 address without brackets */
	HOST_NAME, /* or an IPv4 address */
	HOST_IPV6, /* whatever was in brackets */
	HOST_DIRECTORY
};

/* The pointers are into the parsed text. */
struct host_port
{
	enum host_kind kind;
	const char *host; /* without brackets, and not terminated */
	size_t host_length;
	const char *port; /* the digits after the last colon, or NULL if the text does not end like that */
};

struct host_port host_port_parse(const char *text);

/* Returns 0 to 65535, or PORT_INVALID for any other text and for NULL. */
int port_parse(const char *text);

/* Takes a host without brackets or port, and resolves no name, because Debian maps a machine's own to a loopback address. */
bool host_is_loopback(const char *host);

#endif /* PAXOSKV_BASE_HOST_PORT_H */
