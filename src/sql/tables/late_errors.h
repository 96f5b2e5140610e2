/*
 * late_errors.h - W19: an error of a statement whose change is applied does not say that nothing was changed.
 */
#ifndef PAXOSKV_SQL_TABLES_LATE_ERRORS_H
#define PAXOSKV_SQL_TABLES_LATE_ERRORS_H

#include "postgres.h"

/* The client's statement has taken effect in that slot; 0: it has changed nothing. */
extern void late_errors_expect(uint64 slot);

/* In _PG_init. */
extern void late_errors_install(void);

#endif /* PAXOSKV_SQL_TABLES_LATE_ERRORS_H */
