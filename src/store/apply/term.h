/*
 * term.h - publishes the term as apply finds it in the keys under "primary/".
 */
#ifndef PAXOSKV_STORE_APPLY_TERM_H
#define PAXOSKV_STORE_APPLY_TERM_H

#include "postgres.h"

#include "libs/command/command.h"

/* These run in a transaction with an active snapshot. */

/* Returns whether the operation is on one of those keys, and remembers that they must be read again. */
extern bool applied_term_note_key(const struct operation *operation);
/* Whether there is a term, according to the rows that have been written so far. */
extern bool applied_term_exists(void);
/* Reads the keys if they have changed. */
extern void applied_term_read(void);
/* When apply starts or resumes after a snapshot, it calls the first before it publishes that slot, and the second to read the keys. */
extern void applied_term_start(uint64 applied);
extern void applied_term_read_all(void);

/* After the commit and before the applied slot is published: publishes what the engines have received, and then the term. */
extern void applied_term_publish(uint64 applied);

#endif /* PAXOSKV_STORE_APPLY_TERM_H */
