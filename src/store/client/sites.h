/*
 * sites.h - a backend sets a node's options or the write quorum, and waits until the cluster has followed (G8 to G12).
 */
#ifndef PAXOSKV_CLIENT_SITES_H
#define PAXOSKV_CLIENT_SITES_H

#include "postgres.h"

#include "store/client/members.h"

typedef struct NodeAlteration
{
	struct node_options options;
	bool sets[NODE_OPTIONS];
} NodeAlteration;

/* Both return the epoch in which the change is complete.  A cancel ends only the wait. */
extern uint64 client_alter_node(const NodeAlteration *alteration, const char *request_id,
								uint32 request_id_length);
/* A size of 0 stands for a majority. */
extern uint64 client_set_write_quorum(uint32 size, const char *request_id, uint32 request_id_length);

/* G11: emits a WARNING for each zone that the cluster will depend on once all declarations are carried out. */
extern void client_warn_about_zones(void);

#endif /* PAXOSKV_CLIENT_SITES_H */
