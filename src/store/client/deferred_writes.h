/*
 * deferred_writes.h - writes to keys that take part in their transaction: they wait for its COMMIT, and vanish with its ROLLBACK.
 *
 * So it is in transaction blocks where paxoskv.in_transaction is "join", and in SQL that changes replicated tables.  What a
 * write says of a key (whether it was there, its value) is as this node has it, and the transaction commits only if that still
 * holds.  Keys that it has written itself it sees as it left them.
 */
#ifndef PAXOSKV_CLIENT_DEFERRED_WRITES_H
#define PAXOSKV_CLIENT_DEFERRED_WRITES_H

#include "postgres.h"

#include "access/xact.h"

#include "store/client/client.h"
#include "libs/command/partitions.h"

/* Whether a write that is called now waits for its transaction. */
extern bool deferred_writes_is_wanted(void);
/* Notes it; revision 0.  0A000 for what can't wait: a clear, a range delete, a request id. */
extern ClientResult deferred_writes_add(const struct operation *operations, uint32 n_operations,
										uint32 request_id_length);

/* A key as this transaction has left it.  The bytes last until the transaction ends. */
typedef struct OwnWrite
{
	TextArgument key;
	struct key_state state;
} OwnWrite;

/* For the read functions.  Returns NULL unless the transaction has written or deleted the key. */
extern OwnWrite *deferred_writes_find(TextArgument partition, TextArgument key);
/* Returns one OwnWrite for each such key in the range, in that direction, and stops after max_rows that are not deleted. */
extern List *deferred_writes_in_range(const struct key_range *range, bool is_backward, uint64 max_rows);

/* Adds the deletes of leases that end with the COMMIT.  A key that the transaction has written is no longer attached, and stays. */
extern void deferred_writes_append(const struct operation *operations, uint32 n_operations);

/* The operations by which COMMIT is going to check this key.  They last until the next deferred call. */
extern List *deferred_writes_checks(const char *partition, const char *key);
/* Notes the deletes of a lease's end, which has taken effect immediately.  If COMMIT has to check one of those keys, it can never succeed. */
extern void deferred_writes_note_deleted(const struct operation *operations, uint32 n);
extern bool deferred_writes_have_deleted_checked(void);
/* Drops the waiting writes of a key that a later put has written immediately.  The checks that it has passed now expect its revision. */
extern void deferred_writes_supersede(const struct operation *put, const List *checks, uint64 revision);

/* All that waits, in its order; good until the next write, or the end of a savepoint. */
extern const struct operation *deferred_writes_operations(uint32 *n);

/* They are somebody else's business: the transaction ends without them. */
extern void deferred_writes_forget(void);

/* Called by hooks.c. */
extern void deferred_writes_xact_event(XactEvent event);
extern void deferred_writes_subxact_event(SubXactEvent event, SubTransactionId id);

#endif /* PAXOSKV_CLIENT_DEFERRED_WRITES_H */
