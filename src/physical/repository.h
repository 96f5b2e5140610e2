/*
 * repository.h - stages a clone from a pgBackRest repository, which spares the primary (U45).
 */
#ifndef PAXOSKV_PHYSICAL_REPOSITORY_H
#define PAXOSKV_PHYSICAL_REPOSITORY_H

#include "postgres.h"

#include "physical/rules/control.h"

/* In the job that clones, once the tablespaces have their stages, which may have old files.  After a failure, which this logs, the caller has to empty all stages. */
extern bool repository_stage_clone(const struct control *control);
/* Returns why that would not even try the latest backup, or NULL. */
extern const char *repository_find_objection(void);
/* Whether the last clone came from the repository, and the node has acknowledged no WAL since. */
extern bool repository_is_unproven(void);

#endif /* PAXOSKV_PHYSICAL_REPOSITORY_H */
