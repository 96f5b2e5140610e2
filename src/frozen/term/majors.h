/*
 * majors.h - which nodes may be the primary while the voters run different major versions of PostgreSQL (M44).
 *
 * These need a transaction.
 */
#ifndef PAXOSKV_PRIMARY_TERM_MAJORS_H
#define PAXOSKV_PRIMARY_TERM_MAJORS_H

#include "postgres.h"

#include "libs/command/term_lease.h"

extern struct term_majors majors_compare(uint32 node_id);
/* Whether the node's version keeps it from taking over.  That is never so for the primary, which has done that already. */
extern bool majors_prevent_takeover(uint32 node_id);

#endif /* PAXOSKV_PRIMARY_TERM_MAJORS_H */
