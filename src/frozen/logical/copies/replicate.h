/*
 * replicate.h - puts a schema under primary mode, and takes it out again.  Both take effect when the transaction commits.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_REPLICATE_H
#define PAXOSKV_PRIMARY_COPIES_REPLICATE_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* "names" has C strings.  Unless "adopts" is set, they must be empty.  Returns the term. */
extern uint64 replicate_schemas(const List *names, bool adopts);
/* Returns the ErrorData of everything in these schemas that replicate_schemas() would refuse.  Changes nothing. */
extern List *replicate_find_obstacles(const List *names);
/* NULL stops all schemas.  Returns the term. */
extern uint64 replicate_stop(const char *schema);

#endif /* PAXOSKV_PRIMARY_COPIES_REPLICATE_H */
