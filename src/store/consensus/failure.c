/*
 * failure.c - what ends this life of the consensus worker; the next one begins with what the log holds durably.
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "store/consensus/consensus.h"

void consensus_log_rotted(const struct plog_error *error)
{
	ereport(LOG, (errcode(ERRCODE_DATA_CORRUPTED), errmsg("paxoskv log failed: %s", error->message),
				  errdetail("The worker exits. After restarting, it checks the whole log and fetches corrupt "
							"entries from the other nodes.")));
	proc_exit(1);
}

void consensus_log_failed(ConsensusWorker *consensus, const struct plog_error *error)
{
	/* No fault of the disk: the next life waits for space (open_log()), however often that happens. */
	if (plog_lacks_space(error))
	{
		ereport(LOG, (errcode(ERRCODE_DISK_FULL), errmsg("paxoskv log failed: %s", error->message),
					  errdetail("The worker exits. After restarting, it waits for free disk space.")));
		proc_exit(1);
	}
	shmem_count_fatal_exit(error->message);
	if (error->code == PLOG_CORRUPT)
		consensus_log_rotted(error);
	ereport(LOG, (errcode(ERRCODE_IO_ERROR), errmsg("paxoskv log failed: %s", error->message),
				  errdetail("A failed write or sync is never retried. The worker exits, and recovers the log "
							"after restarting.")));
	proc_exit(1);
}

/* Never by abort(), which would make PostgreSQL restart every backend of the server. */
void consensus_assert_failed(ConsensusWorker *consensus, const char *condition, const char *file, int line)
{
	char inputs[256] = "";
	char why[300];

	/* What the log's memory holds can't be trusted now; the process' end closes its files. */
	consensus->log = NULL;
	for (uint32 i = 0; i < Min(consensus->n_inputs, lengthof(consensus->last_inputs)); i++)
	{
		strlcat(inputs, i == 0 ? "" : ", ", sizeof(inputs));
		strlcat(inputs,
				consensus->last_inputs[(consensus->n_inputs - 1 - i) % lengthof(consensus->last_inputs)],
				sizeof(inputs));
	}
	snprintf(why, sizeof(why), "assertion \"%s\" failed (%s:%d)", condition, file, line);
	shmem_count_fatal_exit(why);
	ereport(LOG, (errcode(ERRCODE_INTERNAL_ERROR),
				  errmsg("paxoskv consensus worker: assertion \"%s\" failed (%s:%d)", condition, file, line),
				  errdetail("Last inputs, newest first: %s.", inputs),
				  errhint("The worker exits without sending further messages, and restarts.")));
	proc_exit(1);
}
