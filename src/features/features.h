/*
 * features.h - keeps new features from being used before all members support them (X7).
 */
#ifndef PAXOSKV_FEATURES_FEATURES_H
#define PAXOSKV_FEATURES_FEATURES_H

#include "postgres.h"

/* Raises 55000 unless all members support privileges on keys, quotas and range deletes.  "feature" names one for the message. */
extern void require_upgraded_members(const char *feature);

#endif /* PAXOSKV_FEATURES_FEATURES_H */
