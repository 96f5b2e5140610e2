/*
 * recovery.h - the state of crash recovery, shared by recovery.c, replay.c and corruption.c.
 */
#ifndef PAXOSKV_LOG_RECOVERY_H
#define PAXOSKV_LOG_RECOVERY_H

#include "libs/log/scan.h"

struct recovery
{
	struct plog *log;
	struct plog_error *error;
	struct scan scan;

	struct plog_position completed; /* every sync of what lies before has completed */
	struct plog_position copy_from; /* records from here on go to the new segment */
	struct plog_position stop;      /* the first bad record, or the end */
	struct plog_position good_end;  /* where records ended in the last segment with a good header */
	size_t stop_index;              /* of its segment in the chain */
	bool stopped_early;             /* there is a bad one, before the chain's end or completed */
	bool replace_last;              /* the last segment is copied whole and leaves the chain */

	bool step_over; /* D7: replay goes on behind bad records of which the markers say what they were */
	bool unsure;    /* ... but what was found behind them does not fit: without it, then */
	bool again;     /* ... they are in what would be copied: with replace_last false, then */

	bool damaged; /* found now */
	struct paxos_damage damage;
	struct plog_position place;
};

/* replay.c */
enum plog_code recovery_build_chain(struct recovery *r, const struct log_names *names);
enum plog_code recovery_replay(struct recovery *r);

/* corruption.c */
enum plog_code recovery_judge(struct recovery *r, uint64_t *tail_bytes_cut);
enum plog_code recovery_take_damage(struct recovery *r);
enum plog_code recovery_judge_missing(struct recovery *r);

#endif /* PAXOSKV_LOG_RECOVERY_H */
