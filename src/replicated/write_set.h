/*
 * write_set.h - the net change that a transaction made to replicated tables, as a command.
 */
#ifndef PAXOSKV_REPLICATED_WRITE_SET_H
#define PAXOSKV_REPLICATED_WRITE_SET_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "command/command.h"

typedef struct WriteSet
{
	struct operation *operations; /* palloc'd with their bytes */
	uint32 n_operations;          /* 0: nothing was changed */
	uint32 n_rows;
	uint64 contended; /* a number of its first row: calls that want the same row may take turns (W16) */
	struct SessionSettings *settings; /* what is to be set again when it has taken effect; NULL: nothing */
} WriteSet;

/*
 * What was changed since the first of these notes (capture.h), into the current context.  Deferred triggers must have been
 * fired (capture.h).  54000 where it is more than a command can hold.  make_checks() returns further preconditions (struct operation).
 */
extern WriteSet write_set_take(int first_note, List *(*make_checks)(void) );

/* Adds others behind them, with copies of their bytes. */
extern void write_set_add(WriteSet *change, const struct operation *operations, uint32 n);

typedef struct DdlCheck
{
	struct operation operation; /* its operand is palloc'd */
	uint64 definition;          /* the slot of the newest one; 0: there is none */
	bool is_format_2;
} DdlCheck;

/* The check that all commands on replicated tables begin with (W10).  The rows that the command replaces must be locked (W4). */
extern DdlCheck write_set_ddl_check(void);

#endif /* PAXOSKV_REPLICATED_WRITE_SET_H */
