/*
 * extension_tables.c - makes a snapshot's extensions and their tables match the sender's.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "executor/executor.h"
#include "rewrite/rewriteHandler.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/ruleutils.h"
#include "utils/syscache.h"

#include "libs/command/row.h"
#include "frozen/logical/copies/extension_tables.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/roles.h"

/* ---------------------------------------------------------------- on the sender */

static char *type_and_collation(Form_pg_attribute column)
{
	char *type = format_type_with_typemod(column->atttypid, column->atttypmod);

	if (column->attcollation == get_typcollation(column->atttypid))
		return type;
	return psprintf("%s COLLATE %s", type, generate_collation_name(column->attcollation));
}

List *extension_table_describe(Oid id)
{
	Oid extension = getExtensionOfObject(RelationRelationId, id);
	ReplicatedTable *table;
	List *fields;

	if (!OidIsValid(extension) || get_rel_relkind(id) != RELKIND_RELATION)
		return NIL;
	fields = list_make1(get_extension_name(extension));
	table = objects_open_table(id, AccessShareLock);
	for (int i = 0; i < table->n_columns; i++)
	{
		Form_pg_attribute column =
			TupleDescAttr(RelationGetDescr(table->relation), table->columns[i].number - 1);

		fields = lappend(fields, pstrdup(NameStr(column->attname)));
		fields = lappend(fields, type_and_collation(column));
	}
	replicated_close(table);
	return fields;
}

#define FIRST_USER_OID CppAsString2(FirstNormalObjectId)

/* A value of type regclass, or of any type that is not built in, might name a user's object.  A collation or expression might need one. */
#define DEPENDENT_COLUMNS                                                                                    \
	"SELECT attname FROM pg_attribute JOIN pg_type AS t ON t.oid = atttypid WHERE attrelid = $1::oid "       \
	"AND (typnamespace <> 'pg_catalog'::regnamespace OR typname ~ '^_?reg' "                                 \
	"OR attcollation >= " FIRST_USER_OID " OR attgenerated <> '' AND EXISTS ( "                              \
	"SELECT FROM pg_attrdef AS d JOIN pg_depend ON (classid, objid) = (d.tableoid, d.oid) "                  \
	"WHERE (adrelid, adnum) = (attrelid, attnum) AND refobjid <> attrelid))"

bool extension_table_stands_alone(Oid table)
{
	return OidIsValid(getExtensionOfObject(RelationRelationId, table)) &&
		   catalog_query(DEPENDENT_COLUMNS, psprintf("%u", table)) == NIL;
}

/* ---------------------------------------------------------------- extensions on the receiver */

/* The OIDs of those that have another version here than on the sender. */
static List *other_versions = NIL;

static void run(const char *sql)
{
	replay_ddl(ddl_fields_of_sql(sql, NULL), true);
}

/* No statement changes the owner of one extension. */
static void set_owner(Oid extension, Oid owner)
{
	Relation catalog = table_open(ExtensionRelationId, RowExclusiveLock);
	HeapTuple tuple = get_catalog_object_by_oid(catalog, Anum_pg_extension_oid, extension);

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "could not find extension %u", extension);
	((Form_pg_extension) GETSTRUCT(tuple))->extowner = owner;
	CatalogTupleUpdate(catalog, &tuple->t_self, tuple);
	changeDependencyOnOwner(ExtensionRelationId, extension, owner);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

static bool has_version(const char *name, const char *version)
{
	return strcmp(linitial(catalog_query("SELECT extversion FROM pg_extension WHERE extname = $1", name)),
				  version) == 0;
}

/* The schema and version differ if the extension was kept for the sake of local objects. */
void extension_adjust(const List *facts)
{
	const char *name = linitial(facts);
	MemoryContext context;
	Oid extension;

	if (list_length(facts) < 4 || name == NULL || lsecond(facts) == NULL || lfourth(facts) == NULL)
		step_refuse_malformed();
	extension = get_extension_oid(name, false);
	set_owner(extension, lthird(facts) != NULL ? get_role_oid(lthird(facts), false) : BOOTSTRAP_SUPERUSERID);
	if (extension_schema(extension) != get_namespace_oid(lfourth(facts), false))
		run(psprintf("ALTER EXTENSION %s SET SCHEMA %s", quote_identifier(name),
					 quote_identifier(lfourth(facts))));
	if (has_version(name, lsecond(facts)))
		return;
	run(psprintf("ALTER EXTENSION %s UPDATE TO %s", quote_identifier(name),
				 quote_literal_cstr(lsecond(facts))));
	context = MemoryContextSwitchTo(TopMemoryContext);
	if (!has_version(name, lsecond(facts)))
		other_versions = lappend_oid(other_versions, extension);
	MemoryContextSwitchTo(context);
}

bool extension_has_other_version(const List *fields)
{
	if (linitial(fields) == NULL)
		step_refuse_malformed();
	return list_member_oid(other_versions, get_extension_oid(linitial(fields), true));
}

/* ---------------------------------------------------------------- their tables on the receiver */

static void append_default(StringInfo to, ReplicatedTable *table, ReplicatedColumn *column)
{
	Identity identity = replay_become_owner(RelationGetRelid(table->relation));
	bool is_generated =
		TupleDescAttr(RelationGetDescr(table->relation), column->number - 1)->attgenerated != '\0';
	Expr *expression = is_generated ? NULL : (Expr *) build_column_default(table->relation, column->number);
	EState *executor = CreateExecutorState();
	uint8 head[ROW_COLUMN_BYTES];
	bool is_null = true;
	Datum value = expression != NULL ? ExecEvalExpr(ExecPrepareExpr(expression, executor),
													GetPerTupleExprContext(executor), &is_null)
									 : (Datum) 0;
	const char *text = is_null ? "" : replicated_checked_text(table, column, value);

	row_put_column(head, is_null ? ROW_NULL : ROW_TEXT, (uint32) strlen(text));
	appendBinaryStringInfo(to, (char *) head, sizeof(head));
	appendStringInfoString(to, text);
	FreeExecutorState(executor);
	replay_restore(identity);
}

static void run_callback(void *sql)
{
	run(sql);
}

/* The table is about to be emptied anyway.  If a view prevents the change, the rows may still fit the old type. */
static void adjust_type(Oid table, const char *name, const char *column, const char *type)
{
	Form_pg_attribute own = (Form_pg_attribute) GETSTRUCT(SearchSysCacheCopyAttName(table, column));
	const ErrorData *error;

	if (own->attinhcount > 0 || strcmp(type_and_collation(own), type) == 0)
		return;
	replay_empty_table(table);
	error =
		replay_try(run_callback, psprintf("ALTER TABLE %s ALTER %s TYPE %s USING %s::text::%s", name,
										  quote_identifier(column), type, quote_identifier(column), type));
	if (error != NULL)
		ereport(WARNING,
				(errmsg("paxoskv is skipping a statement of a snapshot or backup: %s", error->message),
				 errdetail("Column \"%s\" of table %s should have type %s.", column, name, type)));
}

/* Adds the missing columns, and makes the sender's order that of the table's rows. */
static void place_columns(Oid table, const char *name, const List *description)
{
	List *numbers = NIL;
	ReplicatedTable *open;
	bool is_in_order = true;

	for (int i = 1; i < list_length(description); i += 2)
	{
		const char *column = list_nth(description, i);
		const char *type = list_nth(description, i + 1);

		if (get_attnum(table, column) == InvalidAttrNumber)
			run(psprintf("ALTER TABLE %s ADD %s %s", name, quote_identifier(column), type));
		else if (!extension_has_other_version(description))
			adjust_type(table, name, column, type);
		numbers = lappend_int(numbers, get_attnum(table, column));
	}
	open = replicated_open_keyless(table, AccessExclusiveLock);
	for (int i = 0; i < list_length(numbers); i++)
		is_in_order &= i < open->n_columns && open->columns[i].number == list_nth_int(numbers, i);
	replicated_close(open);
	for (int i = 0; !is_in_order && i < list_length(numbers); i++)
		objects_place_column(table, (AttrNumber) list_nth_int(numbers, i), i);
}

int extension_table_adjust(const char *schema, const char *name, const List *description, StringInfo defaults)
{
	int n_sent = list_length(description) / 2;
	ReplicatedTable *table;
	const char *qualified;
	bool has_other_version;
	Oid id;

	if (schema == NULL || name == NULL || list_length(description) % 2 == 0 ||
		list_member_ptr(description, NULL))
		step_refuse_malformed();
	qualified = quote_qualified_identifier(schema, name);
	has_other_version = extension_has_other_version(description);
	if (!OidIsValid(get_relname_relid(name, get_namespace_oid(schema, false))))
	{
		run(psprintf("CREATE TABLE %s ()", qualified));
		run(psprintf("ALTER EXTENSION %s ADD TABLE %s", quote_identifier(linitial(description)), qualified));
	}
	id = replay_find_relation(schema, name, AccessExclusiveLock);
	place_columns(id, qualified, description);
	table = objects_open_table(id, NoLock);
	for (int i = n_sent; has_other_version && i < table->n_columns; i++)
		append_default(defaults, table, &table->columns[i]);
	replicated_close(table);
	for (int i = n_sent; !has_other_version && i < table->n_columns; i++)
		run(psprintf("ALTER TABLE %s DROP %s", qualified,
					 quote_identifier(get_attname(id, table->columns[i].number, false))));
	return has_other_version ? table->n_columns - n_sent : 0;
}
