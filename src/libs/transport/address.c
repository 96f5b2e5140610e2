/*
 * address.c - parsing, resolving and printing addresses.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "libs/transport/address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "base/host_port.h"
#include "libs/transport/transport.h"

bool address_split(const char *text, struct address_parts *parts)
{
	struct host_port address = host_port_parse(text);
	struct address_list list;

	if (strlen(text) > PAXOS_ADDRESS_MAX || port_parse(address.port) < 1 ||
		strlen(address.port) > ADDRESS_PORT_MAX)
		return false;
	memcpy(parts->host, address.host, address.host_length);
	parts->host[address.host_length] = '\0';
	memcpy(parts->port, address.port, strlen(address.port) + 1);
	if (address.kind == HOST_IPV6)
		return strchr(parts->host, ':') != NULL && address_numeric(parts, &list);
	/* Beyond the separators of our settings, the resolver decides what a name may contain. */
	return address.kind == HOST_NAME && strpbrk(parts->host, ",=/") == NULL;
}

static int resolve(const struct address_parts *parts, struct address_list *list, int flags)
{
	struct addrinfo hints = {
		.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
	struct addrinfo *found = NULL;
	bool any = strcmp(parts->host, "*") == 0;
	int rc;

	if (any)
		hints.ai_flags |= AI_PASSIVE;
	list->n = 0;
	rc = getaddrinfo(any ? NULL : parts->host, parts->port, &hints, &found);
	if (rc != 0)
		return rc;
	for (const struct addrinfo *a = found; a != NULL && list->n < ADDRESS_LIST_MAX; a = a->ai_next)
	{
		struct socket_address *to = &list->addresses[list->n];

		if (a->ai_addrlen > sizeof(to->storage))
			continue;
		memset(&to->storage, 0, sizeof(to->storage));
		memcpy(&to->storage, a->ai_addr, a->ai_addrlen);
		to->length = a->ai_addrlen;
		list->n++;
	}
	freeaddrinfo(found);
	return list->n > 0 ? 0 : EAI_NONAME;
}

bool address_numeric(const struct address_parts *parts, struct address_list *list)
{
	return resolve(parts, list, AI_NUMERICHOST) == 0;
}

int address_resolve(const struct address_parts *parts, struct address_list *list)
{
	return resolve(parts, list, 0);
}

bool address_is_loopback(const struct socket_address *address)
{
	if (address->storage.ss_family == AF_INET)
	{
		const struct sockaddr_in *in = (const struct sockaddr_in *) &address->storage;

		return ntohl(in->sin_addr.s_addr) >> 24 == 127;
	}
	if (address->storage.ss_family == AF_INET6)
	{
		const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *) &address->storage;

		if (IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr))
			return in6->sin6_addr.s6_addr[12] == 127;
		return IN6_IS_ADDR_LOOPBACK(&in6->sin6_addr);
	}
	return false;
}

void address_text(const struct socket_address *address, char *text, size_t size)
{
	char host[INET6_ADDRSTRLEN] = "?";

	if (address->storage.ss_family == AF_INET)
	{
		const struct sockaddr_in *in = (const struct sockaddr_in *) &address->storage;

		inet_ntop(AF_INET, &in->sin_addr, host, sizeof(host));
		snprintf(text, size, "%s:%u", host, (unsigned) ntohs(in->sin_port));
	}
	else if (address->storage.ss_family == AF_INET6)
	{
		const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *) &address->storage;

		inet_ntop(AF_INET6, &in6->sin6_addr, host, sizeof(host));
		snprintf(text, size, "[%s]:%u", host, (unsigned) ntohs(in6->sin6_port));
	}
	else
		snprintf(text, size, "unknown address");
}

bool transport_address_valid(const char *address, bool any_host)
{
	struct address_parts parts;

	return address_split(address, &parts) && (any_host || strcmp(parts.host, "*") != 0);
}

bool transport_is_loopback(const char *address)
{
	struct address_parts parts;
	struct address_list list;

	if (!address_split(address, &parts))
		return false;
	if (strcmp(parts.host, "localhost") == 0)
		return true;
	return address_numeric(&parts, &list) && address_is_loopback(&list.addresses[0]);
}
