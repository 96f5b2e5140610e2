/*
 * commands.c - the table of commands, and how one is found and run.
 */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "command.h"
#include "output.h"
#include "request.h"
#include "say.h"

#define READS (ONE(OPTION_PARTITION) | ONE(OPTION_CONSISTENCY))
#define WRITES (ONE(OPTION_PARTITION) | ONE(OPTION_REQUEST_ID))
#define RANGES                                                                                               \
	(ONE(OPTION_PREFIX) | ONE(OPTION_FROM) | ONE(OPTION_TO) | ONE(OPTION_LIMIT) | ONE(OPTION_KEYS_ONLY) |    \
	 ONE(OPTION_COUNT_ONLY))
#define PARTS (ONE(OPTION_PARTITION) | ONE(OPTION_PREFIX))
#define CONDITIONS                                                                                           \
	(ONE(OPTION_IF_ABSENT) | ONE(OPTION_IF_PRESENT) | ONE(OPTION_IF_VALUE) | ONE(OPTION_IF_REVISION))

#define PLANS (ONE(OPTION_DRY_RUN) | ONE(OPTION_YES))
#define SETUP                                                                                                \
	(PLANS | ONE(OPTION_CLIENTS) | ONE(OPTION_TLS_CERT) | ONE(OPTION_TLS_KEY) | ONE(OPTION_TLS_CA) |         \
	 ONE(OPTION_RESTART_COMMAND))

/* Of a program with its arguments. */
#define WORDS_MAX 10000

/* In the order in which help lists them. */
const struct command commands[] = {
	{"init", "FILE [ADDRESS]", 1, 2, SETUP | ONE(OPTION_NAME) | ONE(OPTION_PHYSICAL) | ONE(OPTION_FORCE),
	 COMPLETE_NOTHING, "make the local server the first node, and write a join file",
	 "Run this with sudo, or as the server's user. --dbname names the database for\n"
	 "the keys, which is created if necessary. ADDRESS is the HOST[:PORT] at which other\n"
	 "nodes reach this one, by default its host name and port 7432.\n"
	 "\n"
	 "With --physical, all databases are replicated, and --dbname names the one for keys.\n"
	 "The server can also be one that was restored from a backup, or has left a cluster.\n"
	 "--force accepts that nodes of its former cluster are still running.\n"
	 "\n"
	 "The command sets up the settings, TLS, pg_hba.conf, the extension and the superuser\n"
	 "paxoskv_dba, whose password it writes to FILE. It shows all changes, and asks first.\n"
	 "On a member of a larger cluster, it only applies --clients and writes FILE.\n"
	 "\n"
	 "The exit status is 1 if the cluster has a problem other than too few nodes, 2 if\n"
	 "nothing was changed, and 3 if the command has to be run again.",
	 run_init},
	{"join", "FILE [ADDRESS]", 1, 2,
	 SETUP | ONE(OPTION_FORCE) | ONE(OPTION_DISCARD_OLD) | ONE(OPTION_WITNESS), COMPLETE_NOTHING,
	 "add the local server to the cluster of a join file",
	 "This works like \"init\", but the cluster's database must be empty or absent here.\n"
	 "In physical mode the whole server must be empty, unless you give --discard-old.\n"
	 "The command copies a member's settings and pg_hba.conf, and waits until the server\n"
	 "has all data. With --force, it replaces a lost member that had the same address.\n"
	 "\n"
	 "In physical mode, the third node can be a --witness. On a witness, the command\n"
	 "without that option turns it into a data node.",
	 run_join},
	{"renew", "", 0, 0, PLANS | ONE(OPTION_TLS_CERT) | ONE(OPTION_TLS_KEY) | ONE(OPTION_TLS_CA),
	 COMPLETE_NOTHING, "give the local node a new certificate",
	 "Run this with sudo, or as the server's user. It needs no restart. With a CA of your\n"
	 "own, name the new files, or overwrite the old ones first.",
	 run_renew},
	{"leave", "", 0, 0, PLANS | ONE(OPTION_KEEP) | ONE(OPTION_FORCE) | ONE(OPTION_RESTART_COMMAND),
	 COMPLETE_NOTHING, "turn the local node back into a plain server",
	 "Run this with sudo, or as the server's user. The node is removed from its cluster,\n"
	 "and closed to applications. With --keep it stays open instead, and all other nodes\n"
	 "are removed. No data is deleted. The command shows all changes, and asks first.\n"
	 "\n"
	 "--force closes the server even if it cannot be removed from its cluster, as without\n"
	 "a majority. With --keep, that can lose the latest commits.",
	 run_leave},
	{"upgrade", "VERSION [PRIMARY]", 1, 2, PLANS | ONE(OPTION_NAME), COMPLETE_NOTHING,
	 "upgrade a cluster in physical mode to a new major version",
	 "Run this with sudo on the primary, which is down while pg_upgrade runs. Then run it\n"
	 "on each other node with the primary's HOST[:PORT], to copy the upgraded data:\n"
	 "\n"
	 "    sudo paxosctl upgrade 17\n"
	 "    sudo paxosctl upgrade 17 db1\n"
	 "\n"
	 "It needs Debian's postgresql-common; --name is the server's name there (default:\n"
	 "main). --dry-run makes all checks. The exit status is 2 if nothing was changed, and\n"
	 "3 if the command has to be run again.",
	 run_upgrade},
	{"settings", "[NAME]", 0, 1, 0, COMPLETE_NOTHING, "list the settings that all nodes share",
	 "Shows which nodes override a setting, as with ALTER SYSTEM, and which need a restart.\n"
	 "All commands of this group need a superuser, and work on any node.",
	 run_settings},
	{"settings set", "NAME VALUE [NAME VALUE]...", 1, WORDS_MAX, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "change settings on all nodes",
	 "The nodes first check that they would still start. They then reload their\n"
	 "configuration; one that is down does so when it returns. Write a value as in\n"
	 "postgresql.conf, but without its quotes, and a negative one as NAME=VALUE:\n"
	 "\n"
	 "    paxosctl settings set work_mem 64MB log_min_duration_statement=-1\n"
	 "\n"
	 "A value that every node overrides is refused, unless --force is given.",
	 run_settings_set},
	{"settings reset", "NAME...", 1, WORDS_MAX, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "return settings to each node's own values", NULL, run_settings_reset},
	{"rules", "", 0, 0, 0, COMPLETE_NOTHING, "list the login rules that all nodes share",
	 "They are lines of pg_hba.conf. The first one that matches decides, and each node's\n"
	 "own lines follow them.",
	 run_rules},
	{"rules add", "RULE [POSITION]", 1, 2, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "add a login rule on all nodes",
	 "The rule goes after the other shared ones, unless a position is given. It is refused\n"
	 "if it would certainly lock out a node or the administrator, or could never match;\n"
	 "--force overrides that. \"map NAME SYSTEM-USER ROLE\" adds a line of pg_ident.conf.\n"
	 "\n"
	 "    paxosctl rules add 'hostssl shop app 10.1.0.0/16 scram-sha-256'",
	 run_rules_add},
	{"rules remove", "RULE | POSITION", 1, 1, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "remove a login rule from all nodes", NULL, run_rules_remove},
	{"rules set", "FILE", 1, 1, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "replace all shared login rules with those of a file",
	 "The file has the format of pg_hba.conf. \"-\" stands for standard input.", run_rules_set},
	{"config-history", "", 0, 0, 0, COMPLETE_NOTHING,
	 "list the last 100 changes of shared settings and rules", NULL, run_config_history},
	{"config-restore", "VERSION", 1, 1, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "return to an earlier version of both",
	 "This also works without a primary or a majority. If the exit status is 3, repeat it\n"
	 "when the cluster is back.",
	 run_config_restore},
	{"restart", "", 0, 0, ONE(OPTION_ALL), COMPLETE_NOTHING, "restart the nodes that need it, one at a time",
	 "The primary or the leader comes last. In physical mode, another node takes over first,\n"
	 "so only the connections to the node that is restarting end. --all restarts every\n"
	 "node, as after a minor upgrade. The exit status is 1 if a node was left out, and 3\n"
	 "if the command has to be run again.",
	 run_restart},
	{"get", "KEY | --prefix TEXT | --from KEY --to KEY", 0, 1,
	 READS | RANGES | ONE(OPTION_LONG) | ONE(OPTION_NO_NEWLINE) | ONE(OPTION_BINARY) | ONE(OPTION_AS_OF),
	 COMPLETE_KEYS, "print a key's value, or list a range of keys",
	 "For one key, prints the value followed by a newline, unless --no-newline is given.\n"
	 "The exit status is 1 if the key does not exist. --json, --csv, --expanded and\n"
	 "--long print the row instead. --binary writes the value's bytes and nothing else,\n"
	 "or their hexadecimal form to a terminal.\n"
	 "\n"
	 "A range of keys is read from a single snapshot, in bytewise order. --json, --csv\n"
	 "and --no-align stream the rows.",
	 run_get},
	{"put", "KEY [VALUE]", 1, 2,
	 WRITES | CONDITIONS | ONE(OPTION_LEASE) | ONE(OPTION_TTL) | ONE(OPTION_BINARY), COMPLETE_KEYS,
	 "set a key and print its new revision",
	 "Without VALUE, stores standard input unchanged, including any trailing newline:\n"
	 "\n"
	 "    paxosctl put config <config.json\n"
	 "    paxosctl get --no-newline config >config.json\n"
	 "    paxosctl put --binary logo <logo.png\n"
	 "    paxosctl get --binary logo >logo.png\n"
	 "\n"
	 "If a condition is false, nothing is printed and the exit status is 1. Without --ttl,\n"
	 "the key no longer expires.",
	 run_put},
	{"increment", "KEY [AMOUNT]", 1, 2, WRITES | ONE(OPTION_TTL), COMPLETE_KEYS,
	 "add to an integer atomically, and print the sum",
	 "The amount is 1 by default, and a missing key counts as 0. Put -- before a negative amount.\n"
	 "--ttl applies only if the key has no TTL yet.",
	 run_increment},
	{"ttl", "KEY", 1, 1, READS, COMPLETE_KEYS, "print the time until a key expires",
	 "The exit status is 1 if the key does not exist or has no TTL.", run_ttl},
	{"history", "KEY | --prefix TEXT | --from KEY --to KEY", 0, 1,
	 READS | ONE(OPTION_PREFIX) | ONE(OPTION_FROM) | ONE(OPTION_TO), COMPLETE_KEYS,
	 "list the versions of keys, and who wrote them",
	 "The keys must have a history; see \"keep-history\". \"get --as-of\" reads their past values.",
	 run_history},
	{"delete", "KEY | --prefix TEXT | --from KEY --to KEY", 0, 1,
	 WRITES | CONDITIONS | ONE(OPTION_PREFIX) | ONE(OPTION_FROM) | ONE(OPTION_TO), COMPLETE_KEYS,
	 "delete a key or a range of keys, and print the number deleted",
	 "For one key, the exit status is 1 if it did not exist or a condition was false.\n"
	 "A range is deleted atomically. To delete a whole partition, use \"clear\".",
	 run_delete},
	{"clear", "PARTITION", 1, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "delete all keys of a partition and print their number", NULL, run_clear},
	{"txn", "CHECKS THEN [ELSE]", 2, 3, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "check several keys and run one of two lists of operations, atomically",
	 "The lists and the result are JSON, as for paxos_txn(). The exit status is 1 if a\n"
	 "check was false, in which case ELSE was run.\n"
	 "\n"
	 "    paxosctl txn '[{\"key\": \"a\", \"exists\": false}]' \\\n"
	 "        '[{\"op\": \"put\", \"key\": \"a\", \"value\": 1}]' '[{\"op\": \"get\", \"key\": \"a\"}]'",
	 run_txn},
	{"outcome", "REQUEST-ID", 1, 1, ONE(OPTION_GIVE_UP), COMPLETE_NOTHING,
	 "report the outcome of a write: applied, not applied or unknown",
	 "The exit status is 0, 1 or 3 respectively, or 2 if no node could answer.", run_outcome},
	{"watch", "[PREFIX] [-- PROGRAM...]", 0, WORDS_MAX, ONE(OPTION_PARTITION), COMPLETE_KEYS,
	 "print the current keys and then each change, one per line",
	 "Each line is \"put KEY VALUE\", \"delete KEY\" or \"clear\" (discard all keys seen so far).\n"
	 "Control characters are shown as \\n, \\r, \\t or \\xNN. --json, --csv and --no-align\n"
	 "print the rows of paxos_watch() instead; programs should use --json.\n"
	 "\n"
	 "If PROGRAM is given, it is run for each event in turn, with $PAXOS_EVENT (put, delete\n"
	 "or clear) and $PAXOS_KEY set, and the value on standard input. The first event is\n"
	 "always \"clear\", and longer keys match the prefix too, so check both variables:\n"
	 "\n"
	 "    paxosctl watch config -- sh -c '[ \"$PAXOS_EVENT $PAXOS_KEY\" = \"put config\" ] || exit 0; cat "
	 ">/etc/app.conf.new && mv /etc/app.conf.new /etc/app.conf && systemctl reload app'",
	 run_watch},
	{"export", "FILE [SHARD=ADDRESSES...]", 1, WORDS_MAX,
	 READS | ONE(OPTION_PREFIX) | ONE(OPTION_ALL) | ONE(OPTION_THIS_SHARD), COMPLETE_NOTHING,
	 "write keys and their TTLs to a JSON file, as of one moment",
	 "Exports one partition, or all of them with --all. Keys that belong to a lease are\n"
	 "skipped. FILE gets its name only once it is complete, replaces any existing file, and\n"
	 "can be read only by you. \"-\" is standard output:\n"
	 "\n"
	 "    paxosctl -h old1 export --prefix flags/ - | paxosctl -h new1 import -\n"
	 "\n"
	 "In a sharded store, paxosctl connects to each shard as \"backup\" does, and the role\n"
	 "must also be a member of paxoskv_backup.",
	 run_export},
	{"import", "FILE", 1, 1, ONE(OPTION_PARTITION) | ONE(OPTION_BINARY), COMPLETE_NOTHING,
	 "load the keys from an export of paxoskv, etcd or Consul",
	 "FILE is the output of \"paxosctl export\", \"etcdctl get -w json\" or \"consul kv export\".\n"
	 "\"-\" is standard input. The whole file is checked first, and the keys are then written\n"
	 "in batches, overwriting existing ones. Keys that belong to an etcd lease are skipped.\n"
	 "\n"
	 "Keys return to the partition that they were exported from, unless --partition names\n"
	 "another. --binary stores all values from etcd or Consul as binary values.\n"
	 "\n"
	 "The exit status is 2 if nothing was written, and 3 if the command has to be run again.",
	 run_import},
	{"lock", "NAME -- PROGRAM...", 1, WORDS_MAX, 0, COMPLETE_NOTHING,
	 "run a program while holding a cluster-wide lock",
	 "Waits for the lock and passes its fencing token in $PAXOS_TOKEN. The exit status is\n"
	 "the program's. If the lock is lost, the program is terminated and the status is 3.\n"
	 "\n"
	 "The lock also covers the program's descendants. Any that are still running a second\n"
	 "after it exits are terminated before the lock is released. If paxosctl is killed,\n"
	 "the program and all its descendants are terminated.",
	 run_lock},
	{"lease", "TTL", 1, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING, "create a lease and print its number",
	 "The lease expires, and its keys are deleted, unless it is renewed within TTL:\n"
	 "\n"
	 "    paxosctl put --lease $(paxosctl lease '1 min') services/web/db1 up\n"
	 "\n"
	 "For a key that only has to expire, use \"put --ttl\" instead.",
	 run_lease},
	{"keep-alive", "LEASE", 1, 1, 0, COMPLETE_NOTHING, "renew a lease and print its remaining time", NULL,
	 run_keep_alive},
	{"end", "LEASE", 1, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "end a lease and print the number ended (1 or 0)", NULL, run_end},
	{"grant", "ROLE PRIVILEGES", 2, 2, WRITES | ONE(OPTION_PREFIX), COMPLETE_NOTHING,
	 "allow a role to read or write a partition or prefix",
	 "PRIVILEGES is read, write or read,write. The first grant restricts the partition,\n"
	 "so that other roles need a grant too. The names of locks are keys of the\n"
	 "partition paxoskv:locks.\n"
	 "\n"
	 "    paxosctl grant billing read,write --partition config --prefix billing/",
	 run_grant},
	{"revoke", "ROLE PRIVILEGES", 2, 2, WRITES | ONE(OPTION_PREFIX), COMPLETE_NOTHING,
	 "remove a grant; the partition stays restricted", "The exit status is 1 if there was no such grant.",
	 run_revoke},
	{"grants", "", 0, 0, 0, COMPLETE_NOTHING, "list the restricted partitions with their grants", NULL,
	 run_grants},
	{"restrict", "PARTITION | --all", 0, 1, ONE(OPTION_REQUEST_ID) | ONE(OPTION_ALL), COMPLETE_NOTHING,
	 "require grants for a partition, or for all", NULL, run_restrict},
	{"unrestrict", "PARTITION | --all", 0, 1, ONE(OPTION_REQUEST_ID) | ONE(OPTION_ALL), COMPLETE_NOTHING,
	 "open a partition again and remove its grants",
	 "--all only undoes \"restrict --all\". The exit status is 1 if there was no such\n"
	 "restriction.",
	 run_unrestrict},
	{"set-quota", "PARTITION", 1, 1, ONE(OPTION_REQUEST_ID) | ONE(OPTION_MAX_BYTES) | ONE(OPTION_MAX_KEYS),
	 COMPLETE_NOTHING, "limit the size of a partition", "A limit that is not given is removed.",
	 run_set_quota},
	{"drop-quota", "PARTITION", 1, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "remove the quota of a partition", "The exit status is 1 if it had none.", run_drop_quota},
	{"usage", "", 0, 0, 0, COMPLETE_NOTHING, "show the size and the quota of each partition", NULL,
	 run_usage},
	{"keep-history", "PREFIX RETENTION", 2, 2, WRITES | ONE(OPTION_MAX_BYTES), COMPLETE_KEYS,
	 "keep the earlier versions of the keys with a prefix",
	 "A version is kept for RETENTION after it was replaced, such as '30 days', while the\n"
	 "history fits in --max-bytes (default: its present limit, or 64MB).",
	 run_keep_history},
	{"drop-history", "PREFIX", 1, 1, WRITES, COMPLETE_KEYS,
	 "delete the history of a prefix, and stop keeping it", NULL, run_drop_history},
	{"histories", "", 0, 0, 0, COMPLETE_NOTHING, "list the prefixes that have a history", NULL,
	 run_histories},
	{"ui", "", 0, 0, ONE(OPTION_LISTEN) | ONE(OPTION_READ_ONLY), COMPLETE_NOTHING,
	 "serve the web console and print its address",
	 "Runs until Ctrl-C or SIGTERM. The address grants all of your role's privileges.\n"
	 "\n"
	 "Members that are not listed in --host are looked for on their host in the cluster,\n"
	 "at the SQL port of a listed node.",
	 run_ui},
	{"health", "", 0, 0, 0, COMPLETE_NOTHING, "show whether clients are served, and would be after a failure",
	 "Prints the verdict of paxos_health(), and each problem with its remedy. The exit\n"
	 "status is 0 if all nodes in --host that answer say \"healthy\", 1 if one does not,\n"
	 "and 2 if none answers.",
	 run_health},
	{"ready", "[primary | standby | --listen [HOST:]PORT]", 0, 1, ONE(OPTION_LISTEN), COMPLETE_NOTHING,
	 "tell whether one node can serve clients",
	 "Prints primary, standby or unready; in a cluster of keys, leader, follower or unready.\n"
	 "The exit status is 0 if the node is ready and has the given role, 1 if not, and 2 if\n"
	 "it does not answer. A leader counts as the primary. Any role that can log in will do.\n"
	 "\n"
	 "With --listen, answers HTTP checks until Ctrl-C or SIGTERM, as Patroni does: /primary,\n"
	 "/replica, /health, /liveness and /readiness return 200 or 503. --timeout limits each\n"
	 "check, by default to 2 seconds. The service paxoskv-ready runs this:\n"
	 "\n"
	 "    paxosctl ready --listen 0.0.0.0:8008",
	 run_ready},
	{"status", "", 0, 0, ONE(OPTION_LONG), COMPLETE_NOTHING, "show each node's host, role and progress",
	 "The nodes in --host describe themselves, and the other members as they see them.\n"
	 "pending_restart names the settings that wait for a restart. In a sharded store,\n"
	 "each node's shard is shown too and, below the table, the other shards.\n"
	 "\n"
	 "--json, --csv, --no-align, --tuples-only and --long print columns of paxos_status()\n"
	 "instead, and only for the hosts that answer.",
	 run_status},
	{"nodes", "", 0, 0, ONE(OPTION_LONG), COMPLETE_NOTHING, "list the cluster's nodes, as seen by one node",
	 NULL, run_nodes},
	{"members", "", 0, 0, 0, COMPLETE_NOTHING, "list the members and any pending membership changes", NULL,
	 run_members},
	{"members add", "NODE-ID ADDRESS", 2, 2, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "add an empty server and wait until it has the data",
	 "ADDRESS is the HOST:PORT at which the other nodes reach its paxoskv.listen port.\n"
	 "\n"
	 "Every membership change prints the epoch in which it completed. Ctrl-C ends the\n"
	 "wait, with exit status 3, but the change continues.",
	 run_members_add},
	{"members remove", "NODE-ID", 1, 1, ONE(OPTION_REQUEST_ID) | ONE(OPTION_FORCE_REASON), COMPLETE_NODES,
	 "remove a node and wait until its log is no longer needed", NULL, run_members_remove},
	{"members replace", "OLD-ID NEW-ID ADDRESS", 3, 3, ONE(OPTION_REQUEST_ID), COMPLETE_NODES,
	 "replace a node with an empty server", "The two IDs can be equal, for example after the loss of a disk.",
	 run_members_replace},
	{"members move", "NODE-ID ADDRESS", 2, 2, ONE(OPTION_REQUEST_ID), COMPLETE_NODES,
	 "change a node's address", NULL, run_members_move},
	{"members set", "ID=ADDRESS,...", 1, 1, ONE(OPTION_REQUEST_ID) | ONE(OPTION_REPLACE_LOST_AFTER),
	 COMPLETE_NOTHING, "set the whole member list, removing nodes that are not in it", NULL, run_members_set},
	{"members alter", "NODE-ID", 1, 1,
	 ONE(OPTION_REQUEST_ID) | ONE(OPTION_ZONE) | ONE(OPTION_PREFERENCE) | ONE(OPTION_VOTER), COMPLETE_NODES,
	 "set a node's zone or preference, or make it a replica",
	 "Options that are not given stay as they are. To add a replica, alter the node first.",
	 run_members_alter},
	{"members history", "", 0, 0, 0, COMPLETE_NOTHING, "list the last 100 membership changes", NULL,
	 run_members_history},
	{"zones", "", 0, 0, 0, COMPLETE_NOTHING, "show whether the cluster survives the loss of each zone", NULL,
	 run_zones},
	{"transfer-primary", "NODE-ID", 1, 1, ONE(OPTION_FORCE), COMPLETE_NODES,
	 "make another node the primary and print its term",
	 "Open transactions get three times paxoskv.commit_timeout to finish. Sessions move to\n"
	 "the new primary, except for those that the view paxoskv.pinned_sessions lists.\n"
	 "\n"
	 "--force also takes over from a primary that is down, once it has been silent for\n"
	 "paxoskv.primary_timeout, and even during a pause. It gives open transactions only a\n"
	 "second, and accepts a node that lacks a replication slot. No commit is lost.",
	 run_transfer_primary},
	{"pause", "", 0, 0, 0, COMPLETE_NOTHING, "suspend automatic failovers and handovers",
	 "The primary then keeps its role, even if it is stopped, restarted or unreachable.\n"
	 "\"transfer-primary\" and \"restart\" still move it. This applies to physical mode.",
	 run_pause},
	{"resume", "", 0, 0, 0, COMPLETE_NOTHING, "end a pause", "This needs a majority, but no primary.",
	 run_resume},
	{"log", "[SLOT]", 0, 1, ONE(OPTION_LIMIT) | ONE(OPTION_LONG) | ONE(OPTION_ARCHIVE) | PARTS,
	 COMPLETE_NOTHING, "show the last 20 log entries, or those starting at SLOT",
	 "With --archive, lists the first 100 archived changes from SLOT on, with their time\n"
	 "and role. --partition and --prefix then select among them:\n"
	 "\n"
	 "    paxosctl log --archive /backups --prefix flags/",
	 run_log},
	{"trim", "", 0, 0, 0, COMPLETE_NOTHING, "trim one node's log and print its new first slot", NULL,
	 run_trim},
	{"backup", "FILE [SHARD=ADDRESSES...]", 1, WORDS_MAX,
	 ONE(OPTION_CONSISTENCY) | ONE(OPTION_FAST) | ONE(OPTION_VERIFY) | ONE(OPTION_LIST) |
		 ONE(OPTION_THIS_SHARD) | ONE(OPTION_RESTORE),
	 COMPLETE_NOTHING, "write all keys to a file, as of one revision",
	 "The role must be a member of paxoskv_backup or have the REPLICATION attribute.\n"
	 "FILE gets its name only once it is complete, and replaces any existing file.\n"
	 "\"-\" is standard output.\n"
	 "\n"
	 "In a sharded store, FILE gets all shards, with no partial transaction or move.\n"
	 "paxosctl connects to each of them with the same credentials. SHARD=ADDRESSES\n"
	 "overrides the addresses that the store lists, for example to bypass a pooler.\n"
	 "\n"
	 "--verify and --list read FILE instead. Their exit status is 1 if it is damaged or\n"
	 "cannot be read. --verify --restore also restores FILE, or an archive's directory,\n"
	 "into a temporary server in $TMPDIR.",
	 run_backup},
	{"restore", "FILE [SHARD=ADDRESSES...] | DIRECTORY | --cancel", 0, WORDS_MAX,
	 ONE(OPTION_TO_REVISION) | ONE(OPTION_TO_TIME) | ONE(OPTION_DRY_RUN) | ONE(OPTION_CANCEL) | PARTS |
		 ONE(OPTION_INTO) | ONE(OPTION_SHARD),
	 COMPLETE_NOTHING, "load a backup, or an archive up to some point, into an empty cluster",
	 "Run this as a superuser. Files are verified before the cluster is changed; a pipe\n"
	 "(\"-\") is verified as it is loaded. The cluster refuses clients until a majority\n"
	 "of its nodes has the data. An interrupted restore can be run again on the same node.\n"
	 "\n"
	 "The backup of a sharded store needs an empty cluster for each shard. Give their\n"
	 "addresses instead of --host. --shard restores one lost shard alone, into --host:\n"
	 "\n"
	 "    paxosctl restore store.pxb a=new1,new2,new3 b=new4,new5,new6\n"
	 "    paxosctl -h new4 restore store.pxb --shard b\n"
	 "\n"
	 "--to-time stops before the first write that was submitted after TIME, by the clock\n"
	 "of the node that received it.\n"
	 "\n"
	 "--partition and --prefix instead put back only those keys, in a cluster that is in\n"
	 "use. Keys that were added there since are deleted. To replay an archive's log, this\n"
	 "runs a temporary server on this machine, in $TMPDIR.",
	 run_restore},
	{"archive", "DIRECTORY", 1, 1,
	 ONE(OPTION_NAME) | ONE(OPTION_RETAIN) | ONE(OPTION_BACKUP_EVERY) | ONE(OPTION_FAST), COMPLETE_NOTHING,
	 "keep copying the log and regular base backups to a directory",
	 "Runs until Ctrl-C or SIGTERM, and resumes where it stopped. List all nodes in --host,\n"
	 "so that it survives the loss of one. The role needs the same privileges as for\n"
	 "\"backup\". Each directory needs a --name of its own.\n"
	 "\n"
	 "In a sharded store, this archives only the shard of --host. The archives of several\n"
	 "shards have no common point in time, so also use \"backup\", which covers them all.\n"
	 "\n"
	 "Files named *.pxb and *.pxl never change, so they can be copied off site at any time.",
	 run_archive},
	{"drop-archive", "NAME", 1, 1, 0, COMPLETE_NOTHING,
	 "stop keeping the log for an archive that is no longer written",
	 "Stop its archiver first. The archive's files are not touched.", run_drop_archive},
	{"transfer-leader", "[NODE-ID]", 0, 1, 0, COMPLETE_NODES, "transfer leadership and print the new leader",
	 NULL, run_transfer_leader},
	{"write-quorum", "[SIZE | majority]", 0, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "show the quorum sizes, or set how many voters must store a write",
	 "With a write quorum of W, an election needs all but W - 1 voters, and the loss of W\n"
	 "disks can lose acknowledged writes.",
	 run_write_quorum},
	{"verify", "", 0, 0, 0, COMPLETE_NOTHING,
	 "recompute the state hash on every node and compare the results",
	 "The exit status is 1 if a node has diverged, and 3 if a node could not be verified.", run_verify},
	{"resync", "", 0, 0, 0, COMPLETE_NOTHING, "replace one node's data with a snapshot from another node",
	 "Use this on a node that has diverged. Follow the HINT of that node's error first:\n"
	 "the node may hold the only copy of acknowledged writes.",
	 run_resync},
	{"clone", "DIRECTORY [ADDRESS]", 1, 2,
	 ONE(OPTION_START_COMMAND) | ONE(OPTION_DISCARD_OLD) | ONE(OPTION_VERIFY), COMPLETE_NOTHING,
	 "seed or repair the local node with a physical copy of a member",
	 "Run this on the node's machine as the server's user, and connect as a superuser.\n"
	 "DIRECTORY has the node's postgresql.conf. The first healthy member in --host is\n"
	 "copied with pg_basebackup. The command then restarts the node with the copy, and\n"
	 "waits until it has caught up. If it is interrupted, run it again.\n"
	 "\n"
	 "The node keeps its log and configuration. All its databases are replaced; the old\n"
	 "files are kept in the data directory unless --discard-old is given.\n"
	 "\n"
	 "For an empty server with paxoskv.join, give the ADDRESS as for \"members add\":\n"
	 "\n"
	 "    paxosctl -h db2 clone /etc/postgresql/15/main db4:7432",
	 run_clone},
	{"snapshots", "", 0, 0, ONE(OPTION_LONG), COMPLETE_NOTHING,
	 "show the snapshots that a node is sending or receiving", NULL, run_snapshots},
	{"shards", "", 0, 0, ONE(OPTION_LONG), COMPLETE_NOTHING, "list the shards of the store, and their state",
	 NULL, run_shards},
	{"shards add", "NAME ADDRESSES", 2, 2, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "make an empty cluster a shard, or change a shard's addresses",
	 "Run this as a superuser. ADDRESSES are the HOST[:PORT] at which its nodes accept SQL\n"
	 "connections, separated by commas. The first call names the cluster of --host:\n"
	 "\n"
	 "    paxosctl -h db1 shards add a db1,db2,db3\n"
	 "    paxosctl -h db1 shards add b db4,db5,db6",
	 run_shards_add},
	{"shards remove", "NAME", 1, 1, 0, COMPLETE_SHARDS, "move all ranges off a shard, and remove it",
	 "Ctrl-C ends the wait, with exit status 3, but the removal continues.", run_shards_remove},
	{"shards reattach", "NAME=ADDRESSES...", 1, WORDS_MAX, ONE(OPTION_FORCE), COMPLETE_NOTHING,
	 "add several restored or forced shards again at once",
	 "Run this as a superuser, on the first shard if that is among them. \"restore\" does it\n"
	 "automatically for the backup of a whole store.",
	 run_shards_reattach},
	{"shards rebalance", "", 0, 0, ONE(OPTION_EVERY), COMPLETE_NOTHING,
	 "move ranges until the shards are of similar size, and list the moves", NULL, run_shards_rebalance},
	{"ranges", "", 0, 0, ONE(OPTION_PARTITION) | ONE(OPTION_LONG), COMPLETE_NOTHING,
	 "list the ranges of keys, their shards and the progress of moves",
	 "Without --partition, lists all partitions. --long also counts the keys and bytes,\n"
	 "which scans each range.",
	 run_ranges},
	{"ranges split", "[KEY]", 0, 1, ONE(OPTION_PARTITION), COMPLETE_KEYS,
	 "split a range at a key, and print that key",
	 "Without KEY, splits the partition's largest range at its median. Once the ranges of\n"
	 "a partition are in several shards, it cannot be watched or cleared as a whole.",
	 run_ranges_split},
	{"ranges move", "SHARD [KEY]", 1, 2, ONE(OPTION_PARTITION), COMPLETE_SHARDS,
	 "move a partition, or the range that contains KEY, to a shard",
	 "Waits until the move is complete. Ctrl-C ends the wait, with exit status 3, but the\n"
	 "move continues. To cancel it, move the range back to its shard.",
	 run_ranges_move},
	{"help", "[COMMAND]", 0, 2, 0, COMPLETE_COMMANDS, "list the commands, or describe one", NULL, run_help},
	{"completion", "bash | zsh", 1, 1, 0, COMPLETE_NOTHING, "print a tab completion script for the shell",
	 "Unless a package has installed the script, add this to ~/.bashrc or ~/.zshrc:\n"
	 "\n"
	 "    source <(paxosctl completion bash)",
	 run_completion},
	/* not for people, so help leaves them out */
	{"manual-page", "", 0, 0, 0, COMPLETE_NOTHING, NULL, NULL, run_manual_page},
	{"complete", "LINE [TAIL]", 1, 2, 0, COMPLETE_NOTHING, NULL, NULL, run_complete},
};

const int n_commands = sizeof commands / sizeof commands[0];

/* How many of the words are this name: 0, 1 or 2. */
static int matches(const char *name, char *const *words, int count)
{
	const char *space = strchr(name, ' ');
	size_t first = space != NULL ? (size_t) (space - name) : strlen(name);

	if (count < 1 || strlen(words[0]) != first || strncmp(words[0], name, first) != 0)
		return 0;
	if (space == NULL)
		return 1;
	return count > 1 && strcmp(words[1], space + 1) == 0 ? 2 : 0;
}

const struct command *command_find(char *const *words, int count, int *name_words)
{
	const struct command *found = NULL;

	*name_words = 0;
	for (int i = 0; i < n_commands; i++)
	{
		int matched = matches(commands[i].name, words, count);

		if (matched <= *name_words)
			continue;
		*name_words = matched;
		found = &commands[i];
	}
	return found;
}

/* Who knows etcdctl or Redis types "del". */
static const char *similar(const char *word)
{
	for (int i = 0; i < n_commands; i++)
	{
		if (word[0] != '\0' && strncmp(commands[i].name, word, strlen(word)) == 0)
			return commands[i].name;
	}
	return NULL;
}

/* Whether it has what it needs and nothing that it doesn't know. */
static bool check(const struct command *command, const struct arguments *arguments)
{
	for (int i = OPTION_PARTITION; i < N_OPTIONS; i++)
	{
		if (arguments->option[i] == NULL || (command->options & ONE(i)) != 0)
			continue;
		complain("%s does not accept --%s\nHINT:  See \"paxosctl help %s\".", command->name, options[i].name,
				 command->name);
		return false;
	}
	if (arguments->count >= command->least && arguments->count <= command->most)
		return timeout_of(arguments) > 0;
	complain("usage: paxosctl %s%s%s", command->name, command->arguments[0] != '\0' ? " " : "",
			 command->arguments);
	if (arguments->count > command->most && command->most > 0)
		complain("too many arguments (%d); quote any argument that contains spaces", arguments->count);
	return false;
}

enum exit_status command_run(struct session *session, const struct arguments *arguments)
{
	int name_words;
	const struct command *command = command_find(arguments->words, arguments->count, &name_words);
	struct arguments own = *arguments;
	enum exit_status status;

	if (command == NULL)
	{
		const char *meant = similar(arguments->words[0]);

		complain("unknown command \"%s\"\nHINT:  \"paxosctl help%s%s\" %s.", arguments->words[0],
				 meant != NULL ? " " : "", meant != NULL ? meant : "",
				 meant != NULL ? "describes a similar command" : "lists the commands");
		return EXIT_NOT_DONE;
	}
	if (arguments->option[OPTION_HELP] != NULL)
		return run_help(session, arguments);
	own.words += name_words;
	own.count -= name_words;
	if (own.behind > own.count)
		own.behind = 0; /* "--" came before the command's name, so it introduces no program */
	if (!check(command, &own))
		return EXIT_NOT_DONE;
	if ((command->options & ONE(OPTION_REQUEST_ID)) != 0)
		signal(SIGPIPE, SIG_IGN); /* nobody may read the answer, and the exit status still tells */
	status = command->run(session, &own);
	connection_avoid_relay(&session->connection, false);
	/* a write is done all the same */
	if (!output_flush() && (command->options & ONE(OPTION_REQUEST_ID)) == 0 && status != EXIT_UNKNOWN)
		status = EXIT_NOT_DONE;
	return status;
}
