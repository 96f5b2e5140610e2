/*
 * validation.c - keeps replayed DDL from validating constraints.
 *
 * A CHECK may depend on the time, a setting or the node, and a referenced table may have been emptied for a rewrite.  PostgreSQL
 * has no general switch for validation, so where a statement has none, we set the flags in pg_constraint ourselves.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg_compat.h"
#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/replay/validation.h"

HeapTuple copy_constraint(Oid constraint)
{
	HeapTuple tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for constraint %u", constraint);
	return tuple;
}

static void mark_constraint(Oid constraint, bool is_valid)
{
	HeapTuple tuple = copy_constraint(constraint);
	Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(tuple);

	form->convalidated = is_valid;
	if (OidIsValid(form->conrelid))
		CacheInvalidateRelcacheByRelid(form->conrelid);
	update_catalog_tuple(ConstraintRelationId, tuple);
	InvokeObjectPostAlterHook(ConstraintRelationId, constraint, 0);
}

/* ---------------------------------------------------------------- tables */

typedef struct TableConstraint
{
	Oid table;
	const char *name;
} TableConstraint;

/* Marks a CHECK constraint and its inherited copies.  Ignores a name that is not that of a CHECK constraint. */
static void mark_check(TableConstraint check, bool is_valid)
{
	Oid constraint = get_relation_constraint_oid(check.table, check.name, true);
	Form_pg_constraint form;
	ListCell *cell;

	if (!OidIsValid(constraint))
		return;
	form = (Form_pg_constraint) GETSTRUCT(copy_constraint(constraint));
	if (form->contype != CONSTRAINT_CHECK)
		return;
	foreach (cell, form->connoinherit ? list_make1_oid(check.table)
									  : find_all_inheritors(check.table, ShareUpdateExclusiveLock, NULL))
		mark_constraint(get_relation_constraint_oid(lfirst_oid(cell), check.name, false), is_valid);
}

static bool uses_column(TableConstraint check, const char *column)
{
	AttrNumber number = get_attnum(check.table, column);
	ListCell *cell;

	foreach (cell, dependencies_of(ConstraintRelationId,
								   get_relation_constraint_oid(check.table, check.name, false)))
	{
		const ObjectAddress *on = &((Dependency *) lfirst(cell))->object;

		if (number != InvalidAttrNumber && on->objectId == check.table && on->objectSubId == number)
			return true;
	}
	return false;
}

/* If so, the statement may give the name to a new constraint, which need not be valid. */
static bool drops_constraint(const AlterTableStmt *alter, TableConstraint check)
{
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		const AlterTableCmd *command = lfirst(cell);

		if ((command->subtype == AT_DropConstraint && strcmp(command->name, check.name) == 0) ||
			(command->subtype == AT_DropColumn && uses_column(check, command->name)))
			return true;
	}
	return false;
}

#define VALID_CHECKS                                                                                         \
	"SELECT conname FROM pg_constraint WHERE conrelid = $1::oid AND contype = 'c' AND convalidated "         \
	"AND coninhcount = 0"

/* Changing a column recreates and revalidates its CHECK constraints, unless they are NOT VALID.  Marks them so, and returns them. */
static List *invalidate_checks(const AlterTableStmt *alter)
{
	Oid table = RangeVarGetRelid(alter->relation, AccessExclusiveLock, false);
	List *checks = NIL;
	ListCell *inheritor;
	ListCell *name;

	foreach (inheritor, find_all_inheritors(table, AccessExclusiveLock, NULL))
		foreach (name, catalog_query(VALID_CHECKS, psprintf("%u", lfirst_oid(inheritor))))
			if (lfirst_oid(inheritor) != table ||
				!drops_constraint(alter, (TableConstraint){table, lfirst(name)}))
			{
				TableConstraint *check = palloc(sizeof(*check));

				*check = (TableConstraint){lfirst_oid(inheritor), lfirst(name)};
				mark_check(*check, false);
				checks = lappend(checks, check);
			}
	return checks;
}

/* New constraints are still marked as valid, which "initially_valid" decides. */
static void skip_new_constraints(AlterTableCmd *command)
{
	ListCell *cell;

	if (command->subtype == AT_AddConstraint)
		castNode(Constraint, command->def)->skip_validation = true;
	if (command->subtype == AT_AddColumn)
		foreach (cell, castNode(ColumnDef, command->def)->constraints)
			if (lfirst_node(Constraint, cell)->contype == CONSTR_CHECK)
				lfirst_node(Constraint, cell)->skip_validation = true;
}

/* VALIDATE CONSTRAINT runs as a second statement, because the first may add the constraint. */
static void alter_table(AlterTableStmt *alter, const char *sql, RunRawStatement run)
{
	AlterTableStmt *validate = copyObjectImpl(alter);
	bool changes_column = false;
	List *checks;
	ListCell *cell;

	validate->cmds = NIL;
	foreach (cell, alter->cmds)
	{
		AlterTableCmd *command = lfirst(cell);

		skip_new_constraints(command);
		changes_column |= command->subtype == AT_AlterColumnType || compat_sets_expression(command->subtype);
		if (command->subtype != AT_ValidateConstraint)
			continue;
		validate->cmds = lappend(validate->cmds, command);
		alter->cmds = foreach_delete_current(alter->cmds, cell);
	}
	checks = changes_column ? invalidate_checks(alter) : NIL;
	if (alter->cmds != NIL)
		run((Node *) alter, sql);
	foreach (cell, checks)
		mark_check(*(TableConstraint *) lfirst(cell), true);
	foreach (cell, validate->cmds)
		mark_check((TableConstraint){RangeVarGetRelid(validate->relation, ShareUpdateExclusiveLock, false),
									 lfirst_node(AlterTableCmd, cell)->name},
				   true);
	if (validate->cmds != NIL)
		run((Node *) validate, sql);
}

/* ---------------------------------------------------------------- domains */

static List *invalid_constraints(Oid domain)
{
	List *constraints = NIL;
	ListCell *cell;

	foreach (cell,
			 catalog_query("SELECT oid FROM pg_constraint WHERE contypid = $1::oid AND NOT convalidated",
						   psprintf("%u", domain)))
		constraints = lappend_oid(constraints, atooid(lfirst(cell)));
	return constraints;
}

static void add_domain_constraint(AlterDomainStmt *alter, Oid domain, const char *sql, RunRawStatement run)
{
	List *before = invalid_constraints(domain);
	ListCell *cell;

	castNode(Constraint, alter->def)->skip_validation = true;
	run((Node *) alter, sql);
	foreach (cell, list_difference_oid(invalid_constraints(domain), before))
		mark_constraint(lfirst_oid(cell), true);
}

static void set_domain_not_null(AlterDomainStmt *alter, Oid domain, const char *sql, RunRawStatement run)
{
	if (COMPAT_DOMAIN_NOT_NULL_IS_CONSTRAINT)
	{
		Constraint *constraint = makeNode(Constraint);

		constraint->contype = CONSTR_NOTNULL;
		constraint->location = -1;
		alter->subtype = 'C';
		alter->def = (Node *) constraint;
		add_domain_constraint(alter, domain, sql, run);
	}
	else
	{
		HeapTuple tuple = SearchSysCacheCopy1(TYPEOID, ObjectIdGetDatum(domain));

		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for type %u", domain);
		((Form_pg_type) GETSTRUCT(tuple))->typnotnull = true;
		update_catalog_tuple(TypeRelationId, tuple);
	}
}

/* The subtypes are ADD CONSTRAINT, SET NOT NULL and VALIDATE CONSTRAINT. */
static void alter_domain(AlterDomainStmt *alter, const char *sql, RunRawStatement run)
{
	Oid domain = typenameTypeId(NULL, makeTypeNameFromNameList(alter->typeName));

	if (alter->subtype == 'C' && !castNode(Constraint, alter->def)->skip_validation)
		add_domain_constraint(alter, domain, sql, run);
	else if (alter->subtype == 'O')
		set_domain_not_null(alter, domain, sql, run);
	else if (alter->subtype == 'V')
		mark_constraint(get_domain_constraint_oid(domain, alter->name, false), true);
	else
		run((Node *) alter, sql);
}

void run_without_validation(Node *statement, const char *sql, RunRawStatement run)
{
	if (IsA(statement, AlterTableStmt))
		alter_table((AlterTableStmt *) statement, sql, run);
	else if (IsA(statement, AlterDomainStmt))
		alter_domain((AlterDomainStmt *) statement, sql, run);
	else
		run(statement, sql);
}

/* ---------------------------------------------------------------- foreign keys */

static bool starts_with(const char *text, const char *prefix)
{
	return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0;
}

/* A role that cannot read both tables in full validates the key row by row, with RI_FKey_check(). */
static bool looks_up_one_key(const QueryDesc *query)
{
	return starts_with(query->sourceText, "SELECT 1 FROM ") &&
		   strstr(query->sourceText, " FOR KEY SHARE OF x");
}

/* RI_Initial_Check() searches for violations with a single query. */
bool is_foreign_key_query(const QueryDesc *query)
{
	return starts_with(query->sourceText, "SELECT fk.") || looks_up_one_key(query);
}

void skip_query(QueryDesc *query)
{
	if (query->operation != CMD_SELECT && !query->plannedstmt->hasReturning)
		return;
	query->dest->rStartup(query->dest, query->operation, query->tupDesc);
	if (looks_up_one_key(query))
	{
		TupleTableSlot *row = MakeSingleTupleTableSlot(query->tupDesc, &TTSOpsVirtual);

		(void) query->dest->receiveSlot(ExecStoreAllNullTuple(row), query->dest);
		ExecDropSingleTupleTableSlot(row);
		query->estate->es_processed = 1;
	}
	query->dest->rShutdown(query->dest);
}
