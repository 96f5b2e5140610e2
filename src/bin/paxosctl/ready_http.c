/*
 * ready_http.c - "paxosctl ready --listen" answers a load balancer's HTTP checks, with Patroni's paths and status codes.
 *
 * Each probe logs in anew, because an open session would keep answering on a server that no longer admits clients.  Only one probe
 * runs at a time, and it answers all checks that have arrived by its end.  Clients are not authenticated, so they learn only the
 * role, and errors go to standard error.
 */
#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "ready.h"
#include "request.h"
#include "say.h"
#include "ui/http.h"
#include "ui/ui.h"

#define PROBE_MS 2000 /* unless --timeout is given */

enum role
{
	ROLE_DOWN,
	ROLE_WITNESS,
	ROLE_UNREADY,
	ROLE_REPLICA,
	ROLE_PRIMARY
};

static const char *const role_names[] = {"down", "witness", "unready", "replica", "primary"};

/* A path answers 200 for the roles from "least" to "most". */
static const struct endpoint
{
	const char *path;
	enum role least, most;
} endpoints[] = {{"/", ROLE_PRIMARY, ROLE_PRIMARY},           {"/primary", ROLE_PRIMARY, ROLE_PRIMARY},
				 {"/master", ROLE_PRIMARY, ROLE_PRIMARY},     {"/leader", ROLE_PRIMARY, ROLE_PRIMARY},
				 {"/read-write", ROLE_PRIMARY, ROLE_PRIMARY}, {"/replica", ROLE_REPLICA, ROLE_REPLICA},
				 {"/read-only", ROLE_REPLICA, ROLE_PRIMARY},  {"/readiness", ROLE_REPLICA, ROLE_PRIMARY},
				 {"/health", ROLE_UNREADY, ROLE_PRIMARY},     {"/liveness", ROLE_DOWN, ROLE_PRIMARY}};

struct sample
{
	enum role role;
	double lag_bytes; /* INFINITY if it is unknown */
	bool lag_was_asked;
	int64_t ended_ms;
};

struct prober
{
	pthread_mutex_t lock; /* protects the rest, and is held during a probe */
	struct connection connection;
	int64_t timeout_ms;
	struct sample sample;
	char *last_report;
};

/* ---------------------------------------------------------------- probing */

/* Copies a query's one value, or "" for NULL.  After a failure, the node's trouble has the reason. */
static bool read_value(struct connection *connection, const char *sql, int64_t until, char value[32])
{
	PGresult *result = ui_execute(connection->server, sql, until - now_ms());
	bool has_value = PQresultStatus(result) == PGRES_TUPLES_OK;

	snprintf(value, 32, "%s", has_value && PQntuples(result) > 0 ? PQgetvalue(result, 0, 0) : "");
	if (!has_value)
		connection_blame(connection, result != NULL ? trouble_text(result, connection->server)
													: copy_text("timed out waiting for the server"));
	PQclear(result);
	return has_value;
}

static struct sample probe(struct connection *connection, bool wants_lag, int64_t until)
{
	static const char lag[] = "SELECT lag_bytes FROM paxoskv.stat_physical WHERE node_id" IS
							  "pg_catalog.current_setting('paxoskv.node_id')::integer";
	static const char witness[] = "SELECT pg_catalog.current_setting('paxoskv.witness', true)";
	struct sample sample = {ROLE_DOWN, INFINITY, .lag_was_asked = wants_lag};
	char readiness[32], value[32];

	if (connection_open(connection, until) != REACH_YES || !read_value(connection, witness, until, value))
		return sample;
	/* A node that lags can take all the time to admit that, but it is not down. */
	sample.role = strcmp(value, "on") == 0 ? ROLE_WITNESS : ROLE_UNREADY;
	if (!read_value(connection, "SHOW paxoskv.readiness", until, readiness) ||
		!readiness_has_role(readiness, NULL))
		return sample;
	sample.role = readiness_has_role(readiness, "primary") ? ROLE_PRIMARY : ROLE_REPLICA;
	/* A follower of keys is ready only if it has just caught up. */
	if (strcmp(readiness, "standby") != 0)
		sample.lag_bytes = 0;
	else if (wants_lag && read_value(connection, lag, until, value) && value[0] != '\0')
		sample.lag_bytes = atof(value);
	return sample;
}

static void report_change(struct prober *prober)
{
	const char *trouble = prober->connection.nodes[0].trouble;
	const char *role = role_names[prober->sample.role];
	char *text;

	if (trouble == NULL)
		text = format_text("role: %s", role);
	else if (prober->sample.role != ROLE_REPLICA)
		text = format_text("role: %s: %s", role, trouble);
	else
		text = format_text("could not read the lag: %s\n"
						   "HINT:  Connect to the database of the keys, as a member of paxoskv_monitor.",
						   trouble);
	if (prober->last_report == NULL || strcmp(text, prober->last_report) != 0)
		remark("%s", text);
	free(prober->last_report);
	prober->last_report = text;
}

static struct sample take_sample(struct prober *prober, bool wants_lag)
{
	int64_t arrived_ms = now_ms();
	struct sample sample;

	pthread_mutex_lock(&prober->lock);
	sample = prober->sample;
	if (arrived_ms >= sample.ended_ms || (wants_lag && !sample.lag_was_asked && sample.role == ROLE_REPLICA))
	{
		sample = probe(&prober->connection, wants_lag, now_ms() + prober->timeout_ms);
		sample.ended_ms = now_ms();
		prober->sample = sample;
		report_change(prober);
		connection_leave(&prober->connection, NULL);
	}
	pthread_mutex_unlock(&prober->lock);
	return sample;
}

/* ---------------------------------------------------------------- requests */

/* Lowers the limit to a "lag" parameter's size.  Anything else makes it negative, since a condition must not be ignored. */
static enum MHD_Result parse_parameter(void *max_lag, enum MHD_ValueKind kind, const char *name,
									   const char *value)
{
	static const char *const units[] = {"B", "kB", "MB", "GB", "TB"};
	double bytes = -1;

	/* Patroni's name for the only kind of lag that is measured here. */
	if (strcmp(name, "mode") == 0 && value != NULL && strcmp(value, "apply") == 0)
		return MHD_YES;
	if (strcmp(name, "lag") == 0 && value != NULL && isdigit((unsigned char) value[0]))
	{
		char *unit;
		double number = strtod(value, &unit);

		for (int i = 0; i < (int) (sizeof units / sizeof units[0]); i++)
			if (strcmp(unit[0] != '\0' ? unit : "B", units[i]) == 0)
				bytes = fmin(ldexp(number, 10 * i), (double) INT64_MAX);
	}
	*(double *) max_lag = fmin(*(double *) max_lag, bytes);
	return MHD_YES;
}

/* The library closes the connection, because this comes before any request body.  So idle checkers hold no threads. */
static enum MHD_Result respond(struct MHD_Connection *http, unsigned int status, const char *field,
							   const char *value)
{
	char *body = format_text("{\"%s\": \"%s\"}\n", field, value);
	struct MHD_Response *response =
		require_memory(MHD_create_response_from_buffer(strlen(body), body, MHD_RESPMEM_MUST_FREE));
	enum MHD_Result result;

	MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/json");
	MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
	MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD, OPTIONS");
	result = MHD_queue_response(http, status, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result on_request(void *prober, struct MHD_Connection *http, const char *path,
								  const char *method, const char *version, const char *part,
								  size_t *part_length, void **request)
{
	const struct endpoint *endpoint = NULL;
	double max_lag = INFINITY;
	struct sample sample;
	bool passes;

	for (size_t i = 0; i < sizeof endpoints / sizeof endpoints[0]; i++)
		if (strcmp(path, endpoints[i].path) == 0)
			endpoint = &endpoints[i];
	if (endpoint == NULL)
		return respond(http, MHD_HTTP_NOT_FOUND, "error", "no such path");
	if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0 && strcmp(method, "OPTIONS") != 0)
		return respond(http, MHD_HTTP_METHOD_NOT_ALLOWED, "error", "method not allowed");
	MHD_get_connection_values(http, MHD_GET_ARGUMENT_KIND, parse_parameter, &max_lag);
	if (max_lag < 0 || (isfinite(max_lag) && endpoint->least < ROLE_REPLICA))
		return respond(http, MHD_HTTP_BAD_REQUEST, "error",
					   "the only condition is a replica's lag, as in /replica?lag=16MB");
	if (endpoint->least == ROLE_DOWN)
		return respond(http, MHD_HTTP_OK, "state", "running");
	sample = take_sample(prober, isfinite(max_lag));
	passes = sample.role >= endpoint->least && sample.role <= endpoint->most && sample.lag_bytes <= max_lag;
	return respond(http, passes ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE, "role",
				   role_names[sample.role]);
}

enum exit_status serve_readiness(const struct connection *model, const struct arguments *arguments)
{
	struct http_server server = {0};
	struct prober prober = {PTHREAD_MUTEX_INITIALIZER, *model,
							.timeout_ms =
								arguments->option[OPTION_TIMEOUT] != NULL ? timeout_of(arguments) : PROBE_MS};
	int listener = http_listen(&server, arguments->option[OPTION_LISTEN]);

	if (listener < 0)
		return EXIT_NOT_DONE;
	prober.connection.ask_password = false;
	interrupt_on_termination(true);
	(void) take_sample(&prober, false); /* reports wrong options before the first check */
	http_serve(&server, listener, on_request, &prober);
	interrupt_on_termination(false);
	interrupt_forget();
	free(prober.last_report);
	return EXIT_DONE;
}
