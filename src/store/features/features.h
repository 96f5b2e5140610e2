/*
 * features.h - keeps new features from being used before all members support them (X7).
 */
#ifndef PAXOSKV_FEATURES_FEATURES_H
#define PAXOSKV_FEATURES_FEATURES_H

#include "postgres.h"

#include "libs/command/policy.h"

/* For a feature that no call asks for: records it once all members support it. */
extern void enable_feature_if_supported(const struct recorded_feature *wanted);
/* Raises 55000 unless all members support privileges on keys, quotas and range deletes.  "feature" names one for the message. */
extern void require_upgraded_members(const char *feature);
/* Raises 55000 unless all members can apply these operations. */
extern void require_known_operations(const struct operation *operations, uint32 n);

#endif /* PAXOSKV_FEATURES_FEATURES_H */
