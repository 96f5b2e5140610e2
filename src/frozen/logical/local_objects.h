/*
 * local_objects.h - what replay and snapshots may do to a node's own objects (M27).
 */
#ifndef PAXOSKV_PRIMARY_LOCAL_OBJECTS_H
#define PAXOSKV_PRIMARY_LOCAL_OBJECTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Set by the snapshot loader, which restores the entries of publications.  Dropping one then logs no warning. */
extern bool local_publications_are_saved;

/* Replay is about to drop the object.  If it is a local one, this raises an error for a table, and otherwise logs a warning. */
extern void local_objects_check_drop(Oid catalog, Oid object, int column);

/* What DROP OWNED and REASSIGN OWNED leave alone.  Each includes those before it. */
typedef enum Spared
{
	SPARE_PAXOSKV,
	SPARE_LOCAL_OBJECTS,
	SPARE_LOCAL_PRIVILEGES
} Spared;

/* Hides from those statements what the roles (OIDs) have of that kind.  The same transaction must reveal it again. */
extern void local_objects_hide(const List *roles, Spared spared);
extern void local_objects_reveal(const List *roles);
extern bool role_owns_part_of_paxoskv(Oid role);

#endif /* PAXOSKV_PRIMARY_LOCAL_OBJECTS_H */
