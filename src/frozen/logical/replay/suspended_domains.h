/*
 * suspended_domains.h - keeps a dump, which runs as a superuser, from evaluating the expressions of users' domains (M16).
 *
 * Merely parsing a constant can evaluate a domain's CHECK.
 */
#ifndef PAXOSKV_PRIMARY_REPLAY_SUSPENDED_DOMAINS_H
#define PAXOSKV_PRIMARY_REPLAY_SUSPENDED_DOMAINS_H

#include "frozen/logical/replay/validation.h"

/* Runs a statement of a dump like run_without_validation().  The checks that it gives a domain stay off until domains_resume_all(). */
extern void run_with_suspended_domains(Node *statement, const char *sql, RunRawStatement run);
extern void domains_resume_all(void);

/*
 * A load keeps an extension that local tables use, along with any checks that users have added to its domains.  Those tables remain
 * in use, so the checks must be resumed before each commit.
 */
extern void extension_domains_suspend(void);
extern void extension_domains_resume(void);

#endif /* PAXOSKV_PRIMARY_REPLAY_SUSPENDED_DOMAINS_H */
