/*
 * predefined_roles.h - the roles that the install script creates.
 */
#ifndef PAXOSKV_CATALOG_PREDEFINED_ROLES_H
#define PAXOSKV_CATALOG_PREDEFINED_ROLES_H

#include "postgres.h"

#define ADMIN_ROLE "paxoskv_admin"
#define BACKUP_ROLE "paxoskv_backup"
#define LOCKER_ROLE "paxoskv_locker"
#define SHARD_ROLE "paxoskv_shard"
#define WRITER_ROLE "paxoskv_writer"

/* Whether the current user has the privileges of that role.  A superuser does even if the role does not exist. */
extern bool user_has_role(const char *name);

#endif /* PAXOSKV_CATALOG_PREDEFINED_ROLES_H */
