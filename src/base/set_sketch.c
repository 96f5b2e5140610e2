/*
 * set_sketch.c - adds names to a sketch, and recovers them from the difference of two.
 */
#include "base/set_sketch.h"

#include <string.h>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/state_hash.h"

#define PRIME UINT64_C(2147483647)
#define CELLS_PER_LEVEL 4

/* Each level takes half as many names as the one before. */
static int cell_of(const char *name)
{
	uint64_t hash = state_hash_bytes(0, name, (uint32_t) strlen(name)).low;
	int cell = (int) (hash % CELLS_PER_LEVEL);

	for (hash /= CELLS_PER_LEVEL; hash % 2 == 1 && cell + CELLS_PER_LEVEL < SKETCH_CELLS; hash /= 2)
		cell += CELLS_PER_LEVEL;
	return cell;
}

void sketch_add(struct set_sketch *sketch, const char *name, uint64_t value)
{
	uint8_t(*cell)[4] = sketch->cells[cell_of(name)];
	uint64_t weight = 1 + value % (PRIME - 1);
	uint64_t words[SKETCH_WORDS] = {1};
	int length;

	for (length = 0; length < SKETCH_NAME_BYTES && name[length] != '\0'; length++)
		words[2 + length / 3] |= (uint64_t) (uint8_t) name[length] << (8 * (length % 3));
	words[1] = crc32c(0, name, (size_t) length) % PRIME;
	for (int i = 0; i < SKETCH_WORDS; i++)
		put_u32(cell[i], (uint32_t) ((get_u32(cell[i]) + weight * words[i]) % PRIME));
}

/* By Fermat's little theorem. */
static uint64_t inverse_of(uint64_t number)
{
	uint64_t result = 1;

	for (uint64_t exponent = PRIME - 2; exponent > 0; exponent /= 2)
	{
		if (exponent % 2 == 1)
			result = result * number % PRIME;
		number = number * number % PRIME;
	}
	return result;
}

bool sketch_find_difference(const struct set_sketch *a, const struct set_sketch *b, int cell,
							char name[SKETCH_NAME_BYTES + 1])
{
	uint64_t words[SKETCH_WORDS];
	uint64_t inverse;

	for (int i = 0; i < SKETCH_WORDS; i++)
		words[i] = (get_u32(a->cells[cell][i]) + PRIME - get_u32(b->cells[cell][i]) % PRIME) % PRIME;
	if (words[0] == 0)
		return false;
	inverse = inverse_of(words[0]);
	for (int i = 0; i < SKETCH_NAME_BYTES; i++)
		name[i] = (char) ((words[2 + i / 3] * inverse % PRIME) >> (8 * (i % 3)));
	name[SKETCH_NAME_BYTES] = '\0';
	return words[1] * inverse % PRIME == crc32c(0, name, strlen(name)) % PRIME;
}
