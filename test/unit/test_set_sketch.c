/*
 * test_set_sketch.c - M29: two sketches tell names whose values differ, and never another name.
 */
#include "base/set_sketch.h"

#include <stdlib.h>
#include <string.h>

#include "unit.h"

#define N_NAMES 3000

/* Returns how many of the first n names are found, or -1 if any other is. */
static int find(int n, bool are_missing)
{
	struct set_sketch a = {0};
	struct set_sketch b = {0};
	char name[2 * SKETCH_NAME_BYTES];
	int found = 0;

	for (int i = 0; i < N_NAMES; i++)
	{
		snprintf(name, sizeof(name), "%d \xc3\xa9%*s", i, 100 - i % 100, "");
		sketch_add(&a, name, (uint64_t) i << 40);
		if (i >= n || !are_missing)
			sketch_add(&b, name, ((uint64_t) i << 40) + (i < n));
	}
	for (int cell = 0; cell < SKETCH_CELLS; cell++)
	{
		if (!sketch_find_difference(&a, &b, cell, name))
			continue;
		if (atoi(name) >= n || strstr(name, " \xc3\xa9 ") == NULL)
			return -1;
		found++;
	}
	return found;
}

int main(void)
{
	ok(find(0, false) == 0, "equal sets have no difference");
	ok(find(1, false) == 1, "a changed value is found, although its name is cut");
	ok(find(1, true) == 1, "so is a missing name");
	ok(find(20, false) > 0, "some of 20 differences are found");
	ok(find(1000, true) > 0, "and some of 1,000");
	return done();
}
