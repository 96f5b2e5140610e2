/*
 * index_choices.c - moves foreign keys to other indexes, and renames copied indexes.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/catalogs/index_choices.h"
#include "frozen/logical/objects.h"

/* ---------------------------------------------------------------- foreign keys */

#define AMBIGUOUS_KEYS                                                                                       \
	"SELECT unnest(ARRAY[nspname, t.relname, conname, x.relname]) FROM pg_index AS i "                       \
	"JOIN pg_class AS x ON x.oid = indexrelid "                                                              \
	"JOIN pg_depend ON (refclassid, refobjid) = ('pg_class'::regclass, x.oid) "                              \
	"JOIN pg_constraint AS k ON (k.tableoid, k.oid) = (classid, objid) "                                     \
	"JOIN pg_class AS t ON t.oid = conrelid JOIN pg_namespace AS n ON n.oid = t.relnamespace "               \
	"WHERE indrelid = $1::oid AND contype = 'f' AND conparentid = 0 "                                        \
	"AND ('s', nspname) IN (TABLE paxoskv.replicated_objects) AND EXISTS (SELECT FROM pg_index "             \
	"WHERE indrelid = $1::oid AND indexrelid <> x.oid AND indisunique AND indkey::int2[] @> confkey)"

static List *describe_keys_to(Oid table)
{
	int n_unique = 0;
	ListCell *cell;

	foreach (cell, catalog_rows(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, table))
		n_unique += ((Form_pg_index) GETSTRUCT(((CatalogRow *) lfirst(cell))->tuple))->indisunique;
	return n_unique > 1 ? catalog_query(AMBIGUOUS_KEYS, psprintf("%u", table)) : NIL;
}

List *key_indexes_describe(const Node *statement)
{
	const AlterTableStmt *alter = (const AlterTableStmt *) statement;
	const DropStmt *drop = (const DropStmt *) statement;
	List *texts = NIL;
	ListCell *cell;

	foreach (cell, IsA(alter, AlterTableStmt) ? alter->cmds : NIL)
	{
		AlterTableType action = lfirst_node(AlterTableCmd, cell)->subtype;

		if (action == AT_DropConstraint || action == AT_DropColumn || action == AT_AlterColumnType)
			return describe_keys_to(RangeVarGetRelid(alter->relation, NoLock, true));
	}
	foreach (cell, IsA(drop, DropStmt) && drop->removeType == OBJECT_INDEX ? drop->objects : NIL)
	{
		Oid index = RangeVarGetRelid(makeRangeVarFromNameList(lfirst(cell)), NoLock, true);

		texts = list_concat(texts, describe_keys_to(IndexGetRelation(index, true)));
	}
	return texts;
}

List *key_index_describe(Oid constraint)
{
	const CatalogRow *row = catalog_row(ConstraintRelationId, constraint);
	Form_pg_constraint key = row != NULL ? (Form_pg_constraint) GETSTRUCT(row->tuple) : NULL;

	if (key == NULL || key->contype != CONSTRAINT_FOREIGN)
		return NIL;
	return list_make4(get_namespace_name(key->connamespace), get_rel_name(key->conrelid),
					  NameStr(key->conname), get_rel_name(key->conindid));
}

/* A key has a child for each partition of either table. */
static void move_key(CatalogRow *row, Oid index)
{
	Form_pg_constraint key = (Form_pg_constraint) GETSTRUCT(row->tuple);
	ListCell *cell;

	if (IndexGetRelation(index, false) != key->confrelid)
	{
		Relation partition = table_open(key->confrelid, AccessShareLock);

		index = index_get_partition(partition, index);
		table_close(partition, NoLock);
	}
	if (!OidIsValid(index) || index == key->conindid)
		return;
	(void) changeDependencyFor(ConstraintRelationId, key->oid, RelationRelationId, key->conindid, index);
	key->conindid = index;
	update_catalog_tuple(ConstraintRelationId, row->tuple);
	foreach (cell, catalog_rows(TriggerRelationId, TriggerConstraintIndexId, Anum_pg_trigger_tgconstraint,
								key->oid))
	{
		((Form_pg_trigger) GETSTRUCT(((CatalogRow *) lfirst(cell))->tuple))->tgconstrindid = index;
		update_catalog_tuple(TriggerRelationId, ((CatalogRow *) lfirst(cell))->tuple);
	}
	foreach (cell, catalog_rows(ConstraintRelationId, ConstraintParentIndexId, Anum_pg_constraint_conparentid,
								key->oid))
		move_key(lfirst(cell), index);
}

/* If this node lacks one of the objects, the statement's digest or the next comparison reports that. */
void key_indexes_adopt(const List *texts)
{
	for (int i = 0; i + 3 < list_length(texts); i += 4)
	{
		Oid table = get_relname_relid(list_nth(texts, i + 1), get_namespace_oid(list_nth(texts, i), true));
		CatalogRow *row = catalog_row(ConstraintRelationId,
									  get_relation_constraint_oid(table, list_nth(texts, i + 2), true));
		Oid referenced = row != NULL ? ((Form_pg_constraint) GETSTRUCT(row->tuple))->confrelid : InvalidOid;
		Oid index = get_relname_relid(list_nth(texts, i + 3), get_rel_namespace(referenced));

		if (row != NULL && OidIsValid(index))
			move_key(row, index);
	}
}

/* ---------------------------------------------------------------- the names of copied indexes */

#define NAMELESS_DEFINITION                                                                                  \
	"SELECT concat(indisunique, substring(pg_get_indexdef(indexrelid) FROM ' USING .*'), "                   \
	"(SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE (conrelid, conindid) = (indrelid, "          \
	"indexrelid) "                                                                                           \
	"AND contype <> 'f')) FROM pg_index WHERE indexrelid = $1::oid"

static bool has_like_clause(const Node *statement)
{
	ListCell *cell;

	foreach (cell, IsA(statement, CreateStmt) ? ((const CreateStmt *) statement)->tableElts : NIL)
		if (IsA(lfirst(cell), TableLikeClause))
			return true;
	return false;
}

/* Whether the statement can create constraints, and choose the names of their indexes. */
static bool can_name_indexes(const Node *statement)
{
	const List *commands = IsA(statement, AlterTableStmt) ? ((const AlterTableStmt *) statement)->cmds : NIL;

	return IsA(statement, CreateStmt) ||
		   (commands != NIL && linitial_node(AlterTableCmd, commands)->subtype != AT_AttachPartition);
}

/* PostgreSQL appends a number if a name is taken, possibly by an invalid index that no other node has. */
static bool has_numbered_index(const List *relations)
{
	ListCell *cell;

	foreach (cell, relations)
	{
		const char *name = get_rel_name(lfirst_oid(cell));

		if (OidIsValid(IndexGetRelation(lfirst_oid(cell), true)) &&
			isdigit((unsigned char) name[strlen(name) - 1]))
			return true;
	}
	return false;
}

static char *place_below(Oid index, Oid table)
{
	return psprintf("%s %s", catalog_object_name(RelationRelationId, table),
					get_rel_name(llast_oid(lcons_oid(index, get_partition_ancestors(index)))));
}

/* Identifies a partition's index by its table and its topmost parent, and any other by its definition or, if that is not wanted, as NULL. */
static char *place_of(Oid index, bool by_definition)
{
	Oid table = IndexGetRelation(index, true);

	if (!OidIsValid(table) || get_rel_relkind(table) == RELKIND_TOASTVALUE)
		return NULL;
	if (!get_rel_relispartition(index))
		return by_definition ? linitial(catalog_query(NAMELESS_DEFINITION, psprintf("%u", index))) : NULL;
	return place_below(index, table);
}

List *index_names_at_stake(const Node *statement, const List *created)
{
	const List *commands = IsA(statement, AlterTableStmt) ? ((const AlterTableStmt *) statement)->cmds : NIL;
	const AlterTableCmd *command = commands != NIL ? linitial(commands) : NULL;
	List *relations = list_copy(created);
	ListCell *index;
	ListCell *cell;

	foreach (cell, created)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_PARTITIONED_INDEX)
			relations = list_concat(relations, find_all_inheritors(lfirst_oid(cell), NoLock, NULL));
	if (command != NULL && command->subtype == AT_AttachPartition)
		foreach (cell,
				 find_all_inheritors(RangeVarGetRelid(((PartitionCmd *) command->def)->name, NoLock, false),
									 NoLock, NULL))
			foreach (index, catalog_rows(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid,
										 lfirst_oid(cell)))
				relations = lappend_oid(
					relations,
					((Form_pg_index) GETSTRUCT(((CatalogRow *) lfirst(index))->tuple))->indexrelid);
	list_sort(relations, list_oid_cmp);
	list_deduplicate_oid(relations);
	return relations;
}

List *index_names_describe(const Node *statement, const List *relations)
{
	bool by_definition =
		has_like_clause(statement) || (can_name_indexes(statement) && has_numbered_index(relations));
	List *texts = NIL;
	ListCell *cell;

	foreach (cell, relations)
	{
		char *place = place_of(lfirst_oid(cell), by_definition);

		if (place != NULL)
			texts = lappend(lappend(texts, place), get_rel_name(lfirst_oid(cell)));
	}
	return texts;
}

static void rename_index(Oid index, const char *name)
{
	RenameRelationInternal(index, name, true, true);
	CommandCounterIncrement();
}

static Oid parent_of(Oid index)
{
	return get_rel_relispartition(index) ? get_partition_parent(index, true) : InvalidOid;
}

/* Attaches an index that has no parent, or detaches one if "parent" is invalid. */
static void set_parent(Oid id, Oid parent)
{
	Relation index = index_open(id, ShareUpdateExclusiveLock);
	Oid constraint = get_index_constraint(OidIsValid(parent) ? parent : parent_of(id));

	if (OidIsValid(constraint))
		ConstraintSetParentConstraint(get_index_constraint(id), OidIsValid(parent) ? constraint : InvalidOid,
									  index->rd_index->indrelid);
	if (parent != parent_of(id))
		IndexSetParentIndex(index, parent);
	index_close(index, NoLock);
	CommandCounterIncrement();
}

/* The child of a foreign key has to use a partition of its parent's index. */
static void realign_keys(Oid index)
{
	ListCell *cell;

	foreach (cell, dependents_of(RelationRelationId, index))
	{
		const ObjectAddress *object = &((Dependency *) lfirst(cell))->object;
		CatalogRow *row = object->classId == ConstraintRelationId
							  ? catalog_row(ConstraintRelationId, object->objectId)
							  : NULL;
		Form_pg_constraint key = row != NULL ? (Form_pg_constraint) GETSTRUCT(row->tuple) : NULL;
		CatalogRow *parent = key != NULL && key->contype == CONSTRAINT_FOREIGN
								 ? catalog_row(ConstraintRelationId, key->conparentid)
								 : NULL;

		if (parent != NULL)
			move_key(row, ((Form_pg_constraint) GETSTRUCT(parent->tuple))->conindid);
	}
}

static void swap_parents(Oid a, Oid b)
{
	Oid parents[] = {parent_of(a), parent_of(b)};

	set_parent(a, InvalidOid);
	set_parent(b, InvalidOid);
	set_parent(a, parents[1]);
	set_parent(b, parents[0]);
	realign_keys(a);
	realign_keys(b);
}

/* On the primary, an index of that name is in this one's place.  If that is not new, this node has attached another of two equal ones. */
static void take_name(Oid index, const char *name, const List *created)
{
	const char *old_name = get_rel_name(index);
	Oid holder = get_relname_relid(name, get_rel_namespace(index));

	if (IndexGetRelation(holder, true) == IndexGetRelation(index, false) &&
		!(list_member_oid(created, holder) && list_member_oid(created, index)))
	{
		swap_parents(index, holder);
		return;
	}
	rename_index(index, psprintf("paxoskv_renamed_%u", index));
	if (list_member_oid(created, holder))
		rename_index(holder, old_name);
	rename_index(index, name);
}

/* Returns whether the index was out of place.  Equal indexes share a place, and each may have any of its names. */
static bool correct_index(Oid index, bool by_definition, const List *created, const List *texts)
{
	const char *place = place_of(index, by_definition);
	const char *name = NULL;

	for (int i = 0; place != NULL && i + 1 < list_length(texts); i += 2)
		if (strcmp(list_nth(texts, i), place) == 0)
		{
			name = list_nth(texts, i + 1);
			if (strcmp(name, get_rel_name(index)) == 0)
				return false;
		}
	if (name != NULL)
		take_name(index, name, created);
	return name != NULL;
}

/* Partitioned indexes come first, because they take their own partitions along.  Each correction settles one place. */
void index_names_adopt(const Node *statement, const List *created, const List *texts)
{
	bool by_definition = can_name_indexes(statement);
	ListCell *cell;

	for (const char *kind = "Ii"; texts != NIL && *kind != '\0'; kind++)
		foreach (cell, index_names_at_stake(statement, created))
			for (int i = 0; i < list_length(texts) && get_rel_relkind(lfirst_oid(cell)) == *kind; i++)
				if (!correct_index(lfirst_oid(cell), by_definition, created, texts))
					break;
}

/* ---------------------------------------------------------------- ATTACH PARTITION */

/* An index that is not live is missing from its table's list. */
static void set_live(Oid index, bool is_live)
{
	CatalogRow *row =
		linitial(catalog_rows(IndexRelationId, IndexRelidIndexId, Anum_pg_index_indexrelid, index));
	Form_pg_index form = (Form_pg_index) GETSTRUCT(row->tuple);

	form->indislive = is_live;
	CacheInvalidateRelcacheByRelid(form->indrelid);
	update_catalog_tuple(IndexRelationId, row->tuple);
}

/* Returns the existing index of the partition that the primary has attached to this parent, or InvalidOid. */
static Oid chosen_child(Oid parent, Oid partition, const List *texts)
{
	const char *place = place_below(parent, partition);
	Oid child = InvalidOid;

	for (int i = 0; i + 1 < list_length(texts); i += 2)
		if (strcmp(list_nth(texts, i), place) == 0)
			child = get_relname_relid(list_nth(texts, i + 1), get_rel_namespace(partition));
	return IndexGetRelation(child, true) == partition && get_index_isvalid(child) &&
				   !get_rel_relispartition(child)
			   ? child
			   : InvalidOid;
}

List *index_parents_adopt(const Node *statement, const List *texts)
{
	const AlterTableStmt *alter = (const AlterTableStmt *) statement;
	const AlterTableCmd *command = texts != NIL && IsA(alter, AlterTableStmt) ? linitial(alter->cmds) : NULL;
	List *hidden = NIL;
	Oid table;
	Oid partition;
	ListCell *cell;

	if (command == NULL || command->subtype != AT_AttachPartition)
		return NIL;
	table = RangeVarGetRelid(alter->relation, ShareUpdateExclusiveLock, false);
	partition = RangeVarGetRelid(((PartitionCmd *) command->def)->name, AccessExclusiveLock, false);
	foreach (cell, catalog_rows(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, table))
	{
		Oid parent = ((Form_pg_index) GETSTRUCT(((CatalogRow *) lfirst(cell))->tuple))->indexrelid;
		Oid child = chosen_child(parent, partition, texts);

		if (!OidIsValid(child))
			continue;
		set_parent(child, parent);
		set_live(parent, false);
		hidden = lappend_oid(hidden, parent);
	}
	return hidden;
}

void index_parents_reveal(const List *hidden)
{
	ListCell *cell;

	foreach (cell, hidden)
		set_live(lfirst_oid(cell), true);
}
