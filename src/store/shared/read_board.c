/*
 * read_board.c - allocates the shared memory of readers on a secondary.
 */
#include "postgres.h"

#include "storage/shmem.h"

#include "store/shared/read_board.h"

ReadBoard *read_board = NULL;

void read_board_attach(void)
{
	bool found;

	read_board = ShmemInitStruct("paxoskv secondary reads", sizeof(ReadBoard), &found);
	if (found)
		return;
	pg_atomic_init_u64(&read_board->replay_xid, 0);
	pg_atomic_init_u64(&read_board->ddl_time, 0);
}
