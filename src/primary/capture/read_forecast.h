/*
 * read_forecast.h - predicts from a statement's text whether it will read replicated tables.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_READ_FORECAST_H
#define PAXOSKV_PRIMARY_CAPTURE_READ_FORECAST_H

#include "postgres.h"

/* Locks none of them, and may be called while PostgreSQL is computing the search path. */
extern bool forecast_reads_replicated(const char *sql);

#endif /* PAXOSKV_PRIMARY_CAPTURE_READ_FORECAST_H */
