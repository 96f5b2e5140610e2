/*
 * ddl_validate.c - what may be defined in schema "replicated".
 *
 * All nodes run a definition by themselves.  So it may use only what each of them has, and its result may depend on no clock,
 * no session and no node; and rows are sent as texts, which have to mean the same everywhere.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_type.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_collate.h"
#include "parser/parse_expr.h"
#include "parser/parse_relation.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "rewrite/rewriteHandler.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg_compat.h"
#include "catalog/store_tables.h"
#include "client/relation_locks.h"
#include "replicated/ddl_execute.h"
#include "replicated/ddl_validate.h"
#include "replicated/index_limits.h"
#include "replicated/sequences.h"
#include "replicated/table.h"

#define WHY_RECOMPUTED                                                                                       \
	"Unless the table fits in one command, each node computes the values for existing rows, and they could " \
	"differ."

/* An expression that gives values to existing rows. */
static void check_values(Node *expression, const char *where, bool recomputes)
{
	if (recomputes)
		expression_check_deterministic(expression, where);
	else
		(void) expression_check_portable(expression, where);
}

/* Whether the definition that has just run made or changed that row of a catalog. */
static bool is_written_now(int cache, Oid object)
{
	HeapTuple tuple = SearchSysCache1(cache, ObjectIdGetDatum(object));
	bool result;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for object %u", object);
	result = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));
	ReleaseSysCache(tuple);
	return result;
}

/* ---------------------------------------------------------------- statements */

bool ddl_is_supported(const Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateStmt:
		case T_IndexStmt:
		case T_AlterTableStmt:
		case T_DropStmt:
		case T_RenameStmt:
		case T_CreateSeqStmt:
		case T_AlterSeqStmt:
		case T_CreateEnumStmt:
		case T_AlterEnumStmt:
		case T_CreateDomainStmt:
		case T_AlterDomainStmt:
		case T_ViewStmt:
		case T_CreateFunctionStmt:
		case T_CreateTrigStmt:
		case T_CreatePolicyStmt:
		case T_AlterPolicyStmt:
		case T_CreateStatsStmt:
		case T_CommentStmt:
			return true;
		default:
			return false;
	}
}

const RangeVar *ddl_target_relation(const Node *command)
{
	switch (nodeTag(command))
	{
		case T_IndexStmt:
			return ((const IndexStmt *) command)->relation;
		case T_AlterTableStmt:
			return ((const AlterTableStmt *) command)->relation;
		case T_RenameStmt:
			return ((const RenameStmt *) command)->relation;
		case T_AlterSeqStmt:
			return ((const AlterSeqStmt *) command)->sequence;
		case T_CreateTrigStmt:
			return ((const CreateTrigStmt *) command)->relation;
		case T_CreatePolicyStmt:
			return ((const CreatePolicyStmt *) command)->table;
		case T_AlterPolicyStmt:
			return ((const AlterPolicyStmt *) command)->table;
		case T_CreateStatsStmt:
			return IsA(linitial(((const CreateStatsStmt *) command)->relations), RangeVar)
					   ? linitial(((const CreateStatsStmt *) command)->relations)
					   : NULL;
		default:
			return NULL;
	}
}

static bool is_own_function(Oid function, void *context)
{
	return function >= FirstNormalObjectId && get_func_namespace(function) != replicated_schema();
}

/* Whether an expression calls a function that other nodes may not have. */
static bool calls_own_function(Node *node, void *context)
{
	return node != NULL && (check_functions_in_node(node, is_own_function, context) ||
							expression_tree_walker(node, calls_own_function, context));
}

/* Even where the rows travel, each node plans the expression, which runs the functions that have constant arguments. */
static void check_new_type(const AlterTableStmt *alter, const AlterTableCmd *command, bool recomputes)
{
	const ColumnDef *definition = castNode(ColumnDef, command->def);
	Relation table;
	ParseState *parser;
	Node *using;

	if (definition->raw_default == NULL)
		return;
	table = table_openrv(alter->relation, AccessShareLock);
	parser = make_parsestate(NULL);
	addNSItemToQuery(parser, addRangeTableEntryForRelation(parser, table, AccessShareLock, NULL, false, true),
					 false, true, true);
	using = transformExpr(parser, definition->raw_default, EXPR_KIND_ALTER_COL_TRANSFORM);
	assign_expr_collations(parser, using);
	table_close(table, NoLock);
	if ((recomputes && contain_mutable_functions(using)) || calls_own_function(using, NULL))
		ddl_refuse("a new type whose USING depends on time, session, chance or a function of this node",
				   WHY_RECOMPUTED,
				   "Add a column of the new type, fill it with UPDATE, and drop the old one.");
	check_values(using, "a new type with a USING", recomputes);
}

/* What is no sequence, or no type of one, is left to PostgreSQL's own errors. */
static bool narrows_sequence(Oid sequence, const TypeName *name)
{
	Oid type = LookupTypeNameOid(NULL, name, true);

	return (type == INT2OID || type == INT4OID) && get_rel_relkind(sequence) == RELKIND_SEQUENCE &&
		   get_typlen(type) < get_typlen(sequences_type(sequence));
}

pg_noreturn static void refuse_sequence_change(void)
{
	ddl_refuse("this change of a sequence", "Each node has a part of its numbers.",
			   "RESTART WITH has it go on elsewhere. For another start, step or limit, or a smaller type, "
			   "make a new one.");
}

/* Nodes have other starts and other last numbers, so that limits could be possible on some of them alone. */
static void check_sequence_options(const List *options)
{
	ListCell *cell;

	foreach (cell, options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "restart") != 0 && strcmp(option->defname, "cycle") != 0 &&
			strcmp(option->defname, "cache") != 0 && strcmp(option->defname, "owned_by") != 0 &&
			strcmp(option->defname, "generated") != 0 && strcmp(option->defname, "as") != 0)
			refuse_sequence_change();
	}
}

static void check_alter_sequence(const AlterSeqStmt *alter)
{
	ListCell *cell;

	check_sequence_options(alter->options);
	foreach (cell, alter->options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "as") == 0 &&
			narrows_sequence(RangeVarGetRelid(alter->sequence, NoLock, true),
							 castNode(TypeName, option->arg)))
			refuse_sequence_change();
	}
}

/* The sequence of an identity column gets the column's new type; its old one may be larger than the column's. */
static void check_new_identity_type(const AlterTableStmt *alter, const AlterTableCmd *command)
{
	Oid table = RangeVarGetRelid(alter->relation, NoLock, true);
	HeapTuple tuple = SearchSysCacheCopyAttName(table, command->name);
	Form_pg_attribute attribute = HeapTupleIsValid(tuple) ? (Form_pg_attribute) GETSTRUCT(tuple) : NULL;
	ListCell *cell;

	if (attribute == NULL || attribute->attidentity == '\0')
		return;
	foreach (cell, sequences_of_table(table))
	{
		const SequenceColumn *column = lfirst(cell);

		if (column->column == attribute->attnum &&
			narrows_sequence(column->sequence, castNode(ColumnDef, command->def)->typeName))
			ddl_refuse("a smaller type for a column that has a sequence",
					   "On some nodes its last number may not fit.",
					   "Make it a bigint; or DROP IDENTITY first.");
	}
}

/* The default that the rows get would be gone when check_added_columns() looks for it. */
static void check_new_default(const AlterTableStmt *alter, const char *column)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		if (command->subtype == AT_AddColumn &&
			strcmp(castNode(ColumnDef, command->def)->colname, column) == 0)
			ddl_refuse("a new column whose default is changed in the same statement",
					   "Nodes could make other values for the rows that there are.", "Use two statements.");
	}
}

static void check_alter(const AlterTableStmt *alter, bool recomputes)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		switch (command->subtype)
		{
			case AT_AlterColumnType:
				check_new_type(alter, command, recomputes);
				check_new_identity_type(alter, command);
				break;
			case AT_ColumnDefault:
				check_new_default(alter, command->name);
				break;
			case AT_SetIdentity:
				check_sequence_options(castNode(List, command->def));
				break;
			case AT_SetUnLogged:
			case AT_AddInherit:
			case AT_AttachPartition:
			case AT_DetachPartition:
			case AT_EnableTrigAll:
			case AT_DisableTrigAll:
			case AT_DisableTrigUser:
			case AT_ChangeOwner:
			case AT_SetTableSpace:
				ddl_refuse("this change", "It concerns one server, or rows that would not be replicated.",
						   "See docs/using/tables.md for what can be changed.");
				break;
			default:
				break;
		}
	}
}

/* What is copied leaves no dependency behind. */
static void check_create(const CreateStmt *create)
{
	ListCell *cell;

	foreach (cell, create->tableElts)
	{
		const TableLikeClause *like = lfirst(cell);

		if (IsA(like, TableLikeClause) && like->relation->schemaname != NULL &&
			strcmp(like->relation->schemaname, REPLICATED_SCHEMA) != 0)
			ddl_refuse("the columns of a table in another schema",
					   "Other nodes may not have it, or have another one.", "Write the columns.");
	}
}

/* DROP, RENAME and COMMENT are also there for roles, schemas and all else that a node has of its own. */
static bool is_of_defined_kind(const Node *statement)
{
	switch (IsA(statement, DropStmt)      ? ((const DropStmt *) statement)->removeType
			: IsA(statement, RenameStmt)  ? ((const RenameStmt *) statement)->renameType
			: IsA(statement, CommentStmt) ? ((const CommentStmt *) statement)->objtype
										  : OBJECT_TABLE)
	{
		case OBJECT_TABLE:
		case OBJECT_INDEX:
		case OBJECT_SEQUENCE:
		case OBJECT_VIEW:
		case OBJECT_COLUMN:
		case OBJECT_TABCONSTRAINT:
		case OBJECT_TRIGGER:
		case OBJECT_POLICY:
		case OBJECT_TYPE:
		case OBJECT_DOMAIN:
		case OBJECT_DOMCONSTRAINT:
		case OBJECT_FUNCTION:
		case OBJECT_PROCEDURE:
		case OBJECT_ROUTINE:
		case OBJECT_STATISTIC_EXT:
			return true;
		default:
			return false;
	}
}

static void check_collations(const char *sql)
{
	const char *name = find_local_collation(sql);

	if (name != NULL)
		ddl_refuse(psprintf("the collation \"%s\"", name),
				   "Other nodes may not have it, or sort by other rules.",
				   "Leave it out or use \"C\", and name it in the queries that need it.");
}

Node *ddl_parse_supported(const char *sql)
{
	List *statements = raw_parser(sql, RAW_PARSE_DEFAULT);
	Node *statement;

	if (list_length(statements) != 1)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("paxos_define() takes one statement at a time"),
						errdetail("This text has %d.", list_length(statements))));
	statement = linitial_node(RawStmt, statements)->stmt;
	if (!ddl_is_supported(statement) || !is_of_defined_kind(statement) ||
		(IsA(statement, IndexStmt) && ((IndexStmt *) statement)->concurrent) ||
		(IsA(statement, AlterEnumStmt) && ((AlterEnumStmt *) statement)->oldVal != NULL))
		ereport(
			ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("paxos_define() cannot run this statement"),
			 errdetail(WHAT_CAN_BE_DEFINED),
			 errhint(
				 "Rows are changed by ordinary statements or paxos_execute(). GRANT is run on each node.")));
	check_collations(sql);
	return statement;
}

pg_noreturn static void refuse_other_schema(const char *schema)
{
	ddl_refuse(psprintf("a definition that names something in schema \"%s\"", schema),
			   "Other nodes may not have it, or have another one.",
			   "Define it by paxos_define(), too, or use what PostgreSQL has built in.");
}

static void check_target_schema(const char *schema)
{
	if (schema != NULL && strcmp(schema, REPLICATED_SCHEMA) != 0 &&
		!OidIsValid(get_namespace_oid(schema, true)))
		refuse_other_schema(schema);
}

static const char *dropped_schema(const DropStmt *drop, Node *object)
{
	const List *names = IsA(object, TypeName)         ? ((const TypeName *) object)->names
						: IsA(object, ObjectWithArgs) ? ((const ObjectWithArgs *) object)->objname
													  : castNode(List, object);
	int at = list_length(names) -
			 (drop->removeType == OBJECT_TRIGGER || drop->removeType == OBJECT_POLICY ? 3 : 2);

	return at >= 0 ? strVal(list_nth(names, at)) : NULL;
}

/* IF EXISTS passes over a schema that this node lacks, and check_names() never hears of it.  Another node may have it. */
static void check_targets(const Node *statement)
{
	ListCell *cell;

	if (ddl_target_relation(statement) != NULL)
		check_target_schema(ddl_target_relation(statement)->schemaname);
	if (IsA(statement, DropStmt))
		foreach (cell, ((const DropStmt *) statement)->objects)
			check_target_schema(dropped_schema((const DropStmt *) statement, lfirst(cell)));
}

void ddl_validate_statement(const Node *statement, bool recomputes)
{
	check_targets(statement);
	if (IsA(statement, AlterTableStmt))
		check_alter((const AlterTableStmt *) statement, recomputes);
	if (IsA(statement, AlterSeqStmt))
		check_alter_sequence((const AlterSeqStmt *) statement);
	if (IsA(statement, CreateStmt))
		check_create((const CreateStmt *) statement);
}

/* ---------------------------------------------------------------- columns */

/* W12: whether values are texts that mean the same on every node. */
static bool is_same_text(Oid type)
{
	Oid element = get_element_type(type);

	/* The elements' domain would check them again on each node. */
	if (OidIsValid(element))
		return get_typtype(element) != TYPTYPE_DOMAIN && is_same_text(element);
	switch (get_typtype(type))
	{
		case TYPTYPE_DOMAIN:
			return is_same_text(getBaseType(type));
		case TYPTYPE_ENUM:
			return true; /* the dependencies say whose it is */
		case TYPTYPE_BASE:
		case TYPTYPE_RANGE:
		case TYPTYPE_MULTIRANGE:
			break;
		default:
			return false;
	}
	switch (type)
	{
		case REGPROCOID:
		case REGPROCEDUREOID:
		case REGOPEROID:
		case REGOPERATOROID:
		case REGCLASSOID:
		case REGTYPEOID:
		case REGROLEOID:
		case REGNAMESPACEOID:
		case REGCONFIGOID:
		case REGDICTIONARYOID:
		case REGCOLLATIONOID:
		case CASHOID:
		case TIDOID:
		case XIDOID:
		case CIDOID:
		case XID8OID:
		case ACLITEMOID:
			return false;
		default:
			return type < FirstNormalObjectId;
	}
}

static void check_column(Relation table, Form_pg_attribute column)
{
	if (column->attisdropped)
		return;
	/* A virtual column is computed by whichever node reads it, or validates a constraint on it. */
	if (column->attgenerated != '\0' && column->attgenerated != ATTRIBUTE_GENERATED_STORED)
		expression_check_deterministic(build_column_default(table, column->attnum),
									   "a virtual generated column");
	if (!is_same_text(column->atttypid))
		ddl_refuse(
			psprintf("column \"%s\" of type %s", NameStr(column->attname), format_type_be(column->atttypid)),
			"Its text could mean something else on another node.",
			"Use a built-in type such as text, bigint or jsonb.");
}

/* What values that there are are checked by: each node does it at its time and in its locale. */
static void check_domain(Oid type)
{
	CoerceToDomain conversion = {.xpr.type = T_CoerceToDomain, .resulttype = type};

	expression_check_deterministic((Node *) &conversion, "a check of the rows that there are");
}

static bool alters(const Node *statement, Relation table)
{
	return IsA(statement, AlterTableStmt) && strcmp(((const AlterTableStmt *) statement)->relation->relname,
													RelationGetRelationName(table)) == 0;
}

/* New columns, and those of another type, have their values checked by the domain that is their type. */
static void check_retyped_columns(const Node *statement, Relation table)
{
	ListCell *cell;

	if (!alters(statement, table))
		return;
	foreach (cell, ((const AlterTableStmt *) statement)->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);
		AttrNumber number = InvalidAttrNumber;

		if (command->subtype == AT_AddColumn)
			number = get_attnum(RelationGetRelid(table), castNode(ColumnDef, command->def)->colname);
		else if (command->subtype == AT_AlterColumnType)
			number = get_attnum(RelationGetRelid(table), command->name);
		if (number > 0)
			check_domain(TupleDescAttr(RelationGetDescr(table), number - 1)->atttypid);
	}
}

static void check_altered_domain(const Node *statement)
{
	const AlterDomainStmt *alter = (const AlterDomainStmt *) statement;

	if (IsA(alter, AlterDomainStmt) &&
		(alter->subtype == 'V' ||
		 (alter->subtype == 'C' && !castNode(Constraint, alter->def)->skip_validation)))
		check_domain(GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid,
									 CStringGetDatum(strVal(llast(alter->typeName))),
									 ObjectIdGetDatum(replicated_schema())));
}

/* Where its value travels, no node evaluates a default.  A generation expression is planned in any case. */
static void check_added_columns(const Node *statement, Relation table, bool recomputes)
{
	ListCell *cell;

	if (!alters(statement, table))
		return;
	foreach (cell, ((const AlterTableStmt *) statement)->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);
		AttrNumber number;

		if (command->subtype != AT_AddColumn)
			continue;
		number = get_attnum(RelationGetRelid(table), castNode(ColumnDef, command->def)->colname);
		if (number <= 0 ||
			(!recomputes && TupleDescAttr(RelationGetDescr(table), number - 1)->attgenerated == '\0'))
			continue;
		if (contain_mutable_functions(build_column_default(table, number)))
			ddl_refuse("a new column whose default depends on time, a sequence or chance", WHY_RECOMPUTED,
					   "Add the column without a default, fill it with UPDATE, then set the default.");
		check_values(build_column_default(table, number), "a new column with a value", recomputes);
	}
}

/* Likewise those of a generated column that gets another expression. */
static void check_new_expressions(const Node *statement, Relation table, bool recomputes)
{
	ListCell *cell;

	if (!alters(statement, table))
		return;
	foreach (cell, ((const AlterTableStmt *) statement)->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		if (compat_sets_expression(command->subtype))
			check_values(build_column_default(table, get_attnum(RelationGetRelid(table), command->name)),
						 "a column with a new expression", recomputes);
	}
}

/* ---------------------------------------------------------------- tables */

/* As it was written: the relation has calls with constant arguments folded away. */
static Node *index_expressions(Relation index, AttrNumber column)
{
	bool is_null;
	Datum stored = SysCacheGetAttr(INDEXRELID, index->rd_indextuple, column, &is_null);

	return is_null ? NULL : stringToNode(TextDatumGetCString(stored));
}

static void check_index_expressions(Relation index)
{
	Node *expressions = (Node *) list_make2(index_expressions(index, Anum_pg_index_indexprs),
											index_expressions(index, Anum_pg_index_indpred));
	ListCell *cell;

	if (index->rd_index->indisunique || index->rd_index->indisexclusion)
		expression_check_deterministic(expressions, "a unique index");
	foreach (cell, expression_check_portable(expressions, "an index"))
		if (is_written_now(PROCOID, lfirst_oid(cell)))
			ddl_refuse(psprintf("another body or name of function \"%s\", which index \"%s\" uses",
								get_func_name(lfirst_oid(cell)), RelationGetRelationName(index)),
					   "A node that builds the index anew would have another one than the others.",
					   "Drop the index first, and define it again afterwards.");
}

static void check_index(Oid id)
{
	Relation index = index_open(id, AccessShareLock);

	check_index_expressions(index);
	if (index->rd_index->indisprimary && index->rd_rel->relam != BTREE_AM_OID)
		ddl_refuse("a primary key WITHOUT OVERLAPS", "Other nodes find a row by an equal key.",
				   "Make it UNIQUE, and add an id bigserial PRIMARY KEY.");
	if (!index->rd_index->indimmediate)
		ddl_refuse(psprintf("the deferrable constraint \"%s\"", RelationGetRelationName(index)),
				   "Other nodes check each row when it comes.", "Leave out DEFERRABLE.");
	index_close(index, AccessShareLock);
}

/* A definition may have the rows that there are checked again, by each node at its time and in its locale. */
static void check_constraints(const Node *statement, Relation table)
{
	const TupleConstr *constraints = RelationGetDescr(table)->constr;

	for (int i = 0; constraints != NULL && i < constraints->num_check; i++)
	{
		Node *condition = stringToNode(constraints->check[i].ccbin);

		if (contain_mutable_functions(condition))
			ddl_refuse(psprintf("the constraint \"%s\", which depends on time, session or chance",
								constraints->check[i].ccname),
					   "Nodes could judge the same row differently.", "Use a trigger.");
		if (alters(statement, table) && constraints->check[i].ccvalid &&
			is_written_now(CONSTROID, get_relation_constraint_oid(RelationGetRelid(table),
																  constraints->check[i].ccname, false)))
			expression_check_deterministic(condition, "a constraint for rows that there are");
	}
}

/* Without its trigger a table's rows would be committed on one node (W1).  Those of foreign keys have OIDs in their names. */
static void check_triggers(Relation table)
{
	for (int i = 0; i < table->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &table->trigdesc->triggers[i];

		/* CREATE OR REPLACE TRIGGER takes ALWAYS away, too */
		if (strcmp(trigger->tgname, CAPTURE_TRIGGER) == 0
				? trigger->tgenabled != TRIGGER_FIRES_ALWAYS
				: trigger->tgisinternal && trigger->tgenabled != TRIGGER_FIRES_ON_ORIGIN)
			ddl_refuse(psprintf("a change of trigger \"%s\"", trigger->tgname), "All nodes rely on it.",
					   "Name your own triggers one by one.");
	}
}

/* Apply plans queries for foreign keys, and the planner computes what it can of these expressions. */
static void check_statistics(Relation table)
{
	ListCell *cell;

	foreach (cell, RelationGetStatExtList(table))
	{
		HeapTuple tuple = SearchSysCacheCopy1(STATEXTOID, ObjectIdGetDatum(lfirst_oid(cell)));
		bool is_null = true;
		Datum stored = HeapTupleIsValid(tuple)
						   ? SysCacheGetAttr(STATEXTOID, tuple, Anum_pg_statistic_ext_stxexprs, &is_null)
						   : 0;

		if (!is_null && ((Form_pg_statistic_ext) GETSTRUCT(tuple))->stxnamespace == replicated_schema())
			(void) expression_check_portable(stringToNode(TextDatumGetCString(stored)),
											 "a statistics object");
	}
}

static void check_table(const Node *statement, Oid id, bool recomputes)
{
	Relation table = table_open(id, AccessShareLock);
	TupleDesc columns = RelationGetDescr(table);
	ListCell *cell;

	if (table->rd_rel->relpersistence != RELPERSISTENCE_PERMANENT || table->rd_rel->relispartition ||
		table->rd_rel->relhassubclass || has_superclass(id))
		ddl_refuse("unlogged or temporary tables, partitions and inheritance",
				   "Their rows would not all be replicated.", "Make it an ordinary table.");
	replicated_close(replicated_open_id(id, NoLock)); /* that takes a primary key */
	for (int i = 0; i < columns->natts; i++)
		check_column(table, TupleDescAttr(columns, i));
	check_constraints(statement, table);
	check_triggers(table);
	check_statistics(table);
	foreach (cell, RelationGetIndexList(table))
		check_index(lfirst_oid(cell));
	check_added_columns(statement, table, recomputes);
	if (recomputes)
		check_retyped_columns(statement, table);
	check_new_expressions(statement, table, recomputes);
	table_close(table, NoLock);
}

/* ---------------------------------------------------------------- other objects */

static bool finds(const char *query)
{
	bool found;

	SPI_connect();
	if (SPI_execute(query, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not look for what nodes do not share");
	found = SPI_processed > 0;
	SPI_finish();
	return found;
}

#define RELATIONS                                                                                            \
	"SELECT FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n "                                \
	"ON n.oid OPERATOR(pg_catalog.=) relnamespace AND nspname OPERATOR(pg_catalog.=) '" REPLICATED_SCHEMA    \
	"' "

static void check_other_relations(void)
{
	if (finds(RELATIONS "WHERE relkind IN ('p', 'f', 'm')"))
		ddl_refuse("partitions, foreign tables and materialized views", "Their rows would not be replicated.",
				   "Make it an ordinary table or view.");
	if (finds(RELATIONS "WHERE reltablespace OPERATOR(pg_catalog.<>) 0"))
		ddl_refuse("a tablespace", "Other nodes may not have it.", "Leave it out.");
	if (finds(RELATIONS "JOIN pg_catalog.pg_policy ON polrelid OPERATOR(pg_catalog.=) c.oid "
						"WHERE polroles::pg_catalog.text OPERATOR(pg_catalog.<>) '{0}'"))
		ddl_refuse("a policy for some roles", "Roles are each node's own.",
				   "Leave out TO, and ask for current_user in USING.");
}

static void check_functions(void)
{
	if (finds("SELECT FROM pg_catalog.pg_proc WHERE probin IS NOT NULL AND pronamespace "
			  "OPERATOR(pg_catalog.=) '" REPLICATED_SCHEMA "'::pg_catalog.regnamespace"))
		ddl_refuse("a function in C", "Other nodes may not have its library.",
				   "Write it in SQL or PL/pgSQL.");
}

/* What is only named leaves no dependency behind.  Temporary tables are found without a schema: their locks tell. */
static void check_names(void)
{
	Oid temporary;
	Oid toast;
	ListCell *cell;

	if (OidIsValid(ddl_other_schema()))
		refuse_other_schema(get_namespace_name(ddl_other_schema()));
	GetTempNamespaceState(&temporary, &toast);
	foreach (cell, relations_of_schema(temporary, 0))
		if (locks_held(lfirst_oid(cell), AccessShareLock))
			ddl_refuse(psprintf("a definition whose statement uses the temporary \"%s\"",
								get_rel_name(lfirst_oid(cell))),
					   "Only this session has it.", "Leave it out, or drop it first.");
}

/* Version 0.3.0 adds its share to the start of a sequence without looking for an overflow, and its apply worker stops. */
static void check_sequence_for_format_1(Oid sequence)
{
	HeapTuple tuple = SearchSysCacheCopy1(SEQRELID, ObjectIdGetDatum(sequence));

	if (((Form_pg_sequence) GETSTRUCT(tuple))->seqstart > PG_INT64_MAX - 2 * SEQUENCE_SHARES)
		ddl_refuse("a sequence that starts at the end of the range of bigint",
				   "Each node needs a share of its numbers.", "Use a lower START.");
}

/* Indexes and constraints of any table may use a function or a domain, and no cache invalidation tells which. */
static bool may_concern_any_table(const Node *statement, Oid function)
{
	HeapTuple tuple = OidIsValid(function) ? SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(function)) : NULL;

	return IsA(statement, AlterDomainStmt) ||
		   (IsA(statement, RenameStmt) && ((const RenameStmt *) statement)->relation == NULL) ||
		   (HeapTupleIsValid(tuple) && (tuple->t_data->t_infomask & HEAP_UPDATED) != 0);
}

Oid ddl_validate_result(const Node *statement, const List *relations, bool is_format_2, bool recomputes)
{
	Oid function;
	ListCell *cell;

	check_other_relations();
	check_functions();
	check_altered_domain(statement);
	foreach (cell, relations)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_RELATION)
			check_table(statement, lfirst_oid(cell), recomputes);
		else if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_SEQUENCE && !is_format_2)
			check_sequence_for_format_1(lfirst_oid(cell));
	function = dependencies_check(relations);
	if (may_concern_any_table(statement, function))
		foreach (cell, replicated_tables())
			check_table(statement, lfirst_oid(cell), recomputes);
	check_names();
	return function;
}

static void check_index_method(Oid id)
{
	Relation index = index_open(id, AccessShareLock);
	const char *objection = index_limits_objection(index);

	if (objection != NULL)
		ddl_refuse(objection,
				   "Whether a row fits depends on the other index entries, which differ between nodes.",
				   "Use a B-tree index, or one index with default parameters for each column.");
	index_close(index, AccessShareLock);
}

void ddl_validate_new_indexes(const List *relations)
{
	ListCell *relation;
	ListCell *index;

	foreach (relation, relations)
	{
		Relation table;

		if (get_rel_relkind(lfirst_oid(relation)) != RELKIND_RELATION)
			continue;
		table = table_open(lfirst_oid(relation), AccessShareLock);
		foreach (index, RelationGetIndexList(table))
			if (is_written_now(RELOID, lfirst_oid(index)))
				check_index_method(lfirst_oid(index));
		table_close(table, NoLock);
	}
}
