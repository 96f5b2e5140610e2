/*
 * change.h - the net change that a transaction made to replicated tables, as a command.
 */
#ifndef PAXOSKV_SQL_TABLES_CHANGE_H
#define PAXOSKV_SQL_TABLES_CHANGE_H

#include "postgres.h"

#include "command/command.h"

typedef struct Change
{
	struct operation *operations; /* palloc'd with their bytes */
	uint32 n_operations;          /* 0: nothing was changed */
	uint32 n_rows;
	uint64 contended; /* a number of its first row: calls that want the same row may take turns (W16) */
	struct SessionSettings *settings; /* what is to be set again when it has taken effect; NULL: nothing */
} Change;

/*
 * What was changed since the first of these notes (capture.h), into the current context.  Deferred triggers must have been
 * fired (deferred.h).  54000 where it is more than a command can hold.
 */
extern Change change_take(int first_note);

/* Adds others behind them, with copies of their bytes. */
extern void change_add(Change *change, const struct operation *operations, uint32 n);

/* Adds the checks of a SERIALIZABLE transaction that has read replicated tables and changed none; needs an active snapshot. */
extern void change_add_reads(Change *change);

typedef struct DefinitionCheck
{
	struct operation operation; /* its operand is palloc'd */
	uint64 definition;          /* the slot of the newest one; 0: there is none */
	bool is_format_2;
} DefinitionCheck;

/* The check that all commands on replicated tables begin with (W10).  The rows that the command replaces must be locked (W4). */
extern DefinitionCheck change_check_definition(void);

#endif /* PAXOSKV_SQL_TABLES_CHANGE_H */
