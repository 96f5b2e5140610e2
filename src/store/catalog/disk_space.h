/*
 * disk_space.h - estimates the room that a copy needs, and checks that the database has it.
 */
#ifndef PAXOSKV_CATALOG_DISK_SPACE_H
#define PAXOSKV_CATALOG_DISK_SPACE_H

typedef struct TableSize
{
	uint64 rows; /* including TOAST */
	uint64 indexes;
} TableSize;

/* Leaves out free space, which is not copied.  Never waits for a lock: what is locked exclusively counts as empty. */
extern TableSize disk_size_of(Oid table);
/* Includes free space and indexes, and reads no page. */
extern uint64 disk_free_bytes(void);
/* Raises 53100 unless the copy fits.  "replaced" is the size of what will be dropped before it is loaded. */
extern void disk_check_room(uint64 needed, uint64 replaced);
/* A first check, for a caller that does not know what will be replaced, and so has to allow for the whole database. */
extern void disk_check_capacity(uint64 needed);

#endif /* PAXOSKV_CATALOG_DISK_SPACE_H */
