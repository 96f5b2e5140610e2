/*
 * deleted_keys.h - keys that this worker has deleted lately and not put again.
 *
 * While somebody's old snapshot keeps them, the index has an entry for each time that a key was there, and who looks for it or
 * inserts it goes through them all.  A lock's key would soon cost milliseconds.  Nobody else writes the table, so the worker
 * need not look for what it has deleted itself.  Readers learn the same through shared/absent_cache.h, so every insert into
 * paxoskv.kv must call deleted_take().
 */
#ifndef PAXOSKV_APPLY_DELETED_KEYS_H
#define PAXOSKV_APPLY_DELETED_KEYS_H

#include "store/apply/apply.h"
#include "access/xact.h"

/* It keeps a copy of the key, in the place of another one perhaps. */
extern void deleted_add(const ApplyRow *row);
/* True: the table has no such row.  False says nothing. */
extern bool deleted_has(const ApplyRow *row);
/* Before the row is inserted.  Returns what deleted_has() would have. */
extern bool deleted_take(const ApplyRow *row);
/* When a transaction is aborted, and when the table may be another one. */
extern void deleted_forget_all(void);

/* Called by hooks.c. */
extern void deleted_xact_event(XactEvent event);

/* R6: a range delete or a clear calls this with its count so far.  Once that is large, readers of other keys stop waiting for the batch. */
extern void deleted_note_progress(int64 n_keys);

#endif /* PAXOSKV_APPLY_DELETED_KEYS_H */
