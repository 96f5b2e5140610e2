/*
 * outcome.h - O1 to O5: what is remembered of request ids and given-up numbers, and what follows from it.
 *
 * Pure: who applies entries (the apply worker, the simulator) keeps the memory, part of the replicated state, and asks
 * here.  All nodes fold the same entries over the same memory, so their verdicts are the same.
 *
 * A numbered command that is next in its session (X5) comes here:
 *	 its number is void -> consumed, no effect
 *	 it has a request id -> request_judge()
 *	 else, and on REQUEST_EXECUTE, it is executed; with a request id its result is remembered
 * A command whose id keeps it from effect makes its number void, but for a repeated one (O4).
 */
#ifndef PAXOSKV_COMMAND_OUTCOME_H
#define PAXOSKV_COMMAND_OUTCOME_H

#include "libs/command/evaluate.h"
#include "base/state_hash.h"

/* All details of a command, at most; beyond that they are not handed over. */
#define RESULT_DETAILS_MAX (64u << 20)
/* Details of a result (what the command's gets read) up to this size are remembered with it. */
#define REMEMBERED_DETAILS_MAX 8192
/* O4: closed sessions that are kept, with their void numbers. */
#define CLOSED_SESSIONS_KEPT 10000
/* V6: no command has this number.  If it is void, the session's void numbers below the lowest other one were forgotten. */
#define VOID_NUMBERS_FORGOTTEN 0

enum remembered_kind
{
	REMEMBERED_COMMAND = 1,
	REMEMBERED_GIVEN_UP = 2,        /* a fence: not applied */
	REMEMBERED_GIVEN_UP_UNKNOWN = 3 /* a fence, but ids had been dropped before it: unknown (O5) */
		,
	REMEMBERED_ENCODED =
		4 /* only as stored by a shard: the details are remembered_encode() of the real one (N13) */
};

/* O5: the answers of paxos_outcome(). */
typedef enum ClientOutcome
{
	CLIENT_APPLIED,
	CLIENT_NOT_APPLIED, /* and never will be */
	CLIENT_UNKNOWN
} ClientOutcome;

/* O2: one id.  All of it is replicated. */
struct remembered
{
	const char *request_id;
	uint32_t request_id_length;
	enum remembered_kind kind;
	uint64_t slot;            /* orders the IDs for expiry; in a shard, it is a revision */
	struct state_hash digest; /* command_digest(); of a fence all zero */
	/* the result of a command */
	bool succeeded;
	bool details_lost; /* too large to be remembered */
	uint64_t rows_removed;
	const char *details;
	uint32_t details_length;
	/* N13: the revision that the command returned, and its smallest key, with which the ID moves */
	uint64_t revision;
	const char *partition;
	const char *key;
	uint32_t partition_length; /* 0: it has no such key */
	uint32_t key_length;
};

/* Everything but the ID and the slot, as a shard stores it and as it is sent with a move. */
size_t remembered_size(const struct remembered *remembered);
void remembered_encode(uint8_t *bytes, const struct remembered *remembered);
/* The result points into the bytes.  Returns false if they are malformed. */
bool remembered_decode(const char *bytes, uint32_t length, struct remembered *remembered);
/* Must be called on what was read from the table.  Fills in the last fields, and decodes a REMEMBERED_ENCODED. */
void remembered_unpack(struct remembered *remembered);

enum request_verdict
{
	REQUEST_EXECUTE,  /* new: execute and remember it */
	REQUEST_REPEATED, /* O2: no effect, the first result is its result */
	REQUEST_CONFLICT, /* O1: remembered with another command */
	REQUEST_GIVEN_UP, /* O4: fenced */
	REQUEST_TOO_OLD   /* O3: looked up before the newest id that was dropped */
};

/*
 * Judges a command with a request id.  remembered: what is remembered of the id, NULL: nothing.  stamp: of the
 * command's header.  newest_dropped: slot of the newest id that was dropped, 0: none was.
 */
enum request_verdict request_judge(const struct remembered *remembered, struct state_hash digest,
								   uint64_t stamp, uint64_t newest_dropped);

/* O4: whether a command with that verdict leaves its number void. */
bool request_voids_number(enum request_verdict verdict);

/* What a command does: its operations, whoever sent it and whenever.  The entry must be a command. */
struct state_hash command_digest(const struct paxos_entry *entry);

/* What a fence on an id leaves behind, if nothing is remembered of that id. */
enum remembered_kind fence_kind(uint64_t newest_dropped);

/* O1: "s<session>-<number>", both from 1 and written as that function writes them. */
#define COMMAND_NAME_MAX 43
void command_name(uint64_t session, uint64_t number, char name[COMMAND_NAME_MAX]);
bool parse_command_name(const char *name, uint32_t length, uint64_t *session, uint64_t *number);

/*
 * Every shard counts its own sessions, so in a shard the names that clients see have a tag in the session's upper bits.  They keep
 * their form, and a node that knows no tags takes such a session for one of the distant future, whose outcomes are unknown.
 */
#define SESSION_TAG_SHIFT 44
#define SESSION_TAG_MASK (UINT64_MAX << SESSION_TAG_SHIFT)
/* Returns those bits for the shard of that name.  They are never all zero. */
uint64_t session_tag_of_shard(const char *shard);

/* Parts of the state hash. */
struct state_hash remembered_hash(const struct remembered *remembered);
struct state_hash void_number_hash(uint64_t session, uint64_t number);
struct state_hash closed_session_hash(uint64_t session, uint32_t node_id, uint64_t last_number);

#endif /* PAXOSKV_COMMAND_OUTCOME_H */
