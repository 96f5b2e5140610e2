/*
 * ddl_digest.h - lets a secondary check that a DDL statement has had the same effects as on the primary (M29).
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_DDL_DIGEST_H
#define PAXOSKV_PRIMARY_CAPTURE_DDL_DIGEST_H

#include "postgres.h"

#include "frozen/logical/capture/ddl_effects.h"

/* Before the statement, with its role and settings: notes the objects that the object access hook does not report. */
extern void digest_note_targets(StatementEffects *effects, Node *statement);
/* Likewise after the statement.  Returns the result of index_names_at_stake(). */
extern List *digest_note_indexes(StatementEffects *effects, const Node *statement);
/* Returns the texts of ATTACHED_DIGEST.  "filled" has the OIDs of the tables whose rows follow the statement. */
extern List *digest_make(const StatementEffects *effects, const List *filled);
/* Reports a difference at that level, with SQLSTATE XX001.  Ignores a digest that is empty or has another format. */
extern void digest_check(const StatementEffects *effects, const List *digest, int level);
/* Raises the same error if a replayed statement has rewritten any rows. */
extern void digest_check_rewrites(const StatementEffects *effects);

#endif /* PAXOSKV_PRIMARY_CAPTURE_DDL_DIGEST_H */
