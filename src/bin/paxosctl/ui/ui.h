/*
 * ui.h - the server side of the web console.
 *
 * The page (page/) knows what the views show, and sends the SQL for it.  This side knows the credentials, and offers the page
 * two things: the latest state of every node (monitor.c), and running a statement on one of them (statement.c).  server.c
 * admits the requests.  The console therefore has no privileges of its own, beyond those of the user's role.
 *
 * Every HTTP connection has a thread, and so has every node.  All of them end once interrupt_came() is true.
 */
#ifndef UI_H
#define UI_H

#include <jansson.h>
#include <pthread.h>

#include "connection.h"

#define UI_MAX_NODES 64
#define UI_RECENT_IDS 256

struct ui;

/* The IDs of the last statements of some kind. */
struct recent_ids
{
	json_int_t ids[UI_RECENT_IDS];
	unsigned int count;
};

/* A server that the user listed, or that was found in the list of members. */
struct ui_node
{
	struct ui *ui;
	struct node address;
	char label[300];
	int expected_id; /* the member that a found server has to be; 0 for a listed one */
	char *expected_cluster;
	pthread_t monitor;

	/* The rest is protected by ui->lock. */
	bool is_member;   /* false once a found server has left the cluster */
	bool was_tried;   /* the first attempt to connect has ended */
	int node_id;      /* as it last said; 0 if it never did */
	char *trouble;    /* why it cannot be used, or NULL */
	int64_t heard_ms; /* when it last answered */
	json_t *samples;  /* the latest result of each of the monitor's queries */
	struct recent_ids started;
	PGconn *idle_view; /* a connection that the next query of a view can reuse */
};

enum session_kind
{
	SESSION_CONSOLE, /* for the console's own SQL, with a search_path that no other role can write to */
	SESSION_USER,    /* for SQL that the user typed */
	N_SESSION_KINDS
};

struct ui
{
	/* Constant while the threads run. */
	struct connection models[N_SESSION_KINDS];
	bool read_only;

	pthread_mutex_t lock;
	pthread_cond_t changed; /* broadcast when generation grows, and when a page appears */
	json_int_t generation;  /* counts the changes that a page should show at once */
	int64_t viewed_ms;      /* when a page last asked for the state */
	struct ui_node nodes[UI_MAX_NODES];
	int n_nodes;
	struct recent_ids canceled;
};

/* ---- node_link.c */

void ui_prepare_models(struct ui *ui, const struct connection *given);

/* Returns a new connection, or NULL and the reason, which the caller frees.  "schema" can be NULL. */
PGconn *ui_connect(const struct ui_node *node, enum session_kind kind, char **schema, char **trouble,
				   bool *is_refused);

/* Runs a statement of the console's own.  Returns its last result, or NULL if the server did not answer in time. */
PGresult *ui_execute(PGconn *server, const char *sql, int64_t timeout_ms);

/* Returns a JSON string.  If the text is not UTF8, its bytes outside of ASCII are replaced. */
json_t *ui_string(const char *text, size_t length);

/* Returns the fields of an error or notice.  Without a result, the message is the connection's. */
json_t *ui_report(const PGresult *result, const PGconn *server);

/* ---- monitor.c */

void monitor_start(struct ui *ui, const struct connection *given);
void monitor_stop(struct ui *ui);

/* Returns the state of all nodes.  If it is still that of generation "seen", waits up to a second for a change. */
json_t *monitor_state(struct ui *ui, json_int_t seen);

/* ---- statement.c */

/* Returns the answer, or NULL if the request is malformed.  The statement is canceled if the browser closes its socket. */
json_t *statement_run(struct ui *ui, json_t *request, int browser_socket);
void statement_cancel(struct ui *ui, json_int_t id);

#endif /* UI_H */
