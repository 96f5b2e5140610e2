/*
 * role_defaults.h - keeps the settings of ALTER ROLE and ALTER DATABASE current in a process that logged in before it runs its session (M38).
 */
#ifndef PAXOSKV_PRIMARY_RELAY_ROLE_DEFAULTS_H
#define PAXOSKV_PRIMARY_RELAY_ROLE_DEFAULTS_H

/* Call the first before PostgreSQL applies the client's options and the role's defaults, and the second afterwards. */
extern void role_defaults_begin_login(void);
extern void role_defaults_end_login(void);

/* Applies the current defaults and undoes removed ones, inside a transaction.  Returns false if a new login would still differ. */
extern bool role_defaults_refresh(void);

#endif /* PAXOSKV_PRIMARY_RELAY_ROLE_DEFAULTS_H */
