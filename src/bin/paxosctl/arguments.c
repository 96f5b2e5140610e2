/*
 * arguments.c - the table of paxosctl's options, and command-line parsing with getopt_long().
 */
#include <getopt.h>
#include <string.h>

#include "arguments.h"
#include "say.h"

const struct option_info options[N_OPTIONS] = {
	[OPTION_HOST] = {"host", 'h', "HOST[,HOST...]",
					 "server hosts or socket directories; HOST:PORT is also accepted"},
	[OPTION_PORT] = {"port", 'p', "PORT[,PORT...]",
					 "PostgreSQL port, either one for all hosts or one per host"},
	[OPTION_USERNAME] = {"username", 'U', "NAME", "database user name"},
	[OPTION_DBNAME] = {"dbname", 'd', "DATABASE",
					   "database name (default: postgres), connection string or URI"},
	[OPTION_NO_PASSWORD] = {"no-password", 'w', NULL, "never prompt for a password"},
	[OPTION_PASSWORD] = {"password", 'W', NULL, "force a password prompt"},
	[OPTION_TIMEOUT] = {"timeout", 'T', "SECONDS",
						"total time to keep retrying, across all hosts (default: 10)"},
	[OPTION_JSON] = {"json", 'j', NULL, "print one JSON object per row and line"},
	[OPTION_CSV] = {"csv", 0, NULL, "print comma-separated values, with a header"},
	[OPTION_NO_ALIGN] = {"no-align", 'A', NULL, "print unaligned columns, separated by |"},
	[OPTION_TUPLES_ONLY] = {"tuples-only", 't', NULL, "print rows only, without header and row count"},
	[OPTION_EXPANDED] = {"expanded", 'x', NULL, "print each column on its own line"},
	[OPTION_FIELD_SEPARATOR] = {"field-separator", 'F', "TEXT", "field separator for -A (default: |)"},
	[OPTION_RECORD_SEPARATOR_ZERO] = {"record-separator-zero", '0', NULL,
									  "separate rows with a zero byte, for -A"},
	[OPTION_QUIET] = {"quiet", 'q', NULL, "suppress notices"},
	[OPTION_HELP] = {"help", '?', NULL, "show help, for a command if one is given"},
	[OPTION_VERSION] = {"version", 'V', NULL, "show the version"},
	[OPTION_PARTITION] = {"partition", 0, "NAME", "partition of the keys (default: \"default\")"},
	[OPTION_CONSISTENCY] = {"consistency", 0, "LEVEL", "read consistency: linearizable, leader or local"},
	[OPTION_PREFIX] = {"prefix", 0, "TEXT", "keys that begin with TEXT, or all keys if it is empty"},
	[OPTION_FROM] = {"from", 0, "KEY", "start of the key range (inclusive)"},
	[OPTION_TO] = {"to", 0, "KEY", "end of the key range (exclusive)"},
	[OPTION_LIMIT] = {"limit", 0, "N", "print at most N rows"},
	[OPTION_KEYS_ONLY] = {"keys-only", 0, NULL, "print keys without their values"},
	[OPTION_COUNT_ONLY] = {"count-only", 0, NULL, "print only the number of keys"},
	[OPTION_LONG] = {"long", 'l', NULL, "print all columns"},
	[OPTION_NO_NEWLINE] = {"no-newline", 'n', NULL, "do not print a newline after the value"},
	[OPTION_IF_ABSENT] = {"if-absent", 0, NULL, "only if the key does not exist"},
	[OPTION_IF_PRESENT] = {"if-present", 0, NULL, "only if the key exists"},
	[OPTION_IF_VALUE] = {"if-value", 0, "VALUE", "only if the key has this value"},
	[OPTION_IF_REVISION] = {"if-revision", 0, "N",
							"only if the key has this revision (0: it does not exist)"},
	[OPTION_REQUEST_ID] = {"request-id", 0, "ID", "request ID that makes repeating this call idempotent"},
	[OPTION_GIVE_UP] = {"give-up", 0, NULL, "ensure that a write not yet applied never will be"},
	[OPTION_FORCE_REASON] = {"force-reason", 0, "TEXT",
							 "proceed even if the remaining nodes have no reachable majority"},
	[OPTION_REPLACE_LOST_AFTER] = {"replace-lost-after", 0, "INTERVAL",
								   "let an empty server replace a node that has been silent this long"},
	[OPTION_ZONE] = {"zone", 0, "NAME", "the node's zone, or none if NAME is empty"},
	[OPTION_PREFERENCE] = {"preference", 0, "N", "leadership returns to the highest preference (default: 0)"},
	[OPTION_VOTER] = {"voter", 0, "BOOLEAN", "false makes the node a non-voting replica"},
	[OPTION_LEASE] = {"lease", 0, "N", "delete the key when this lease ends"},
	[OPTION_TTL] = {"ttl", 0, "INTERVAL", "delete the key after this time, such as 5min"},
	[OPTION_AS_OF] = {"as-of", 0, "WHEN", "read from the history, as of a revision or a time"},
	[OPTION_BINARY] = {"binary", 0, NULL, "treat the value as bytes, not as text"},
	[OPTION_MAX_BYTES] = {"max-bytes", 0, "SIZE", "limit on the size of the keys and values, such as 10GB"},
	[OPTION_MAX_KEYS] = {"max-keys", 0, "N", "limit on the number of keys"},
	[OPTION_ALL] = {"all", 0, NULL, "all nodes or partitions"},
	[OPTION_FAST] = {"fast", 0, NULL, "do not slow backups down for the sake of other clients"},
	[OPTION_VERIFY] = {"verify", 0, NULL, "check the checksums of a backup, or all rows of a clone"},
	[OPTION_RESTORE] = {"restore", 0, NULL, "with --verify, restore into a temporary server and compare"},
	[OPTION_LIST] = {"list", 0, NULL, "check an existing backup and show what it holds"},
	[OPTION_TO_REVISION] = {"to-revision", 0, "N", "restore through revision N (inclusive)"},
	[OPTION_TO_TIME] = {"to-time", 0, "TIME", "restore through TIME (local, unless it has an offset)"},
	[OPTION_DRY_RUN] = {"dry-run", 0, NULL, "only check, and show what would be done"},
	[OPTION_CANCEL] = {"cancel", 0, NULL, "reopen a cluster, empty, after an interrupted restore"},
	[OPTION_NAME] = {"name", 0, "NAME", "archive (\"default\"), cluster (\"paxoskv\") or server (\"main\")"},
	[OPTION_RETAIN] = {"retain", 0, "DURATION", "how far back a restore must be possible (default: 7d)"},
	[OPTION_BACKUP_EVERY] = {"backup-every", 0, "DURATION", "time between base backups (default: 1d)"},
	[OPTION_ARCHIVE] = {"archive", 0, "DIRECTORY", "search this archive instead of a node's log"},
	[OPTION_INTO] = {"into", 0, "DATABASE", "restore the keys into this ordinary database (name or URI)"},
	[OPTION_SHARD] = {"shard", 0, "NAME", "only this shard of a sharded store's backup"},
	[OPTION_THIS_SHARD] = {"this-shard", 0, NULL, "cover only the shard that --host belongs to"},
	[OPTION_FORCE] = {"force", 0, NULL, "go on despite an obstacle; see the command's help"},
	[OPTION_EVERY] = {"every", 0, "INTERVAL", "also repeat automatically at this interval (0: stop that)"},
	[OPTION_START_COMMAND] = {"start-command", 0, "COMMAND", "start the server with this shell command"},
	[OPTION_DISCARD_OLD] = {"discard-old", 0, NULL, "delete all of the server's old databases"},
	[OPTION_LISTEN] = {"listen", 0, "[HOST:]PORT", "address to serve HTTP at (default host: 127.0.0.1)"},
	[OPTION_READ_ONLY] = {"read-only", 0, NULL, "turn off everything in the console that writes"},
	[OPTION_CLIENTS] = {"clients", 0, "NETWORK,...", "also admit clients and joining servers from there"},
	[OPTION_TLS_CERT] = {"tls-cert", 0, "FILE", "this server's certificate (default: issue one)"},
	[OPTION_TLS_KEY] = {"tls-key", 0, "FILE", "the key of that certificate"},
	[OPTION_TLS_CA] = {"tls-ca", 0, "FILE", "the CA of all nodes' certificates"},
	[OPTION_RESTART_COMMAND] = {"restart-command", 0, "COMMAND",
								"restart the server with this shell command"},
	[OPTION_PHYSICAL] = {"physical", 0, NULL, "replicate the whole server, through its WAL"},
	[OPTION_WITNESS] = {"witness", 0, NULL, "vote and store WAL, without a copy of the data"},
	[OPTION_KEEP] = {"keep", 0, NULL, "keep this server open to applications, and close all others"},
	[OPTION_YES] = {"yes", 'y', NULL, "make the changes without asking"},
};

/* For a long option, getopt returns LONG_BASE plus the option's ID, which cannot collide with a letter. */
#define LONG_BASE 1000

static void make_tables(struct option *table, char *letters)
{
	*letters++ = ':'; /* suppress getopt's own error messages */
	for (int i = 0; i < N_OPTIONS; i++)
	{
		int has = options[i].argument != NULL ? required_argument : no_argument;

		table[i] = (struct option){options[i].name, has, NULL, LONG_BASE + i};
		/* getopt also returns '?' for errors, so arguments_parse() handles -? separately. */
		if (options[i].letter == 0 || options[i].letter == '?')
			continue;
		*letters++ = options[i].letter;
		if (has == required_argument)
			*letters++ = ':';
	}
	table[N_OPTIONS] = (struct option){0};
	*letters = '\0';
}

static int find_letter(int letter)
{
	for (int i = 0; i < N_OPTIONS; i++)
	{
		if (options[i].letter == letter)
			return i;
	}
	return N_OPTIONS;
}

static void explain_mistake(int found, const char *word)
{
	bool is_long = optopt >= LONG_BASE;
	const char *name = is_long ? options[optopt - LONG_BASE].name : word;

	if (found == ':' && is_long)
		complain("option --%s requires an argument%s", name,
				 optopt == LONG_BASE + OPTION_PREFIX
					 ? "\nHINT:  Give the prefix after the option: --prefix flags/"
					 : "");
	else if (found == ':')
		complain("option -%c requires an argument%s", optopt,
				 optopt == 'h' ? "; for help, use \"paxosctl help\" or --help" : "");
	else if (is_long)
		complain("option --%s takes no argument", name);
	else if (optopt != 0)
		complain("unknown option -%c\nHINT:  Put -- before a key or value that begins with a dash.", optopt);
	else
		complain("unknown or ambiguous option %s\n"
				 "HINT:  Put -- before a key or value that begins with a dash.",
				 word);
}

/* Counts the arguments after "--".  This must run before getopt, which permutes argv. */
static int count_behind(int argc, char **argv)
{
	for (int i = 1; i < argc; i++)
	{
		if (strcmp(argv[i], "--") == 0)
			return argc - i - 1;
	}
	return 0;
}

bool arguments_parse(struct arguments *arguments, int argc, char **argv, bool loud)
{
	struct option table[N_OPTIONS + 1];
	char letters[2 * N_OPTIONS + 2];
	int found;

	make_tables(table, letters);
	arguments->behind = count_behind(argc, argv);
	optind = 0; /* makes glibc reinitialize its parser */
	while ((found = getopt_long(argc, argv, letters, table, NULL)) != -1)
	{
		int option = found >= LONG_BASE ? found - LONG_BASE : find_letter(found);

		if (found == '?' && optopt == '?')
			option = OPTION_HELP;
		else if (found == '?' || found == ':')
		{
			if (loud)
				explain_mistake(found, argv[optind - 1]);
			return false;
		}
		arguments->option[option] = optarg != NULL ? optarg : "";
	}
	arguments->words = argv + optind;
	arguments->count = argc - optind;
	return true;
}

enum option_id option_named(const char *word)
{
	if (word[0] != '-' || word[1] == '\0')
		return N_OPTIONS;
	if (word[1] != '-')
		return find_letter(word[strlen(word) - 1]);
	for (int i = 0; i < N_OPTIONS; i++)
	{
		if (strcmp(options[i].name, word + 2) == 0)
			return i;
	}
	return N_OPTIONS;
}
