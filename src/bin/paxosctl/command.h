/*
 * command.h - the commands, as one table.  A new one is a row of it and a function in the file of its subject.
 */
#ifndef COMMAND_H
#define COMMAND_H

#include "arguments.h"
#include "exit_status.h"
#include "session.h"

/* What Tab offers for its arguments. */
enum completion
{
	COMPLETE_NOTHING,
	COMPLETE_KEYS,
	COMPLETE_NODES,
	COMPLETE_SHARDS,
	COMPLETE_COMMANDS
};

struct command
{
	const char *name;      /* one word, or two */
	const char *arguments; /* as help shows them */
	int least, most;       /* how many there may be */
	uint64_t options;      /* that it takes beside those of all */
	enum completion completion;
	const char *summary;
	const char *help; /* what else there is to know; lines of at most 80 columns, or NULL */
	/* The words are its arguments alone. */
	enum exit_status (*run)(struct session *session, const struct arguments *arguments);
};

extern const struct command commands[];
extern const int n_commands;

/* The command that these words begin with, and how many of them are its name; NULL: there is none. */
const struct command *command_find(char *const *words, int count, int *name_words);

/* Finds a command, checks what it was given, and runs it. */
enum exit_status command_run(struct session *session, const struct arguments *arguments);

/* setup/ */
enum exit_status run_init(struct session *session, const struct arguments *arguments);
enum exit_status run_join(struct session *session, const struct arguments *arguments);
enum exit_status run_renew(struct session *session, const struct arguments *arguments);
enum exit_status run_leave(struct session *session, const struct arguments *arguments);
enum exit_status run_upgrade(struct session *session, const struct arguments *arguments);
enum exit_status run_settings(struct session *session, const struct arguments *arguments);
enum exit_status run_settings_set(struct session *session, const struct arguments *arguments);
enum exit_status run_settings_reset(struct session *session, const struct arguments *arguments);
enum exit_status run_rules(struct session *session, const struct arguments *arguments);
enum exit_status run_rules_add(struct session *session, const struct arguments *arguments);
enum exit_status run_rules_remove(struct session *session, const struct arguments *arguments);
enum exit_status run_rules_set(struct session *session, const struct arguments *arguments);
enum exit_status run_config_history(struct session *session, const struct arguments *arguments);
enum exit_status run_config_restore(struct session *session, const struct arguments *arguments);
enum exit_status run_restart(struct session *session, const struct arguments *arguments);

/* ready.c */
enum exit_status run_ready(struct session *session, const struct arguments *arguments);

/* keys.c */
enum exit_status run_get(struct session *session, const struct arguments *arguments);
enum exit_status run_put(struct session *session, const struct arguments *arguments);
enum exit_status run_ttl(struct session *session, const struct arguments *arguments);
enum exit_status run_history(struct session *session, const struct arguments *arguments);
enum exit_status run_increment(struct session *session, const struct arguments *arguments);
enum exit_status run_delete(struct session *session, const struct arguments *arguments);
enum exit_status run_clear(struct session *session, const struct arguments *arguments);
enum exit_status run_txn(struct session *session, const struct arguments *arguments);
enum exit_status run_outcome(struct session *session, const struct arguments *arguments);

/* leases.c */
enum exit_status run_watch(struct session *session, const struct arguments *arguments);
enum exit_status run_lease(struct session *session, const struct arguments *arguments);
enum exit_status run_keep_alive(struct session *session, const struct arguments *arguments);
enum exit_status run_end(struct session *session, const struct arguments *arguments);

/* lock.c */
enum exit_status run_lock(struct session *session, const struct arguments *arguments);

/* policy.c: privileges on keys, and quotas */
enum exit_status run_grant(struct session *session, const struct arguments *arguments);
enum exit_status run_revoke(struct session *session, const struct arguments *arguments);
enum exit_status run_grants(struct session *session, const struct arguments *arguments);
enum exit_status run_restrict(struct session *session, const struct arguments *arguments);
enum exit_status run_unrestrict(struct session *session, const struct arguments *arguments);
enum exit_status run_set_quota(struct session *session, const struct arguments *arguments);
enum exit_status run_drop_quota(struct session *session, const struct arguments *arguments);
enum exit_status run_usage(struct session *session, const struct arguments *arguments);
enum exit_status run_keep_history(struct session *session, const struct arguments *arguments);
enum exit_status run_drop_history(struct session *session, const struct arguments *arguments);
enum exit_status run_histories(struct session *session, const struct arguments *arguments);

/* nodes.c: what a node knows and does */
enum exit_status run_health(struct session *session, const struct arguments *arguments);
enum exit_status run_status(struct session *session, const struct arguments *arguments);
enum exit_status run_nodes(struct session *session, const struct arguments *arguments);
enum exit_status run_log(struct session *session, const struct arguments *arguments);
enum exit_status run_verify(struct session *session, const struct arguments *arguments);
enum exit_status run_snapshots(struct session *session, const struct arguments *arguments);
enum exit_status run_trim(struct session *session, const struct arguments *arguments);
enum exit_status run_resync(struct session *session, const struct arguments *arguments);

/* members.c: which nodes the cluster has, and who leads */
enum exit_status run_members(struct session *session, const struct arguments *arguments);
enum exit_status run_members_add(struct session *session, const struct arguments *arguments);
enum exit_status run_members_remove(struct session *session, const struct arguments *arguments);
enum exit_status run_members_replace(struct session *session, const struct arguments *arguments);
enum exit_status run_members_move(struct session *session, const struct arguments *arguments);
enum exit_status run_members_set(struct session *session, const struct arguments *arguments);
enum exit_status run_members_alter(struct session *session, const struct arguments *arguments);
enum exit_status run_write_quorum(struct session *session, const struct arguments *arguments);
enum exit_status run_zones(struct session *session, const struct arguments *arguments);
enum exit_status run_members_history(struct session *session, const struct arguments *arguments);
enum exit_status run_transfer_leader(struct session *session, const struct arguments *arguments);

/* shards.c: the shards of a store, and their ranges */
enum exit_status run_shards(struct session *session, const struct arguments *arguments);
enum exit_status run_shards_add(struct session *session, const struct arguments *arguments);
enum exit_status run_shards_remove(struct session *session, const struct arguments *arguments);
enum exit_status run_shards_reattach(struct session *session, const struct arguments *arguments);
enum exit_status run_shards_rebalance(struct session *session, const struct arguments *arguments);
enum exit_status run_ranges(struct session *session, const struct arguments *arguments);
enum exit_status run_ranges_split(struct session *session, const struct arguments *arguments);
enum exit_status run_ranges_move(struct session *session, const struct arguments *arguments);

/* members.c */
enum exit_status run_transfer_primary(struct session *session, const struct arguments *arguments);
enum exit_status run_pause(struct session *session, const struct arguments *arguments);
enum exit_status run_resume(struct session *session, const struct arguments *arguments);

/* backup.c, restore.c, archive.c */
enum exit_status run_backup(struct session *session, const struct arguments *arguments);
enum exit_status run_restore(struct session *session, const struct arguments *arguments);
enum exit_status run_archive(struct session *session, const struct arguments *arguments);
enum exit_status run_drop_archive(struct session *session, const struct arguments *arguments);

/* export.c, import.c */
enum exit_status run_export(struct session *session, const struct arguments *arguments);
enum exit_status run_import(struct session *session, const struct arguments *arguments);

/* archive_search.c */
enum exit_status search_archive(struct session *session, const struct arguments *arguments);

/* clone/clone.c */
enum exit_status run_clone(struct session *session, const struct arguments *arguments);

/* ui/server.c */
enum exit_status run_ui(struct session *session, const struct arguments *arguments);

/* help.c */
enum exit_status run_help(struct session *session, const struct arguments *arguments);
enum exit_status run_completion(struct session *session, const struct arguments *arguments);
enum exit_status run_manual_page(struct session *session, const struct arguments *arguments);

/* complete.c */
enum exit_status run_complete(struct session *session, const struct arguments *arguments);

#endif /* COMMAND_H */
