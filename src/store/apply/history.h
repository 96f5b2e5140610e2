/*
 * history.h - apply's part in the history of keys (K13).
 */
#ifndef PAXOSKV_APPLY_HISTORY_H
#define PAXOSKV_APPLY_HISTORY_H

#include "store/apply/fold.h"
#include "store/catalog/history_rows.h"

/* These must be called before the operation changes the row, or deletes its range.  They skip keys that have no history. */
extern void history_record_key(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
							   const struct operation *operation, const ApplyRow *row);
extern void history_record_range(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
								 const struct operation *operation);

/* Begins or removes a history if the operation changes its row in the policy. */
extern void history_note_policy(Fold *fold, const ApplyEntry *entry, const struct entry_header *header,
								const struct operation *operation);
/* K17: gives each history its account.  This must follow every change of the policy. */
extern void history_list_backlogs(void);
/* Deletes the records of a range that has moved to another shard. */
extern void history_purge(Fold *fold, const ApplyEntry *entry, const struct operation *purge);

#endif /* PAXOSKV_APPLY_HISTORY_H */
