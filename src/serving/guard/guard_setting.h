/*
 * guard_setting.h - the database's setting that loads the login guard.
 */
#ifndef PAXOSKV_PRIMARY_GUARD_SETTING_H
#define PAXOSKV_PRIMARY_GUARD_SETTING_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "serving/guard/login_guard.h"

#define GUARD_PARAMETER "local_preload_libraries"
/* As an element of pg_db_role_setting.setconfig. */
#define GUARD_SETTING GUARD_PARAMETER "=" LOGIN_GUARD

/* Adds or removes the setting in the current transaction, depending on whether the database has replicated schemas. */
extern void guard_setting_update(bool is_replicated);
/* For a database with multi-writer tables.  Does nothing while another transaction is changing settings. */
extern void guard_setting_maintain(void);
/* Called by hooks.c before a query is planned. */
extern void guard_setting_hide_from_dump(Query *query, const char *text);

#endif /* PAXOSKV_PRIMARY_GUARD_SETTING_H */
