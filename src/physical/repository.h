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
/* In a job. */
extern bool repository_has_backup(void);
/* Whether the last clone came from the repository, and its data has not followed a primary since. */
extern bool repository_is_unproven(void);
/* For the WAL receiver, when it acknowledges WAL for the data. */
extern void repository_note_streaming(void);

#endif /* PAXOSKV_PHYSICAL_REPOSITORY_H */
