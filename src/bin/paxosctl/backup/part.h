/*
 * part.h - the state of a partial restore (restore_part.c), and the statements that it runs on its two servers.
 */
#ifndef PART_H
#define PART_H

#include "backup.h"
#include "connection.h"
#include "memory.h"
#include "scratch.h"

/* With --into, the keys go into this table of an ordinary database. */
#define KEYS_TABLE "public.restored_keys"

/* The texts are SQL, and belong to "owned". */
struct part
{
	const struct arguments *arguments;
	struct connection given;   /* the cluster, or the database of --into */
	struct connection *target; /* that one, or first_shard */
	struct scratch scratch;
	struct texts owned;
	bool fills_table; /* --into */
	bool is_unknown;  /* whether the target was changed */

	struct connection first_shard; /* is the target if keys are restored into a sharded store */
	const char *all_keys;          /* the relation with the target's keys, leased or not */

	const char *source;  /* FROM clause in the scratch server */
	const char *current; /* FROM clause in the target */
	const char *columns; /* those that are restored */

	const char *changes; /* a query with the columns action, partition and key */
};

/* ---- part.c; the returned texts belong to the part, and errors are reported before NULL or false is returned */

const char *part_keep(struct part *part, char *text);
#define part_format(part, ...) part_keep(part, format_text(__VA_ARGS__))
const char *part_literal(struct part *part, const char *text);
PGresult *part_execute(struct part *part, struct connection *server, const char *sql);

/* Overrides the defaults of a session that would change the result. */
bool part_configure(struct part *part, struct connection *server);
/* Starts a scratch server with what the plan describes. */
bool part_restore_scratch(struct part *part, struct scratch *scratch, const struct restore_plan *plan);

/* These take over the statement. */
bool part_run(struct part *part, struct connection *server, char *sql);
/* Runs a query with one value on the target. */
const char *part_value_of(struct part *part, char *sql);
/* Runs a statement that commits changes to the target.  After an error, its outcome counts as unknown. */
bool part_commit(struct part *part, char *sql);

/* Runs COPY TO STDOUT on one server and COPY FROM STDIN on the other. */
bool part_copy(struct part *part, struct connection *from, char *copy_out, struct connection *to,
			   char *copy_in);

/* ---- part_keys.c */

/* Restores the backup, one shard after another if it has several, and sets the fields that describe the selected keys. */
bool part_select_keys(struct part *part, struct restore_plan *plan);
/* Makes the target's current keys available, which for a sharded store means reading them from their owners. */
bool part_read_current_keys(struct part *part);
/* Fills pg_temp.ttls in the target with the selected keys that have a TTL in the backup. */
bool part_copy_ttls(struct part *part);

#endif /* PART_H */
