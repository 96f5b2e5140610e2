/*
 * write_set.h - the net change that a transaction made to replicated tables, as a command.
 */
#ifndef PAXOSKV_MULTIWRITER_WRITE_SET_H
#define PAXOSKV_MULTIWRITER_WRITE_SET_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "store/commit/write_set.h"

/*
 * Builds the write set from the capture notes from first_note on, in the current memory context.  Deferred
 * triggers must have been fired.  make_checks() returns a list of further preconditions (struct operation).
 * Raises 54000 if the change does not fit in a command.
 */
extern WriteSet write_set_take(int first_note, List *(*make_checks)(void) );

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
