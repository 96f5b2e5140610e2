/*
 * schema_dump.h - the dump with which existing schemas are adopted, or the DDL history is replaced.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_SCHEMA_DUMP_H
#define PAXOSKV_PRIMARY_COPIES_SCHEMA_DUMP_H

#include "postgres.h"

#include "nodes/pg_list.h"

#define DUMP_HINT "Use paxosctl replicate, which makes the dump and calls this function."

/* Splits the output of pg_dump into statements, for the next two functions. */
extern List *dump_parse(const char *dump);
/*
 * Raises an error if the dump is visibly stale or wrong.  The new schemas must be listed as replicated already.  Returns whether
 * the dump has all replicated schemas, and can therefore replace the history.
 */
extern bool dump_check(const List *dump, const List *new_schemas);
/* Appends the statements to the DDL history, along with the roles that they name. */
extern void dump_record(const List *dump, bool is_new_history);

/* Whether a list of C strings has this one. */
extern bool names_contain(const List *names, const char *name);

#endif /* PAXOSKV_PRIMARY_COPIES_SCHEMA_DUMP_H */
