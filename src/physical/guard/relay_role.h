/*
 * relay_role.h - the role under which a secondary connects to the primary to relay a session (M23).
 *
 * The role exists only so that such a connection can pass the primary's pg_hba.conf.  It cannot log in, and its password is
 * public and grants nothing: the nodes authenticate each other afterwards (relay/proof.c).
 */
#ifndef PAXOSKV_PRIMARY_RELAY_ROLE_H
#define PAXOSKV_PRIMARY_RELAY_ROLE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/role_names.h"

#define RELAY_PASSWORD "not a secret"
#define RELAY_SALT "paxoskv relay role"
#define RELAY_SALT_BASE64 "cGF4b3NrdiByZWxheSByb2xl"

/* Creates the role on this node, or restores its attributes.  Needs a transaction. */
extern void relay_role_maintain(void);

extern bool is_in_relay_roles(const char *name);
/* Must follow any check of memberships or privileges that is made before the database is open. */
extern void forget_early_memberships(void);

#endif /* PAXOSKV_PRIMARY_RELAY_ROLE_H */
