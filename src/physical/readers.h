/*
 * readers.h - the sessions that paxoskv.standby_reads keeps on their node (U44).
 */
#ifndef PAXOSKV_PHYSICAL_READERS_H
#define PAXOSKV_PHYSICAL_READERS_H

#include "postgres.h"

#include "physical/utility.h"

/* These need to be called only while the setting is not "off".  The first precedes each statement that can read a table. */
extern void readers_check_statement(void);
extern void readers_begin_session(void);
/* After each statement, which may have changed the setting. */
extern void readers_follow_setting(void);

/* See client_await_keys. */
extern void readers_await_keys(void);

extern void readers_note_utility(const Utility *utility);
extern void readers_end_transaction(void);

#endif /* PAXOSKV_PHYSICAL_READERS_H */
