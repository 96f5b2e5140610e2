/*
 * cron.h - lets pg_cron's launcher run on the primary only.
 */
#ifndef PAXOSKV_PRIMARY_TERM_CRON_H
#define PAXOSKV_PRIMARY_TERM_CRON_H

#include "postgres.h"

/* Called by logical_hooks.c before a background worker commits. */
extern void cron_before_commit(void);

#endif /* PAXOSKV_PRIMARY_TERM_CRON_H */
