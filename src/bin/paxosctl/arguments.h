/*
 * arguments.h - the options, as one table, and a command line taken apart by it.
 *
 * An option may stand before or behind the command; "--" ends them.  Help, the manual page and completion are made from
 * the same table.
 */
#ifndef ARGUMENTS_H
#define ARGUMENTS_H

#include <stdbool.h>
#include <stdint.h>

enum option_id
{
	/* where to: as psql has them */
	OPTION_HOST,
	OPTION_PORT,
	OPTION_USERNAME,
	OPTION_DBNAME,
	OPTION_NO_PASSWORD,
	OPTION_PASSWORD,
	OPTION_TIMEOUT,
	/* how answers look */
	OPTION_JSON,
	OPTION_CSV,
	OPTION_NO_ALIGN,
	OPTION_TUPLES_ONLY,
	OPTION_EXPANDED,
	OPTION_FIELD_SEPARATOR,
	OPTION_RECORD_SEPARATOR_ZERO,
	OPTION_QUIET,
	OPTION_HELP,
	OPTION_VERSION,
	/* of some commands: the first of them is the first that not all take */
	OPTION_PARTITION,
	OPTION_CONSISTENCY,
	OPTION_PREFIX,
	OPTION_FROM,
	OPTION_TO,
	OPTION_LIMIT,
	OPTION_KEYS_ONLY,
	OPTION_COUNT_ONLY,
	OPTION_LONG,
	OPTION_NO_NEWLINE,
	OPTION_IF_ABSENT,
	OPTION_IF_PRESENT,
	OPTION_IF_VALUE,
	OPTION_IF_REVISION,
	OPTION_REQUEST_ID,
	OPTION_GIVE_UP,
	OPTION_FORCE_REASON,
	OPTION_REPLACE_LOST_AFTER,
	OPTION_ZONE,
	OPTION_PREFERENCE,
	OPTION_VOTER,
	OPTION_LEASE,
	OPTION_TTL,
	OPTION_AS_OF,
	OPTION_BINARY,
	OPTION_MAX_BYTES,
	OPTION_MAX_KEYS,
	OPTION_ALL,
	OPTION_FAST,
	OPTION_VERIFY,
	OPTION_RESTORE,
	OPTION_LIST,
	OPTION_TO_REVISION,
	OPTION_TO_TIME,
	OPTION_DRY_RUN,
	OPTION_CANCEL,
	OPTION_NAME,
	OPTION_RETAIN,
	OPTION_BACKUP_EVERY,
	OPTION_ARCHIVE,
	OPTION_INTO,
	OPTION_SHARD,
	OPTION_THIS_SHARD,
	OPTION_FORCE,
	OPTION_EVERY,
	OPTION_START_COMMAND,
	OPTION_DISCARD_OLD,
	OPTION_LISTEN,
	OPTION_READ_ONLY,
	OPTION_CLIENTS,
	OPTION_TLS_CERT,
	OPTION_TLS_KEY,
	OPTION_TLS_CA,
	OPTION_RESTART_COMMAND,
	OPTION_PHYSICAL,
	OPTION_WITNESS,
	OPTION_KEEP,
	OPTION_YES,
	N_OPTIONS
};

struct option_info
{
	const char *name;
	char letter;          /* 0: it has none */
	const char *argument; /* what help calls it; NULL: it has none */
	const char *help;
};

extern const struct option_info options[N_OPTIONS];

/* A set of options.  Those that all commands accept share its lowest bit. */
#define ONE(option) (UINT64_C(1) << ((option) < OPTION_PARTITION ? 0 : 1 - OPTION_PARTITION + (option)))
#define OPTIONS_OF_ALL ONE(OPTION_HOST)
_Static_assert(N_OPTIONS - OPTION_PARTITION < 64, "a set of options is 64 bits");

struct arguments
{
	const char *option[N_OPTIONS]; /* its argument, "" if it has none; NULL: not given */
	char **words;                  /* the command and its arguments; of the caller's argv */
	int count;
	int behind; /* how many of them stand behind "--" */
};

/*
 * Takes a command line apart, in place: argv[0] is skipped, and words points into argv.  What the arguments hold already
 * stays unless it is given anew.  False: it is wrong, and loud says so on standard error.
 */
bool arguments_parse(struct arguments *arguments, int argc, char **argv, bool loud);

/* The option that completion stands behind, and that wants an argument; N_OPTIONS if there is none. */
enum option_id option_named(const char *word);

#endif /* ARGUMENTS_H */
