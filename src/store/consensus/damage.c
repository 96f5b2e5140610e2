/*
 * damage.c - what a start makes of a log that is damaged (D6, D7).
 */
#include "postgres.h"

#include "store/consensus/consensus.h"

/* D7: the next leader's Sync heals it; status_refresh() says when. */
static void report_damage(ConsensusWorker *consensus)
{
	const struct paxos_damage *damage = &consensus->state.paxos.damage;
	const struct paxos_holes *holes = &consensus->state.paxos.holes;

	consensus->damage_reported = true;
	if (holes->n > 0)
	{
		uint64 missing = 0;

		for (uint32 i = 0; i < holes->n; i++)
			missing += holes->at[i].last - holes->at[i].first + 1;
		ereport(
			LOG,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("paxoskv log is corrupt in %s", consensus->state.damage_place),
			 errdetail("Unreadable entries: %llu, the first in slot %llu, the last in slot %llu. All others "
					   "are intact through slot %llu.",
					   (unsigned long long) missing, (unsigned long long) holes->at[0].first,
					   (unsigned long long) holes->at[holes->n - 1].last, (unsigned long long) holes->end),
			 errhint(
				 "The entries are fetched from the other nodes automatically. Check this server's disk.")));
		return;
	}
	ereport(LOG, (errcode(ERRCODE_DATA_CORRUPTED),
				  errmsg("paxoskv log is corrupt in %s", consensus->state.damage_place),
				  errdetail("The log is intact through slot %llu, but was written up to slot %llu.",
							(unsigned long long) consensus->state.paxos.end,
							(unsigned long long) Max(damage->named_slot, consensus->state.paxos.end)),
				  errhint("The missing entries are fetched from the other nodes automatically. Check this "
						  "server's disk.")));
}

/* D7: known slots alone, all of which are applied. */
static bool table_holds_what_is_missing(ConsensusWorker *consensus)
{
	const struct paxos_holes *holes = &consensus->state.paxos.holes;

	return holes->n > 0 && holes->at[holes->n - 1].last <= state_machine->position(consensus).restart;
}

/* D6: a cluster of one cuts off what is doubtful, unless the database has applied it; others are healed by peers. */
void damage_settle(ConsensusWorker *consensus)
{
	const struct paxos_damage *damage = &consensus->state.paxos.damage;
	uint64 applied = state_machine->highest_slot(consensus);
	uint64 end = consensus->state.paxos.end;
	struct plog_error error;
	char detail[384];

	if (!damage->damaged)
		return;
	/* T2: what the table holds durably the log may begin behind (consensus/trim.c). */
	if (!formation_alone(&consensus->formation) || table_holds_what_is_missing(consensus))
	{
		report_damage(consensus);
		return;
	}
	if (damage->doubtful && applied <= end)
	{
		if (plog_forgive_doubt(consensus->log, &consensus->state, &error) != PLOG_OK)
			consensus_log_failed(consensus, &error);
		ereport(LOG, (errmsg("paxoskv log: discarded an incompletely synced tail after slot %llu",
							 (unsigned long long) end)));
		return;
	}
	snprintf(detail, sizeof(detail),
			 "The log is intact through slot %llu; slot %llu was written and cannot be read, in %s.",
			 (unsigned long long) end,
			 (unsigned long long) (consensus->state.paxos.holes.n > 0 ? end + 1
																	  : Max(damage->named_slot, end + 1)),
			 consensus->state.damage_place);
	consensus_stay_dormant(consensus, "damaged", ADMIT_DORMANT, ERRCODE_DATA_CORRUPTED, "the log is corrupt",
						   detail,
						   "No other node has a copy. Dump this database with pg_dump and restore it into a "
						   "new cluster, as described in docs/operating/dumps.md. Keep the log directory, "
						   "because the dump lacks any writes that were not applied.");
}
