/*
 * disk_space.h - what a node does when its disk runs out of space (U40, U38).
 */
#ifndef PAXOSKV_PHYSICAL_DISK_SPACE_H
#define PAXOSKV_PHYSICAL_DISK_SPACE_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

/* Returns the maximum if that cannot be told. */
extern uint64 disk_room(const char *path);
/* Whether the data directory or pg_wal has less room than that many WAL segments. */
extern bool disk_is_full(int n_segments);
/* U39: the ballast is a file that only takes space, so that a server can still restart when its disk has none left. */
extern void disk_keep_ballast(void);
/* Returns false if there was none. */
extern bool disk_drop_ballast(void);
/* For the WAL keeper, at every turn.  The argument says whether commits depend on a witness that is out of room (U49). */
extern void disk_watch(bool is_witness_full);
/* On the primary: returns how much of their reserves of free space its disks have lost. */
extern uint64 disk_shortage(void);
/* Returns how much WAL a standby would have to give up to have its reserve of free space. */
extern uint64 disk_lacks_wal_bytes(void);
/* Unless there is enough space, removes the WAL that neither a slot nor a recovery from "redo" needs. */
extern void disk_free_wal(XLogRecPtr redo);
/* U49: whether stored WAL should be trimmed as far as it may be. */
extern bool disk_is_low_for_storing(void);
/* U49: publishes how much room is left for stored WAL, which is kept between those positions.  Returns whether more may be written. */
extern bool disk_watch_storing(XLogRecPtr start, XLogRecPtr end);
/* Whether this is the primary, and the archive's backlog has used up the space, or stored WAL that of a voter on which it depends. */
extern bool disk_refuses_writes(void);

/* A part of a clone, and the directory that would receive it. */
typedef struct ClonePart
{
	const char *path;
	const char *own_files; /* the directory with what this node has of that part */
	uint64 bytes;
} ClonePart;

/* In the job that clones: returns whether the parts fit, and tells the steward. */
extern bool disk_has_room_for_clone(const List *parts);
/*
 * A copy also needs room for the WAL that is written meanwhile, which is not known beforehand.  After it has failed, the first of these
 * returns a directory that it has filled, or NULL.  The second tells the steward, once the copy has been removed.
 */
extern const char *disk_find_filled(const List *parts);
extern void disk_report_filled(const List *parts, const char *path);

#endif /* PAXOSKV_PHYSICAL_DISK_SPACE_H */
