/*
 * expiry_board.h - when the keeper has to look for expired keys on which pages of paxoskv.kv (K12).
 *
 * An index on the time of expiry would make every write with a TTL insert index entries.  Instead, pages share buckets by their block
 * number, and each bucket has the earliest time (clock_ms()) at which one of its keys may be due.  That is only a hint for where to look.
 * Apply notes a row after it has written it, and the keeper takes a bucket before it reads its pages, so no row is missed.
 */
#ifndef PAXOSKV_SHARED_EXPIRY_BOARD_H
#define PAXOSKV_SHARED_EXPIRY_BOARD_H

#include "postgres.h"

#include "storage/block.h"

#define EXPIRY_BUCKETS 32768
#define EXPIRY_NEVER PG_UINT64_MAX

extern Size expiry_board_shmem_size(void);
extern void expiry_board_attach(void *memory, bool first);

extern void expiry_board_note(BlockNumber block, uint64 due_ms);
/* Whether a key with a TTL has been noted since the server started. */
extern bool expiry_board_is_in_use(void);

/* Apply calls this when the table may get other contents, with revisions of another history.  It changes the generation. */
extern void expiry_board_invalidate(void);
extern uint32 expiry_board_generation(void);

/* ---- the keeper */

extern uint64 expiry_board_due(uint32 bucket);
/* Sets the bucket's time to 0 for a bucket that must be read, or to EXPIRY_NEVER before it is. */
extern void expiry_board_set(uint32 bucket, uint64 due_ms);

#endif /* PAXOSKV_SHARED_EXPIRY_BOARD_H */
