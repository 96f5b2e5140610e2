/*
 * database_objects.h - replicates the objects that belong to the database and not to a schema (M15).
 *
 * These are access methods, casts between built-in types, event triggers, languages, foreign servers and their wrappers.  Each is listed by
 * its name, like a schema.
 */
#ifndef PAXOSKV_PRIMARY_DATABASE_OBJECTS_H
#define PAXOSKV_PRIMARY_DATABASE_OBJECTS_H

#include "postgres.h"

#include "frozen/logical/spool.h"

extern bool is_database_object_kind(ListedKind kind);
/* Returns NULL if the object is of another kind, or is replicated already, or belongs to an extension. */
extern ListedObject *database_object_if_local(Oid catalog, Oid object);
/* Returns whether such an object can be listed.  If not, and the user has not asked for that, it raises a warning. */
extern bool database_object_is_replicable(Oid catalog, Oid object, bool is_primary);
extern void warn_unless_local(const char *what, const char *detail);

/* Returns ObjectAddresses.  An object comes after those on which it depends. */
extern List *database_objects_find(Placement placement);
/* Lists the existing ones on this node, for an adoption. */
extern void database_objects_adopt(void);
/* Sends a STEP_OBJECT for each one that is listed. */
extern void database_objects_send(StepSink sink, ListAction action);
extern void database_objects_unlist(void);
/* In replay, before the statement that needs the name: renames or drops a local object that has it. */
extern void database_object_make_room(ListedKind kind, const char *name);

/*
 * Whether the function is that of a replicated event trigger that fires on the primary only (M14).  A login trigger may be what keeps
 * a role out, so it counts only for superusers, who could turn it off anyway.  If it writes, it would lock them out of the other nodes.
 */
extern bool event_trigger_needs_primary(Oid function);

#endif /* PAXOSKV_PRIMARY_DATABASE_OBJECTS_H */
