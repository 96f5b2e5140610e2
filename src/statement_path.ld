/*
 * statement_path.ld - puts the functions that every statement passes through next to each other.
 *
 * Most of them return at once, so their cost is that of reaching them.  Scattered over the library, they would miss the TLB some forty times
 * after each context switch.  A name that is missing or outdated here costs only time; "perf record" under pgbench shows the current ones.
 */
SECTIONS
{
	.text.statement_path :
	{
		/* Replies, and the wait for the next request */
		*(.text.put_message* .text.flush .text.before_reply* .text.before_ready* .text.after_ready* .text.replies_flush*)
		*(.text.tracking_settle* .text.tracking_send_status* .text.pins_find* .text.pins_note_utility* .text.prepared_settle*)
		*(.text.prepared_note_encoding* .text.prepared_note_bind* .text.prepared_keeps_unnamed* .text.origins_check_description*)
		*(.text.session_await_request* .text.session_retire_mark* .text.follow_reload* .text.wait_for_request*)
		*(.text.replies_discard_input* .text.replies_wait_for_client*)
		/* Statements */
		*(.text.on_executor_* .text.start_executor* .text.finish)
		*(.text.on_object_access* .text.on_utility* .text.run_utility* .text.call_next*)
		*(.text.late_errors_resume* .text.client_commands_applied* .text.engines_check_* .text.protect_check_reads*)
		*(.text.plain_reads_* .text.protect_check_plan* .text.protect_check_utility* .text.protect_check_local_utility*)
		*(.text.protect_check_replication* .text.protect_keeps_state* .text.protect_is_protected*)
		*(.text.protect_needs_row_security* .text.protect_replication_change* .text.protect_*_waiver* .text.is_closed_by_removal*)
		*(.text.restore_is_pending* .text.read_set_note_* .text.local_effects_note_* .text.admin_functions_check_caller*)
		*(.text.admin_functions_omit_from_grant*  .text.grant_name_all_overloads*)
		*(.text.protect_omit_from_* .text.protect_reindex_database* .text.protect_drops_extension* .text.builtin_traits*)
		*(.text.commit_is_* .text.session_check_statement* .text.session_*_utility* .text.session_note_*)
		*(.text.session_mark_function* .text.session_mark_target* .text.note_clients_statement* .text.process_ids_note_function*)
		*(.text.readers_note_utility* .text.readers_end_transaction*)
		*(.text.term_check_session* .text.bind_session* .text.term_begin_write* .text.term_end_write* .text.primary_active_term*)
		*(.text.primary_own_backend* .text.primary_set_writing*)
		/* Commits */
		*(.text.*_xact_event* .text.submit .text.lock_release_pending* .text.lock_release_with_commit* .text.release_commit_locks*)
		*(.text.deferred_writes_operations* .text.session_*_commit* .text.session_mark_transaction*)
		/* Physical mode */
		*(.text.physical_before_executor* .text.physical_run_utility* .text.physical_end_* .text.physical_note_function* .text.physical_refuse* .text.physical_submit* .text.physical_finish*)
		*(.text.physical_commits_locally* .text.physical_*_commit* .text.check_builtin* .text.pass_gate*)
		*(.text.physical_prepare_signals* .text.runaways_check_statement* .text.runaways_end_transaction* .text.client_check_archive_space*)
		*(.text.postmaster_is_alive* .text.raise_shield* .text.lower_shield* .text.node_file_note*)
		*(.text.physical_needs_quorum* .text.senders_had_quorum* .text.replay_pace_commit* .text.disk_refuses_writes*)
	}
}
INSERT BEFORE .text;
