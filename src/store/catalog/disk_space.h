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
extern uint64 disk_free_bytes(void);
/* Raises 53100 unless a copy of that size can fit. */
extern void disk_check_capacity(uint64 needed);

#endif /* PAXOSKV_CATALOG_DISK_SPACE_H */
