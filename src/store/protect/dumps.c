/*
 * dumps.c - lets a role dump its own tables although it cannot read those of paxoskv.
 *
 * pg_dump copies every table that an extension has marked with pg_extension_config_dump(), and fails if it may not.  Its statements on
 * such a table are therefore replaced by ones that touch nothing.  No privilege is needed for that, and all other statements fail as usual.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "common/string.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/rls.h"

#include "libs/command/partitions.h"
#include "store/catalog/predefined_roles.h"
#include "store/catalog/store_tables.h"
#include "store/client/privileges.h"
#include "store/protect/protect.h"

#define KEYS "kv"
/* pg_dump copies this table until the extension is updated to 0.8.0. */
#define DEFINITIONS "dumped_definitions"

/* ---------------------------------------------------------------- pg_dump's statements */

/* The condition of paxoskv.dumped_definitions makes the query a UNION. */
static const Node *first_source(const SelectStmt *select)
{
	while (select->larg != NULL)
		select = select->larg;
	return list_length(select->fromClause) == 1 ? linitial(select->fromClause) : NULL;
}

/* Returns what the statement reads, if it has the form of pg_dump's COPY or of the LOCK that precedes it in a parallel dump. */
static const Node *dumped_source(const Node *command, const char *text)
{
	const CopyStmt *copy = (const CopyStmt *) command;
	const LockStmt *lock = (const LockStmt *) command;

	if (IsA(command, CopyStmt) && copy->query != NULL && IsA(copy->query, SelectStmt) &&
		pg_str_endswith(text, ") TO stdout;"))
		return first_source((const SelectStmt *) copy->query);
	if (IsA(command, LockStmt) && lock->mode == AccessShareLock && lock->nowait &&
		list_length(lock->relations) == 1)
		return linitial(lock->relations);
	return NULL;
}

static bool is_own_table(const Node *source, const char *name)
{
	const RangeVar *table = (const RangeVar *) source;

	return IsA(source, RangeVar) && table->schemaname != NULL &&
		   strcmp(table->schemaname, PAXOSKV_SCHEMA) == 0 && strcmp(table->relname, name) == 0 &&
		   protect_is_protected(store_find_relation(name));
}

/* ---------------------------------------------------------------- what is left out */

static bool may_select(const char *name)
{
	Oid table = store_find_relation(name);

	return OidIsValid(table) &&
		   DatumGetBool(DirectFunctionCall2(has_schema_privilege_id,
											ObjectIdGetDatum(get_rel_namespace(table)),
											CStringGetTextDatum("USAGE"))) &&
		   (pg_class_aclcheck(table, GetUserId(), ACL_SELECT) == ACLCHECK_OK ||
			pg_attribute_aclcheck_all(table, GetUserId(), ACL_SELECT, ACLMASK_ANY) == ACLCHECK_OK);
}

/* A role that may read both tables was set up to dump them.  If row security hides keys from it, it must get the error. */
static bool omits_keys(void)
{
	return !may_select(KEYS) ||
		   (!may_select(DEFINITIONS) && !row_security && privileges_are_limited(PRIVILEGE_READ) &&
			check_enable_rls(store_find_relation(KEYS), InvalidOid, true) == RLS_ENABLED);
}

static bool store_has_keys(void)
{
	Relation table = store_open_table(KEYS);
	SysScanDesc scan = systable_beginscan(table, InvalidOid, false, NULL, 0, NULL);
	bool is_found = false;
	HeapTuple tuple;

	while (!is_found && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool is_null;
		char *partition =
			TextDatumGetCString(heap_getattr(tuple, KV_PARTITION, RelationGetDescr(table), &is_null));

		is_found = !is_internal_partition(partition, (uint32) strlen(partition));
		pfree(partition);
	}
	systable_endscan(scan);
	table_close(table, AccessShareLock);
	return is_found;
}

/* pg_dump shows this only with --verbose, but the server log has it too. */
static void warn_of_omission(void)
{
	ereport(WARNING,
			(errcode(ERRCODE_WARNING), errmsg("the dump omits the keys of paxoskv"),
			 errdetail("Role \"%s\" cannot read all of them.", GetUserNameFromId(GetUserId(), false)),
			 errhint("To include them, run pg_dump as a superuser or as a member of pg_read_all_data.")));
}

PlannedStmt *protect_omit_from_dump(PlannedStmt *statement, const char *text)
{
	const Node *source = dumped_source(statement->utilityStmt, text);
	bool is_keys;

	/* pg_dump empties its search path. */
	if (source == NULL || namespace_search_path[0] != '\0')
		return statement;
	is_keys = is_own_table(source, KEYS);
	if (is_keys ? !omits_keys() : !is_own_table(source, DEFINITIONS) || may_select(DEFINITIONS))
		return statement;
	/* People choose these roles for a backup job, which must not succeed with a part of the data. */
	if (user_has_role(BACKUP_ROLE) || user_has_role(ADMIN_ROLE))
		return statement;
	statement = copyObject(statement);
	if (IsA(statement->utilityStmt, LockStmt))
	{
		((LockStmt *) statement->utilityStmt)->relations = NIL;
		return statement;
	}
	if (is_keys && store_has_keys())
		warn_of_omission();
	((CopyStmt *) statement->utilityStmt)->query =
		linitial_node(RawStmt, raw_parser("SELECT WHERE false", RAW_PARSE_DEFAULT))->stmt;
	return statement;
}
