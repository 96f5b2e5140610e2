/*
 * two_phase.c - commits a local transaction atomically with writes to the key-value store.
 *
 * This is the backend's part of the protocol that two_phase.h describes.  From the moment it has chosen a
 * name, any error hands the transaction over to the resolver (two_phase_resolver.c).
 */
#include "postgres.h"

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
#include "utils/resowner.h"

#include "store/catalog/store_tables.h"
#include "store/client/command.h"
#include "store/client/deferred_writes.h"
#include "store/client/late_errors.h"
#include "store/client/relation_locks.h"
#include "store/commit/commit.h"
#include "store/commit/local_effects.h"
#include "store/commit/two_phase.h"
#include "store/shared/settings.h"
#include "store/shared/shmem.h"

/* ---------------------------------------------------------------- names of prepared transactions */

/*
 * A backend holds a session lock on the name for as long as it is responsible for the prepared transaction.
 * The lock goes away however the session ends, which tells the resolver that it may take over.
 */

void prepared_make_name(char name[PREPARED_NAME_MAX])
{
	uint64 random[2];

	if (!pg_strong_random(random, sizeof(random)))
		ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random bytes")));
	snprintf(name, PREPARED_NAME_MAX, PREPARED_PREFIX "%d:%016llx%016llx", paxoskv_node_id,
			 (unsigned long long) random[0], (unsigned long long) random[1]);
}

static LOCKTAG name_lock_tag(const char *name)
{
	uint64 hash = hash_bytes_extended((const unsigned char *) name, (int) strlen(name), 0);
	LOCKTAG tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, (uint32) (hash >> 32), (uint32) hash, LOCK_PREPARED);
	return tag;
}

void prepared_hold(const char *name)
{
	LOCKTAG tag = name_lock_tag(name);

	(void) LockAcquire(&tag, ExclusiveLock, true, false);
}

void prepared_release(const char *name)
{
	LOCKTAG tag = name_lock_tag(name);

	(void) LockRelease(&tag, ExclusiveLock, true);
}

bool prepared_is_held(const char *name)
{
	LOCKTAG tag = name_lock_tag(name);

	return LockAcquire(&tag, ExclusiveLock, true, true) == LOCKACQUIRE_NOT_AVAIL;
}

/* ---------------------------------------------------------------- handing over to the resolver */

/* The resolver is started after this many sessions have ended and left a commit record behind. */
#define RECORDS_LEFT 100

/* The name of the transaction that this session is committing, or an empty string. */
static char held[PREPARED_NAME_MAX];
/* The name of the last one that it committed, whose commit record still exists, or an empty string. */
static char last_committed[PREPARED_NAME_MAX];

static void request_resolver(void)
{
	pg_atomic_write_u32(&paxos_shared->settle_asked, 1);
	shmem_wake_apply();
}

/* After an abort, the resolver checks whether the transaction was prepared, and finishes it if so. */
static void leave_to_resolver(void)
{
	Assert(held[0] != '\0');

	prepared_release(held);
	held[0] = '\0';
	request_resolver();
}

static void on_session_exit(int code, Datum argument)
{
	if (last_committed[0] != '\0' &&
		pg_atomic_add_fetch_u32(&paxos_shared->commit_records_left, 1) % RECORDS_LEFT == 0)
		request_resolver();
}

/* ---------------------------------------------------------------- locks of the prepared transaction */

/* During PREPARE, the relations that the transaction has locked, and those of them that apply writes. */
static List *locked = NIL;
static List *locked_of_apply = NIL;

/* Decides which locks release_locks() will give up.  This needs catalog access, so it is done in advance. */
static void note_locks(void)
{
	Oid store = get_namespace_oid(PAXOSKV_SCHEMA, true);
	ResourceOwner owner = CurrentResourceOwner;
	ListCell *cell;

	Assert(ActivePortal != NULL);
	Assert(locked_of_apply == NIL);

	/*
	 * LockRelease() only releases a lock of the current resource owner.  Other portals pass their locks to
	 * the transaction when PREPARE closes them, but the portal that runs COMMIT stays open, so its locks are
	 * reassigned here.
	 */
	CurrentResourceOwner = ActivePortal->resowner;
	LockReassignCurrentOwner(NULL, 0);
	CurrentResourceOwner = owner;
	locked = locks_relations();
	foreach (cell, locked)
	{
		Oid schema = get_rel_namespace(lfirst_oid(cell));

		if (OidIsValid(schema) && schema == store)
			locked_of_apply = lappend_oid(locked_of_apply, lfirst_oid(cell));
	}
	/* A read lock is all that keeps a table from being dropped under a view that is not committed yet. */
	if (local_effects_has_new_dependencies())
		locked = locked_of_apply;
}

/*
 * A prepared transaction keeps its locks, and this one waits for apply.  So it must not hold a lock that
 * a VACUUM FULL could queue for with apply behind it (W24).
 *
 * Releasing locks early is safe at XACT_EVENT_PRE_PREPARE.  Deferred triggers have fired and cursors are
 * closed, so the transaction will read nothing more, and it has changed no table that apply writes.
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
		leave_to_resolver();
}

/* ---------------------------------------------------------------- committing */

/* Chooses the name and takes responsibility for it.  From here on, an abort hands it to the resolver. */
static void reserve_name(void)
{
	static bool exit_registered = false;

	Assert(held[0] == '\0');

	if (!exit_registered)
		before_shmem_exit(on_session_exit, 0);
	exit_registered = true;
	prepared_make_name(held);
	prepared_hold(held);
}

void two_phase_check(void)
{
	if (paxoskv_physical)
		ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						errmsg("cannot write keys and rows in one transaction in physical mode"),
						errdetail("Keys and rows are replicated separately. Nothing was changed."),
						errhint("Write the keys in a separate transaction.")));
	if (max_prepared_xacts > 0)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot write keys in a transaction that changed local tables"),
			 errdetail("This requires two-phase commit, but max_prepared_transactions is 0. Nothing was "
					   "changed."),
			 errhint("Set max_prepared_transactions to the number of connections that run such "
					 "transactions and restart the server, or write the keys in a separate transaction.")));
}

static void add_record(WriteSet *change, uint8 kind, const char *name)
{
	const struct operation record = {
		.kind = kind,
		.value_kind = operation_types[kind].stores ? VALUE_TEXT : VALUE_NONE,
		.partition = COMMITS_PARTITION,
		.partition_length = sizeof(COMMITS_PARTITION) - 1,
		.key = name,
		.key_length = (uint32) strlen(name),
	};

	write_set_add(change, &record, 1);
}

/* Runs PREPARE TRANSACTION from inside COMMIT, and starts a new transaction as roll_back() in commit.c does. */
static void prepare(const char *name)
{
	Assert(IsTransactionBlock());
	Assert(!IsSubTransaction());

	deferred_writes_forget();
	if (!PrepareTransactionBlock(name))
		elog(ERROR, "could not prepare transaction");
	CommitTransactionCommand();
	StartTransactionCommand();
	/* The block was read-write, even if default_transaction_read_only is on. */
	XactReadOnly = false;
}

/*
 * Submits the command with the name as its request ID, and returns whether it took effect.  An error is
 * caught and returned in *error, so that the caller can still finish the prepared transaction.  Unless that
 * error is 40003, false means that the command will never take effect.
 */
static bool submit(const char *name, const WriteSet *change, ErrorData **error)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	volatile bool done = false;

	Assert(!IsTransactionBlock());
	Assert(*error == NULL);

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

/* Finishes the transaction as a superuser, because its owner may be a role that SET LOCAL had chosen. */
static void finish_prepared(const char *name, bool done)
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

	Assert(max_prepared_xacts > 0);

	reserve_name();
	note_locks();
	add_record(change, OPERATION_PUT, held);
	if (last_committed[0] != '\0')
		add_record(change, OPERATION_DELETE, last_committed);
	prepare(held);
	done = submit(held, change, &error);
	/* If the outcome is unknown, the transaction must stay prepared until the resolver has found it out. */
	if (error != NULL && error->sqlerrcode == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
		ReThrowError(error);
	finish_prepared(held, done);
	if (done)
		strlcpy(last_committed, held, sizeof(last_committed));
	prepared_release(held);
	held[0] = '\0';
	if (error != NULL)
		ReThrowError(error);
	if (!done)
		commit_refuse_conflict();
}
