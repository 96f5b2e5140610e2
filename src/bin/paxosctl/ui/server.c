/*
 * server.c - "paxosctl ui": the console's HTTP requests, and the checks that each has to pass.
 *
 * Whoever can send a request acts as the user's role, so every path begins with a random token.  A cookie would not do, because
 * browsers send it to all ports of localhost.  Two more checks protect a user whose token has leaked to a web site: Host defeats
 * DNS rebinding, and Origin defeats cross-site requests.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/host_port.h"
#include "command.h"
#include "http.h"
#include "request.h"
#include "say.h"
#include "ui.h"

#define TOKEN_BYTES 16
#define MAX_BODY (32 << 20) /* a value of 8 MB, with room for JSON's escapes */
#define BODY_MS 120000      /* to send a request's body or receive its answer, which needs the token */

static const struct page_file
{
	const char *name;
	size_t size;
	const unsigned char *bytes;
} page_files[] = {
#include "page_files.h"
};

static const char *const security_headers[][2] = {
	{"Content-Security-Policy",
	 "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
	 "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
	 "require-trusted-types-for 'script'; trusted-types 'none'"},
	{"Cache-Control", "no-store"},
	{"Cross-Origin-Opener-Policy", "same-origin"},
	{"Cross-Origin-Resource-Policy", "same-origin"},
	{"Referrer-Policy", "same-origin"},
	{"X-Content-Type-Options", "nosniff"},
};

struct server
{
	struct ui ui;
	struct http_server http;
	char prefix[2 * TOKEN_BYTES + 2]; /* a slash and the token */
};

struct body
{
	size_t length;
	size_t capacity;
	char bytes[];
};

/* ---------------------------------------------------------------- answers */

/* Every answer goes through here, so that none lacks the security headers.  Takes ownership of the response. */
static enum MHD_Result send_response(struct MHD_Connection *http, unsigned int status,
									 struct MHD_Response *response, const char *header_name,
									 const char *header_value)
{
	enum MHD_Result result;

	MHD_add_response_header(require_memory(response), header_name, header_value);
	for (size_t i = 0; i < sizeof security_headers / sizeof security_headers[0]; i++)
		MHD_add_response_header(response, security_headers[i][0], security_headers[i][1]);
	result = MHD_queue_response(http, status, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result respond(struct MHD_Connection *http, unsigned int status, const char *type,
							   const void *bytes, size_t length, enum MHD_ResponseMemoryMode memory)
{
	return send_response(http, status, MHD_create_response_from_buffer(length, (void *) bytes, memory),
						 MHD_HTTP_HEADER_CONTENT_TYPE, type);
}

static enum MHD_Result refuse(struct MHD_Connection *http, unsigned int status, const char *reason)
{
	return respond(http, status, "text/plain; charset=utf-8", reason, strlen(reason), MHD_RESPMEM_PERSISTENT);
}

/* The page's relative links need the final slash, which gets lost when an address is copied. */
static enum MHD_Result add_slash(const struct server *server, struct MHD_Connection *http)
{
	struct MHD_Response *empty = MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);
	char *location = format_text("%s/", server->prefix);
	enum MHD_Result result = send_response(http, MHD_HTTP_FOUND, empty, MHD_HTTP_HEADER_LOCATION, location);

	free(location);
	return result;
}

static const char *media_type(const char *name)
{
	const char *extension = strrchr(name, '.');

	if (strcmp(extension, ".js") == 0)
		return "text/javascript; charset=utf-8";
	if (strcmp(extension, ".css") == 0)
		return "text/css; charset=utf-8";
	return strcmp(extension, ".svg") == 0 ? "image/svg+xml" : "text/html; charset=utf-8";
}

static enum MHD_Result serve_file(struct MHD_Connection *http, const char *name)
{
	for (size_t i = 0; i < sizeof page_files / sizeof page_files[0]; i++)
	{
		const struct page_file *file = &page_files[i];

		if (strcmp(file->name, name[0] != '\0' ? name : "index.html") == 0)
			return respond(http, MHD_HTTP_OK, media_type(file->name), file->bytes, file->size,
						   MHD_RESPMEM_PERSISTENT);
	}
	return refuse(http, MHD_HTTP_NOT_FOUND, "There is no such page.\n");
}

/* Returns NULL if there is no such call, or its request is malformed. */
static json_t *call(struct server *server, struct MHD_Connection *http, const char *name, json_t *request)
{
	if (strcmp(name, "api/state") == 0)
		return monitor_state(&server->ui, json_integer_value(json_object_get(request, "seen")));
	if (strcmp(name, "api/run") == 0)
		return statement_run(&server->ui, request, http_socket(http));
	if (strcmp(name, "api/cancel") != 0)
		return NULL;
	statement_cancel(&server->ui, json_integer_value(json_object_get(request, "id")));
	return json_object();
}

static enum MHD_Result serve_call(struct server *server, struct MHD_Connection *http, const char *name,
								  const struct body *body)
{
	json_t *request = json_loadb(body->bytes, body->length, 0, NULL);
	json_t *answer;
	char *text;

	if (request == NULL)
		return refuse(http, MHD_HTTP_BAD_REQUEST, "The text has a NUL character, or is not valid Unicode.\n");
	http_set_deadline(&server->http, http, NEVER);
	answer = call(server, http, name, request);
	http_set_deadline(&server->http, http, now_ms() + BODY_MS);
	json_decref(request);
	if (answer == NULL)
		return refuse(http, MHD_HTTP_BAD_REQUEST, "The request is malformed.\n");
	text = require_memory(json_dumps(answer, JSON_COMPACT));
	json_decref(answer);
	return respond(http, MHD_HTTP_OK, "application/json", text, strlen(text), MHD_RESPMEM_MUST_FREE);
}

/* ---------------------------------------------------------------- admitting a request */

static const char *header(struct MHD_Connection *http, const char *name)
{
	return MHD_lookup_connection_value(http, MHD_HEADER_KIND, name);
}

/* Only a name can be rebound, so any IP address passes.  So does any port, since a tunnel may change it. */
static bool is_own_host(const struct server *server, const char *host)
{
	struct host_port parsed = host_port_parse(host);
	char *name = copy_bytes(parsed.host, parsed.host_length);
	struct in6_addr address;
	bool own = inet_pton(parsed.kind == HOST_IPV6 ? AF_INET6 : AF_INET, name, &address) == 1 ||
			   strcasecmp(name, "localhost") == 0 || strcasecmp(name, server->http.host) == 0;

	free(name);
	return own;
}

/* The time that this takes does not depend on how much of the token is right. */
static bool has_token(const struct server *server, const char *path)
{
	size_t length = strlen(server->prefix);
	volatile unsigned char difference = 0;

	if (strnlen(path, length) < length)
		return false;
	for (size_t i = 0; i < length; i++)
		difference |= (unsigned char) (path[i] ^ server->prefix[i]);
	return difference == 0 && (path[length] == '/' || path[length] == '\0');
}

/* Returns why the request is forbidden, or NULL. */
static const char *check_access(const struct server *server, struct MHD_Connection *http, const char *path)
{
	const char *host = header(http, MHD_HTTP_HEADER_HOST);
	const char *origin = header(http, MHD_HTTP_HEADER_ORIGIN);

	if (host == NULL || !is_own_host(server, host))
		return "The console does not answer to this host name. Use the address that paxosctl ui printed.\n";
	if (origin != NULL && (strncmp(origin, "http://", 7) != 0 || strcasecmp(origin + 7, host) != 0))
		return "The console does not accept requests from other sites.\n";
	if (!has_token(server, path))
		return "This address lacks the current token. Use the whole address that paxosctl ui printed.\n";
	return NULL;
}

/* Answers from the headers alone where it can, so that no body is read without the token. */
static enum MHD_Result admit(struct server *server, struct MHD_Connection *http, const char *path,
							 const char *method, void **request)
{
	const char *forbidden = check_access(server, http, path);
	const char *length = header(http, MHD_HTTP_HEADER_CONTENT_LENGTH);
	unsigned long long capacity = length != NULL ? strtoull(length, NULL, 10) : 0;
	struct body *body;

	if (forbidden != NULL)
		return refuse(http, MHD_HTTP_FORBIDDEN, forbidden);
	if (path[strlen(server->prefix)] == '\0')
		return add_slash(server, http);
	if (strcmp(method, "POST") != 0 && strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0)
		return refuse(http, MHD_HTTP_METHOD_NOT_ALLOWED, "The console accepts only GET and POST.\n");
	if (header(http, MHD_HTTP_HEADER_TRANSFER_ENCODING) != NULL)
		return refuse(http, MHD_HTTP_LENGTH_REQUIRED, "The request needs a Content-Length.\n");
	if (capacity > MAX_BODY)
		return refuse(http, 413, "The request is larger than 32 MB.\n");
	body = resize(NULL, sizeof *body + capacity);
	*body = (struct body){.capacity = capacity};
	*request = body;
	http_set_deadline(&server->http, http, now_ms() + BODY_MS);
	return MHD_YES;
}

/* The library calls this once for the headers, once for each part of the body, and once at the end. */
static enum MHD_Result on_request(void *context, struct MHD_Connection *http, const char *path,
								  const char *method, const char *version, const char *part,
								  size_t *part_length, void **request)
{
	struct server *server = context;
	struct body *body = *request;
	const char *name;

	if (body == NULL)
		return admit(server, http, path, method, request);
	if (*part_length > body->capacity - body->length)
		return MHD_NO;
	if (*part_length > 0)
	{
		memcpy(body->bytes + body->length, part, *part_length);
		body->length += *part_length;
		*part_length = 0;
		return MHD_YES;
	}
	name = path + strlen(server->prefix) + 1;
	return strcmp(method, "POST") == 0 ? serve_call(server, http, name, body) : serve_file(http, name);
}

/* ---------------------------------------------------------------- the command */

static bool make_token(struct server *server)
{
	unsigned char bytes[TOKEN_BYTES];

	if (getentropy(bytes, sizeof bytes) != 0)
	{
		complain("could not generate random bytes: %s", strerror(errno));
		return false;
	}
	server->prefix[0] = '/';
	for (size_t i = 0; i < sizeof bytes; i++)
		snprintf(server->prefix + 1 + 2 * i, 3, "%02x", bytes[i]);
	return true;
}

static void print_address(struct server *server, int listener)
{
	struct sockaddr_storage address;
	socklen_t length = sizeof address;
	char host[NI_MAXHOST] = "", port[NI_MAXSERV] = "";
	const char *shown = server->http.host;

	if (getsockname(listener, (struct sockaddr *) &address, &length) == 0)
		getnameinfo((struct sockaddr *) &address, length, host, sizeof host, port, sizeof port,
					NI_NUMERICHOST | NI_NUMERICSERV);
	if (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0)
		shown = "localhost";
	printf(strchr(shown, ':') != NULL ? "http://[%s]:%s%s/\n" : "http://%s:%s%s/\n", shown, port,
		   server->prefix);
	fflush(stdout);
	remark("Open this address in a browser, and keep it private: it gives access as your role. Ctrl-C stops "
		   "the console.");
	if (strncmp(host, "127.", 4) != 0 && strcmp(host, "::1") != 0)
		remark("WARNING:  The console accepts connections from the network, and does not encrypt them.");
}

static enum exit_status serve(struct server *server, const struct connection *given, int listener)
{
	json_object_seed(0); /* before there are threads */
	interrupt_on_termination(true);
	monitor_start(&server->ui, given);
	print_address(server, listener);
	http_serve(&server->http, listener, on_request, server);
	monitor_stop(&server->ui);
	interrupt_on_termination(false);
	interrupt_forget();
	return EXIT_DONE;
}

/* Whether the node that has just answered also accepts the console's own connections.  A pooler does not. */
static bool accepts_console(struct ui *ui, const struct connection *given)
{
	const struct node *address = &given->nodes[given->at];
	const struct ui_node node = {.ui = ui,
								 .address = {address->host, address->hostaddr, address->port, NULL}};
	char *trouble;
	bool accepts;

	PQfinish(ui_connect(&node, SESSION_CONSOLE, NULL, &trouble, NULL));
	accepts = trouble == NULL;
	if (!accepts)
		complain("%s", trouble);
	free(trouble);
	return accepts;
}

enum exit_status run_ui(struct session *session, const struct arguments *arguments)
{
	const struct statement probe = {.query = {.text = "SELECT"}};
	const char *address = option_or(arguments, OPTION_LISTEN, "0");
	struct server *server = require_memory(calloc(1, sizeof *server));
	int listener = make_token(server) ? http_listen(&server->http, address) : -1;
	enum exit_status status = EXIT_NOT_DONE;

	/* Wrong options are better reported here than on the page.  This also prompts for the password, if one is needed. */
	if (listener >= 0)
		PQclear(request(session, arguments, &probe, &status));
	if (status == EXIT_DONE)
	{
		server->ui.read_only = arguments->option[OPTION_READ_ONLY] != NULL;
		ui_prepare_models(&server->ui, &session->connection);
		status = accepts_console(&server->ui, &session->connection) ? EXIT_DONE : EXIT_NOT_DONE;
		connection_leave(&session->connection, NULL);
	}
	if (status == EXIT_DONE)
		status = serve(server, &session->connection, listener);
	else if (listener >= 0)
		close(listener);
	free(server);
	return status;
}
