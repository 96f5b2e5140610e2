/*
 * monitor.c - keeps the latest state of every node for the console, and finds the members that the user did not list.
 *
 * Each node has a thread and a connection of its own, so a node that hangs delays no other.  All open pages share the samples,
 * and no node is queried while no page is open.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/host_port.h"
#include "ui.h"
#include "wait.h"

#define ANSWER_MS 5000 /* a node that takes longer is disconnected */
#define RECONNECT_MS 500
#define LONG_PAUSE_MS 30000 /* after errors that repeating would only add to the server's log */
#define UNWATCHED_MS 5000   /* without a request for this long, no page is open */
#define LONG_POLL_MS 1000

#define ROWS_OF(relation) "SELECT coalesce(json_agg(r), '[]') FROM " relation " AS r"

#define IS_OTHER_PROGRAM "application_name <> current_setting('application_name')"

/* Who the session is, and which of the extension's functions it may call. */
#define SESSION_QUERY                                                                                        \
	"SELECT json_build_object('node_id', current_setting('paxoskv.node_id', true)::int,"                     \
	" 'physical', current_setting('paxoskv.physical', true)::boolean,"                                       \
	" 'user', current_user, 'database', current_database(), 'version', e.extversion,"                        \
	" 'schema', e.extnamespace::regnamespace::text, 'cluster_name', "                                        \
	"current_setting('paxoskv.cluster_name', true),"                                                         \
	" 'functions', ARRAY(SELECT DISTINCT p.proname FROM pg_depend AS d JOIN pg_proc AS p ON p.oid = d.objid" \
	"  WHERE d.classid = p.tableoid AND d.refclassid = e.tableoid AND d.refobjid = e.oid AND d.deptype = "   \
	"'e'"                                                                                                    \
	"  AND has_function_privilege(p.oid, 'EXECUTE'))) FROM pg_extension AS e WHERE e.extname = 'paxoskv'"

/*
 * Each query returns one JSON value.  None may wait for another node, or this one would look silent; page/health.js runs those that do.
 * The periods keep an open page below 1% of a core.
 */
static const struct sample
{
	const char *name;
	int period_ms;
	const char *sql; /* "@" is the extension's schema */
	bool needs_term; /* of physical mode */
} samples[] = {
	{"session", 30000, SESSION_QUERY, false},
	{"status", 500, "SELECT to_json(s) FROM @paxos_status() AS s", false},
	{"ping", 500, "SELECT '{}'", false}, /* instead of the status, if the role may not read that */
	{"members", 1000,
	 "SELECT json_build_object('nodes', (" ROWS_OF("paxoskv.nodes") "), 'changes', (" ROWS_OF(
		 "paxoskv.changes") "), 'transfers', (" ROWS_OF("paxoskv.snapshot_progress") "))",
	 false},
	{"calls", 2000,
	 "SELECT json_build_object('clock', extract(epoch FROM now()), 'rows', (" ROWS_OF(
		 "(SELECT * FROM paxoskv.stat_calls WHERE calls > 0)") "))",
	 false},
	{"zones", 5000, ROWS_OF("paxoskv.zones"), false},
	{"shard", 5000, ROWS_OF("paxoskv.stat_shard"), false},
	{"successors", 1000, ROWS_OF("paxoskv.read_successors()"), true},
	{"physical", 1000, ROWS_OF("paxoskv.stat_physical"), true},
	/* Only a transaction that writes takes an ID, whereas xact_commit would count the console's own queries too. */
	{"writes", 2000,
	 "SELECT json_build_object('clock', extract(epoch FROM now()),"
	 " 'xid', pg_snapshot_xmax(pg_current_snapshot())::text::numeric, 'lsn', CASE WHEN pg_is_in_recovery()"
	 " THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0')",
	 true},
	{"sessions", 2000,
	 "SELECT json_build_object('count', count(*),"
	 " 'relayed', count(*) FILTER (WHERE starts_with(query, 'relayed to ')),"
	 " 'relay_roles', current_setting('paxoskv.relay_roles'), 'archive_mode', "
	 "current_setting('archive_mode'))"
	 " FROM pg_stat_activity WHERE backend_type = 'client backend' AND " IS_OTHER_PROGRAM,
	 true},
	/* On a standby, each reading of this view would log a warning. */
	{"pins", 2000,
	 "SELECT json_build_object('count', CASE WHEN primary_id = node_id THEN (SELECT count(*)"
	 " FROM paxoskv.pinned_sessions WHERE " IS_OTHER_PROGRAM ") END) FROM @paxos_status()",
	 true},
};

#define N_SAMPLES ((int) (sizeof samples / sizeof samples[0]))

/* The state of one node's thread. */
struct monitor
{
	struct ui_node *node;
	PGconn *server;
	char *schema;
	bool has_status;
	bool has_term;
	bool prepared[N_SAMPLES];
	int64_t due_ms[N_SAMPLES];
	int64_t pause_ms; /* after the last attempt to connect */
};

static void *monitor_main(void *node);

/* ---------------------------------------------------------------- the shared state; callers hold ui->lock */

static void announce(struct ui *ui)
{
	ui->generation++;
	pthread_cond_broadcast(&ui->changed);
}

static void wait_for_change(struct ui *ui, int64_t until)
{
	const struct timespec time = {until / 1000, until % 1000 * 1000000};

	pthread_cond_timedwait(&ui->changed, &ui->lock, &time);
}

static void add_node(struct ui *ui, struct node address, int expected_id, const char *expected_cluster)
{
	struct ui_node *node = &ui->nodes[ui->n_nodes];

	*node = (struct ui_node){.ui = ui,
							 .address = {address.host, address.hostaddr, address.port, NULL},
							 .expected_id = expected_id,
							 .expected_cluster = copy_text(expected_cluster),
							 .is_member = true,
							 .samples = json_object()};
	describe_node(&node->address, node->label, sizeof node->label);
	if (pthread_create(&node->monitor, NULL, monitor_main, node) != 0)
		require_memory(NULL);
	ui->n_nodes++;
}

/* ---------------------------------------------------------------- finding members */

/* The list of members has no SQL ports, but they usually share one.  No other port is tried, as it would get the password. */
static void find_member(struct ui *ui, int id, const char *peer_address, const char *port,
						const char *cluster)
{
	struct host_port peer = host_port_parse(peer_address);
	struct node address = {.host = copy_bytes(peer.host, peer.host_length), .port = copy_text(port)};
	bool known = ui->n_nodes == UI_MAX_NODES;
	char label[sizeof ui->nodes[0].label];

	describe_node(&address, label, sizeof label);
	for (int i = 0; i < ui->n_nodes; i++)
	{
		struct ui_node *node = &ui->nodes[i];
		bool same_address = strcmp(node->label, label) == 0;

		if (node->expected_id == id && same_address)
			node->is_member = true;
		known |= same_address || (node->expected_id == 0 && (node->node_id == id || !node->was_tried));
	}
	if (known)
	{
		free(address.host);
		free(address.port);
	}
	else
		add_node(ui, address, id, cluster);
}

static void find_members(const struct monitor *monitor, const json_t *members)
{
	struct ui *ui = monitor->node->ui;
	const json_t *status = json_object_get(monitor->node->samples, "status");
	const char *cluster = json_string_value(json_object_get(status, "cluster_id"));

	/* A node without a quorum may have an outdated list. */
	if (cluster == NULL || (ui->n_nodes > 1 && !json_is_true(json_object_get(status, "quorum"))))
		return;
	for (int i = 0; i < ui->n_nodes; i++)
	{
		if (strcmp(ui->nodes[i].expected_cluster, cluster) == 0)
			ui->nodes[i].is_member = false;
	}
	for (size_t i = 0; i < json_array_size(members); i++)
	{
		const json_t *member = json_array_get(members, i);
		const char *address = json_string_value(json_object_get(member, "address"));
		int id = (int) json_integer_value(json_object_get(member, "node_id"));

		if (address != NULL && address[0] != '\0')
			find_member(ui, id, address, PQport(monitor->server), cluster);
	}
}

/* Whether a server that was found is another one than the member that was looked for. */
static bool is_stranger(const struct ui_node *node, const json_t *status)
{
	const char *cluster = json_string_value(json_object_get(status, "cluster_id"));

	return node->expected_id != 0 && json_object_get(status, "error") == NULL &&
		   (json_integer_value(json_object_get(status, "node_id")) != node->expected_id ||
			(cluster != NULL && strcmp(cluster, node->expected_cluster) != 0));
}

/* ---------------------------------------------------------------- one node's thread */

/* Takes ownership of "trouble". */
static void disconnect(struct monitor *monitor, char *trouble, int64_t pause_ms)
{
	struct ui_node *node = monitor->node;

	PQfinish(monitor->server);
	free(monitor->schema);
	*monitor = (struct monitor){.node = node};

	pthread_mutex_lock(&node->ui->lock);
	if (node->trouble == NULL)
		announce(node->ui);
	free(node->trouble);
	node->trouble = trouble;
	node->was_tried = true;
	pthread_mutex_unlock(&node->ui->lock);

	/* The signal may go to another thread, so the wait has to be short. */
	for (int64_t until = now_ms() + pause_ms; now_ms() < until && !interrupt_came();)
		wait_until(-1, 0, now_ms() + RECONNECT_MS);
}

static bool differs(const json_t *old, const json_t *new, const char *field)
{
	const json_t *before = json_object_get(old, field);
	const json_t *after = json_object_get(new, field);

	return before != after && !json_equal(before, after);
}

/* Takes ownership of "value". */
static void publish(struct monitor *monitor, const char *name, json_t *value)
{
	struct ui_node *node = monitor->node;
	const json_t *old;
	bool is_status = strcmp(name, "status") == 0;

	pthread_mutex_lock(&node->ui->lock);
	old = json_object_get(node->samples, name);
	if (old == NULL || (is_status && (node->trouble != NULL || differs(old, value, "role") ||
									  differs(old, value, "leader_id") || differs(old, value, "primary_id") ||
									  differs(old, value, "quorum"))))
		announce(node->ui);
	json_object_set_new(node->samples, name, value);
	node->heard_ms = now_ms();
	if (is_status)
	{
		free(node->trouble);
		node->trouble = NULL;
		node->was_tried = true;
		monitor->has_status = json_object_get(value, "role") != NULL;
		monitor->has_term = json_is_integer(json_object_get(value, "term"));
	}
	else if (strcmp(name, "session") == 0)
		node->node_id = (int) json_integer_value(json_object_get(value, "node_id"));
	else if (json_object_get(value, "nodes") != NULL)
		find_members(monitor, json_object_get(value, "nodes"));
	pthread_mutex_unlock(&node->ui->lock);
}

/* Planning would cost the server more than running these queries does, so they are prepared. */
static PGresult *query_sample(struct monitor *monitor, int i)
{
	PGresult *result;
	char *sql;

	if (!monitor->prepared[i])
	{
		char *qualified = connection_qualify(&(struct connection){.schema = monitor->schema}, samples[i].sql);

		sql = format_text("PREPARE %s AS %s", samples[i].name, qualified);
		result = ui_execute(monitor->server, sql, ANSWER_MS);
		free(qualified);
		free(sql);
		if (PQresultStatus(result) != PGRES_COMMAND_OK)
			return result;
		PQclear(result);
		monitor->prepared[i] = true;
	}
	sql = format_text("EXECUTE %s", samples[i].name);
	result = ui_execute(monitor->server, sql, ANSWER_MS);
	free(sql);
	return result;
}

static void take_sample(struct monitor *monitor, int i)
{
	PGresult *result = query_sample(monitor, i);
	const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	json_t *value = NULL;
	bool is_lasting;

	if (result == NULL || PQstatus(monitor->server) != CONNECTION_OK)
	{
		char *trouble = PQstatus(monitor->server) == CONNECTION_OK ? copy_text("the server does not respond")
																   : trouble_text(result, monitor->server);

		PQclear(result);
		disconnect(monitor, trouble, RECONNECT_MS);
		return;
	}
	/* These are a missing privilege, and a view or function that an older version lacks. */
	is_lasting = sqlstate != NULL && (strcmp(sqlstate, "42501") == 0 || strcmp(sqlstate, "42P01") == 0 ||
									  strcmp(sqlstate, "42883") == 0);
	monitor->due_ms[i] = now_ms() + (is_lasting ? LONG_PAUSE_MS : samples[i].period_ms);
	if (PQntuples(result) == 1)
		value = json_loads(PQgetvalue(result, 0, 0), 0, NULL);
	if (value == NULL)
		value = json_pack("{so}", "error", ui_report(result, monitor->server));
	PQclear(result);
	if (strcmp(samples[i].name, "status") == 0 && is_stranger(monitor->node, value))
	{
		json_decref(value);
		disconnect(monitor, copy_text("another server answers at this address"), LONG_PAUSE_MS);
	}
	else
		publish(monitor, samples[i].name, value);
}

/* Takes the samples that are due, and waits for the next.  A server that dies ends the wait by closing the socket. */
static void take_samples(struct monitor *monitor)
{
	int64_t next = now_ms() + RECONNECT_MS;

	/* Queries that are nearly due share this wake-up of the backend. */
	for (int i = 0; i < N_SAMPLES && monitor->server != NULL; i++)
	{
		bool is_needed = (monitor->has_term || !samples[i].needs_term) &&
						 (!monitor->has_status || strcmp(samples[i].name, "ping") != 0);

		if (is_needed && monitor->due_ms[i] <= now_ms() + RECONNECT_MS / 2)
			take_sample(monitor, i);
	}
	if (monitor->server != NULL && wait_until(PQsocket(monitor->server), POLLIN, next) == WAKE_READY &&
		!PQconsumeInput(monitor->server))
		disconnect(monitor, trouble_text(NULL, monitor->server), RECONNECT_MS);
}

/* Returns true if a page wants this node's state.  Otherwise it waits a moment for that. */
static bool is_wanted(const struct monitor *monitor)
{
	struct ui *ui = monitor->node->ui;
	bool wanted;

	pthread_mutex_lock(&ui->lock);
	wanted = now_ms() - ui->viewed_ms < UNWATCHED_MS && (monitor->node->is_member || monitor->server != NULL);
	if (!wanted)
		wait_for_change(ui, now_ms() + RECONNECT_MS);
	pthread_mutex_unlock(&ui->lock);
	return wanted;
}

/* Repeating a wrong password could lock the role, but libpq does not tell that from a refusal that passes.  So the pause grows. */
static void reconnect(struct monitor *monitor)
{
	bool is_refused;
	char *trouble;

	monitor->server = ui_connect(monitor->node, SESSION_CONSOLE, &monitor->schema, &trouble, &is_refused);
	if (monitor->server != NULL || !is_refused)
		monitor->pause_ms = RECONNECT_MS;
	else
		monitor->pause_ms = monitor->pause_ms < LONG_PAUSE_MS / 4 ? 4 * monitor->pause_ms : LONG_PAUSE_MS;
	if (monitor->server == NULL)
		disconnect(monitor, trouble, monitor->pause_ms);
}

static void *monitor_main(void *node)
{
	struct monitor monitor = {.node = node, .pause_ms = RECONNECT_MS};

	while (!interrupt_came())
	{
		if (!is_wanted(&monitor))
			continue;
		if (monitor.server != NULL)
			take_samples(&monitor);
		else
			reconnect(&monitor);
	}
	PQfinish(monitor.server);
	free(monitor.schema);
	return NULL;
}

/* ---------------------------------------------------------------- for the server */

void monitor_start(struct ui *ui, const struct connection *given)
{
	pthread_condattr_t attributes;

	pthread_condattr_init(&attributes);
	pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC); /* the clock of now_ms() */
	pthread_cond_init(&ui->changed, &attributes);
	pthread_mutex_init(&ui->lock, NULL);
	pthread_mutex_lock(&ui->lock);
	ui->viewed_ms = now_ms(); /* a page is about to be opened */
	for (int i = 0; i < given->n_nodes && i < UI_MAX_NODES; i++)
		add_node(ui, given->nodes[i], 0, "");
	pthread_mutex_unlock(&ui->lock);
}

void monitor_stop(struct ui *ui)
{
	/* A thread adds nodes only behind its own, so n_nodes is final once all threads so far have ended. */
	for (int i = 0;; i++)
	{
		bool done;

		pthread_mutex_lock(&ui->lock);
		pthread_cond_broadcast(&ui->changed);
		done = i == ui->n_nodes;
		pthread_mutex_unlock(&ui->lock);
		if (done)
			break;
		pthread_join(ui->nodes[i].monitor, NULL);
	}
	for (int i = 0; i < ui->n_nodes; i++)
	{
		PQfinish(ui->nodes[i].idle_view);
		json_decref(ui->nodes[i].samples);
		free(ui->nodes[i].trouble);
		free(ui->nodes[i].expected_cluster);
	}
}

static json_t *describe(const struct ui_node *node)
{
	return json_pack("{so si si sb so* sI so}", "label", ui_string(node->label, strlen(node->label)),
					 "node_id", node->node_id, "expected_id", node->expected_id, "tried", node->was_tried,
					 "trouble",
					 node->trouble != NULL ? ui_string(node->trouble, strlen(node->trouble)) : NULL, "age_ms",
					 (json_int_t) (now_ms() - node->heard_ms), "samples", json_deep_copy(node->samples));
}

json_t *monitor_state(struct ui *ui, json_int_t seen)
{
	int64_t until = now_ms() + LONG_POLL_MS;
	json_t *servers = json_array();
	json_t *state;
	bool was_asleep;

	pthread_mutex_lock(&ui->lock);
	was_asleep = now_ms() - ui->viewed_ms >= UNWATCHED_MS;
	ui->viewed_ms = now_ms();
	if (was_asleep)
	{
		/* The samples are old.  Healthy nodes replace them within moments, and must not look unresponsive meanwhile. */
		pthread_cond_broadcast(&ui->changed);
		pthread_mutex_unlock(&ui->lock);
		wait_until(-1, 0, now_ms() + 150);
		pthread_mutex_lock(&ui->lock);
	}
	while (!was_asleep && ui->generation == seen && now_ms() < until && !interrupt_came())
		wait_for_change(ui, until);
	for (int i = 0; i < ui->n_nodes; i++)
		json_array_append_new(servers, describe(&ui->nodes[i]));
	state =
		json_pack("{sI sb so}", "generation", ui->generation, "read_only", ui->read_only, "servers", servers);
	pthread_mutex_unlock(&ui->lock);
	return state;
}
