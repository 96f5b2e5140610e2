/*
 * shared_files.h - how the cluster's shared configuration appears in a node's files.  The server writes them, and paxosctl copies them.
 */
#ifndef PAXOSKV_BASE_SHARED_FILES_H
#define PAXOSKV_BASE_SHARED_FILES_H

/* This file lies beside postgresql.conf, whose last line includes it.  So only ALTER SYSTEM and lines added later override it. */
#define SHARED_SETTINGS_FILE "paxoskv_shared.conf"
#define SHARED_SETTINGS_INCLUDE "include_if_exists '" SHARED_SETTINGS_FILE "'"
/* PostgreSQL 15 cannot include rules, so they are lines of pg_hba.conf that have this comment. */
#define SHARED_RULE_MARK "# shared by paxoskv"

#endif /* PAXOSKV_BASE_SHARED_FILES_H */
