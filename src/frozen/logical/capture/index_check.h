/*
 * index_check.h - runs users' index functions on the primary as replay will run them (M18), and compares their results (M50).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_INDEX_CHECK_H
#define PAXOSKV_PRIMARY_CAPTURE_INDEX_CHECK_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "frozen/logical/identity.h"
#include "frozen/rows/table.h"

typedef struct IndexCheck IndexCheck;

/* Calls "run", during which users' functions can neither write nor run utility statements, as they cannot during replay. */
extern void rehearse_replay(void (*run)(void *), void *argument);
extern bool is_rehearsing_replay(void);

/*
 * Returns NULL if new rows need no check.  Raises 42501 if the table's owner could not even open its indexes.  "settings" are the
 * session's unpinned_settings().
 */
extern IndexCheck *index_check_begin(Relation table, const char *settings);
/* Raises the error that would stop replay of the row.  This and the next function accept NULL. */
extern void index_check_row(IndexCheck *check, TupleTableSlot *row);
/* Returns the hashes of the keys that the rows have had in each index, or NULL if none were computed (M50). */
extern char *index_check_end(IndexCheck *check);

/* Call this before each row is checked or replayed, with its bytes.  Returns whether any keys of it are hashed.  The check may be NULL. */
extern bool index_keys_expect(IndexCheck *check, const ReplicatedTable *table, const char *row);
/* Replay hashes the entries that it makes.  The first function returns NULL if no index calls a user's function. */
extern IndexCheck *index_keys_begin(Relation table);
extern void index_keys_add_entry(void *check, Relation index, const Datum *values, const bool *nulls);
/* Takes the result of index_check_end(), and reports a difference at that level. */
extern void index_keys_compare(const IndexCheck *check, const char *primary_hashes, int level);

/* Sets the role and search_path for the table's index functions, until replay_restore().  Returns false if no role is safe. */
extern bool index_check_become(Oid table, Identity *identity);

/* Checks one existing row, if there is any. */
extern void index_check_sample(Oid table);

/* Whether replay can search the index for a row's entry, without the risk of an error (M10). */
extern bool index_can_find_old_rows(Relation index);
/* Whether all index expressions and predicates are known to be quick.  Even a built-in function can ignore a cancel request for hours (M46). */
extern bool indexes_are_simple(Relation table);
/* Returns a function that the expressions call and the role may not execute, or InvalidOid. */
extern Oid find_forbidden_function(List *expressions, Oid role);

#endif /* PAXOSKV_PRIMARY_CAPTURE_INDEX_CHECK_H */
