/*
 * doomed.c - decides which statements may run in a doomed transaction block.
 */
#include "postgres.h"

#include "access/xact.h"
#include "nodes/parsenodes.h"

#include "client/doomed.h"

bool doomed_block_admits(const Node *utility, bool *is_doomed)
{
	TransactionStmtKind kind;

	if (utility == NULL || !IsA(utility, TransactionStmt))
		return false;
	kind = ((const TransactionStmt *) utility)->kind;
	if (kind != TRANS_STMT_COMMIT && kind != TRANS_STMT_PREPARE && kind != TRANS_STMT_ROLLBACK)
		return false;
	*is_doomed = false;
	if (kind == TRANS_STMT_ROLLBACK)
		return true;
	/*
	 * COMMIT fails even after earlier errors, which the driver may have swallowed: PDO ignores those of its DEALLOCATE.  It must also
	 * end the block, because drivers and pools send no ROLLBACK after it.
	 */
	UserAbortTransactionBlock(false);
	return false;
}
