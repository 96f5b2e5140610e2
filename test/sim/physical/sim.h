/*
 * sim.h - the simulated world of physical mode: a log, and machines with a WAL, a receiver, senders and a steward.
 */
#ifndef PAXOSKV_TEST_PHYSICAL_SIM_H
#define PAXOSKV_TEST_PHYSICAL_SIM_H

#include <inttypes.h>
#include <stdio.h>

#include "physical/rules/steward.h"
#include "paxos/formation.h"

#define NODES 7
#define SENDERS (2 * NODES)
#define TICK_MS 20
#define DEFAULT_TIMEOUT_MS 2000
#define RECORDS_MAX 20000
#define SLOTS_MAX 20000
#define PENDING_MAX 256

#define EACH_NODE(node) for (struct node *node = world.nodes; node < world.nodes + NODES; node++)
#define EACH_SENDER(sender, server)                                                                          \
	for (struct sender *sender = (server)->senders; sender < (server)->senders + SENDERS; sender++)
#define TRACE(...) (is_tracing ? trace(__VA_ARGS__) : (void) 0)

/* All records ever written form a tree, so a WAL is just its last record.  Only the oracle compares identities. */
typedef const struct record *Wal;
struct record
{
	struct wal_position position;
	Wal parent;
	Wal fork;       /* the last record of the previous timeline */
	Wal commit;     /* the last one up to here */
	Wal checkpoint; /* likewise */
	uint64_t slot;  /* the rows of the log are applied through this one */
	uint32_t writer;
	uint32_t number; /* among all records */
};

struct data
{
	uint64_t system_id;
	bool is_replaceable;
	bool is_incomplete; /* a comparison has found that it lacks a file */
	bool is_rogue;      /* it was promoted without the steward */
	Wal written;
	Wal flushed;
	Wal checkpoint;
	Wal needed; /* how far recovery knows that it has to go */
	Wal pages;  /* how far the changes in the data files really go */
	uint32_t newest_timeline;
	uint64_t oldest_lsn;
};

/* Stored WAL (U48).  Like a data directory's "oldest_lsn", the first position is the earliest from which another node can go on. */
struct run
{
	uint64_t first_lsn;
	Wal last; /* NULL if there is none */
};

/* These are kept beside the data, and survive a clone. */
struct notes
{
	struct wal_position acknowledged;
	struct wal_position synced; /* what a power loss leaves of that */
	struct wal_position excused;
	struct run stored;
};

/* A sender can outlive its receiver, and an acknowledgment can be on its way for that long. */
struct sender
{
	struct node *standby; /* NULL if the entry is free */
	uint32_t store;
	uint64_t connection;
	uint64_t in_transit_lsn;
	uint64_t acknowledged_lsn;
	bool is_exiting;
};

enum receiver_state
{
	RECEIVER_ABSENT,
	RECEIVER_PARKED,
	RECEIVER_CONNECTING,
	RECEIVER_STREAMING
};

/* What a crash forgets. */
struct server
{
	uint64_t life; /* 0 if it is down */
	struct control control;
	struct steward steward;
	struct term_lease lease;
	struct term_pulses pulses;
	struct control_origin origin; /* of its last command */
	bool is_in_flight;
	uint64_t command_slot;          /* of that command, or 0 until the log has it */
	struct control_command request; /* an administrator's, if it has a kind */
	uint64_t stop_ms;               /* from then on, a primary writes only its shutdown checkpoint */
	bool has_last_checkpoint;
	bool has_joined;

	Wal replayed;
	enum receiver_state receiver;
	enum steward_action errand; /* of the receiver: ACTION_FOLLOW, ACTION_STORE or ACTION_FETCH */
	bool has_parked;
	bool is_fencing;
	struct node *source; /* of the stream or the clone */
	uint64_t source_term;
	uint64_t connection;
	struct sender *upstream;
	uint64_t promoted_ms;
	uint64_t received_ms;
	enum stream_verdict verdict;
	uint64_t verdict_term;
	bool is_cloning;
	enum job_state clone;
	struct data staged;

	bool has_lost_wal;   /* as of ACTION_STORE */
	struct run incoming; /* what the stored WAL will be after the next flush */
	Wal flushed;         /* of that stream */
	struct wal_position stored;

	uint64_t term; /* in which it was told to promote */
	bool is_primary;
	bool is_admitting;
	uint32_t only_successor;
	struct sender senders[SENDERS];
	uint32_t counted[NODES + 1]; /* the store of each voter, by node ID */
	uint32_t n_counted;
	uint64_t quorum_lsn;
	Wal visible;
	bool is_draining;
	enum job_state drain;
	uint64_t proposed_ms;
};

enum stall
{
	STALL_ALL,
	STALL_FOLD,
	STALL_SUBMIT,
	STALL_STEWARD,
	STALL_REPLAY,
	STALL_FLUSH,
	STALL_RECEIVE,
	STALL_WAL_LINK, /* nodes with this one reach only each other */
	STALL_LOG_LINK, /* likewise */
	STALL_UNFIT,
	STALL_CLONE,
	STALLS
};

struct node
{
	uint32_t id;
	uint32_t store; /* 0 if the machine is not in use */
	bool is_witness;
	uint32_t clock_percent;
	uint32_t timeout_ms;
	enum stall weakness; /* this activity is slow for as long as there are faults */
	uint64_t start_ms;
	uint64_t stalled_ms[STALLS]; /* until then */
	struct data data;
	struct notes notes;
	struct data image;
	struct notes image_notes;
	struct wal_position lost;         /* the end of its WAL before the last damage */
	struct wal_position acknowledged; /* in truth */
	bool has_stored;                  /* since its last clone */
	uint64_t led_term;                /* 0 unless its last role was that of the primary */
	struct control base;
	uint64_t learned_slot;
	struct paxos_config config; /* that of its consensus core, which can be ahead of its fold */
	struct server server;
	uint32_t n_restarts; /* since the faults have ended */
	uint32_t n_copies;   /* likewise */
};

struct entry
{
	struct control_origin origin; /* all zero for a stop sign */
	uint32_t store;
	uint64_t due_ms;
	bool is_stale; /* the log already has this command, or a later one of its node */
	uint32_t length;
	uint8_t bytes[CONTROL_COMMAND_BYTES_MAX];
};

struct world
{
	uint64_t seed;
	const char *scenario; /* its name, if one is running instead of a seed */
	uint64_t random;
	uint64_t now_ms;
	uint64_t last_id; /* of lives, sessions, stores, systems and connections */
	struct node nodes[NODES];
	uint32_t declared; /* a bit for the ID of each node that should be a voter */
	uint32_t n_records;

	struct control control; /* at the end of the log */
	struct control_origin latest[NODES + 1];
	uint32_t n_pending;
	uint64_t announce_slot; /* of the last ANNOUNCE */

	/* The seed's theme */
	bool is_calm;
	bool has_pauses; /* administrators also pause failover, and force transfers */
	bool is_ruinous; /* the damage may exceed what the cluster tolerates, so only safety is judged */
	uint32_t faults; /* a bit for each kind */
	uint32_t fault_interval_ms;
	uint32_t ambush_percent;
	uint32_t pace_percent;
	uint32_t promotion_ms;
	uint32_t write_percent;
	uint32_t timeout_ms;
	bool has_pulses;
	bool has_witnesses;
	uint64_t upgrade_ms;  /* from then on, nodes can store and fetch WAL */
	struct node *cramped; /* its disk has no room for a second copy of the data; or NULL */

	/* The oracle's */
	Wal shown;
	const char *hazard; /* it fails the run at its end, so that a loss that follows from it shows first */
	Wal acknowledged;
	Wal newest;                 /* the last record of the latest timeline */
	const char *needless_clone; /* how a clone fails the run, if there is to be none */
	uint8_t holders
		[2][RECORDS_MAX]; /* a bit for the ID of each node that has had the record: in any way, and as data */
	uint8_t begun[SLOTS_MAX];
};

extern struct world world;
extern bool is_tracing;

/* main.c */
uint32_t below(uint32_t limit);
bool chance(uint32_t percent);
void trace(const struct node *node, const char *format, ...) __attribute__((format(printf, 2, 3)));
_Noreturn void fail(const char *what);

/* wal.c */
struct record *wal_append(Wal parent, uint32_t timeline, uint32_t writer);
Wal wal_at(Wal wal, uint64_t lsn);
Wal wal_common(Wal a, Wal b);
bool wal_is_prefix(Wal a, Wal b);
bool wal_has_position(Wal wal, struct wal_position position);
struct data data_at(uint64_t system_id, Wal checkpoint, Wal end);
struct data data_of_new_system(void);

/* oracle.c */
void oracle_show(Wal wal);
void oracle_join(const struct node *node);
void oracle_promote(const struct node *node, uint32_t timeline);
void oracle_receive(const struct node *node, Wal record);
void oracle_hold(const struct node *node, Wal wal, bool as_data);
void oracle_omit(const struct node *node, Wal wal, bool as_data);
void oracle_fetch(const struct node *node);
void oracle_clone(const struct node *node);
void oracle_discard(const struct node *node);
void oracle_restart(struct node *node);
void oracle_copy(struct node *node);
void oracle_vote(const struct node *node);
void oracle_pause(const struct control *before, uint32_t id);
void oracle_transfer(uint32_t primary_id, uint64_t request_slot);
void oracle_leases(void);

/* log.c */
const struct entry *log_entry(uint64_t slot);
uint32_t store_of(const struct paxos_config *config, uint32_t node_id);
void config_add(struct paxos_config *config, uint32_t node_id, uint32_t store, bool is_learner);
bool log_connects(const struct node *a, const struct node *b);
bool log_has_quorum(const struct node *node);
void log_submit(struct node *node, const struct control_command *command);
void log_advance(void);
void log_load_base(struct node *node, const struct control *base);
void log_follow(struct node *node);
void log_plan_members(struct node *node, struct steward_facts *facts);

/* stream.c */
struct wal_stock stock_of(const struct node *node);
bool serves_term(const struct node *source, uint64_t term, const struct node *client);
bool lacks_room(const struct node *node);
void flush_wal(struct node *node);
struct sender *admit(struct node *primary, struct node *node);
void acknowledge(struct node *node, Wal flushed);
void run_standby(struct node *node);
void run_primary(struct node *node);
bool has_shut_down(struct node *node);

/* store.c */
bool has_cluster_data(const struct node *node);
void remove_replayable_wal(struct node *node);
uint64_t find_start(const struct node *node, const struct control *control, const struct data *source);
void connect_to_store(struct node *node);
void flush_stored_wal(struct node *node);
void store_stream(struct node *node, bool is_open);
void fetch_wal(struct node *node);

/* server.c */
void server_stop(struct node *node, uint32_t down_ms);
void server_describe(const struct node *node);
void server_tick(struct node *node);

/* faults.c */
void provision(struct node *node);
void choose_faults(void);
void inject_fault(struct node *victim);

/* scenario.c */
bool run_scenarios(const char *name);

/* formats.c */
void check_formats(void);

static inline struct node *node_of(uint32_t id)
{
	return &world.nodes[id - 1];
}

static inline struct wal_position position_of(Wal wal)
{
	return wal != NULL ? wal->position : (struct wal_position){0};
}

static inline uint64_t lsn_of(Wal wal)
{
	return position_of(wal).lsn;
}

static inline uint64_t clock_of(const struct node *node)
{
	return 1000000 * (uint64_t) node->id + world.now_ms * node->clock_percent / 100;
}

static inline bool is_storing(const struct server *server)
{
	return server->errand == ACTION_STORE && server->receiver == RECEIVER_STREAMING;
}

static inline bool is_stalled(const struct node *node, enum stall stall)
{
	return world.now_ms < node->stalled_ms[stall];
}

static inline bool is_running(const struct node *node)
{
	return node->server.life != 0 && !is_stalled(node, STALL_ALL);
}

/* Whether that activity gets a turn in this tick. */
static inline bool proceeds(const struct node *node, enum stall stall)
{
	return !is_stalled(node, stall) && chance(stall == node->weakness ? 4 : world.pace_percent);
}

#endif /* PAXOSKV_TEST_PHYSICAL_SIM_H */
