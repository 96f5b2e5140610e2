/*
 * caller.h - whose privileges on keys count: the current user's, or those of a user of another shard (N17).
 */
#ifndef PAXOSKV_CATALOG_CALLER_H
#define PAXOSKV_CATALOG_CALLER_H

#include "postgres.h"

#include "lib/stringinfo.h"

extern bool caller_is_superuser(void);
/* Whether the caller has the privileges of that role.  A superuser does even if the role does not exist. */
extern bool caller_has_role(const char *name);
extern const char *caller_name(void);
extern bool caller_is_remote(void);
/* Differs between callers, and is never 0. */
extern uint64 caller_id(void);

/* Returns the caller's identity for another shard: 's' or 'u', the name, and the names of its roles, each with a zero byte. */
extern const StringInfoData *caller_identity(void);
/* Makes that identity the caller until caller_end_remote(), which must also be called after an error. */
extern void caller_begin_remote(const char *identity, uint32 length);
extern void caller_end_remote(void);

#endif /* PAXOSKV_CATALOG_CALLER_H */
