/*
 * policy.h - what apply knows of privileges and quotas (command/policy.h).
 *
 * The policy is cached between batches.  A command that changes it ends its batch, so the cache always shows the policy as of the
 * command that is being applied, wherever the batches begin (V4).
 */
#ifndef PAXOSKV_APPLY_POLICY_H
#define PAXOSKV_APPLY_POLICY_H

#include "store/apply/apply.h"
#include "store/catalog/policy_rows.h"

typedef struct PartitionName
{
	const char *bytes;
	uint32 length;
} PartitionName;

typedef struct PartitionPolicy
{
	PartitionName name;   /* zero-terminated */
	uint64 restricted_at; /* the revision at which a privilege was last taken away, or 0 */
	bool has_quota;
	Usage limits;
	struct operation usage_row;
	List *histories; /* KeptHistories, of which only the names are current */
	/* For quotas.c: how the usage changes in the count that has this number. */
	uint64 count_number;
	Usage change;
} PartitionPolicy;

/* Makes the cache fit the state, and tells the backends whether there is a policy.  This invalidates all PartitionPolicies. */
extern void policy_load(ApplyState *state);
/* Must be called before the commit of a batch that has changed the policy. */
extern void policy_note_change(ApplyState *state);

extern bool policy_is_in_use(void);
extern PartitionPolicy *policy_of_partition(const char *partition, uint32 length);

/* V3: whether a privilege that the command may rely on was taken away after its origin had checked it. */
extern bool policy_is_newer_than(struct command_reader command);

#endif /* PAXOSKV_APPLY_POLICY_H */
