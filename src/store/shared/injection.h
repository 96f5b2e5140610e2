/*
 * injection.h - injection points, at which a test can suspend a process to arrange a race.
 */
#ifndef PAXOSKV_SHARED_INJECTION_H
#define PAXOSKV_SHARED_INJECTION_H

#include "store/shared/settings.h"

extern void injection_wait(const char *name);

/*
 * Waits while paxoskv.suspend_at names this point, or until the statement is canceled.  No point's name may contain another's.
 * The caller must not hold an LWLock or a spinlock.
 */
static inline void injection_point(const char *name)
{
	if (unlikely(paxoskv_suspend_at[0] != '\0'))
		injection_wait(name);
}

#endif
