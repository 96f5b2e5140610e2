/*
 * builtins.c - what PostgreSQL's volatile functions mean for a session that is relayed or moves (M39, M42).
 *
 * One that is not listed here is assumed to have both an effect and state, so a function that a new major version adds is safe until somebody
 * has looked at it.  test/t/relay/builtin_functions.pl then fails.  The lists have names, because many of these functions have no OID
 * in the headers of older versions.
 */
#include "postgres.h"

#include <sys/mman.h>
#include <unistd.h>

#include "access/transam.h"
#include "catalog/pg_proc.h"
#include "utils/fmgrtab.h"
#include "utils/lsyscache.h"

#include "physical/session/builtins.h"

#define IS_CACHED 0x80

static const struct
{
	uint8 traits;
	const char *names; /* each with a space on both sides */
} classes[] = {
	/*
	 * These only read, or change what the transaction's end undoes or a commit's ticket covers, or can be repeated.  The state of settings,
	 * sequences and advisory locks, and the effect of a notification or a logical message, are followed by other means.
	 */
	{0, " amvalidate array_sample array_shuffle brin_desummarize_range brin_summarize_new_values "
		"brin_summarize_range clock_timestamp current_query currtid2 currval cursor_to_xml "
		"cursor_to_xmlschema gen_random_uuid gin_clean_pending_list lastval lo_close lo_creat lo_create "
		"lo_from_bytea lo_get lo_lseek lo_lseek64 lo_open lo_put lo_tell lo_tell64 lo_truncate "
		"lo_truncate64 lo_unlink loread lowrite nextval pg_advisory_lock pg_advisory_lock_shared "
		"pg_advisory_unlock pg_advisory_unlock_all pg_advisory_unlock_shared pg_advisory_xact_lock "
		"pg_advisory_xact_lock_shared pg_available_wal_summaries pg_blocking_pids "
		"pg_collation_actual_version pg_control_checkpoint pg_control_init pg_control_recovery "
		"pg_control_system pg_current_logfile pg_current_wal_flush_lsn pg_current_wal_insert_lsn "
		"pg_current_wal_lsn pg_database_collation_actual_version pg_database_size pg_export_snapshot "
		"pg_extension_config_dump pg_get_aios pg_get_backend_memory_contexts pg_get_loaded_modules "
		"pg_get_multixact_members pg_get_sequence_data pg_get_shmem_allocations "
		"pg_get_shmem_allocations_numa pg_get_wait_events pg_get_wal_replay_pause_state "
		"pg_get_wal_resource_managers pg_get_wal_summarizer_state pg_hba_file_rules pg_ident_file_mappings "
		"pg_indexes_size pg_is_in_recovery pg_is_wal_replay_paused pg_isolation_test_session_is_blocked "
		"pg_jit_available pg_last_committed_xact pg_last_wal_receive_lsn pg_last_wal_replay_lsn "
		"pg_last_xact_replay_timestamp pg_lock_status pg_logical_emit_message "
		"pg_logical_slot_peek_binary_changes "
		"pg_logical_slot_peek_changes pg_ls_archive_statusdir pg_ls_logdir pg_ls_logicalmapdir "
		"pg_ls_logicalsnapdir pg_ls_replslotdir pg_ls_summariesdir pg_ls_tmpdir pg_ls_waldir "
		"pg_notification_queue_usage pg_notify pg_partition_ancestors pg_partition_tree pg_prepared_xact "
		"pg_relation_size pg_replication_origin_progress pg_replication_origin_session_is_setup "
		"pg_replication_origin_session_progress pg_safe_snapshot_blocking_pids pg_sequence_last_value "
		"pg_show_all_file_settings pg_show_replication_origin_status pg_sleep pg_sleep_for pg_sleep_until "
		"pg_stat_clear_snapshot pg_stat_force_next_flush pg_stat_get_backend_io pg_stat_get_backend_wal "
		"pg_stat_get_io pg_stat_get_recovery_prefetch pg_stat_get_xact_blocks_fetched "
		"pg_stat_get_xact_blocks_hit pg_stat_get_xact_function_calls pg_stat_get_xact_function_self_time "
		"pg_stat_get_xact_function_total_time pg_stat_get_xact_numscans pg_stat_get_xact_tuples_deleted "
		"pg_stat_get_xact_tuples_fetched pg_stat_get_xact_tuples_hot_updated "
		"pg_stat_get_xact_tuples_inserted pg_stat_get_xact_tuples_newpage_updated "
		"pg_stat_get_xact_tuples_returned pg_stat_get_xact_tuples_updated pg_stat_have_stats pg_table_size "
		"pg_tablespace_size pg_total_relation_size pg_try_advisory_lock pg_try_advisory_lock_shared "
		"pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared pg_wal_summary_contents "
		"pg_xact_commit_timestamp pg_xact_commit_timestamp_origin pg_xact_status query_to_xml "
		"query_to_xml_and_xmlschema query_to_xmlschema random random_normal set_config setval timeofday "
		"ts_rewrite ts_stat txid_status uuidv4 uuidv7 "},
	{BUILTIN_HAS_EFFECT,
	 " pg_cancel_backend pg_clear_attribute_stats pg_clear_relation_stats pg_create_restore_point "
	 "pg_drop_replication_slot pg_import_system_collations pg_log_backend_memory_contexts "
	 "pg_log_standby_snapshot pg_logical_slot_get_binary_changes "
	 "pg_logical_slot_get_changes pg_promote pg_replication_origin_advance pg_replication_origin_create "
	 "pg_replication_origin_drop pg_replication_slot_advance pg_restore_attribute_stats "
	 "pg_restore_relation_stats pg_stat_reset pg_stat_reset_backend_stats pg_stat_reset_replication_slot "
	 "pg_stat_reset_shared pg_stat_reset_single_function_counters pg_stat_reset_single_table_counters "
	 "pg_stat_reset_slru pg_stat_reset_subscription_stats pg_switch_wal pg_terminate_backend "},
	{BUILTIN_ACTS_ON_SERVER,
	 " lo_import pg_ls_dir pg_read_binary_file pg_read_file pg_read_file_old pg_stat_file "},
	{BUILTIN_ACTS_ON_SERVER | BUILTIN_HAS_EFFECT,
	 " lo_export pg_reload_conf pg_rotate_logfile pg_rotate_logfile_old pg_wal_replay_pause "
	 "pg_wal_replay_resume "},
	{BUILTIN_ACTS_ON_SERVER | BUILTIN_HAS_EFFECT | BUILTIN_HAS_STATE,
	 " pg_backup_start pg_backup_stop pg_copy_physical_replication_slot "
	 "pg_create_physical_replication_slot "}};

static uint8 look_up(Oid function)
{
	char word[NAMEDATALEN + 2];

	if (func_volatile(function) != PROVOLATILE_VOLATILE)
		return 0;
	snprintf(word, sizeof(word), " %s ", get_func_name(function));
	for (size_t i = 0; i < lengthof(classes); i++)
		if (strstr(classes[i].names, word) != NULL)
			return classes[i].traits;
	return BUILTIN_HAS_EFFECT | BUILTIN_HAS_STATE;
}

int builtin_traits(Oid function)
{
	static uint8 cache[FirstNormalObjectId];

	if (function >= FirstNormalObjectId)
		return 0;
	if (cache[function] == 0)
		cache[function] = IS_CACHED | look_up(function);
	return cache[function] & ~IS_CACHED;
}

/*
 * No hook sees the arguments of a built-in function.  Rewriting queries would cost every statement a walk of its tree, and still miss the
 * calls in inlined SQL functions.  So this changes the function's entry in the server's table, which the loader has made read-only.
 * Privileges and catalogs stay as they are.
 */
PGFunction builtin_replace(const char *name, PGFunction replacement)
{
	Oid function = fmgr_internal_function(name);
	FmgrBuiltin *entry = unconstify(FmgrBuiltin *, &fmgr_builtins[fmgr_builtin_oid_index[function]]);
	PGFunction original = entry->func;
	size_t page_bytes = (size_t) sysconf(_SC_PAGESIZE);
	char *page = (char *) &entry->func - (uintptr_t) &entry->func % page_bytes;

	Assert(entry->foid == function);
	if (mprotect(page, page_bytes, PROT_READ | PROT_WRITE) != 0)
	{
		ereport(WARNING, (errmsg("paxoskv could not replace %s(): %m", name)));
		return original;
	}
	*(PGFunction volatile *) &entry->func = replacement;
	/* A large page can also hold other data, which may have been writable. */
	if (page >= (const char *) fmgr_builtins &&
		page + page_bytes <= (const char *) &fmgr_builtins[fmgr_nbuiltins])
		(void) mprotect(page, page_bytes, PROT_READ);
	return original;
}
