/*
 * read_board.h - what readers on a secondary need to know about replay, in shared memory.
 */
#ifndef PAXOSKV_SHARED_READ_BOARD_H
#define PAXOSKV_SHARED_READ_BOARD_H

#include "postgres.h"

#include "port/atomics.h"

typedef struct ReadBoard
{
	/* The full ID of replay's last transaction, or 0.  Written by the replay worker just before it commits; no lock. */
	pg_atomic_uint64 replay_xid;
	/* When replay last finished committing DDL, or 0; DT_NOEND during such a commit.  Written by the process that commits; no lock. */
	pg_atomic_uint64 ddl_time;
} ReadBoard;

extern ReadBoard *read_board;

extern void read_board_attach(void);

#endif /* PAXOSKV_SHARED_READ_BOARD_H */
