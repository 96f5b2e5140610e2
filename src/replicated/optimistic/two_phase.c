/*
 * two_phase.c - commits a transaction of this server together with a command of the cluster.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "tcop/pquery.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"

#include "catalog/store_tables.h"
#include "client/command.h"
#include "client/joined.h"
#include "client/late_errors.h"
#include "client/relation_locks.h"
#include "replicated/optimistic/commit.h"
#include "replicated/optimistic/local_effects.h"
#include "replicated/optimistic/two_phase.h"
#include "replicated/table.h"
#include "shared/settings.h"
#include "shared/shmem.h"

/* ---------------------------------------------------------------- names of prepared transactions */

/*
 * Names of prepared transactions that wait for a command of the cluster, and who cares for them.
 *
 * A lock says it, which goes with its session whatever ends that.
 */

void prepared_make_name(char name[PREPARED_NAME_MAX])
{
	uint64 random[2];

	if (!pg_strong_random(random, sizeof(random)))
		ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random bytes")));
	snprintf(name, PREPARED_NAME_MAX, PREPARED_PREFIX "%d:%016llx%016llx", paxoskv_node_id,
			 (unsigned long long) random[0], (unsigned long long) random[1]);
}

static LOCKTAG lock_of(const char *name)
{
	uint64 hash = hash_bytes_extended((const unsigned char *) name, (int) strlen(name), 0);
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, (uint32) (hash >> 32), (uint32) hash, LOCK_PREPARED);
	return tag;
}

void prepared_hold(const char *name)
{
	LOCKTAG tag = lock_of(name);

	(void) LockAcquire(&tag, ExclusiveLock, true, false);
}

void prepared_release(const char *name)
{
	LOCKTAG tag = lock_of(name);

	(void) LockRelease(&tag, ExclusiveLock, true);
}

bool prepared_is_held(const char *name)
{
	LOCKTAG tag = lock_of(name);

	return LockAcquire(&tag, ExclusiveLock, true, true) == LOCKACQUIRE_NOT_AVAIL;
}

/* So many records of sessions that have ended are left before a worker removes them. */
#define RECORDS_LEFT 100

/* What this session prepares and finishes; empty: nothing. */
static char held[PREPARED_NAME_MAX];
/* Its last one that was committed, whose record is still there; empty: none. */
static char last_committed[PREPARED_NAME_MAX];

/* ---------------------------------------------------------------- the session's part ends */

static void ask_worker(void)
{
	pg_atomic_write_u32(&paxos_shared->settle_asked, 1);
	shmem_wake_apply();
}

/* After an error, or the end of the session: the worker looks whether something is prepared, and goes on with it. */
static void leave_to_worker(void)
{
	prepared_release(held);
	held[0] = '\0';
	ask_worker();
}

static void on_exit_of_session(int code, Datum argument)
{
	if (last_committed[0] != '\0' &&
		pg_atomic_add_fetch_u32(&paxos_shared->commit_records_left, 1) % RECORDS_LEFT == 0)
		ask_worker();
}

/* While a transaction is being prepared: the relations that it has locked, and those of them that apply writes. */
static List *locked = NIL;
static List *locked_of_apply = NIL;

static void note_locks(void)
{
	Oid store = get_namespace_oid(PAXOSKV_SCHEMA, true);
	ResourceOwner owner = CurrentResourceOwner;
	ListCell *cell;

	/* A lock can be released only through its owner, and the portal of COMMIT outlives the others. */
	CurrentResourceOwner = ActivePortal->resowner;
	LockReassignCurrentOwner(NULL, 0);
	CurrentResourceOwner = owner;
	locked = locks_relations();
	foreach (cell, locked)
	{
		Oid schema = get_rel_namespace(lfirst_oid(cell));

		if (OidIsValid(schema) && (schema == store || schema == replicated_schema()))
			locked_of_apply = lappend_oid(locked_of_apply, lfirst_oid(cell));
	}
	/* A read lock is all that keeps a table from being dropped under a view that is not committed yet. */
	if (local_effects_has_new_dependencies())
		locked = locked_of_apply;
}

/*
 * W24.  A prepared transaction keeps its locks, and this one waits for apply.  So it must not hold one that apply needs for DDL,
 * nor one that a VACUUM FULL queues for with apply behind it.  It has finished reading, and has changed nothing that apply
 * writes.  By now its cursors are closed, and all locks belong to the transaction itself.
 */
static void release_locks(void)
{
	locks_release(locked, AccessShareLock);
	for (LOCKMODE mode = RowShareLock; mode <= ShareUpdateExclusiveLock; mode++)
		locks_release(locked_of_apply, mode);
}

void two_phase_xact_event(XactEvent event)
{
	if (event == XACT_EVENT_PRE_PREPARE)
		release_locks();
	locked = locked_of_apply = NIL;
	if (event == XACT_EVENT_ABORT && held[0] != '\0')
		leave_to_worker();
}

/* From now on the end of the transaction, whatever that is, finds what this session holds. */
static void hold(void)
{
	static bool exit_registered = false;

	if (!exit_registered)
		before_shmem_exit(on_exit_of_session, 0);
	exit_registered = true;
	prepared_make_name(held);
	prepared_hold(held);
}

/* ---------------------------------------------------------------- both halves */

void two_phase_check(void)
{
	if (max_prepared_xacts > 0)
		return;
	ereport(
		ERROR,
		(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
		 errmsg("a transaction that changed other tables cannot write keys"),
		 errdetail("It has to be prepared first, and max_prepared_transactions is 0. Nothing was changed."),
		 errhint("Set max_prepared_transactions to the number of connections that do this, and restart the "
				 "server; or write the keys in a transaction of their own.")));
}

static void add_record(WriteSet *change, uint8 kind, const char *name)
{
	const struct operation record = {
		.kind = kind,
		.value_kind = kind == OPERATION_PUT ? VALUE_TEXT : VALUE_NONE,
		.partition = COMMITS_PARTITION,
		.partition_length = sizeof(COMMITS_PARTITION) - 1,
		.key = name,
		.key_length = (uint32) strlen(name),
	};

	write_set_add(change, &record, 1);
}

/* Whether a column has a type that is not built in: it may be a replicated one, or be made of one. */
static bool has_user_type(Oid table)
{
	Relation relation = relation_open(table, NoLock);
	bool found = false;

	for (int i = 0; i < RelationGetNumberOfAttributes(relation); i++)
		found |= TupleDescAttr(RelationGetDescr(relation), i)->atttypid >= FirstNormalObjectId;
	relation_close(relation, NoLock);
	return found;
}

/* Whether DDL on replicated objects may need a lock that the transaction keeps when it is prepared. */
static bool may_block_ddl(void)
{
	ListCell *cell;

	if (local_effects_has_new_dependencies())
		return true;
	foreach (cell, locked)
		if (!list_member_oid(locked_of_apply, lfirst_oid(cell)) &&
			get_rel_relkind(lfirst_oid(cell)) == RELKIND_RELATION &&
			locks_held(lfirst_oid(cell), RowShareLock) && has_user_type(lfirst_oid(cell)))
			return true;
	return false;
}

/*
 * W24.  ALTER DOMAIN needs the local tables that use the domain.  With this check the command is told at once that DDL has
 * overtaken it (W18), and the transaction is rolled back.
 */
static void add_definition_check(WriteSet *change)
{
	DdlCheck check;

	if (!OidIsValid(replicated_schema()) || !may_block_ddl())
		return;
	check = write_set_ddl_check();
	/* Before the first definition there is nothing to wait for, and not all nodes need know such a check. */
	if (check.definition != 0)
		write_set_add(change, &check.operation, 1);
}

static void prepare(const char *name)
{
	joined_forget();
	if (!PrepareTransactionBlock(name))
		elog(ERROR, "the transaction could not be prepared");
	CommitTransactionCommand();
	StartTransactionCommand();
	XactReadOnly = false; /* the block was not, whatever the default is */
}

/* False: it has no effect and never will; *error says why if it is an error.  What is unknown is raised. */
static bool submit(const char *name, const WriteSet *change, ErrorData **error)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	volatile bool done = false;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		uint64 applied = client_commands_applied();
		ClientResult result =
			command_submit(change->operations, change->n_operations, name, (uint32) strlen(name));

		done = result.succeeded;
		if (done)
			late_errors_expect(result.revision);
		else
			command_discount(applied);
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		*error = CopyErrorData();
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return done;
}

/* As the server itself: a role that the transaction had by SET LOCAL has ended with it. */
static void finish(const char *name, bool done)
{
	Oid user;
	int context;

	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, context | SECURITY_LOCAL_USERID_CHANGE);
	FinishPreparedTransaction(name, done);
	SetUserIdAndSecContext(user, context);
}

void two_phase_commit(WriteSet *change)
{
	ErrorData *error = NULL;
	bool done;

	hold();
	note_locks();
	add_definition_check(change);
	add_record(change, OPERATION_PUT, held);
	if (last_committed[0] != '\0')
		add_record(change, OPERATION_DELETE, last_committed);
	prepare(held);
	done = submit(held, change, &error);
	if (error != NULL && error->sqlerrcode == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
		ReThrowError(error);
	finish(held, done);
	if (done)
		strlcpy(last_committed, held, sizeof(last_committed));
	prepared_release(held);
	held[0] = '\0';
	if (error != NULL)
		ReThrowError(error);
	if (!done)
		commit_refuse_conflict();
}
