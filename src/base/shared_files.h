/*
 * shared_files.h - the files of a node that both the server and paxosctl use: those of the shared configuration, and the credentials.
 */
#ifndef PAXOSKV_BASE_SHARED_FILES_H
#define PAXOSKV_BASE_SHARED_FILES_H

/* This file lies beside postgresql.conf, whose last line includes it.  So only ALTER SYSTEM and lines added later override it. */
#define SHARED_SETTINGS_FILE "paxoskv_shared.conf"
#define SHARED_SETTINGS_INCLUDE "include_if_exists '" SHARED_SETTINGS_FILE "'"
/* PostgreSQL 15 cannot include rules, so they are lines of pg_hba.conf and pg_ident.conf that have this comment. */
#define SHARED_RULE_MARK "# shared by paxoskv"
/* A shared rule that begins with this is a line of pg_ident.conf. */
#define SHARED_MAP_PREFIX "map "

/* A regular expression for the settings that identify a node, name its files, or decide how it can be reached. */
#define UNSHARED_SETTINGS                                                                                    \
	"^(paxoskv[.](node_id|peers|join|listen|sql_address|physical|witness|cluster_name|database|tls.*)|"      \
	"[^.]*(file|_dir|_directory)|paxoskv[.].*(_file|_directory)|include.*|port|listen_addresses|"            \
	"unix_socket_.*|ssl.*|io_method|db_user_namespace|(dynamic_)?shared_memory_type|"                        \
	"cluster_name|primary_.*|"                                                                               \
	"recovery_(target.*|min_apply_delay)|restore_command|synchronous_standby_names|hot_standby)$"

/* paxosctl keeps a node's credentials in this directory beside postgresql.conf. */
#define CREDENTIALS_DIRECTORY "paxoskv_credentials"
/* Inside a data directory, the secrets are in this subdirectory of that, because pg_basebackup and pgBackRest skip such names. */
#define PRIVATE_DIRECTORY "pgsql_tmp_private"

#endif /* PAXOSKV_BASE_SHARED_FILES_H */
