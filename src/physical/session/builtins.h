/*
 * builtins.h - what a built-in function means for a session that is relayed or moves.
 */
#ifndef PAXOSKV_PRIMARY_SESSION_BUILTINS_H
#define PAXOSKV_PRIMARY_SESSION_BUILTINS_H

#include "postgres.h"

#include "fmgr.h"

#define BUILTIN_HAS_EFFECT 1     /* it must not be repeated after a failover (M42) */
#define BUILTIN_HAS_STATE 2      /* it pins the session (M39) */
#define BUILTIN_ACTS_ON_SERVER 4 /* its caller means the server that it has connected to (U21) */

/* Returns a set of those, which is empty if the function is not built in.  Needs a transaction. */
extern int builtin_traits(Oid function);
/* Makes all calls of the function with that name in C go to the replacement.  Returns the original. */
extern PGFunction builtin_replace(const char *name, PGFunction replacement);

#endif /* PAXOSKV_PRIMARY_SESSION_BUILTINS_H */
