/*
 * route.h - the way to a node: what its addresses lead to, and which of that is tried next.
 *
 * Every connection that this node begins goes by it.  A node can have two names: the hint, which this node's
 * administrator gave, and the configured one.  Attempts come in rounds: each socket address of both is tried once, the
 * hint's first, or those of the name that worked last; of these the one that led to the node.  A name is asked for again
 * about once a second while rounds go on; what it led to before is good enough while the resolver is silent or fails.
 */
#ifndef PAXOSKV_TRANSPORT_ROUTE_H
#define PAXOSKV_TRANSPORT_ROUTE_H

#include "libs/transport/address.h"
#include "libs/transport/resolver.h"

struct transport;

enum route_step
{
	ROUTE_WAIT, /* for the resolver: until route_deadline(), or its answer */
	ROUTE_TRY,  /* the address given */
	ROUTE_END   /* all were tried in this round, or none is known */
};

enum route_source
{
	ROUTE_HINT,
	ROUTE_CONFIGURED,
	ROUTE_SOURCES
};

struct route_name
{
	char address[PAXOS_ADDRESS_MAX + 1]; /* "host:port"; empty: none */
	struct address_list list;

	/* the resolver */
	bool asked;
	uint64_t token;
	uint64_t asked_ms; /* last; 0: never */
};

struct route
{
	struct route_name names[ROUTE_SOURCES];
	uint32_t first;              /* of the names, in each round */
	bool under_way;              /* a round is */
	uint32_t turn;               /* names that are through in this round */
	uint32_t next;               /* of the present name's list */
	struct socket_address tried; /* last */
	struct socket_address good;  /* led to the node last; length 0: none yet */
};

/* Sets one of its names; "" takes it away.  The same again changes nothing. */
void route_set(struct route *r, enum route_source source, const char *address);

/* The name that is tried first; "" where there is none. */
const char *route_address(const struct route *r);

/* Takes over what another one knows, but for its questions and its round. */
void route_copy(struct route *r, const struct route *from);

/* Whether any name has led to an address yet. */
bool route_is_known(const struct route *r);

/* The next step of the round; begins one where none is under way.  *to: into the route, valid until its next step. */
enum route_step route_next(struct transport *t, struct route *r, const struct socket_address **to);

/* No other address of the present name is to be tried in this round: they all lead to the node that has answered. */
void route_stop(struct route *r);

/* The address tried last led to the node. */
void route_worked(struct route *r);

/*
 * Takes the resolver's answer, if it is to one of its names.  Where that failed: a code for gai_strerror(), and *address is
 * the name; else 0.
 */
int route_answer(struct route *r, const struct resolver_answer *answer, const char **address);

/* Until when ROUTE_WAIT waits at most; UINT64_MAX: for the answer. */
uint64_t route_deadline(const struct route *r);

/* The name for which the resolver has been silent so long that it is worth a word; NULL: none. */
const char *route_silent(const struct route *r, uint64_t now_ms);

#endif /* PAXOSKV_TRANSPORT_ROUTE_H */
