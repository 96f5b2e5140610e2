/*
 * identity.h - the role and the search_path with which users' code runs during replay (M16).
 */
#ifndef PAXOSKV_PRIMARY_IDENTITY_H
#define PAXOSKV_PRIMARY_IDENTITY_H

#include "postgres.h"

#include "utils/guc.h"

typedef struct Identity
{
	Oid user;
	int security;
	int settings;
} Identity;

/* Users' code runs as that role, and whatever it sets is taken back. */
extern Identity replay_become(Oid role);
/* Also sets the search_path for the table's index functions. */
extern Identity replay_become_owner(Oid table);

/* The same in two steps, for a caller that keeps the table and its indexes open. */
typedef struct TableOwner
{
	Oid role;
	bool needs_search_path;
} TableOwner;

extern TableOwner replay_find_owner(Oid table);
extern Identity replay_become_found(TableOwner owner);

extern void replay_restore(Identity identity);

/* Whether an index expression, predicate or comparison of the table, which must be locked, may run code that is not built in. */
extern bool indexes_may_call_users(Oid table);

/* The result is valid until the next call. */
extern const char *replay_search_path(Oid owner);
/*
 * Set while a snapshot is loaded, and once replay has missed a name.  Nobody can create objects then, so a schema is also safe if its contents are.  Otherwise a GRANT on
 * the schema would make existing indexes impossible to copy.
 */
extern bool replay_trusts_by_contents;

/* Whether the server itself has raised an error of a transient class.  A user's function can raise any SQLSTATE. */
extern bool replay_error_is_transient(const ErrorData *error);
/* Runs the function in a subtransaction, and returns its error or NULL.  A transient error, such as a full disk, is raised instead. */
extern ErrorData *replay_try(void (*work)(void *argument), void *argument);
/*
 * The primary's session may have had more memory, or another search_path.  If the error suggests that, this gives the process more of it
 * and returns true, and the step should be tried again.
 */
extern bool replay_adapt_to(const ErrorData *error);
extern bool is_about_missing_name(const ErrorData *error);

/* Returns the settings of a new session in this database, in the form of unpinned_settings().  For workers only. */
extern const char *replay_default_settings(void);
/* Applies the settings in the fields of a STEP_DDL. */
extern void replay_set_settings(const List *fields, GucAction action);

#endif /* PAXOSKV_PRIMARY_IDENTITY_H */
