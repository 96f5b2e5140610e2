/*
 * refusal.h - the error for a definition that nodes would not do alike (W11, W12).
 */
#ifndef PAXOSKV_SQL_TABLES_REFUSAL_H
#define PAXOSKV_SQL_TABLES_REFUSAL_H

#include "postgres.h"

#include "pg_compat.h"

pg_noreturn extern void refusal_raise(const char *what, const char *why, const char *instead);

#endif /* PAXOSKV_SQL_TABLES_REFUSAL_H */
