/*
 * physical_checks.h - the health checks that only physical mode has.
 */
#ifndef PAXOSKV_HEALTH_PHYSICAL_CHECKS_H
#define PAXOSKV_HEALTH_PHYSICAL_CHECKS_H

#include "postgres.h"

#include "health/checker.h"

extern void check_standby(Checker *checker);
extern void check_copy(Checker *checker);
extern void check_pause(Checker *checker);
extern void check_failover_time(Checker *checker);
extern void check_archiving(Checker *checker);
extern void check_witness_disk(Checker *checker);
extern void check_layout(Checker *checker);
extern void check_retained_wal(Checker *checker);
extern void check_shared_slots(Checker *checker);
extern void check_idle_slots(Checker *checker);
extern void check_release(Checker *checker);

/* Returns a relative clause about that node's replay. */
extern const char *health_describe_backlog(uint32 node_id);

#endif /* PAXOSKV_HEALTH_PHYSICAL_CHECKS_H */
