/*
 * dry_run.h - works out what a command would do to the keys that it names, without changing them.
 */
#ifndef PAXOSKV_APPLY_DRY_RUN_H
#define PAXOSKV_APPLY_DRY_RUN_H

#include "store/apply/fold.h"

typedef struct DryRun
{
	uint64 number;
	List *
		rows; /* the ApplyRows that it writes by name; "planned" is their state afterwards, until the next dry run */
	List *ranges;                   /* copies of its range deletes */
	enum operation_failure failure; /* of the first operation that would fail */
	struct operation failed;
} DryRun;

/* Covers the branch that "succeeds" selects.  "is_wanted" may be NULL, or restrict the run to some partitions. */
extern DryRun dry_run(Fold *fold, struct command_reader command, bool succeeds,
					  bool (*is_wanted)(const struct operation *operation));

#endif /* PAXOSKV_APPLY_DRY_RUN_H */
