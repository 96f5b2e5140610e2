/*
 * part.h - the state of a partial restore (restore_part.c), and the statements that it runs on its two servers.
 */
#ifndef PART_H
#define PART_H

#include "backup.h"
#include "connection.h"
#include "memory.h"
#include "scratch.h"

#define SAFE_SEARCH_PATH "SET search_path = pg_catalog, pg_temp"
/*
 * Functions in constraints and indexes may rely on the session's own path.  Statements that run with it use only operators and
 * functions that pg_catalog has for exactly their argument types, so that no other schema can offer a better match.
 */
#define OWN_SEARCH_PATH "RESET search_path"

/* With these, a value's text is exact and means the same on both servers.  Row security must not hide rows silently. */
#define SESSION_SETTINGS                                                                                     \
	SAFE_SEARCH_PATH                                                                                         \
	"; SET client_encoding = UTF8; SET DateStyle = ISO; "                                                    \
	"SET IntervalStyle = postgres; SET extra_float_digits = 3; SET xmloption = content; "                    \
	"SET array_nulls = on; SET lc_monetary = 'C'; SET idle_session_timeout = 0; "                            \
	"SET idle_in_transaction_session_timeout = 0; SET default_transaction_read_only = off; "                 \
	"SET row_security = off; SET lock_timeout = '10s'; SET statement_timeout = 0; "                          \
	"SELECT " NO_TRANSACTION_TIMEOUT

/* The texts are SQL, and belong to "owned". */
struct part
{
	const struct arguments *arguments;
	struct connection cluster; /* not opened with --into */
	PGconn *target;
	struct scratch scratch;
	struct texts owned;
	bool is_multi_writer;     /* the target is such a table */
	bool forces_row_security; /* the target did, until this transaction */
	bool is_unknown;          /* whether the target was changed */

	struct connection first_shard; /* replaces "cluster" if keys are restored into a sharded store */
	const char *superuser;         /* of the target, which the scratch server gets too, except with --into */
	const char *all_keys;          /* the relation with the target's keys, leased or not */

	const char *table;   /* in the target; NULL for the keys of a cluster */
	const char *source;  /* FROM clause in the scratch server */
	const char *current; /* FROM clause in the target */
	const char *scope;   /* the condition for its selected rows, or NULL for all */
	const char *columns; /* those that can be written */
	const char *key;     /* the columns of the primary key, or NULL */
	const char *others;  /* the columns outside of it, or NULL */
	const char *create;  /* creates the table */
	const char *missing; /* a text[] that names the table or partitions that the target lacked */
	const char *owner;   /* of the table in the backup, unquoted */

	const char *changes; /* a query with the columns action, key, old_table, old_row, new_row and bytes */
};

/* ---- part.c; the returned texts belong to the part, and errors are reported before NULL or false is returned */

const char *part_keep(struct part *part, char *text);
#define part_format(part, ...) part_keep(part, format_text(__VA_ARGS__))
const char *part_literal(struct part *part, const char *text);
PGresult *part_execute(PGconn *server, const char *sql);
/* Returns a column of the first row, or NULL if it is null. */
const char *part_field(struct part *part, const PGresult *rows, int column);

/* Returns the connection that "target" belongs to, unless --into is given. */
const struct connection *part_target_cluster(const struct part *part);
/* Starts a scratch server with what the plan describes. */
bool part_restore_scratch(struct part *part, struct scratch *scratch, const struct restore_plan *plan);

/* These take over the statement. */
bool part_run(struct part *part, PGconn *server, char *sql);
/* Runs statements in the target's open transaction.  Returns NULL, or their error after undoing them, without reporting it. */
const char *part_try(struct part *part, char *sql);
/* Runs a query with one value on the target, or on the scratch server. */
const char *part_value_of(struct part *part, char *sql);
const char *part_value_in_backup(struct part *part, char *sql);
/* Runs a statement that commits changes to the target.  After an error, its outcome counts as unknown. */
bool part_commit(struct part *part, char *sql);

/* Runs COPY TO STDOUT on one server and COPY FROM STDIN on the other. */
bool part_copy(struct part *part, PGconn *from, char *copy_out, PGconn *to, char *copy_in);

/* ---- part_keys.c */

/* Restores the backup, one shard after another if it has several, and sets the fields that describe the selected keys. */
bool part_select_keys(struct part *part, struct restore_plan *plan);
/* Makes the target's current keys available, which for a sharded store means reading them from their owners. */
bool part_read_current_keys(struct part *part);
/* Fills pg_temp.ttls in the target with the selected keys that have a TTL in the backup. */
bool part_copy_ttls(struct part *part);

/* ---- part_create.c */

/* Returns a subquery for the OIDs of the table and its partitions. */
const char *part_tree(struct part *part);
bool part_create_table(struct part *part);
/* Creates the partitions that an existing table has lost since the backup, if they still fit. */
bool part_create_partitions(struct part *part);
/* With --into, drops the check constraints that came from a backup.  Returns the SQL that adds them again. */
const char *part_suspend_checks(struct part *part);
/* Returns a text[] with the name and type of each column that the target table needs. */
const char *part_needed_columns(struct part *part);

/* ---- part_table.c */

/* Creates or locks the target table.  Its transaction stays open, so a dry run or an error rolls back on disconnecting. */
bool part_prepare_table(struct part *part, bool is_dry);
/* Stops using the backup's primary key if it is not unique in the target.  Needs pg_temp.wanted. */
bool part_check_key(struct part *part);
/* Makes the target table equal to pg_temp.wanted, and commits. */
bool part_write_table(struct part *part);

#endif /* PART_H */
