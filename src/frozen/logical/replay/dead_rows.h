/*
 * dead_rows.h - repeats a failed index build without the table's dead rows (M12).
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_DEAD_ROWS_H
#define PAXOSKV_PRIMARY_REPLAY_DEAD_ROWS_H

#include "postgres.h"

/* To be called for each new relation, after all other object access hooks. */
extern void dead_rows_note_relation(Oid id);

/* After an error in replay: returns true if another attempt may succeed.  Builds then skip dead rows until dead_rows_reset(). */
extern bool dead_rows_begin_skipping(void);
extern void dead_rows_reset(void);

#endif /* PAXOSKV_PRIMARY_REPLAY_DEAD_ROWS_H */
