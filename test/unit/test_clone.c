/*
 * test_clone.c - the verdict on a physical copy (T9), and the log that is kept for it and for other readers (T8).
 */
#include "libs/command/clone.h"
#include "libs/command/retention.h"

#include "unit.h"

/* Makes one change to an acceptable copy of node 1 on node 2. */
#define EXPECT(verdict, change)                                                                              \
	do                                                                                                       \
	{                                                                                                        \
		struct paxos_config log = two_members();                                                             \
		struct paxos_config copy = log;                                                                      \
		struct clone_facts facts = acceptable(&log, &copy);                                                  \
		change;                                                                                              \
		ok(clone_judge(&facts) == (verdict), #verdict " if " #change);                                       \
	} while (0)

static struct paxos_config two_members(void)
{
	return (struct paxos_config){
		.epoch = 2,
		.n_members = 2,
		.members = {{.node_id = 1, .store_id = {{1}}}, {.node_id = 2, .store_id = {{2}}}}};
}

static struct clone_facts acceptable(const struct paxos_config *log, const struct paxos_config *copy)
{
	return (struct clone_facts){.has_signal = true,
								.node_id = 2,
								.log_store_id = {{2}},
								.log_config = log,
								.log_first_slot = 10,
								.copy_store_id = {{1}},
								.copy_config = copy,
								.copy_applied = 20};
}

static void verdicts(void)
{
	EXPECT(CLONE_ACCEPTED, facts.copy_applied = 9);
	EXPECT(CLONE_ACCEPTED, copy.epoch++);
	EXPECT(CLONE_OWN, facts.copy_store_id = facts.log_store_id);
	EXPECT(CLONE_NO_SIGNAL, facts.has_signal = false);
	EXPECT(CLONE_WRONG_LOG, facts.log_config = NULL);
	EXPECT(CLONE_WRONG_LOG, facts.log_store_id = facts.copy_store_id);
	EXPECT(CLONE_WRONG_LOG, copy.members[1].store_id.bytes[0] = 3);
	EXPECT(CLONE_OTHER_CLUSTER, copy.cluster_id.bytes[0] = 1);
	EXPECT(CLONE_OTHER_CLUSTER, facts.copy_store_id.bytes[0] = 3);
	EXPECT(CLONE_DIVERGED, facts.copy_diverged = true);
	EXPECT(CLONE_TOO_OLD, facts.copy_applied = 8);
	EXPECT(CLONE_TOO_OLD, copy.epoch--);
}

static void retention(void)
{
	struct retention_member member = {0};

	ok(retention_member_needs(&member, true, 99, 100, 0) == RETENTION_NOTHING,
	   "a current member needs nothing");
	ok(retention_member_needs(&member, false, 99, 200, 1) == RETENTION_NOTHING, "... even after it has died");
	ok(retention_member_needs(&member, true, 99, 200, 2) == 100,
	   "a live member that is behind holds the log");
	ok(retention_member_needs(&member, false, 0, 300, 1 + RETENTION_GRACE_MS) == 100,
	   "... through a short silence");
	ok(retention_member_needs(&member, false, 0, 300, 2 + RETENTION_GRACE_MS) == RETENTION_NOTHING,
	   "... but no longer");
	ok(retention_room(20, 80) == 50, "the log leaves as much as it takes");
	ok(retention_first_slot(100, 20, 10) == 20, "what is needed stays if it fits");
	ok(retention_first_slot(100, 20, 50) == 50, "otherwise what fits stays");
	ok(retention_first_slot(100, 20, 150) == 100, "a lack of room never trims more than usual");
}

int main(void)
{
	verdicts();
	retention();
	return done();
}
