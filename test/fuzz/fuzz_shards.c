/*
 * fuzz_shards.c - what one shard accepts from another: rows, results of prepares, and remembered request IDs (N16).
 *
 * The first byte selects the decoder, modulo 8.  What it accepts is then used as the server would use it.
 */
#include "store/shards/rules/moves.h"
#include "store/shards/rules/split.h"

#include "fuzz.h"

#define PIECES_MAX 100000

static void *pieces[PIECES_MAX];
static size_t n_pieces;

void *shard_alloc(size_t size)
{
	MUST(n_pieces < PIECES_MAX && (pieces[n_pieces] = calloc(size > 0 ? size : 1, 1)) != NULL);
	return pieces[n_pieces++];
}

static bool is_same(struct shard_text a, struct shard_text b)
{
	return shard_text_compare(a, b) == 0;
}

/* Every change must lead to a directory that can be read again, or the first shard would lock itself out. */
static void try_directory(struct shard_text text)
{
	struct shard_directory *directory = shard_directory_decode(text);
	uint64_t *bytes;

	if (directory == NULL)
		return;
	text = shard_directory_encode(directory);
	MUST((directory = shard_directory_decode(text)) != NULL &&
		 is_same(shard_directory_encode(directory), text));
	for (uint32_t i = 0; i < directory->n_members; i++)
		(void) shard_next_step(directory, directory->members[i].name,
							   &(struct shard_move){.number = directory->plan.number, .state = MOVE_COPYING});
	bytes = shard_alloc(directory->map.n * sizeof(*bytes));
	for (uint32_t i = 0; i < directory->map.n; i++)
		bytes[i] = directory->map.ranges[i].since;
	(void) shard_directory_rebalance(directory, bytes, shard_alloc(directory->map.n));
	if (directory->plan.number != 0)
		shard_directory_close_move(directory, true, false);
	shard_directory_advance(directory);
	MUST(shard_directory_decode(shard_directory_encode(directory)) != NULL);
}

static void try_own(struct shard_text text)
{
	struct shard_map own = shard_own_decode(text);
	struct shard_map merged = own;

	text = shard_own_encode(&own);
	own = shard_own_decode(text);
	MUST(is_same(shard_own_encode(&own), text));
	shard_map_merge(&merged, false);
	for (uint32_t i = 0; i < own.n; i++)
		MUST(shard_map_owns_all(&merged, own.ranges[i].owner, &own.ranges[i].span));
}

static void try_move(struct shard_text text)
{
	struct shard_move move = shard_move_decode(text);

	text = shard_move_encode(&move);
	move = shard_move_decode(text);
	MUST(is_same(shard_move_encode(&move), text));
}

static void try_self(struct shard_text text)
{
	struct shard_self self = shard_self_decode(text);

	text = shard_self_encode(&self);
	self = shard_self_decode(text);
	MUST(is_same(shard_self_encode(&self), text));
}

static void try_details(struct shard_text text)
{
	struct shard_span keys[] = {shard_span_of_key(shard_text_of("p"), shard_text_of("a")),
								shard_span_of_key(shard_text_of("p"), shard_text_of("b"))};
	struct operation operations[] = {shard_span_operation(OPERATION_DELETE, &keys[0]),
									 shard_span_operation(OPERATION_GET, &keys[1])};
	struct shard_part part = {"b", operations, (uint32_t[]){0, 1}, 2};
	struct shard_votes votes = {0};
	struct shard_text answers = text;

	if (shard_add_vote(&votes, &part, text))
		MUST(shard_merge_details(operations, 2, true, shard_text_of(""),
								 shard_written(&votes.answers[BRANCH_THEN]))
				 .length >= 2 * RESULT_DETAIL_BYTES);
	(void) shard_find_answers(text, &answers);
	MUST(shard_merge_details(operations, 2, true, text, answers).length <= 2 * text.length);
}

static void try_remembered(struct shard_text text)
{
	struct remembered remembered = {0};
	uint8_t *bytes = shard_alloc(text.length);

	if (!remembered_decode(text.data, text.length, &remembered))
		return;
	MUST(remembered_size(&remembered) == text.length);
	remembered_encode(bytes, &remembered);
	/* The second byte has unused flags. */
	MUST(memcmp(bytes + 2, text.data + 2, text.length - 2) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static void (*const targets[8])(struct shard_text) = {try_directory, try_own,      try_move,
														  try_self,      try_details,  try_remembered,
														  try_directory, try_directory};

	if (size > 0)
		targets[data[0] % 8]((struct shard_text){(const char *) data + 1, (uint32_t) size - 1});
	while (n_pieces > 0)
		free(pieces[--n_pieces]);
	return 0;
}
