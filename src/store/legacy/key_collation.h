/*
 * key_collation.h - changes the collation of keys in the update from extension 0.7.0.
 */
#ifndef PAXOSKV_LEGACY_KEY_COLLATION_H
#define PAXOSKV_LEGACY_KEY_COLLATION_H

#include "postgres.h"

/* Gives "partition" and "key" the collation "C", also in the views that use them.  It raises 2BP01 if any other object does. */
extern void key_collation_update(void);

#endif /* PAXOSKV_LEGACY_KEY_COLLATION_H */
