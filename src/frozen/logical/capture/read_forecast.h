/*
 * read_forecast.h - predicts from a statement's text whether it will read replicated tables.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_READ_FORECAST_H
#define PAXOSKV_PRIMARY_CAPTURE_READ_FORECAST_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Locks none of them, and may be called while PostgreSQL is computing the search path.  If true, sets "path" to the one it used. */
extern bool forecast_reads_replicated(const char *sql, List **path);

/* Returns the OIDs of the search path's schemas.  InvalidOid stands for one that is missing, or that the user may not use. */
extern List *forecast_search_path(void);

#endif /* PAXOSKV_PRIMARY_CAPTURE_READ_FORECAST_H */
