/*
 * write_set.h - the net change of a transaction, as a command.
 */
#ifndef PAXOSKV_STORE_COMMIT_WRITE_SET_H
#define PAXOSKV_STORE_COMMIT_WRITE_SET_H

#include "postgres.h"

#include "libs/command/command.h"

typedef struct WriteSet
{
	struct operation *operations;     /* palloc'd with their bytes */
	uint32 n_operations;              /* 0 if nothing was changed */
	struct SessionSettings *settings; /* to reapply once it has taken effect, or NULL */
} WriteSet;

/* Appends operations, copying their bytes. */
extern void write_set_add(WriteSet *change, const struct operation *operations, uint32 n);

#endif /* PAXOSKV_STORE_COMMIT_WRITE_SET_H */
