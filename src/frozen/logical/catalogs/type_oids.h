/*
 * type_oids.h - gives enums, their labels, domains, ranges and base types the same OIDs on all nodes (M31).
 *
 * Drivers cache the OIDs of types, and the hash of an enum value is that of its label's OID.  A list named "wanted" holds the texts of
 * ATTACHED_TYPE_OIDS.
 */
#ifndef PAXOSKV_PRIMARY_CATALOGS_TYPE_OIDS_H
#define PAXOSKV_PRIMARY_CATALOGS_TYPE_OIDS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Whether the OID is from the range in which the primary chooses them. */
extern bool type_oid_is_chosen(Oid type);

/* Appends the OIDs of a type, with its array and multirange types, or of all types of an extension. */
extern List *type_oids_append(List *wanted, Oid catalog, Oid object);

/* These two take the types that one statement has just created, and return their new OIDs in the same order. */
extern List *type_oids_choose(const List *types);
extern List *type_oids_adopt(const List *types, const List *wanted);
/* For an enum that has just got this label, or has just been created if that is NULL. */
extern void type_oids_adopt_labels(Oid type, const char *label, const List *wanted);

/* Has to be called before replicated types are used.  It does nothing unless a snapshot has been loaded since the last call. */
extern void type_oids_refresh_cache(void);

#endif /* PAXOSKV_PRIMARY_CATALOGS_TYPE_OIDS_H */
