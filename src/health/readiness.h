/*
 * readiness.h - the read-only setting paxoskv.readiness.
 */
#ifndef PAXOSKV_HEALTH_READINESS_H
#define PAXOSKV_HEALTH_READINESS_H

extern void readiness_define(void);

#endif /* PAXOSKV_HEALTH_READINESS_H */
