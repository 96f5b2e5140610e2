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
#define CONDITIONS                                                                                           \
	(ONE(OPTION_IF_ABSENT) | ONE(OPTION_IF_PRESENT) | ONE(OPTION_IF_VALUE) | ONE(OPTION_IF_REVISION))

/* Of a program with its arguments. */
#define WORDS_MAX 10000

/* In the order in which help lists them. */
const struct command commands[] = {
	{"get", "KEY | --prefix TEXT | --from KEY --to KEY", 0, 1,
	 READS | RANGES | ONE(OPTION_LONG) | ONE(OPTION_NO_NEWLINE), COMPLETE_KEYS,
	 "a key's value, or a table of many keys",
	 "One key's value is printed alone, with a newline behind it unless --no-newline is\n"
	 "given. Without such a key the exit status is 1. --json, --csv, --expanded and\n"
	 "--long print its row.\n"
	 "\n"
	 "Of many keys all rows are as they were at one moment, in bytewise order. --json,\n"
	 "--csv and --no-align print them as they come.",
	 run_get},
	{"put", "KEY [VALUE]", 1, 2, WRITES | CONDITIONS | ONE(OPTION_LEASE), COMPLETE_KEYS,
	 "sets a key, and prints the revision that it has now",
	 "Without VALUE it is what comes on standard input, just as it is, with a newline at\n"
	 "its end if there is one:\n"
	 "\n"
	 "    paxosctl put config <config.json\n"
	 "    paxosctl get --no-newline config >config.json\n"
	 "\n"
	 "If a condition does not hold, nothing is printed and the exit status is 1.",
	 run_put},
	{"delete", "KEY", 1, 1, WRITES | CONDITIONS, COMPLETE_KEYS,
	 "deletes a key, and prints how many that were: 1 or 0",
	 "The exit status is 1 if there was no such key, or a condition does not hold.", run_delete},
	{"clear", "PARTITION", 1, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "deletes all keys of a partition, and prints how many there were", NULL, run_clear},
	{"txn", "CHECKS THEN [ELSE]", 2, 3, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "checks several keys and does one of two lists of operations, at once",
	 "The lists are JSON, as paxos_txn() has them, and so is the answer. The exit status is\n"
	 "1 if a check does not hold and ELSE was done.\n"
	 "\n"
	 "    paxosctl txn '[{\"key\": \"a\", \"exists\": false}]' \\\n"
	 "        '[{\"op\": \"put\", \"key\": \"a\", \"value\": 1}]' '[{\"op\": \"get\", \"key\": \"a\"}]'",
	 run_txn},
	{"outcome", "REQUEST-ID", 1, 1, ONE(OPTION_GIVE_UP), COMPLETE_NOTHING,
	 "what became of a write: applied, not applied or unknown",
	 "The exit status is 0, 1 or 3 then, and 2 if nobody could be asked.", run_outcome},
	{"watch", "[PREFIX] [-- PROGRAM...]", 0, WORDS_MAX, ONE(OPTION_PARTITION), COMPLETE_KEYS,
	 "what there is and each change from then on, a line each",
	 "A line is \"put KEY VALUE\", \"delete KEY\" or \"clear\": forget all. Control characters\n"
	 "are shown as \\n, \\r, \\t or \\xNN. --json, --csv and --no-align print the rows of\n"
	 "paxos_watch(), whatever bytes keys and values have.\n"
	 "\n"
	 "PROGRAM is run for each of them instead, one after the other, with $PAXOS_EVENT (put,\n"
	 "delete or clear), $PAXOS_KEY and the value on its standard input. The first event is\n"
	 "always \"clear\", and longer keys match the prefix too, so check both variables:\n"
	 "\n"
	 "    paxosctl watch config -- sh -c '[ \"$PAXOS_EVENT $PAXOS_KEY\" = \"put config\" ] || exit 0; "
	 "cat >/etc/app.conf.new && mv /etc/app.conf.new /etc/app.conf && systemctl reload app'",
	 run_watch},
	{"lock", "NAME -- PROGRAM...", 1, WORDS_MAX, 0, COMPLETE_NOTHING,
	 "runs a program while nobody else in the cluster has that lock",
	 "It waits until the lock is free. The program finds its token in $PAXOS_TOKEN, and is\n"
	 "ended if the lock is lost: the exit status is 3 then, and the program's own otherwise.\n"
	 "\n"
	 "The program's descendants end with it. Processes that are still running a second\n"
	 "after it exits are terminated before the lock is released, and so is everything\n"
	 "if paxosctl is killed.",
	 run_lock},
	{"lease", "TTL", 1, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "begins a lease, and prints its number: keys can be put under it",
	 "It ends when nobody keeps it alive for that long, and its keys are deleted then:\n"
	 "\n"
	 "    paxosctl put --lease $(paxosctl lease '1 day') flags/sale on",
	 run_lease},
	{"keep-alive", "LEASE", 1, 1, 0, COMPLETE_NOTHING, "keeps a lease alive, and prints for how long", NULL,
	 run_keep_alive},
	{"end", "LEASE", 1, 1, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "ends a lease, and prints how many there were: 1 or 0", NULL, run_end},
	{"status", "", 0, 0, ONE(OPTION_LONG), COMPLETE_NOTHING,
	 "what each node that is named by --host says of itself", NULL, run_status},
	{"nodes", "", 0, 0, ONE(OPTION_LONG), COMPLETE_NOTHING, "the cluster's nodes as one of them sees them",
	 NULL, run_nodes},
	{"members", "", 0, 0, 0, COMPLETE_NOTHING,
	 "who belongs to the cluster, and the changes that are under way", NULL, run_members},
	{"members add", "NODE-ID ADDRESS", 2, 2, ONE(OPTION_REQUEST_ID), COMPLETE_NOTHING,
	 "takes in an empty server, and waits until it votes",
	 "ADDRESS is where the other nodes reach it: HOST:PORT of paxoskv.listen.\n"
	 "\n"
	 "All changes of members print the epoch in which they are done. Ctrl-C ends the\n"
	 "wait and not the change; the exit status is 3 then.",
	 run_members_add},
	{"members remove", "NODE-ID", 1, 1, ONE(OPTION_REQUEST_ID) | ONE(OPTION_FORCE_REASON), COMPLETE_NODES,
	 "takes a node out, and waits until nobody needs its log", NULL, run_members_remove},
	{"members replace", "OLD-ID NEW-ID ADDRESS", 3, 3, ONE(OPTION_REQUEST_ID), COMPLETE_NODES,
	 "puts an empty server in the place of a node",
	 "The ids may be the same: then the server has an empty disk in place of a lost one.",
	 run_members_replace},
	{"members move", "NODE-ID ADDRESS", 2, 2, ONE(OPTION_REQUEST_ID), COMPLETE_NODES,
	 "says where the others reach a node from now on", NULL, run_members_move},
	{"members set", "ID=ADDRESS,...", 1, 1, ONE(OPTION_REQUEST_ID) | ONE(OPTION_REPLACE_LOST_AFTER),
	 COMPLETE_NOTHING, "all members at once; who is not in the list goes", NULL, run_members_set},
	{"members history", "", 0, 0, 0, COMPLETE_NOTHING, "the last 100 changes", NULL, run_members_history},
	{"transfer-leader", "[NODE-ID]", 0, 1, 0, COMPLETE_NODES,
	 "has another node lead, and prints which one does", NULL, run_transfer_leader},
	{"log", "[SLOT]", 0, 1, ONE(OPTION_LIMIT) | ONE(OPTION_LONG), COMPLETE_NOTHING,
	 "the newest 20 commands of the log, or those from a slot on", NULL, run_log},
	{"verify", "", 0, 0, 0, COMPLETE_NOTHING, "has every node recount its rows, and compares them",
	 "The exit status is 1 if a node's rows are not the cluster's, and 3 if one could not\nbe compared.",
	 run_verify},
	{"trim", "", 0, 0, 0, COMPLETE_NOTHING,
	 "frees the disk of one node's log, and prints the first slot that is left", NULL, run_trim},
	{"resync", "", 0, 0, 0, COMPLETE_NOTHING, "takes another node's rows in place of this one's",
	 "For a node whose rows are not the cluster's. What its HINT says comes first.", run_resync},
	{"snapshots", "", 0, 0, ONE(OPTION_LONG), COMPLETE_NOTHING, "tables on their way from or to a node", NULL,
	 run_snapshots},
	{"help", "[COMMAND]", 0, 2, 0, COMPLETE_COMMANDS, "these commands, or more about one", NULL, run_help},
	{"completion", "bash | zsh", 1, 1, 0, COMPLETE_NOTHING, "the shell's part of completion by Tab",
	 "In ~/.bashrc or ~/.zshrc, unless a package brought it:\n"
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
		complain("%s does not know --%s\nHINT:  paxosctl help %s", command->name, options[i].name,
				 command->name);
		return false;
	}
	if (arguments->count >= command->least && arguments->count <= command->most)
		return timeout_of(arguments) > 0;
	complain("usage: paxosctl %s%s%s", command->name, command->arguments[0] != '\0' ? " " : "",
			 command->arguments);
	if (arguments->count > command->most && command->most > 0)
		complain("there are %d arguments; what has a space in it needs quotes", arguments->count);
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

		complain("there is no command \"%s\"\nHINT:  \"paxosctl help%s%s\" %s.", arguments->words[0],
				 meant != NULL ? " " : "", meant != NULL ? meant : "",
				 meant != NULL ? "has a similar one" : "lists them");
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
	/* a write is done all the same */
	if (!output_flush() && (command->options & ONE(OPTION_REQUEST_ID)) == 0 && status != EXIT_UNKNOWN)
		status = EXIT_NOT_DONE;
	return status;
}
