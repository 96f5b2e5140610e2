/*
 * added_columns.c - carries the values of ADD COLUMN from the origin to all nodes.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "nodes/makefuncs.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/bytes.h"
#include "command/row.h"
#include "tables/added_columns.h"
#include "tables/replicated.h"

static List *added_columns(const Node *statement)
{
	List *columns = NIL;
	ListCell *cell;

	if (IsA(statement, AlterTableStmt))
		foreach (cell, ((const AlterTableStmt *) statement)->cmds)
			if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AddColumn)
				columns = lappend(columns, lfirst_node(AlterTableCmd, cell)->def);
	return columns;
}

/* NULL: the column has no DEFAULT clause. */
static Constraint *default_clause(const ColumnDef *column)
{
	ListCell *cell;

	foreach (cell, column->constraints)
		if (lfirst_node(Constraint, cell)->contype == CONSTR_DEFAULT)
			return lfirst(cell);
	return NULL;
}

/* ---------------------------------------------------------------- on the origin */

/*
 * The column, if the clause has added it with a default of its own or of its domain.  NULL for IF NOT EXISTS of an existing
 * column, and for serial, identity and generated columns, which cannot have a DEFAULT clause.
 */
static ReplicatedColumn *find_defaulted(ReplicatedTable *table, const ColumnDef *clause, AttrNumber first_new)
{
	AttrNumber number = get_attnum(RelationGetRelid(table->relation), clause->colname);
	Form_pg_attribute attribute;

	if (number < first_new)
		return NULL;
	attribute = TupleDescAttr(RelationGetDescr(table->relation), number - 1);
	if (default_clause(clause) == NULL && (attribute->atthasdef || attribute->attidentity != '\0' ||
										   get_typdefault(attribute->atttypid) == NULL))
		return NULL;
	for (int i = 0; i < table->n_columns; i++)
		if (table->columns[i].number == number)
			return &table->columns[i];
	return NULL;
}

static void append_value(StringInfo to, ReplicatedTable *table, ReplicatedColumn *column, AddedValues which)
{
	uint8 head[ROW_COLUMN_BYTES];
	const char *text = "";
	bool is_null = true;

	if (column != NULL && which == ADDED_STORED)
	{
		Datum value = getmissingattr(RelationGetDescr(table->relation), column->number, &is_null);

		if (!is_null)
			text = replicated_checked_text(table, column, value);
	}
	row_put_column(head,
				   column == NULL ? ROW_UNCHANGED
				   : is_null      ? ROW_NULL
								  : ROW_TEXT,
				   (uint32) strlen(text));
	appendBinaryStringInfo(to, (char *) head, sizeof(head));
	appendStringInfoString(to, text);
}

bool added_columns_append(StringInfo to, const Node *statement, Oid id, AttrNumber first_new,
						  AddedValues which)
{
	List *clauses = OidIsValid(id) ? added_columns(statement) : NIL;
	ReplicatedTable *table = clauses != NIL ? replicated_open_id(id, AccessShareLock) : NULL;
	uint8 count[ROW_HEADER_BYTES];
	bool replaces = false;
	ListCell *cell;

	put_u16(count, (uint16) list_length(clauses));
	appendBinaryStringInfo(to, (char *) count, sizeof(count));
	foreach (cell, clauses)
	{
		const ColumnDef *clause = lfirst_node(ColumnDef, cell);
		ReplicatedColumn *column =
			which == ADDED_AS_WRITTEN ? NULL : find_defaulted(table, clause, first_new);

		/* New columns are numbered in the order of their clauses; a later IF NOT EXISTS of the same name adds nothing. */
		first_new = (AttrNumber) Max(first_new, get_attnum(id, clause->colname) + 1);
		append_value(to, table, column, which);
		replaces |= column != NULL;
	}
	if (table != NULL)
		replicated_close(table);
	return replaces;
}

/* ---------------------------------------------------------------- on all nodes */

/* A string of unknown type, which the column's type reads as it reads the values of rows. */
static Node *literal_of(struct row_column value)
{
	A_Const *literal = makeNode(A_Const);

	literal->location = -1;
	literal->isnull = value.format == ROW_NULL;
	if (!literal->isnull)
		literal->val.sval = *makeString(pnstrdup(value.bytes, value.length));
	return (Node *) literal;
}

/* Returns the command that puts the real default back. */
static AlterTableCmd *substitute(ColumnDef *column, struct row_column value)
{
	AlterTableCmd *restore = makeNode(AlterTableCmd);
	Constraint *clause = default_clause(column);

	if (clause == NULL)
	{
		clause = makeNode(Constraint);
		clause->contype = CONSTR_DEFAULT;
		clause->location = -1;
		column->constraints = lappend(column->constraints, clause);
	}
	restore->subtype = AT_ColumnDefault;
	restore->name = column->colname;
	restore->def = clause->raw_expr; /* NULL is DROP DEFAULT, which leaves that of the domain */
	clause->raw_expr = literal_of(value);
	return restore;
}

Node *added_columns_substitute(Node *statement, const char *values)
{
	struct row_reader reader = row_open(values);
	List *clauses = added_columns(statement);
	List *commands = NIL;
	AlterTableStmt *restore;

	for (int i = 0; i < Min(reader.n_columns, list_length(clauses)); i++)
	{
		struct row_column value = row_next(&reader);

		if (value.format != ROW_UNCHANGED)
			commands = lappend(commands, substitute(list_nth_node(ColumnDef, clauses, i), value));
	}
	if (commands == NIL)
		return NULL;
	restore = makeNode(AlterTableStmt);
	restore->relation = copyObjectImpl(((AlterTableStmt *) statement)->relation);
	restore->objtype = OBJECT_TABLE;
	restore->cmds = commands;
	return (Node *) restore;
}
