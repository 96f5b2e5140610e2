/*
 * version.h - the versions of nodes, and the version of the cluster (X7).  Pure.
 *
 * Version N is release 0.N.0.  A node announces its version in its features.  The cluster's version is the highest N for which
 * MEMBERS_PARTITION has a key "version/<N>", or VERSION_INITIAL.  These keys are never deleted, so it cannot go back.
 */
#ifndef PAXOSKV_COMMAND_VERSION_H
#define PAXOSKV_COMMAND_VERSION_H

#include <stdint.h>

#define VERSION_CURRENT 8u
/* The oldest version that can run beside this one. */
#define VERSION_OLDEST 7u
/* The version of a cluster that has no such key yet. */
#define VERSION_INITIAL 5u
/* From this version on, the standbys of physical mode keep the cluster version with their control state. */
#define VERSION_ON_STANDBYS 7u
/* From this version on, the members of physical mode store and fetch WAL (U48, U50). */
#define VERSION_WITH_WITNESSES 8u
/* From this version on, failover can be paused, and a transfer forced (U55, U56). */
#define VERSION_WITH_PAUSE 8u
/* From this version on, a lock can belong to another lease (K19). */
#define VERSION_WITH_LEASED_LOCKS 8u
#define VERSION_PREFIX "version/"

#define FEATURE_VERSION(version) ((uint64_t) (version) << 48)

/* Returns 0 for a release before 0.6.0. */
static inline uint32_t version_in_features(uint64_t features)
{
	return (uint8_t) (features >> 48);
}

#endif /* PAXOSKV_COMMAND_VERSION_H */
