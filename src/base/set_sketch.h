/*
 * set_sketch.h - a fixed-size summary of named values, from which two nodes can learn names whose values differ.  Pure.
 *
 * A name belongs to one cell, to which it adds its own words multiplied by its value, modulo a prime.  If only one name in a cell differs,
 * the difference of two cells is a multiple of that name.  Cells take smaller and smaller shares of the names, so that some cell is likely
 * to have exactly one difference, however many there are.
 */
#ifndef PAXOSKV_BASE_SET_SKETCH_H
#define PAXOSKV_BASE_SET_SKETCH_H

#include <stdbool.h>
#include <stdint.h>

#define SKETCH_CELLS 40
#define SKETCH_WORDS 32
/* Two words hold a constant and a checksum, and each of the others three bytes.  Longer names are cut. */
#define SKETCH_NAME_BYTES (3 * (SKETCH_WORDS - 2))

/* An empty sketch is all zeros.  The words are little-endian, so the struct is also the encoding. */
struct set_sketch
{
	uint8_t cells[SKETCH_CELLS][SKETCH_WORDS][4];
};

void sketch_add(struct set_sketch *sketch, const char *name, uint64_t value);
/* Returns true, and the name, if exactly one name of that cell has different values or is in only one of the sketches. */
bool sketch_find_difference(const struct set_sketch *a, const struct set_sketch *b, int cell,
							char name[SKETCH_NAME_BYTES + 1]);

#endif /* PAXOSKV_BASE_SET_SKETCH_H */
