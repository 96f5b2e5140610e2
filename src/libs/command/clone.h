/*
 * clone.h - decides whether a node may adopt a physical copy of another member's database (T9).
 *
 * A node adopts a copy at startup, before it has a core, with the steps of a snapshot (T5):
 *
 *	 1. It makes a RESTORING record for the copy's applied slot durable.
 *	 2. It commits its own store ID to the database, durably.  This corresponds to the commit of a snapshot.
 *	 3. It removes the signal file, and trims the log through that slot.
 *
 * After a crash before step 2 has finished, the verdict is the same again.  After a later one it is CLONE_OWN, and T5 does the rest.
 */
#ifndef PAXOSKV_COMMAND_CLONE_H
#define PAXOSKV_COMMAND_CLONE_H

#include "paxos/paxos.h"

/* This file in the data directory says that the database was replaced on purpose. */
#define CLONE_SIGNAL_FILE "paxoskv_clone.signal"
/* While "paxosctl clone" takes its copy, the second directory exists, and the command has an exclusive flock() on the data directory. */
#define CLONE_WORK_DIRECTORY "pgsql_tmp_clone"
#define CLONE_COPYING_DIRECTORY CLONE_WORK_DIRECTORY "/copying"
/* A clone in progress holds the log by reporting as an archive, whose name is this prefix and the node's ID. */
#define CLONE_ARCHIVE_PREFIX "paxoskv:clone/"

struct clone_facts
{
	bool has_signal;
	uint32_t node_id;

	struct paxos_id log_store_id;
	const struct paxos_config *log_config; /* NULL if the log belongs to no cluster */
	uint64_t log_first_slot;

	struct paxos_id copy_store_id;
	const struct paxos_config *copy_config;
	uint64_t copy_applied;
	bool copy_diverged;
};

enum clone_verdict
{
	CLONE_ACCEPTED,
	CLONE_OWN, /* the database already follows this log */
	CLONE_NO_SIGNAL,
	CLONE_WRONG_LOG,     /* the log is not that of this member; it may be new, or the donor's */
	CLONE_OTHER_CLUSTER, /* the donor was not a member of the log's cluster */
	CLONE_DIVERGED,
	CLONE_TOO_OLD /* the copy is from before the log's epoch or first slot */
};

enum clone_verdict clone_judge(const struct clone_facts *facts);

/* Returns the ID of the member that has this store, or 0 if there is none. */
uint32_t clone_store_owner(const struct paxos_config *config, const struct paxos_id *store_id);

#endif /* PAXOSKV_COMMAND_CLONE_H */
