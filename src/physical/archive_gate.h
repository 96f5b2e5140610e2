/*
 * archive_gate.h - makes the archiver wait until a majority has the WAL (U30).
 */
#ifndef PAXOSKV_PHYSICAL_ARCHIVE_GATE_H
#define PAXOSKV_PHYSICAL_ARCHIVE_GATE_H

#include "postgres.h"

/* In the postmaster. */
extern void archive_gate_install(void);

#endif /* PAXOSKV_PHYSICAL_ARCHIVE_GATE_H */
