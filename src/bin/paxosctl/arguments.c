/*
 * arguments.c - see arguments.h.
 */
#include <getopt.h>
#include <string.h>

#include "arguments.h"
#include "say.h"

const struct option_info options[N_OPTIONS] = {
	[OPTION_HOST] = {"host", 'h', "HOST[,HOST...]",
					 "the nodes to ask, or a directory of sockets; HOST:PORT names a port, too"},
	[OPTION_PORT] = {"port", 'p', "PORT[,PORT...]",
					 "PostgreSQL's port there; one for all, or one for each host"},
	[OPTION_USERNAME] = {"username", 'U', "NAME", "the role to log in as"},
	[OPTION_DBNAME] = {"dbname", 'd', "DATABASE",
					   "the store's database (postgres), or a connection string or URI"},
	[OPTION_NO_PASSWORD] = {"no-password", 'w', NULL, "never ask for a password"},
	[OPTION_PASSWORD] = {"password", 'W', NULL, "ask for a password at once"},
	[OPTION_TIMEOUT] = {"timeout", 'T', "SECONDS", "how long to try, at all nodes together (10)"},
	[OPTION_JSON] = {"json", 'j', NULL, "a JSON object a row, each on a line"},
	[OPTION_CSV] = {"csv", 0, NULL, "comma-separated values, with a header"},
	[OPTION_NO_ALIGN] = {"no-align", 'A', NULL, "columns with | between them, not aligned"},
	[OPTION_TUPLES_ONLY] = {"tuples-only", 't', NULL, "rows alone, without header and count"},
	[OPTION_EXPANDED] = {"expanded", 'x', NULL, "a line a column"},
	[OPTION_FIELD_SEPARATOR] = {"field-separator", 'F', "TEXT", "in place of | with -A"},
	[OPTION_RECORD_SEPARATOR_ZERO] = {"record-separator-zero", '0', NULL,
									  "a zero byte in place of each newline between rows, with -A"},
	[OPTION_QUIET] = {"quiet", 'q', NULL, "errors and answers only, no notices"},
	[OPTION_HELP] = {"help", '?', NULL, "help, of a command if one is named"},
	[OPTION_VERSION] = {"version", 'V', NULL, "the program's version"},
	[OPTION_PARTITION] = {"partition", 0, "NAME", "the partition of the keys (default)"},
	[OPTION_CONSISTENCY] = {"consistency", 0, "LEVEL",
							"linearizable, leader or local: what a read is sure to see"},
	[OPTION_PREFIX] = {"prefix", 0, "TEXT", "the keys that begin with TEXT; all keys if it is empty"},
	[OPTION_FROM] = {"from", 0, "KEY", "the keys from this one on"},
	[OPTION_TO] = {"to", 0, "KEY", "the keys before this one"},
	[OPTION_LIMIT] = {"limit", 0, "N", "at most N rows"},
	[OPTION_KEYS_ONLY] = {"keys-only", 0, NULL, "keys without their values"},
	[OPTION_COUNT_ONLY] = {"count-only", 0, NULL, "only how many there are"},
	[OPTION_LONG] = {"long", 'l', NULL, "all columns"},
	[OPTION_NO_NEWLINE] = {"no-newline", 'n', NULL, "the value's own bytes, with no newline behind them"},
	[OPTION_IF_ABSENT] = {"if-absent", 0, NULL, "only if there is no such key"},
	[OPTION_IF_PRESENT] = {"if-present", 0, NULL, "only if the key is there"},
	[OPTION_IF_VALUE] = {"if-value", 0, "VALUE", "only if this is the key's value"},
	[OPTION_IF_REVISION] = {"if-revision", 0, "N",
							"only if this is the key's revision; 0: there is no such key"},
	[OPTION_REQUEST_ID] = {"request-id", 0, "ID",
						   "a name for this write: under it a repeated call has no second effect"},
	[OPTION_GIVE_UP] = {"give-up", 0, NULL, "see to it that the write is not applied later either"},
	[OPTION_FORCE_REASON] = {"force-reason", 0, "TEXT",
							 "although the nodes that are left have no majority that answers"},
	[OPTION_REPLACE_LOST_AFTER] =
		{"replace-lost-after", 0, "INTERVAL",
		 "an empty server may take a node's place when that was silent for so long"},
	[OPTION_LEASE] = {"lease", 0, "N", "the key is deleted when this lease ends"},
};

/* What getopt returns for an option; above all letters. */
#define LONG_BASE 1000

static void make_tables(struct option *table, char *letters)
{
	*letters++ = ':'; /* getopt says nothing itself */
	for (int i = 0; i < N_OPTIONS; i++)
	{
		int has = options[i].argument != NULL ? required_argument : no_argument;

		table[i] = (struct option){options[i].name, has, NULL, LONG_BASE + i};
		/* "?" is what getopt returns for a mistake, too: is_help() knows it */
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
		complain("option --%s needs an argument%s", name,
				 optopt == LONG_BASE + OPTION_PREFIX ? "\nHINT:  The prefix follows it: --prefix flags/"
													 : "");
	else if (found == ':')
		complain("option -%c needs an argument%s", optopt,
				 optopt == 'h' ? "; help is \"paxosctl help\" or --help" : "");
	else if (is_long)
		complain("option --%s takes no argument", name);
	else if (optopt != 0)
		complain("there is no option -%c\nHINT:  Write -- before a key or value that begins with a dash.",
				 optopt);
	else
		complain("there is no option %s, or several begin like that\n"
				 "HINT:  Write -- before a key or value that begins with a dash.",
				 word);
}

/* getopt moves the words, so this comes before. */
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
	optind = 0; /* glibc: begin anew */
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
