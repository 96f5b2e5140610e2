/*
 * support.c - what every file of the consensus worker needs: memory that lasts, random bytes, whether it is a member.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "store/consensus/consensus.h"
#include "store/shared/settings.h"

void *consensus_part(void *part, size_t size)
{
	if (part == NULL)
		return MemoryContextAllocZero(TopMemoryContext, size);
	return memset(part, 0, size);
}

void consensus_random(void *bytes, size_t length)
{
	if (!pg_strong_random(bytes, length))
		ereport(FATAL, (errmsg("could not generate random bytes")));
}

bool consensus_is_leaving(ConsensusWorker *consensus)
{
	int place = config_find(&consensus->config, (uint32) paxoskv_node_id);

	return consensus->core != NULL && place >= 0 && consensus->config.members[place].leaving;
}
