/*
 * write_set.h - the net change that a transaction made to replicated tables, as a command.
 */
#ifndef PAXOSKV_MULTIWRITER_WRITE_SET_H
#define PAXOSKV_MULTIWRITER_WRITE_SET_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "libs/command/command.h"

typedef struct WriteSet
{
	struct operation *operations; /* palloc'd with their bytes */
	uint32 n_operations;          /* 0 if nothing was changed */
	uint32 n_rows;
	uint64 contended;                 /* hash of the first row's key, for taking turns (W16) */
	struct SessionSettings *settings; /* to reapply once it has taken effect, or NULL */
} WriteSet;

/*
 * Builds the write set from the capture notes from first_note on, in the current memory context.  Deferred
 * triggers must have been fired.  make_checks() returns a list of further preconditions (struct operation).
 * Raises 54000 if the change does not fit in a command.
 */
extern WriteSet write_set_take(int first_note, List *(*make_checks)(void) );

/* Appends operations, copying their bytes. */
extern void write_set_add(WriteSet *change, const struct operation *operations, uint32 n);

typedef struct DdlCheck
{
	struct operation operation; /* its operand is palloc'd */
	uint64 definition;          /* the schema version; 0 before the first DDL */
	bool is_format_2;
} DdlCheck;

/*
 * Returns the check of the schema version that every command on replicated tables begins with (W10).  The
 * caller must hold locks on the rows that the command replaces (W4).
 */
extern DdlCheck write_set_ddl_check(void);

#endif /* PAXOSKV_MULTIWRITER_WRITE_SET_H */
