/*
 * http.h - an HTTP server with a thread for each connection, over libmicrohttpd.
 */
#ifndef HTTP_H
#define HTTP_H

#include <microhttpd.h>
#include <pthread.h>
#include <stdbool.h>

/* Further connections are closed at once.  Each takes two of the usual 1,024 file descriptors. */
#define HTTP_MAX_CLIENTS 256

/* An open HTTP connection. */
struct http_client
{
	bool in_use;
	int socket;
	int64_t deadline_ms;
};

struct http_server
{
	char host[256]; /* as --listen gave it */
	pthread_mutex_t lock;
	struct http_client clients[HTTP_MAX_CLIENTS]; /* protected by the lock */
};

/* Returns a socket that listens on "[HOST:]PORT", or -1 after reporting the error. */
int http_listen(struct http_server *server, const char *address);

/* Answers requests until Ctrl-C, and closes the socket.  A request's state must be NULL or one block from malloc(). */
void http_serve(struct http_server *server, int listener, MHD_AccessHandlerCallback on_request,
				void *context);

/* Sets the time at which the connection is closed, unless its request has been completed. */
void http_set_deadline(struct http_server *server, struct MHD_Connection *http, int64_t deadline_ms);

int http_socket(struct MHD_Connection *http);

#endif /* HTTP_H */
