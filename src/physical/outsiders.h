/*
 * outsiders.h - the readers of WAL that are not voters: replicas, outside standbys, backups and consumers of logical decoding (U30).
 */
#ifndef PAXOSKV_PHYSICAL_OUTSIDERS_H
#define PAXOSKV_PHYSICAL_OUTSIDERS_H

#include "postgres.h"

/* In the postmaster: makes the SQL functions of logical decoding stop at the position that a majority has. */
extern void outsiders_wrap_builtins(void);
/* In any WAL sender: likewise for its messages, unless its client is a voter. */
extern void outsiders_hold_back(void);
/* In the archiver, before each file: waits until all of this node's WAL is safe, or the server shuts down. */
extern void outsiders_hold_back_archiver(void);
/* In the WAL keeper: notes how far this node's WAL is safe, which a sender could not find out once the primary is gone. */
extern void outsiders_note_safe_position(void);

#endif /* PAXOSKV_PHYSICAL_OUTSIDERS_H */
