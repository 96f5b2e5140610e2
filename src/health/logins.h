/*
 * logins.h - the health check of the test logins between the voters in physical mode (U34).
 */
#ifndef PAXOSKV_HEALTH_LOGINS_H
#define PAXOSKV_HEALTH_LOGINS_H

#include "postgres.h"

#include "health/evidence.h"
#include "health/health.h"

/* Whether a node that answers has yet to test another one, as it has for a moment after each reload. */
extern bool health_awaits_logins(const Evidence *evidence);
/* Adds a problem for each pair of such nodes whose logins are not known to work. */
extern void health_check_logins(Health *health, const Evidence *evidence, const char *check);

#endif /* PAXOSKV_HEALTH_LOGINS_H */
