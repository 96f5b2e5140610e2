/*
 * quotas.h - enforces the quotas of partitions and keeps track of their usage (V5).
 */
#ifndef PAXOSKV_APPLY_QUOTAS_H
#define PAXOSKV_APPLY_QUOTAS_H

#include "store/apply/fold.h"
#include "store/apply/policy.h"
#include "store/shared/policy_board.h"

/*
 * Returns APPLY_DONE if the command fits, APPLY_OVER_QUOTA with *excess if not, and APPLY_GUARDED if that depends on how intents
 * end (N17).
 */
extern ApplyOutcome quotas_admit(Fold *fold, struct command_reader command, bool succeeds,
								 QuotaExcess *excess);

/* The operations of a command are counted between these two calls. */
extern void quotas_begin_counting(void);
extern void quotas_store_usage(Fold *fold, const ApplyEntry *entry, const struct entry_header *header);

typedef struct CountedWrite
{
	PartitionPolicy *policy; /* NULL if the partition has no quota */
	const ApplyRow *row;
	int64 old_bytes;
} CountedWrite;

/* These go around any operation on one key, and count what has really become of the key. */
extern CountedWrite quotas_before_write(Fold *fold, const struct operation *operation);
extern void quotas_after_write(const CountedWrite *write);

/* These are called before a clear, and after a range delete. */
extern void quotas_count_clear(Fold *fold, const struct operation *operation);
extern void quotas_count_deleted(const struct operation *operation, Usage deleted);

/* Called for each operation that changes the policy.  If it gives a partition its first quota, this counts the existing keys. */
extern void quotas_note_policy(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
							   const struct operation *operation);

#endif /* PAXOSKV_APPLY_QUOTAS_H */
