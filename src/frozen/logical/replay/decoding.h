/*
 * decoding.h - tells logical decoding which tables replay has emptied.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_DECODING_H
#define PAXOSKV_PRIMARY_REPLAY_DECODING_H

#include "postgres.h"

/* Called at the end of each transaction. */
extern void decoding_reset(void);
/* The transaction loads a snapshot, whose tables replace those that a consumer knows. */
extern void decoding_expect_copy(void);
extern void decoding_note_emptied(Oid table);
extern void decoding_note_created(Oid relation);
/* Logs the noted tables.  Call it before any row is written, around DDL, and before the commit. */
extern void decoding_flush(void);

#endif /* PAXOSKV_PRIMARY_REPLAY_DECODING_H */
