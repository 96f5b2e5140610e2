/*
 * analyzer.h - gathers the planner statistics that a new primary or a new copy lacks.
 */
#ifndef PAXOSKV_PRIMARY_TERM_ANALYZER_H
#define PAXOSKV_PRIMARY_TERM_ANALYZER_H

#include "postgres.h"

/* For the term keeper: starts the analyzer if it is needed, and ends it if it blocks another process. */
extern void analyzer_tend(void);

#endif /* PAXOSKV_PRIMARY_TERM_ANALYZER_H */
