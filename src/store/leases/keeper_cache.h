/*
 * keeper_cache.h - all leases, as the lease keeper knows them.
 */
#ifndef PAXOSKV_LEASES_KEEPER_CACHE_H
#define PAXOSKV_LEASES_KEEPER_CACHE_H

#include "postgres.h"

#include "utils/hsearch.h"

#include "libs/command/leases.h"
#include "store/shared/watch.h"

typedef struct KnownLease
{
	char name[LEASE_NAME_LENGTH + 1];
	uint64 revision;
	uint64 ttl_ms;
	uint32 node_id;
	uint32 reading; /* of the table, in which it was there last */
	struct lease_life life;
} KnownLease;

/* When a node last said that its connections are alive. */
typedef struct KnownNode
{
	uint32 node_id;
	uint64 revision;
	uint64 clock_ms; /* its own */
} KnownNode;

typedef struct KnownLeases
{
	HTAB *leases;
	HTAB *nodes;
	bool may_have_own; /* a lease of this node's connections has come since the keeper found none */
	struct lease_tick tick;
	WatchCursor cursor;
	uint64 seen;     /* they are as of that revision; 0: not known */
	uint32 reading;  /* how often the table was read */
	uint64 read_ms;  /* when it was (clock_ms()) */
	uint64 pause_ms; /* so long it is not read again where there is no ring */
} KnownLeases;

extern void known_create(KnownLeases *known);
/* Brings them up to date, or nearly so; in a transaction. */
extern void known_follow(KnownLeases *known);
/* Next time they are up to date: this node has changed them. */
extern void known_distrust(KnownLeases *known);
/* All zero where it has never said so. */
extern KnownNode known_node(const KnownLeases *known, uint32 node_id);

#endif /* PAXOSKV_LEASES_KEEPER_CACHE_H */
