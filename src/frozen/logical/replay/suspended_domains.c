/*
 * suspended_domains.c - switches off the checks and defaults of domains while a dump is loaded, by changing their catalog rows.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "frozen/logical/catalogs/catalog_rows.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/replay/suspended_domains.h"

/* ---------------------------------------------------------------- checks */

/* A domain cannot really have a constraint trigger, and the type cache skips all constraints but CHECK. */
#define SUSPENDED_CHECK CONSTRAINT_TRIGGER

#define CHECKS_OF_DOMAIN "SELECT oid FROM pg_constraint WHERE contypid = $1::oid AND contype = 'c'"
#define CONSTRAINTS_OF_KIND "SELECT oid FROM pg_constraint WHERE contypid > 0 AND contype::text = $1"
#define IN_EXTENSION                                                                                         \
	" AND EXISTS (SELECT FROM pg_depend JOIN pg_extension AS e ON e.oid = refobjid "                         \
	"WHERE (classid, objid, deptype) = ('pg_type'::regclass, contypid, 'e') "                                \
	"AND ('e', extname) IN (TABLE paxoskv.replicated_objects))"
#define OF_ORDINARY_ROLE                                                                                     \
	" AND NOT (SELECT rolsuper FROM pg_type AS t JOIN pg_authid AS r ON r.oid = typowner "                   \
	"WHERE t.oid = contypid)"

static void change_kind(const List *constraints, char kind)
{
	ListCell *cell;

	foreach (cell, constraints)
	{
		HeapTuple tuple = copy_constraint(atooid(lfirst(cell)));

		((Form_pg_constraint) GETSTRUCT(tuple))->contype = kind;
		update_catalog_tuple(ConstraintRelationId, tuple);
	}
}

static List *suspend_checks(const char *query, const char *argument)
{
	List *checks = catalog_query(query, argument);

	change_kind(checks, SUSPENDED_CHECK);
	return checks;
}

static void resume_checks(const char *query)
{
	change_kind(catalog_query(query, psprintf("%c", SUSPENDED_CHECK)), CONSTRAINT_CHECK);
}

void domains_resume_all(void)
{
	resume_checks(CONSTRAINTS_OF_KIND);
}

void extension_domains_suspend(void)
{
	(void) suspend_checks(CONSTRAINTS_OF_KIND IN_EXTENSION OF_ORDINARY_ROLE,
						  psprintf("%c", CONSTRAINT_CHECK));
}

void extension_domains_resume(void)
{
	resume_checks(CONSTRAINTS_OF_KIND IN_EXTENSION);
}

/* ---------------------------------------------------------------- new columns */

/* A domain that has temporarily lost its default, its NOT NULL and its checks. */
typedef struct StrippedDomain
{
	HeapTuple original;
	List *checks;
} StrippedDomain;

static StrippedDomain *strip_domain(Oid domain)
{
	int columns[] = {Anum_pg_type_typnotnull, Anum_pg_type_typdefaultbin, Anum_pg_type_typdefault};
	Datum values[] = {BoolGetDatum(false), 0, 0};
	bool nulls[] = {false, true, true};
	Relation catalog = table_open(TypeRelationId, RowExclusiveLock);
	StrippedDomain *stripped = palloc(sizeof(*stripped));
	HeapTuple bare;

	stripped->checks = suspend_checks(CHECKS_OF_DOMAIN, psprintf("%u", domain));
	stripped->original = SearchSysCacheCopy1(TYPEOID, ObjectIdGetDatum(domain));
	bare = heap_modify_tuple_by_cols(stripped->original, RelationGetDescr(catalog), lengthof(columns),
									 columns, values, nulls);
	update_catalog_tuple(TypeRelationId, bare);
	stripped->original->t_self = bare->t_self;
	table_close(catalog, RowExclusiveLock);
	return stripped;
}

static Oid parent_of_domain(Oid domain)
{
	return GetSysCacheOid1(TYPEOID, Anum_pg_type_typbasetype, ObjectIdGetDatum(domain));
}

/*
 * A dump adds columns only to an extension's table.  That would evaluate the domain's default, or else reject the nulls that the
 * script's rows hold until they are replaced.
 */
static List *strip_domains_of_new_columns(const AlterTableStmt *alter)
{
	List *domains = NIL;
	List *stripped = NIL;
	ListCell *cell;

	foreach (cell, alter->cmds)
	{
		const AlterTableCmd *command = lfirst(cell);

		if (command->subtype != AT_AddColumn)
			continue;
		for (Oid type = typenameTypeId(NULL, castNode(ColumnDef, command->def)->typeName);
			 get_typtype(type) == TYPTYPE_DOMAIN; type = parent_of_domain(type))
			domains = list_append_unique_oid(domains, type);
	}
	foreach (cell, domains)
		stripped = lappend(stripped, strip_domain(lfirst_oid(cell)));
	return stripped;
}

void run_with_suspended_domains(Node *statement, const char *sql, RunRawStatement run)
{
	List *stripped =
		IsA(statement, AlterTableStmt) ? strip_domains_of_new_columns((AlterTableStmt *) statement) : NIL;
	List *name = IsA(statement, CreateDomainStmt)  ? ((CreateDomainStmt *) statement)->domainname
				 : IsA(statement, AlterDomainStmt) ? ((AlterDomainStmt *) statement)->typeName
												   : NIL;
	ListCell *cell;

	run_without_validation(statement, sql, run);
	foreach (cell, stripped)
	{
		const StrippedDomain *domain = lfirst(cell);

		update_catalog_tuple(TypeRelationId, domain->original);
		change_kind(domain->checks, CONSTRAINT_CHECK);
	}
	if (name != NIL)
		(void) suspend_checks(CHECKS_OF_DOMAIN,
							  psprintf("%u", typenameTypeId(NULL, makeTypeNameFromNameList(name))));
}
