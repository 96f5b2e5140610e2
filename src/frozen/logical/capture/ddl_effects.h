/*
 * ddl_effects.h - records what a DDL statement does, as the object access hook reports it.
 */
#ifndef PAXOSKV_PRIMARY_CAPTURE_DDL_EFFECTS_H
#define PAXOSKV_PRIMARY_CAPTURE_DDL_EFFECTS_H

#include "postgres.h"

#include "catalog/objectaccess.h"

#include "frozen/logical/objects.h"
#include "store/engine/hooks.h"

typedef struct TouchedObject
{
	ObjectAddress address; /* with the column number of an added column */
	bool is_new;
} TouchedObject;

typedef struct DroppedIndex
{
	char *schema;
	char *name;
	Oid table;
	bool was_valid;
} DroppedIndex;

typedef struct UnlistedObject
{
	Oid catalog;
	Oid id;
	ListedObject entry;
} UnlistedObject;

typedef struct StatementEffects
{
	MemoryContext memory;
	Oid author;
	int trigger_depth;
	int nesting;      /* the statement's value of statement_nesting */
	bool needs_names; /* for script_checks.c: DDL from its script's own text is running */
	/* Replay sets this for the statements of a script. */
	bool (*replay_skips)(const Node *statement);
	/* M31: the caller sets one of these two if new types are to get common OIDs. */
	bool chooses_type_oids;
	List *wanted_type_oids;
	int n_numbered;        /* of the touched objects */
	bool is_local;         /* set by the caller if the statement's text makes it local */
	bool changes_settings; /* of the database or a role */
	List *touched;         /* TouchedObject: created or altered; some may be gone again */
	List *targets;         /* ObjectAddress: see digest_note_targets() */
	List *rewritten;       /* OIDs of tables that got a new heap, or are sent as if they had */
	List *written;         /* OIDs of tables whose rows an extension's script has changed */
	List *reparented;      /* OIDs of relations that have gained or lost a parent */
	List *truncated;       /* OIDs */
	List *invalid_indexes; /* OIDs: those that rewritten or truncated tables had before */
	/* Dropped objects cannot be looked up afterwards. */
	List *dropped;         /* the results of describe_dropped_object() */
	List *dropped_indexes; /* DroppedIndex */
	bool drops_replicated;
	bool drops_local;
	char *dropped_invalid_index; /* the name of a replicated one */
	List *unlisted;              /* UnlistedObject: those that were in the list of replicated objects */
} StatementEffects;

/* Runs the statement, and fills in *effects, allocating in effects->memory. */
extern void effects_observe(StatementEffects *effects, RunStatement run, void *argument);
/* Called after the observed statement, and after each statement of its extension's script, before anything can use their types. */
extern void effects_number_types(StatementEffects *effects, const Node *statement);
/* Called for each row that such a script changes. */
extern void effects_note_script_write(Oid table);
/* Returns the argument of the running effects_observe(), or NULL. */
extern StatementEffects *effects_observed(void);
/* Whether that statement is running a trigger or a foreign key action.  Event triggers do not count. */
extern bool effects_in_trigger(void);
/* Returns the OIDs of the touched objects of one catalog that are new, or of all. */
extern List *effects_objects(const StatementEffects *effects, Oid catalog, bool only_new);
extern bool effects_have_created(const StatementEffects *effects, ObjectAddress object);
/* Returns the addresses of the new columns of tables that store rows. */
extern List *effects_new_columns(const StatementEffects *effects);
/* Returns the function that CREATE FUNCTION or ALTER FUNCTION was about. */
extern Oid effects_function(const StatementEffects *effects);
/* Gives new tables their capture trigger, and enables it again after ALTER TABLE ... DISABLE TRIGGER ALL on "table". */
extern void effects_ensure_triggers(const StatementEffects *effects, Oid table);

/* Called by statements.c. */
extern void effects_note_access(ObjectAccessType access, Oid catalog, Oid object, int column, void *argument);

#endif /* PAXOSKV_PRIMARY_CAPTURE_DDL_EFFECTS_H */
