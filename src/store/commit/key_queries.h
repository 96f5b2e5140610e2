/*
 * key_queries.h - SERIALIZABLE isolation for plain queries on keys (W25).
 */
#ifndef PAXOSKV_STORE_COMMIT_KEY_QUERIES_H
#define PAXOSKV_STORE_COMMIT_KEY_QUERIES_H

#include "postgres.h"

/* For a transaction that commits through the log: raises 40001, or adds what its command has to check to the deferred writes. */
extern void key_queries_check_command(bool has_queried);
/* For a transaction that has queried keys, and commits without a command.  Raises 40001. */
extern void key_queries_check_local(void);

#endif /* PAXOSKV_STORE_COMMIT_KEY_QUERIES_H */
