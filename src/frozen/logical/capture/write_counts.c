/*
 * write_counts.c - counts a transaction's notes by table, and compares them with the statistics' counts.
 *
 * Nothing is counted while track_counts is off, so it is forced on (M30).  The counts are compared whenever notes become steps.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_largeobject.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/memutils.h"
#include "utils/pgstat_internal.h"

#include "pg_compat.h"
#include "frozen/logical/board.h"
#include "store/catalog/store_tables.h"
#include "frozen/logical/capture/write_counts.h"
#include "frozen/logical/objects.h"
#include "serving/session/effects.h"
#include "serving/session/session.h"
#include "frozen/rows/table.h"
#include "store/shared/settings.h"

typedef struct Counts
{
	int64 inserted;
	int64 updated;
	int64 deleted;
	bool is_truncated; /* the others count from then on */
} Counts;

typedef struct Account
{
	Oid table;
	char status; /* for the hash table */
	bool has_steps;
	int level; /* the nesting level of the last change */
	Counts noted;
} Account;

#define SH_PREFIX accounts
#define SH_ELEMENT_TYPE Account
#define SH_KEY_TYPE Oid
#define SH_KEY table
#define SH_HASH_KEY(hash, key) murmurhash32(key)
#define SH_EQUAL(hash, a, b) ((a) == (b))
#define SH_SCOPE static inline pg_attribute_unused()
#define SH_DECLARE
#define SH_DEFINE
#include "lib/simplehash.h"

/* An account as it was before a subtransaction first changed it. */
typedef struct SavedAccount
{
	int level;
	Account account;
} SavedAccount;

/* In TopTransactionContext. */
static struct
{
	accounts_hash *accounts;
	List *saved; /* by level */
	bool has_on_conflict;
	bool allows_large_objects;
} xact;

/* ---------------------------------------------------------------- what was noted */

static const Account *account_of(Oid table)
{
	static const Account empty = {0};
	const Account *account = xact.accounts != NULL ? accounts_lookup(xact.accounts, table) : NULL;

	return account != NULL ? account : &empty;
}

static Account *change_account(Oid table)
{
	int level = GetCurrentTransactionNestLevel();
	Account *account;
	bool exists;

	if (xact.accounts == NULL)
		xact.accounts = accounts_create(TopTransactionContext, 7, NULL);
	account = accounts_insert(xact.accounts, table, &exists);
	if (!exists)
		*account = (Account){.table = table, .status = account->status, .level = 1};
	Assert(account->level <= level);
	if (account->level < level)
	{
		MemoryContext context = MemoryContextSwitchTo(TopTransactionContext);
		SavedAccount *saved = palloc(sizeof(*saved));

		*saved = (SavedAccount){level, *account};
		xact.saved = lappend(xact.saved, saved);
		account->level = level;
		MemoryContextSwitchTo(context);
	}
	return account;
}

void counts_begin_statement(const PlannedStmt *plan)
{
	const ModifyTable *top = (const ModifyTable *) plan->planTree;

	pgstat_track_counts = true;
	xact.allows_large_objects |= paxoskv_new_objects == NEW_OBJECTS_LOCAL;
	xact.has_on_conflict |= plan->hasModifyingCTE || (top != NULL && IsA(top, ModifyTable) &&
													  top->onConflictAction != ONCONFLICT_NONE);
}

void counts_add_note(const RowNote *note)
{
	Counts *noted = &change_account(note->table)->noted;

	if (!ItemPointerIsValid(&note->old))
		noted->inserted++;
	else if (ItemPointerIsValid(&note->new))
		noted->updated++;
	else
		noted->deleted++;
}

void counts_note_sent(Oid table)
{
	change_account(table)->has_steps = true;
}

void counts_end_transaction(void)
{
	memset(&xact, 0, sizeof(xact));
	/* A background worker, such as a subscription's, may never run a statement. */
	if (!pgstat_track_counts && MyBackendType == B_BG_WORKER && primary_is_in_use())
		pgstat_track_counts = true;
}

void counts_subxact_event(SubXactEvent event)
{
	int level = GetCurrentTransactionNestLevel();

	if (event != SUBXACT_EVENT_COMMIT_SUB && event != SUBXACT_EVENT_ABORT_SUB)
		return;
	for (int i = list_length(xact.saved) - 1; i >= 0; i--)
	{
		SavedAccount *saved = list_nth(xact.saved, i);
		Account *account = accounts_lookup(xact.accounts, saved->account.table);

		if (saved->level < level || account == NULL)
			break;
		if (event == SUBXACT_EVENT_ABORT_SUB)
			*account = saved->account;
		else
			account->level = saved->level = level - 1;
		/* After a commit, the parent needs the saved account unless it has one of its own. */
		if (account->level == saved->account.level)
		{
			xact.saved = list_delete_nth_cell(xact.saved, i);
			pfree(saved);
		}
	}
}

/* ---------------------------------------------------------------- what was written */

static Counts sum_levels(const PgStat_TableStatus *table)
{
	Counts sum = {0};

	for (const PgStat_TableXactStatus *level = table->trans; level != NULL && !sum.is_truncated;
		 level = level->upper)
		sum = (Counts){sum.inserted + level->tuples_inserted, sum.updated + level->tuples_updated,
					   sum.deleted + level->tuples_deleted, level->truncdropped};
	return sum;
}

static Counts written_to(Oid table)
{
	PgStat_EntryRef *entry = pgstat_fetch_pending_entry(PGSTAT_KIND_RELATION, MyDatabaseId, table);

	return entry != NULL ? sum_levels(entry->pending) : (Counts){0};
}

int64 counts_of_catalogs(void)
{
	int64 n = 0;
	ListCell *cell;

	foreach (cell, session_written_tables())
		if (((PgStat_TableStatus *) lfirst(cell))->compat_table_id < FirstNormalObjectId)
		{
			Counts counts = sum_levels(lfirst(cell));

			n += counts.inserted + counts.updated + counts.deleted;
		}
	return n;
}

/* ---------------------------------------------------------------- comparing */

/* When INSERT ... ON CONFLICT loses a race, it deletes the row that it has just inserted, and no trigger fires. */
static bool matches_notes(Oid table, Counts written)
{
	const Counts *noted = &account_of(table)->noted;
	int64 undone = xact.has_on_conflict ? Max(written.deleted - noted->deleted, 0) : 0;

	return written.inserted == noted->inserted + undone && written.deleted == noted->deleted + undone &&
		   written.updated == noted->updated && written.is_truncated == noted->is_truncated;
}

/* Pending events could pass for lost races, so those are not allowed for here. */
bool counts_are_complete(Oid table)
{
	Counts written = written_to(table);

	return matches_notes(table, written) && written.deleted == account_of(table)->noted.deleted;
}

void counts_settle(Oid table)
{
	Account *account = change_account(table);

	account->noted = written_to(table);
	account->has_steps = true;
}

bool counts_allow_difference(Oid table)
{
	return !account_of(table)->has_steps && !written_to(table).is_truncated;
}

/* Temporary tables pin their session only while they exist, and our own tables hold nothing of the client's. */
static bool keeps_rows_on_this_node(Oid table)
{
	RelationClass relation = relation_class(table);

	if (relation.persistence == RELPERSISTENCE_PERMANENT && relation_is_replicated(table))
		return false;
	return (relation.kind == RELKIND_RELATION || relation.kind == RELKIND_MATVIEW) &&
		   relation.persistence != RELPERSISTENCE_TEMP && relation.schema != replicated_schema() &&
		   relation.schema != get_namespace_oid(PAXOSKV_SCHEMA, true);
}

List *counts_find_missed(void)
{
	List *missed = NIL;
	ListCell *cell;

	foreach (cell, session_written_tables())
	{
		Oid table = ((PgStat_TableStatus *) lfirst(cell))->compat_table_id;

		if ((table < FirstNormalObjectId && table != LargeObjectRelationId) || !objects_are_replicated())
			continue;
		if (keeps_rows_on_this_node(table))
			session_note_local_rows();
		if (matches_notes(table, sum_levels(lfirst(cell))))
			continue;
		if (table == LargeObjectRelationId && !xact.allows_large_objects &&
			paxoskv_new_objects != NEW_OBJECTS_LOCAL)
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
							errmsg("cannot replicate a change to a large object"),
							errhint("Use a bytea column. To make the change on this node only, a superuser "
									"can set paxoskv.new_objects to \"local\"." PHYSICAL_MODE_HINT)));
		if (relation_has_replicated_rows(table))
			missed = lappend_oid(missed, table);
	}
	return missed;
}
