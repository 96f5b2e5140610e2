/*
 * database.c - whether the state fits the log (D3, D6, T5).
 */
#include "postgres.h"

#include "miscadmin.h"

#include "store/consensus/consensus.h"
#include "store/legacy/table_engines.h"
#include "store/shared/settings.h"
#include "store/shared/workers.h"

/* Through which slot the database holds everything; what its cluster began with counts before the first command. */
uint64 database_applied(ConsensusWorker *consensus)
{
	const struct paxos_config *config = formation_activated(&consensus->formation);
	ApplyReport *report = &paxos_shared->report;
	uint64 applied = state_machine->position(consensus).applied;

	if (!state_machine->is_in_tables)
		return applied;
	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	if (config != NULL && !report->has_state && report->base_known && base_fits(&report->base, &config->base))
		applied = Max(applied, config->base.slot);
	LWLockRelease(paxos_shared->status_lock);
	return applied;
}

/* F5: the cluster has formed, perhaps in a life that ended there: the log does not say yet where it begins. */
bool database_begins_log(ConsensusWorker *consensus)
{
	const struct paxos_config *config = formation_activated(&consensus->formation);
	const struct paxos_durable_state *state = &consensus->state.paxos;

	return config != NULL && config->epoch == 1 && config->base.slot > 0 && state->first_slot <= 1 &&
		   state->end == 0;
}

/* They may be the only copy. */
static void refuse_rows_of_others(ConsensusWorker *consensus, const struct paxos_config *joined)
{
	const struct paxos_config *table = &paxos_shared->members.table_config;
	bool others;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	others = paxos_shared->report.has_state && !paxos_id_equal(&table->cluster_id, &joined->cluster_id);
	LWLockRelease(paxos_shared->status_lock);
	if (others)
		consensus_stay_dormant(consensus, "outsider", ADMIT_OUTSIDER,
							   ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							   "the database contains the data of another cluster",
							   "Joining would replace that data with a snapshot of the cluster being joined.",
							   "If the data is no longer needed, run DROP EXTENSION paxoskv CASCADE, create "
							   "the extension again, and restart the server.");
}

static void refuse_foreign_database(ConsensusWorker *consensus)
{
	consensus_stay_dormant(consensus, "outsider", ADMIT_OUTSIDER, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "the database belongs to a different log directory",
						   "The log directory is new or comes from another server. It lacks this node's "
						   "promises, so the node must not vote.",
						   "Move the original log directory back to paxoskv.log_directory; never use a "
						   "backup of it. If it is lost, " JOIN_ANEW);
}

static void refuse_database_ahead(ConsensusWorker *consensus, uint64 applied)
{
	char detail[200];

	snprintf(detail, sizeof(detail), "The database has applied slot %llu, but the log ends at slot %llu.",
			 (unsigned long long) applied, (unsigned long long) consensus->state.paxos.end);
	consensus_stay_dormant(consensus, "damaged", ADMIT_DORMANT, ERRCODE_DATA_CORRUPTED,
						   "the database is ahead of the log", detail,
						   "The log directory is an old copy or has been truncated. Move the original one "
						   "back; never use a backup of it. If it is lost, " JOIN_ANEW);
}

static void refuse_log_ahead(ConsensusWorker *consensus, uint64 applied, uint64 first_slot)
{
	char detail[200];

	snprintf(detail, sizeof(detail), "The database has applied slot %llu, but the log begins at slot %llu.",
			 (unsigned long long) applied, (unsigned long long) first_slot);
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "the database is older than the start of the log", detail,
						   "If paxoskv.database was changed, change it back and restart the server. "
						   "Otherwise restore a more recent base backup of the database. Keep the log "
						   "directory, because no other node has the writes in it.");
}

/* T5: the database holds the table that the log said was being installed; what was left to do is done. */
static void finish_restore(ConsensusWorker *consensus, uint64 slot)
{
	struct paxos_restored restored = {.slot = slot}; /* this run has no session in it */
	struct plog_error error;
	enum plog_code code;

	if (consensus->core != NULL)
		host_pump_writes(consensus);
	/* T2: a load is durable.  But where the log had no space to give it up, apply may have come to the same slot since. */
	worker_flush_wal();
	/* Without space the record waits: nothing that is accepted before it becomes durable does either. */
	code = plog_trim(consensus->log, slot + 1, &error);
	if (code != PLOG_OK && code != PLOG_NO_SPACE)
		consensus_log_failed(consensus, &error);
	ereport(LOG, (errmsg("paxoskv finished loading a snapshot as of slot %llu", (unsigned long long) slot)));
	plog_refresh_state(consensus->log, &consensus->state);
	if (consensus->core == NULL)
		return;
	host_restored(consensus, &restored, &paxos_shared->members.table_config);
	status_refresh(consensus, true);
}

/*
 * A node that has diverged may be loading a snapshot of the very slot that it has applied.  The load would have ended the
 * divergence, so a database that is still marked has its old rows.
 */
static bool has_loaded(const ConsensusWorker *consensus, uint64 applied)
{
	return applied == consensus->state.restoring &&
		   (pg_atomic_read_u32(&paxos_shared->state.diverged) == 0 || consensus->state.paxos.end < applied);
}

/* Its transaction never committed: the database is what it was before. */
static void forget_restore(ConsensusWorker *consensus)
{
	host_give_up_restore(consensus);
	consensus->state.restoring = 0;
}

/* Older than the log: another node's table is needed, if there is one. */
static void check_older_database(ConsensusWorker *consensus, uint64 applied)
{
	const struct paxos_config *config = &consensus->formation.proposal;
	uint64 first_slot = consensus->state.paxos.first_slot;

	/* C15, C16: apply or the restore has yet to provide the state. */
	if (config_has_jumped(config) && first_slot == config->base.slot + 1 &&
		(!config_keeps_state(config) || config_keeps_state_at(config, applied)))
		return;
	if (formation_alone(&consensus->formation))
		refuse_log_ahead(consensus, applied, first_slot);
	ereport(LOG, (errmsg("paxoskv: the database is older than the start of the log and needs a snapshot from "
						 "another node"),
				  errdetail("The database has applied slot %llu, but the log begins at slot %llu.",
							(unsigned long long) applied, (unsigned long long) first_slot)));
}

/*
 * J2: a new member gets another's table anyway.  Rows that its server had in an earlier life of the same cluster are what that
 * begins from; those of another cluster are somebody's only copy.  status_lock is held.
 */
static bool is_to_be_replaced(ConsensusWorker *consensus)
{
	const struct paxos_config *config = formation_activated(&consensus->formation);
	const struct paxos_config *table = &paxos_shared->members.table_config;

	if (config == NULL)
		return joining_is_under_way(consensus);
	return config->epoch > 1 && table->epoch < config->epoch &&
		   pg_atomic_read_u64(&paxos_shared->applied_slot) < config->start &&
		   paxos_id_equal(&table->cluster_id, &config->cluster_id);
}

DatabaseState database_reported_state(void)
{
	DatabaseState state;

	LWLockAcquire(paxos_shared->status_lock, LW_SHARED);
	state = paxos_shared->report.database;
	LWLockRelease(paxos_shared->status_lock);
	return state;
}

static bool is_extension_updated(void)
{
	return database_reported_state() != EXTENSION_TOO_OLD;
}

void database_check_version(ConsensusWorker *consensus)
{
	DatabaseState state = database_reported_state();

	if (state == ENGINE_IN_USE)
		consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
							   psprintf(ENGINES_MESSAGE, paxoskv_database), ENGINES_DETAIL, ENGINES_HINT);
	if (state != EXTENSION_TOO_OLD)
		return;
	consensus->reason_is_over = is_extension_updated;
	consensus_stay_dormant(consensus, "dormant", ADMIT_DORMANT, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "the extension must be updated", EXTENSION_TOO_OLD_DETAIL, EXTENSION_TOO_OLD_HINT);
}

void database_check(ConsensusWorker *consensus)
{
	PaxosShared *shared = paxos_shared;
	ApplyReport *report = &shared->report;
	const struct paxos_config *config = formation_activated(&consensus->formation);
	bool foreign;
	bool replaced;
	bool ready;
	uint64 applied;
	uint64 end;
	struct paxos_status status;

	clone_adopt_if_signaled(consensus);
	applied = database_applied(consensus);
	LWLockAcquire(shared->status_lock, LW_SHARED);
	/* U24: in physical mode the tables belong to no single log. */
	ready = state_machine->is_in_tables && report->database == DATABASE_READY;
	replaced = is_to_be_replaced(consensus);
	foreign = ready && report->has_state && !replaced &&
			  !paxos_id_equal(&report->store_id, &consensus->state.store_id);
	LWLockRelease(shared->status_lock);
	if (foreign && config != NULL && config->epoch > 1 && consensus->state.paxos.end == 0)
		refuse_rows_of_others(consensus, config);
	if (foreign)
		refuse_foreign_database(consensus);
	if (ready && consensus->state.restoring != 0)
	{
		if (has_loaded(consensus, applied))
			finish_restore(consensus, applied);
		else
			forget_restore(consensus);
	}
	if (consensus->core != NULL)
	{
		paxos_status(consensus->core, &status);
		end = status.end;
	}
	else if (database_begins_log(consensus))
		end = config->base.slot;
	else
		end = consensus->state.paxos.end;
	if (!state_machine->is_in_tables)
		applied = Max(applied, state_machine->highest_slot(consensus));
	if (applied > end && applied != consensus->state.restoring && !consensus->state.paxos.damage.damaged &&
		!replaced)
		refuse_database_ahead(consensus, applied);
	if (ready && (consensus->core == NULL || formation_alone(&consensus->formation)) &&
		applied + 1 < consensus->state.paxos.first_slot)
		check_older_database(consensus, applied);
}

void database_check_joined(ConsensusWorker *consensus)
{
	const struct paxos_config *found = formation_found(&consensus->formation);

	if (found != NULL && joining_is_under_way(consensus))
		refuse_rows_of_others(consensus, found);
}
