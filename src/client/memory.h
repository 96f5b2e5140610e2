/*
 * memory.h - what a backend looks up of request ids and numbers.
 */
#ifndef PAXOSKV_CLIENT_MEMORY_H
#define PAXOSKV_CLIENT_MEMORY_H

#include "postgres.h"

#include "command/outcome.h"
#include "client/client.h"

/*
 * O3: what is remembered of an id here (details palloc'd, the id itself not filled in), and the slot applied by then: the
 * stamp of a command that is made after it.  False: nothing is remembered.
 */
extern bool client_look_up_request(const char *request_id, uint32 length, struct remembered *remembered,
								   uint64 *applied);

/* The node whose session that is; 0 unless the session is open. */
extern uint32 client_node_of_session(uint64 session);

/* The revision of a key in the active snapshot; 0: it is not there. */
extern uint64 client_revision_of_key(const char *partition, uint32 partition_length, const char *key,
									 uint32 key_length);

#endif /* PAXOSKV_CLIENT_MEMORY_H */
