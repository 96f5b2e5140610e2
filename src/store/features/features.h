/*
 * features.h - raises the cluster version, and keeps new features from being used before that (X7).
 */
#ifndef PAXOSKV_FEATURES_FEATURES_H
#define PAXOSKV_FEATURES_FEATURES_H

#include "postgres.h"

#include "libs/command/policy.h"

/* Raises the cluster to this version, or fails with 55000 if a member is older.  "feature" names what needs it, for the message. */
extern void require_cluster_version(uint32 version, const char *feature);
/* The same for a feature that is optional.  Returns false instead of failing. */
extern bool try_cluster_version(uint32 version);
/* Requires the version that these operations need (operation_version()). */
extern void require_known_operations(const struct operation *operations, uint32 n);
/*
 * The leader calls this regularly.  The configuration shows each member's version when it joined, so after an upgrade a member that is
 * down would otherwise block the first use of a feature.
 */
extern void raise_cluster_version_after_upgrade(void);

#endif /* PAXOSKV_FEATURES_FEATURES_H */
