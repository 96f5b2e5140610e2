/*
 * copy_verdict.h - whether this node's data has been compared with that of the others, and has been found to lack something (U46, U47).
 */
#ifndef PAXOSKV_PHYSICAL_COPY_VERDICT_H
#define PAXOSKV_PHYSICAL_COPY_VERDICT_H

#include "postgres.h"

#include "physical/node_file.h"

/* Exists from a finding until the node has cloned, or until an administrator accepts the loss by removing it. */
#define INCOMPLETE_FILE NODE_DIRECTORY "/incomplete"

/* Whenever shared memory is created. */
extern void copy_verdict_attach(void);
extern bool copy_is_incomplete(void);
/* Whether the data has yet to be compared since a clone, or since somebody started the server. */
extern bool copy_is_unchecked(void);
/* On the primary: whether a comparison has just ended.  If not, this asks for one. */
extern bool copy_is_freshly_checked(void);
/* Before anything that can begin a base backup.  It ends the session. */
extern void copy_refuse_if_incomplete(void);
/* The copy checker seldom looks at the control state within a term, so the steward calls this whenever its own state changes. */
extern void copy_wake_checker(void);

/* The rest is for the copy checker.  Whether a clone is waiting for a comparison; and the end of one that took so long. */
extern bool copy_check_is_wanted(void);
extern void copy_end_wait(uint64 duration_ms);
extern void copy_note_checked(void);
extern void copy_note_finding(const char *finding);
/* Notices that an administrator has removed INCOMPLETE_FILE. */
extern void copy_reread_verdict(void);

#endif /* PAXOSKV_PHYSICAL_COPY_VERDICT_H */
