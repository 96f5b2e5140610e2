/*
 * catalog_rows.h - reads rows of any system catalog, and writes them as text that has no OIDs or column numbers (M29).
 *
 * PostgreSQL's own list of references between catalogs says what each number means, so a column that a new major version adds is covered
 * without a change here.  No user's relation is locked, and no user's function is called.
 */
#ifndef PAXOSKV_PRIMARY_CATALOGS_CATALOG_ROWS_H
#define PAXOSKV_PRIMARY_CATALOGS_CATALOG_ROWS_H

#include "postgres.h"

#include "access/htup.h"
#include "access/tupdesc.h"
#include "nodes/pg_list.h"

/*
 * These enclose the *wording* in a row's text: what a dump could change or lose without changing an answer or a privilege.  If a dump does
 * change a meaning, a name resolves to another object, and that shows outside.
 */
#define WORDING_BEGIN "\001"
#define WORDING_END "\002"
/*
 * A row's text has this for each operator in a comparison of rows that is not built in.  The marks are counted instead of being hashed,
 * so that the hashes stay comparable with those of 0.6.0, and with those in its backups.
 */
#define ROW_OPERATOR_MARK "\001\003\002"

typedef struct CatalogRow
{
	Oid catalog;
	TupleDesc columns;
	HeapTuple tuple; /* a copy */
} CatalogRow;

/* A catalog whose rows are objects with a name. */
typedef struct NamedCatalog
{
	Oid id;
	const char *noun;
	const char *key[4]; /* the columns that make up the name */
} NamedCatalog;

/* Ends with an entry whose ID is InvalidOid. */
extern const NamedCatalog named_catalogs[];
/* Returns NULL for other catalogs. */
extern const NamedCatalog *named_catalog(Oid catalog);

/* Returns NULL if there is no such object. */
extern CatalogRow *catalog_row(Oid catalog, Oid object);
/* Returns the rows that have the OID in that column, in the order of the index, which may be InvalidOid. */
extern List *catalog_rows(Oid catalog, Oid index, AttrNumber column, Oid value);
/* Replaces the row at the tuple's t_self, and makes the change visible. */
extern void update_catalog_tuple(Oid catalog_id, HeapTuple tuple);
/* Returns the catalog to which the column's OIDs refer, or InvalidOid. */
extern Oid catalog_referenced_by(const CatalogRow *row, AttrNumber column);

/* Returns a qualified name, such as "public.orders.orders_pkey". */
extern char *catalog_object_name(Oid catalog, Oid object);
/*
 * Returns NULL if the row refers to a local role or to another database.  "ignored" has names of columns, each between two spaces, and
 * must be the same in all calls.  The settings must be pinned.
 */
extern char *catalog_row_text(const CatalogRow *row, const char *ignored);
/* Joins C strings with spaces.  As a set, they are sorted, and duplicates are left out. */
extern char *join_texts(List *texts, bool as_set);

#endif /* PAXOSKV_PRIMARY_CATALOGS_CATALOG_ROWS_H */
