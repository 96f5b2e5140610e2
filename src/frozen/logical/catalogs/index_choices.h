/*
 * index_choices.h - repeats the choices that PostgreSQL has made on the primary by the order of indexes' OIDs (M13).
 *
 * A foreign key gets the first suitable index, and a partition's indexes on the same column are numbered in the order of their parents.
 * So are those that LIKE copies.  REINDEX CONCURRENTLY and ALTER COLUMN ... TYPE can change that order on one node.
 */
#ifndef PAXOSKV_PRIMARY_CATALOGS_INDEX_CHOICES_H
#define PAXOSKV_PRIMARY_CATALOGS_INDEX_CHOICES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Before a statement: these return and take the texts of ATTACHED_KEY_INDEXES. */
extern List *key_indexes_describe(const Node *statement);
extern void key_indexes_adopt(const List *texts);
/* The same texts for a dump, which does not say which index a foreign key uses.  They are adopted after its creation. */
extern List *key_index_describe(Oid constraint);

/* After a statement: returns the relations that it has created, and the existing indexes that it may have attached. */
extern List *index_names_at_stake(const Node *statement, const List *created);
/* For those, these return and take the texts of ATTACHED_INDEX_NAMES. */
extern List *index_names_describe(const Node *statement, const List *relations);
extern void index_names_adopt(const Node *statement, const List *created, const List *texts);

/*
 * Before ATTACH PARTITION, which could fail or create other indexes if it chose differently: attaches the existing indexes that those
 * texts name.  Returns their parents, which are hidden until the statement has run, so that it does not give them a second child.
 */
extern List *index_parents_adopt(const Node *statement, const List *texts);
extern void index_parents_reveal(const List *hidden);

#endif /* PAXOSKV_PRIMARY_CATALOGS_INDEX_CHOICES_H */
