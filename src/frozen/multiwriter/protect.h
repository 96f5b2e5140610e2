/*
 * protect.h - refuses statements that would change or block schema "replicated" on one node only (W17).
 */
#ifndef PAXOSKV_ENGINES_MULTIWRITER_PROTECT_H
#define PAXOSKV_ENGINES_MULTIWRITER_PROTECT_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "store/engine/engine.h"

/* Raises 42501 if anything but apply creates, changes or drops an object of that schema. */
extern void protect_check_replicated(Oid catalog, Oid object);
/* Raises 42501 for a use that would block apply.  A transaction that may write rows becomes preemptible (W8). */
extern void protect_check_use(Oid relation, RelationUse use, const char *command);
/* Raises 0A000 for REINDEX CONCURRENTLY. */
extern void protect_check_reindex(const ReindexStmt *reindex);

#endif /* PAXOSKV_ENGINES_MULTIWRITER_PROTECT_H */
