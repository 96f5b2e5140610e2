/*
 * throttle.h - slows a bulk reader down while it competes with writing clients for the CPUs.
 */
#ifndef PAXOSKV_SHARED_THROTTLE_H
#define PAXOSKV_SHARED_THROTTLE_H

/*
 * To be called after each piece of work.  A pause is at most pause_factor times as long as the CPU time before it, which bounds how
 * much longer the work takes.
 */
extern void throttle(int pause_factor);

#endif /* PAXOSKV_SHARED_THROTTLE_H */
