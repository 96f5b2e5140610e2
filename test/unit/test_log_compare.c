/*
 * test_log_compare.c - T3: in which slots two nodes know other entries to be chosen.
 */
#include "libs/command/log_compare.h"

#include "unit.h"

/* A log from that slot on, an entry to a letter. */
static struct log_hashes log_of(uint64_t first_slot, const char *letters)
{
	struct log_hashes log = {.first_slot = first_slot};

	for (; *letters != '\0'; letters++)
		log_hashes_add(&log, &(struct paxos_entry){(const uint8_t *) letters, 1});
	return log;
}

static const struct compare_case
{
	const char *what;
	const char *a;
	const char *b;
	struct paxos_slots before; /* what differed in slots that were compared earlier */
	uint32_t compared;
	struct paxos_slots differing;
} cases[] = {
	{"the same", "abc", "abc", {0, 0}, 3, {0, 0}},
	{"one that goes on", "abc", "abcd", {0, 0}, 3, {0, 0}},
	{"one without anything", "abc", "", {0, 0}, 0, {0, 0}},
	{"the first slot differs", "abc", "xbc", {0, 0}, 3, {10, 10}},
	{"the last one", "abc", "abx", {0, 0}, 3, {12, 12}},
	{"two, and one between is the same", "abcd", "axcx", {0, 0}, 4, {11, 13}},
	{"entries that moved", "abc", "bca", {0, 0}, 3, {10, 12}},
	{"after others that differed", "abc", "axc", {4, 5}, 3, {4, 11}},
	{"nothing more after these", "abc", "abc", {4, 5}, 3, {4, 5}},
};

int main(void)
{
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		const struct compare_case *c = &cases[i];
		struct log_hashes a = log_of(10, c->a);
		struct log_hashes b = log_of(10, c->b);
		struct paxos_slots differing = c->before;

		ok(log_compare(&a, &b, &differing) == c->compared, "%s: so many are compared", c->what);
		ok(differing.first == c->differing.first && differing.last == c->differing.last, "%s: these differ",
		   c->what);
	}
	return done();
}
