/*
 * identity.c - the role and the search_path with which users' code runs during replay, and when the primary rehearses it.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/syscache.h"

#include "store/catalog/store_tables.h"
#include "frozen/logical/identity.h"
#include "frozen/logical/objects.h"
#include "frozen/logical/roles.h"
#include "frozen/logical/spool.h"

#define ADAPTED_MEMORY_MAX_KB Min(64 * 1024 * 1024, MAX_KILOBYTES)
#define CACHED_PATHS_BYTES_MAX (16 * 1024 * 1024)

Identity replay_become(Oid role)
{
	Identity identity = {.settings = NewGUCNestLevel()};

	GetUserIdAndSecContext(&identity.user, &identity.security);
	SetUserIdAndSecContext(role,
						   identity.security | SECURITY_RESTRICTED_OPERATION | SECURITY_LOCAL_USERID_CHANGE);
	return identity;
}

void replay_restore(Identity identity)
{
	AtEOXact_GUC(false, identity.settings);
	SetUserIdAndSecContext(identity.user, identity.security);
}

/* ---------------------------------------------------------------- an owner's search_path */

/* The schemas in which only roles that have the privileges of role $1 can create objects. */
#define TRUSTED_SCHEMAS                                                                                      \
	"SELECT nspname FROM pg_namespace WHERE NOT EXISTS (SELECT FROM (SELECT nspowner UNION SELECT grantee "  \
	"FROM aclexplode(nspacl) WHERE privilege_type = 'CREATE') AS c (creator) WHERE CASE creator WHEN 0 "     \
	"THEN true "                                                                                             \
	"WHEN 'pg_database_owner'::regrole THEN NOT pg_has_role((SELECT datdba FROM pg_database "                \
	"WHERE datname = current_database()), $1::oid, 'MEMBER') ELSE NOT pg_has_role(creator, $1::oid, "        \
	"'MEMBER') END) "                                                                                        \
	"ORDER BY nspname <> 'public', nspname"

/*
 * The schemas of such roles, or of the database's owner, in which no other role has an object that could be mistaken for somebody else's.
 * A function call and a cast to a scalar type look alike.  A range type's constructors always belong to the bootstrap superuser.
 */
#define UNAMBIGUOUS_SCHEMAS                                                                                  \
	"SELECT nspname FROM pg_namespace WHERE (nspowner = 'pg_database_owner'::regrole OR "                    \
	"pg_has_role(nspowner, $1::oid, 'MEMBER')) AND oid NOT IN (SELECT schema FROM ("                         \
	"SELECT *, min(owner) OVER w <> max(owner) OVER w AS is_ambiguous FROM ("                                \
	"SELECT 'call', proname, pronamespace, proowner FROM pg_proc "                                           \
	"WHERE NOT (proowner = 10 AND prosrc ~ '^(multi)?range_constructor.$') "                                 \
	"UNION ALL SELECT 'call', typname, typnamespace, typowner FROM pg_type WHERE typrelid = 0 "              \
	"UNION ALL SELECT 'type', typname, typnamespace, typowner FROM pg_type "                                 \
	"UNION ALL SELECT 'operator', oprname, oprnamespace, oprowner FROM pg_operator"                          \
	") AS o (kind, name, schema, owner) WINDOW w AS (PARTITION BY kind, name)) AS o "                        \
	"WHERE is_ambiguous AND NOT pg_has_role(owner, $1::oid, 'MEMBER')) ORDER BY nspname <> 'public', "       \
	"nspname"

bool replay_trusts_by_contents = false;

static void count_change(Datum counter, int cache, uint32 hash)
{
	(*(uint64 *) DatumGetPointer(counter))++;
}

/* Changes whenever the result of UNAMBIGUOUS_SCHEMAS may, and is never 0. */
static uint64 contents_version(void)
{
	static uint64 version = 0;

	if (version == 0)
	{
		CacheRegisterSyscacheCallback(PROCOID, count_change, PointerGetDatum(&version));
		CacheRegisterSyscacheCallback(OPEROID, count_change, PointerGetDatum(&version));
		CacheRegisterSyscacheCallback(TYPEOID, count_change, PointerGetDatum(&version));
		version++;
	}
	return version;
}

/* Changes whenever the result of TRUSTED_SCHEMAS may, or the list of replicated schemas. */
static uint64 privileges_version(void)
{
	static uint64 version = 0;
	uint64 invalidations = objects_invalidations();

	if (version == 0)
	{
		CacheRegisterSyscacheCallback(AUTHOID, count_change, PointerGetDatum(&version));
		CacheRegisterSyscacheCallback(DATABASEOID, count_change, PointerGetDatum(&version));
		version++;
	}
	return version + invalidations;
}

/*
 * An index function may call others by unqualified names.  Neither the writer's search_path nor a schema in which others can create
 * functions is used, because either would let them choose code that runs as the table's owner.
 */
static char *compute_search_path(Oid owner)
{
	List *schemas;
	StringInfoData text;
	ListCell *cell;

	initStringInfo(&text);
	appendStringInfoString(&text, "pg_catalog");
	schemas = catalog_query(TRUSTED_SCHEMAS, psprintf("%u", owner));
	if (replay_trusts_by_contents)
		schemas = list_concat(schemas, catalog_query(UNAMBIGUOUS_SCHEMAS, psprintf("%u", owner)));
	foreach (cell, schemas)
		if (objects_contain(LISTED_SCHEMA, lfirst(cell)))
			appendStringInfo(&text, ", %s", quote_identifier(lfirst(cell)));
	return text.data;
}

typedef struct OwnerPath
{
	Oid owner;
	const char *path;
} OwnerPath;

/* The versions are read first, so that an invalidation during the queries discards their result at the next call. */
const char *replay_search_path(Oid owner)
{
	static MemoryContext memory = NULL;
	static HTAB *paths = NULL;
	static uint64 cached_privileges = 0;
	static uint64 cached_contents = 0;
	uint64 privileges = privileges_version();
	uint64 contents = replay_trusts_by_contents ? contents_version() : 0;
	OwnerPath *entry;

	if (memory == NULL)
		memory = AllocSetContextCreate(TopMemoryContext, "paxoskv search paths", ALLOCSET_SMALL_SIZES);
	if (paths == NULL || privileges != cached_privileges || contents != cached_contents ||
		MemoryContextMemAllocated(memory, false) > CACHED_PATHS_BYTES_MAX)
	{
		HASHCTL sizes = {.keysize = sizeof(Oid), .entrysize = sizeof(OwnerPath), .hcxt = memory};

		paths = NULL;
		MemoryContextReset(memory);
		paths = hash_create("paxoskv owners", 16, &sizes, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		cached_privileges = privileges;
		cached_contents = contents;
	}
	if ((entry = hash_search(paths, &owner, HASH_FIND, NULL)) == NULL)
	{
		const char *path = MemoryContextStrdup(memory, compute_search_path(owner));

		entry = hash_search(paths, &owner, HASH_ENTER, NULL);
		entry->path = path;
	}
	return entry->path;
}

/* ---------------------------------------------------------------- the tables that need it */

static bool is_computed(Oid id)
{
	HeapTuple index = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(id));
	bool found;

	if (!HeapTupleIsValid(index))
		return false;
	found = !heap_attisnull(index, Anum_pg_index_indexprs, NULL) ||
			!heap_attisnull(index, Anum_pg_index_indpred, NULL);
	ReleaseSysCache(index);
	return found;
}

/* A built-in function can reach users' code through the constraints or operator classes of a type. */
static bool type_may_have_code(Oid type)
{
	return type >= FirstUnpinnedObjectId && !type_is_enum(type);
}

/* PostgreSQL records a dependency on each function, operator, operator class and type that is not built in. */
static bool depends_on_code(Oid index)
{
	ListCell *cell;

	foreach (cell, dependencies_of(RelationRelationId, index))
	{
		const ObjectAddress *object = &((Dependency *) lfirst(cell))->object;
		Oid catalog = object->classId;

		if (catalog == TypeRelationId ? type_may_have_code(object->objectId)
									  : catalog != RelationRelationId && catalog != ConstraintRelationId &&
											catalog != CollationRelationId)
			return true;
	}
	return false;
}

/* Whether a key is an array or row.  The comparison functions of its parts are looked up at run time, and may not exist. */
static bool compares_by_parts(Oid index)
{
	HeapTuple tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	bool found = false;
	Oid family;
	Oid type;

	if (!HeapTupleIsValid(tuple))
		return false;
	for (int i = 1; i <= ((Form_pg_index) GETSTRUCT(tuple))->indnkeyatts; i++)
		found |= get_opclass_opfamily_and_input_type(get_index_column_opclass(index, i), &family, &type) &&
				 replicated_compares_by_parts(family, type);
	ReleaseSysCache(tuple);
	return found;
}

static bool inspect_indexes(Oid id)
{
	Relation table = table_open(id, NoLock);
	List *indexes = RelationGetIndexList(table);
	bool has_computed = false;
	bool has_code = false;

	for (int i = 0; i < list_length(indexes); i++)
	{
		has_computed |= is_computed(list_nth_oid(indexes, i));
		has_code |= compares_by_parts(list_nth_oid(indexes, i));
	}
	for (int i = 0; has_computed && i < list_length(indexes); i++)
		has_code |= depends_on_code(list_nth_oid(indexes, i));
	for (int i = 0; has_computed && i < RelationGetNumberOfAttributes(table); i++)
		has_code |= type_may_have_code(TupleDescAttr(RelationGetDescr(table), i)->atttypid);
	table_close(table, NoLock);
	return has_code;
}

typedef struct InspectedTable
{
	Oid table;
	bool has_code;
} InspectedTable;

static HTAB *inspected_tables = NULL;
static uint64 table_invalidations = 0; /* 0 until the callback is registered */

/* Adding or dropping an index invalidates its table. */
static void forget_table(Datum argument, Oid table)
{
	table_invalidations++;
	if (inspected_tables != NULL && OidIsValid(table))
		(void) hash_search(inspected_tables, &table, HASH_REMOVE, NULL);
	else if (inspected_tables != NULL)
	{
		hash_destroy(inspected_tables);
		inspected_tables = NULL;
	}
}

static void remember_table(InspectedTable inspected)
{
	HASHCTL sizes = {.keysize = sizeof(Oid), .entrysize = sizeof(InspectedTable)};

	if (inspected_tables == NULL)
		inspected_tables = hash_create("paxoskv inspected tables", 16, &sizes, HASH_ELEM | HASH_BLOBS);
	*(InspectedTable *) hash_search(inspected_tables, &inspected.table, HASH_ENTER, NULL) = inspected;
}

bool indexes_may_call_users(Oid table)
{
	const InspectedTable *known =
		inspected_tables != NULL ? hash_search(inspected_tables, &table, HASH_FIND, NULL) : NULL;
	uint64 invalidations;
	bool has_code;

	if (known != NULL)
		return known->has_code;
	if (table_invalidations == 0)
		CacheRegisterRelcacheCallback(forget_table, (Datum) 0);
	invalidations = ++table_invalidations;
	has_code = inspect_indexes(table);
	/* The lookups may have processed an invalidation, in which case their result is not cached. */
	if (invalidations == table_invalidations)
		remember_table((InspectedTable){table, has_code});
	return has_code;
}

/* The path may list thousands of schemas, so it is only set if a function could use it. */
TableOwner replay_find_owner(Oid table)
{
	return (TableOwner){relation_owner(table), indexes_may_call_users(table)};
}

/* Even opening an index evaluates the constant parts of its expressions, so this comes first. */
Identity replay_become_found(TableOwner owner)
{
	const char *path = owner.needs_search_path ? replay_search_path(owner.role) : NULL;
	Identity identity = replay_become(owner.role);

	if (path != NULL)
		(void) set_config_option("search_path", path, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
								 false);
	return identity;
}

Identity replay_become_owner(Oid table)
{
	return replay_become_found(replay_find_owner(table));
}

/* ---------------------------------------------------------------- settings */

bool is_about_missing_name(const ErrorData *error)
{
	return error != NULL &&
		   (error->sqlerrcode == ERRCODE_UNDEFINED_FUNCTION || error->sqlerrcode == ERRCODE_UNDEFINED_TABLE ||
			error->sqlerrcode == ERRCODE_UNDEFINED_OBJECT);
}

bool replay_adapt_to(const ErrorData *error)
{
	if (is_about_missing_name(error) && !replay_trusts_by_contents)
	{
		replay_trusts_by_contents = true;
		return true;
	}
	/* An error that a user's function raises has the procedural language's text domain. */
	if (error == NULL || strstr(error->message, "maintenance_work_mem") == NULL ||
		strncmp(error->domain, "pl", 2) == 0 || maintenance_work_mem > ADAPTED_MEMORY_MAX_KB / 2)
		return false;
	SetConfigOption("maintenance_work_mem", psprintf("%d", 2 * maintenance_work_mem), PGC_SUSET,
					PGC_S_OVERRIDE);
	return true;
}

/* The process may be older than the database's settings, which a copy brings with it. */
#define DATABASE_SETTINGS                                                                                    \
	"SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setrole = 0 AND setdatabase = $1::oid"

const char *replay_default_settings(void)
{
	const char *lines = unpinned_settings();
	ListCell *cell;

	foreach (cell, catalog_query(DATABASE_SETTINGS, psprintf("%u", MyDatabaseId)))
		lines = psprintf("%s%s\n", lines, (char *) lfirst(cell));
	return lines;
}

void replay_set_settings(const List *fields, GucAction action)
{
	for (int i = DDL_FIELDS; i + 1 < list_length(fields); i += 2)
	{
		const char *name = list_nth(fields, i);
		/* A session keeps its default when that object is dropped, and a statement that needs it fails on the primary. */
		bool may_be_invalid = strncmp(name, "default_", strlen("default_")) == 0;

		if (strncmp(name, ATTACHMENT_PREFIX, strlen(ATTACHMENT_PREFIX)) != 0)
			(void) set_config_option(name, list_nth(fields, i + 1), PGC_SUSET, PGC_S_SESSION, action, true,
									 may_be_invalid ? DEBUG1 : ERROR, false);
	}
	(void) set_config_option("check_function_bodies", "off", PGC_SUSET, PGC_S_SESSION, action, true, 0,
							 false);
	(void) set_config_option("default_tablespace", "", PGC_SUSET, PGC_S_SESSION, action, true, 0, false);
	(void) set_config_option("row_security", "on", PGC_SUSET, PGC_S_SESSION, action, true, 0, false);
}

/* An error that a user's function raises has the procedural language's text domain. */
bool replay_error_is_transient(const ErrorData *error)
{
	return table_error_judge(error->sqlerrcode) == TABLE_ERROR_PASSES && strncmp(error->domain, "pl", 2) != 0;
}

ErrorData *replay_try(void (*work)(void *argument), void *argument)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		work(argument);
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
		replay_expects_statement = false;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	if (error != NULL && replay_error_is_transient(error))
		ReThrowError(error);
	return error;
}
