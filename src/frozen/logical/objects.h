/*
 * objects.h - which schemas, roles and extensions are replicated, and what that makes of any other object (M15).
 *
 * Table paxoskv.replicated_objects lists them by name, because OIDs differ between nodes and do not survive pg_upgrade.
 */
#ifndef PAXOSKV_PRIMARY_OBJECTS_H
#define PAXOSKV_PRIMARY_OBJECTS_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

#include "frozen/rows/table.h"
#include "store/catalog/system_catalogs.h"

#define LIST_TABLE "replicated_objects"

/* The letters are stored in the table, and sent in a STEP_OBJECT. */
typedef enum ListedKind
{
	LISTED_SCHEMA = 's',
	LISTED_ROLE = 'r',
	LISTED_EXTENSION = 'e',
	/* These are described in database_objects.h. */
	LISTED_ACCESS_METHOD = 'M',
	LISTED_CAST = 'C', /* the name has the OIDs of two built-in types */
	LISTED_EVENT_TRIGGER = 'T',
	LISTED_LANGUAGE = 'L',
	LISTED_SERVER = 'S',
	LISTED_WRAPPER = 'W',
	/* These describe this node's copy, and are never sent. */
	LISTED_DIVERGED = 'd',   /* it differs from the primary's; the name is the value of has_diverged */
	LISTED_INCOMPLETE = 'i', /* a snapshot is partly loaded (M28); the name is empty */
	LISTED_COLUMN = 'c'      /* "<table's OID> <column number> <position>"; see objects_open_table() */
} ListedKind;

typedef struct ListedObject
{
	char kind;
	NameData name;
} ListedObject;

typedef enum ListAction
{
	LIST_ADD = 'l',    /* for an object that the next DDL step creates */
	LIST_ADOPT = 'a',  /* for one that exists on the primary; other nodes create it if necessary */
	LIST_MOVE = 'm',   /* other nodes revoke their own grants in schema "replicated" (move.h) */
	LIST_REMOVE = 'u', /* for one that was dropped; other nodes drop a role at this step */
	LIST_RENAME = 'n', /* other nodes rename a role at this step */
	LIST_STOP = 's'    /* every node keeps the object as its own */
} ListAction;

typedef enum Placement
{
	PLACED_NOWHERE, /* the object does not exist, or is a TOAST table */
	PLACED_BUILTIN, /* part of PostgreSQL or of paxoskv, and so present on every node */
	PLACED_LOCAL,
	PLACED_REPLICATED
} Placement;

/* Whether any schema is replicated.  This and the next function are cheap enough for every statement. */
extern bool objects_are_replicated(void);
extern bool relation_is_replicated(Oid relation);

extern Placement object_placement(Oid catalog, Oid object);
/* Returns the entry that the object has or would have in the list, or NULL if it is gone or of another kind. */
extern ListedObject *object_as_listed(Oid catalog, Oid object);

/* M28: whether a snapshot is partly loaded, so that the replicated objects must not be used. */
extern bool objects_are_incomplete(void);
/* Changes whenever the list, a schema or a role membership may have changed. */
extern uint64 objects_invalidations(void);
extern bool objects_contain(ListedKind kind, const char *name);
extern List *objects_names(ListedKind kind);
/* Searches a list of C strings.  Returns NULL if it lacks the name. */
extern ListCell *find_name(List *names, const char *name);
/* Changes the list on this node, and the login guard with it.  "new_name" is only for LIST_RENAME. */
extern void objects_change(ListAction action, ListedKind kind, const char *name, const char *new_name);
extern void objects_unlist(ListedKind kind);

/* Returns the OIDs of the tables, materialized views and sequences in replicated schemas. */
extern List *objects_relations(void);
extern List *objects_relations_of(const char *kinds);
/* Returns the ObjectAddresses of what the schema contains, apart from paxoskv's own functions. */
extern List *objects_in_schema(Oid schema);
/* Whether the relation's rows are replicated: it is a permanent table or materialized view in a replicated schema. */
extern bool relation_has_replicated_rows(Oid relation);

/*
 * Opens a table with its columns in the order in which rows carry them.  That differs from their order here if an extension's install
 * script has created the table on this node, and its update scripts on the others.
 */
extern ReplicatedTable *objects_open_table(Oid table, LOCKMODE lock);
extern void objects_place_column(Oid table, AttrNumber column, int position);

/* Returns a palloc'd address. */
extern ObjectAddress *object_address(Oid catalog, Oid object);

extern Oid relation_owner(Oid relation);
/* Returns the object of which this one is an internal part, or NULL. */
extern const ObjectAddress *whole_of(Oid catalog, Oid object);

/* The capture trigger's name, to which PostgreSQL appends its OID. */
#define PRIMARY_TRIGGER "PaxosKV_capture"
/* Gives a table in a replicated schema its capture trigger, or enables it again.  Ignores other relations. */
extern void capture_trigger_ensure(Oid relation);
extern void capture_trigger_drop(Oid relation);
/* Returns the names of the capture trigger and of the triggers of constraints. */
extern List *internal_triggers_of(Oid relation);

/* M11: DDL holds this lock exclusively until its transaction ends.  Returns false only if "wait" is false. */
extern bool ddl_lock(LOCKMODE mode, bool wait);
extern void ddl_unlock(LOCKMODE mode);
/*
 * M8: a copy holds this lock in ShareLock mode in place of the tables for which the lock table has no room.  A statement that may
 * discard a replicated table's files first takes it in RowExclusiveLock mode.
 */
extern bool storage_lock(LOCKMODE mode, bool wait);
extern void storage_unlock(LOCKMODE mode);
extern void storage_lock_for_ddl(const Node *statement);

#endif /* PAXOSKV_PRIMARY_OBJECTS_H */
