/*
 * part.h - the state of a partial restore (restore_part.c), and the statements that it runs on its target.
 */
#ifndef PART_H
#define PART_H

#include "backup.h"
#include "connection.h"
#include "memory.h"
#include "restore_plan.h"

/* With --into, the keys go into this table of an ordinary database. */
#define KEYS_TABLE "public.restored_keys"

/* The texts are SQL, and belong to "owned". */
struct part
{
	const struct arguments *arguments;
	struct connection given;   /* the cluster, or the database of --into */
	struct connection *target; /* that one, or first_shard */
	struct texts owned;
	bool fills_table; /* --into */
	bool is_unknown;  /* whether the target was changed */

	struct connection first_shard; /* is the target if keys are restored into a sharded store */

	const char *wanted;  /* FROM clause with the selected keys of the backup */
	const char *covered; /* the condition for the keys that the backup says anything about */
};

/* ---- part.c; the returned texts belong to the part, and errors are reported before NULL or false is returned */

const char *part_keep(struct part *part, char *text);
#define part_format(part, ...) part_keep(part, format_text(__VA_ARGS__))
const char *part_literal(struct part *part, const char *text);
PGresult *part_execute(struct part *part, const char *sql);

/* Overrides the defaults of a session that would change the result. */
bool part_configure(struct part *part);

/* These take over the statement. */
bool part_run(struct part *part, char *sql);
/* Runs a query with one value. */
const char *part_value_of(struct part *part, char *sql);
/* Runs a statement that commits changes to the target.  After an error, its outcome counts as unknown. */
bool part_commit(struct part *part, char *sql);

/* Runs COPY FROM STDIN with everything that has been written to the file. */
bool part_copy(struct part *part, char *sql, FILE *file);

/* ---- part_keys.c */

/* Makes the plan, which verifies the backup.  Then copies the selected keys to the target, and sets "wanted" and "covered". */
bool part_read_backup(struct part *part, struct restore_plan *plan);
/* Returns a FROM clause with the selected keys that the target has now.  A sharded store reads them from their owners. */
const char *part_current_keys(struct part *part);
/* Returns a FROM clause with those keys of a relation that the options and the condition select. */
const char *part_selection(struct part *part, const char *relation, const char *condition);

#endif /* PART_H */
