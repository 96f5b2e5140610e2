/*
 * entry.h - the bytes of an entry's header, the same in the log, between nodes and in memory.
 *
 * All integers are little-endian.  An entry is encoded once by the node that makes it and never again (T4).
 *
 *	 offset  size
 *		  0     1  version (1)
 *		  1     1  kind
 *		  2     2  feature bits a reader must know; an unknown one stops apply (T4)
 *		  4     4  length of the body
 *		  8     8  session: slot of its OpenSession; 0 for no-op, OpenSession, stop sign
 *		 16     8  number in its session, from 1; 0 likewise
 *		 24     8  stamp: applied slot when its request id was looked up (O3) or its privileges were checked (V3); else 0
 *		 32     8  origin's clock, microseconds since 1970-01-01 UTC (written_at)
 *		 40     4  origin's node id
 *		 44     4  the role that submitted a command, as entry_role_tag(); 0 unless the cluster has an archive or a policy (Z6)
 *		 48        body, by kind (control.h, command/command.h)
 */
#ifndef PAXOSKV_PAXOS_ENTRY_H
#define PAXOSKV_PAXOS_ENTRY_H

#include "paxos/paxos.h"

#define ENTRY_VERSION 1
#define ENTRY_HEADER_BYTES 48

/* Feature bits: an entry has those that its reader must know. */
#define ENTRY_FEATURE_TABLES 4u    /* rows and definitions of replicated tables (command/command.h) */
#define ENTRY_FEATURE_TABLES_2 16u /* with the bit above: table format 2 */
#define ENTRY_FEATURE_STEPS 32u    /* a transaction of the primary (command/steps.h) */
#define ENTRY_FEATURE_SHARDS 64u   /* operations of shards (command/shards.h) */
#define ENTRY_FEATURE_SHARING 128u /* its reads pass the intents that only read their keys (N4) */
/* It raises the cluster's version.  Only releases up to 0.7.0 set this. */
#define ENTRY_FEATURE_VERSION 256u
#define ENTRY_FEATURES_KNOWN                                                                                 \
	(ENTRY_FEATURE_TABLES | ENTRY_FEATURE_TABLES_2 | ENTRY_FEATURE_STEPS | ENTRY_FEATURE_SHARDS |            \
	 ENTRY_FEATURE_SHARING | ENTRY_FEATURE_VERSION)

enum entry_kind
{
	ENTRY_NOOP = 1,
	ENTRY_COMMAND = 2,
	ENTRY_OPEN_SESSION = 3,
	ENTRY_STOP_SIGN = 4, /* C1 */
	ENTRY_FENCE = 5      /* O4; numbered in its origin's session, as a command is */
};

struct entry_header
{
	uint8_t version;
	uint8_t kind;
	uint16_t features;
	uint32_t body_length;
	uint64_t session;
	uint64_t number;
	uint64_t stamp;
	int64_t origin_time_us;
	uint32_t node_id;
	uint32_t role_tag;
};

/* Writes the header into the first ENTRY_HEADER_BYTES of bytes. */
void entry_encode_header(uint8_t *bytes, const struct entry_header *header);

/*
 * Reads it.  False where the bytes can't be an entry: too short, or lengths that don't agree.  An unknown
 * version, kind or feature is not an error here: consensus carries it, apply stops at it (T4).
 */
bool entry_decode_header(const struct paxos_entry *entry, struct entry_header *header);

enum decode_result
{
	DECODE_OK = 0,
	DECODE_END,       /* no more operations */
	DECODE_MALFORMED, /* lengths that can't be */
	DECODE_UNKNOWN    /* a version, kind, feature or precondition this code does not know */
};

/* What is wrong or unknown, in words, and the verdict. */
static inline enum decode_result decode_malformed(const char **what, const char *words)
{
	*what = words;
	return DECODE_MALFORMED;
}

static inline enum decode_result decode_unknown(const char **what, const char *words)
{
	*what = words;
	return DECODE_UNKNOWN;
}

/* T4: header, version and features, which are the same for every kind of entry.  *what is "" where nothing is wrong. */
enum decode_result entry_check_header(const struct paxos_entry *entry, struct entry_header *header,
									  const char **what);

/* X2: whether entries of that kind have a number in a session. */
static inline bool entry_is_numbered(uint8_t kind)
{
	return kind == ENTRY_COMMAND || kind == ENTRY_FENCE;
}

/* X2: what numbering changes in the header. */
void entry_set_number(uint8_t *bytes, uint64_t session, uint64_t number);

/* Returns a nonzero 32-bit hash of a role's name.  It only identifies the author of a command; apply never depends on it. */
uint32_t entry_role_tag(const char *name);
void entry_set_role_tag(uint8_t *bytes, uint32_t tag);

#endif /* PAXOSKV_PAXOS_ENTRY_H */
