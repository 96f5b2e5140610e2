/*
 * roles.c - replicates roles, their memberships and settings, and privileges that predate replication.
 *
 * If the first replicated schema is empty, no copy follows, so the primary sends what all but the local roles have lost or gained on
 * built-in objects.  A node skips the objects that it lacks, as it would in a copy (M17).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "serving/guard/guard_setting.h"
#include "frozen/logical/roles.h"
#include "frozen/logical/spool.h"

#define THIS_DATABASE "(SELECT oid FROM pg_database WHERE datname = current_database())"

/* ---------------------------------------------------------------- recording */

List *ddl_fields_of_sql(const char *sql, const char *role)
{
	char *bootstrap = GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false);
	char *now = psprintf(INT64_FORMAT, GetCurrentTransactionStartTimestamp());
	List *fields = list_make4(unconstify(char *, sql), role != NULL ? unconstify(char *, role) : bootstrap,
							  bootstrap, bootstrap);

	fields = list_concat(fields, list_make4(now, now, NULL, NULL));
	return list_concat(fields, list_make4("search_path", "", "standard_conforming_strings", "on"));
}

List *take_grantor(char **sql)
{
	Oid grantor = (Oid) strtoul(*sql, sql, 10);

	if (!OidIsValid(grantor) || grantor == BOOTSTRAP_SUPERUSERID ||
		object_placement(AuthIdRelationId, grantor) == PLACED_LOCAL)
		return NIL;
	return list_make1(GetUserNameFromId(grantor, false));
}

static List *fields_with_grantor(char *sql)
{
	List *grantor = take_grantor(&sql);

	return step_attach(ddl_fields_of_sql(sql, NULL), ATTACHED_GRANTOR, grantor);
}

/* Another node may have an older version of our extension, or have it in another schema. */
static void record_builtin_privilege(char *sql)
{
	history_record(STEP_DDL, step_attach(fields_with_grantor(sql), ATTACHED_IF_EXISTS, list_make1("t")));
}

static void send_generated(StepSink sink, const char *query, const char *argument)
{
	ListCell *cell;

	foreach (cell, catalog_query(query, argument))
		step_send(sink, STEP_DDL, fields_with_grantor(lfirst(cell)));
}

void history_record_generated(const char *query, const char *argument)
{
	send_generated(history_write, query, argument);
}

/* PostgreSQL stores a password as it is given if it already has the form of a verifier. */
#define ROLE_ATTRIBUTES                                                                                      \
	"SELECT format('ALTER ROLE %I %sSUPERUSER %sINHERIT %sCREATEROLE %sCREATEDB %sLOGIN %sREPLICATION "      \
	"%sBYPASSRLS CONNECTION LIMIT %s PASSWORD %L', rolname, "                                                \
	"left('NO', 2 * (NOT rolsuper)::int), left('NO', 2 * (NOT rolinherit)::int), "                           \
	"left('NO', 2 * (NOT rolcreaterole)::int), left('NO', 2 * (NOT rolcreatedb)::int), "                     \
	"left('NO', 2 * (NOT rolcanlogin)::int), left('NO', 2 * (NOT rolreplication)::int), "                    \
	"left('NO', 2 * (NOT rolbypassrls)::int), rolconnlimit, rolpassword) || "                                \
	"coalesce(' VALID UNTIL ' || quote_literal(rolvaliduntil), '') FROM pg_authid WHERE oid = $1::oid"

void role_record_attributes(Oid role)
{
	history_record_generated(ROLE_ATTRIBUTES, psprintf("%u", role));
}

static void send_settings(StepSink sink, Oid role, bool for_this_database)
{
	List *settings = catalog_query(psprintf("SELECT nullif(array_remove(setconfig, $1), '{}')::text "
											"FROM pg_db_role_setting WHERE setrole = %u AND setdatabase = %u",
											role, for_this_database ? MyDatabaseId : InvalidOid),
								   OidIsValid(role) ? NULL : GUARD_SETTING);

	step_send(sink, STEP_SETTINGS,
			  list_make3(OidIsValid(role) ? GetUserNameFromId(role, false) : NULL,
						 for_this_database ? "t" : "f", settings != NIL ? linitial(settings) : NULL));
}

void role_record_settings(Oid role, bool for_this_database)
{
	send_settings(history_write, role, for_this_database);
	if (!OidIsValid(role))
		guard_setting_update(objects_are_replicated());
}

static void send_role(StepSink sink, Oid role)
{
	send_generated(sink, ROLE_ATTRIBUTES, psprintf("%u", role));
	send_settings(sink, role, false);
	send_settings(sink, role, true);
}

/* From PostgreSQL 16 on, a membership has options and a grantor.  The grantor's own membership comes first. */
#define MEMBERSHIPS(condition, grantor)                                                                      \
	"SELECT format('%sGRANT %s TO %s', CASE WHEN j ? 'set_option' THEN grantor END, "                        \
	"roleid::regrole, member::regrole) || CASE "                                                             \
	"WHEN j ? 'set_option' THEN format(' WITH ADMIN %s, INHERIT %s, SET %s GRANTED BY %s', "                 \
	"admin_option::text, j ->> 'inherit_option', j ->> 'set_option', (" grantor ")::regrole) "               \
	"WHEN admin_option THEN ' WITH ADMIN OPTION' ELSE '' END "                                               \
	"FROM pg_auth_members AS m, to_jsonb(m) AS j WHERE " condition " ORDER BY (" GRANT_DEPTH                 \
	"), roleid::regrole::text, member::regrole::text"
#define GRANT_DEPTH                                                                                          \
	"WITH RECURSIVE admins (admin, depth) AS (SELECT " BOOTSTRAP_ROLE                                        \
	", 0 UNION ALL SELECT g.member, depth + 1 "                                                              \
	"FROM admins, pg_auth_members AS g WHERE g.roleid = m.roleid AND g.grantor = admin AND g.admin_option) " \
	"CYCLE admin SET is_cycle USING path SELECT depth FROM admins WHERE admin = m.grantor LIMIT 1"

/* A global entry replaces the built-in defaults, so those are revoked first. */
#define DEFAULT_PRIVILEGES(condition)                                                                        \
	"SELECT format('ALTER DEFAULT PRIVILEGES FOR ROLE %s%s ', defaclrole::regrole, "                         \
	"' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace::text) || action "                            \
	"FROM pg_default_acl AS d, LATERAL (SELECT " DEFAULT_PRIVILEGES_KIND ") AS k (kind), "                   \
	"LATERAL (SELECT 0, format('REVOKE ALL ON %s FROM PUBLIC, %s', kind, defaclrole::regrole) UNION ALL "    \
	"SELECT 1, format('GRANT %s ON %s TO %s%s', a.privilege_type, kind, " GRANTEE ", " GRANT_OPTION ") "     \
	"FROM aclexplode(defaclacl) AS a) AS s (position, action) "                                              \
	"WHERE kind IS NOT NULL AND " condition " ORDER BY d.oid, s.position"

/* A grantor is a member too, but the search does not go on through a predefined role. */
#define CONNECTED_ROLES                                                                                      \
	"SELECT unnest(ARRAY[roleid, member]) FROM pg_auth_members WHERE $1::oid IN (roleid, member) UNION "     \
	"SELECT grantor FROM pg_auth_members AS m WHERE member = $1::oid AND to_jsonb(m) ? 'set_option' UNION "  \
	"SELECT a.grantee FROM pg_default_acl, aclexplode(defaclacl) AS a "                                      \
	"WHERE defaclrole = $1::oid AND defaclnamespace = 0"

static List *add_connected_roles(List *found, Oid role)
{
	Placement placement = object_placement(AuthIdRelationId, role);
	ListCell *cell;

	check_stack_depth();
	if (placement != PLACED_LOCAL || list_member_oid(found, role))
		return found;
	found = lappend_oid(found, role);
	foreach (cell, catalog_query(CONNECTED_ROLES, psprintf("%u", role)))
		found = add_connected_roles(found, atooid(lfirst(cell)));
	return found;
}

/* Parameters are built in too, whatever the OIDs of their ACLs.  What a user has created in our schema is on this node only. */
static Placement place_privilege(const AclEntry *entry)
{
	const ObjectAddress *object = &entry->object;
	Placement placement;

	if (object->classId == ParameterAclRelationId)
		return PLACED_BUILTIN;
	placement = object_placement(object->classId, object->objectId);
	if (placement == PLACED_BUILTIN && object->objectId >= FirstNormalObjectId &&
		!OidIsValid(getExtensionOfObject(object->classId, object->objectId)))
		return PLACED_LOCAL;
	return placement;
}

/* Returns what the roles in the oid[] have been granted on built-in objects.  The first query spares each CREATE ROLE a scan of all objects. */
static List *builtin_privileges(const char *roles)
{
	static const char has_any[] = "SELECT 1 FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass"
								  " AND refobjid = ANY ($1::oid[]) AND deptype = 'a' LIMIT 1";
	List *entries = NIL;
	ListCell *cell;

	if (catalog_query(has_any, roles) == NIL)
		return NIL;
	foreach (cell, acls_find_added("grantee = ANY ($1::oid[])", roles))
		if (place_privilege(lfirst(cell)) == PLACED_BUILTIN)
			entries = lappend(entries, lfirst(cell));
	return entries;
}

static void list_roles(const List *roles, ListAction action)
{
	List *found = NIL;
	StringInfoData array;
	ListCell *cell;

	foreach (cell, roles)
		found = add_connected_roles(found, lfirst_oid(cell));
	if (found == NIL)
		return;
	/* PostgreSQL chooses a grantor among a user's roles by their OIDs, so those should be in the same order on all nodes. */
	list_sort(found, list_oid_cmp);
	initStringInfo(&array);
	foreach (cell, found)
	{
		history_record_object(action, LISTED_ROLE, GetUserNameFromId(lfirst_oid(cell), false), NULL);
		send_role(history_write, lfirst_oid(cell));
		appendStringInfo(&array, "%c%u", array.len == 0 ? '{' : ',', lfirst_oid(cell));
	}
	appendStringInfoChar(&array, '}');
	history_record_generated(MEMBERSHIPS("ARRAY[roleid, member] && $1::oid[]", "grantor"), array.data);
	history_record_generated(DEFAULT_PRIVILEGES("defaclnamespace = 0 AND defaclrole = ANY ($1::oid[])"),
							 array.data);
	foreach (cell, builtin_privileges(array.data))
	{
		const AclEntry *entry = lfirst(cell);

		/* The statement begins with its grantor's OID, unless that is the object's owner, who can stay local. */
		list_roles(list_make1_oid(atooid(entry->statement)), action);
		record_builtin_privilege(entry->statement);
	}
}

void roles_replicate(const List *roles)
{
	list_roles(roles, superuser() ? LIST_ADOPT : LIST_ADD);
}

void roles_adopt(const List *roles)
{
	list_roles(roles, LIST_ADOPT);
}

/* Replicating a role overwrites its namesakes on the other nodes, which is for a superuser to decide. */
void roles_require_replicated(const List *roles)
{
	ListCell *cell;

	foreach (cell, roles)
		if (object_placement(AuthIdRelationId, lfirst_oid(cell)) == PLACED_LOCAL && !superuser())
			ereport(
				ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("role \"%s\" is not replicated", GetUserNameFromId(lfirst_oid(cell), false)),
				 errdetail("The statement changes replicated objects, so its roles must exist on all nodes."),
				 errhint("A role becomes replicated when a superuser grants it a privilege on a replicated "
						 "object, such as USAGE on the schema.")));
	roles_replicate(roles);
}

/* ---------------------------------------------------------------- privileges that predate replication */

#define ROLE_REFERENCES                                                                                      \
	"SELECT concat_ws(' ', classid, objid, refobjid) FROM pg_shdepend WHERE refclassid = "                   \
	"'pg_authid'::regclass "                                                                                 \
	"AND (dbid = " THIS_DATABASE " OR (classid = 'pg_database'::regclass AND objid = " THIS_DATABASE "))"

List *roles_in_use(void)
{
	List *roles = NIL;
	ListCell *cell;

	foreach (cell, catalog_query(ROLE_REFERENCES, NULL))
	{
		char *field = lfirst(cell);
		Oid catalog = (Oid) strtoul(field, &field, 10);
		Oid object = (Oid) strtoul(field, &field, 10);

		if (object_placement(catalog, object) == PLACED_REPLICATED)
			roles = list_append_unique_oid(roles, atooid(field));
	}
	foreach (cell, catalog_query(CONNECTED_ROLES, CppAsString2(BOOTSTRAP_SUPERUSERID)))
		roles = list_append_unique_oid(roles, atooid(lfirst(cell)));
	return roles;
}

/* Returns the roles that exist only on this node, as the text of an oid[]. */
static char *local_roles(void)
{
	StringInfo array = makeStringInfo();
	ListCell *cell;

	foreach (cell, catalog_query("SELECT oid FROM pg_authid", NULL))
		if (object_placement(AuthIdRelationId, atooid(lfirst(cell))) == PLACED_LOCAL)
			appendStringInfo(array, "%s%s", array->len > 0 ? "," : "", (char *) lfirst(cell));
	return psprintf("{%s}", array->data);
}

#define OWNER_AND_GRANTS(kind, objects, condition)                                                           \
	"SELECT action FROM (" objects ") AS o (name, owner, acl), LATERAL ("                                    \
	"SELECT 0, owner, format('ALTER " kind " %I OWNER TO %s', name, owner::regrole) UNION ALL "              \
	"SELECT 1, 0, format('REVOKE ALL ON " kind " %I FROM PUBLIC', name) UNION ALL "                          \
	"SELECT 2, a.grantee, format('%sGRANT %s ON " kind " %I TO %s%s', nullif(a.grantor, owner), "            \
	"a.privilege_type, name, " GRANTEE ", " GRANT_OPTION                                                     \
	") FROM aclexplode(acl) AS a) AS s (position, role, action) WHERE " condition " ORDER BY s.position"

static void send_database(StepSink sink)
{
	send_generated(sink,
				   OWNER_AND_GRANTS("DATABASE",
									"SELECT datname, datdba, coalesce(datacl, acldefault('d', datdba)) "
									"FROM pg_database WHERE datname = current_database()",
									"role <> ALL ($1::oid[])"),
				   local_roles());
	send_settings(sink, InvalidOid, true);
	send_generated(sink,
				   "SELECT format('ALTER DATABASE %I CONNECTION LIMIT %s', datname, datconnlimit) "
				   "FROM pg_database WHERE datname = current_database()",
				   NULL);
}

List *privileges_changed_on_builtins(const char *condition)
{
	List *statements = NIL;
	ListCell *cell;

	foreach (cell, acls_find_changed(condition))
	{
		const AclEntry *entry = lfirst(cell);
		/* The initial privileges can name a role that has been dropped. */
		Placement grantee = object_placement(AuthIdRelationId, entry->grantee);

		if (place_privilege(entry) == PLACED_BUILTIN &&
			(entry->grantee == ACL_ID_PUBLIC || grantee == PLACED_BUILTIN || grantee == PLACED_REPLICATED))
			statements = lappend(statements, entry->statement);
	}
	return statements;
}

void privileges_record_for_database(void)
{
	ListCell *cell;

	send_database(history_write);
	foreach (cell, privileges_changed_on_builtins("true"))
		record_builtin_privilege(lfirst(cell));
	history_record_generated(DEFAULT_PRIVILEGES("defaclnamespace = 0 AND defaclrole = $1::oid"),
							 CppAsString2(BOOTSTRAP_SUPERUSERID));
}

void privileges_record_for_schema(const char *schema)
{
	history_record_generated(
		OWNER_AND_GRANTS("SCHEMA", "SELECT nspname, nspowner, nspacl FROM pg_namespace WHERE nspname = $1",
						 "true"),
		schema);
	history_record_generated(
		DEFAULT_PRIVILEGES("defaclnamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1)"), schema);
}

/* ---------------------------------------------------------------- snapshots */

#define LISTED_ROLES                                                                                         \
	"(SELECT r.oid FROM pg_authid AS r JOIN paxoskv.replicated_objects ON kind = 'r' AND name = rolname)"
/* $1 has the local roles. */
#define IS_REPLICATED_MEMBERSHIP                                                                             \
	"NOT ARRAY[roleid, member] && $1::oid[] AND (roleid IN " LISTED_ROLES " OR member IN " LISTED_ROLES ")"
#define COMMENTS(text)                                                                                       \
	"SELECT format('COMMENT ON %s %s IS %L', upper(type), identity, " text ") "                              \
	"FROM pg_shdescription, pg_identify_object(classoid, objoid, 0) WHERE CASE classoid WHEN "               \
	"'pg_authid'::regclass "                                                                                 \
	"THEN objoid IN " LISTED_ROLES " WHEN 'pg_database'::regclass THEN objoid = " THIS_DATABASE              \
	" END ORDER BY 1"

void roles_send_all(StepSink sink)
{
	ListCell *cell;

	/* See list_roles() for the order. */
	foreach (cell, catalog_query(LISTED_ROLES " ORDER BY 1", NULL))
	{
		step_send_object(sink, LIST_ADOPT, LISTED_ROLE, GetUserNameFromId(atooid(lfirst(cell)), false), NULL);
		send_role(sink, atooid(lfirst(cell)));
	}
	send_generated(sink,
				   MEMBERSHIPS(IS_REPLICATED_MEMBERSHIP,
							   "CASE WHEN grantor = ANY ($1::oid[]) THEN " BOOTSTRAP_ROLE
							   " ELSE grantor END"),
				   local_roles());
	send_database(sink);
	send_generated(sink, COMMENTS("description"), NULL);
}

/* Nothing cascades, so local roles keep what replicated ones have granted to them.  No snapshot would bring back their own grants. */
void roles_reset_all(void)
{
	static const char is_replicated[] = "grantee <> ALL ($1::oid[] || " BOOTSTRAP_ROLE ")"
										" AND (grantor = owner OR grantor <> ALL ($1::oid[]))";
	const char *local = local_roles();
	ListCell *cell;

	memberships_delete(IS_REPLICATED_MEMBERSHIP, local);
	run_generated(COMMENTS("NULL"), NULL);
	foreach (cell, acls_find_added(is_replicated, local))
		if (place_privilege(lfirst(cell)) != PLACED_LOCAL)
			acl_remove(lfirst(cell));
}

/* ---------------------------------------------------------------- replay */

bool replay_expects_statement = false;

void run_sql(const char *sql)
{
	SPI_connect();
	replay_expects_statement = true;
	if (SPI_execute(sql, false, 0) < 0)
		elog(ERROR, "could not run \"%s\"", sql);
	SPI_finish();
	CommandCounterIncrement();
}

void run_generated(const char *query, const char *argument)
{
	ListCell *cell;

	foreach (cell, catalog_query(query, argument))
		run_sql(lfirst(cell));
}

void memberships_delete(const char *condition, const char *argument)
{
	Relation catalog = table_open(AuthMemRelationId, RowExclusiveLock);
	const char *query =
		psprintf("SELECT concat(to_jsonb(m) ->> 'oid', ctid) FROM pg_auth_members AS m WHERE %s", condition);
	ListCell *cell;

	foreach (cell, catalog_query(query, argument))
	{
		char *place = lfirst(cell);
		Oid id = (Oid) strtoul(place, &place, 10);

		/* Before PostgreSQL 16, a membership has no OID, and does not depend on its grantor. */
		if (OidIsValid(id))
			deleteSharedDependencyRecordsFor(AuthMemRelationId, id, 0);
		CatalogTupleDelete(catalog,
						   (ItemPointer) DatumGetPointer(DirectFunctionCall1(tidin, CStringGetDatum(place))));
	}
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

/* A namesake must not keep memberships that the primary's role lacks, or the primary's DDL would run with their privileges. */
void role_replay_adopt(const char *name, bool may_take_over)
{
	Oid role = get_role_oid(name, true);

	if (role == BOOTSTRAP_SUPERUSERID)
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME),
				 errmsg("replicated role \"%s\" has the name of this node's bootstrap superuser", name)));
	/* Only a superuser may take over a local role, with all that it owns. */
	if (OidIsValid(role) && !may_take_over && !objects_contain(LISTED_ROLE, name))
	{
		run_sql(psprintf("ALTER ROLE %s RENAME TO paxoskv_replaced_%u", quote_identifier(name), role));
		role = InvalidOid;
	}
	if (!OidIsValid(role))
		run_sql(psprintf("CREATE ROLE %s", quote_identifier(name)));
	else if (!objects_contain(LISTED_ROLE, name))
		memberships_delete("member = $1::oid", psprintf("%u", role));
	/* The primary's statement has no VALID UNTIL if its role never expires. */
	run_generated("SELECT format('ALTER ROLE %I VALID UNTIL %L', rolname, 'infinity') FROM pg_authid "
				  "WHERE rolname = $1 AND rolvaliduntil < 'infinity'",
				  name);
}

/* When a snapshot's history is replayed, the role is still there under its new name from the first time. */
void role_replay_rename(const char *name, const char *new_name)
{
	Oid obstacle = get_role_oid(new_name, true);

	if (OidIsValid(obstacle) && objects_contain(LISTED_ROLE, new_name))
		role_replay_drop(new_name);
	if (OidIsValid(obstacle) && OidIsValid(get_role_oid(new_name, true)) && obstacle != BOOTSTRAP_SUPERUSERID)
		run_sql(
			psprintf("ALTER ROLE %s RENAME TO paxoskv_replaced_%u", quote_identifier(new_name), obstacle));
	run_sql(psprintf("ALTER ROLE %s RENAME TO %s", quote_identifier(name), quote_identifier(new_name)));
}

/* Dropping what the role owns on this node would lose data, and giving it to another role could escalate privileges. */
void role_replay_drop(const char *name)
{
	Oid role = get_role_oid(name, true);
	char *detail;
	char *log_detail;

	if (!OidIsValid(role))
		return;
	if (!checkSharedDependencies(AuthIdRelationId, role, &detail, &log_detail))
	{
		run_sql(psprintf("DROP ROLE %s", quote_identifier(name)));
		return;
	}
	run_sql(psprintf("ALTER ROLE %s NOLOGIN PASSWORD NULL", quote_identifier(name)));
	memberships_delete("$1::oid IN (roleid, member)", psprintf("%u", role));
	ereport(
		LOG,
		(errmsg("paxoskv has disabled role \"%s\" instead of dropping it, because local objects depend on it",
				name),
		 errdetail_internal("%s", detail)));
}

void role_replay_settings(const char *name, bool for_this_database, const char *settings)
{
	Oid role = name != NULL ? get_role_oid(name, false) : InvalidOid;
	Oid database = for_this_database ? MyDatabaseId : InvalidOid;
	Relation catalog = table_open(DbRoleSettingRelationId, RowExclusiveLock);
	VariableSetStmt reset = {.type = T_VariableSetStmt, .kind = VAR_RESET_ALL};
	Datum values[Natts_pg_db_role_setting] = {ObjectIdGetDatum(database), ObjectIdGetDatum(role)};
	bool nulls[Natts_pg_db_role_setting] = {false};

	AlterSetting(database, role, &reset);
	CommandCounterIncrement();
	if (settings != NULL)
	{
		values[Anum_pg_db_role_setting_setconfig - 1] =
			OidInputFunctionCall(F_ARRAY_IN, unconstify(char *, settings), TEXTOID, -1);
		CatalogTupleInsert(catalog, heap_form_tuple(RelationGetDescr(catalog), values, nulls));
	}
	if (!OidIsValid(role))
		guard_setting_update(objects_are_replicated());
	table_close(catalog, RowExclusiveLock);
}

void privileges_reset_for_schema(const char *schema)
{
	run_generated("SELECT DISTINCT format('REVOKE ALL ON SCHEMA %I FROM %s CASCADE', nspname, " GRANTEE ") "
				  "FROM pg_namespace, aclexplode(nspacl) AS a WHERE nspname = $1 AND a.grantee <> nspowner",
				  schema);
}

/* Otherwise they would apply to objects that the history creates before it grants them. */
void privileges_reset_defaults(void)
{
	ListCell *cell;

	foreach (cell, catalog_query(
					   "SELECT concat_ws(' ', oid, defaclrole, defaclnamespace) FROM pg_default_acl", NULL))
	{
		char *field = lfirst(cell);
		ObjectAddress entry = {.classId = DefaultAclRelationId, .objectId = (Oid) strtoul(field, &field, 10)};
		Oid role = (Oid) strtoul(field, &field, 10);

		if (OidIsValid(atooid(field)) ? object_placement(entry.classId, entry.objectId) == PLACED_REPLICATED
									  : object_placement(AuthIdRelationId, role) != PLACED_LOCAL)
			performDeletion(&entry, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	}
}
