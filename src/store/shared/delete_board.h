/*
 * delete_board.h - the large delete that this node is preparing (T10), shared by apply, the range deleter and the clients.
 */
#ifndef PAXOSKV_SHARED_DELETE_BOARD_H
#define PAXOSKV_SHARED_DELETE_BOARD_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/condition_variable.h"

#include "libs/command/command.h"

/* The range deleter has a transaction from DELETE_RUNNING through DELETE_APPLYING.  Only it can leave that group of phases. */
typedef enum DeletePhase
{
	DELETE_NONE,
	DELETE_HELD,     /* apply's current batch changes keys of the range */
	DELETE_OPEN,     /* the deleter may begin */
	DELETE_RUNNING,  /* it is deleting the rows */
	DELETE_READY,    /* it has deleted them all, and has not committed */
	DELETE_YIELDING, /* apply is waiting for it to roll back */
	DELETE_APPLYING, /* apply has handed it the command, and is waiting for it to commit */
	DELETE_APPLIED
} DeletePhase;

#define DELETE_HANDOVER_BYTES 32768

typedef struct DeleteBoard
{
	pg_atomic_uint32 phase;
	ConditionVariable changed;
	/* Apply writes these while the deleter has no transaction.  Clients read them without a lock, and only to decide whether to wait. */
	pg_atomic_uint64 begin_by_ms; /* the delete is given up if the deleter has not begun by then */
	uint32 partition_length;
	uint32 start_length;
	uint32 end_length;
	bool has_end;
	char partition[COMMAND_KEY_BYTES_MAX];
	char start[COMMAND_KEY_BYTES_MAX];
	char end[COMMAND_KEY_BYTES_MAX + 1];
	uint64 handover[DELETE_HANDOVER_BYTES / sizeof(uint64)]; /* a DeleteHandover */
} DeleteBoard;

extern DeleteBoard *delete_board;

extern void delete_board_attach(void);

/* Returns DELETE_NONE for a delete that the deleter has not begun in time, since there may be no such process. */
extern DeletePhase delete_board_phase(void);
/* Returns false if the phase was not "from". */
extern bool delete_board_move(DeletePhase from, DeletePhase to);
/* Waits for a moment, or until the phase is another one. */
extern void delete_board_wait(DeletePhase phase);

/* Whether the operation deletes a range that the board can hold, of a user's partition. */
extern bool delete_board_accepts(const struct operation *operation);
extern bool delete_board_is_announcement(const struct command_reader *command,
										 const struct operation *operation);
extern void delete_board_set_range(const struct operation *operation);
/* The result points into the board. */
extern struct key_range delete_board_range(void);
/* These are false unless a delete is being prepared. */
extern bool delete_board_is_for(const struct operation *operation);
extern bool delete_board_conflicts(const struct operation *operation);

#endif /* PAXOSKV_SHARED_DELETE_BOARD_H */
