/*
 * pending_index.c - finds the index of a CREATE INDEX CONCURRENTLY that this node has yet to build.
 *
 * Replay only stores such a step in the table of the DDL history, and goes on with the rows that follow.  Later DDL waits for the index, so only
 * the last step of the history can be pending, and it is if its index is missing or invalid.  No other state has to survive a crash.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "parser/parser.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "frozen/logical/board.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/spool.h"

/* Parsing the statement needs the settings of the step. */
bool pending_index_read(const List *fields, PendingIndex *index)
{
	const char *sql = list_nth(fields, DDL_SQL);
	int settings;

	if (!step_builds_index_concurrently(fields))
		return false;
	settings = NewGUCNestLevel();
	replay_set_settings(fields, GUC_ACTION_SAVE);
	index->fields = fields;
	index->statement = castNode(IndexStmt, linitial_node(RawStmt, raw_parser(sql, RAW_PARSE_DEFAULT))->stmt);
	index->table = RangeVarGetRelid(index->statement->relation, NoLock, true);
	AtEOXact_GUC(true, settings);
	return OidIsValid(index->table);
}

bool pending_index_find(PendingIndex *index)
{
	const List *fields;
	Oid built;

	PushActiveSnapshot(GetTransactionSnapshot());
	fields = history_last_ddl();
	PopActiveSnapshot();
	if (fields == NIL || !pending_index_read(fields, index))
		return false;
	built = get_relname_relid(index->statement->idxname, get_rel_namespace(index->table));
	return !OidIsValid(built) || (get_rel_relkind(built) == RELKIND_INDEX && !get_index_isvalid(built));
}

Oid pending_index_table(void)
{
	return pg_atomic_read_u32(&logical_board->index_build.table);
}

void pending_index_check_ddl(void)
{
	PendingIndex index;

	if (OidIsValid(pending_index_table()) && pending_index_find(&index))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_IN_USE),
						errmsg("cannot run DDL while index \"%s\" is being built", index.statement->idxname),
						errdetail("This node became the primary before it had finished building the index."),
						errhint("Retry when the build has left view pg_stat_progress_create_index. If the "
								"server log shows that it keeps failing, call paxos_transfer_primary().")));
}

/* A flag and not a SQLSTATE, which any index function could raise. */
static bool is_needed = false;

void pending_index_check_replay(Oid table)
{
	is_needed = OidIsValid(pending_index_table()) && (!OidIsValid(table) || table == pending_index_table());
	if (is_needed)
		elog(ERROR, "an index has to be built first");
}

bool pending_index_was_needed(void)
{
	bool was_needed = is_needed;

	is_needed = false;
	return was_needed;
}
