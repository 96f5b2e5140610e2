/*
 * description.h - describes a replicated object in a way that is equal on all nodes that have an exact copy of it (M29).
 */
#ifndef PAXOSKV_PRIMARY_CATALOGS_DESCRIPTION_H
#define PAXOSKV_PRIMARY_CATALOGS_DESCRIPTION_H

#include "postgres.h"

#include "access/attnum.h"

/* Hashes can only be compared between nodes that have the same format.  Raise the number with any change to descriptions. */
#define DESCRIPTION_FORMAT "2/" PG_MAJORVERSION

typedef enum DescribedKind
{
	DESCRIBED_OBJECT,
	DESCRIBED_INDEX,
	DESCRIBED_ROLE,
	DESCRIBED_KINDS
} DescribedKind;

typedef struct Description
{
	char *name; /* such as "constraint public.orders.orders_pkey"; equal across major versions too */
	char *text; /* for the server log */
	uint64 hash;
	uint64 meaning;         /* the hash of the text without its wording (catalog_rows.h) */
	uint64 n_row_operators; /* see ROW_OPERATOR_MARK */
	DescribedKind kind;
} Description;

/* Returns false for an object that is gone or local, or that is not compared.  The settings must be pinned. */
extern bool describe_object(Oid catalog, Oid object, Description *description);
extern void describe_all_objects(void (*visit)(const Description *description, void *argument),
								 void *argument);
/* For an object that is about to be dropped, and whose parents may be gone: returns its unqualified name, or NULL as above. */
extern char *describe_dropped_object(Oid catalog, Oid object);
/* Returns the OIDs of the enum labels in a partitioned table's hash key, or an empty string. */
extern char *describe_hash_key(Oid table);
extern bool relation_is_compared(Oid relation);

/*
 * These values can only be compared right after the statement that has computed them.  Their texts follow the current settings.  The
 * first is what existing rows have got in a new column, or NULL for a null.  The second is NULL unless the table is a partition.
 */
extern char *describe_added_value(Oid table, AttrNumber column);
extern char *describe_partition_bound(Oid table);

#endif /* PAXOSKV_PRIMARY_CATALOGS_DESCRIPTION_H */
