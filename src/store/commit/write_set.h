/*
 * write_set.h - the net change of a transaction, as a command.
 */
#ifndef PAXOSKV_STORE_COMMIT_WRITE_SET_H
#define PAXOSKV_STORE_COMMIT_WRITE_SET_H

#include "postgres.h"

#include "libs/command/command.h"

typedef struct WriteSet
{
	struct operation *operations; /* palloc'd with their bytes */
	uint32 n_operations;          /* 0 if nothing was changed */
	uint32 n_rows;
	uint64 contended;                 /* hash of the first row's key, for taking turns (W16) */
	struct SessionSettings *settings; /* to reapply once it has taken effect, or NULL */
} WriteSet;

/* Appends operations, copying their bytes. */
extern void write_set_add(WriteSet *change, const struct operation *operations, uint32 n);

/* Returns a palloc'd copy, or NULL if the length is 0. */
extern const char *write_set_copy_bytes(const char *bytes, uint32 length);

#endif /* PAXOSKV_STORE_COMMIT_WRITE_SET_H */
