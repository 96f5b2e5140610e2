/*
 * members.h - checks that the other members could replay what this node is about to send (M18).
 */
#ifndef PAXOSKV_ENGINES_LOGICAL_KEEPER_MEMBERS_H
#define PAXOSKV_ENGINES_LOGICAL_KEEPER_MEMBERS_H

#include "postgres.h"

/* Raises an error if some member could not replay DDL, or the creation of this extension (which may be NULL). */
extern void term_check_members(const char *extension);
/* Whether this node and all members that have described themselves were built with LZ4. */
extern bool term_members_have_lz4(void);

#endif /* PAXOSKV_ENGINES_LOGICAL_KEEPER_MEMBERS_H */
