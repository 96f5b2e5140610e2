/*
 * hooks.h - the extension's hooks into PostgreSQL.
 */
#ifndef PAXOSKV_HOOKS_H
#define PAXOSKV_HOOKS_H

/* Called once, while the library is preloaded.  Hooks of other extensions are still called. */
extern void hooks_install(void);
/* The part of that which a trial start needs. */
extern void hooks_request_shmem(void);

#endif /* PAXOSKV_HOOKS_H */
