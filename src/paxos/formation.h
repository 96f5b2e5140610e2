/*
 * formation.h - PROTOCOL F: how a cluster comes into being, and the bytes of a configuration.
 *
 * Pure, like the core.  A node that holds no activated configuration runs a struct formation; once
 * formation_activated() gives a configuration, the host makes the core with it (paxos_create()).  What a
 * node must not forget lies in one blob that the host keeps in the log's metadata (plog_set_config()), both
 * copies durable before anything that vouches for it is sent.  An activated node keeps its struct formation,
 * to hand acknowledgements to members that missed them (F3).
 *
 * How it goes: all say HELLO to all.  The lowest id, once it has heard every peer with its own list and none
 * activated, writes down the PROPOSAL with its own acknowledgement and sends it; each writes down its own and
 * sends ACKs, with all it holds, to all.  Who holds all is activated and answers whoever is not with ACTIVE.
 *
 * How a host drives it: formation_tick() now and then (formation_next_deadline()), formation_recv(); after
 * either, if formation_dirty(): formation_blob(), write it, formation_durable(), with no other call in
 * between; then formation_next_message() until it is false, and formation_activated().
 *
 * Bytes of a configuration, all integers little-endian:
 *	 1	version (1)		 8	epoch	 16	 cluster id		4  request ids kept	   1  number of members, each:
 *		 4	node id		 1	flags (1: learner)	   16  store id	   8  features	   1  length of the address
 *		 address
 *   version 2 only: 8  base slot, not 0   16   base hash
 *   version 3, of every epoch but the first: flag 2 is one that leaves (C10); at the end 8 base slot   16 base hash
 *     8 start   4 first leader   1  flags (1: the members are the same as before, 2: and as in epoch 1)
 *     1 length of the reason, and its bytes
 *   version 4, only while a write quorum is set (G12): as version 3, followed by 1 write quorum
 *
 * Bytes of the blob:
 *   1  version (1)     2  length of the configuration, 0: nothing acknowledged     the configuration
 *   1  number of acknowledgements of it, each: 4 node id, 16 store id
 * The members acknowledged the configuration in the blob and no other, so its hash is not written again.
 *   version 2: a configuration that came behind a stop sign (C4), which nobody has to acknowledge; the last byte is 1 where
 *     this node has left the cluster and nobody needs its log any more (C10), else 0
 */
#ifndef PAXOSKV_PAXOS_FORMATION_H
#define PAXOSKV_PAXOS_FORMATION_H

#include "paxos/paxos.h"

/* O2: what a new cluster begins with. */
#define FORMATION_REQUEST_IDS_KEPT 100000

/* F5: the highest revision that rows may have which are loaded before there is a cluster. */
#define PAXOS_BASE_SLOT_MAX (UINT64_C(1) << 62)

/* One entry of paxoskv.peers: the first configuration only (F4). */
struct formation_peer
{
	uint32_t node_id;
	char address[PAXOS_ADDRESS_MAX + 1];
};

struct formation_options
{
	uint32_t node_id;
	struct paxos_id store_id;
	struct paxos_id new_cluster_id; /* random; used if this node proposes (F2) */
	char cluster_name[64];
	uint64_t features;
	uint32_t n_peers; /* this node among them, by rising node id; 0: paxoskv.peers is not set */
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	uint32_t retry_ms;
	bool joins; /* J1: where there is a cluster already, it wants to become a member */
};

enum formation_message_type
{
	FORMATION_HELLO = 1, /* who I am, and my list; asks for what the receiver has */
	FORMATION_PROPOSAL,  /* F2: lowest id to all: the configuration */
	FORMATION_ACK,    /* F3: "these acknowledged the proposal with this hash", durable; passed on by anyone */
	FORMATION_ACTIVE, /* the configuration, and every member's acknowledgement */
	FORMATION_CONFIG  /* J1: the configuration of a later epoch, which nobody has to acknowledge */
};

struct formation_ack
{
	uint32_t node_id;
	struct paxos_id store_id;
	struct paxos_id proposal_hash;
};

struct formation_message
{
	enum formation_message_type type;
	uint32_t from;
	uint32_t to;
	struct paxos_id store_id; /* sender's */
	bool activated;           /* sender's state */
	uint64_t features;        /* HELLO: X7, what the sender can do */
	bool not_ready;           /* HELLO: F5, its table can't be told yet */
	struct paxos_base base;   /* HELLO: F5, what it would begin with */
	uint32_t n_peers;         /* HELLO */
	struct formation_peer peers[PAXOS_MAX_MEMBERS];
	struct paxos_config proposal; /* PROPOSAL, ACTIVE, CONFIG */
	uint32_t n_acks;              /* PROPOSAL, ACK, ACTIVE */
	struct formation_ack acks[PAXOS_MAX_MEMBERS];
};

enum formation_state
{
	FORMATION_WAITING,  /* not every member is heard, or lists differ */
	FORMATION_PROPOSED, /* acknowledged a proposal, acknowledgements missing */
	FORMATION_ACTIVATED,
	FORMATION_OUTSIDER /* F1: the cluster formed with another store id under this node id */
};

/* C4: the blob for a configuration that this node enters.  Returns its length. */
uint32_t config_blob(const struct paxos_config *config, bool released, uint8_t *blob, uint32_t capacity);

/* What one member is to this one, for status and messages. */
enum formation_trouble
{
	FORMATION_FINE = 0,
	FORMATION_NOT_HEARD,    /* not lately */
	FORMATION_LISTS_DIFFER, /* F4: peers[].their_peers is its list */
	FORMATION_OTHER_STORE,  /* F1: it has, or says that this node has, another store than was proposed */
	FORMATION_ACKNOWLEDGED_ANOTHER, /* F3: another proposal than this node's */
	FORMATION_OTHER_CLUSTER,        /* activated in a cluster that has no member of this node's id */
	FORMATION_NOT_READY,            /* F5: its database can't be read yet */
	FORMATION_BASES_DIFFER          /* F5: peers[].base is what its table holds */
};

struct formation
{
	struct formation_options options; /* peers: once there is a proposal, its members (F4) */
	enum formation_state state;
	/* durable once formation_durable() has said so */
	bool have_proposal;
	struct paxos_config proposal;
	uint32_t n_acks;
	struct formation_ack acks[PAXOS_MAX_MEMBERS];
	struct paxos_id proposal_hash;
	bool dirty; /* the blob must be written before anything more is sent */
	/* volatile, by index in options.peers */
	uint64_t now_ms;
	struct
	{
		bool heard;
		bool activated;
		uint64_t heard_ms;
		struct paxos_id store_id;
		uint64_t features;
		bool not_ready;
		struct paxos_base base;
		enum formation_trouble trouble;
		uint32_t n_their_peers; /* LISTS_DIFFER: theirs */
		struct formation_peer their_peers[PAXOS_MAX_MEMBERS];
		uint64_t next_send_ms;
		bool owe_reply;
	} peers[PAXOS_MAX_MEMBERS];
	bool have_found; /* J1 */
	struct paxos_config found;
	bool base_known; /* F5; true until the host says otherwise */
	struct paxos_base base;
	uint64_t base_slot_min; /* F5, set by the host: a proposal's base has at least this slot */
	bool first_command;     /* F4: a cluster of one forms at its first command */
	bool released;          /* C10: it has left the cluster, as the blob found at the start says */
	bool peers_mismatch;    /* paxoskv.peers names others than the configuration found at the start */
};

/* A configuration's bytes: the fixed part, that of each member, all at most. */
#define CONFIG_FIXED_BYTES (1 + 8 + 16 + 4 + 1)
#define CONFIG_MEMBER_BYTES (4 + 1 + 16 + 8 + 1)
#define CONFIG_BASE_BYTES (8 + 16)
#define CONFIG_CHANGE_BYTES (CONFIG_BASE_BYTES + 8 + 4 + 1 + 1)
#define CONFIG_BYTES_MAX                                                                                     \
	(CONFIG_FIXED_BYTES + PAXOS_MAX_MEMBERS * (CONFIG_MEMBER_BYTES + PAXOS_ADDRESS_MAX) +                    \
	 CONFIG_CHANGE_BYTES + PAXOS_REASON_MAX + 1)

/* The blob's bytes at most; PLOG_CONFIG_MAX bounds them. */
#define FORMATION_BLOB_MAX 3584

/*
 * Begins, from the blob found in the metadata (length 0: none).  False: the blob is of an unknown version
 * or does not decode; or, without a blob, the peers are given without this node or out of order.  A blob
 * that does not name this node's id and store id makes it an outsider (F1: its node_id was changed, or the
 * directory is a copy).
 */
bool formation_init(struct formation *f, const struct formation_options *options, const uint8_t *blob,
					uint32_t blob_length, uint64_t now_ms);

/* Encodes what must be durable.  Returns its length. */
uint32_t formation_blob(const struct formation *f, uint8_t blob[FORMATION_BLOB_MAX]);

/* Whether the blob changed; formation_durable() after it was written.  Nothing is sent before that. */
bool formation_dirty(const struct formation *f);
void formation_durable(struct formation *f);

void formation_tick(struct formation *f, uint64_t now_ms);

/* When formation_tick() must be called again at the latest; UINT64_MAX: not before a message comes. */
uint64_t formation_next_deadline(const struct formation *f);

/*
 * F5: what this node's table holds now, or NULL while that can't be told; then it proposes nothing and acknowledges
 * nothing.  Until the first call it is an empty table.
 */
void formation_set_base(struct formation *f, const struct paxos_base *base);

/* F4: a command came.  Where there are no other peers the cluster is formed, once durable; else no effect. */
void formation_first_command(struct formation *f);

/*
 * False: malformed or impossible, the peer should be disconnected.  Also answers members after activation
 * (F3).  Who is no peer is passed over.
 */
bool formation_recv(struct formation *f, const struct formation_message *message);

/* What is to be sent now, one at a time; false: nothing. */
bool formation_next_message(struct formation *f, struct formation_message *message);

/* The configuration, once it is activated and durable; else NULL. */
const struct paxos_config *formation_activated(const struct formation *f);

/* C4: this node is in that configuration now. */
void formation_enter(struct formation *f, const struct paxos_config *config);

/*
 * J1: a node that joins asks whomever it reaches, again and again; who belongs to a cluster answers with its configuration,
 * a node that is no member too.  Once that lists this node as a learner, it is activated.  False: there is no answer.
 */
void formation_ask(const struct formation *f, uint32_t to, struct formation_message *message);
bool formation_answer(const struct formation *f, const struct formation_message *question,
					  struct formation_message *answer);

/* J1: the latest configuration heard of a cluster that this node wants to join; NULL: none was. */
const struct paxos_config *formation_found(const struct formation *f);

/* Whether it is a cluster of one, formed or to be.  A node that leaves such a cluster is none. */
bool formation_alone(const struct formation *f);

/*
 * F4: paxoskv.peers as given to formation_init() names other node ids than the configuration that this node
 * had already activated or acknowledged, a cluster of one for example.  The configuration stays.
 */
bool formation_peers_mismatch(const struct formation *f);

/*
 * F4: the cluster can't form as things are, since a member lost its store or two acknowledged different
 * proposals; every member answers and none has activated, so wiping all of them loses nothing.
 */
bool formation_wiping_helps(const struct formation *f);

bool base_valid(const struct paxos_base *base);
bool base_same(const struct paxos_base *a, const struct paxos_base *b);
/* F5: whether a table with these rows may begin a cluster that has agreed on that base. */
bool base_fits(const struct paxos_base *rows, const struct paxos_base *agreed);

/* Whether it can be one: members by rising id, ids and store ids set, addresses terminated. */
bool config_valid(const struct paxos_config *config);

/* C16: whether the epoch began with a jump. */
static inline bool config_has_jumped(const struct paxos_config *config)
{
	return config->start != 0 && config->start == config->base.slot;
}

/* C15: whether the jump is that of a forced new cluster, whose node provides the state that it had.  Unlike a restore, that changes the members. */
static inline bool config_keeps_state(const struct paxos_config *config)
{
	return config_has_jumped(config) && !config->same_members;
}

/*
 * C15: the slot of such a jump is that of its stop sign modulo this number.  No log keeps the stop sign, so nothing else could tell the tables
 * that the node had from an older copy of them.
 */
#define FORCED_JUMP_MODULUS (UINT64_C(1) << 24)

/* Whether tables at that slot hold the state that the jump keeps.  They may or may not have applied its stop sign. */
static inline bool config_keeps_state_at(const struct paxos_config *config, uint64_t applied)
{
	return config_keeps_state(config) && applied < config->start &&
		   (config->start - applied) % FORCED_JUMP_MODULUS <= 1;
}

/* C16: the member that is to provide, or has provided, the state after the last jump; 0 if there is no such member. */
uint32_t config_restorer(const struct paxos_config *config);

/* The place of a node id among its members, or -1. */
int config_find(const struct paxos_config *config, uint32_t node_id);
/* Whether that node is among its members, and not one that leaves. */
bool config_keeps(const struct paxos_config *config, uint32_t node_id);

/*
 * A later configuration as one of epoch 1, for a table that begins so late that nobody knows the first one any more: what it
 * asks of that is the same in all (command/session.h).
 */
struct paxos_config config_as_first(const struct paxos_config *config);

/* Whether both have the same members, each with the same part in it and at the same address. */
bool config_same_members(const struct paxos_config *a, const struct paxos_config *b);

/* F3: what acknowledgements name.  128 bits over config_encode()'s bytes; not cryptographic. */
struct paxos_id config_hash(const struct paxos_config *config);

/* Bytes of a configuration (also a stop sign's body).  Returns its length; 0: buffer too small. */
uint32_t config_encode(const struct paxos_config *config, uint8_t *bytes, uint32_t capacity);
/* False: another version, lengths that don't agree, or not config_valid(). */
bool config_decode(struct paxos_config *config, const uint8_t *bytes, uint32_t length);

#endif /* PAXOSKV_PAXOS_FORMATION_H */
