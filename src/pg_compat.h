/*
 * pg_compat.h - what differs between the PostgreSQL majors (15 to 18): the only place that looks at
 * PG_VERSION_NUM.
 */
#ifndef PAXOSKV_PG_COMPAT_H
#define PAXOSKV_PG_COMPAT_H

#include "postgres.h"

#include "access/genam.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "utils/wait_event.h"
#if PG_VERSION_NUM >= 160000
#include "utils/guc_hooks.h"
#include "varatt.h"
#endif
#if PG_VERSION_NUM >= 180000
#include "storage/waiteventset.h"
#endif

/*
 * The library hides everything but what is marked PGDLLEXPORT (Makefile).  16 marks what PostgreSQL looks up by name; 15
 * doesn't.
 */
#if PG_VERSION_NUM < 160000
#undef PGDLLEXPORT
#define PGDLLEXPORT __attribute__((visibility("default")))
#undef PG_FUNCTION_INFO_V1
#define PG_FUNCTION_INFO_V1(name)                                                                            \
	extern PGDLLEXPORT Datum name(PG_FUNCTION_ARGS);                                                         \
	extern PGDLLEXPORT const Pg_finfo_record *CppConcat(pg_finfo_, name)(void);                              \
	const Pg_finfo_record *CppConcat(pg_finfo_, name)(void)                                                  \
	{                                                                                                        \
		static const Pg_finfo_record info = {1};                                                             \
		return &info;                                                                                        \
	}                                                                                                        \
	extern int no_such_variable
#endif

/* A function that does not return; 18 has it so, for the front of a declaration. */
#if PG_VERSION_NUM < 180000
#define pg_noreturn __attribute__((noreturn))
#endif

/* The number of this process' PGPROC, and the latch of one by number. */
#if PG_VERSION_NUM >= 170000
#define compat_my_procno() ((int) MyProcNumber)
#else
#define compat_my_procno() (MyProc->pgprocno)
#endif
#define compat_proc_latch(procno) (&GetPGProcByNumber(procno)->procLatch)

/* All settings, and their number; for who includes utils/guc_tables.h. */
#if PG_VERSION_NUM >= 160000
#define compat_guc_variables(n) get_guc_variables(n)
#else
#define compat_guc_variables(n) (*(n) = GetNumConfigOptions(), get_guc_variables())
#endif

/* An entry of pg_stat_activity, counted from 1. */
#if PG_VERSION_NUM >= 160000
#define compat_backend_status(i) pgstat_get_local_beentry_by_index(i)
#else
#define compat_backend_status(i) pgstat_fetch_stat_local_beentry(i)
#endif

/* The relation of an xl_smgr_create record. */
#if PG_VERSION_NUM >= 170000
#define compat_open_created_relation(create) smgropen((create)->rlocator, INVALID_PROC_NUMBER)
#elif PG_VERSION_NUM >= 160000
#define compat_open_created_relation(create) smgropen((create)->rlocator, InvalidBackendId)
#else
#define compat_open_created_relation(create) smgropen((create)->rnode, InvalidBackendId)
#endif

/* Whether one of a PGPROC's lists of locks is empty. */
#if PG_VERSION_NUM >= 160000
#define compat_has_no_locks(list) dlist_is_empty(list)
#else
#define compat_has_no_locks(list) ((list)->next == (list))
#endif

#if PG_VERSION_NUM >= 170000
#define compat_has_login_triggers() MyDatabaseHasLoginEventTriggers
#else
#define compat_has_login_triggers() false
#endif

/* Whether the settings that are not at their defaults are linked through nondef_link. */
#define COMPAT_LISTS_CHANGED_SETTINGS (PG_VERSION_NUM >= 160000)

/* A wait event set that lives as long as the process. */
#if PG_VERSION_NUM >= 170000
#define compat_create_wait_event_set(n) CreateWaitEventSet(NULL, (n))
#else
#define compat_create_wait_event_set(n) CreateWaitEventSet(TopMemoryContext, (n))
#endif

/* A wait event of our own, looked up once in each place; before 17 all are shown as "Extension", but the letters after "Paxoskv" set them apart. */
#if PG_VERSION_NUM >= 170000
#define compat_wait_event(name)                                                                              \
	(__extension__({                                                                                         \
		static uint32 wait_event;                                                                            \
		if (wait_event == 0)                                                                                 \
			wait_event = WaitEventExtensionNew(name);                                                        \
		wait_event;                                                                                          \
	}))
#else
#define compat_wait_event(name) (PG_WAIT_EXTENSION | (name)[7] << 8 | (name)[8])
#endif

/* Why the connection ends at the next CHECK_FOR_INTERRUPTS(); NULL: it does not, as far as is known. */
static inline const char *compat_end_of_connection(void)
{
	if (ProcDiePending)
		return "administrator command";
#if PG_VERSION_NUM >= 170000
	if (TransactionTimeoutPending && TransactionTimeout > 0)
		return "transaction timeout";
#endif
	return NULL;
}

/* Stops the timeouts that limit the duration of the current statement. */
#if PG_VERSION_NUM >= 170000
#define compat_disable_statement_timeouts()                                                                  \
	(disable_timeout(STATEMENT_TIMEOUT, false), disable_timeout(TRANSACTION_TIMEOUT, false))
#else
#define compat_disable_statement_timeouts() disable_timeout(STATEMENT_TIMEOUT, false)
#endif

/* 16 tells apart what indexes a moved row needs entries in; 18 counts a scan's work. */
#if PG_VERSION_NUM >= 160000
#define CompatUpdateIndexes TU_UpdateIndexes
#define compat_update_all_indexes(update) ((update) == TU_All)
#define compat_insert_index_tuples(result, slot, executor, update)                                           \
	ExecInsertIndexTuples(result, slot, executor, update, false, NULL, NIL, false)
#else
#define CompatUpdateIndexes bool
#define compat_update_all_indexes(update) (update)
#define compat_insert_index_tuples(result, slot, executor, update)                                           \
	ExecInsertIndexTuples(result, slot, executor, update, false, NULL, NIL)
#endif
#if PG_VERSION_NUM >= 180000
#define compat_index_beginscan(table, index, snapshot, n_keys)                                               \
	index_beginscan(table, index, snapshot, NULL, n_keys, 0)
#else
#define compat_index_beginscan(table, index, snapshot, n_keys)                                               \
	index_beginscan(table, index, snapshot, n_keys, 0)
#endif

/* Whether this transaction holds just that lock. */
#if PG_VERSION_NUM >= 170000
#define compat_lock_is_held(tag, mode) LockHeldByMe(tag, mode, false)
#else
#define compat_lock_is_held(tag, mode) LockHeldByMe(tag, mode)
#endif

/* Whether a function is pg_logical_emit_message(), which has one more parameter from 17 on. */
#if PG_VERSION_NUM >= 170000
#define compat_emits_logical_message(function)                                                               \
	((function) == F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_TEXT_BOOL ||                                          \
	 (function) == F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_BYTEA_BOOL)
#else
#define compat_emits_logical_message(function)                                                               \
	((function) == F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_TEXT ||                                               \
	 (function) == F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_BYTEA)
#endif

/*
 * Whether the client has begun a transaction block.  18 puts a pipeline into an implicit block from its second statement on,
 * which can be told from a real one only by ending it.  The server begins it again for the next statement.
 */
static inline bool compat_in_transaction_block(void)
{
#if PG_VERSION_NUM >= 180000
	if ((MyXactFlags & XACT_FLAGS_PIPELINING) != 0)
		EndImplicitTransactionBlock();
#endif
	return IsTransactionBlock();
}

/* Whether the server has read ahead of the client's last message; for who includes libpq/libpq.h. */
#if PG_VERSION_NUM >= 170000
#define compat_has_buffered_input() (pq_buffer_remaining_data() > 0)
#else
#define compat_has_buffered_input() pq_buffer_has_data()
#endif

/* Whether two LockInstanceData are of one transaction. */
#if PG_VERSION_NUM >= 170000
#define compat_same_virtual_transaction(a, b) VirtualTransactionIdEquals((a)->vxid, (b)->vxid)
#else
#define compat_same_virtual_transaction(a, b) ((a)->backend == (b)->backend && (a)->lxid == (b)->lxid)
#endif

/* SSI's lists of conflicts are circular in all versions, but of another type from 16 on. */
#if PG_VERSION_NUM >= 160000
#define CompatConflictLink dlist_node
#define compat_conflicts_head(list) (&(list)->head)
#else
#define CompatConflictLink SHM_QUEUE
#define compat_conflicts_head(list) (list)
#endif

/* The field of EState from which pg_stat_statements takes a statement's rows. */
#if PG_VERSION_NUM >= 160000
#define compat_total_processed es_total_processed
#else
#define compat_total_processed es_processed
#endif

/* Whether the current user owns a relation; for who includes utils/acl.h and catalog/pg_class.h. */
#if PG_VERSION_NUM >= 160000
#define compat_owns_relation(relation) object_ownercheck(RelationRelationId, relation, GetUserId())
#else
#define compat_owns_relation(relation) pg_class_ownercheck(relation, GetUserId())
#endif

/* Whether an SQLSTATE is that of transaction_timeout, which 17 has brought. */
#if PG_VERSION_NUM >= 170000
#define compat_is_transaction_timeout(sqlstate) ((sqlstate) == ERRCODE_TRANSACTION_TIMEOUT)
#else
#define compat_is_transaction_timeout(sqlstate) false
#endif

/* Which table PgStat_TableStatus is of. */
#if PG_VERSION_NUM >= 160000
#define compat_table_id id
#else
#define compat_table_id t_id
#endif

/* Whether a publication's column list lacks a column of the table's replica identity. */
#if PG_VERSION_NUM >= 180000
#define compat_lacks_identity(publication, table)                                                            \
	(__extension__({                                                                                         \
		bool by_list;                                                                                        \
		bool by_generated;                                                                                   \
		pub_contains_invalid_column((publication)->oid, table, NIL, false, (publication)->pubgencols_type,   \
									&by_list, &by_generated);                                                \
	}))
#else
#define compat_lacks_identity(publication, table)                                                            \
	pub_collist_contains_invalid_column((publication)->oid, table, NIL, false)
#endif

/* Of a WAL record's DecodedBkpBlock. */
#if PG_VERSION_NUM >= 160000
#define compat_block_tablespace(block) ((block)->rlocator.spcOid)
#define compat_block_database(block) ((block)->rlocator.dbOid)
#else
#define compat_block_tablespace(block) ((block)->rnode.spcNode)
#define compat_block_database(block) ((block)->rnode.dbNode)
#endif

/* Where the WAL summarizer would go on, or InvalidXLogRecPtr if there is none. */
#if PG_VERSION_NUM >= 170000
#include "postmaster/walsummarizer.h"
#define compat_oldest_unsummarized_lsn() GetOldestUnsummarizedLSN(NULL, NULL)
#else
#define compat_oldest_unsummarized_lsn() InvalidXLogRecPtr
#endif

#if PG_VERSION_NUM >= 180000
#define compat_handle_startup_interrupts ProcessStartupProcInterrupts
#else
#define compat_handle_startup_interrupts HandleStartupProcInterrupts
#endif

/* The last parameter of ExecutorRun(), which 18 no longer has. */
#if PG_VERSION_NUM >= 180000
#define COMPAT_EXECUTE_ONCE_PARAMETER
#define COMPAT_EXECUTE_ONCE_ARGUMENT(value)
#else
#define COMPAT_EXECUTE_ONCE_PARAMETER , bool execute_once
#define COMPAT_EXECUTE_ONCE_ARGUMENT(value) , value
#endif

/* Appends this backend's cancel key to a message; for who includes libpq/pqformat.h.  18 has longer keys. */
#if PG_VERSION_NUM >= 180000
#define compat_send_cancel_key(message) pq_sendbytes(message, MyCancelKey, MyCancelKeyLength)
#else
#define compat_send_cancel_key(message) pq_sendint32(message, MyCancelKey)
#endif

/* The identity that authentication has established, which 16 shows as system_user; for who includes libpq/libpq-be.h. */
#if PG_VERSION_NUM >= 160000
#define compat_authenticated_identity(port) (MyClientConnectionInfo.authn_id)
#define compat_set_authenticated_identity(port, identity, method)                                            \
	(MyClientConnectionInfo.authn_id = (identity), MyClientConnectionInfo.auth_method = (method))
#else
#define compat_authenticated_identity(port) ((port)->authn_id)
#define compat_set_authenticated_identity(port, identity, method) ((port)->authn_id = (identity))
#endif

#if PG_VERSION_NUM >= 170000
#define compat_local_transaction_id(process) ((process)->vxid.lxid)
#define compat_own_virtual_transaction(lxid) ((VirtualTransactionId){MyProcNumber, lxid})
#else
#define compat_local_transaction_id(process) ((process)->lxid)
#define compat_own_virtual_transaction(lxid) ((VirtualTransactionId){MyBackendId, lxid})
#endif

#if PG_VERSION_NUM >= 160000
#define compat_database_aclcheck(database, role, mode)                                                       \
	object_aclcheck(DatabaseRelationId, database, role, mode)
#define compat_function_aclcheck(function, role, mode)                                                       \
	object_aclcheck(ProcedureRelationId, function, role, mode)
#else
#define compat_database_aclcheck(database, role, mode) pg_database_aclcheck(database, role, mode)
#define compat_function_aclcheck(function, role, mode) pg_proc_aclcheck(function, role, mode)
#endif

#if PG_VERSION_NUM < 170000
#define TransamVariables ShmemVariableCache
#endif

/* The parameters of walrcv_connect_fn between the connection string and the application's name. */
#if PG_VERSION_NUM >= 170000
#define COMPAT_CONNECT_PARAMETERS bool replication, bool logical, bool must_use_password
#define COMPAT_CONNECT_ARGUMENTS replication, logical, must_use_password
#elif PG_VERSION_NUM >= 160000
#define COMPAT_CONNECT_PARAMETERS bool logical, bool must_use_password
#define COMPAT_CONNECT_ARGUMENTS logical, must_use_password
#else
#define COMPAT_CONNECT_PARAMETERS bool logical
#define COMPAT_CONNECT_ARGUMENTS logical
#endif

#if PG_VERSION_NUM >= 180000
#define ProcessWalRcvInterrupts() CHECK_FOR_INTERRUPTS()
#endif

#if PG_VERSION_NUM < 170000
#define PG_WAIT_BUFFERPIN PG_WAIT_BUFFER_PIN
#endif

/* Replication slots; for who includes replication/slot.h. */
#if PG_VERSION_NUM >= 170000
#define compat_create_slot(name, persistency)                                                                \
	ReplicationSlotCreate(name, false, persistency, false, false, false)
#else
#define compat_create_slot(name, persistency) ReplicationSlotCreate(name, false, persistency, false)
#endif
#if PG_VERSION_NUM >= 180000
#define compat_acquire_slot(name) ReplicationSlotAcquire(name, true, false)
#else
#define compat_acquire_slot(name) ReplicationSlotAcquire(name, true)
#endif
#if PG_VERSION_NUM >= 160000
#define compat_slot_is_invalid(slot) ((slot)->data.invalidated != RS_INVAL_NONE)
#else
#define compat_slot_is_invalid(slot) ((slot)->data.invalidated_at != InvalidXLogRecPtr)
#endif

#if PG_VERSION_NUM >= 170000
#define compat_slot_fails_over(slot) ((slot)->data.failover)
#define compat_slot_is_synced(slot) ((slot)->data.synced)
#define compat_set_slot_synced(data, value) ((data)->synced = (value))
#else
#define compat_slot_fails_over(slot) false
#define compat_slot_is_synced(slot) false
#define compat_set_slot_synced(data, value) ((void) 0)
#endif
#define COMPAT_REPLAY_INVALIDATES_SLOTS (PG_VERSION_NUM >= 160000)

/* What REINDEX DATABASE does; for who includes catalog/index.h. */
#define COMPAT_REINDEXES_CATALOGS (PG_VERSION_NUM < 160000)
#if PG_VERSION_NUM >= 170000
#define compat_reindex_relation(table, flags, parameters) reindex_relation(NULL, table, flags, parameters)
#else
#define compat_reindex_relation(table, flags, parameters) reindex_relation(table, flags, parameters)
#endif

/* Takes a process off its queue of commits that wait for standbys. */
#if PG_VERSION_NUM >= 160000
#define compat_leave_commit_queue(process) dlist_delete_thoroughly(&(process)->syncRepLinks)
#else
#define compat_leave_commit_queue(process) SHMQueueDelete(&(process)->syncRepLinks)
#endif

/* Splitting pg_hba.conf into tokens without raising errors; for who includes libpq/hba.h and storage/fd.h. */
#if PG_VERSION_NUM >= 160000
#define compat_open_auth_file(path) open_auth_file(path, DEBUG3, 0, NULL)
#define compat_tokenize_auth_file(path, file, lines) tokenize_auth_file(path, file, lines, DEBUG3, 0)
#define compat_free_auth_file(file) free_auth_file(file, 0)
#define compat_ident_role(line) ((line)->pg_user)
#define compat_ident_system_user(line) ((line)->system_user->string)
#define COMPAT_RULES_HAVE_PATTERNS true
#else
#define compat_open_auth_file(path) AllocateFile(path, "r")
#define compat_tokenize_auth_file(path, file, lines) ((void) tokenize_auth_file(path, file, lines, DEBUG3))
#define compat_free_auth_file(file) ((void) FreeFile(file))
#define compat_ident_role(line) (&(AuthToken){(line)->pg_role, .quoted = true})
#define compat_ident_system_user(line) ((line)->ident_user)
#define COMPAT_RULES_HAVE_PATTERNS false
#endif

/* Takes a session lock, or returns LOCKACQUIRE_NOT_AVAIL if the lock table is full. */
#if PG_VERSION_NUM >= 180000
#define compat_lock_if_room(tag, mode) LockAcquireExtended(tag, mode, true, false, false, NULL, false)
#else
#define compat_lock_if_room(tag, mode) LockAcquireExtended(tag, mode, true, false, false, NULL)
#endif

/* From version 16, an archive module returns its callbacks instead of filling them in, and their first argument is a state. */
#if PG_VERSION_NUM >= 160000
#include "archive/shell_archive.h"
#define COMPAT_ARCHIVE_STATE(state) state,
#define compat_init_archive_module(init, callbacks) (*(callbacks) = *(init) ())
#define COMPAT_ARCHIVE_MODULE(fill)                                                                          \
	const ArchiveModuleCallbacks *_PG_archive_module_init(void)                                              \
	{                                                                                                        \
		static ArchiveModuleCallbacks callbacks;                                                             \
		fill(&callbacks);                                                                                    \
		return &callbacks;                                                                                   \
	}
#else
#define COMPAT_ARCHIVE_STATE(state)
#define compat_init_archive_module(init, callbacks) (init)(callbacks)
#define COMPAT_ARCHIVE_MODULE(fill)                                                                          \
	extern PGDLLEXPORT void _PG_archive_module_init(ArchiveModuleCallbacks *callbacks);                      \
	void _PG_archive_module_init(ArchiveModuleCallbacks *callbacks)                                          \
	{                                                                                                        \
		fill(callbacks);                                                                                     \
	}
#endif

#endif /* PAXOSKV_PG_COMPAT_H */
