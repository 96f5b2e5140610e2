/*
 * two_phase.c - commits a transaction of this server together with a command of the cluster.
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "utils/resowner.h"

#include "client/command.h"
#include "client/joined.h"
#include "shared/settings.h"
#include "shared/shmem.h"
#include "sql/tables/commit.h"
#include "sql/tables/locks.h"
#include "sql/tables/prepared.h"
#include "sql/tables/two_phase.h"
#include "tables/replicated.h"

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

/* Relations of schema "replicated", while a transaction that may have read them is prepared. */
static List *to_unlock = NIL;

/*
 * A prepared transaction keeps its locks.  A definition that is in the log before its keys needs the tables that it has read:
 * apply would wait for this transaction, and this transaction for apply.  By now its cursors are closed, and all locks are the
 * transaction's own.
 */
static void on_transaction_event(XactEvent event, void *argument)
{
	for (LOCKMODE mode = AccessShareLock; event == XACT_EVENT_PRE_PREPARE && mode <= RowExclusiveLock; mode++)
		locks_release(to_unlock, mode);
	to_unlock = NIL;
	if (event == XACT_EVENT_ABORT && held[0] != '\0')
		leave_to_worker();
}

/* From now on the end of the transaction, whatever that is, finds what this session holds. */
static void hold(void)
{
	static bool registered = false;

	if (!registered)
	{
		RegisterXactCallback(on_transaction_event, NULL);
		before_shmem_exit(on_exit_of_session, 0);
	}
	registered = true;
	to_unlock = replicated_relations(0);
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

static void add_record(Change *change, uint8 kind, const char *name)
{
	const struct operation record = {
		.kind = kind,
		.value_kind = kind == OPERATION_PUT ? VALUE_TEXT : VALUE_NONE,
		.partition = COMMITS_PARTITION,
		.partition_length = sizeof(COMMITS_PARTITION) - 1,
		.key = name,
		.key_length = (uint32) strlen(name),
	};

	change_add(change, &record, 1);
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
static bool submit(const char *name, const Change *change, ErrorData **error)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	volatile bool done = false;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		done =
			command_submit(change->operations, change->n_operations, name, (uint32) strlen(name)).succeeded;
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

void two_phase_commit(Change *change)
{
	ErrorData *error = NULL;
	bool done;

	hold();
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
