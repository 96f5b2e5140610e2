/*
 * node_file.h - what a node remembers about its own data, across restarts and clones.
 *
 * The postmaster maps the file, so every process can update it without a system call, and without free disk space.
 */
#ifndef PAXOSKV_PHYSICAL_NODE_FILE_H
#define PAXOSKV_PHYSICAL_NODE_FILE_H

#include "postgres.h"

#include "physical/rules/control.h"

/* Base backups skip names that begin with "pgsql_tmp". */
#define NODE_DIRECTORY "paxoskv/pgsql_tmp_physical"

/* What the next start has to do before it can run the server.  The numbers are part of the format. */
typedef enum RejoinPhase
{
	REJOIN_NONE,
	/* Version 0.7.0 can have left 1, with the data still in place, or 2, with the data partly in the stage. */
	REJOIN_DISPLACED = 2,
	REJOIN_DISCARDING, /* replace the data with an empty database */
	REJOIN_STAGED,     /* remove the data, because the stage has a complete clone */
	REJOIN_MOVING      /* move what is in the stage into place */
} RejoinPhase;

/* U32: what this node has been in its last term.  The numbers are part of the format. */
typedef enum NodeRole
{
	ROLE_UNKNOWN,
	ROLE_STANDBY,
	ROLE_PROMOTING, /* PostgreSQL may have removed standby.signal */
	ROLE_PRIMARY,
	ROLE_WITHOUT_DATA /* U48: its database is not the cluster's, so "acknowledged" does not refer to that */
} NodeRole;

/* Everything before "reserved" lies in one disk sector. */
typedef struct NodeFile
{
	uint64 magic;
	struct paxos_id store_id; /* of the log to which the next one refers */
	uint64 folded_slot;
	struct paxos_id cluster_id; /* to which the next three refer */
	uint64 term;                /* the last one whose WAL the node may have written or received, or 0 */
	volatile struct wal_position acknowledged;
	struct wal_position excused;
	uint8 unused[5];
	bool is_disowned;      /* the data counts as foreign, and may be replaced */
	bool has_earlier_keys; /* U29: a cluster that forms here takes them over */

	uint32 phase;
	uint64 system_id; /* of the data for which that phase is meant */
	uint8 reserved[CONTROL_BYTES_MAX + 8];

	/* Version 0.6.0 has these bytes in the array, but never reaches them.  So they are void after it has changed "term". */
	uint32 role;
	uint64 role_term;
} NodeFile;

extern NodeFile *node_file;

extern void node_file_open(void);
extern void node_file_sync(void);
extern NodeRole node_file_role(void);
/* Makes both durable, before the node takes part in that term. */
extern void node_file_enter_term(uint64 term, NodeRole role);
/* U17: the WAL is durable up to that position, which is the end of a record.  Call this before acknowledging it. */
extern void node_file_note(struct wal_position position);

#endif /* PAXOSKV_PHYSICAL_NODE_FILE_H */
