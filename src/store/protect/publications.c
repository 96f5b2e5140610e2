/*
 * publications.c - which publications and subscriptions of the protected tables are refused.
 *
 * They are judged when their command has run, as only then it is known which tables they have, and how.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_subscription_rel.h"
#include "commands/publicationcmds.h"
#include "lib/stringinfo.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/relcache.h"

#include "pg_compat.h"
#include "store/catalog/store_tables.h"
#include "store/client/client.h"
#include "store/protect/protect.h"

ReplicationChange protect_replication_change(const PlannedStmt *statement)
{
	const Node *command = statement->utilityStmt;
	ReplicationChange change = {false, NULL};

	change.subscription = IsA(command, CreateSubscriptionStmt) || IsA(command, AlterSubscriptionStmt);
	if (IsA(command, CreatePublicationStmt))
		change.publication = pstrdup(((const CreatePublicationStmt *) command)->pubname);
	if (IsA(command, AlterPublicationStmt))
		change.publication = pstrdup(((const AlterPublicationStmt *) command)->pubname);
	return change;
}

/* ---------------------------------------------------------------- subscriptions */

/* A subscription's worker writes past the executor's hook, and which tables it takes the publisher says. */
static void refuse_subscribed(Oid relation)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("a subscription cannot write to table \"%s.%s\"",
					get_namespace_name(get_rel_namespace(relation)), get_rel_name(relation)),
			 errdetail("Its contents are derived from the replicated log and must be the same on all nodes."),
			 errhint("Remove the table from the publication. If CREATE SUBSCRIPTION created a replication "
					 "slot on the publisher, drop it there.")));
}

static void check_subscriptions(void)
{
	Relation subscribed = table_open(SubscriptionRelRelationId, AccessShareLock);
	ListCell *cell;

	foreach (cell, protect_tables())
	{
		ScanKeyData key;
		SysScanDesc scan;
		bool found;

		ScanKeyInit(&key, Anum_pg_subscription_rel_srrelid, BTEqualStrategyNumber, F_OIDEQ,
					ObjectIdGetDatum(lfirst_oid(cell)));
		scan = systable_beginscan(subscribed, SubscriptionRelSrrelidSrsubidIndexId, true, NULL, 1, &key);
		found = HeapTupleIsValid(systable_getnext(scan));
		systable_endscan(scan);
		if (found)
			refuse_subscribed(lfirst_oid(cell));
	}
	table_close(subscribed, AccessShareLock);
}

/* ---------------------------------------------------------------- publications */

/* The names of the columns that tell subscribers which row it is. */
static char *identity_columns(Relation table)
{
	Bitmapset *columns = RelationGetIndexAttrBitmap(table, INDEX_ATTR_BITMAP_IDENTITY_KEY);
	StringInfoData names;
	int column = -1;

	initStringInfo(&names);
	while ((column = bms_next_member(columns, column)) >= 0)
		appendStringInfo(&names, "%s\"%s\"", names.len > 0 ? ", " : "",
						 get_attname(RelationGetRelid(table),
									 (AttrNumber) (column + FirstLowInvalidHeapAttributeNumber), false));
	return names.data;
}

/*
 * Of an ordinary table the server refuses the DELETE itself (CheckCmdReplicaIdentity).  Apply writes by the table's own
 * functions, so here subscribers would keep rows that are deleted.
 */
static void check_published(const Publication *publication, Relation table)
{
	bool by_filter = pub_rf_contains_invalid_column(publication->oid, table, NIL, false);

	if (!by_filter && !compat_lacks_identity(publication, table))
		return;
	ereport(
		ERROR,
		(errcode(ERRCODE_INVALID_COLUMN_REFERENCE),
		 errmsg("publication \"%s\" cannot publish updates and deletes of table \"%s.%s\"", publication->name,
				PAXOSKV_SCHEMA, RelationGetRelationName(table)),
		 by_filter
			 ? errdetail("Its WHERE clause uses a column that is not part of the table's replica identity.")
			 : errdetail("Its column list does not cover the table's replica identity."),
		 errhint("Use only %s in a WHERE clause, and include them in any column list. Alternatively, publish "
				 "only inserts, using WITH (publish = 'insert').",
				 identity_columns(table))));
}

static void check_publication(const char *name)
{
	const Publication *publication = GetPublicationByName(name, true);
	ListCell *cell;

	if (publication == NULL || !(publication->pubactions.pubupdate || publication->pubactions.pubdelete))
		return;
	foreach (cell, protect_tables())
	{
		Relation table = table_open(lfirst_oid(cell), AccessShareLock);

		check_published(publication, table);
		table_close(table, AccessShareLock);
	}
}

void protect_check_replication(ReplicationChange change)
{
	if (!change.subscription && change.publication == NULL)
		return;
	CommandCounterIncrement();
	if (change.subscription)
		check_subscriptions();
	if (change.publication != NULL && client_in_store_database())
		check_publication(change.publication);
}
