/*
 * recent_writes.h - which row versions the latest commands replaced (W4).
 *
 * Comparing contents misses an update that changed nothing, or one that was changed back.  So apply also remembers the hashes of
 * the last RECENT_WRITES rows that were updated or deleted, each with its slot.  This is replicated state: it is stored in
 * paxoskv.recent_writes together with the rows, and travels in snapshots.
 *
 * An answer depends on the last RECENT_WRITES entries alone, so each node may discard older ones whenever it likes.
 */
#ifndef PAXOSKV_MULTIWRITER_RECENT_WRITES_H
#define PAXOSKV_MULTIWRITER_RECENT_WRITES_H

#include "postgres.h"

/* This number decides verdicts: changing it needs a new table format. */
#define RECENT_WRITES (1 << 17)

/* In the table and in snapshots, an entry is a slot and a hash, each of 8 bytes, little-endian. */
#define RECENT_WRITE_BYTES 16

/* ---- apply; all need a transaction with a snapshot */

/* Begins a batch on the state as of slot "applied": forgets what a failed batch had added, and loads the table if need be. */
extern void recent_writes_begin(uint64 applied);
/* Whether one of the rows may have been replaced after slot "base".  Sorts the hashes. */
extern bool recent_writes_conflict(uint64 base, uint64 *hashes, int n);
extern void recent_writes_add(uint64 slot, const uint64 *hashes, int n);
/* Stores what the batch has added. */
extern void recent_writes_end(void);
/* The table may have been replaced by a snapshot. */
extern void recent_writes_forget(void);

/* ---- snapshots */

/* Passes the entries that the active snapshot sees to "send", in pieces. */
extern void recent_writes_export(void (*send)(const char *bytes, uint32 length));
extern void recent_writes_import(const char *bytes, uint32 length);

#endif /* PAXOSKV_MULTIWRITER_RECENT_WRITES_H */
