/*
 * probe.h - a look at the server that is about to be declared a node (PROTOCOL J1).
 */
#ifndef PAXOSKV_CLIENT_PROBE_H
#define PAXOSKV_CLIENT_PROBE_H

#include "postgres.h"

#include "libs/command/members.h"

/*
 * 55000 if the server at the node's address belongs to another cluster; a notice if its settings keep it from joining.  Where
 * none answers soon, nothing is said: it may be set up later.
 */
extern void client_probe_server(const struct declared_node *node);

/*
 * Warns unless that member answers at its address.  A server joins by calling the cluster, so it becomes a member even if its
 * address is wrong.
 */
extern void client_probe_member(const struct declared_node *node);

#endif /* PAXOSKV_CLIENT_PROBE_H */
