/*
 * rounds.h - divides a comparison of the replicated tables into rounds (M24).
 *
 * A table's "position" is a hash of its qualified name.  A round covers a range of positions as of its own STEP_CHECK, and adds their
 * rows to the sum of the round before.  Each node keeps its last round in a key, so an interruption costs only that round.
 */
#ifndef PAXOSKV_PRIMARY_TERM_ROUNDS_H
#define PAXOSKV_PRIMARY_TERM_ROUNDS_H

#include "postgres.h"

#include "base/state_hash.h"

#define LAST_POSITION PG_UINT32_MAX

/* The numbers are stored in keys. */
typedef enum RoundState
{
	ROUND_ABSENT = 0,     /* the node has missed an earlier round, and takes no part in this comparison */
	ROUND_UNFINISHED = 1, /* it has base_sum */
	ROUND_DONE = 2        /* it has both sums */
} RoundState;

typedef struct Round
{
	/* These are the same on all nodes. */
	uint64 slot;  /* of its STEP_CHECK; 0 if there is none */
	uint64 start; /* the slot of the comparison's first round */
	uint64 base;  /* the slot of the round that it continues, or 0 */
	uint32 first; /* positions, inclusive */
	uint32 last;
	uint32 attempt; /* from 0 */

	RoundState state;
	uint32 loads; /* the board's count of snapshots */
	struct state_hash base_sum;
	struct state_hash sum;
} Round;

/* The text of a key and of a STEP_CHECK.  That step has none in a log of release 0.4.0, so "" stands for a round over all tables. */
extern char *round_text(const Round *round);
extern Round round_parse(const char *text);
extern void round_set_slot(Round *round, uint64 slot);

/* Write and read the round that was last begun on this node, in shared memory. */
extern void round_post(const Round *round);
extern Round round_posted(void);

/* The remaining functions need a transaction. */

extern Round round_of_node(uint32 node_id);
/* Sets the second group of fields to what this node has before it scans. */
extern void round_join(Round *round);
/* For the primary: returns whether a round is due, and describes it except for its slot.  The checker may lower "last". */
extern bool round_is_due(Round *next, bool is_requested);

#endif /* PAXOSKV_PRIMARY_TERM_ROUNDS_H */
