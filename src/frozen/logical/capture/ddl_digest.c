/*
 * ddl_digest.c - lists the objects that a statement has created, changed and dropped, and compares two such lists.
 *
 * The check for rewritten tables needs no digest, so it also works across major versions.  It leaves out unlogged tables, extensions'
 * scripts, snapshots, restores and the steps of version 0.4.0.  Invalid indexes differ between nodes, so a dropped index counts only if its
 * table remains, and replay has either dropped a valid index that the primary did not drop, or kept a valid one that it did (M29).
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/index.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/state_hash.h"
#include "frozen/logical/capture/ddl_digest.h"
#include "frozen/logical/capture/ddl_target.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/catalogs/description.h"
#include "frozen/logical/catalogs/index_choices.h"

#define CREATED '+'
#define CHANGED '='
#define DROPPED '-'

/* The entry of a dropped index has this before its qualified name, and its state in place of a hash. */
#define INDEX_PREFIX "index "
#define WAS_VALID "valid"

typedef struct Entry
{
	char *name;
	char *effect; /* one of the above, and the hash */
} Entry;

void digest_note_targets(StatementEffects *effects, Node *statement)
{
	ListCell *cell;

	effects->targets = statement_targets(statement);
	/* The descriptions of these tables have the OIDs of labels. */
	if (IsA(statement, AlterEnumStmt))
		foreach (cell,
				 catalog_query("SELECT partrelid FROM pg_partitioned_table WHERE partstrat = 'h'", NULL))
			effects->targets =
				lappend(effects->targets, object_address(RelationRelationId, atooid(lfirst(cell))));
}

List *digest_note_indexes(StatementEffects *effects, const Node *statement)
{
	List *relations = index_names_at_stake(statement, effects_objects(effects, RelationRelationId, true));
	ListCell *cell;

	foreach (cell, relations)
		effects->targets = lappend(effects->targets, object_address(RelationRelationId, lfirst_oid(cell)));
	return relations;
}

static List *add_entry(List *entries, char *name, char *effect)
{
	Entry *entry = palloc(sizeof(*entry));

	*entry = (Entry){name, effect};
	return lappend(entries, entry);
}

static int compare_entries(const ListCell *a, const ListCell *b)
{
	const Entry *left = lfirst(a);
	const Entry *right = lfirst(b);
	int order = (left->effect[0] == DROPPED) - (right->effect[0] == DROPPED);

	return order != 0 ? order : strcmp(left->name, right->name);
}

static bool is_created(const TouchedObject *object)
{
	return object->is_new && object->address.objectSubId == 0;
}

static int compare_objects(const TouchedObject *a, const TouchedObject *b)
{
	return memcmp(&a->address, &b->address, offsetof(ObjectAddress, objectSubId));
}

/* Of the reports on one object, that of its creation comes first. */
static int compare_reports(const ListCell *a, const ListCell *b)
{
	int order = compare_objects(lfirst(a), lfirst(b));

	return order != 0 ? order : is_created(lfirst(b)) - is_created(lfirst(a));
}

static List *sorted_reports(const StatementEffects *effects)
{
	List *reports = list_copy(effects->touched);
	ListCell *cell;

	foreach (cell, effects->targets)
	{
		TouchedObject *target = palloc0(sizeof(*target));

		target->address = *(ObjectAddress *) lfirst(cell);
		/* Replay has to attach the same indexes, so they count like new ones. */
		target->is_new = target->address.classId == RelationRelationId &&
						 get_rel_relispartition(target->address.objectId) &&
						 OidIsValid(IndexGetRelation(target->address.objectId, true));
		reports = lappend(reports, target);
	}
	list_sort(reports, compare_reports);
	return reports;
}

static List *add_value(List *entries, const char *what, Oid table, const char *text)
{
	uint64 hash = text != NULL ? state_hash_bytes(0, text, (uint32) strlen(text)).low : 0;

	return add_entry(entries,
					 psprintf("%s of relation %s", what, catalog_object_name(RelationRelationId, table)),
					 psprintf("%c%llx", CHANGED, (unsigned long long) hash));
}

/* Descriptions lack the values of added columns, which a copy or a rewrite moves into the rows, and bounds of user-defined types. */
static List *add_computed_values(List *entries, const StatementEffects *effects, const List *filled)
{
	ListCell *cell;

	foreach (cell, effects_new_columns(effects))
	{
		Oid table = ((ObjectAddress *) lfirst(cell))->objectId;
		AttrNumber column = (AttrNumber) ((ObjectAddress *) lfirst(cell))->objectSubId;

		if (relation_has_replicated_rows(table) && !list_member_oid(filled, table))
			entries =
				add_value(entries, psprintf("the value in new column %s", get_attname(table, column, false)),
						  table, describe_added_value(table, column));
	}
	foreach (cell, effects->reparented)
	{
		const char *bound = describe_partition_bound(lfirst_oid(cell));

		if (bound != NULL && relation_is_compared(lfirst_oid(cell)))
			entries = add_value(entries, "the partition bound", lfirst_oid(cell), bound);
	}
	return entries;
}

/* If the table is gone too, it does not matter which indexes it had. */
static List *add_dropped_indexes(List *entries, const StatementEffects *effects)
{
	ListCell *cell;

	foreach (cell, effects->dropped_indexes)
	{
		const DroppedIndex *index = lfirst(cell);

		if (relation_is_compared(index->table))
			entries = add_entry(
				entries, psprintf(INDEX_PREFIX "%s", quote_qualified_identifier(index->schema, index->name)),
				psprintf("%c%s", DROPPED, index->was_valid ? WAS_VALID : ""));
	}
	return entries;
}

static List *entries_of(const StatementEffects *effects, const List *filled)
{
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext memory = AllocSetContextCreate(caller, "paxoskv description", ALLOCSET_DEFAULT_SIZES);
	int settings = replicated_pin_settings();
	const TouchedObject *previous = NULL;
	List *entries = NIL;
	ListCell *cell;

	foreach (cell, sorted_reports(effects))
	{
		const TouchedObject *object = lfirst(cell);
		Description description;
		bool is_described;

		CHECK_FOR_INTERRUPTS();
		MemoryContextSwitchTo(memory);
		is_described = (previous == NULL || compare_objects(previous, object) != 0) &&
					   describe_object(object->address.classId, object->address.objectId, &description);
		MemoryContextSwitchTo(caller);
		if (is_described)
			entries = add_entry(entries, pstrdup(description.name),
								psprintf("%c%llx", is_created(object) ? CREATED : CHANGED,
										 (unsigned long long) description.hash));
		MemoryContextReset(memory);
		previous = object;
	}
	MemoryContextDelete(memory);
	entries = add_computed_values(entries, effects, filled);
	entries = add_dropped_indexes(entries, effects);
	replicated_unpin_settings(settings);
	foreach (cell, effects->dropped)
		entries = add_entry(entries, lfirst(cell), psprintf("%c", DROPPED));
	list_sort(entries, compare_entries);
	return entries;
}

List *digest_make(const StatementEffects *effects, const List *filled)
{
	List *digest = list_make1(DESCRIPTION_FORMAT);
	ListCell *cell;

	foreach (cell, entries_of(effects, filled))
		digest = lappend(lappend(digest, ((Entry *) lfirst(cell))->name), ((Entry *) lfirst(cell))->effect);
	return digest;
}

/*
 * A failed CREATE INDEX CONCURRENTLY leaves an invalid index that other nodes lack.  Under 0.4.0, a canceled DROP INDEX CONCURRENTLY left
 * one that is valid on other nodes, and missing from later copies.
 */
static bool is_harmless_index_drop(const Entry *own, const Entry *primary)
{
	const char *name = (own != NULL ? own : primary)->name;

	if (strncmp(name, INDEX_PREFIX, strlen(INDEX_PREFIX)) != 0)
		return false;
	if (own != NULL)
		return primary != NULL || strcmp(own->effect + 1, WAS_VALID) != 0;
	return strcmp(primary->effect + 1, WAS_VALID) != 0 ||
		   catalog_query("SELECT 1 FROM pg_index WHERE indexrelid = to_regclass($1) AND indisvalid",
						 name + strlen(INDEX_PREFIX)) == NIL;
}

/*
 * Returns what is wrong, or NULL.  Replay skips validation and adjusts defaults, so it does not alter quite the same objects as the
 * primary.  It must create and drop the same ones.
 */
static const char *judge(const Entry *own, const Entry *primary)
{
	if (is_harmless_index_drop(own, primary))
		return NULL;
	if (own != NULL && primary != NULL)
		return strcmp(own->effect + 1, primary->effect + 1) != 0
				   ? "The statement has left it with another definition."
				   : NULL;
	if ((own != NULL ? own : primary)->effect[0] == CHANGED)
		return NULL;
	return psprintf("The statement has %s it only on %s.",
					(own != NULL ? own : primary)->effect[0] == CREATED ? "created" : "dropped",
					own != NULL ? "this node" : "the primary");
}

void digest_check(const StatementEffects *effects, const List *digest, int level)
{
	List *expected = NIL;
	List *found;

	if (digest == NIL || strcmp(linitial(digest), DESCRIPTION_FORMAT) != 0)
		return;
	for (int i = 1; i + 1 < list_length(digest); i += 2)
		expected = add_entry(expected, list_nth(digest, i), list_nth(digest, i + 1));
	found = entries_of(effects, effects->rewritten);
	for (int i = 0, j = 0; i < list_length(found) || j < list_length(expected);)
	{
		int order = i == list_length(found) ? 1
					: j == list_length(expected)
						? -1
						: compare_entries(list_nth_cell(found, i), list_nth_cell(expected, j));
		const Entry *own = order <= 0 ? list_nth(found, i++) : NULL;
		const Entry *primary = order >= 0 ? list_nth(expected, j++) : NULL;
		const char *detail = judge(own, primary);

		if (detail != NULL)
			ereport(level, (errcode(ERRCODE_DATA_CORRUPTED),
							errmsg("%s differs from the primary's", (order <= 0 ? own : primary)->name),
							errdetail_internal("%s", detail)));
	}
}

/* A table that the primary has rewritten, for whatever reason, was emptied by an earlier step (M13). */
void digest_check_rewrites(const StatementEffects *effects)
{
	ListCell *cell;

	foreach (cell, effects->rewritten)
	{
		Relation table;

		if (!relation_has_replicated_rows(lfirst_oid(cell)))
			continue;
		table = table_open(lfirst_oid(cell), AccessShareLock);
		PushActiveSnapshot(GetLatestSnapshot());
		if (table_has_rows(table))
			ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED),
							errmsg("relation %s differs from the primary's",
								   catalog_object_name(RelationRelationId, lfirst_oid(cell))),
							errdetail("The statement has rewritten its rows only on this node.")));
		PopActiveSnapshot();
		table_close(table, AccessShareLock);
	}
}
