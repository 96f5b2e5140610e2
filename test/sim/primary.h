/*
 * primary.h - theme "primary": what its parts know of each other.
 *
 *	 primary.c			 the processes of a node, their shared memory and commands, and the theme's own faults
 *	 primary_term.c		 term keepers and pulses, on the real command/term_lease.c (M2)
 *	 primary_commit.c	 sessions, the replay queue and the replay worker (M1, M3 to M8, M19, M20, M45 to M47)
 *	 oracle_primary.c	 S19 to S22, S25, and L9 to L11
 */
#ifndef SIM_PRIMARY_H
#define SIM_PRIMARY_H

#include "sim.h"

/* The keys of the term are rows of partition p1, which ordinary clients leave alone. */
enum primary_row
{
	ROW_TERM = SIM_KEYS,
	ROW_ALIVE,
	ROW_SUCCESSOR,
	ROW_STEPS /* stands in for OPERATION_STEPS */
};

#define PARTS_MAX 3

/* Each part of a transaction updates one row. */
struct transaction
{
	uint32_t id; /* from 1; the value that it writes */
	uint64_t term;
	uint32_t n_parts;
	uint32_t rows[PARTS_MAX];
	uint32_t old_values[PARTS_MAX];
	uint32_t places[PARTS_MAX]; /* of its parts in primary.parts, once they are chosen */
	uint32_t number;            /* it stores this number of the sequence */
	uint32_t position;          /* of the sequence, if it carries that; otherwise 0 */
	/* the oracle's */
	bool is_chosen;
};

/* What a command means.  Tables here hold no values, so a key's value is found through the request that wrote it. */
struct primary_command
{
	uint32_t primary_id;             /* ROW_TERM */
	uint32_t successor;              /* ROW_TERM, ROW_SUCCESSOR */
	uint32_t timeout_ms;             /* ROW_ALIVE */
	struct transaction *transaction; /* ROW_STEPS */
	uint32_t part;
};

/* A part that has taken effect in the chosen log. */
struct chosen_part
{
	uint64_t slot;
	struct transaction *transaction;
	bool is_last;
	uint32_t values[SIM_SCHEMA_ROWS]; /* the oracle's: all rows as of that slot */
};

/* The first ones submit commands, and each has a client for that. */
enum process_kind
{
	PROCESS_KEEPER = 0,
	PROCESS_SESSION, /* the first of SIM_SESSIONS */
	PROCESS_REPLAY = PROCESS_SESSION + SIM_SESSIONS,
	PROCESS_PULSES,
	PROCESSES
};

struct process
{
	sim_time due; /* of its next turn; 0: it sleeps */
	sim_time hangs_until;
	struct request *request; /* its command, until it has taken the result */
};

enum session_state
{
	SESSION_IDLE = 0,
	SESSION_OPEN,       /* it has locked and read its rows */
	SESSION_WAITING,    /* for the verdict on a part */
	SESSION_COMMITTING, /* the last part has taken effect */
	SESSION_ORPHANED    /* others can see that it has aborted, but its callback has not run */
};

struct backend
{
	enum session_state state;
	struct transaction *transaction;
	uint32_t next_part;
	bool drew_number;
	uint32_t carried_move;
	uint64_t early_slot; /* M45: nonzero if it need not wait for apply */
};

/* A node's shared memory, and the private state of its processes.  All of it ends with the node's life. */
struct server
{
	struct term_keys view;
	struct term_lease lease; /* its term is the claimed one */
	uint64_t active_term;
	bool is_draining;
	uint32_t timeout_ms; /* paxoskv.primary_timeout */
	struct process processes[PROCESSES];

	struct term_keeper keeper;
	struct term_pulses pulses;
	struct term_facts facts; /* gathered, and not yet decided on, if has_facts */
	bool has_facts;
	enum term_action awaited; /* what the keeper's command is for */
	uint64_t submitted_ms;
	uint64_t patience_ms;
	sim_time progress_at;       /* the oracle's: when the keeper last found a new term or renewal */
	uint32_t raised_timeout_ms; /* the longest that a slow log has caused in this term, or 0 */

	struct backend backends[SIM_SESSIONS];
	uint32_t last_move;                   /* M19: the sequence is in the shared set unless this is 0 */
	uint32_t spare_number;                /* drawn by a transaction that was rolled back; 0: none */
	bool has_consent;                     /* M46: the replay worker lets apply replay directly */
	const struct transaction *speculated; /* M47: replay has overwritten its first row, uncommitted */
	uint64_t drained_for; /* the replay worker has drained the queue, and is about to activate this term */
};

struct primary
{
	struct rng rng;
	uint32_t timeout_ms;
	bool is_calm;          /* disks and keepers stall, and nothing else goes wrong */
	bool commits_early;    /* M45 */
	bool replays_directly; /* M46 */
	bool has_reloads;      /* nodes change their timeout */
	uint32_t n_upgraded;   /* the nodes up to this ID run a newer major version of PostgreSQL */
	uint32_t mishaps;      /* per mille: a process hangs or pauses, or a transaction is orphaned */
	sim_time think_us;     /* of a session, at most */
	struct server servers[SIM_NODES + 1];
	uint32_t n_transactions;
	struct transaction transactions[SIM_PARTS];
	uint32_t n_submitted_parts;

	/* The fold of the chosen log. */
	uint64_t term;
	uint32_t n_parts;
	struct chosen_part parts[SIM_PARTS];
	bool is_stored[SIM_PARTS + 1]; /* by number of the sequence */
	sim_time last_commit_at;
	sim_time timeout_ends_at; /* of the last claim or renewal, or 0 if that was submitted after the healing */
	int64_t clock_offsets_ms[SIM_NODES + 1]; /* at the start */
};

/* A check that a row has this revision, or a write of it, or both. */
struct row_operation
{
	enum primary_row row;
	bool checks;
	uint64_t revision;
	bool writes;
};

/* primary.c */
struct server *server_of(const struct world *w, const struct node *n);
/* The process gets a turn within that time, unless it hangs. */
void process_wake(struct world *w, const struct node *n, enum process_kind kind, sim_time delay);
/* Whether one of the theme's own faults strikes now; "rarity" makes it that many times less likely. */
bool primary_mishap(struct world *w, uint32_t rarity);
void process_submit(struct world *w, const struct node *n, enum process_kind kind,
					const struct row_operation *operations, uint32_t n_operations,
					struct primary_command command);
bool request_is_pending(const struct request *request);
/* Stops waiting for the process's command, and returns it. */
const struct request *process_take_request(struct world *w, const struct node *n, enum process_kind kind);

/* primary_term.c */
/* As primary_active_term() and primary_end_term(). */
uint64_t server_active_term(const struct world *w, const struct node *n);
void server_end_term(struct world *w, const struct node *n, const char *reason);
void keeper_turn(struct world *w, struct node *n);
void pulses_turn(struct world *w, struct node *n);

/* primary_commit.c */
bool server_has_writers(const struct server *server);
/* The first place from "from" on that is in the queue without a receipt; primary.n_parts: none. */
uint32_t queue_next(const struct primary *primary, const struct schema *schema, uint32_t from);
bool queue_has_receipt(const struct schema *schema, uint32_t place);
bool queue_has_backlog(const struct primary *primary, const struct schema *schema);
void session_turn(struct world *w, struct node *n, enum process_kind kind);
void replay_speculate(struct world *w, const struct node *n);
void replay_turn(struct world *w, struct node *n);

/* oracle_primary.c */
void oracle_primary_claims(struct world *w, const struct node *n);
void oracle_primary_lease(struct world *w, const struct node *n);
void oracle_primary_term_ends(struct world *w, const struct node *n, const char *reason);
void oracle_primary_acknowledged(struct world *w, const struct transaction *transaction);

#endif /* SIM_PRIMARY_H */
