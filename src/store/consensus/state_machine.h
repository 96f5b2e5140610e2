/*
 * state_machine.h - the state that the consensus worker's log drives, of which there are two kinds.
 *
 * In a cluster of keys, that is this node's tables, which the apply worker writes (table_host.c).  In physical mode only the primary applies
 * the log, and the tables reach the other nodes through the WAL (U24).  They cannot tell a node how far it has come, or whether it may trim,
 * so the worker folds a small control state instead (physical/control_host.c).
 */
#ifndef PAXOSKV_CONSENSUS_STATE_MACHINE_H
#define PAXOSKV_CONSENSUS_STATE_MACHINE_H

#include "postgres.h"

#include "libs/command/members.h"
#include "libs/transport/transport.h"
#include "paxos/formation.h"

struct ConsensusWorker;

typedef struct StatePosition
{
	uint64 applied;
	uint64 flushed;                    /* the log may be trimmed through this slot */
	uint64 restart;                    /* a new worker would continue after this one */
	const struct paxos_config *config; /* as of that slot; read it under status_lock */
} StatePosition;

typedef struct StateMachine
{
	/* The state is this node's tables, so the apply worker's reports describe it. */
	bool is_in_tables;

	/* Opens the log, and finds out where the state stands. */
	void (*start)(struct ConsensusWorker *consensus);
	/*
	 * F5: finds what a new cluster would begin with, and whether that may have keys of an earlier cluster.  Returns false if it is not known
	 * yet.  status_lock is held.
	 */
	bool (*find_base)(struct paxos_base *base, bool *has_earlier_keys);
	StatePosition (*position)(const struct ConsensusWorker *consensus);
	/* D3, D6: the last slot that was ever applied from this log, by a record outside its directory. */
	uint64 (*highest_slot)(const struct ConsensusWorker *consensus);

	/* ---- The loop, and the transfer of the state to a node that is behind */

	void (*step)(struct ConsensusWorker *consensus);
	uint64 (*next_deadline)(struct ConsensusWorker *consensus);
	void (*stream_open)(void *consensus, enum transport_stream which, uint32 node_id);
	bool (*stream_bytes)(void *consensus, enum transport_stream which, const uint8 *bytes, uint32 length);
	void (*stream_end)(void *consensus, enum transport_stream which, const char *reason);

	/* On the leader: returns true if *next is to be proposed as the next configuration. */
	bool (*plan)(struct ConsensusWorker *consensus, const struct plan_view *view, struct paxos_config *next);

	/* ---- These may be NULL. */

	/* The core is about to be created, in consensus->config. */
	void (*activate)(struct ConsensusWorker *consensus);
	/* The core's events have been handled. */
	void (*pump)(struct ConsensusWorker *consensus);
	/* The command with that number has been chosen in that slot. */
	void (*resolved)(struct ConsensusWorker *consensus, uint64 number, uint64 slot);
	/* Adds what it knows of the members, before each plan. */
	void (*adjust_plan)(struct plan_view *view);
} StateMachine;

/* Physical mode replaces this while the library is preloaded. */
extern const StateMachine *state_machine;

#endif /* PAXOSKV_CONSENSUS_STATE_MACHINE_H */
