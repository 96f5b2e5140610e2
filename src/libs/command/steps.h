/*
  * steps.h - a part of a transaction of the logical mode, which a log of release 0.7.0 can contain.  Pure.
 *
 * The part is the value of an OPERATION_STEPS, whose key is
 *
*	 8 term, 8 ticket of a relayed session (M41) or any number below 2^63, 8 slot of the previous part (0: none), 1 flags
 *
 * The transaction takes effect with the part that has STEPS_LAST.  With STEPS_COMPRESSED, the value is {4 length of the part, an
 * LZ4 block}, and is shorter than the part.  All integers are little-endian.
 */
#ifndef PAXOSKV_COMMAND_STEPS_H
#define PAXOSKV_COMMAND_STEPS_H

#include <stdint.h>

#include "base/bytes.h"

#define STEPS_KEY_BYTES 25
#define STEPS_LAST 1u
#define STEPS_COMPRESSED 2u
#define STEPS_LENGTH_BYTES 4
#define STEPS_PART_BYTES_MAX (1024 * 1024)

struct steps_key
{
	uint64_t term;
	uint64_t transaction;
	uint64_t previous;
	uint8_t flags;
};

static inline void steps_key_encode(uint8_t bytes[STEPS_KEY_BYTES], const struct steps_key *key)
{
	put_u64(bytes, key->term);
	put_u64(bytes + 8, key->transaction);
	put_u64(bytes + 16, key->previous);
	bytes[24] = key->flags;
}

static inline struct steps_key steps_key_decode(const char *key)
{
	const uint8_t *bytes = (const uint8_t *) key;

	return (struct steps_key){get_u64(bytes), get_u64(bytes + 8), get_u64(bytes + 16), bytes[24]};
}

#endif /* PAXOSKV_COMMAND_STEPS_H */
