/*
 * settings.c - the paxoskv.* settings: definitions, checks of one value, checks of all together.
 */
#include "postgres.h"

#include <limits.h>

#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/pg_parameter_acl.h"
#include "common/string.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "storage/fd.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/varlena.h"

#include "pg_compat.h"
#include "libs/transport/transport.h"
#include "libs/command/command.h"
#include "store/shared/address_lists.h"
#include "store/shared/settings.h"

/*
 * Every node accepts entries of PAXOS_MAX_ENTRY_BYTES, but the consensus worker writes and syncs an entry in
 * one go: larger commands would keep it from its heartbeats for longer than a round.
 */
#define MAX_COMMAND_SIZE_MAX (8 * 1024 * 1024)

bool paxoskv_physical = false;
int paxoskv_node_id = 1;
char *paxoskv_peers = NULL;
char *paxoskv_listen = NULL;
char *paxoskv_join = NULL;
char *paxoskv_cluster_name = NULL;
char *paxoskv_database = NULL;
char *paxoskv_secret_file = NULL;
char *paxoskv_log_directory = NULL;
int paxoskv_heartbeat_interval = 100;
int paxoskv_election_timeout = 1000;
int paxoskv_read_lease = 0;
int paxoskv_max_command_size = 4 * 1024 * 1024;
int paxoskv_queue_size = 1024;
int paxoskv_segment_size = 16 * 1024 * 1024;
int paxoskv_priority = 0;
int paxoskv_commit_timeout = 5000;
int paxoskv_verify_interval = 24 * 60 * 60;
int paxoskv_log_retention = 1024;
int paxoskv_max_archive_retention = -1;
int paxoskv_max_leases = 100000;
int paxoskv_watch_buffer = 32 * 1024;
int paxoskv_read_consistency = READ_LINEARIZABLE;
int paxoskv_in_transaction = IN_TRANSACTION_ALLOW;
char *paxoskv_transaction_id = "";
bool paxoskv_relay = true;
int paxoskv_standby_reads = STANDBY_READS_OFF;
int paxoskv_max_standby_lag = 10000;
bool paxoskv_relay_server_access = false;
bool paxoskv_read_only = false;
char *paxoskv_relay_roles = "";
char *paxoskv_sql_address = "";
char *paxoskv_shard_conninfo = "";
char *paxoskv_suspend_at = "";
int paxoskv_primary_timeout = 2000;
int paxoskv_max_replay_backlog = 10000;
int paxoskv_clone_max_rate = 0;
char *paxoskv_clone_stanza = "";
bool paxoskv_witness = false;
double paxoskv_fail_rate = 0;
double paxoskv_drop_rate = 0;
int paxoskv_delay = 0;

static int tls = TLS_OFF;
static int tls_min_protocol_version = 0;
static int tls_max_protocol_version = 0;
static char *tls_cert_file = NULL;
static char *tls_key_file = NULL;
static char *tls_ca_file = NULL;
static char *tls_crl_file = NULL;
static char *tls_ciphers = NULL;
static char *tls_common_name = NULL;
static char *tls_passphrase_command = NULL;

static char unknown_settings[256];

static const struct config_enum_entry read_consistency_options[] = {
	{"linearizable", READ_LINEARIZABLE, false},
	{"leader", READ_LEADER, false},
	{"local", READ_LOCAL, false},
	{NULL, 0, false},
};

static const struct config_enum_entry in_transaction_options[] = {
	{"allow", IN_TRANSACTION_ALLOW, false},
	{"error", IN_TRANSACTION_ERROR, false},
	{"join", IN_TRANSACTION_JOIN, false},
	{NULL, 0, false},
};

static const struct config_enum_entry standby_reads_options[] = {
	{"off", STANDBY_READS_OFF, false},
	{"bounded", STANDBY_READS_BOUNDED, false},
	{"fresh", STANDBY_READS_FRESH, false},
	{NULL, 0, false},
};

static const struct config_enum_entry tls_options[] = {
	{"off", TLS_OFF, false},
	{"prefer", TLS_PREFER, false},
	{"require", TLS_REQUIRE, false},
	{NULL, 0, false},
};

/* Only their names are used. */
static const struct config_enum_entry tls_protocol_options[] = {
	{"", 0, false},
	{"TLSv1.2", 2, false},
	{"TLSv1.3", 3, false},
	{NULL, 0, false},
};

/* ---------------------------------------------------------------- checks of one value */

static bool check_name_of_cluster(char **newval, void **extra, GucSource source)
{
	size_t length = strlen(*newval);

	if (length == 0 || length > 63)
	{
		GUC_check_errdetail("The cluster name must be 1 to 63 bytes long.");
		return false;
	}
	return true;
}

static bool check_database(char **newval, void **extra, GucSource source)
{
	if ((*newval)[0] == '\0' || strlen(*newval) >= NAMEDATALEN)
	{
		GUC_check_errdetail("The database name must be 1 to %d bytes long.", NAMEDATALEN - 1);
		return false;
	}
	return true;
}

/*
 * Whoever may set a superuser's setting may allow writes in transaction blocks; everybody else may only forbid them, and
 * go back to what the session began with.  What a role or database is given was checked when it was (PGC_S_TEST).
 */
static bool check_in_transaction(int *newval, void **extra, GucSource source)
{
	const char *name = "paxoskv.in_transaction";
	bool asked = source == PGC_S_CLIENT || source == PGC_S_TEST || source == PGC_S_SESSION;

	if (*newval != IN_TRANSACTION_ALLOW || !asked || !IsTransactionState() || InitializingParallelWorker)
		return true;
	if (source == PGC_S_SESSION && strcmp(GetConfigOptionResetString(name), "allow") == 0)
		return true;
	if (pg_parameter_aclcheck(name, GetUserId(), ACL_SET) == ACLCHECK_OK)
		return true;
	GUC_check_errcode(ERRCODE_INSUFFICIENT_PRIVILEGE);
	GUC_check_errmsg("permission denied to set parameter \"%s\" to \"allow\"", name);
	GUC_check_errdetail("Any role can set it to \"error\" or reset it.");
	GUC_check_errhint("A superuser can allow this with GRANT SET ON PARAMETER %s TO ...", name);
	return false;
}

/* ---------------------------------------------------------------- definitions */

/*
 * A value in the configuration file that a setting does not take would only be warned of, and the default
 * used: a node that starts under another id, or alone.  So it ends the server's start.
 */
static void require_taken(const char *name, const char *given, bool taken)
{
	if (given != NULL && !taken)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("invalid value for parameter \"%s\": \"%s\"", name, given),
						errhint("See the preceding log message for the reason.")));
}

/* What the configuration file says, before the setting is defined; NULL: nothing.  palloc'd. */
static char *given_value(const char *name)
{
	const char *given = GetConfigOption(name, true, false);

	return given == NULL ? NULL : pstrdup(given);
}

static void define_string_at(GucContext context, const char *name, const char *text, char **variable,
							 const char *value, int flags, GucStringCheckHook check)
{
	char *given = given_value(name);

	DefineCustomStringVariable(name, text, NULL, variable, value, context, flags, check, NULL, NULL);
	require_taken(name, given, given != NULL && strcmp(given, *variable) == 0);
}

static void define_string(const char *name, const char *text, char **variable, const char *value, int flags,
						  GucStringCheckHook check)
{
	define_string_at(PGC_POSTMASTER, name, text, variable, value, flags, check);
}

/* N16: it may have a password, and GUC_SUPERUSER_ONLY would still show it to pg_monitor. */
static const char *show_shard_conninfo(void)
{
	return IsTransactionState() && superuser() ? paxoskv_shard_conninfo : "(hidden)";
}

static void define_int(const char *name, const char *text, int *variable, int value, int low, int high,
					   GucContext context, int flags)
{
	char *given = given_value(name);
	int parsed;

	DefineCustomIntVariable(name, text, NULL, variable, value, low, high, context, flags, NULL, NULL, NULL);
	require_taken(name, given,
				  given != NULL && parse_int(given, &parsed, flags, NULL) && parsed == *variable);
}

static void define_bool(GucContext context, const char *name, const char *text, bool *variable, bool value)
{
	char *given = given_value(name);
	bool parsed;

	DefineCustomBoolVariable(name, text, NULL, variable, value, context, 0, NULL, NULL, NULL);
	require_taken(name, given, given != NULL && parse_bool(given, &parsed) && parsed == *variable);
}

static void define_enum(GucContext context, const char *name, const char *text, const char *more,
						int *variable, int value, const struct config_enum_entry *options,
						GucEnumCheckHook check)
{
	char *given = given_value(name);

	DefineCustomEnumVariable(name, text, more, variable, value, options, context, 0, check, NULL, NULL);
	require_taken(name, given,
				  given != NULL && pg_strcasecmp(given, GetConfigOption(name, false, false)) == 0);
}

/* A share, from 0 to 1. */
static void define_rate(const char *name, const char *text, double *variable)
{
	char *given = given_value(name);
	double parsed;

	DefineCustomRealVariable(name, text, NULL, variable, 0, 0, 1, PGC_SIGHUP, GUC_NOT_IN_SAMPLE, NULL, NULL,
							 NULL);
	require_taken(name, given, given != NULL && parse_real(given, &parsed, 0, NULL) && parsed == *variable);
}

static void define_cluster_settings(void)
{
	define_int("paxoskv.node_id", "Sets this node's unique ID in the cluster.", &paxoskv_node_id, 1, 1,
			   INT_MAX, PGC_POSTMASTER, 0);
	define_string("paxoskv.peers",
				  "Lists the initial members of the cluster, as '1=host:port,2=host:port,...'.",
				  &paxoskv_peers, "", 0, address_list_check_peers);
	define_string_at(PGC_SIGHUP, "paxoskv.listen",
					 "Sets the addresses to listen on for other nodes; if empty, this node's entry in "
					 "paxoskv.peers is used.",
					 &paxoskv_listen, "", 0, address_list_check_listen);
	define_string("paxoskv.join",
				  "Lists members of the cluster that an empty server should join, as 'host:port,...'.",
				  &paxoskv_join, "", 0, address_list_check_join);
	define_string("paxoskv.cluster_name",
				  "Sets the name of the cluster, which must be the same on all nodes.", &paxoskv_cluster_name,
				  "paxoskv", 0, check_name_of_cluster);
	define_string("paxoskv.database", "Sets the database that holds the key-value store.", &paxoskv_database,
				  "postgres", 0, check_database);
	define_string_at(PGC_SIGHUP, "paxoskv.secret_file",
					 "Location of the file with the secret shared by all nodes.", &paxoskv_secret_file, "",
					 GUC_SUPERUSER_ONLY, NULL);
	DefineCustomStringVariable(
		"paxoskv.shard_conninfo",
		"Sets the connection options, other than host and port, with which this node calls shards.", NULL,
		&paxoskv_shard_conninfo, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY | GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE,
		NULL, NULL, show_shard_conninfo);
	define_string("paxoskv.log_directory",
				  "Sets the directory of the consensus log; if empty, paxoskv/pgsql_tmp_log in the data "
				  "directory is used.",
				  &paxoskv_log_directory, "", GUC_SUPERUSER_ONLY, NULL);
	define_int("paxoskv.priority", "Sets this node's priority in leader elections; the highest wins.",
			   &paxoskv_priority, 0, 0, 1000, PGC_POSTMASTER, 0);
}

static void define_tls_file(const char *name, const char *text, char **variable)
{
	define_string_at(PGC_SIGHUP, name, text, variable, "", GUC_SUPERUSER_ONLY, NULL);
}

static void define_tls_settings(void)
{
	define_enum(PGC_SIGHUP, "paxoskv.tls", "Controls the use of TLS between nodes.", NULL, &tls, TLS_OFF,
				tls_options, NULL);
	define_tls_file("paxoskv.tls_cert_file",
					"Location of this node's certificate file; if empty, ssl_cert_file is used.",
					&tls_cert_file);
	define_tls_file("paxoskv.tls_key_file",
					"Location of this node's private key file; if empty, ssl_key_file is used.",
					&tls_key_file);
	define_tls_file(
		"paxoskv.tls_ca_file",
		"Location of the file with the CAs that sign node certificates; if empty, ssl_ca_file is used.",
		&tls_ca_file);
	define_tls_file("paxoskv.tls_crl_file",
					"Location of the certificate revocation list file; if empty, ssl_crl_file is used.",
					&tls_crl_file);
	define_tls_file(
		"paxoskv.tls_passphrase_command",
		"Command to obtain the passphrase of the private key; if empty, ssl_passphrase_command is used.",
		&tls_passphrase_command);
	define_string_at(PGC_SIGHUP, "paxoskv.tls_common_name",
					 "Sets a pattern for the common name in node certificates; if empty, a certificate must "
					 "match the node's host name.",
					 &tls_common_name, "", 0, NULL);
	define_string_at(PGC_SIGHUP, "paxoskv.tls_ciphers",
					 "Sets the allowed ciphers for TLS 1.2; if empty, ssl_ciphers is used.", &tls_ciphers, "",
					 0, NULL);
	define_enum(PGC_SIGHUP, "paxoskv.tls_min_protocol_version",
				"Sets the minimum TLS protocol version; if empty, ssl_min_protocol_version is used.", NULL,
				&tls_min_protocol_version, 0, tls_protocol_options, NULL);
	define_enum(PGC_SIGHUP, "paxoskv.tls_max_protocol_version",
				"Sets the maximum TLS protocol version; if empty, ssl_max_protocol_version is used.", NULL,
				&tls_max_protocol_version, 0, tls_protocol_options, NULL);
}

static void define_size_and_time_settings(void)
{
	define_int("paxoskv.heartbeat_interval",
			   "Sets the time to wait before retrying an unanswered message to another node.",
			   &paxoskv_heartbeat_interval, 100, 5, 60000, PGC_POSTMASTER, GUC_UNIT_MS);
	define_int("paxoskv.election_timeout",
			   "Sets the time without contact with the leader after which a new one is elected.",
			   &paxoskv_election_timeout, 1000, 50, 600000, PGC_POSTMASTER, GUC_UNIT_MS);
	define_int("paxoskv.read_lease", "Sets the length of this node's read lease; 0 turns it off.",
			   &paxoskv_read_lease, 0, 0, PAXOS_MAX_READ_LEASE_MS, PGC_SIGHUP, GUC_UNIT_MS);
	define_int("paxoskv.max_command_size", "Sets the maximum size of a command submitted on this node.",
			   &paxoskv_max_command_size, 4 * 1024 * 1024, 8 * 1024, MAX_COMMAND_SIZE_MAX, PGC_POSTMASTER,
			   GUC_UNIT_BYTE);
	define_int("paxoskv.queue_size", "Sets the maximum number of commands and reads in flight.",
			   &paxoskv_queue_size, 1024, 16, 65536, PGC_POSTMASTER, 0);
	define_int("paxoskv.segment_size", "Sets the size of a log segment file.", &paxoskv_segment_size,
			   16 * 1024 * 1024, 1024 * 1024, 1024 * 1024 * 1024, PGC_POSTMASTER, GUC_UNIT_BYTE);
	define_int("paxoskv.log_retention", "Sets the amount of log to keep for lagging nodes.",
			   &paxoskv_log_retention, 1024, 16, INT_MAX, PGC_SIGHUP, GUC_UNIT_MB);
	define_int(
		"paxoskv.max_archive_retention",
		"Sets the size up to which the log is kept for a lagging archive; -1 chooses it automatically.",
		&paxoskv_max_archive_retention, -1, -1, INT_MAX, PGC_SIGHUP, GUC_UNIT_MB);
	define_int("paxoskv.verify_interval",
			   "Sets the time between checks of this node's state hash and log; 0 disables the checks.",
			   &paxoskv_verify_interval, 24 * 60 * 60, 0, 365 * 24 * 60 * 60, PGC_SIGHUP, GUC_UNIT_S);
	define_int("paxoskv.max_leases",
			   "Sets the number of leases in the cluster at which this node stops creating new ones.",
			   &paxoskv_max_leases, 100000, 1, 1000000, PGC_SIGHUP, 0);
	define_int("paxoskv.watch_buffer",
			   "Sets the memory for recent key changes, used by paxos_watch(); 0 disables watches.",
			   &paxoskv_watch_buffer, 32 * 1024, 0, 512 * 1024, PGC_POSTMASTER, GUC_UNIT_KB);
	define_int("paxoskv.commit_timeout",
			   "Sets the maximum time that a command or read waits for its outcome.", &paxoskv_commit_timeout,
			   5000, 1, INT_MAX, PGC_USERSET, GUC_UNIT_MS);
}

static bool check_sql_address(char **value, void **extra, GucSource source)
{
	char address[PAXOS_ADDRESS_MAX + 1];

	GUC_check_errdetail("The address must have the form \"host:port\".");
	return (*value)[0] == '\0' || paxoskv_settings_parse_address(*value, address);
}

static bool check_transaction_id(char **value, void **extra, GucSource source)
{
	GUC_check_errdetail("A transaction ID can be at most %d bytes long.", COMMAND_REQUEST_ID_MAX);
	return strlen(*value) <= COMMAND_REQUEST_ID_MAX;
}

static bool check_relay_roles(char **value, void **extra, GucSource source)
{
	char *copy = pstrdup(*value);
	List *roles;
	bool is_valid = SplitGUCList(copy, ',', &roles);

	GUC_check_errdetail("List syntax is invalid.");
	list_free(roles);
	pfree(copy);
	return is_valid;
}

static char *physical_slots;

List *paxoskv_settings_physical_slots(void)
{
	List *names;

	(void) SplitIdentifierString(pstrdup(physical_slots), ',', &names);
	return names;
}

static bool check_physical_slots(char **value, void **extra, GucSource source)
{
	char *copy = pstrdup(*value);
	List *names;
	bool is_valid = SplitIdentifierString(copy, ',', &names);
	ListCell *cell;

	foreach (cell, names)
		is_valid &= ReplicationSlotValidateName(lfirst(cell), DEBUG1) && strcmp(lfirst(cell), "paxoskv") != 0;
	GUC_check_errdetail("The value must be a comma-separated list of slot names other than \"paxoskv\". A "
						"name can contain only lower case letters, numbers and underscores.");
	list_free(names);
	pfree(copy);
	return is_valid;
}

static void define_physical_settings(void)
{
	define_bool(PGC_POSTMASTER, "paxoskv.physical", "Replicates the whole server through its WAL.",
				&paxoskv_physical, false);
	define_bool(PGC_POSTMASTER, "paxoskv.witness", "Makes this node store WAL without a copy of the data.",
				&paxoskv_witness, false);
	define_string_at(PGC_SIGHUP, "paxoskv.relay_roles", "Lists the roles whose sessions run on the primary.",
					 &paxoskv_relay_roles, "", GUC_LIST_INPUT, check_relay_roles);
	define_string_at(PGC_SIGHUP, "paxoskv.physical_slots",
					 "Lists the physical replication slots that are to exist on all nodes.", &physical_slots,
					 "", GUC_LIST_INPUT, check_physical_slots);
	DefineCustomBoolVariable("paxoskv.relay", "Allows this session to be relayed to the primary.", NULL,
							 &paxoskv_relay, true, PGC_BACKEND, GUC_DISALLOW_IN_FILE | GUC_NOT_IN_SAMPLE,
							 NULL, NULL, NULL);
	define_bool(PGC_USERSET, "paxoskv.relay_server_access",
				"Allows a relayed session to use the primary's files and to change its configuration.",
				&paxoskv_relay_server_access, false);
	DefineCustomBoolVariable(
		"paxoskv.read_only", "Rejects this session's calls of paxoskv functions that change anything.", NULL,
		&paxoskv_read_only, false, PGC_BACKEND, GUC_DISALLOW_IN_FILE | GUC_NOT_IN_SAMPLE, NULL, NULL, NULL);
	define_string_at(
		PGC_SIGHUP, "paxoskv.sql_address",
		"Sets the address to which other nodes relay sessions; if empty, this node's host in the "
		"cluster's configuration and the server's port are used.",
		&paxoskv_sql_address, "", 0, check_sql_address);
	define_int("paxoskv.primary_timeout", "Sets the time after which a silent primary is replaced.",
			   &paxoskv_primary_timeout, 2000, 250, 600000, PGC_SIGHUP, GUC_UNIT_MS);
	define_int(
		"paxoskv.max_replay_backlog",
		"Sets the maximum time that a failover in physical mode may spend on replay; 0 turns the limit off.",
		&paxoskv_max_replay_backlog, 10000, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_MS);
	define_int("paxoskv.clone_max_rate",
			   "Sets how much data this node may copy from the primary per second; 0 turns the limit off.",
			   &paxoskv_clone_max_rate, 0, 0, 1024 * 1024, PGC_SIGHUP, GUC_UNIT_KB);
	define_string_at(PGC_SIGHUP, "paxoskv.clone_stanza",
					 "Sets the pgBackRest stanza that this node restores instead of copying the primary.",
					 &paxoskv_clone_stanza, "", 0, NULL);
	/* Each ID displaces an older one, and in physical mode a transaction needs no privilege to use one. */
	define_string_at(paxoskv_physical ? PGC_SUSET : PGC_USERSET, "paxoskv.transaction_id",
					 "Sets a request ID for the transaction's COMMIT, which paxos_outcome() can look up.",
					 &paxoskv_transaction_id, "", GUC_NOT_IN_SAMPLE, check_transaction_id);
}

/* For a whole server or database, the first one would also make the administrators' sessions read-only, and refuse those without a primary. */
static bool check_standby_reads(int *value, void **extra, GucSource source)
{
	GUC_check_errhint("Set it for a role, with ALTER ROLE.");
	return *value == STANDBY_READS_OFF || source > PGC_S_DATABASE;
}

static void define_standby_settings(void)
{
	define_enum(PGC_USERSET, "paxoskv.standby_reads",
				"Keeps a new session on its node for reading, and sets how stale its reads may be.", NULL,
				&paxoskv_standby_reads, STANDBY_READS_OFF, standby_reads_options, check_standby_reads);
	define_int("paxoskv.max_standby_lag", "Sets the lag beyond which a standby refuses sessions for reading.",
			   &paxoskv_max_standby_lag, 10000, 100, INT_MAX, PGC_USERSET, GUC_UNIT_MS);
}

/*
 * What stands under our prefix and is no setting: a typing error, or of another version.  PostgreSQL removes it next, with
 * a warning.  All that the server was started with is there by now, whether from a file or the command line.
 */
static void find_unknown_settings(void)
{
	int n;
	struct config_generic **variables = compat_guc_variables(&n);
	size_t used = 0;

	for (int i = 0; i < n && used < sizeof(unknown_settings); i++)
		if ((variables[i]->flags & GUC_CUSTOM_PLACEHOLDER) != 0 &&
			pg_strncasecmp(variables[i]->name, "paxoskv.", strlen("paxoskv.")) == 0)
			used += snprintf(unknown_settings + used, sizeof(unknown_settings) - used, "%s%s",
							 used > 0 ? ", " : "", variables[i]->name);
}

const char *paxoskv_settings_unknown(void)
{
	return unknown_settings;
}

void paxoskv_settings_define(void)
{
	define_cluster_settings();
	define_tls_settings();
	define_size_and_time_settings();
	define_physical_settings();
	define_standby_settings();
	define_enum(PGC_USERSET, "paxoskv.read_consistency", "Sets the default consistency level of reads.", NULL,
				&paxoskv_read_consistency, READ_LINEARIZABLE, read_consistency_options, NULL);
	define_enum(PGC_USERSET, "paxoskv.in_transaction",
				"Sets the behavior of key-value writes inside a transaction block.",
				"With \"allow\", a write takes effect immediately, even if the transaction rolls back. With "
				"\"error\", it is rejected. With \"join\", it takes effect at COMMIT or not at all.",
				&paxoskv_in_transaction, IN_TRANSACTION_ALLOW, in_transaction_options, check_in_transaction);
	define_rate("paxoskv.fail_rate",
				"Sets the fraction of consensus requests that this node ignores, for testing.",
				&paxoskv_fail_rate);
	define_rate("paxoskv.drop_rate",
				"Sets the fraction of messages to other nodes that are dropped, for testing.",
				&paxoskv_drop_rate);
	define_int("paxoskv.delay", "Sets a delay for messages to other nodes, for testing.", &paxoskv_delay, 0,
			   0, 60000, PGC_SIGHUP, GUC_UNIT_MS | GUC_NOT_IN_SAMPLE);
	define_string_at(PGC_SUSET, "paxoskv.suspend_at",
					 "Lists the injection points at which processes wait, for testing.", &paxoskv_suspend_at,
					 "", GUC_NOT_IN_SAMPLE, NULL);
	find_unknown_settings();
	MarkGUCPrefixReserved("paxoskv");
}

/* ---------------------------------------------------------------- checks of all together */

void paxoskv_settings_check(void)
{
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	char listen[TRANSPORT_MAX_LISTEN][PAXOS_ADDRESS_MAX + 1];
	int n_peers = paxoskv_settings_peers(peers);
	int n_listen = paxoskv_settings_listen(listen, TRANSPORT_MAX_LISTEN);
	bool named = false;

	for (int i = 0; i < n_peers; i++)
		named |= peers[i].node_id == (uint32_t) paxoskv_node_id;
	if (!named)
		ereport(
			ERROR,
			(errcode(ERRCODE_CONFIG_FILE_ERROR), errmsg("paxoskv.peers does not include this node"),
			 errdetail("paxoskv.node_id is %d, but paxoskv.peers is \"%s\".", paxoskv_node_id, paxoskv_peers),
			 errhint(
				 "Set a unique paxoskv.node_id on each node, and the same paxoskv.peers on all of them.")));
	if (paxoskv_join[0] != '\0' && n_listen == 0)
		ereport(ERROR, (errcode(ERRCODE_CONFIG_FILE_ERROR), errmsg("paxoskv.join requires paxoskv.listen"),
						errdetail("The members of the cluster must be able to connect to this node."),
						errhint("Set paxoskv.listen, for example to '*:7432'.")));
	if (paxoskv_heartbeat_interval > paxoskv_election_timeout / 2)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("paxoskv.heartbeat_interval must be at most half of paxoskv.election_timeout"),
				 errhint("Decrease paxoskv.heartbeat_interval or increase paxoskv.election_timeout.")));
	if (paxoskv_physical && paxoskv_secret_file[0] == '\0' && tls == TLS_OFF && (n_peers > 1 || n_listen > 0))
		ereport(ERROR, (errcode(ERRCODE_CONFIG_FILE_ERROR),
						errmsg("paxoskv.physical requires paxoskv.secret_file, or paxoskv.tls with a CA"),
						errdetail("The nodes use these credentials to stream WAL and to relay sessions.")));
	/* A cluster of one listens for nobody, whatever address stands behind its number. */
	if (paxoskv_secret_file[0] != '\0' || tls == TLS_REQUIRE || (n_peers == 1 && paxoskv_listen[0] == '\0'))
		return;
	for (int i = 0; i < n_listen; i++)
		if (!transport_is_loopback(listen[i]))
			ereport(ERROR, (errcode(ERRCODE_CONFIG_FILE_ERROR),
							errmsg("paxoskv cannot listen on \"%s\" without a secret", listen[i]),
							errdetail("Anyone who can reach that address could take part in the cluster."),
							errhint("Set paxoskv.secret_file to a file that has the same secret on all nodes "
									"and is readable only by the server's user, or set paxoskv.tls to "
									"\"require\" and configure a CA.")));
}

char *paxoskv_settings_expect_others(void)
{
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	char item[PAXOS_ADDRESS_MAX + 32];
	const char *why = NULL;
	StringInfoData signs;

	if (paxoskv_settings_parse_peers(paxoskv_peers, peers, item, &why) > 0 || paxoskv_join[0] != '\0')
		return NULL;
	initStringInfo(&signs);
	if (unknown_settings[0] != '\0')
		appendStringInfo(&signs, "Unrecognized setting %s, ", unknown_settings);
	if (paxoskv_peers[0] != '\0')
		appendStringInfo(&signs, "paxoskv.peers is \"%s\", ", paxoskv_peers);
	if (paxoskv_node_id != 1)
		appendStringInfo(&signs, "paxoskv.node_id is %d, ", paxoskv_node_id);
	if (paxoskv_listen[0] != '\0')
		appendStringInfoString(&signs, "paxoskv.listen is set, ");
	if (paxoskv_secret_file[0] != '\0')
		appendStringInfoString(&signs, "paxoskv.secret_file is set, ");
	if (tls != TLS_OFF)
		appendStringInfoString(&signs, "paxoskv.tls is on, ");
	if (signs.len == 0)
		return NULL;
	signs.data[signs.len - 2] = '\0';
	return signs.data;
}

/* The setting's value, or that of PostgreSQL's own. */
static const char *own_or_postgres(const char *own, const char *postgres)
{
	const char *value = GetConfigOption(own, false, false);

	if (value[0] == '\0')
		value = GetConfigOption(postgres, true, false);
	return value != NULL ? value : "";
}

void paxoskv_settings_tls(struct tls_options *to)
{
	to->mode = (enum tls_mode) tls;
	to->cert_file = own_or_postgres("paxoskv.tls_cert_file", "ssl_cert_file");
	to->key_file = own_or_postgres("paxoskv.tls_key_file", "ssl_key_file");
	to->ca_file = own_or_postgres("paxoskv.tls_ca_file", "ssl_ca_file");
	to->crl_file = own_or_postgres("paxoskv.tls_crl_file", "ssl_crl_file");
	to->crl_dir = GetConfigOption("ssl_crl_dir", false, false);
	to->crl_dir_is_partial = strcmp(to->ca_file, GetConfigOption("ssl_ca_file", false, false)) != 0;
	to->ciphers = own_or_postgres("paxoskv.tls_ciphers", "ssl_ciphers");
	to->min_protocol = own_or_postgres("paxoskv.tls_min_protocol_version", "ssl_min_protocol_version");
	to->max_protocol = own_or_postgres("paxoskv.tls_max_protocol_version", "ssl_max_protocol_version");
	to->common_name = tls_common_name;
	to->passphrase = NULL;
}

bool paxoskv_settings_require_tls(void)
{
	return tls == TLS_REQUIRE;
}

const char *paxoskv_settings_passphrase_command(void)
{
	return own_or_postgres("paxoskv.tls_passphrase_command", "ssl_passphrase_command");
}

int paxoskv_settings_run_passphrase_command(char *passphrase, int size)
{
	const char *command = paxoskv_settings_passphrase_command();
	StringInfoData line;
	FILE *pipe;

	if (command[0] == '\0')
		return 0;
	initStringInfo(&line);
	for (const char *p = command; *p != '\0'; p++)
	{
		if (p[0] == '%' && p[1] == 'p')
			appendStringInfoString(&line, "Enter PEM pass phrase:");
		else
			appendStringInfoChar(&line, *p);
		p += p[0] == '%' && (p[1] == 'p' || p[1] == '%');
	}
	passphrase[0] = '\0';
	pipe = OpenPipeStream(line.data, "r");
	if (pipe == NULL || fgets(passphrase, size, pipe) == NULL)
		ereport(LOG, (errcode(ERRCODE_CONFIG_FILE_ERROR),
					  errmsg("paxoskv: the passphrase command for the TLS key returned no passphrase"),
					  errdetail("The command was \"%s\".", command)));
	if (pipe != NULL)
		(void) ClosePipeStream(pipe);
	return pg_strip_crlf(passphrase);
}

void paxoskv_settings_log_directory(char directory[MAXPGPATH])
{
	if (paxoskv_log_directory[0] != '\0')
		strlcpy(directory, paxoskv_log_directory, MAXPGPATH);
	else
		snprintf(directory, MAXPGPATH, "%s/paxoskv/pgsql_tmp_log", DataDir);
}

struct config_generic *setting_find(const char *name)
{
	int n;
	struct config_generic **all = compat_guc_variables(&n);

	for (int i = 0; i < n; i++)
		if (pg_strcasecmp(all[i]->name, name) == 0)
			return all[i];
	return NULL;
}

ConfigVariable *paxoskv_settings_read_files(void)
{
	ConfigVariable *lines = NULL;
	ConfigVariable *last = NULL;

	(void) ParseConfigFile(ConfigFileName, false, NULL, 0, 0, DEBUG3, &lines, &last);
	(void) ParseConfigFile(PG_AUTOCONF_FILENAME, false, NULL, 0, 0, DEBUG3, &lines, &last);
	return lines;
}
