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

	/* The configuration worker writes these.  See struct configuration_report. */
	uint64 n_done; /* it has to run while this is less than n_wanted */
	uint64 version;
	bool overrides_rules;
	uint64 checked;
	char refusal[STATE_REASON_MAX];
	char problem[STATE_REASON_MAX];

	/* A backend writes these, and the consensus worker passes the order on until that time. */
	struct restart_order order;
	uint64 order_until_ms;
} ConfigurationBoard;

/* Whether a node has restarted without hot standby in order to lower settings.  It reads no tables until it is promoted or restarts again. */
extern bool configuration_awaits_promotion(const struct configuration_report *report);

extern ConfigurationBoard configuration_board_read(void);
/* Has the configuration worker run if that slot is news.  After a reload, it runs in any case, unless there is nothing to install. */
extern void configuration_board_note(uint64 slot, bool has_reloaded);
/* Has the consensus worker look at the board, and tell the other nodes. */
extern void configuration_board_announce(void);

#endif /* PAXOSKV_SHARED_CONFIGURATION_BOARD_H */
