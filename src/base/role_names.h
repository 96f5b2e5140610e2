/*
 * role_names.h - the roles that both the server and paxosctl know by name.
 */
#ifndef PAXOSKV_BASE_ROLE_NAMES_H
#define PAXOSKV_BASE_ROLE_NAMES_H

/* The superuser of a join file. */
#define DBA_ROLE "paxoskv_dba"

/* M23: the primary overwrites this name in place with that of the client's role, so it is as long as a name can be. */
#define RELAY_ROLE "paxoskv_relay_carries_the_sessions_of_other_roles_between_nodes"

#endif /* PAXOSKV_BASE_ROLE_NAMES_H */
