/*
 * control.h - the bodies of the entries by which consensus speaks of itself.  What commands are made of is none of its
 * business (command/command.h).
 *
 * All integers are little-endian.
 *
 * ENTRY_OPEN_SESSION: 4 node id, 16 store id, 8 run, 8 nonce (X1)
 * ENTRY_STOP_SIGN:     an encoded configuration (formation.h), the next one (C2)
 * ENTRY_FENCE:		   8 session, 8 number, 1 length of a request id, its bytes (O4): a number or an id
 * ENTRY_NOOP:		   nothing
 */
#ifndef PAXOSKV_PAXOS_CONTROL_H
#define PAXOSKV_PAXOS_CONTROL_H

#include "paxos/entry.h"

/*
 * O4: more commands of one session are never numbered and not resolved.  Decides what a fence changes, on every node
 * alike: it never changes.
 *
 * So a number n that was handed out before a fence was proposed is at most the session's last number, as of the
 * fence's slot, and that many: when n was handed out, fewer numbers below it were not resolved; resolved ones were
 * chosen by then, and what is chosen before an entry is proposed lies in a lower slot than that entry.
 */
#define SESSION_UNRESOLVED_MAX 16386

struct open_session
{
	uint32_t node_id;
	struct paxos_id store_id;
	uint64_t run;
	uint64_t nonce;
};

#define OPEN_SESSION_ENTRY_BYTES (ENTRY_HEADER_BYTES + 36)
void open_session_encode(uint8_t *bytes, const struct open_session *open, int64_t origin_time_us);
enum decode_result open_session_decode(const struct paxos_entry *entry, struct open_session *open);

/* O4: gives up a number of a session, or, where the session is 0, a request id. */
struct fence
{
	uint64_t session;
	uint64_t number;
	const char *request_id; /* not terminated; the caller's or the entry's bytes */
	uint32_t request_id_length;
};

/* Bytes that a fence needs, header included. */
size_t fence_size(uint32_t request_id_length);
/* Session and number of the header are left 0; entry_set_number() fills them in. */
void fence_encode(uint8_t *bytes, uint32_t node_id, int64_t origin_time_us, const struct fence *fence);
enum decode_result fence_decode(const struct paxos_entry *entry, struct fence *fence);

/* C2: what ends an epoch.  Bytes that it needs at most; it returns how many it has. */
#define STOP_SIGN_BYTES_MAX (ENTRY_HEADER_BYTES + 3584)
uint32_t stop_sign_encode(uint8_t bytes[STOP_SIGN_BYTES_MAX], uint32_t node_id,
						  const struct paxos_config *next);
enum decode_result stop_sign_decode(const struct paxos_entry *entry, struct paxos_config *next);

/* A no-op of a new leader (P3): a header alone. */
void noop_encode(uint8_t *bytes, uint32_t node_id);

/* T4: checks an entry that is no command, whose header is checked; *what says in words what is wrong or unknown. */
enum decode_result control_check(const struct paxos_entry *entry, const struct entry_header *header,
								 const char **what);

#endif /* PAXOSKV_PAXOS_CONTROL_H */
