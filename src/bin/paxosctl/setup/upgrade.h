/*
 * upgrade.h - the parts of "paxosctl upgrade".
 *
 *	 upgrade.c			the order of the steps, on the primary and on the other nodes
 *	 upgrade_checks.c	all that is checked before the old cluster is touched
 *	 upgrade_steps.c	runs the steps of upgrade_steps.sh, which work on the local files and servers
 */
#ifndef UPGRADE_H
#define UPGRADE_H

#include "setup.h"

/* postgresql-common has the configuration of each server in VERSION/NAME below this. */
#define SERVERS_DIRECTORY "/etc/postgresql"
#define UPGRADE_BY_HAND "see \"Major upgrades without postgresql-common\" in the manual"

struct upgrade
{
	struct setup *setup;
	const char *name;
	const char *old_version;
	const char *new_version;
	const char *old_directory; /* of the configuration */
	const char *new_directory;
};

/* upgrade_steps.c */
/* Returns the step's output, or NULL if it has failed.  The argument can be NULL. */
const char *step_try(const struct upgrade *upgrade, const char *step, const char *argument);
const char *step_run(const struct upgrade *upgrade, const char *step, const char *argument);

/* upgrade_checks.c */
/* Finds the local node, and keeps other upgrades out. */
struct upgrade upgrade_locate(struct setup *setup);
/* Fails unless this machine has the new version, and no server of it that would be in the way. */
void upgrade_check_machine(const struct upgrade *upgrade);
void upgrade_refuse_standby(const struct upgrade *upgrade) __attribute__((noreturn));
/* These need a connection to the old primary, in the database of the keys. */
void upgrade_check_cluster(const struct upgrade *upgrade);
/* Creates the new server, with that line about its cluster, and discards it again if it fails a check. */
void upgrade_create_server(const struct upgrade *upgrade, const char *line);
void upgrade_rehearse(const struct upgrade *upgrade);
/* Prepares setup->member, with the login that the old configuration has. */
void upgrade_prepare_login(const struct upgrade *upgrade, const char *address, const char *database);

#endif /* UPGRADE_H */
