/*
 * connection.h - the nodes that the user named, and a connection to one of them.
 *
 * Any node will do, so which one it is is nobody's business but this file's and ask.c's: nodes are tried in their order,
 * and who fails is left for the next.  libpq finds out by itself what isn't given (environment, service file, .pgpass).
 */
#ifndef CONNECTION_H
#define CONNECTION_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "arguments.h"
#include "memory.h"

/*
 * Every session starts with these, so that no default of its role, its database or the server can break a command.  The user's own options
 * come later, and take precedence.  A command that cannot allow that repeats these with connection_duplicate().
 */
#define SESSION_OPTIONS                                                                                      \
	"-c default_transaction_isolation=read\\ committed -c default_transaction_read_only=off "                \
	"-c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 "                     \
	"-c idle_session_timeout=0 -c exit_on_error=off -c client_min_messages=notice -c row_security=on "       \
	"-c datestyle=ISO -c intervalstyle=postgres -c bytea_output=hex -c extra_float_digits=1 "                \
	"-c standard_conforming_strings=on -c array_nulls=on -c quote_all_identifiers=off "                      \
	"-c local_preload_libraries= -c paxoskv.standby_reads=off"
/* For a session that must stay on the node that it has reached. */
#define DIRECT_OPTIONS SESSION_OPTIONS " -c paxoskv.relay=off"

/* A true condition that turns off transaction_timeout.  Servers before PostgreSQL 17 would reject that as a startup option. */
#define NO_TRANSACTION_TIMEOUT                                                                               \
	"(SELECT pg_catalog.count(pg_catalog.set_config('transaction_timeout', '0', false)) "                    \
	"WHERE pg_catalog.current_setting('transaction_timeout', true) IS NOT NULL) OPERATOR(pg_catalog.>=) 0"

struct node
{
	char *host;     /* NULL: libpq's default */
	char *hostaddr; /* the same */
	char *port;
	char *trouble; /* why it was left; NULL: it was not */
	bool
		has_refused_login; /* the last one failed after the server had asked for a password, which may have been wrong */
};

/* Writes the node's address as messages show it. */
void describe_node(const struct node *node, char *text, size_t size);

/* What libpq is told: keywords and values, with NULL behind the last. */
#define MAX_SETTINGS 80
struct settings
{
	const char *keyword[MAX_SETTINGS + 1];
	const char *value[MAX_SETTINGS + 1];
	int count;
};

struct connection
{
	struct settings settings;
	struct node *nodes;
	int n_nodes;
	int at;      /* the node that is connected, or is next */
	bool pinned; /* no other one will do */
	int64_t connect_ms;
	bool ask_password;         /* unless --no-password */
	bool avoids_relay;         /* sets paxoskv.relay=off, if the server accepts that option */
	bool accepts_plain_server; /* without the extension; "version" is then empty */
	bool keeps_defaults;       /* omits SESSION_OPTIONS, for a session that runs the user's own SQL */
	PGconn *server;            /* NULL: none */
	int encoding;              /* of what came from there last */
	char sqlstate[6];          /* of the last statement's error, or "" */
	bool has_restore_failed; /* that error is one of a restore's worker, which has ended without committing */
	char *schema;            /* where the functions are, as SQL writes it */
	char *functions;         /* their names, each between spaces */
	char *version;           /* of the extension there */
};

/* False: the options are wrong, and it has said so. */
bool connection_prepare(struct connection *connection, const struct arguments *arguments);

/* These access a libpq option.  A new value applies to the next connection, and must outlive it. */
const char *connection_setting(const struct connection *connection, const char *keyword);
void connection_set(struct connection *connection, const char *keyword, const char *value);

/* Opens and closes a TCP connection.  Returns NULL if that works, or else the reason. */
const char *connection_probe(const char *host, const char *port);

/* Returns a second, unopened connection to the same nodes, with more startup options.  Close it with connection_leave(). */
struct connection connection_duplicate(const struct connection *connection, const char *more_options);

/*
 * Returns an unopened connection to one node, for use by another thread.  It shares the settings of "model", speaks UTF8 and
 * never prompts.  The node belongs to the caller, and receives the connection's trouble.
 */
struct connection connection_to_node(const struct connection *model, struct node *node);

/*
 * Makes an unopened connection to a shard, with the settings and credentials of "model".  The addresses are written as for
 * paxos_add_shard().  Returns false if they are invalid, and has reported that.  Either way, release it with connection_free().
 */
bool connection_to_addresses(struct connection *connection, const struct connection *model,
							 const char *addresses);

/* Closes and frees a connection that connection_to_addresses() has made, or one that is zero. */
void connection_free(struct connection *connection);

enum reach
{
	REACH_YES,
	REACH_NO,         /* its trouble says why */
	REACH_INTERRUPTED /* by Ctrl-C */
};

/* Connects to the node that is next, unless that is so already. */
enum reach connection_open(struct connection *connection, int64_t until);

/* Returns a connection string for the current node, without passwords, for a program's command line.  The caller frees it. */
char *connection_string(const struct connection *connection);

/* Replaces each "@" in a statement with the extension's schema.  The caller frees the result. */
char *connection_qualify(const struct connection *connection, const char *text);

/* The first "@function" of a statement that this server's extension lacks, or NULL.  The caller frees it. */
char *connection_missing_function(const struct connection *connection, const char *text);

/* Where it said nothing in time: what it said before tells more, as there may have been little time left. */
void connection_leave_late(struct connection *connection, const char *trouble);

/* From now on node i alone is asked; -1: any again. */
void connection_pin(struct connection *connection, int i);

/* Sends the rest of the command to the host itself, even if the role is relayed.  A change closes the connection. */
void connection_avoid_relay(struct connection *connection, bool avoids_relay);

/* How many nodes there are to choose from. */
int connection_choices(const struct connection *connection);

/* Notes what is wrong with this node; forgives all.  Takes the text over; NULL: nothing. */
void connection_blame(struct connection *connection, char *trouble);
void connection_forgive(struct connection *connection);

/* Notes it, and leaves this node for the next one. */
void connection_leave(struct connection *connection, char *trouble);

/* Ends what runs there, if that server listens; waits for nothing. */
void connection_cancel(const struct connection *connection);

/* What is wrong with each node, and which it is if there are several.  The caller's to free. */
struct texts connection_troubles(const struct connection *connection);

/* As an error message names it, of a result or, without one, of the connection.  The caller's to free. */
char *trouble_text(const PGresult *result, const PGconn *server);

#endif /* CONNECTION_H */
