/*
 * configuration_board.h - this node's progress with the shared configuration, in shared memory.  All of it is under status_lock.
 */
#ifndef PAXOSKV_SHARED_CONFIGURATION_BOARD_H
#define PAXOSKV_SHARED_CONFIGURATION_BOARD_H

#include "postgres.h"

#include "libs/transport/state_message.h"

typedef struct ConfigurationBoard
{
	/* Apply and the consensus worker write these.  The slot is 0 in a cluster that has no shared configuration. */
	uint64 slot; /* the tables have its latest rows from this slot on */
	uint64 n_wanted;
	uint64 trial_wanted;          /* the value of n_wanted at the last request for a trial start */
	struct restore_order restore; /* the configuration worker clears this when it has followed it */

	/* The configuration worker writes these.  See struct configuration_report. */
	uint64 n_done; /* it has to run while this is less than n_wanted */
	uint64 version;
	bool overrides_rules;
	uint64 checked;
	char refusal[STATE_REASON_MAX];
	char ineffective[STATE_NAMES_MAX];
	char problem[STATE_REASON_MAX];
	char start_problem[STATE_REASON_MAX];

	/* A backend writes these, and the consensus worker passes the orders on until that time. */
	struct restart_order order;
	struct restore_order restore_order;
	uint64 order_until_ms;
} ConfigurationBoard;

/* Whether a node has restarted without hot standby in order to lower settings.  It reads no tables until it is promoted or restarts again. */
extern bool configuration_awaits_promotion(const struct configuration_report *report);

/* Appends to a list in a struct configuration_report. */
extern void configuration_add_name(char names[STATE_NAMES_MAX], const char *name);
/* Whether physical mode keeps that value from taking effect.  A worker that overrides settings itself cannot call this. */
struct config_generic;
extern bool configuration_is_overruled(const struct config_generic *setting, const char *value);

extern ConfigurationBoard configuration_board_read(void);
/* Has the configuration worker run if that slot is news.  After a reload, it runs in any case, unless there is nothing to install. */
extern void configuration_board_note(uint64 slot, bool has_reloaded);
/* CF9: has the configuration worker try a start with this node's present files.  The verdict is there once n_done has reached the result. */
extern uint64 configuration_board_request_trial(void);
/* Returns why that member's last trial start has failed, or "". */
extern char *configuration_board_start_problem(uint32 node_id);
extern void configuration_board_request_restore(struct restore_order order);
/* Has the consensus worker look at the board, and tell the other nodes. */
extern void configuration_board_announce(void);

#endif /* PAXOSKV_SHARED_CONFIGURATION_BOARD_H */
