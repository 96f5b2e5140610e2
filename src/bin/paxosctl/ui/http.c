/*
 * http.c - the HTTP server behind the console and "paxosctl ready --listen": its socket, its threads and its clients' deadlines.
 */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/host_port.h"
#include "exit_status.h"
#include "http.h"
#include "say.h"
#include "wait.h"

#define REQUEST_MS 10000 /* to send a request's headers; also ends an idle connection */

/* ---------------------------------------------------------------- deadlines */

int http_socket(struct MHD_Connection *http)
{
	return MHD_get_connection_info(http, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

/* The library's own timeout starts over with every byte, so a slow client could hold its connection forever. */
void http_set_deadline(struct http_server *server, struct MHD_Connection *http, int64_t deadline_ms)
{
	struct http_client *client =
		MHD_get_connection_info(http, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;

	pthread_mutex_lock(&server->lock);
	if (client != NULL)
		client->deadline_ms = deadline_ms;
	pthread_mutex_unlock(&server->lock);
}

/* Idle connections must not use up the limit.  Closing one takes a moment, so this begins before the limit is reached. */
static void close_oldest_client(struct http_server *server)
{
	struct http_client *oldest = NULL;

	for (struct http_client *client = server->clients; client < server->clients + HTTP_MAX_CLIENTS; client++)
		if (client->in_use && client->deadline_ms < (oldest != NULL ? oldest->deadline_ms : NEVER))
			oldest = client;
	if (oldest != NULL)
	{
		shutdown(oldest->socket, SHUT_RDWR);
		oldest->deadline_ms = NEVER;
	}
}

static void on_connection(void *context, struct MHD_Connection *http, void **client,
						  enum MHD_ConnectionNotificationCode code)
{
	struct http_server *server = context;

	pthread_mutex_lock(&server->lock);
	if (code == MHD_CONNECTION_NOTIFY_CLOSED && *client != NULL)
	{
		close(((struct http_client *) *client)->socket);
		((struct http_client *) *client)->in_use = false;
	}
	for (int i = 0; i < HTTP_MAX_CLIENTS && code == MHD_CONNECTION_NOTIFY_STARTED && *client == NULL; i++)
	{
		if (server->clients[i].in_use)
			continue;
		if (i >= HTTP_MAX_CLIENTS * 3 / 4)
			close_oldest_client(server);
		/* A duplicate cannot come to mean another socket before this entry is released. */
		server->clients[i] = (struct http_client){true, dup(http_socket(http)), now_ms() + REQUEST_MS};
		*client = &server->clients[i];
	}
	pthread_mutex_unlock(&server->lock);
}

static void close_late_clients(struct http_server *server)
{
	pthread_mutex_lock(&server->lock);
	for (int i = 0; i < HTTP_MAX_CLIENTS; i++)
	{
		if (server->clients[i].in_use && now_ms() > server->clients[i].deadline_ms)
			shutdown(server->clients[i].socket, SHUT_RDWR);
	}
	pthread_mutex_unlock(&server->lock);
}

static void on_completed(void *server, struct MHD_Connection *http, void **request,
						 enum MHD_RequestTerminationCode code)
{
	free(*request);
	*request = NULL;
	http_set_deadline(server, http, now_ms() + REQUEST_MS);
}

/* ---------------------------------------------------------------- listening */

/* Takes "[HOST:]PORT" apart, into server->host and the result.  Returns NULL if it is invalid. */
static const char *parse_address(struct http_server *server, const char *address)
{
	struct host_port parsed = host_port_parse(address);
	const char *port = parsed.port != NULL ? parsed.port : address;

	if (port_parse(port) == PORT_INVALID)
	{
		complain("invalid address \"%s\" in --listen\nHINT:  Specify a port, such as 8432, or HOST:PORT.",
				 address);
		return NULL;
	}
	if (parsed.port != NULL && parsed.host_length > 0)
		snprintf(server->host, sizeof server->host, "%.*s", (int) parsed.host_length, parsed.host);
	else
		snprintf(server->host, sizeof server->host, "127.0.0.1");
	return port;
}

int http_listen(struct http_server *server, const char *address)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
	const char *port = parse_address(server, address);
	struct addrinfo *found;
	int listener, failure;

	if (port == NULL)
		return -1;
	failure = getaddrinfo(server->host, port, &hints, &found);
	if (failure != 0)
	{
		complain("could not resolve \"%s\": %s", server->host, gai_strerror(failure));
		return -1;
	}
	listener = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (listener < 0 || setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) != 0 ||
		bind(listener, found->ai_addr, found->ai_addrlen) != 0 || listen(listener, HTTP_MAX_CLIENTS) != 0)
	{
		complain("could not listen on %s, port %s: %s\nHINT:  Choose another address with --listen.",
				 server->host, port, strerror(errno));
		if (listener >= 0)
			close(listener);
		listener = -1;
	}
	freeaddrinfo(found);
	return listener;
}

void http_serve(struct http_server *server, int listener, MHD_AccessHandlerCallback on_request, void *context)
{
	struct MHD_Daemon *daemon;

	pthread_mutex_init(&server->lock, NULL);
	daemon = MHD_start_daemon(MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC, 0,
							  NULL, NULL, on_request, context, MHD_OPTION_LISTEN_SOCKET, listener,
							  MHD_OPTION_CONNECTION_LIMIT, (unsigned int) HTTP_MAX_CLIENTS,
							  MHD_OPTION_NOTIFY_CONNECTION, on_connection, server,
							  MHD_OPTION_NOTIFY_COMPLETED, on_completed, server, MHD_OPTION_END);
	if (daemon == NULL)
	{
		complain("could not start the HTTP server: %s", strerror(errno));
		exit(EXIT_NOT_DONE);
	}
	while (wait_until(-1, 0, now_ms() + 250) != WAKE_INTERRUPTED)
		close_late_clients(server);
	MHD_stop_daemon(daemon);
}
