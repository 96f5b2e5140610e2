/*
 * model.h - what the files of the model share.  README.md gives an overview.
 *
 * Keys and shards are small numbers, and sets of them are bit masks.  A value is a number that is written only once; 0 means that
 * the key is absent.  All memory comes from shard_alloc(), and lasts until the end of the run.
 */
#ifndef MODEL_H
#define MODEL_H

#include "store/shards/rules/guard.h"
#include "store/shards/rules/moves.h"
#include "store/shards/rules/split.h"

#include "bugs.h"

#define KEYS 6
#define SHARDS 3
#define FIRST_SHARD 0
#define NOBODY (-1)
#define REQUEST_IDS 80

#define BIT(n) (1u << (n))
#define ALL_SHARDS (BIT(SHARDS) - 1)
#define LOWEST(set) __builtin_ctz(set)
/* Visits the members of a set of keys or shards in order. */
#define foreach(member, set)                                                                                 \
	for (int member##_left = (int) (set), member;                                                            \
		 member##_left != 0 && (member = LOWEST(member##_left), true); member##_left &= member##_left - 1)

/* ---------------------------------------------------------------- run.c */

/* What the seed has drawn.  Chances are in percent. */
struct options
{
	enum theme theme;
	int n_keys;
	int second_partition; /* the first key that lies in it */
	int n_moving_keys;    /* an administrator moves the ranges of so many keys; with 0, only to new shards */
	unsigned may_leave;   /* the shards that an administrator removes now and then */
	int calls_per_client;
	int slow_chance;   /* that a message is slow */
	int drop_chance;   /* that a call or its answer is lost */
	int crash_chance;  /* that a process dies after a call */
	int stall_chance;  /* that it is suspended for a long time at a critical step */
	int delete_chance; /* that a write is a delete */
	int id_chance;     /* that a transaction has a request ID */
	int give_up_chance;
	int orphan_chance; /* that a client loses its connection, while its backend goes on */
	int cancel_chance;
	int lag_chance;     /* that the first shard puts off updating a copy of the directory */
	int timeout;        /* of a call */
	int intent_age;     /* at which a worker settles it */
	int admin_interval; /* between declarations and faults */
	int ids_kept;
	bool shares_holds; /* as since 0.5.0 (N4) */
};

extern struct options options;
extern enum bug planted;
extern bool is_tracing;

/* Totals over all runs, which show that the model reaches what it is meant to test. */
extern struct counts
{
	long calls, unknown, across, settled, moves, dropped, crashes, expired, removed, forced, restored;
} counts;

/* Returns what went wrong, or NULL. */
const char *run_seed(long seed);
/* Ends the run at the next event, unless it has failed already. */
void fail(const char *violation);
bool has_failed(void);

/* ---------------------------------------------------------------- keys.c */

/* A call of paxos_txn().  The arrays have the else branch at 0 and the then branch at 1.  Gets come before writes. */
struct transaction
{
	unsigned checks;
	int expected[KEYS];
	unsigned gets[2];
	unsigned writes[2];
	int values[2][KEYS];
	int request_id; /* 0 if it has none */
	/* If that ID expires, the clusters and revisions that the shards had when it was made (O7). */
	bool expires;
	const char *made_under[SHARDS];
	uint64_t made_at[SHARDS];
};

#define NOT_APPLIED (-1)

struct result
{
	int branch; /* or NOT_APPLIED */
	int seen[KEYS];
};

#define COMMAND_CAPACITY (REQUEST_IDS + 4 * KEYS)

struct command
{
	struct operation operations[COMMAND_CAPACITY];
	uint32_t n;
};

void *copy_of(const void *bytes, size_t size);
const char *text_of_number(const char *prefix, int number);
const char *shard_name(int shard);
int shard_number(const char *name);
unsigned members_of(const struct shard_directory *directory);

struct shard_span span_of_key(int key);
unsigned keys_in(const struct shard_span *span);
unsigned keys_of(const struct transaction *transaction);
int value_of(const char *text, uint32_t length);
struct shard_text text_of_value(int value);

void add_operation(struct command *command, struct operation operation);
struct operation key_operation(enum operation_kind kind, int key, int value);
struct paxos_entry encode_command(const struct operation *operations, uint32_t n, int request_id);
void transaction_command(const struct transaction *transaction, struct command *command);
struct result result_of_details(const struct command *command, bool succeeded, struct shard_text details);

/* ---------------------------------------------------------------- shard.c */

/* A row of rows.h, or of a lease. */
struct row
{
	const char *key;
	struct shard_text value;
	uint64_t revision;
};

struct intent
{
	const char *key; /* of its row */
	int home;
	struct paxos_entry part;
	struct shard_intent held;
	const struct transaction *transaction; /* for the oracle */
};

struct request
{
	int id;
	struct remembered remembered;
	int commands_before; /* the shard's n_commands when the ID came */
};

/* A change replaces whatever this points to, so a copy of the struct is a snapshot. */
struct shard
{
	const char *name;
	const char *cluster_id;
	bool is_removed;
	uint64_t revision;

	int values[KEYS];
	uint64_t revisions[KEYS];
	const struct row *rows;
	int n_rows;
	const struct intent *intents;
	int n_intents;

	const struct request *requests; /* the oldest comes first */
	int n_requests;
	int n_commands;     /* that had a new request ID */
	int headroom_until; /* the value of n_commands up to which the limit is higher */
	bool has_expired_ids;
	uint64_t newest_dropped;

	/* The watch ring has all changes after ring_start.  Only the last one of each key matters. */
	uint64_t ring_start;
	uint64_t ring_revisions[KEYS];
	int ring_values[KEYS];

	/* The rows, decoded. */
	bool is_attached;
	struct shard_map own;
	unsigned owned_keys;
	struct shard_move move;
	const struct shard_directory *directory;

	int writes_seen
		[KEYS]; /* for the oracle: how many writes each key had had when this shard last owned it */
};

enum status
{
	STATUS_LOST, /* the call may have run, may run much later, or never */
	STATUS_GONE, /* the cluster that the call names is not there */
	STATUS_DONE,
	STATUS_REPEATED,
	STATUS_GIVEN_UP,
	STATUS_NOT_HERE,
	STATUS_BUSY,
	STATUS_REQUIRED,
	STATUS_LEASED
};

struct answer
{
	enum status status;
	bool succeeded;
	struct shard_text details;
	struct shard_text purged_key; /* empty if the range had none */
	const struct shard *shard;    /* as the call left it; NULL if it was lost or the shard is gone */
};

/* A command, a fence on a request ID, or else a linearizable read of everything. */
struct call
{
	int shard;
	struct paxos_entry command;
	int fenced_id;
	const struct transaction *transaction;
	const char *cluster_id; /* that the call names; NULL for the one in the caller's directory */
	/* for planted bugs */
	bool skips_ownership;
	const struct intent *known_intent;

	struct answer answer;
};

extern struct shard shards[SHARDS];

struct answer shard_serve(struct shard *shard, const struct call *call);
struct shard_holdings holdings_of(const struct shard *shard);
const struct row *find_row(const struct shard *shard, const char *key);
/* 0 if the row is absent. */
uint64_t row_revision(const struct shard *shard, const char *key);
void put_row(struct shard *shard, const char *key, struct shard_text value);
const struct intent *find_intent(const struct shard *shard, const char *key);
bool is_record(const struct row *row);
bool has_records(const struct shard *shard);
bool has_move_state(const struct shard *shard, uint64_t number, enum shard_move_state state);
void empty_ring(struct shard *shard);

/* ---------------------------------------------------------------- requests.c */

const struct request *find_request(const struct shard *shard, int id);
void remember_request(struct shard *shard, int id, struct remembered remembered);
bool may_be_forgotten(const struct shard *shard, const struct transaction *transaction);
void import_request(struct shard *shard, int id, struct remembered remembered);

/* ---------------------------------------------------------------- world.c */

#define DELAY_MAX 410
#define STALL_MAX 800

extern double now;
extern bool has_faults;

void world_begin(long seed);
/* Ends all actors but the caller, and forgets the calls in flight. */
void world_clear(void);
void spawn(void (*body)(int argument), int argument);

int random_below(int n);
#define ONE_OF(...)                                                                                          \
	((const int[]){__VA_ARGS__})[random_below(sizeof((const int[]){__VA_ARGS__}) / sizeof(int))]
/* Is never true once the faults have ended. */
bool fault_happens(int chance);
int unique_number(void);

void sleep_for(double time);
void maybe_stall(void);
void take_down(int shard, double time);

/*
 * Between these two, the actor is a process on a node of that shard, or of any shard for NOBODY.  If it crashes, all its further
 * calls are lost, and process_end() returns false.
 */
void process_begin(int shard, const struct shard_directory *directory);
bool process_end(void);
/* The directory from which the process takes the cluster IDs for its calls. */
const struct shard_directory *known_directory(void);
void learn_directory(const struct shard_directory *directory);

/* Makes the calls in parallel, and waits for their answers or the timeout. */
void call_all(struct call *calls, int n);
struct answer call_one(struct call call);
struct answer submit(int shard, const struct command *command);
struct answer submit_one(int shard, struct operation operation);
/* Returns a snapshot, or NULL. */
const struct shard *look_at(int shard);

/* ---------------------------------------------------------------- router.c */

/* A backend's caches, which may be of any age. */
struct router
{
	const struct shard_directory *directory;
	struct shard_map map;
	uint64_t generations[SHARDS];
	const char *generation_cluster_ids[SHARDS];
};

struct router new_router(void);
/* Reads the first shard's directory, and returns it or NULL. */
const struct shard_directory *read_directory(void);
/* These two return STATUS_DONE, STATUS_LOST for 40003, or STATUS_BUSY if the call certainly had no effect. */
enum status route_command(struct router *router, const struct command *command,
						  const struct transaction *transaction, struct result *result);
enum status route_give_up(const struct transaction *transaction, struct result *result);
/* Reads the leading keys that lie in one shard, and reduces *keys to these.  Returns that shard's snapshot, or NULL. */
const struct shard *route_read(struct router *router, unsigned *keys);
/* Returns a snapshot of the key's owner, or NULL. */
const struct shard *route_watch(struct router *router, int key);

/* ---------------------------------------------------------------- settler.c, mover.c, admin.c, reattach.c, backup.c */

/* Each does one round of a shard worker's duties.  It remembers nothing for the next. */
void settle_round(int me);
void expire_holds_round(int me);
void copy_directory_round(int me);
void movers_begin(void);
void move_round(int me);
void remove_round(int me);
void reattach_round(int me);

/* Settles an attempt at its home.  Returns its branch, SHARD_ABORTED, or NOBODY if there was no answer. */
int ask_home(int home, const char *attempt);
void add_move_row(struct command *command, const struct shard *seen, const struct shard_move *move);
void add_directory_row(struct command *command, const struct shard *seen,
					   const struct shard_directory *directory);

struct shard_directory *editable_directory(const struct shard *shard);
/* Advances the directory and writes it, unless the first shard's has changed since that snapshot. */
bool write_directory(const struct shard *first, struct shard_directory *directory, bool changes_members);
bool has_same_directory(const struct shard *a, const struct shard *b);
/* Brings the shard's copy of the directory up to date, and returns whether that has worked. */
bool sync_directory(int shard);
void create_shard(int shard);
void add_member(struct shard_directory *directory, int shard);
/* Makes one random declaration. */
void administer(void);

/* Puts a new cluster in the shard's place, as a restore or paxos_force_new_cluster() does. */
void replace_cluster(int shard, const struct shard *state);

/* Returns whether the backup is valid.  A shard that it does not include gets NULL. */
bool take_backup(const struct shard *snapshots[SHARDS]);

/* ---------------------------------------------------------------- clients.c */

extern int n_busy_clients;

void start_clients(void);
void start_last_reader(void);

/* ---------------------------------------------------------------- trace.c */

void trace_call(int actor, const struct call *call, enum status status);
void trace_event(const char *what, int shard);

/* ---------------------------------------------------------------- history.c, oracle.c */

#define NEVER 1e18

void history_begin(void);
/* The result is NULL if the outcome is unknown. */
void history_add(double began, double ended, const struct transaction *transaction,
				 const struct result *result);
void history_add_revision(double began, double ended, int key, int value, uint64_t revision);
void history_check(void);

void oracle_begin(void);
void oracle_note_write(const struct transaction *transaction, int key, int value);
/* Takes the key of the attempt's commit record or intent. */
void oracle_note_ended(const char *key, bool is_committed);
void oracle_note_applied(int request_id);
void oracle_note_not_applied(int request_id);
void oracle_note_expired(int request_id);
bool oracle_has_expired(int request_id);
/* Must follow each call that a shard serves. */
void oracle_check_owners(void);
/* Returns what keeps the store from being at rest, or NULL. */
const char *oracle_find_unfinished(void);
void oracle_begin_restore(const struct shard *const snapshots[SHARDS]);
void oracle_check_restore(void);

#endif /* MODEL_H */
