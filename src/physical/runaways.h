/*
 * runaways.h - stops the transactions that are about to fill a disk of the primary (U38).
 */
#ifndef PAXOSKV_PHYSICAL_RUNAWAYS_H
#define PAXOSKV_PHYSICAL_RUNAWAYS_H

#include "postgres.h"

#include <signal.h>

/* For the WAL keeper of the primary, at every turn. */
extern void runaways_watch(void);

/* In the handler of SIGINT.  Returns whether that is the WAL keeper's signal, and this transaction is not meant. */
extern bool runaways_ignore_signal(const siginfo_t *sender);
/* Before each statement that writes.  Fails if the signal was meant for this transaction. */
extern void runaways_check_statement(void);
extern void runaways_end_transaction(void);

#endif /* PAXOSKV_PHYSICAL_RUNAWAYS_H */
