/*
 * main.c - the model's command line.  It prints a line for each check, as the unit tests do.
 */
#include <stdio.h>
#include <stdlib.h>

#include "model.h"

#define SHORT_RUN_SEEDS (getenv("PAXOSKV_TEST_FEW_SEEDS") != NULL ? 210 : 2100)
/* How many more seeds a planted bug gets if its kept seed no longer catches it. */
#define SEARCHED_SEEDS 50000

static const struct
{
	const char *name;
	const char *rule;
	enum theme theme;
	long seed;
} bugs[N_BUGS] = {
#define BUG(rule, name, theme, seed, description) [BUG_##name] = {#name, #rule, THEME_##theme, seed},
#include "bugs.def"
#undef BUG
};

static bool check_seeds(long first, long count, long step)
{
	long n_failed = 0;

	planted = NO_BUG;
	for (long seed = first; seed < first + count * step; seed += step)
	{
		const char *violation = run_seed(seed);

		if (violation != NULL)
			printf("not ok - seed %ld: %s\n", seed, violation);
		n_failed += violation != NULL;
	}
	printf("%s - %ld of %ld seeds from %ld have failed\n", n_failed == 0 ? "ok" : "not ok", n_failed, count,
		   first);
	printf(
		"# %ld calls (%ld unknown), %ld commits across shards, %ld intents settled by workers, %ld crashes\n",
		counts.calls, counts.unknown, counts.across, counts.settled, counts.crashes);
	printf(
		"# %ld moves, %ld dropped, %ld expired request IDs, %ld shards removed, %ld forced, %ld restores\n",
		counts.moves, counts.dropped, counts.expired, counts.removed, counts.forced, counts.restored);
	return n_failed == 0;
}

/* A seed counts only if it passes without the bug. */
static const char *catches(long seed, enum bug bug)
{
	const char *violation;

	planted = bug;
	violation = run_seed(seed);
	planted = NO_BUG;
	return violation != NULL && run_seed(seed) == NULL ? violation : NULL;
}

static bool check_bug(enum bug bug)
{
	long seed = bugs[bug].seed;
	const char *violation = catches(seed, bug);

	for (long i = 0; violation == NULL && i < SEARCHED_SEEDS; i++)
		violation = catches(seed = i * N_THEMES + bugs[bug].theme, bug);
	if (violation == NULL)
		printf("not ok - %s %s is not caught\n", bugs[bug].rule, bugs[bug].name);
	else
		printf("ok - %s %s is caught by seed %ld: %s\n", bugs[bug].rule, bugs[bug].name, seed, violation);
	if (violation != NULL && seed != bugs[bug].seed)
		printf("# to save this search, run \"make -C test/sim/shards write\"\n");
	return violation != NULL;
}

static bool check_all_bugs(void)
{
	bool are_caught = true;

	for (enum bug bug = NO_BUG + 1; bug < N_BUGS; bug++)
		are_caught &= check_bug(bug);
	return are_caught;
}

static enum bug find_bug(const char *name)
{
	for (enum bug bug = NO_BUG + 1; bug < N_BUGS; bug++)
		if (strcmp(bugs[bug].name, name) == 0)
			return bug;
	fprintf(stderr, "there is no planted bug \"%s\"\n", name);
	exit(2);
}

static bool trace(long seed, enum bug bug)
{
	const char *violation;

	is_tracing = true;
	planted = bug;
	violation = run_seed(seed);
	puts(violation != NULL ? violation : "no violation");
	return violation == NULL;
}

int main(int argc, char **argv)
{
	setvbuf(stdout, NULL, _IOLBF, 0);
	if (argc == 1)
		return !(check_seeds(0, SHORT_RUN_SEEDS, 1) && check_all_bugs());
	if (argc == 4 && (strcmp(argv[1], "seeds") == 0 || strcmp(argv[1], "theme") == 0))
		return !check_seeds(atol(argv[2]), atol(argv[3]), strcmp(argv[1], "theme") == 0 ? N_THEMES : 1);
	if (argc <= 3 && strcmp(argv[1], "bugs") == 0)
		return !(argc == 3 ? check_bug(find_bug(argv[2])) : check_all_bugs());
	if ((argc == 3 || argc == 4) && strcmp(argv[1], "trace") == 0)
		return !trace(atol(argv[2]), argc == 4 ? find_bug(argv[3]) : NO_BUG);
	fprintf(stderr, "usage: %s [seeds FIRST COUNT | theme FIRST COUNT | bugs [NAME] | trace SEED [NAME]]\n",
			argv[0]);
	return 2;
}
