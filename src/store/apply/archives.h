/*
 * archives.h - apply's part of archiving: it tells the consensus worker how much of the log the archives still need (Z4).
 */
#ifndef PAXOSKV_APPLY_ARCHIVES_H
#define PAXOSKV_APPLY_ARCHIVES_H

#include "postgres.h"

#include "libs/command/command.h"

/* Returns whether the operation is on an archive's key, and remembers that these must be read again. */
extern bool archives_note_key(const struct operation *operation);
/* Reads the keys if they have changed or "always" is set, and publishes the result.  Needs a transaction. */
extern void archives_publish(bool always);

#endif /* PAXOSKV_APPLY_ARCHIVES_H */
