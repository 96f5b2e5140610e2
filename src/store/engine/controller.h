/*
 * controller.h - the table of callbacks through which the consensus worker hosts the control state of physical mode.
 *
 * In that mode only the primary applies the log, and the tables reach the other nodes through the WAL (U24).  So the tables cannot tell a
 * node how far it has come, whether it may trim, or who the primary is.  The consensus worker folds a small state of its own for that, which
 * it saves and sends as opaque bytes (consensus/control.c).
 */
#ifndef PAXOSKV_STORE_ENGINE_CONTROLLER_H
#define PAXOSKV_STORE_ENGINE_CONTROLLER_H

#include "postgres.h"

#include "libs/command/members.h"

#define CONTROLLER_BYTES_MAX 16384
/* Its commands are puts of such keys in the cluster's own partition, which mean nothing to apply. */
#define CONTROLLER_KEY_PREFIX "physical/"

typedef struct Controller
{
	/* ---- The state.  The first two replace it. */

	void (*begin)(const struct paxos_config *config);
	/* Returns false if the bytes are no state.  Otherwise it is as of *slot, in *config. */
	bool (*decode)(const uint8 *bytes, uint32 length, uint64 *slot, struct paxos_config *config);
	uint32 (*encode)(uint8 bytes[CONTROLLER_BYTES_MAX]);
	void (*fold)(uint64 slot, const struct paxos_entry *entry);
	/* Shows the state to other processes.  Returns the last slot whose rows every future primary will have (U25). */
	uint64 (*publish)(uint64 first_slot);

	/* ---- Commands, one at a time.  They bypass the queue and admission, so that no client and no failure of apply can hold them up. */

	bool (*next_command)(struct operation *operation);
	/* That command has been folded, and the result published. */
	void (*command_is_done)(void);

	/* ---- Membership (U11) */

	/* Names the primary, and counts a node as caught up only if its WAL is too. */
	void (*adjust_plan)(struct plan_view *view);
	/* Whether the WAL voters are those of that configuration.  If not, the primary goes on to change them. */
	bool (*permits)(const struct paxos_config *next);

	/* D3, D6: the last slot that was ever folded from the log with that ID, as noted outside its directory.  Call it before any fold. */
	uint64 (*folded_slot)(const struct paxos_id *store_id);
	/* U29: whether the operator has ordered a new cluster for data that may have the keys of an earlier one. */
	bool (*has_earlier_keys)(void);
	/* In any process.  Returns the primary of the latest term, or 0. */
	uint32 (*read_term)(uint64 *term);
} Controller;

/* Defined in src/engines.c.  It is NULL unless the server runs in physical mode. */
extern const Controller *controller;

#endif /* PAXOSKV_STORE_ENGINE_CONTROLLER_H */
