/*
 * login_guard.h - what the extension and its login guard, a library of its own, know about each other.
 */
#ifndef PAXOSKV_PLUGIN_LOGIN_GUARD_H
#define PAXOSKV_PLUGIN_LOGIN_GUARD_H

#include "postgres.h"

/* The name of the library, and of a rendezvous variable that points to a GuardedNode if paxoskv is preloaded. */
#define LOGIN_GUARD "paxoskv_login_guard"

/* A package upgrade replaces the guard under a running server, so this must stay compatible between versions. */
typedef struct GuardedNode
{
	bool (*replicates_this_database)(void);
} GuardedNode;

#endif /* PAXOSKV_PLUGIN_LOGIN_GUARD_H */
