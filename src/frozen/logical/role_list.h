/*
 * role_list.h - tells a session in any database whether a role is replicated.
 */
#ifndef PAXOSKV_PRIMARY_ROLE_LIST_H
#define PAXOSKV_PRIMARY_ROLE_LIST_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "frozen/logical/objects.h"

/* Called by the term keeper, to tell sessions in other databases where the list is stored. */
extern void role_list_publish(void);
/* Like object_placement(), but also in other databases.  There it raises 55000 if the list is not available. */
extern Placement role_placement(Oid role);

/* See Replicator.find_local_roles. */
extern List *relay_roles_find_local(void);

#endif /* PAXOSKV_PRIMARY_ROLE_LIST_H */
