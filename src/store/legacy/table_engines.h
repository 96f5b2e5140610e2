/*
 * table_engines.h - protects the data of the two table engines that were removed in 0.8.0.
 *
 * This version cannot keep their tables current, or copy them.  If it took part in the cluster all the same, it would trim entries that the
 * tables lack, and send snapshots and backups without them.  So a node whose database still uses an engine changes nothing, and 0.7.0 can
 * take over again.
 */
#ifndef PAXOSKV_STORE_LEGACY_TABLE_ENGINES_H
#define PAXOSKV_STORE_LEGACY_TABLE_ENGINES_H

#include "postgres.h"

#include "base/state_hash.h"
#include "nodes/plannodes.h"

#define LEAVING_THE_ENGINES "\"Leaving the table engines\" in the changelog"

#define ENGINES_MESSAGE "database \"%s\" has tables that paxoskv 0.7.0 replicates"
#define ENGINES_DETAIL "This version has changed nothing, and has not joined the cluster."
#define ENGINES_HINT "Reinstall 0.7.0, restart, and follow " LEAVING_THE_ENGINES "."

/* These two need a transaction.  The second raises 55000. */
extern bool engines_are_in_use(void);
extern void engines_refuse_if_in_use(void);
/* Like those, but they do not read the keys.  The second never fails in physical mode. */
extern bool engines_have_tables(void);
extern void engines_refuse_if_has_tables(void);

/* Whether the key of primary mode's term exists.  That is part of what a command in an old log means. */
extern bool engines_have_term(void);

/* Called by hooks.c.  While an engine is in use, these refuse everything but a superuser's reads, which pg_dump needs. */
extern void engines_check_plan(const PlannedStmt *plan);
extern void engines_check_utility(const Node *command);
extern void engines_check_function(Oid function);

/*
 * For physical mode, which replicates all tables itself: deletes the engines' rows that count in the state hash, and subtracts them from
 * *hash.  Returns false if there were none.
 */
extern bool engines_forget(struct state_hash *hash);

#endif /* PAXOSKV_STORE_LEGACY_TABLE_ENGINES_H */
