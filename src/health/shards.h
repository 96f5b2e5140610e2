/*
 * shards.h - extends the verdict on health to all shards.
 */
#ifndef PAXOSKV_SHARDS_HEALTH_H
#define PAXOSKV_SHARDS_HEALTH_H

#include "health/health.h"
#include "store/shards/link.h"

/* Returns the problems of this cluster and, if it is a shard, those of the others. */
extern Health health_of_store(void);
extern void shard_serve_health(struct shard_reader *arguments, ShardReply *reply);

#endif /* PAXOSKV_SHARDS_HEALTH_H */
