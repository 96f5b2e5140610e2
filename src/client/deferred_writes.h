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

#include "client/client.h"

/*
 * Beside changes of the server's own tables there is a prepared transaction (replicated/optimistic/two_phase.h).  The command that has its
 * keys also puts one of the transaction's name into this partition: so it can be known for ever that it took effect.
 */
#define COMMITS_PARTITION "paxoskv:commits"

static inline bool is_commits_partition(const char *partition, uint32 length)
{
	return length == sizeof(COMMITS_PARTITION) - 1 && memcmp(partition, COMMITS_PARTITION, length) == 0;
}

/* Whether a write that is called now waits for its transaction. */
extern bool deferred_writes_is_wanted(void);
/* Notes it; revision 0.  0A000 for what can't wait: a clear, a request id. */
extern ClientResult deferred_writes_add(const struct operation *operations, uint32 n_operations,
										uint32 request_id_length);

/* From now on until deferred_writes_end() every write joins; they nest, and end with the subtransaction around them. */
extern void deferred_writes_begin(void);
extern void deferred_writes_end(void);

/* All that waits, in its order; good until the next write, or the end of a savepoint. */
extern const struct operation *deferred_writes_operations(uint32 *n);

/* They are somebody else's business: the transaction ends without them. */
extern void deferred_writes_forget(void);

/* Called by hooks.c. */
extern void deferred_writes_xact_event(XactEvent event);
extern void deferred_writes_subxact_event(SubXactEvent event, SubTransactionId id);

#endif /* PAXOSKV_CLIENT_DEFERRED_WRITES_H */
