/*
 * replicate.c - puts a schema under primary mode, and takes it out again.
 *
 * A schema that already has objects is adopted in place.  Its rows do not go through the log at all:
 * the other nodes load a snapshot, as a new node would.  So the primary's writers wait only for the capture triggers.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "frozen/logical/keeper/members.h"
#include "store/catalog/store_tables.h"
#include "store/client/members.h"
#include "store/client/relation_locks.h"
#include "store/client/request.h"
#include "frozen/multiwriter/format_support.h"
#include "frozen/logical/capture/commit.h"
#include "frozen/logical/capture/ddl_capture.h"
#include "frozen/logical/capture/move.h"
#include "frozen/logical/capture/send_rows.h"
#include "frozen/logical/capture/write_counts.h"
#include "frozen/logical/copies/replicate.h"
#include "frozen/logical/copies/schema_dump.h"
#include "frozen/logical/database_objects.h"
#include "frozen/logical/pending_index.h"
#include "frozen/logical/replay/replay.h"
#include "frozen/logical/roles.h"
#include "serving/term/term.h"
#include "frozen/rows/table.h"
#include "store/shared/clock.h"

#define MEMBERS_POLL_US 20000
/* A node that has just reconnected appears to have an old extension until its first report arrives. */
#define REPORT_WAIT_MS 3000

/* ---------------------------------------------------------------- what can be replicated */

static void require_superuser(const char *function)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("must be superuser to call %s", function)));
}

/* A node whose extension is older than 0.4.0 would stop at the first transaction. */
static void check_members(void)
{
	uint64 deadline = request_deadline();
	uint64 reported_ms = clock_ms() + REPORT_WAIT_MS;
	enum table_support support;
	uint32 node_id;

	client_look_at_members(palloc(sizeof(MembersView)));
	while ((support = table_support_of_cluster(&node_id)) < TABLES_FORMAT_2 &&
		   request_time_left(support == TABLES_UNKNOWN ? deadline : Min(deadline, reported_ms)) > 0)
	{
		CHECK_FOR_INTERRUPTS();
		pg_usleep(MEMBERS_POLL_US);
	}
	if (support < TABLES_FORMAT_2)
		table_support_refuse(node_id, support);
}

static Oid find_schema(const char *name)
{
	Oid schema = get_namespace_oid(name, false);

	if (strncmp(name, "pg_", 3) == 0 || strcmp(name, "information_schema") == 0 ||
		strcmp(name, PAXOSKV_SCHEMA) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME), errmsg("cannot replicate system schema \"%s\"", name)));
	return schema;
}

/* A dump would attach such a partition again. */
static void check_not_detaching(Oid relation)
{
	if (get_rel_relispartition(relation) && PartitionHasPendingDetach(relation))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						errmsg("cannot replicate partition \"%s\" while it is being detached",
							   get_rel_name(relation)),
						errhint("Use ALTER TABLE ... DETACH PARTITION ... FINALIZE first.")));
}

static void check_whole(void *argument)
{
	const ObjectAddress *object = argument;
	ListCell *cell;

	if (object->classId != RelationRelationId)
		return;
	check_not_detaching(object->objectId);
	foreach (cell, find_inheritance_children_extended(object->objectId, false, NoLock, NULL, NULL))
		if (!relation_is_replicated(lfirst_oid(cell)))
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
							errmsg("cannot replicate table \"%s\" without its partition or child \"%s\"",
								   get_rel_name(object->objectId), get_rel_name(lfirst_oid(cell))),
							errhint("Move them into the same schema.")));
}

static void check_part(void *argument)
{
	const ObjectAddress *object = argument;
	Oid index = object->classId == ConstraintRelationId ? get_constraint_index(object->objectId) : InvalidOid;

	ddl_check_replicable(object->classId, object->objectId);
	/* Such an index depends on its constraint instead of its table.  Version 0.4.0 accepts it in any tablespace. */
	if (OidIsValid(index))
		ddl_check_dependencies(RelationRelationId, index);
}

/* Runs the function in a subtransaction that is always rolled back, and returns its error or NULL. */
static ErrorData *rehearse(void (*work)(void *), void *argument)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		work(argument);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	if (error != NULL && error->sqlerrcode == ERRCODE_QUERY_CANCELED)
		ReThrowError(error);
	return error;
}

/* Unless "errors" is NULL, a refusal is added to that list instead of being raised, and the check keeps no locks. */
static void run_check(void (*check)(void *), ObjectAddress *object, List **errors)
{
	ErrorData *error;

	if (errors == NULL)
		check(object);
	else if ((error = rehearse(check, object)) != NULL)
		*errors = lappend(*errors, error);
}

/* Also checks what belongs to the object without being in a schema, such as constraints, triggers and a view's query. */
static void check_object(ObjectAddress *object, List **errors)
{
	ListCell *cell;

	run_check(check_part, object, errors);
	run_check(check_whole, object, errors);
	foreach (cell, dependents_of(object->classId, object->objectId))
	{
		ObjectAddress *dependent = &((Dependency *) lfirst(cell))->object;

		if (object_placement(dependent->classId, dependent->objectId) == PLACED_REPLICATED)
			run_check(check_part, dependent, errors);
	}
}

/* ---------------------------------------------------------------- locking tables under load */

static List *relations_in(const List *schemas, char kind)
{
	List *relations = NIL;
	ListCell *cell;

	foreach (cell, schemas)
		relations = list_concat(relations, relations_of_schema(get_namespace_oid(lfirst(cell), false), kind));
	return relations;
}

static void set_timeout(const char *name, int64 ms)
{
	(void) set_config_option(name, psprintf(INT64_FORMAT, Max(ms, 1)), PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
}

typedef struct LockAttempt
{
	const List *relations;
	LOCKMODE mode;
	int64 time_ms;
	Oid last_requested;
} LockAttempt;

/* Our deadlock check runs early, because it is also what cancels autovacuum. */
static void lock_each(void *argument)
{
	LockAttempt *attempt = argument;
	int64 deadline = (int64) clock_ms() + attempt->time_ms;
	int settings = NewGUCNestLevel();
	ListCell *cell;

	set_timeout("deadlock_timeout", attempt->time_ms / 10);
	foreach (cell, attempt->relations)
	{
		attempt->last_requested = lfirst_oid(cell);
		set_timeout("lock_timeout", deadline - (int64) clock_ms());
		LockRelationOid(attempt->last_requested, attempt->mode);
	}
	AtEOXact_GUC(true, settings);
}

/* Locks all relations within the time given, or none.  Returns the one that was not available, or InvalidOid. */
static Oid try_lock_all(const List *relations, LOCKMODE mode, int64 time_ms)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	LockAttempt attempt = {relations, mode, time_ms, InvalidOid};
	ErrorData *error;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	error = locks_catch_error(lock_each, &attempt);
	if (error == NULL)
		ReleaseCurrentSubTransaction();
	else
		RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	if (error == NULL)
		return InvalidOid;
	if (!OidIsValid(attempt.last_requested) || (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE &&
												error->sqlerrcode != ERRCODE_T_R_DEADLOCK_DETECTED))
		ReThrowError(error);
	return attempt.last_requested;
}

/*
 * Simply locking one table after another would deadlock with the application, or stall it behind a long transaction.  So each
 * attempt times out before a session that is waiting for us runs its deadlock check, and we then sleep for as long as the attempt
 * took.  The next attempt begins with the table that was busy, so the order converges on the application's own lock order.
 */
static void lock_all(List *relations, LOCKMODE mode)
{
	uint64 start = clock_ms();
	uint64 attempt_start = start;
	Oid busy;

	while (OidIsValid(busy = try_lock_all(relations, mode, DeadlockTimeout / 2)))
	{
		uint64 now = clock_ms();

		CHECK_FOR_INTERRUPTS();
		if (LockTimeout > 0 && now - start >= (uint64) LockTimeout)
			ereport(
				ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("could not lock relation \"%s\" within lock_timeout", get_rel_name(busy)),
				 errdetail(
					 "Each attempt waits half of deadlock_timeout for the transactions that are using it."),
				 errhint("Retry when long transactions have ended, or raise deadlock_timeout for this "
						 "session.")));
		relations = lcons_oid(busy, list_delete_oid(relations, busy));
		pg_usleep((long) (now - attempt_start) * 1000);
		CHECK_FOR_INTERRUPTS();
		attempt_start = clock_ms();
	}
}

/* ---------------------------------------------------------------- recording schemas */

static void check_extension(void *extension)
{
	term_check_members(get_extension_name(((ObjectAddress *) extension)->objectId));
}

static void list_extension_here(Oid extension, List **errors)
{
	run_check(check_extension, object_address(ExtensionRelationId, extension), errors);
	objects_change(LIST_ADD, LISTED_EXTENSION, get_extension_name(extension), NULL);
}

/* Lists the schema and its extensions on this node only, so that the checks and the search for roles can see them. */
static void list_here(const char *name, List **errors)
{
	Oid schema = get_namespace_oid(name, false);
	ListCell *cell;

	objects_change(LIST_ADOPT, LISTED_SCHEMA, name, NULL);
	if (OidIsValid(getExtensionOfObject(NamespaceRelationId, schema)))
		list_extension_here(getExtensionOfObject(NamespaceRelationId, schema), errors);
	foreach (cell, objects_in_schema(schema))
		if (((ObjectAddress *) lfirst(cell))->classId == ExtensionRelationId)
			list_extension_here(((ObjectAddress *) lfirst(cell))->objectId, errors);
}

static void begin_new_history(void)
{
	history_clear();
	step_send(spool_write, STEP_NEW_HISTORY, NIL);
}

/* The schemas are empty, so the other nodes can create them from the log. */
static void record_schemas(const List *schemas, const List *more_roles, bool is_first)
{
	ListCell *cell;

	if (is_first)
		begin_new_history();
	roles_replicate(list_concat(roles_in_use(), more_roles));
	foreach (cell, schemas)
	{
		history_record_object(LIST_ADOPT, LISTED_SCHEMA, lfirst(cell), NULL);
		privileges_record_for_schema(lfirst(cell));
	}
	if (is_first)
		privileges_record_for_database();
	foreach (cell, is_first ? database_objects_find(PLACED_LOCAL) : NIL)
		warn_unless_local(getObjectDescription(lfirst(cell), false),
						  "It was created before any schema was replicated.");
}

/* The dump only shows that pg_dump works, before anything relies on it. */
static void record_existing_objects(void)
{
	PushActiveSnapshot(GetLatestSnapshot());
	(void) dump_make();
	PopActiveSnapshot();
	begin_new_history();
	history_is_passive = true;
	roles_send_all(history_write);
	dump_send_schemas(history_write);
	history_is_passive = false;
}

/*
 * Waits for the transactions that are writing, and holds off new ones until we commit.  A refresh, a concurrent index build or a
 * concurrent detach need not lock any plain table.
 */
static void capture_tables(const List *schemas)
{
	List *others =
		list_concat(relations_in(schemas, RELKIND_MATVIEW), relations_in(schemas, RELKIND_PARTITIONED_TABLE));
	ListCell *cell;

	lock_all(list_concat(others, relations_in(schemas, RELKIND_RELATION)), ShareRowExclusiveLock);
	foreach (cell, relations_in(schemas, RELKIND_RELATION))
		capture_trigger_ensure(lfirst_oid(cell));
	/* The snapshot has what this transaction has written so far. */
	foreach (cell, relations_in(schemas, 0))
		counts_settle(lfirst_oid(cell));
}

static void check_large_objects(void *unused)
{
	if (catalog_query("SELECT oid FROM pg_largeobject_metadata LIMIT 1", NULL) != NIL)
		ereport(paxoskv_new_objects == NEW_OBJECTS_LOCAL ? WARNING : ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the database has large objects, which are not replicated"),
				 errhint("Move them into bytea columns. To keep them on this node only, set "
						 "paxoskv.new_objects to \"local\", for paxosctl in PGOPTIONS." PHYSICAL_MODE_HINT)));
}

static void adopt(const List *new_schemas)
{
	ListCell *cell;
	ListCell *object;

	if (new_schemas != NIL)
	{
		check_large_objects(NULL);
		database_objects_adopt();
	}
	foreach (cell, new_schemas)
		if (objects_in_schema(get_namespace_oid(lfirst(cell), false)) != NIL)
			step_send(spool_write, STEP_COPY_NEEDED,
					  list_make2(lfirst(cell), psprintf("%d", paxoskv_node_id)));
	history_is_passive = new_schemas != NIL;
	roles_replicate(roles_in_use());
	record_existing_objects();
	/* Only now are the application's writes blocked. */
	capture_tables(new_schemas);
	foreach (cell, new_schemas)
		foreach (object, objects_in_schema(get_namespace_oid(lfirst(cell), false)))
			check_object(lfirst(object), NULL);
	/* A table may have got another owner before it was locked. */
	history_is_passive = true;
	roles_replicate(roles_in_use());
	history_is_passive = false;
	primary_commit_note_adoption();
}

/* Returns whether the schema has objects. */
static bool check_contents(const char *name, bool adopts)
{
	List *objects = objects_in_schema(find_schema(name));

	if (objects != NIL && !adopts)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("schema \"%s\" is not empty", name),
				 errdetail("It contains %s, so every other node would have to load a snapshot.",
						   getObjectDescription(linitial(objects), false)),
				 errhint("Use paxosctl replicate, which waits for the copies, or pass definitions => ''.")));
	return objects != NIL;
}

/* Returns whether the call asks to move schema "replicated" to this mode. */
static bool is_move(const List *names)
{
	bool found = false;
	ListCell *cell;

	foreach (cell, names)
		found |= find_schema(lfirst(cell)) == replicated_schema();
	if (found &&
		(list_length(names) > 1 || IsSubTransaction() || TransactionIdIsValid(GetTopTransactionIdIfAny())))
		move_refuse_company();
	return found;
}

uint64 replicate_schemas(const List *names, bool adopts)
{
	List *new_schemas = NIL;
	bool has_objects = false;
	uint64 term;
	bool is_first;
	ListCell *cell;

	require_superuser("paxos_replicate()");
	/* Wrong arguments are reported before the first term is claimed. */
	(void) is_move(names);
	check_members();
	(void) client_wait_for_read(READ_LINEARIZABLE);
	(void) ddl_lock(ExclusiveLock, true);
	term_claim_first();
	term = term_begin_write("call paxos_replicate()");
	pending_index_check_ddl();
	is_first = !objects_are_replicated();
	term_check_members(NULL);
	if (is_move(names))
	{
		record_schemas(NIL, move_roles(), is_first);
		move_record();
		return term;
	}
	foreach (cell, names)
	{
		if (objects_contain(LISTED_SCHEMA, lfirst(cell)))
			continue;
		/* Waits for the transactions that are creating objects in it. */
		LockDatabaseObject(NamespaceRelationId, find_schema(lfirst(cell)), 0, AccessExclusiveLock);
		has_objects |= check_contents(lfirst(cell), adopts);
		list_here(lfirst(cell), NULL);
		new_schemas = lappend(new_schemas, lfirst(cell));
	}
	if (has_objects || (new_schemas == NIL && adopts))
		adopt(new_schemas);
	else if (new_schemas != NIL)
		record_schemas(new_schemas, NIL, is_first);
	return term;
}

/* ---------------------------------------------------------------- listing obstacles */

typedef struct ObstacleSearch
{
	const List *schemas;
	List *errors;
} ObstacleSearch;

static void search_obstacles(void *argument)
{
	ObstacleSearch *search = argument;
	List *objects = NIL;
	ListCell *cell;

	foreach (cell, search->schemas)
	{
		if (find_schema(lfirst(cell)) == replicated_schema())
			continue;
		objects = list_concat(objects, objects_in_schema(find_schema(lfirst(cell))));
		list_here(lfirst(cell), &search->errors);
	}
	if (objects == NIL)
		return;
	run_check(check_large_objects, NULL, &search->errors);
	database_objects_adopt();
	foreach (cell, objects)
		check_object(lfirst(cell), &search->errors);
}

/* The checks need the schemas to be listed as replicated, which is rolled back.  No term is claimed, and no writer is blocked. */
List *replicate_find_obstacles(const List *names)
{
	ObstacleSearch search = {.schemas = names};
	ErrorData *failure;

	require_superuser("paxoskv.read_obstacles()");
	check_members();
	if ((failure = rehearse(search_obstacles, &search)) != NULL)
		ReThrowError(failure);
	return search.errors;
}

/* ---------------------------------------------------------------- stopping */

static void stop_schema(const char *name)
{
	ListCell *cell;

	replay_stop_replicating(name);
	history_record_object(LIST_STOP, LISTED_SCHEMA, name, NULL);
	foreach (cell, objects_names(LISTED_EXTENSION))
		if (extension_schema(get_extension_oid(lfirst(cell), false)) == get_namespace_oid(name, false))
			history_record_object(LIST_STOP, LISTED_EXTENSION, lfirst(cell), NULL);
}

static void stop_all(ListedKind kind)
{
	ListCell *cell;

	foreach (cell, objects_names(kind))
		history_record_object(LIST_STOP, kind, lfirst(cell), NULL);
}

uint64 replicate_stop(const char *name)
{
	List *schemas;
	List *relations;
	uint64 term;
	ListCell *cell;
	ListCell *object;

	require_superuser("paxos_stop_replicating()");
	if (name != NULL ? !objects_contain(LISTED_SCHEMA, name) : !objects_are_replicated())
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						name != NULL ? errmsg("schema \"%s\" is not replicated", name)
									 : errmsg("no schema is replicated"),
						errhint("View paxoskv.schemas lists the replicated schemas.")));
	term = term_begin_write("call paxos_stop_replicating()");
	pending_index_check_ddl();
	(void) ddl_lock(ExclusiveLock, true);
	send_changes(statement_nesting <= 1);
	schemas = name != NULL ? list_make1(unconstify(char *, name)) : objects_names(LISTED_SCHEMA);
	/* Commits carry the positions of sequences by name, and must not do so after us. */
	relations = list_concat(relations_in(schemas, RELKIND_RELATION), relations_in(schemas, RELKIND_MATVIEW));
	lock_all(list_concat(relations, relations_in(schemas, RELKIND_SEQUENCE)), AccessExclusiveLock);
	foreach (cell, schemas)
		stop_schema(lfirst(cell));
	foreach (cell, objects_names(LISTED_SCHEMA))
		foreach (object, objects_in_schema(get_namespace_oid(lfirst(cell), false)))
			check_object(lfirst(object), NULL);
	if (objects_are_replicated())
	{
		foreach (object, database_objects_find(PLACED_REPLICATED))
			check_object(lfirst(object), NULL);
		return term;
	}
	database_objects_send(history_write, LIST_STOP);
	database_objects_unlist();
	stop_all(LISTED_EXTENSION);
	stop_all(LISTED_ROLE);
	begin_new_history();
	return term;
}
