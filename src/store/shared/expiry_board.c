/*
 * expiry_board.c - the shared times at which pages of paxoskv.kv may have expired keys.
 */
#include "postgres.h"

#include "port/atomics.h"

#include "store/shared/expiry_board.h"

typedef struct ExpiryBoard
{
	pg_atomic_uint32 generation;
	pg_atomic_uint32 is_in_use;
	pg_atomic_uint64 due_ms[EXPIRY_BUCKETS];
} ExpiryBoard;

static ExpiryBoard *board = NULL;

Size expiry_board_shmem_size(void)
{
	return MAXALIGN(sizeof(ExpiryBoard));
}

void expiry_board_attach(void *memory, bool first)
{
	board = memory;
	if (!first)
		return;
	pg_atomic_init_u32(&board->generation, 0);
	pg_atomic_init_u32(&board->is_in_use, 0);
	for (int i = 0; i < EXPIRY_BUCKETS; i++)
		pg_atomic_init_u64(&board->due_ms[i], EXPIRY_NEVER);
}

/* The lock on the row's page has ordered its write before the first read here. */
void expiry_board_note(BlockNumber block, uint64 due_ms)
{
	pg_atomic_uint64 *bucket = &board->due_ms[block % EXPIRY_BUCKETS];
	uint64 old = pg_atomic_read_u64(bucket);

	while (due_ms < old && !pg_atomic_compare_exchange_u64(bucket, &old, due_ms))
		continue;
	if (!expiry_board_is_in_use())
		pg_atomic_write_u32(&board->is_in_use, 1);
}

bool expiry_board_is_in_use(void)
{
	return pg_atomic_read_u32(&board->is_in_use) != 0;
}

void expiry_board_invalidate(void)
{
	(void) pg_atomic_fetch_add_u32(&board->generation, 1);
}

uint32 expiry_board_generation(void)
{
	return pg_atomic_fetch_add_u32(&board->generation, 0);
}

uint64 expiry_board_due(uint32 bucket)
{
	return pg_atomic_read_u64(&board->due_ms[bucket]);
}

void expiry_board_set(uint32 bucket, uint64 due_ms)
{
	(void) pg_atomic_exchange_u64(&board->due_ms[bucket], due_ms);
}
