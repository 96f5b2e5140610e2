/*
 * setup.h - the parts of "paxosctl init", "join", "renew" and "leave".
 *
 * Each command first checks what it can, and collects its changes in a plan.  A plan has only what is still missing, so repeating a
 * command resumes it.  From the top down, a file calls only those below it:
 *
 *	 init.c, join.c, application.c	the commands,
 *	 renew.c, leave.c, upgrade.c	likewise
 *	 restart.c, shared.c			the commands for all nodes at once: restarts, and the shared configuration
 *	 standby.c						joining in physical mode
 *	 dependencies.c					what a joining machine lacks
 *	 configuration.c				all that makes a server a node
 *	 settings.c, rules.c			its settings, and its lines of pg_hba.conf
 *	 connection_strings.c			what an application needs to connect
 *	 certificates.c					its CA, certificate and key
 *	 join_file.c					the file that "init" writes for "join"
 *	 network.c						tests of addresses and ports
 *	 verdict.c						the wait for a healthy cluster
 *	 plan.c							showing, confirming and making changes
 *	 server.c						the local server, its user and its restart
 *	 runtime.c						errors, memory and SQL
 *
 * No function returns after an error, and all strings and results live until the command ends.
 */
#ifndef SETUP_H
#define SETUP_H

#include <sys/types.h>

#include "ask.h"
#include "base/host_port.h"
#include "base/physical_files.h"
#include "base/role_names.h"
#include "base/shared_files.h"
#include "session.h"

/* Its members are admitted by pg_hba.conf and relayed, so a new application needs no change of any node's files. */
#define APPLICATION_ROLE "paxoskv_app"
/* The partition in which joining servers reserve their node IDs. */
#define RESERVATIONS "'paxosctl_joins'::text"
/* A regular expression for the settings that name a file or directory. */
#define FILE_SETTINGS ".*[_.](file|keyfile|dir|directory)"
/* A query for a file in the server's CREDENTIALS_DIRECTORY.  It returns NULL if there is none. */
#define READ_CREDENTIAL                                                                                      \
	"SELECT coalesce(pg_read_file(d || '" PRIVATE_DIRECTORY                                                  \
	"/' || $1, 0, 65536, true), pg_read_file(d || $1, 0, 65536, true))"                                      \
	" FROM regexp_replace(current_setting('config_file'), '[^/]*$', '" CREDENTIALS_DIRECTORY "/') AS d"
/* Expressions on row "r" of pg_hba_file_rules.  From PostgreSQL 16 on, a rule can be in an included file. */
#define RULE_FILE "coalesce(to_jsonb(r) ->> 'file_name', current_setting('hba_file'))"
#define RULE_PLACE "format('line %s of \"%s\"', line_number, " RULE_FILE ")"
#define IS_REMOTE_RULE "(address !~ '^(127[.][0-9.]*|::1|localhost|samehost)$' OR netmask !~ '^(255|ffff)')"
#define ADDED_MARK "\t# added by paxosctl"
#define AUTOMATIC_FILE "postgresql.auto.conf"
/* An expression on a row of pg_file_settings. */
#define SETTING_LAYER                                                                                        \
	"CASE substring(sourcefile FROM '[^/]*$') WHEN '" AUTOMATIC_FILE                                         \
	"' THEN 'automatic' WHEN '" SHARED_SETTINGS_FILE "' THEN 'shared' ELSE 'file' END"
/* An expression on row "p" of paxoskv.stat_physical, which lacks that column in 0.7.0. */
#define IS_WITNESS "to_jsonb(p) ->> 'is_witness' = 'true'"
#define PROMOTE "SELECT pg_promote(true, 86400)"
/* Unlike the other commands, these do not qualify the names in their SQL. */
#define SETUP_OPTIONS                                                                                        \
	DIRECT_OPTIONS " -c search_path=pg_catalog,pg_temp -c client_min_messages=warning -c role=none"
/* Only a superuser can give this option.  No session could begin if one of those libraries were missing. */
#define NO_SESSION_LIBRARIES " -c session_preload_libraries="

#define PLAN_FILES_MAX 64
#define PLAN_STATEMENTS_MAX 6

struct file_change
{
	const char *path;
	const char *old_text; /* NULL if the file does not exist */
	const char *new_text; /* likewise; the same pointer if the file does not change */
	const char *shown;    /* the lines to show; NULL for a credential */
	mode_t mode;
};

struct plan
{
	const char *statements[PLAN_STATEMENTS_MAX];
	const char *descriptions[PLAN_STATEMENTS_MAX]; /* without passwords */
	int n_statements;
	struct file_change files[PLAN_FILES_MAX];
	int n_files;
	const char *restart_command; /* NULL if a reload is enough */
};

struct address
{
	const char *host;
	const char *port;
};

/* What the local server is to become. */
struct node_spec
{
	const char *id;
	struct address address;
	const char *members; /* the value of paxoskv.join; NULL for the first node */
	const char *cluster_name;
	const char *database;
	const char *relay_roles;
	const char *password;
	const char *secret;         /* NULL keeps the configured file */
	const char *ca_certificate; /* PEM, or NULL if there is no CA yet */
	const char *ca_key;         /* PEM, or NULL if the CA is the user's */
	const PGresult *settings;   /* from settings_read_members(), or NULL */
	bool is_physical;
	bool is_witness;
	bool forgets_cluster; /* it may have the log of an earlier one */
};

struct tls_files
{
	const char *certificate;
	const char *key;
	const char *ca;
};

struct setup
{
	const struct arguments *arguments;
	struct session *session;
	struct connection local;
	struct connection member;  /* a node that the join file names, or in physical mode the primary */
	struct connection watcher; /* a second connection to that node */
	const char *config_file;
	const char *data_directory;
	int lock; /* a descriptor of the data directory, or 0 */
	bool restarts_as_root;
	bool is_renewing;
	bool is_leaving;
	bool must_close; /* "leave --force": a server that cannot be restarted stays down */
	void (*on_failure)(struct setup *setup); /* runs once, if an error or an interrupt ends the command */
	struct plan plan;
};

/* runtime.c */
enum exit_status setup_run(struct session *session, const struct arguments *arguments,
						   enum exit_status (*command)(struct setup *setup));
void setup_fail(const char *format, ...) __attribute__((noreturn, format(printf, 1, 2)));
/* Runs a step whose failure is reported, but does not end the command.  Returns whether it has succeeded. */
bool setup_attempt(struct setup *setup, void (*step)(struct setup *setup, const void *argument),
				   const void *argument);
/* Fails with errno unless "succeeded" is true. */
void setup_check(bool succeeded, const char *action, const char *path);
/* From now on, an error leaves work that the next run has to finish. */
void setup_note_change(void);
/* Sleeps between two polls. */
void setup_pause(void);
/* Prints a line for the user. */
void setup_print(const char *format, ...) __attribute__((format(printf, 1, 2)));
const char *keep_text(char *text);
#define keep_format(...) keep_text(format_text(__VA_ARGS__))
/* Returns the text between two such quotes, with "escaped" in place of each that it contains. */
const char *quote_text(const char *text, char quote, const char *escaped);
#define quote_name(text) quote_text(text, '"', "\"\"")
#define quote_word(text) quote_text(text, '\'', "'\\''")
/* Returns the next item of a list without the spaces around it, and advances *list.  Returns NULL at the end. */
const char *next_item(const char **list, char separator);
const char *random_hex(int bytes);
/* The result ends with a slash, unless it is ".". */
const char *directory_of(const char *path);
/* Returns NULL if the file does not exist. */
const char *read_optional_file(const char *path);
const char *read_required_file(const char *path);

/* Returns whether a connection with SETUP_OPTIONS can be opened, if necessary without the libraries for sessions. */
bool sql_try_connect(struct connection *connection);
/* The words are the statement's text and its parameters.  If "may_fail" is set, an error returns NULL and is not reported. */
const PGresult *sql_run(struct connection *connection, bool may_fail, const char *const *words);
#define sql_rows(connection, ...) sql_run(connection, false, (const char *const[]){__VA_ARGS__, NULL})
#define sql_try(connection, ...) sql_run(connection, true, (const char *const[]){__VA_ARGS__, NULL})
/* Returns the first value, or "" if it is null or there is none. */
const char *first_value(const PGresult *rows);
#define sql_value(...) first_value(sql_rows(__VA_ARGS__))
#define sql_is_true(...) (sql_value(__VA_ARGS__)[0] == 't')
/* Runs a statement that may contain users' names. */
void sql_execute(struct connection *connection, const char *text);
bool sql_try_execute(struct connection *connection, const char *text);
const char *sql_setting(struct connection *connection, const char *name);
bool sql_is_physical(struct connection *connection);
const char *sql_read_file(struct connection *connection, const char *path);
/* Returns a literal with the password's verifier, so that the password cannot reach the server log. */
const char *sql_password(struct connection *connection, const char *password);

/* server.c */
/* Connects to the local server, waits for an archive recovery, and checks that the server can be set up.  Root then acts as the server's user. */
void local_open(struct setup *setup);
/* Switches between the server's user and the one that has run paxosctl. */
void local_act_as_caller(bool as_caller);
void local_use_database(struct setup *setup, const char *database);
/* Falls back on --dbname, "postgres" and "template1".  Returns whether it has connected. */
bool local_use_any_database(struct setup *setup, const char *preferred);
/* Uses the database for the keys if it exists, and returns whether paxoskv is running in it. */
bool local_enter_database(struct setup *setup, const char *database);
/* The name is relative to the data directory. */
bool local_has_file(const struct setup *setup, const char *name);
/* False if paxoskv is inactive after a restore. */
bool local_is_preloaded(struct setup *setup);
bool local_runs_physical_mode(struct setup *setup);
bool local_is_witness(struct setup *setup);
bool local_is_standby(struct setup *setup);
void local_refuse_standby(struct setup *setup);
bool local_is_at_recovery_target(struct setup *setup);
void local_plan_end_of_recovery(struct setup *setup);
/* Describes an object of the current database that a new one would not have, or returns "". */
const char *local_find_object(struct setup *setup);
/* Whether paxoskv is preloaded, and the current database has the extension. */
bool local_has_extension(struct setup *setup);
/* Returns the value that the setting would have after a restart, or "". */
const char *local_configured(struct setup *setup, const char *name);
/* Returns where that file belongs. */
const char *local_credential(const struct setup *setup, const char *name);
/* Returns the file of that name in CREDENTIALS_DIRECTORY itself, where releases before 0.7.0 kept the secrets too. */
const char *local_plain_credential(const struct setup *setup, const char *name);
/* Reads the file from either place.  Returns NULL if there is none. */
const char *local_read_credential(const struct setup *setup, const char *name);
/* Resolves a setting's file name as the server does. */
const char *local_path(const struct setup *setup, const char *name);
/* Describes a line of the configuration files with which the server could not start, or returns "". */
const char *local_find_broken_line(struct setup *setup);
/* These fail if the server might not start again. */
void local_check_pending_settings(struct setup *setup);
void local_check_libraries(struct setup *setup, const char *libraries);
void local_check_ssl_files(struct setup *setup);
const char *local_find_restart_command(struct setup *setup);
/* Returns whether the server is running afterwards. */
bool local_restart(struct setup *setup);

/* plan.c */
void plan_statement(struct setup *setup, const char *text, const char *description);
/* Returns false if the file already has that text. */
bool plan_credential(struct setup *setup, const char *name, const char *text, mode_t mode);
/* Returns a configuration file as planned so far; "" if it does not exist. */
const char *plan_text(struct setup *setup, const char *path);
/* Replaces a part of that text, which begins with a line. */
void plan_splice(struct setup *setup, const char *path, const char *start, const char *end,
				 const char *lines);
/* The sign is + or -. */
void plan_show_line(struct setup *setup, const char *path, char sign, const char *line);
/* Creates an empty file in the data directory. */
void plan_signal(struct setup *setup, const char *name);
void plan_removal(struct setup *setup, const char *path);
void plan_restart(struct setup *setup);
/* Adds a line at the offset that find_offset() returns for the file's text; strlen appends it. */
void plan_line(struct setup *setup, const char *path, const char *line,
			   size_t (*find_offset)(const char *text));
/* Shows the plan, followed by last_steps, and asks whether to go on.  Returns false for --dry-run. */
bool plan_confirm(struct setup *setup, const char *last_steps, bool must_ask);
void plan_apply(struct setup *setup);
/* Replaces a file atomically and durably. */
void write_file(const char *path, const char *text, mode_t mode);

/* verdict.c */
enum verdict_wait
{
	VERDICT_AT_ONCE,
	VERDICT_SETTLED,
	VERDICT_COMPARED /* all nodes must also have the same rows */
};

/* Prints the verdict.  Having fewer than three nodes does not count against the exit status. */
enum exit_status verdict_await(struct connection *connection, enum verdict_wait wait);

/* network.c */
struct address address_parse(const char *text);
/* Returns the ADDRESS argument, the fallback if that is not empty, or this machine's name. */
struct address address_of_node(const struct setup *setup, const char *fallback);
const char *address_text(struct address address);
struct address address_for_sql(struct setup *setup, const char *host);
void network_check_member(struct address address);
/* Fails if a node of the cluster that the data or the configuration came from is running. */
void network_check_former_members(struct setup *setup);
/* Checks that the address leads to a free port of this machine, from the member if there is one. */
void network_check_own(struct setup *setup, struct address address);
/* Returns the host if this machine can listen on it, and otherwise the address from which it has reached the member. */
const char *network_listen_address(struct setup *setup, const char *host);
void network_check_sql_port(struct setup *setup, const char *host);

/* join_file.c */
/* False if the file has lines of the user's, which writing it would lose. */
bool join_file_is_writable(const char *path);
void join_file_check_path(const char *path);
/* Fails if the server rejects the password.  Uses setup->member. */
void join_file_check_login(struct setup *setup, struct address sql_address, const char *database,
						   const char *password);
/* Returns HOST:PORT,HOST:PORT for all members but the witnesses. */
const char *list_sql_addresses(struct connection *member);
void join_file_write(const char *path, const char *addresses, const char *database, const char *password);
/* Prepares setup->member. */
void join_file_read(struct setup *setup, const char *path);

/* Makes an unopened connection to a member, as DBA_ROLE, in place of the one that was there. */
void prepare_admin_login(struct connection *connection, struct address address, const char *database,
						 const char *password);

/* connection_strings.c */
/*
 * Prints libpq's form on standard output, and the others on standard error.  "hosts" is HOST:PORT,HOST:PORT.  A role or database that is
 * NULL becomes a placeholder, and a password that is NULL is left out.
 */
void print_connection_settings(const char *hosts, const char *database, const char *role,
							   const char *password, bool has_ssl);

/* certificates.c */
struct tls_files certificates_plan(struct setup *setup, const struct node_spec *node);
/* Returns the day on which the certificate in that file expires. */
const char *certificate_end(const char *path);

/* settings.c */
/* Returns those that a joining server gets.  Each row has a name, and its values in the ordinary files, from ALTER SYSTEM, and as shared. */
const PGresult *settings_read_members(struct setup *setup, const struct node_spec *node);
/* Returns the value that a joining server will have. */
const char *settings_choose_value(struct setup *setup, const struct node_spec *node, const char *name);
void settings_plan_copies(struct setup *setup, const struct node_spec *node);
/* Returns the names of the ALTER SYSTEM values that settings_share_automatic() would move, or "". */
const char *settings_find_automatic(struct setup *setup, bool is_physical);
/* Moves those into the first version of a new cluster's shared configuration. */
void settings_share_automatic(struct setup *setup, bool is_physical);
/* Plans the file of shared settings, after all other settings. */
void settings_plan_shared(struct setup *setup, const struct node_spec *node);
void settings_plan_node(struct setup *setup, const struct node_spec *node);
/* Moves the secrets that an earlier release has left where backups include them. */
void settings_plan_private_files(struct setup *setup);
/* Whether the server has a certificate for its clients that paxosctl must not replace. */
bool settings_keep_certificate(struct setup *setup);
void settings_plan_tls(struct setup *setup, struct tls_files files);
/* Does nothing unless the server has been restored from a backup. */
void settings_plan_no_archiving(struct setup *setup);
void settings_plan_leaving(struct setup *setup, bool is_physical);
/* A closed server accepts no TCP connections. */
void settings_plan_closed(struct setup *setup, bool is_closed);

/* rules.c */
/* Returns the next line with its continuations and without its comment, or NULL at the end. */
const char *rules_next(const char **text);
/* Returns the rules that a joining server copies from the member, one per line. */
const char *rules_read_copies(struct setup *setup, const struct node_spec *node);
/* Returns the lines of the server's pg_ident.conf that are not shared. */
const char *rules_read_own_maps(struct connection *server);
/* Once a server has joined, removes the rule that has kept the command's own login working.  Uses setup->watcher. */
void rules_drop_own_login(struct setup *setup);
void rules_plan(struct setup *setup, const struct node_spec *node);
/* Plans only the lines for --clients. */
void rules_plan_clients(struct setup *setup, const struct node_spec *node);
void rules_plan_leaving(struct setup *setup);
/* Warns about lines that take precedence over those for APPLICATION_ROLE. */
void rules_warn_about_order(struct setup *setup, const char *database);

/* standby.c */
/* Unless that node is the primary itself, connects setup->member to the one that it follows.  Returns false after a failure that may_fail allows. */
bool standby_connect_to_primary(struct setup *setup, struct connection *node, const char *password,
								bool may_fail);
/* Returns this server's node ID if the cluster has admitted it, or "". */
const char *standby_find_membership(struct setup *setup, const struct node_spec *node);
/* Fails unless the server may lose its data, and the cluster can have it as a witness if it is to be one. */
void standby_check(struct setup *setup, struct node_spec *node);
/* Creates the extension, through which a witness can be asked about the cluster.  It cannot write once it has restarted. */
void standby_prepare_witness(struct setup *setup, const struct node_spec *node);
/* Runs the call, which takes the node's ID and address, and shows the progress until the node streams. */
void standby_admit(struct setup *setup, const struct node_spec *node, const char *call);
/* Makes replicas vote if that gives three voters.  Returns whether there are that many. */
bool standby_give_votes(struct setup *setup);

/* dependencies.c */
/* Reports all that this machine lacks, and then fails if any of it is an obstacle. */
void dependencies_check(struct setup *setup, const struct node_spec *node);

/* configuration.c */
void configuration_plan(struct setup *setup, const struct node_spec *node);
/* Checks that the restart has had its effect, and creates the extension. */
void configuration_finish(struct setup *setup, const struct node_spec *node, const char *schema);

#endif /* SETUP_H */
