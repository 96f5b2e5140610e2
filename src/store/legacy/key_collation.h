/*
 * key_collation.h - changes the collation of keys in the update from extension 0.7.0.
 */
#ifndef PAXOSKV_LEGACY_KEY_COLLATION_H
#define PAXOSKV_LEGACY_KEY_COLLATION_H

#include "postgres.h"

/* Locks the extension's relations, and gives "partition" and "key" the collation "C", also in plain views.  Any other user of them raises 2BP01. */
extern void key_collation_update(void);

#endif /* PAXOSKV_LEGACY_KEY_COLLATION_H */
