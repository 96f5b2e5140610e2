/*
 * large_delete.h - what a client does so that a large delete does not hold up other commands (T10).
 */
#ifndef PAXOSKV_CLIENT_LARGE_DELETE_H
#define PAXOSKV_CLIENT_LARGE_DELETE_H

#include "postgres.h"

#include "store/client/command.h"

typedef void (*SubmitPreparatory)(const struct operation *operations, uint32 n_operations);

/* If the command is a large delete, announces it, waits until this node has prepared it, and returns true.  Only a cancel limits that wait. */
extern bool large_delete_prepare(const Command *command, SubmitPreparatory submit);
/* Sends this message now and then.  paxosctl and a shard that has forwarded the call give up on a silent server, which would cancel the delete. */
#define LARGE_DELETE_PROGRESS "paxoskv is still deleting the keys"
extern void large_delete_report_progress(void);
/* Waits for a large delete that covers keys which the command writes.  Raises 53000 at the deadline. */
extern void large_delete_wait(const Command *command, uint64 deadline);
/* Whether this shard's part of a transaction has to be retried.  Its intent would have the delete refused, and its finish would undo the preparation. */
extern bool large_delete_excludes(const Command *part);

#endif /* PAXOSKV_CLIENT_LARGE_DELETE_H */
