/*
 * members.h - PROTOCOL G: which nodes are wanted, and the next step from the configuration there is to the one that is
 * wanted.  Pure.
 *
 * What administrators declare lies in the store itself, in a partition that nobody else can write to: so it is replicated,
 * found once and outlives every leader.  A key "node/<id>" for each node of which something was declared, a member without
 * one stays as it is:
 *
 *   <cluster id, 32 digits> in|out <address, or -> <store id, 32 digits, that it must not have, or -> <reason of a force, or "">
 *
 * "leader": <cluster id> <node id> <epoch> [automatic]: that node is to lead, if the epoch is still that one.  The last word marks a
 *   request of the primary or of a restore, which does not override preferences (G9).
 * "zone/<id>": <cluster id> <name>.  "preference/<id>": <cluster id> <number>.  "replica/<id>": <cluster id>.  An option that has
 *   its default value has no row, and separate rows let concurrent calls set different options.
 * "write_quorum": <cluster id> <number>: G12.
 * "replace_lost_after": <cluster id> <seconds>: G6.
 * "epoch/<number, 20 digits>": a configuration as its stop sign had it, in hexadecimal; apply puts it there.
 *
 * Rows of another cluster, which a dump may have brought, mean nothing.
 */
#ifndef PAXOSKV_COMMAND_MEMBERS_H
#define PAXOSKV_COMMAND_MEMBERS_H

#include <string.h>

#include "libs/command/command.h"
#include "paxos/paxos.h"

/* The commands of physical mode's control state are puts of such keys in MEMBERS_PARTITION, which mean nothing to apply. */
#define CONTROL_KEY_PREFIX "physical/"

#define MEMBERS_PARTITION "paxoskv:cluster"
#define MEMBERS_KEY_MAX 32
#define MEMBERS_VALUE_MAX (32 + PAXOS_ADDRESS_MAX + 32 + PAXOS_REASON_MAX + 16)
/* Nodes of which something is declared, at most. */
#define DECLARED_MAX 32
#define ZONE_MAX 63
#define PREFERENCE_MAX 1000
/* How many configurations are kept for people to read. */
#define CONFIGURATIONS_KEPT 100

struct declared_node
{
	uint32_t node_id;
	bool wanted;
	char address[PAXOS_ADDRESS_MAX + 1]; /* "": as it is */
	struct paxos_id not_store;           /* zero: any will do */
	char force[PAXOS_REASON_MAX + 1];    /* G5: why it goes whatever that costs; "": it does not */
};

enum node_option
{
	NODE_OPTION_ZONE,
	NODE_OPTION_PREFERENCE,
	NODE_OPTION_REPLICA,
	NODE_OPTIONS
};

/* All zero by default.  Options can be declared before their node is added. */
struct node_options
{
	uint32_t node_id;
	int32_t preference;
	bool replica;
	char zone[ZONE_MAX + 1];
};

struct declared_set
{
	bool is_complete; /* false if the rows could not be read */
	uint32_t n;
	struct declared_node nodes[DECLARED_MAX]; /* by rising id */
	uint32_t leader;                          /* 0: nobody in particular */
	uint64_t leader_epoch;
	bool leader_is_automatic;
	uint32_t replace_lost_after_s; /* 0: never */
	uint32_t write_quorum;         /* 0: a majority */
	uint32_t n_options;
	/* Twice the limit that calls check, so that concurrent calls cannot push a member's options out. */
	struct node_options options[2 * DECLARED_MAX];
};

/* Nobody but paxoskv's own functions writes to it. */
static inline bool is_members_partition(const char *partition, uint32_t length)
{
	return length == sizeof(MEMBERS_PARTITION) - 1 && memcmp(partition, MEMBERS_PARTITION, length) == 0;
}

static inline bool is_own_key_with_prefix(const struct operation *operation, const char *prefix)
{
	return is_members_partition(operation->partition, operation->partition_length) &&
		   operation->key_length >= strlen(prefix) && memcmp(operation->key, prefix, strlen(prefix)) == 0;
}

/* "node/4" */
void declared_key(uint32_t node_id, char key[MEMBERS_KEY_MAX]);
/* "epoch/00000000000000000002" */
void configuration_key(uint64_t epoch, char key[MEMBERS_KEY_MAX]);

/* Returns the value's length. */
uint32_t declared_value(const struct paxos_id *cluster_id, const struct declared_node *node,
						char value[MEMBERS_VALUE_MAX]);

/* The other rows' values, likewise. */
uint32_t declared_setting(const struct paxos_id *cluster_id, uint32_t number, char value[MEMBERS_VALUE_MAX]);
uint32_t declared_leader(const struct paxos_id *cluster_id, uint32_t node_id, uint64_t epoch,
						 bool is_automatic, char value[MEMBERS_VALUE_MAX]);

void declared_option_key(uint32_t node_id, enum node_option option, char key[MEMBERS_KEY_MAX]);
/* Returns 0 if the option has its default value, so that its row is to be deleted. */
uint32_t declared_option(const struct paxos_id *cluster_id, const struct node_options *options,
						 enum node_option option, char value[MEMBERS_VALUE_MAX]);

/* Takes one row of the partition into the set, if it is one of that cluster and of this kind. */
void declared_take(struct declared_set *set, const struct paxos_id *cluster_id, const char *key,
				   uint32_t key_length, const char *value, uint32_t value_length);

/* NULL: nothing is declared of it. */
const struct declared_node *declared_find(const struct declared_set *set, uint32_t node_id);
/* Whether the configuration's member of that id is wanted, or a node that is none yet. */
bool declared_wanted(const struct declared_set *set, const struct paxos_config *config, uint32_t node_id);
/* Returns the defaults, with node_id 0, if the node has no options. */
const struct node_options *declared_options(const struct declared_set *set, uint32_t node_id);
/* Whether the node is wanted, and not as a replica. */
bool declared_voter(const struct declared_set *set, const struct paxos_config *config, uint32_t node_id);

/* ---------------------------------------------------------------- steps */

/* What a leader hears of the server that has a node id. */
struct plan_server
{
	uint32_t node_id;
	struct paxos_id store_id;
	bool live;        /* it answers */
	bool caught_up;   /* its log and its table are nearly the leader's */
	bool may_return;  /* G4: it may only be restarting, if it is not live or not caught up */
	bool empty;       /* J1: it calls, and belongs to no cluster yet */
	bool is_witness;  /* in physical mode: it stores only WAL */
	bool lacks_data;  /* likewise: it is not known to have the cluster's data */
	uint64_t applied; /* the last slot that it has reported as applied; 0: none */
	uint64_t features;
	char address[PAXOS_ADDRESS_MAX + 1]; /* where it says that others reach it; "": it does not say */
};

#define PLAN_SERVERS_MAX (2 * PAXOS_MAX_MEMBERS)

struct plan_view
{
	const struct paxos_config *config;
	const struct declared_set *declared;
	uint32_t leader_id; /* who plans */
	uint64_t chosen;
	uint32_t n_servers;
	struct plan_server servers[PLAN_SERVERS_MAX];
	bool patient; /* G4: something may still come that would make a better step */
	/* G10: the declarations may be older than the configuration, as just after a restart. */
	bool outdated;
	/* G6: the member that was silent for so long that an empty server may have its place; 0: none */
	uint32_t replace;
	bool needs_primary;  /* M34: in physical mode */
	uint32_t primary_id; /* M34: the holder of the term; 0: none */
	uint32_t preferred;  /* G8: the voter whose turn it is to take over; 0: none */
};

/* What keeps a node from being as it was declared. */
enum plan_wait
{
	WAIT_NOTHING,  /* it is */
	WAIT_STEP,     /* a step will do it */
	WAIT_CALL,     /* no empty server with that id calls */
	WAIT_COPY,     /* it gets the rows */
	WAIT_OTHERS,   /* G4: others are to vote first */
	WAIT_MAJORITY, /* G5: too few would be left that answer */
	WAIT_DATA,     /* G14: the voters with data would be no majority */
	WAIT_ZONES,    /* G11: alone, this change would make the cluster depend on one zone */
	WAIT_PRIMARY,  /* M34: the primary has to hand over first */
	WAIT_ROOM      /* there are as many members as there can be */
};

/* G2: the next configuration to propose; false: there is nothing to do, or not now. */
bool plan_step(const struct plan_view *view, struct paxos_config *next);

enum plan_wait plan_wait(const struct plan_view *view, uint32_t node_id);

/* G12: whether the configuration's write quorum is not yet the declared one. */
bool plan_write_quorum_is_pending(const struct paxos_config *config, const struct declared_set *declared);

/* What is heard of the member; NULL if nothing is. */
const struct plan_server *plan_server_of(const struct plan_view *view, const struct paxos_member *member);
/* Whether the member answers and is caught up. */
bool plan_is_good(const struct plan_view *view, const struct paxos_member *member);

#endif /* PAXOSKV_COMMAND_MEMBERS_H */
