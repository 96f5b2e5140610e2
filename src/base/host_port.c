/*
 * host_port.c - splits an address into its host and port.
 */
#include "base/host_port.h"

#include <stdint.h>
#include <string.h>

static bool is_number(const char *text)
{
	return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

struct host_port host_port_parse(const char *text)
{
	const char *colon = strrchr(text, ':');
	const char *port = colon != NULL && is_number(colon + 1) ? colon + 1 : NULL;
	size_t length = port != NULL ? (size_t) (colon - text) : strlen(text);

	if (text[0] == '/')
		return (struct host_port){HOST_DIRECTORY, text, length, port};
	if (length > 2 && text[0] == '[' && text[length - 1] == ']')
		return (struct host_port){HOST_IPV6, text + 1, length - 2, port};
	if (length > 0 && strcspn(text, ":[] \t\r\n") >= length)
		return (struct host_port){HOST_NAME, text, length, port};
	return (struct host_port){HOST_INVALID, text, length, port};
}

int port_parse(const char *text)
{
	int port = 0;

	if (text == NULL || !is_number(text))
		return PORT_INVALID;
	for (; *text != '\0' && port <= UINT16_MAX; text++)
		port = 10 * port + (*text - '0');
	return port <= UINT16_MAX ? port : PORT_INVALID;
}

bool host_is_loopback(const char *host)
{
	return strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
		   (strncmp(host, "127.", 4) == 0 && host[strspn(host, "0123456789.")] == '\0');
}
