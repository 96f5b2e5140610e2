/*
 * pending_index.h - the index of a CREATE INDEX CONCURRENTLY that this node has yet to build (M26).
 */
#ifndef PAXOSKV_PRIMARY_PENDING_INDEX_H
#define PAXOSKV_PRIMARY_PENDING_INDEX_H

#include "postgres.h"

#include "nodes/parsenodes.h"

typedef struct PendingIndex
{
	const List *fields; /* of the step */
	IndexStmt *statement;
	Oid table;
} PendingIndex;

/* Returns false unless these fields of a STEP_DDL are a CREATE INDEX CONCURRENTLY on an existing table. */
extern bool pending_index_read(const List *fields, PendingIndex *index);
/* Looks in the DDL history.  Returns false if no index is pending. */
extern bool pending_index_find(PendingIndex *index);
/* The pending index's table as the replay worker has last published it, or InvalidOid. */
extern Oid pending_index_table(void);
/* Raises 55006 if a new primary is still building an index, which DDL might refer to. */
extern void pending_index_check_ddl(void);
/* Aborts replay's batch with an error if an index is pending on this table, or on any if it is InvalidOid. */
extern void pending_index_check_replay(Oid table);
/* Whether that was the cause of the last error.  To be called once for each. */
extern bool pending_index_was_needed(void);

#endif /* PAXOSKV_PRIMARY_PENDING_INDEX_H */
