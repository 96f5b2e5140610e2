/*
 * settings.h - the paxoskv.* settings, as variables.
 *
 * Defined only where the library is preloaded (paxoskv_settings_define()); elsewhere they keep the values
 * that settings.c gives them and mean nothing.
 */
#ifndef PAXOSKV_SHARED_SETTINGS_H
#define PAXOSKV_SHARED_SETTINGS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "paxos/formation.h"
#include "libs/transport/tls.h"

typedef enum ReadLevel
{
	READ_LINEARIZABLE,
	READ_LEADER,
	READ_LOCAL
} ReadLevel;

typedef enum InTransaction
{
	IN_TRANSACTION_ALLOW,
	IN_TRANSACTION_ERROR,
	IN_TRANSACTION_JOIN
} InTransaction;

/* Fixed while the server runs. */
extern bool paxoskv_physical;
extern bool paxoskv_witness;
extern int paxoskv_node_id;
extern char *paxoskv_peers;
extern char *paxoskv_listen;
extern char *paxoskv_join;
extern char *paxoskv_cluster_name;
extern char *paxoskv_database;
extern char *paxoskv_log_directory;
extern int paxoskv_heartbeat_interval; /* ms */
extern int paxoskv_read_lease;         /* ms; 0: off */
extern int paxoskv_election_timeout;   /* ms */
extern int paxoskv_max_command_size;   /* bytes */
extern int paxoskv_queue_size;         /* requests */
extern int paxoskv_segment_size;       /* bytes */
extern int paxoskv_priority;
extern int paxoskv_max_leases;
extern int paxoskv_watch_buffer; /* kB */

/* A session's own. */
extern int paxoskv_commit_timeout;   /* ms */
extern int paxoskv_read_consistency; /* a ReadLevel */
extern int paxoskv_in_transaction;   /* an InTransaction */
extern char *paxoskv_transaction_id;
extern bool paxoskv_relay;
/* Each level promises more than the one before. */
typedef enum StandbyReads
{
	STANDBY_READS_OFF,
	STANDBY_READS_BOUNDED,
	STANDBY_READS_FRESH
} StandbyReads;
extern int paxoskv_standby_reads;
extern int paxoskv_max_standby_lag;
extern bool paxoskv_relay_server_access;
extern bool paxoskv_read_only;

/* With a reload. */
extern char *paxoskv_relay_roles;
/* Returns the names in paxoskv.physical_slots. */
extern List *paxoskv_settings_physical_slots(void);
extern char *paxoskv_shard_conninfo;
extern char *paxoskv_suspend_at;
extern char *paxoskv_sql_address;
extern int paxoskv_primary_timeout; /* ms */
extern int paxoskv_max_replay_backlog;
extern int paxoskv_clone_max_rate; /* kB per second; 0: no limit */
extern char *paxoskv_clone_stanza;
extern char *paxoskv_secret_file;
extern int paxoskv_verify_interval;       /* s */
extern int paxoskv_log_retention;         /* MB */
extern int paxoskv_max_archive_retention; /* MB, or -1 */

/* For tests and demonstrations; with a reload. */
extern double paxoskv_fail_rate;
extern double paxoskv_drop_rate;
extern int paxoskv_delay; /* ms */

/* Defines all of them; in _PG_init while preloading. */
extern void paxoskv_settings_define(void);

/* Raises an error where settings don't fit together: it ends the server's start. */
extern void paxoskv_settings_check(void);

/*
 * The nodes that paxoskv.peers names, by rising node id; without peers this node alone.  Returns their
 * number.
 */
extern int paxoskv_settings_peers(struct formation_peer peers[PAXOS_MAX_MEMBERS]);

/*
 * Where paxoskv.peers names nobody: which settings, right or mistyped, say that this was meant to be one of several
 * nodes.  NULL: none does, or peers are named.  palloc'd.
 */
extern char *paxoskv_settings_expect_others(void);

/* Names that the server was started with under our prefix and that are no settings, with commas; "" where there are none. */
extern const char *paxoskv_settings_unknown(void);

/* Addresses to listen on, comma-separated in the setting.  Returns their number; 0: nothing listens. */
extern int paxoskv_settings_listen(char addresses[][PAXOS_ADDRESS_MAX + 1], int max);

/*
 * The settings of TLS, but for its passphrase, whose command is given by itself.  Where one is not set, PostgreSQL's own
 * counterpart counts.  The strings are valid until the next reload.
 */
extern void paxoskv_settings_tls(struct tls_options *tls);
extern bool paxoskv_settings_require_tls(void);
extern const char *paxoskv_settings_passphrase_command(void);
/* Runs that command, and returns the length of the first line that it writes; 0 if there is no command. */
extern int paxoskv_settings_run_passphrase_command(char *passphrase, int size);

/* Likewise of any such list; -1: item and *why say what is wrong. */
extern int paxoskv_settings_parse_peers(const char *list, struct formation_peer peers[PAXOS_MAX_MEMBERS],
										char item[PAXOS_ADDRESS_MAX + 32], const char **why);

/* In lower case, as in that list.  False: it is none. */
extern bool paxoskv_settings_parse_address(const char *text, char address[PAXOS_ADDRESS_MAX + 1]);

/* "host:port" of nodes of the cluster that this one is to join.  Returns their number. */
extern int paxoskv_settings_join(char addresses[][PAXOS_ADDRESS_MAX + 1]);

/* Where the log is: paxoskv.log_directory, or its default in the data directory, which base backups leave out. */
extern void paxoskv_settings_log_directory(char directory[MAXPGPATH]);

/* Returns the record of any of the server's settings, or NULL. */
extern struct config_generic *setting_find(const char *name);

/* Returns the entries of the configuration files as they are now, whether or not those are in effect.  Later ones override earlier ones. */
extern struct ConfigVariable *paxoskv_settings_read_files(void);

#endif /* PAXOSKV_SHARED_SETTINGS_H */
