/*
 * ddl_validate.c - decides which DDL may run in schema "replicated" (W11, W12).
 *
 * Every node runs the statement itself.  So it may use only objects that all nodes have, and its result must
 * not depend on the clock, the session or the node.  Column values travel as text, which must mean the same
 * everywhere.
 *
 * Only the origin validates, during its trial.  Some checks look at the parse tree beforehand, but most look
 * at the catalogs afterwards, which covers every syntax that has the same result.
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
#include "store/catalog/store_tables.h"
#include "store/client/relation_locks.h"
#include "frozen/multiwriter/ddl_execute.h"
#include "frozen/multiwriter/ddl_validate.h"
#include "frozen/multiwriter/index_limits.h"
#include "frozen/multiwriter/sequences.h"
#include "frozen/rows/table.h"

#define WHY_RECOMPUTED                                                                                       \
	"Unless the table fits in one command, each node computes the values for existing rows, which could "    \
	"differ."

/* Checks an expression that computes values for existing rows. */
static void check_values(Node *expression, const char *where, bool recomputes)
{
	if (recomputes)
		expression_check_deterministic(expression, where);
	else
		(void) expression_check_portable(expression, where);
}

/* Returns whether the statement that has just run created or changed this catalog row. */
static bool is_written_by_trial(int cache, Oid object)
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

static bool is_local_function(Oid function, void *context)
{
	return function >= FirstNormalObjectId && get_func_namespace(function) != replicated_schema();
}

/* Whether an expression calls a function that other nodes may not have. */
static bool calls_local_function(Node *node, void *context)
{
	return node != NULL && (check_functions_in_node(node, is_local_function, context) ||
							expression_tree_walker(node, calls_local_function, context));
}

/*
 * Even if the rows travel, every node plans the USING expression, which calls functions with constant
 * arguments.
 */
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
	if ((recomputes && contain_mutable_functions(using)) || calls_local_function(using, NULL))
		ddl_refuse("a type change whose USING expression is mutable or calls a local function",
				   WHY_RECOMPUTED,
				   "Add a column of the new type, fill it with UPDATE, and drop the old one.");
	check_values(using, "a USING expression", recomputes);
}

/* A relation that is not a sequence, or a type that a sequence cannot have, is left to PostgreSQL's errors. */
static bool narrows_sequence(Oid sequence, const TypeName *name)
{
	Oid type = LookupTypeNameOid(NULL, name, true);

	return (type == INT2OID || type == INT4OID) && get_rel_relkind(sequence) == RELKIND_SEQUENCE &&
		   get_typlen(type) < get_typlen(sequences_type(sequence));
}

pg_noreturn static void refuse_sequence_change(void)
{
	ddl_refuse("this change to a sequence", "Each node uses its own share of the sequence's values.",
			   "Use RESTART WITH to move the sequence. To change its start, increment or limits, or "
			   "to narrow its type, create a new sequence.");
}

/* The start and position of a sequence differ between nodes, so new limits could be valid on only some. */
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

/* An identity sequence takes its column's new type, and its old type may be wider than the column's. */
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
			ddl_refuse("a narrower type for a column that has a sequence",
					   "The sequence's current value may not fit on some nodes.",
					   "Use bigint, or run DROP IDENTITY first.");
	}
}

/* The default that existing rows get would already be replaced when check_added_columns() looks at it. */
static void check_new_default(const AlterTableStmt *alter, const char *column)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		if (command->subtype == AT_AddColumn &&
			strcmp(castNode(ColumnDef, command->def)->colname, column) == 0)
			ddl_refuse("a new column whose default is changed in the same statement",
					   "Nodes could compute different values for existing rows.", "Use separate statements.");
	}
}

/* Returns the name of an ALTER TABLE action that cannot be replicated, or NULL for any other action. */
static const char *unsupported_action(AlterTableType action)
{
	switch (action)
	{
		case AT_SetUnLogged:
			return "SET UNLOGGED";
		case AT_AddInherit:
			return "INHERIT";
		case AT_AttachPartition:
			return "ATTACH PARTITION";
		case AT_DetachPartition:
			return "DETACH PARTITION";
		case AT_EnableTrigAll:
			return "ENABLE TRIGGER ALL";
		case AT_DisableTrigAll:
			return "DISABLE TRIGGER ALL";
		case AT_DisableTrigUser:
			return "DISABLE TRIGGER USER";
		case AT_ChangeOwner:
			return "OWNER TO";
		case AT_SetTableSpace:
			return "SET TABLESPACE";
		default:
			return NULL;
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
			default:
				if (unsupported_action(command->subtype) != NULL)
					ddl_refuse(
						psprintf("ALTER ... %s", unsupported_action(command->subtype)),
						"The action depends on local objects, or would interfere with the replication of "
						"rows.",
						"See docs/frozen/migrations.md for the supported DDL.");
				break;
		}
	}
}

/* LIKE copies columns without recording a dependency, so dependencies_check() would not notice it. */
static void check_create(const CreateStmt *create)
{
	ListCell *cell;

	foreach (cell, create->tableElts)
	{
		const TableLikeClause *like = lfirst(cell);

		if (IsA(like, TableLikeClause) && like->relation->schemaname != NULL &&
			strcmp(like->relation->schemaname, REPLICATED_SCHEMA) != 0)
			ddl_refuse("LIKE of a table in another schema",
					   "Other nodes may not have that object, or may have a different one.",
					   "List the columns explicitly.");
	}
}

/* DROP, RENAME and COMMENT also apply to roles, schemas and other objects that are local to a node. */
static bool is_replicable_object_type(const Node *statement)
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
		ddl_refuse(psprintf("collation \"%s\"", name),
				   "Other nodes may not have the collation, or may sort by different rules.",
				   "Omit it or use \"C\", and specify the collation in the queries that need it.");
}

Node *ddl_parse_supported(const char *sql)
{
	List *statements = raw_parser(sql, RAW_PARSE_DEFAULT);
	Node *statement;

	if (list_length(statements) != 1)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("paxos_define() accepts only one statement at a time"),
						errdetail("The string contains %d statements.", list_length(statements))));
	statement = linitial_node(RawStmt, statements)->stmt;
	if (!ddl_is_supported(statement) || !is_replicable_object_type(statement) ||
		(IsA(statement, IndexStmt) && ((IndexStmt *) statement)->concurrent) ||
		(IsA(statement, AlterEnumStmt) && ((AlterEnumStmt *) statement)->oldVal != NULL))
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("paxos_define() cannot run this statement"), errdetail(WHAT_CAN_BE_DEFINED),
						errhint("Modify rows with ordinary statements or paxos_execute(). Run GRANT on each "
								"node." PHYSICAL_MODE_HINT)));
	check_collations(sql);
	return statement;
}

pg_noreturn static void refuse_other_schema(const char *schema)
{
	ddl_refuse(psprintf("DDL that refers to an object in schema \"%s\"", schema),
			   "Other nodes may not have that object, or may have a different one.",
			   "Create that object with paxos_define() too, or use a built-in one.");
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

/* IF EXISTS skips a schema that this node lacks, so check_names() never sees it.  Another node may have it. */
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

/* Returns whether the text form of the type's values means the same on every node (W12). */
static bool has_portable_text(Oid type)
{
	Oid element = get_element_type(type);

	/* array_in() would check the constraints of a domain element again on every node. */
	if (OidIsValid(element))
		return get_typtype(element) != TYPTYPE_DOMAIN && has_portable_text(element);
	switch (get_typtype(type))
	{
		case TYPTYPE_DOMAIN:
			return has_portable_text(getBaseType(type));
		case TYPTYPE_ENUM:
			return true; /* dependencies_check() ensures that it is replicated */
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
	if (!has_portable_text(column->atttypid))
		ddl_refuse(
			psprintf("column \"%s\" of type %s", NameStr(column->attname), format_type_be(column->atttypid)),
			"The text form of this type could have a different meaning on another node.",
			"Use a built-in type such as text, bigint or jsonb.");
}

/* Every node checks existing values against the domain's constraints, with its own clock and locale. */
static void check_domain(Oid type)
{
	CoerceToDomain conversion = {.xpr.type = T_CoerceToDomain, .resulttype = type};

	expression_check_deterministic((Node *) &conversion, "a check of existing rows");
}

/* Returns whether the statement is an ALTER TABLE of this table. */
static bool alters_table(const Node *statement, Relation table)
{
	return IsA(statement, AlterTableStmt) && strcmp(((const AlterTableStmt *) statement)->relation->relname,
													RelationGetRelationName(table)) == 0;
}

/* If a new or retyped column is of a domain type, its values are checked against the domain. */
static void check_retyped_columns(const List *commands, Relation table)
{
	ListCell *cell;

	foreach (cell, commands)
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

/* VALIDATE CONSTRAINT ('V') and ADD CONSTRAINT ('C') without NOT VALID check existing values. */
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

/* No node evaluates a default whose value travels.  A generation expression is planned in any case. */
static void check_added_columns(const List *commands, Relation table, bool recomputes)
{
	ListCell *cell;

	foreach (cell, commands)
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
			ddl_refuse("a new column with a mutable default", WHY_RECOMPUTED,
					   "Add the column without a default, fill it with UPDATE, then set the default.");
		check_values(build_column_default(table, number), "a new column with an expression", recomputes);
	}
}

/* SET EXPRESSION computes new values for existing rows, too. */
static void check_new_expressions(const List *commands, Relation table, bool recomputes)
{
	ListCell *cell;

	foreach (cell, commands)
	{
		const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);

		if (compat_sets_expression(command->subtype))
			check_values(build_column_default(table, get_attnum(RelationGetRelid(table), command->name)),
						 "a new generation expression", recomputes);
	}
}

/* ---------------------------------------------------------------- tables */

/* Reads the expressions from pg_index.  In the relcache, calls with constant arguments are folded away. */
static void check_index_expressions(Relation index)
{
	Node *expressions =
		(Node *) list_make2(stored_expression(INDEXRELID, index->rd_indextuple, Anum_pg_index_indexprs),
							stored_expression(INDEXRELID, index->rd_indextuple, Anum_pg_index_indpred));
	ListCell *cell;

	if (index->rd_index->indisunique || index->rd_index->indisexclusion)
		expression_check_deterministic(expressions, "a unique index");
	foreach (cell, expression_check_portable(expressions, "an index"))
		if (is_written_by_trial(PROCOID, lfirst_oid(cell)))
			ddl_refuse(psprintf("a change to function \"%s\", which index \"%s\" uses",
								get_func_name(lfirst_oid(cell)), RelationGetRelationName(index)),
					   "A node that rebuilds the index could get different entries from the other nodes.",
					   "Drop the index first, and create it again afterwards.");
}

static void check_index(Oid id)
{
	Relation index = index_open(id, AccessShareLock);

	check_index_expressions(index);
	if (index->rd_index->indisprimary && index->rd_rel->relam != BTREE_AM_OID)
		ddl_refuse("a primary key WITHOUT OVERLAPS", "Nodes identify a row by equality on its primary key.",
				   "Make the constraint UNIQUE, and add a primary key such as id bigserial.");
	if (!index->rd_index->indimmediate)
		ddl_refuse(psprintf("deferrable constraint \"%s\"", RelationGetRelationName(index)),
				   "Nodes check uniqueness as they apply each row.", "Omit DEFERRABLE.");
	index_close(index, AccessShareLock);
}

/* DDL can make every node check existing rows again, each with its own clock and locale. */
static void check_constraints(const Node *statement, Relation table)
{
	const TupleConstr *constraints = RelationGetDescr(table)->constr;

	for (int i = 0; constraints != NULL && i < constraints->num_check; i++)
	{
		Node *condition = stringToNode(constraints->check[i].ccbin);

		if (contain_mutable_functions(condition))
			ddl_refuse(psprintf("mutable constraint \"%s\"", constraints->check[i].ccname),
					   "The constraint could accept a row on one node and reject it on another.",
					   "Use a trigger.");
		if (alters_table(statement, table) && constraints->check[i].ccvalid &&
			is_written_by_trial(CONSTROID, get_relation_constraint_oid(RelationGetRelid(table),
																	   constraints->check[i].ccname, false)))
			expression_check_deterministic(condition, "a constraint on existing rows");
	}
}

/*
 * Without the capture trigger, rows would be committed on one node only (W1).  Foreign key triggers cannot be
 * altered either, because their names contain OIDs, which differ between nodes.
 */
static void check_triggers(Relation table)
{
	for (int i = 0; i < table->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &table->trigdesc->triggers[i];

		/* This also catches CREATE OR REPLACE TRIGGER, which resets ENABLE ALWAYS. */
		if (strcmp(trigger->tgname, CAPTURE_TRIGGER) == 0
				? trigger->tgenabled != TRIGGER_FIRES_ALWAYS
				: trigger->tgisinternal && trigger->tgenabled != TRIGGER_FIRES_ON_ORIGIN)
			ddl_refuse(psprintf("a change to trigger \"%s\"", trigger->tgname),
					   "Replication depends on this trigger.", "Alter only your own triggers, by name.");
	}
}

/* Apply plans queries for foreign keys, and the planner then folds constants in these expressions. */
static void check_statistics(Relation table)
{
	ListCell *cell;

	foreach (cell, RelationGetStatExtList(table))
	{
		HeapTuple tuple = SearchSysCacheCopy1(STATEXTOID, ObjectIdGetDatum(lfirst_oid(cell)));

		if (HeapTupleIsValid(tuple) &&
			((Form_pg_statistic_ext) GETSTRUCT(tuple))->stxnamespace == replicated_schema())
			(void) expression_check_portable(
				stored_expression(STATEXTOID, tuple, Anum_pg_statistic_ext_stxexprs), "a statistics object");
	}
}

static void check_table(const Node *statement, Oid id, bool recomputes)
{
	Relation table = table_open(id, AccessShareLock);
	TupleDesc columns = RelationGetDescr(table);
	const List *commands = alters_table(statement, table) ? ((const AlterTableStmt *) statement)->cmds : NIL;
	ListCell *cell;

	if (table->rd_rel->relpersistence != RELPERSISTENCE_PERMANENT || table->rd_rel->relispartition ||
		table->rd_rel->relhassubclass || has_superclass(id))
		ddl_refuse("unlogged or temporary tables, partitions or inheritance",
				   "Their rows would not all be replicated.", "Use an ordinary table.");
	replicated_close(replicated_open_id(id, NoLock)); /* fails without a primary key */
	for (int i = 0; i < columns->natts; i++)
		check_column(table, TupleDescAttr(columns, i));
	check_constraints(statement, table);
	check_triggers(table);
	check_statistics(table);
	foreach (cell, RelationGetIndexList(table))
		check_index(lfirst_oid(cell));
	check_added_columns(commands, table, recomputes);
	if (recomputes)
		check_retyped_columns(commands, table);
	check_new_expressions(commands, table, recomputes);
	table_close(table, NoLock);
}

/* ---------------------------------------------------------------- other objects */

static bool query_returns_rows(const char *query)
{
	bool found;

	SPI_connect();
	if (SPI_execute(query, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not query the catalogs to validate DDL");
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
	if (query_returns_rows(RELATIONS "WHERE relkind IN ('p', 'f', 'm')"))
		ddl_refuse("partitions, foreign tables or materialized views", "Their rows would not be replicated.",
				   "Use an ordinary table or view.");
	if (query_returns_rows(RELATIONS "WHERE reltablespace OPERATOR(pg_catalog.<>) 0"))
		ddl_refuse("a TABLESPACE clause", "Other nodes may not have the tablespace.", "Omit the clause.");
	if (query_returns_rows(RELATIONS "JOIN pg_catalog.pg_policy ON polrelid OPERATOR(pg_catalog.=) c.oid "
									 "WHERE polroles::pg_catalog.text OPERATOR(pg_catalog.<>) '{0}'"))
		ddl_refuse("a policy for specific roles", "Roles are not replicated.",
				   "Omit the TO clause, and test current_user in USING.");
}

static void check_functions(void)
{
	if (query_returns_rows("SELECT FROM pg_catalog.pg_proc WHERE probin IS NOT NULL AND pronamespace "
						   "OPERATOR(pg_catalog.=) '" REPLICATED_SCHEMA "'::pg_catalog.regnamespace"))
		ddl_refuse("a function written in C", "Other nodes may not have its library.",
				   "Write it in SQL or PL/pgSQL.");
}

/*
 * An object that is merely named leaves no dependency.  Schema-qualified names are reported by the object
 * access hook.  Temporary tables are found without a schema, but their locks reveal them.
 */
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
			ddl_refuse(psprintf("DDL that uses temporary relation \"%s\"", get_rel_name(lfirst_oid(cell))),
					   "The relation exists only in this session.",
					   "Remove the reference, or drop the temporary relation first.");
}

/* Version 0.3.0 adds its share to a sequence's start without an overflow check, and its apply worker stops. */
static void check_sequence_for_format_1(Oid sequence)
{
	HeapTuple tuple = SearchSysCacheCopy1(SEQRELID, ObjectIdGetDatum(sequence));

	if (((Form_pg_sequence) GETSTRUCT(tuple))->seqstart > PG_INT64_MAX - 2 * SEQUENCE_SHARES)
		ddl_refuse("a sequence that starts at the end of the range of bigint",
				   "Each node needs a share of the sequence's values.", "Use a lower START.");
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

	Assert(IsSubTransaction());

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
			if (is_written_by_trial(RELOID, lfirst_oid(index)))
				check_index_method(lfirst_oid(index));
		table_close(table, NoLock);
	}
}
